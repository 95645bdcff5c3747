import type { MemoryAccount, MemoryPool } from '../../../../base/memory-pool.ts'
import type { NamedSchedule, ScheduleDefinition } from '../../definition.ts'

/** The memory of a queue run with a short error. Two of them also cover the history of a schedule without a queue. */
const RESERVED_RUN_BYTES = 1_500
/** The memory of history as a part of the free memory. It is small, because other services cannot reclaim it. */
const HISTORY_SHARE = 1 / 4

/** Returns how many unfinished runs a schedule can have even if the memory is full. */
export function reservedRunCount({ overlap = 'skip', target }: ScheduleDefinition): number {
  return overlap === 'skip' || target.queue === undefined ? 1 : 2
}

/** Returns the memory that saving a schedule reserves for its unfinished runs and its newest finished run. */
export function reservedRunBytes(definition: ScheduleDefinition): number {
  return (reservedRunCount(definition) + 1) * RESERVED_RUN_BYTES
}

/** Charges the owners of schedules for the runs that exceed the schedules' reserves. Most of those are history. */
export class RunMemory {
  readonly #memory: MemoryPool
  readonly #bytes = new Map<string, number>()
  /** Each owner's schedules that may have history to drop. The one that has had it the longest is first. */
  readonly #withHistory = new WeakMap<MemoryAccount, Set<string>>()

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  bytesOf(id: string): number {
    return this.#bytes.get(id) ?? 0
  }

  /** Sets the total memory of a schedule's queue runs. Returns whether the charge has grown. */
  charge(schedule: NamedSchedule, runBytes: number): boolean {
    const { id } = schedule
    const bytes = Math.max(0, runBytes - reservedRunBytes(schedule.definition))
    const growth = bytes - this.bytesOf(id)
    if (growth === 0) return false
    this.#queueAccount(schedule).add(growth)
    if (bytes === 0) this.#bytes.delete(id)
    else this.#bytes.set(id, bytes)
    const runs = this.#runsAccount(schedule)
    const ids = this.#withHistory.get(runs) ?? new Set()
    if (growth > 0) this.#withHistory.set(runs, ids.add(id))
    else if (bytes === 0) ids.delete(id)
    return growth > 0
  }

  /** Returns whether a schedule may have a further run beyond its reserve. */
  canGrow(schedule: NamedSchedule, bytes: number): boolean {
    return this.#queueAccount(schedule).canGrow(bytes)
  }

  /**
   * Returns the next schedule that must drop its history, so that the runs of `schedule`'s owner take at most
   * `HISTORY_SHARE` after `neededBytes`. Returns undefined if there is none.
   */
  takeVictim(schedule: NamedSchedule, neededBytes: number): string | undefined {
    const runs = this.#runsAccount(schedule)
    const freeBytes = this.#memory.of(schedule.owner?.name).freeBytes - neededBytes
    if (runs.usedBytes <= freeBytes * HISTORY_SHARE) return undefined
    const ids = this.#withHistory.get(runs)
    const [id] = ids ?? []
    if (id !== undefined) ids!.delete(id)
    return id
  }

  #runsAccount({ owner }: NamedSchedule): MemoryAccount {
    return this.#memory.of(owner?.name).resource('the runs of schedules')
  }

  /** Runs pile up in a queue without workers, and must leave memory for the owner's other queues. */
  #queueAccount(schedule: NamedSchedule): MemoryAccount {
    return this.#runsAccount(schedule).resource(`queue ${schedule.definition.target.queue ?? ''}`)
  }
}
