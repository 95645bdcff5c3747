import type { Uuid } from '../../../base/uuid.ts'
import { unlimitedMemory } from '../../../state-machine/service/memory-budget.ts'
import type { DefinitionStatus, DenialChecks } from '../../../state-machine/service/service-access.ts'
import {
  type Effect,
  NO_CHANGE,
  type OutboxCapability,
  type ServiceContext,
  type ServiceMachine,
  type StatusCapability,
  type TimerCapability,
  type TopicCapability,
  type ValueCapability,
} from '../../../state-machine/service/service-machine.ts'
import type { ScrapeTime, ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { NamedTimers } from '../../../state-machine/timers/named-timers.ts'
import type { TimerQueue } from '../../../state-machine/timers/timer-queue.ts'
import type { Steps } from '../../jobs/state/job-decision.ts'
import { JobMachine } from '../../jobs/state/job-machine.ts'
import { LeaseIndex } from '../../jobs/state/leases/lease-index.ts'
import { WaitingWorkers } from '../../jobs/state/leases/waiting-workers.ts'
import { DEAD_LETTER_TIMER_PREFIX } from '../../jobs/state/queue-maintenance.ts'
import { SCHEDULER_METRICS } from '../metrics.ts'
import type {
  SchedulerCommand,
  SchedulerDecision,
  SchedulerEvent,
  SchedulerQuery,
  SchedulerReply,
} from './commands.ts'
import { RunLeases } from './runs/run-leases.ts'
import { scheduleDenialReason } from './runs/run-output.ts'
import { RunStarter } from './runs/run-starter.ts'
import type { RunEvent } from './runs/run-store.ts'
import { handleUndeliverableRecord } from './runs/undeliverable-records.ts'
import { SchedulerStores } from './scheduler-stores.ts'
import { ClockRecovery } from './schedules/clock-recovery.ts'
import { ScheduleEditor } from './schedules/schedule-editor.ts'
import { querySchedules } from './schedules/schedule-queries.ts'

/** The scheduler's state machine. It routes each input to the job queues or to a part of the scheduler. */
export class SchedulerMachine
  implements ServiceMachine<SchedulerCommand, SchedulerEvent, SchedulerReply, SchedulerQuery>
{
  readonly timers: TimerCapability<SchedulerCommand, SchedulerEvent, SchedulerReply> = this
  readonly values: ValueCapability
  readonly outbox: OutboxCapability<SchedulerCommand, SchedulerEvent, SchedulerReply> = this
  readonly topics: TopicCapability<SchedulerEvent> = this
  readonly status: StatusCapability = this
  readonly #stores: SchedulerStores
  readonly #leases: RunLeases
  readonly #starter: RunStarter
  readonly #editor: ScheduleEditor
  readonly #clock: ClockRecovery
  readonly #jobs: JobMachine<RunEvent>

  constructor(timerQueue: TimerQueue, tokenFloor = 0, memory = unlimitedMemory()) {
    const timers = new NamedTimers(timerQueue)
    const [index, waiting] = [
      new LeaseIndex(tokenFloor),
      new WaitingWorkers(memory.backlog.limits.userPercent),
    ]
    this.#stores = new SchedulerStores(timers, index, memory)
    this.#leases = new RunLeases(this.#stores, index, waiting)
    this.#starter = new RunStarter(this.#stores, this.#leases)
    this.#editor = new ScheduleEditor(this.#stores, this.#starter)
    this.#clock = new ClockRecovery(this.#stores, this.#leases)
    this.#jobs = new JobMachine({ queues: this.#stores.queues, runs: this.#leases, timers, index, waiting })
    this.values = this.#stores.queues
  }

  decide(command: SchedulerCommand, requestId: number, context: ServiceContext): SchedulerDecision {
    this.#clock.observe(context)
    if ('queue' in command || command.kind === 'continue-poll')
      return this.#inSteps(this.#jobs.decide(command, requestId, context), context)
    if (command.kind === 'check-clock') return this.#clock.check()
    if (command.kind === 'recompute-times')
      return this.#clock.recomputeTimes(command.after, command.fromMs, context)
    return this.#stores.history.recordTransitions(this.#editor.decide(command, requestId, context), context)
  }

  /** Chains the steps of a queue's decision. Any of them can change a schedule run. */
  #inSteps(steps: Steps<void, RunEvent>, context: ServiceContext): SchedulerDecision {
    const step = steps.next()
    if (step.done === true) return NO_CHANGE
    const marked = this.#starter.withNotifications(step.value)
    const decision = this.#stores.history.recordTransitions(marked, context)
    // V8 builds this object many times faster if the spread comes last.
    return { next: () => this.#inSteps(steps, context), ...decision }
  }

  query(query: SchedulerQuery, context: ServiceContext): SchedulerReply {
    if ('queue' in query || query.kind === 'list-queues') return this.#jobs.query(query, context)
    return querySchedules(this.#stores, query, context)
  }

  resume(context: ServiceContext): SchedulerDecision {
    this.#clock.observe(context)
    const timers = [
      ...this.#leases.resume(context),
      ...this.#jobs.maintenance.resume(context),
      ...this.#clock.resume(),
    ]
    return { events: [], timers }
  }

  apply(event: SchedulerEvent): void {
    if ('queue' in event || event.kind === 'job-counters') this.#stores.queues.apply(event)
    else this.#stores.apply(event)
  }

  *checkpoint(): Generator<SchedulerEvent, void, undefined> {
    yield* this.#stores.checkpoint()
    yield* this.#stores.queues.checkpoint()
  }

  timerName(timerId: number): string | undefined {
    const name = this.#stores.timers.nameOf(timerId)
    if (name === undefined || name.startsWith(DEAD_LETTER_TIMER_PREFIX)) return name
    return this.#starter.timerName(name)
  }

  due(timerId: number, context: ServiceContext): SchedulerDecision {
    this.#clock.observe(context)
    const name = this.#stores.timers.nameOf(timerId)
    if (name === undefined) return NO_CHANGE
    if (name.startsWith(DEAD_LETTER_TIMER_PREFIX))
      return this.#jobs.maintenance.handleTimer(name, timerId, context)
    return this.#stores.history.recordTransitions(this.#starter.handleTimer(name, timerId, context), context)
  }

  undeliverable({ records }: Effect, context: ServiceContext): SchedulerDecision {
    const record = records[0]!
    return (
      this.#jobs.undeliverable(record, context) ?? handleUndeliverableRecord(record, this.#stores, context)
    )
  }

  topicDeleted(topicId: Uuid): readonly SchedulerEvent[] {
    return this.#stores.history.onTopicDeleted(topicId)
  }

  *statuses({ denialOf }: DenialChecks): Iterable<DefinitionStatus> {
    for (const stored of this.#stores.schedules.all())
      yield [stored.id, scheduleDenialReason(stored, denialOf)]
    yield* this.#jobs.statuses(denialOf)
  }

  samples(metric: string, time: ScrapeTime): Iterable<ServiceSample> {
    const field = SCHEDULER_METRICS.find(({ name }) => name === metric)?.field
    if (field === undefined) return this.#jobs.samples(metric, time)
    const counts = {
      ...this.#starter.counts,
      lateness: this.#starter.counts.latenessMs / 1_000,
      failed: this.#stores.history.failedCount,
      schedules: this.#stores.schedules.count,
      setBack: this.#clock.setBackCount,
    }
    return [{ labels: {}, value: counts[field] }]
  }
}
