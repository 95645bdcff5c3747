import type { PartitionMemory } from '../../../state-machine/service/memory-budget.ts'
import type { NamedTimers } from '../../../state-machine/timers/named-timers.ts'
import type { SchedulerEvent } from './commands.ts'
import { DependencyChecker } from './dag/dependency-checker.ts'
import { RunHistory } from './runs/run-history.ts'
import { createCachedTimeFormatter } from './runs/run-record.ts'
import { RunStore } from './runs/run-store.ts'
import { ParsedScheduleCache } from './schedules/parsed-schedule-cache.ts'
import { ScheduleStore } from './schedules/schedule-store.ts'
import { TargetStatus } from './schedules/target-status.ts'

/** The replicated state of schedules and their runs, with the timers and caches that derive from it. */
export class SchedulerStores {
  readonly targets = new TargetStatus()
  readonly timers: NamedTimers
  readonly schedules: ScheduleStore
  readonly runs: RunStore
  readonly history: RunHistory
  readonly dependencyChecker: DependencyChecker
  readonly parsedSchedules = new ParsedScheduleCache()
  readonly formatTime = createCachedTimeFormatter()

  constructor(timers: NamedTimers, memory: PartitionMemory) {
    this.timers = timers
    this.schedules = new ScheduleStore(timers, memory.state)
    this.runs = new RunStore(timers)
    this.history = new RunHistory(this.runs, this.formatTime)
    this.dependencyChecker = new DependencyChecker(this.schedules, this.parsedSchedules)
  }

  apply(event: SchedulerEvent): void {
    if (event.kind === 'checks-due') this.runs.checkJobsOf(event.runIds)
    else if (event.kind === 'run-updated' || event.kind === 'runs') this.runs.apply(event)
    else this.schedules.apply(event)
    if (event.kind === 'schedule-deleted') this.runs.deleteRunsOf(event.id)
    if (event.kind === 'run-updated' || event.kind === 'runs')
      this.schedules.chargeRuns(event.schedule, this.runs.bytesOf(event.schedule))
  }

  *checkpoint(): Generator<SchedulerEvent, void, undefined> {
    yield* this.schedules.checkpoint()
    yield* this.runs.checkpoint()
  }
}
