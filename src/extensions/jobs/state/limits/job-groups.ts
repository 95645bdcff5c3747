import { isFinished, isRunning, type Job, laneOf } from '../job-row.ts'
import { allocateRows, read40, write40, write48 } from '../row-fields.ts'
import { SortedRows } from '../sorted-rows.ts'

/** The maximum number of groups with unfinished jobs in one queue. It bounds the work of a settings change. */
export const GROUPS_MAX = 100_000
/** The memory of a group: its counts and its place in the rotation. */
export const GROUP_BYTES = 270
/** The maximum number of throttled groups that rejoin the rotation at once. */
const WAKE_GROUPS_MAX = 1_000
/** Layout: wake time (6 bytes), group (5). */
const WAKE_KEY = allocateRows(11)
const NO_LANES: readonly number[] = []

/** The unfinished jobs of one group. The jobs without a group form the group 0. */
export interface Group {
  readonly id: number
  unfinishedCount: number
  waitingCount: number
  runningCount: number
  /** Every lane in which the group has waiting jobs, and possibly others. */
  lanes: readonly number[]
  /** The monotonic time at which the group rejoins the rotation, or 0 if it is not throttled. */
  wakeMs: number
}

/** The groups of one queue, and the round-robin order in which they start jobs. */
export class JobGroups {
  readonly #groups = new Map<number, Group>()
  readonly #ungrouped = createGroup(0)
  /** Holds every group that can start a job, and possibly others. The first has the next turn. */
  readonly #rotation = new Set<Group>()
  readonly #throttled = new SortedRows(WAKE_KEY.byteLength)

  get size(): number {
    return this.#groups.size
  }

  /** The number of groups that share the next starts. */
  get rotationSize(): number {
    return this.#rotation.size
  }

  get(id: number): Group | undefined {
    return id === 0 ? this.#ungrouped : this.#groups.get(id)
  }

  /** Returns whether a job of this group would add a group. */
  isNew(id: number): boolean {
    return id !== 0 && !this.#groups.has(id)
  }

  /** Counts a job's new row with `sign` 1, and then its old row with -1. */
  tally(job: Job, sign: 1 | -1): void {
    if (isFinished(job)) return
    if (this.isNew(job.group)) this.#groups.set(job.group, createGroup(job.group))
    const group = this.get(job.group)!
    group.unfinishedCount += sign
    if (job.stage === 'waiting') group.waitingCount += sign
    else if (isRunning(job)) group.runningCount += sign
    if (group.waitingCount === 0) group.lanes = NO_LANES
    else if (job.stage === 'waiting' && !group.lanes.includes(laneOf(job)))
      group.lanes = group.lanes.concat(laneOf(job))
    if (group.waitingCount > 0 && group.wakeMs === 0) this.#rotation.add(group)
    if (group.unfinishedCount > 0 || group === this.#ungrouped) return
    this.#unthrottle(group)
    this.#rotation.delete(group)
    this.#groups.delete(group.id)
  }

  /** Yields the groups in the order of their turns. A group appears again after `endTurn`. */
  turns(): Iterable<Group> {
    return this.#rotation
  }

  /** Moves a group to the end of the rotation, ahead of the groups that join it later. */
  endTurn(group: Group): void {
    this.#rotation.delete(group)
    this.#rotation.add(group)
  }

  /** Takes a group out of the rotation until the monotonic time `wakeMs`, or else until one of its jobs changes. */
  suspend(group: Group, wakeMs = 0): void {
    this.#rotation.delete(group)
    group.wakeMs = Math.ceil(wakeMs)
    if (wakeMs > 0) this.#throttled.set(wakeKey(group))
  }

  /** Returns throttled groups to the rotation if their time has come, and returns the time until the next. */
  wake(monotonicMs: number): number {
    if (this.#groups.size === 0) return Number.POSITIVE_INFINITY
    for (let count = 0; ; count++) {
      const [group] = this.#throttled.range(wakeKey({ wakeMs: 0, id: 0 }), 0, 1, (keys, at) =>
        this.#groups.get(read40(keys, at + 6)),
      )
      const leftMs = (group?.wakeMs ?? Number.POSITIVE_INFINITY) - monotonicMs
      if (leftMs > 0 || count === WAKE_GROUPS_MAX) return Math.max(0, leftMs)
      this.#unthrottle(group!)
      this.#rotation.add(group!)
    }
  }

  /** Returns all groups to the rotation, because their limits have changed. */
  resumeAll(): void {
    this.#throttled.clear()
    for (const group of this.#groups.values()) {
      group.wakeMs = 0
      this.#rotation.add(group)
    }
  }

  #unthrottle(group: Group): void {
    if (group.wakeMs > 0) this.#throttled.delete(wakeKey(group))
    group.wakeMs = 0
  }
}

function createGroup(id: number): Group {
  return { id, unfinishedCount: 0, waitingCount: 0, runningCount: 0, lanes: NO_LANES, wakeMs: 0 }
}

function wakeKey({ wakeMs, id }: Pick<Group, 'wakeMs' | 'id'>): DataView {
  write48(WAKE_KEY, 0, wakeMs)
  write40(WAKE_KEY, 6, id)
  return WAKE_KEY
}
