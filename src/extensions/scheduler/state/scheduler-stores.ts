import type { PartitionMemory } from '../../../state-machine/service/memory-budget.ts'
import type { NamedTimers } from '../../../state-machine/timers/named-timers.ts'
import type { LeaseIndex } from '../../jobs/state/leases/lease-index.ts'
import { QueueStore } from '../../jobs/state/queue-store.ts'
import type { RunHistoryEvent, SchedulerEvent } from './commands.ts'
import { DependencyChecker } from './dag/dependency-checker.ts'
import { RunHistory } from './runs/run-history.ts'
import { createCachedTimeFormatter } from './runs/run-record.ts'
import { type RunEvent, RunStore } from './runs/run-store.ts'
import { ParsedScheduleCache } from './schedules/parsed-schedule-cache.ts'
import { type ScheduleEvent, ScheduleStore } from './schedules/schedule-store.ts'

/** The replicated state of schedules and their runs, with the timers and caches that derive from it. */
export class SchedulerStores {
  readonly timers: NamedTimers
  readonly schedules: ScheduleStore
  readonly runs: RunStore
  /** The job queues, through which workers receive runs. */
  readonly queues: QueueStore
  readonly history: RunHistory
  readonly dependencyChecker: DependencyChecker
  readonly parsedSchedules = new ParsedScheduleCache()
  readonly formatTime = createCachedTimeFormatter()

  constructor(timers: NamedTimers, index: LeaseIndex, memory: PartitionMemory) {
    this.queues = new QueueStore(memory, index)
    this.timers = timers
    this.schedules = new ScheduleStore(timers, memory.state)
    this.runs = new RunStore(timers, index)
    this.history = new RunHistory(this.runs, this.formatTime)
    this.dependencyChecker = new DependencyChecker(this.schedules, this.parsedSchedules)
  }

  apply(event: ScheduleEvent | RunEvent | RunHistoryEvent): void {
    if (event.kind === 'run-updated' || event.kind === 'runs') this.runs.apply(event)
    else if (event.kind === 'history') this.history.apply(event)
    else this.schedules.apply(event)
    if (event.kind === 'schedule-deleted') this.runs.deleteRunsOf(event.id)
    if (event.kind === 'schedule-saved')
      this.runs.retarget(event.schedule.id, event.schedule.definition.target.worker)
    if (event.kind === 'run-updated' && event.run.state === 'available') {
      // A worker can give a run back after the target has changed.
      const target = this.schedules.get(event.schedule)?.definition.target
      if (target !== undefined) this.runs.retarget(event.schedule, target.worker)
    }
    if (event.kind === 'run-updated' || event.kind === 'runs')
      this.schedules.chargeRuns(event.schedule, this.runs.bytesOf(event.schedule))
  }

  *checkpoint(): Generator<SchedulerEvent, void, undefined> {
    yield* this.schedules.checkpoint()
    yield* this.runs.checkpoint()
    yield this.history.checkpoint()
  }
}
