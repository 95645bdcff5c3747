import type { Steps } from '../../../../base/time-slice.ts'

/** Partition numbers by topic ID. No set is empty. */
export type Assignment = ReadonlyMap<string, ReadonlySet<number>>

export interface AssignorMember {
  readonly id: string
  readonly instanceId: string | null
  /** The IDs of the subscribed topics. Duplicates and topics without a partition count are ignored. */
  readonly topics: Iterable<string>
  /** The member's previous target, which may include partitions that are no longer valid. */
  readonly target: Assignment
}

/** The group to assign. Each iterable is read once, possibly over several steps. */
export interface AssignorInput {
  readonly members: Iterable<AssignorMember>
  readonly partitionCounts: ReadonlyMap<string, number>
}

/** A target for every member, by member ID. An unchanged target is the same object as in the input. */
export type Targets = Map<string, Assignment>

/** Computes a group's target assignment in steps of less than a millisecond. */
export type Assignor = (input: AssignorInput) => Steps<Targets>

const WORK_PER_STEP = 2000

/** Divides a computation into steps without a clock: `if (work.spend()) yield`. A unit is one map update. */
export class WorkMeter {
  #spent = 0

  /** Counts work, and returns true if the current step is complete. */
  spend(units = 1): boolean {
    this.#spent += units
    if (this.#spent < WORK_PER_STEP) return false
    this.#spent = 0
    return true
  }
}
