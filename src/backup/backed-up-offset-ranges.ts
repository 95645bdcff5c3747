import type { NamedPartition } from '../model/broker/cluster-snapshot.ts'
import type { BackupManifest, ManifestPartition } from './repository/manifest.ts'
import { partitionRefKey } from './repository/pack-file-compaction.ts'
import type { PartitionRef } from './repository/pack-file-writer.ts'

/** The offset range of a partition that the backup repository holds. */
type StoredRange = Omit<ManifestPartition, keyof NamedPartition>

/**
 * Tracks the offset range of each partition in a backup repository: the previous backup plus what the current
 * run has added.
 */
export class StoredPartitions {
  readonly #previous = new Map<string, StoredRange>()
  readonly #updated = new Map<string, StoredRange>()

  constructor(previous: BackupManifest | null) {
    for (const partition of previous?.partitions ?? [])
      this.#previous.set(partitionRefKey(partition), partition)
  }

  /** Returns the partition's stored range, or undefined if the repository has no entry for the partition. */
  get(partition: PartitionRef): StoredRange | undefined {
    const key = partitionRefKey(partition)
    return this.#updated.get(key) ?? this.#previous.get(key)
  }

  set(partition: PartitionRef, range: Omit<StoredRange, 'isBehind'>): void {
    this.#updated.set(partitionRefKey(partition), { ...range, isBehind: false })
  }

  /** Returns whether the previous backup also failed to copy the partition's newest records. */
  wasBehind(partition: PartitionRef): boolean {
    return this.#previous.get(partitionRefKey(partition))?.isBehind === true
  }

  /**
   * Reverts partially read partitions to their range in the previous backup, if that range reaches further.
   * Compacted partitions revert regardless, because a prefix of a compacted log misses every key that has a
   * later record. Returns the keys of the reverted partitions, whose newly copied records must be discarded.
   */
  revert(partitions: readonly NamedPartition[], compacted: ReadonlySet<string>): ReadonlySet<string> {
    const reverted = partitions.filter((partition) => {
      const { endOffset = 0 } = this.#previous.get(partitionRefKey(partition)) ?? {}
      const added = this.#updated.get(partitionRefKey(partition))
      if (added === undefined || endOffset === 0) return false
      return endOffset > added.endOffset || compacted.has(partition.topic)
    })
    const keys = new Set(reverted.map(partitionRefKey))
    for (const key of keys) this.#updated.delete(key)
    return keys
  }

  /**
   * Returns the manifest entry for an unreadable partition: the range copied so far, flagged with `isBehind`.
   */
  toBehindEntry({ topic, topicId, partition }: NamedPartition): ManifestPartition {
    const empty = { leaderEpoch: 0, startOffset: 0, endOffset: 0, packOrderMin: 0, lastEpoch: -1 }
    const { leaderEpoch, startOffset, endOffset, packOrderMin, lastEpoch } =
      this.get({ topicId, partition }) ?? empty
    return {
      ...{ topic, topicId, partition, leaderEpoch, startOffset, endOffset, packOrderMin, lastEpoch },
      isBehind: true,
    }
  }
}
