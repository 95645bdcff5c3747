/** States that few runs reach. Zero counts are reported too, because they reveal gaps in coverage. */
const REPLICA_STATES = [
  'a follower truncates its log',
  'a follower truncates across segments',
  'a follower truncates only term marks',
  'a follower resets to the log start of its leader',
  'a replica has a durability claim for lost data',
  'a damaged log is truncated at startup',
  'a damaged replica receives a vote request',
  'a term ends without a record',
  'three consecutive terms end without a record',
  'an election is won',
  'an election is won while voters change',
  'a successor campaigns after timeout-now',
  'a leader is deposed by a newer term',
  'a leader steps down without a quorum',
  'a leader is deposed before it has committed anything',
  'a leader is deposed with records that are not committed',
  'a leader is deposed with records that its own disk has not synced',
  'a leader acts while one of a newer term leads',
  'a leadership transfer starts',
  'a leadership transfer is aborted',
  'voters change',
  'a membership change removes the leader',
  'the log changes during joint consensus',
] as const

type ReplicaState = (typeof REPLICA_STATES)[number]

/** How often each rare state has occurred. */
export class RareStates {
  readonly counts = new Map<string, number>(REPLICA_STATES.map((name) => [name, 0]))

  add(name: ReplicaState): void {
    this.count(name, 1)
  }

  /** Counts any event, such as a fault or a client operation. */
  count(name: string, count: number): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + count)
  }

  addAll(other: RareStates): void {
    for (const [name, count] of other.counts) this.count(name, count)
  }
}
