import type { NamedPartition } from '../model/broker/cluster-snapshot.ts'
import { addChecksums } from '../storage/log/range-checksum.ts'
import type { ObjectStore } from '../storage/objects/object-store.ts'
import { type BatchRange, checksumOf, lastChecksumOf } from './repository/batch-ranges.ts'
import { type BackupManifest, type ManifestPartition, packKindOf } from './repository/manifest.ts'
import { PackRewriter, partitionRefKey } from './repository/pack-file-compaction.ts'
import { type PackRef, PackWriter, type PartitionRef, packBytesMax } from './repository/pack-file-writer.ts'

/** The content of a backup that is being created: the previous backup with the changes made so far. */
export class BackupDraft {
  readonly store: ObjectStore
  /** The finished pack files, sorted by `order`. */
  readonly packs: PackRef[]
  readonly #randomBytes: (count: number) => Buffer
  readonly #signal: AbortSignal | undefined
  readonly #previous: ReadonlyMap<string, ManifestPartition>
  readonly #partitions: Map<string, ManifestPartition>
  #writer: PackWriter | null = null
  /** The order of the pack that is being written, or else of the next one. */
  #order = 1

  constructor(
    store: ObjectStore,
    randomBytes: (count: number) => Buffer,
    previous: BackupManifest | null,
    signal?: AbortSignal,
  ) {
    const { packs = [], partitions = [] } = previous ?? {}
    this.store = store
    this.packs = [...packs]
    this.#randomBytes = randomBytes
    this.#signal = signal
    this.#previous = new Map(partitions.map((partition) => [partitionRefKey(partition), partition]))
    this.#partitions = new Map(this.#previous)
    // Never reuse an order: a partition ignores packs below its `packOrderMin`.
    for (const { order } of packs) this.#order = Math.max(this.#order, order + 1)
    // A reset always raises `packOrderMin`, which is how a standby recognizes it.
    for (const { packOrderMin } of partitions) this.#order = Math.max(this.#order, packOrderMin + 1)
  }

  get(partition: PartitionRef): ManifestPartition | undefined {
    return this.#partitions.get(partitionRefKey(partition))
  }

  update(partition: PartitionRef, change: Partial<ManifestPartition>): void {
    this.#partitions.set(partitionRefKey(partition), { ...this.get(partition)!, ...change })
  }

  /** Adds a partition without records, and discards any that it had. No pack may be unfinished. */
  reset({ topic, topicId, partition }: NamedPartition, startOffset: number, isCompacted: boolean): void {
    this.#partitions.set(partitionRefKey({ topicId, partition }), {
      topic,
      topicId,
      partition,
      startOffset,
      endOffset: startOffset,
      leaderEpoch: 0,
      lastEpoch: -1,
      packOrderMin: this.#order,
      isBehind: false,
      checksum: isCompacted ? 0 : null,
      lastChecksum: 0,
    })
  }

  /** Appends to a partition. Until `finishPack`, partitions must be of one kind, and in the order of a pack. */
  async append(partition: PartitionRef, range: BatchRange): Promise<void> {
    const entry = this.get(partition)!
    const kind = packKindOf(entry)
    if ((this.#writer?.byteLength ?? 0) + range.bytes.length > packBytesMax(kind)) await this.finishPack()
    const checksum = entry.checksum === null ? null : addChecksums(entry.checksum, checksumOf(range.bytes))
    this.update(partition, {
      endOffset: range.to,
      lastEpoch: range.lastEpoch ?? entry.lastEpoch,
      checksum,
      lastChecksum: lastChecksumOf(range.bytes),
    })
    const placement = { kind, order: this.#order, level: 0 }
    this.#writer ??= new PackWriter(this.store, this.#randomBytes, placement, this.#signal)
    await this.#writer.append(partition, range)
  }

  async finishPack(): Promise<void> {
    if (this.#writer === null) return
    this.packs.push(await this.#writer.finish())
    this.#writer = null
    this.#order++
  }

  async abortPack(): Promise<void> {
    await this.#writer?.abort()
  }

  /** Returns a rewriter that keeps the records of `partitions`. Default: all partitions. */
  rewriter(partitions = [...this.#partitions.values()]): PackRewriter {
    return new PackRewriter(this.store, this.#randomBytes, partitions, this.#signal)
  }

  /** Returns whether the previous backup also failed to copy the partition's newest records. */
  wasBehind(partition: PartitionRef): boolean {
    return this.#previous.get(partitionRefKey(partition))?.isBehind === true
  }

  /**
   * Returns whether an unfinished copy has left a partition worse than in the previous backup. For a
   * compacted partition, any change counts, because keys that have a later record may now be missing.
   */
  hasRegressed(partition: PartitionRef): boolean {
    const before = this.#previous.get(partitionRefKey(partition))
    if (before === undefined || before.endOffset === 0) return false
    const after = this.get(partition)!
    return after.endOffset < before.endOffset || after.checksum !== before.checksum
  }
}
