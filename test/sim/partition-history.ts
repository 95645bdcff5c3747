import { Violation } from './violation.ts'

/** A record as somebody has read it. */
export interface ReadRecord {
  readonly offset: number
  readonly value: string
}

/** The names of producers whose records may overtake each other begin with this. */
export const UNORDERED = 'loose'

/** The number that a producer gave to a value, and the producer: `name:number`. */
function sourceOf(value: string): { readonly producer: string; readonly number: number } {
  const cut = value.lastIndexOf(':')
  return { producer: value.slice(0, cut), number: Number(value.slice(cut + 1)) }
}

/**
 * Everything that clients were told of one partition, and the rules that hold for it whatever fails (Jepsen's anomalies of queues):
 * each offset has one value for ever, once it was acknowledged or read; each value of an idempotent producer has one offset, in the
 * order of its numbers; and the end that readers are told never goes back.
 */
export class PartitionHistory {
  readonly name: string
  /** Values that were acknowledged by most replicas, or read, by offset. */
  readonly #known = new Map<number, string>()
  readonly #offsets = new Map<string, number>()
  readonly #leaders = new Map<number, number>()
  #endSeen = 0
  #startOffset = 0
  acknowledgedCount = 0
  /** The highest log start that a client was told of, by DeleteRecords or ListOffsets. */
  deletionAcknowledgedAt = 0

  constructor(name: string) {
    this.name = name
  }

  /** The end that every later question about it has to reach. */
  get endSeen(): number {
    return this.#endSeen
  }

  /** Records before it were deleted, or may be. */
  get startOffset(): number {
    return this.#startOffset
  }

  /** `value` is at `offset`, on stable storage of most replicas. */
  acknowledged(offset: number, value: string): void {
    this.acknowledgedCount++
    this.#know(offset, value, 'acknowledged')
  }

  /** Somebody was told that `leaderId` leads in `epoch`. */
  told(leaderEpoch: number, leaderId: number): void {
    const before = this.#leaders.get(leaderEpoch) ?? leaderId
    if (before !== leaderId)
      this.#break(`two leaders of epoch ${leaderEpoch}: brokers ${before} and ${leaderId}`)
    this.#leaders.set(leaderEpoch, leaderId)
  }

  /** Records before `offset` were deleted, or are about to be. */
  deletedBefore(offset: number): void {
    this.#startOffset = Math.max(this.#startOffset, offset)
  }

  /** A broker acknowledged the deletion of the records before `offset`. */
  deletionAcknowledged(offset: number): void {
    this.deletionAcknowledgedAt = Math.max(this.deletionAcknowledgedAt, offset)
  }

  /** The leader reported the log start `offset`, to a request sent when `deletionAcknowledgedAt` was `deletedBefore`. */
  started(offset: number, deletedBefore: number): void {
    if (offset < deletedBefore)
      this.#break(`the log starts at ${offset}, but records before ${deletedBefore} were deleted`)
    this.deletionAcknowledged(offset)
  }

  /** Whether a value may be gone because somebody wanted it so. */
  isDeleted(value: string): boolean {
    return (this.#offsets.get(value) ?? Number.POSITIVE_INFINITY) < this.#startOffset
  }

  /** Somebody has read all records from `from` to `to`, in this order. */
  read(from: number, to: number, records: readonly ReadRecord[]): void {
    let last = from - 1
    const found = new Map<number, string>()
    for (const { offset, value } of records) {
      if (offset <= last) this.#break(`offset ${offset} was read behind ${last}`)
      last = offset
      found.set(offset, value)
      this.#know(offset, value, 'read')
    }
    for (let offset = Math.max(from, this.#startOffset); offset < to; offset++) {
      const value = this.#known.get(offset)
      if (value !== undefined && !found.has(offset))
        this.#break(`${value} at ${offset} is not there any more`)
    }
  }

  /** The end of the committed log was `offset`, in the answer to a question that was asked when `endSeen` was `seenBefore`. */
  ended(offset: number, seenBefore: number): void {
    if (offset < seenBefore) this.#break(`the end went back from ${seenBefore} to ${offset}`)
    this.#endSeen = Math.max(this.#endSeen, offset)
  }

  /** A consumer that was at `offset` is told that there is no such offset. */
  outOfRange(offset: number): void {
    if (offset >= this.#startOffset) this.#break(`offset ${offset} was read up to, and is out of range`)
  }

  /** Everything is whole again and `records` are all that there is. */
  finished(records: readonly ReadRecord[], endOffset: number): void {
    const firstOffset = records[0]?.offset ?? endOffset
    if (firstOffset < this.deletionAcknowledgedAt) this.started(firstOffset, this.deletionAcknowledgedAt)
    this.read(0, Math.max(endOffset, this.#endSeen), records)
    const numbers = new Map<string, number>()
    for (const { offset, value } of records) {
      const { producer, number } = sourceOf(value)
      if (producer.startsWith(UNORDERED)) continue
      const before = numbers.get(producer) ?? -1
      if (number <= before) this.#break(`${value} at ${offset} comes behind ${producer}:${before}`)
      numbers.set(producer, number)
    }
  }

  #know(offset: number, value: string, how: string): void {
    const other = this.#known.get(offset)
    if (other !== undefined && other !== value)
      this.#break(`${value} was ${how} at ${offset}, where ${other} was before`)
    const earlier = this.#offsets.get(value)
    if (earlier !== undefined && earlier !== offset)
      this.#break(`${value} was ${how} at ${offset}, and at ${earlier} before`)
    this.#known.set(offset, value)
    this.#offsets.set(value, offset)
    this.#endSeen = Math.max(this.#endSeen, offset + 1)
  }

  #break(what: string): never {
    throw new Violation(`${this.name}: ${what}`)
  }
}
