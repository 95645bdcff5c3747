import type { ByteAccount } from '../../../base/byte-account.ts'
import { getOrCreate } from '../../../base/collections.ts'
import { offsetBytes, PENDING_OFFSET_BYTES, topicBytes } from './group-memory.ts'
import type { CommittedOffset } from './group-types.ts'

/** A committed offset with a sequence number that gives its order in the log. */
interface StoredOffset extends CommittedOffset {
  readonly sequence: number
}

type OffsetsByPartition = Map<string, Map<number, StoredOffset>>

/**
 * The committed offsets of one group, and the pending offsets of open transactions. When a transaction
 * commits, its offset replaces the committed one only if it was written later in the log.
 */
export class GroupOffsetStore {
  readonly #committed: OffsetsByPartition = new Map()
  readonly #pendingByProducer = new Map<number, OffsetsByPartition>()
  /**
   * The IDs of producers with pending offsets, by topic and partition. Avoids scanning all producers for each
   * partition of a request.
   */
  readonly #producersByPartition = new Map<string, Map<number, Set<number>>>()
  /** The memory account that the stored offsets are charged to. */
  readonly memory: ByteAccount

  constructor(memory: ByteAccount) {
    this.memory = memory
  }

  get isEmpty(): boolean {
    return this.#committed.size === 0 && this.#pendingByProducer.size === 0
  }

  get(topic: string, partition: number): StoredOffset | undefined {
    return this.#committed.get(topic)?.get(partition)
  }

  /** The committed offsets by topic and partition, in order of first commit. */
  get committed(): ReadonlyMap<string, ReadonlyMap<number, StoredOffset>> {
    return this.#committed
  }

  put(topic: string, partition: number, stored: StoredOffset): void {
    this.#putInto(this.#committed, topic, partition, stored)
  }

  /** Deletes the committed offset of a partition and its pending transactional offsets. */
  delete(topic: string, partition: number): void {
    this.#deleteFrom(this.#committed, topic, partition)
    for (const producerId of [...(this.#producersByPartition.get(topic)?.get(partition) ?? [])]) {
      const offsets = this.#pendingByProducer.get(producerId)!
      this.#deleteFrom(offsets, topic, partition)
      if (offsets.size === 0) this.#pendingByProducer.delete(producerId)
      this.#unindexProducer(producerId, topic, partition)
    }
  }

  #unindexProducer(producerId: number, topic: string, partition: number): void {
    const partitions = this.#producersByPartition.get(topic)!
    const producers = partitions.get(partition)!
    if (producers.delete(producerId)) this.memory.add(-PENDING_OFFSET_BYTES)
    if (producers.size === 0) partitions.delete(partition)
    if (partitions.size === 0) this.#producersByPartition.delete(topic)
  }

  putPending(producerId: number, topic: string, partition: number, stored: StoredOffset): void {
    const offsets = getOrCreate(this.#pendingByProducer, producerId, () => new Map())
    this.#putInto(offsets, topic, partition, stored)
    const partitions = getOrCreate(this.#producersByPartition, topic, () => new Map())
    const producers = getOrCreate(partitions, partition, () => new Set())
    if (!producers.has(producerId)) this.memory.add(PENDING_OFFSET_BYTES)
    producers.add(producerId)
  }

  /**
   * Returns how much additional memory an offset commit would use. A transactional commit does not replace
   * the existing offset yet.
   */
  growthBytes(topic: string, partition: number, metadata: string, isInTransaction: boolean): number {
    const partitions = isInTransaction ? undefined : this.#committed.get(topic)
    const existing = partitions?.get(partition)
    const bytes = offsetBytes({ metadata }) + (isInTransaction ? PENDING_OFFSET_BYTES : 0)
    if (existing !== undefined) return bytes - offsetBytes(existing)
    return partitions === undefined ? bytes + topicBytes(topic) : bytes
  }

  /** Commits or discards the pending offsets of a producer's transaction. */
  completeTransaction(producerId: number, isCommit: boolean): void {
    const offsets = this.#pendingByProducer.get(producerId)
    this.#pendingByProducer.delete(producerId)
    if (offsets === undefined) return
    for (const [topic, partitions] of offsets) {
      this.memory.add(-topicBytes(topic))
      for (const [partition, stored] of partitions) {
        this.memory.add(-offsetBytes(stored))
        this.#unindexProducer(producerId, topic, partition)
        if (!isCommit) continue
        const existing = this.get(topic, partition)
        if (existing === undefined || existing.sequence < stored.sequence) this.put(topic, partition, stored)
      }
    }
  }

  /** Whether any open transaction has a pending offset for this group. */
  get hasPending(): boolean {
    return this.#pendingByProducer.size > 0
  }

  /** Returns whether an open transaction has a pending offset for the partition. */
  isPending(topic: string, partition: number): boolean {
    return this.#producersByPartition.get(topic)?.has(partition) ?? false
  }

  /** Returns the committed offset of a partition and its offsets in open transactions. */
  *committedAndPending(topic: string, partition: number): Generator<CommittedOffset> {
    const committed = this.get(topic, partition)
    if (committed !== undefined) yield committed
    for (const producerId of this.#producersByPartition.get(topic)?.get(partition) ?? [])
      yield this.#pendingByProducer.get(producerId)!.get(topic)!.get(partition)!
  }

  /** An upper bound on the number of topics that `topics()` yields. */
  get topicCount(): number {
    return this.#committed.size + this.#producersByPartition.size
  }

  /** Yields each topic that has a committed or pending offset, without duplicates. */
  *topics(): Generator<string> {
    yield* this.#committed.keys()
    for (const topic of this.#producersByPartition.keys()) if (!this.#committed.has(topic)) yield topic
  }

  /** Yields each partition that has a committed or pending offset, without duplicates. */
  *partitions(): Generator<{ readonly topic: string; readonly partition: number }> {
    for (const topic of this.topics()) yield* this.partitionsOf(topic)
  }

  /** Yields each partition of `topic` that has a committed or pending offset. */
  *partitionsOf(topic: string): Generator<{ readonly topic: string; readonly partition: number }> {
    const committed = this.#committed.get(topic)
    for (const partition of committed?.keys() ?? []) yield { topic, partition }
    for (const partition of this.#producersByPartition.get(topic)?.keys() ?? [])
      if (!committed?.has(partition)) yield { topic, partition }
  }

  #putInto(offsets: OffsetsByPartition, topic: string, partition: number, stored: StoredOffset): void {
    if (!offsets.has(topic)) this.memory.add(topicBytes(topic))
    const partitions = getOrCreate(offsets, topic, () => new Map())
    const existing = partitions.get(partition)
    this.memory.add(offsetBytes(stored) - (existing === undefined ? 0 : offsetBytes(existing)))
    partitions.set(partition, stored)
  }

  #deleteFrom(offsets: OffsetsByPartition, topic: string, partition: number): void {
    const partitions = offsets.get(topic)
    const existing = partitions?.get(partition)
    if (partitions === undefined || existing === undefined) return
    this.memory.add(-offsetBytes(existing))
    partitions.delete(partition)
    if (partitions.size > 0) return
    this.memory.add(-topicBytes(topic))
    offsets.delete(topic)
  }
}
