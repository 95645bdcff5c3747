import type { PartitionMemory } from '../../../state-machine/service/memory-budget.ts'
import type { NamedTimers } from '../../../state-machine/timers/named-timers.ts'
import type { NamedSchedule } from '../definition.ts'
import type { SchedulerEvent } from './commands.ts'
import { DependencyChecker } from './dag/dependency-checker.ts'
import { RunHistory } from './runs/run-history.ts'
import { createCachedTimeFormatter } from './runs/run-record.ts'
import { RunStore } from './runs/run-store.ts'
import { ParsedScheduleCache } from './schedules/parsed-schedule-cache.ts'
import { ScheduleStore } from './schedules/schedule-store.ts'
import { TargetStatus } from './schedules/target-status.ts'

/** The most schedules that drop their history for one event, and for one request. Each takes a few microseconds. */
const DROPS_PER_EVENT_MAX = 30
const DROPS_PER_REQUEST_MAX = 5_000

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
    if (event.kind === 'schedule-saved') this.#chargeRuns(event.schedule.id)
    if ((event.kind === 'run-updated' || event.kind === 'runs') && this.#chargeRuns(event.schedule))
      this.makeRoom(this.schedules.get(event.schedule)!, 0, DROPS_PER_EVENT_MAX)
  }

  /**
   * Drops the history of the schedules of one owner until `bytes` fit. That needs no event, because `__runs` has all
   * of it. A new leader may drop more than the last one did, and `job retry` does not reopen a dropped run.
   */
  makeRoom(owned: NamedSchedule, bytes: number, dropsMax = DROPS_PER_REQUEST_MAX): void {
    for (let count = 0; count < dropsMax; count++) {
      const id = this.schedules.runMemory.takeVictim(owned, bytes)
      if (id === undefined) return
      this.runs.dropHistory(id)
      this.#chargeRuns(id)
    }
  }

  #chargeRuns(id: string): boolean {
    const schedule = this.schedules.get(id)
    return schedule !== undefined && this.schedules.runMemory.charge(schedule, this.runs.bytesOf(id))
  }

  *checkpoint(): Generator<SchedulerEvent, void, undefined> {
    yield* this.schedules.checkpoint()
    yield* this.runs.checkpoint()
  }
}
