import { sumBy } from '../../../base/collections.ts'
import type { ResourceCondition, ResourceWarning } from '../../../model/broker/health-report.ts'
import { unlimitedMemory } from '../../../state-machine/service/memory-budget.ts'
import type { DefinitionStatus, DenialChecks } from '../../../state-machine/service/service-access.ts'
import {
  type Effect,
  type InputCapability,
  type InputDecision,
  NO_CHANGE,
  type OutputCapability,
  type ServiceContext,
  type ServiceMachine,
  type StatusCapability,
  type TimerCapability,
} from '../../../state-machine/service/service-machine.ts'
import type { ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { NamedTimers } from '../../../state-machine/timers/named-timers.ts'
import type { TimerQueue } from '../../../state-machine/timers/timer-queue.ts'
import type { RunReport } from '../../jobs/run-messages.ts'
import { chainSteps } from '../../jobs/state/job-decision.ts'
import type { ScheduleTarget } from '../definition.ts'
import { scheduleWarning } from '../definition.ts'
import { SCHEDULER_METRICS } from '../metrics.ts'
import type {
  ScheduleQuery,
  SchedulerCommand,
  SchedulerDecision,
  SchedulerEvent,
  SchedulerReply,
} from './commands.ts'
import { RunDispatcher } from './runs/run-dispatcher.ts'
import { scheduleDenialReason } from './runs/run-output.ts'
import { RunStarter } from './runs/run-starter.ts'
import { handleUndeliverableRecord } from './runs/undeliverable-records.ts'
import { SchedulerStores } from './scheduler-stores.ts'
import { ClockRecovery } from './schedules/clock-recovery.ts'
import { ScheduleEditor } from './schedules/schedule-editor.ts'
import { querySchedules } from './schedules/schedule-queries.ts'
import { TARGET_MISSING, type TargetStatus, targetLabel } from './schedules/target-status.ts'

const AMBIGUOUS: ResourceCondition = {
  kind: 'schedule-ambiguous',
  type: 'schedule',
  label: 'schedules with an ambiguous time zone or cron pattern',
  nextStep:
    'These schedules run as before. `millrace schedule describe NAME` shows both readings and the fix.',
}

/** The number of reports from job queues whose changes always fit in one batch of the log. */
export const REPORTS_PER_COMMIT_MIN = 10
/** More reports are handled together if their changes are at most this large. */
const REPORTS_BYTES_MAX = 4 * 1024 * 1024

/** The scheduler's state machine. It routes each input to a part of the scheduler. */
export class SchedulerMachine
  implements ServiceMachine<SchedulerCommand, SchedulerEvent, SchedulerReply, ScheduleQuery>
{
  readonly timers: TimerCapability<SchedulerCommand, SchedulerEvent, SchedulerReply> = this
  readonly input: InputCapability<SchedulerEvent, SchedulerCommand> = this
  readonly output: OutputCapability<SchedulerCommand, SchedulerEvent, SchedulerReply> = this
  readonly status: StatusCapability = this
  readonly waitsForDiskSpace = true
  readonly #stores: SchedulerStores
  readonly #dispatcher: RunDispatcher
  readonly #starter: RunStarter
  readonly #editor: ScheduleEditor
  readonly #clock: ClockRecovery

  constructor(timerQueue: TimerQueue, memory = unlimitedMemory()) {
    this.#stores = new SchedulerStores(new NamedTimers(timerQueue), memory)
    this.#dispatcher = new RunDispatcher(this.#stores)
    this.#starter = new RunStarter(this.#stores, this.#dispatcher)
    this.#editor = new ScheduleEditor(this.#stores, this.#starter)
    this.#clock = new ClockRecovery(this.#stores, this.#dispatcher)
  }

  get targets(): TargetStatus {
    return this.#stores.targets
  }

  /** Returns one schedule's target for each `targetLabel`. */
  distinctTargets(): Map<string, ScheduleTarget> {
    return new Map(
      Array.from(this.#stores.schedules.all(), ({ definition: { target } }) => [targetLabel(target), target]),
    )
  }

  stopsDefinition({ kind }: SchedulerCommand): boolean {
    return kind === 'pause' || kind === 'delete'
  }

  decide(command: SchedulerCommand, requestId: number, context: ServiceContext): SchedulerDecision {
    this.#clock.observe(context)
    if (command.kind === 'check-jobs')
      return this.#dispatcher.checkJobsIn(command.deletedQueue, command.first)
    if (command.kind === 'check-clock') return this.#clock.check()
    if (command.kind === 'recompute-times')
      return this.#clock.recomputeTimes(command.after, command.fromMs, context)
    return this.#stores.history.recordTransitions(this.#editor.decide(command, requestId, context), context)
  }

  consumeDigest(
    digest: unknown,
    context: ServiceContext,
  ): InputDecision<SchedulerEvent, SchedulerCommand> | null {
    this.#clock.observe(context)
    const reports = digest as readonly RunReport[]
    const bytes = sumBy(reports, (report) => this.#dispatcher.reportBytesMax(report))
    if (reports.length > REPORTS_PER_COMMIT_MIN && bytes > REPORTS_BYTES_MAX) return null
    return chainSteps(this.#receive(reports, context))
  }

  *#receive(reports: readonly RunReport[], context: ServiceContext) {
    for (const report of reports) {
      const decision = this.#starter.withNotifications(this.#dispatcher.receive(report, context))
      const { events, effects = [], timers = [] } = this.#stores.history.recordTransitions(decision, context)
      yield { events, effects, timers }
    }
  }

  /** A report only changes a run that exists, so it is always accepted. */
  isFull(): boolean {
    return false
  }

  query(query: ScheduleQuery, context: ServiceContext): SchedulerReply {
    return querySchedules(this.#stores, query, context)
  }

  resume(context: ServiceContext): SchedulerDecision {
    this.#clock.observe(context)
    return { events: [], timers: this.#clock.resume() }
  }

  apply(event: SchedulerEvent): void {
    this.#stores.apply(event)
  }

  checkpoint(): Generator<SchedulerEvent, void, undefined> {
    return this.#stores.checkpoint()
  }

  timerName(timerId: number): string | undefined {
    const name = this.#stores.timers.nameOf(timerId)
    return name && this.#starter.timerName(name)
  }

  due(timerId: number, context: ServiceContext): SchedulerDecision {
    this.#clock.observe(context)
    const name = this.#stores.timers.nameOf(timerId)
    if (name === undefined) return NO_CHANGE
    return this.#stores.history.recordTransitions(this.#starter.handleTimer(name, timerId, context), context)
  }

  undeliverable({ records }: Effect, context: ServiceContext): SchedulerDecision {
    return handleUndeliverableRecord(records[0]!, this.#stores, context)
  }

  *statuses({ denialOf }: DenialChecks): Iterable<DefinitionStatus> {
    for (const stored of this.#stores.schedules.all())
      yield [stored.id, scheduleDenialReason(stored, denialOf)]
  }

  *healthWarnings(): Iterable<ResourceWarning | null> {
    for (const schedule of this.#stores.schedules.all()) {
      const { id, definition, progress } = schedule
      if (scheduleWarning(schedule) !== null) yield { condition: AMBIGUOUS, name: id }
      const isBlocked = !progress.isPaused && this.targets.missing.has(targetLabel(definition.target))
      yield isBlocked ? { condition: TARGET_MISSING, name: id } : null
    }
  }

  samples(metric: string): Iterable<ServiceSample> {
    const { field } = SCHEDULER_METRICS.find(({ name }) => name === metric)!
    const counts = {
      ...this.#starter.counts,
      lateness: this.#starter.counts.latenessMs / 1_000,
      failed: this.#stores.history.failedCount,
      blocked: this.#stores.runs.blockedCount,
      schedules: this.#stores.schedules.count,
      setBack: this.#clock.setBackCount,
    }
    return [{ labels: {}, value: counts[field] }]
  }
}
