import { Violation } from './violation.ts'

/** A record that a consumer has read. */
export interface ReadRecord {
  readonly offset: number
  readonly value: string
}

/** The name prefix of producers whose records may be reordered. */
export const UNORDERED_PREFIX = 'loose'

/** Parses a value of the form `producer:number`. */
function sourceOf(value: string): { readonly producer: string; readonly number: number } {
  const separator = value.lastIndexOf(':')
  return { producer: value.slice(0, separator), number: Number(value.slice(separator + 1)) }
}

/**
 * Checks what clients observe of one partition for Jepsen's queue anomalies:
 * - An offset keeps its value once it is acknowledged or read.
 * - The values of an idempotent producer appear once each, in order.
 * - The reported end offset never decreases.
 */
export class PartitionHistory {
  readonly name: string
  /** Values that were acknowledged with acks=all or read, by offset. */
  readonly #values = new Map<number, string>()
  readonly #offsets = new Map<string, number>()
  readonly #leaders = new Map<number, number>()
  #endSeen = 0
  #startOffset = 0
  acknowledgedCount = 0
  /** The highest log start offset that DeleteRecords or ListOffsets has returned. */
  deletionAcknowledgedAt = 0

  constructor(name: string) {
    this.name = name
  }

  /** The lowest end offset that a request sent now may return. */
  get endSeen(): number {
    return this.#endSeen
  }

  /** Records before this offset may have been deleted. */
  get startOffset(): number {
    return this.#startOffset
  }

  /** Records that `value` was acknowledged at `offset` with acks=all. */
  acknowledged(offset: number, value: string): void {
    this.acknowledgedCount++
    this.#recordValue(offset, value, 'acknowledged')
  }

  /** Records that a broker reported `leaderId` as the leader of `leaderEpoch`. */
  leaderReported(leaderEpoch: number, leaderId: number): void {
    const before = this.#leaders.get(leaderEpoch) ?? leaderId
    if (before !== leaderId)
      this.#fail(`two leaders of epoch ${leaderEpoch}: brokers ${before} and ${leaderId}`)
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

  /**
   * The leader reported the log start `offset`, to a request sent when `deletionAcknowledgedAt` was
   * `deletedBefore`.
   */
  startReported(offset: number, deletedBefore: number): void {
    if (offset < deletedBefore)
      this.#fail(`the log starts at ${offset}, but records before ${deletedBefore} were deleted`)
    this.deletionAcknowledged(offset)
  }

  /** Whether a DeleteRecords request may have removed the value. */
  isDeleted(value: string): boolean {
    return (this.#offsets.get(value) ?? Number.POSITIVE_INFINITY) < this.#startOffset
  }

  /** Checks the records that a consumer read from offset `from` to `to`. */
  read(from: number, to: number, records: readonly ReadRecord[]): void {
    let last = from - 1
    const found = new Map<number, string>()
    for (const { offset, value } of records) {
      if (offset <= last) this.#fail(`offset ${offset} was read after ${last}`)
      last = offset
      found.set(offset, value)
      this.#recordValue(offset, value, 'read')
    }
    for (let offset = Math.max(from, this.#startOffset); offset < to; offset++) {
      const value = this.#values.get(offset)
      if (value !== undefined && !found.has(offset))
        this.#fail(`${value} at ${offset} is no longer in the log`)
    }
  }

  /** The leader reported the end `offset`, to a request sent when `endSeen` was `seenBefore`. */
  endReported(offset: number, seenBefore: number): void {
    if (offset < seenBefore) this.#fail(`the end went back from ${seenBefore} to ${offset}`)
    this.#endSeen = Math.max(this.#endSeen, offset)
  }

  /** Checks an OFFSET_OUT_OF_RANGE error for a consumer at `offset`. */
  outOfRange(offset: number): void {
    if (offset >= this.#startOffset)
      this.#fail(`a consumer reached offset ${offset}, which is now out of range`)
  }

  /** Checks the complete log after the cluster has recovered. */
  checkFinal(records: readonly ReadRecord[], endOffset: number): void {
    const firstOffset = records[0]?.offset ?? endOffset
    if (firstOffset < this.deletionAcknowledgedAt)
      this.startReported(firstOffset, this.deletionAcknowledgedAt)
    this.read(0, Math.max(endOffset, this.#endSeen), records)
    const numbers = new Map<string, number>()
    for (const { offset, value } of records) {
      const { producer, number } = sourceOf(value)
      if (producer.startsWith(UNORDERED_PREFIX)) continue
      const before = numbers.get(producer) ?? -1
      if (number <= before) this.#fail(`${value} at ${offset} comes after ${producer}:${before}`)
      numbers.set(producer, number)
    }
  }

  #recordValue(offset: number, value: string, how: string): void {
    const other = this.#values.get(offset)
    if (other !== undefined && other !== value)
      this.#fail(`${value} was ${how} at ${offset}, where ${other} was before`)
    const earlier = this.#offsets.get(value)
    if (earlier !== undefined && earlier !== offset)
      this.#fail(`${value} was ${how} at ${offset}, and at ${earlier} before`)
    this.#values.set(offset, value)
    this.#offsets.set(value, offset)
    this.#endSeen = Math.max(this.#endSeen, offset + 1)
  }

  #fail(description: string): never {
    throw new Violation(`${this.name}: ${description}`)
  }
}
