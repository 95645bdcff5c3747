import {
  type ClusterSource,
  type FetchedBatches,
  PartitionReadError,
} from '../../../src/backup/cluster-source.ts'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { uuidToString } from '../../../src/base/uuid.ts'
import type {
  ClusterSnapshot,
  RangeChecksum,
  SnapshotPartition,
  SnapshotRange,
} from '../../../src/model/broker/cluster-snapshot.ts'
import type { DataDirectory } from '../../../src/storage/directory/data-directory.ts'
import { partitionName } from '../../../src/storage/files/file-names.ts'
import type { FileSystem } from '../../../src/storage/files/file-system.ts'
import type { Log } from '../../../src/storage/log/log.ts'
import { mayHaveGaps, rangeChecksum } from '../../../src/storage/log/range-checksum.ts'
import { openDirectory, readBytes } from '../fixtures/storage.ts'

const READ_BYTES = 64 * 1024

/** A backup source that reads the data directory of a stopped or crashed broker instead of a live cluster. */
export class DirectorySource implements ClusterSource {
  readonly directory: DataDirectory
  takenAtMs = 1_700_000_000_000
  /** Whether all logs count as compacted, even before their first compaction. */
  isCompacted = false
  /** Names of partitions without a leader. */
  readonly leaderless = new Set<string>()
  snapshotCount = 0
  readonly holds = new Set<string>()
  /** Called before each read. */
  beforeRead: (partition: SnapshotPartition) => Promise<void> = async () => {}
  /** Every read so far, as `partition@offset`. */
  readonly reads: string[] = []

  constructor(directory: DataDirectory) {
    this.directory = directory
  }

  static async open(fileSystem: FileSystem, path = '/data'): Promise<DirectorySource> {
    return new DirectorySource(await openDirectory(fileSystem, { path, environment: systemEnvironment }))
  }

  close(): Promise<void> {
    return this.directory.close()
  }

  async takeSnapshot(): Promise<ClusterSnapshot> {
    this.snapshotCount++
    const all = [...this.directory.logs.values()].map((log) => ({
      topic: log.topic,
      topicId: uuidToString(log.topicId),
      partition: log.partition,
      leader: 1,
      leaderEpoch: log.marks.last().term,
      startOffset: log.startOffset,
      endOffset: log.endOffset,
      isCompacted: this.isCompacted || mayHaveGaps(log),
    }))
    const partitions = all.filter(
      ({ topic, partition }) => !this.leaderless.has(partitionName(topic, partition)),
    )
    const leftOut = all.filter((partition) => !partitions.includes(partition))
    return {
      clusterId: this.directory.clusterId,
      takenAtMs: this.takenAtMs,
      pauseMs: 0,
      isFenced: false,
      partitions,
      featureLevel: 1,
      archiveDeleteDelayMs: null,
      skippedPartitions: leftOut,
    }
  }

  async setHold(id: string, isHeld: boolean): Promise<void> {
    if (isHeld) this.holds.add(id)
    else this.holds.delete(id)
  }

  #logOf({ topic, partition }: SnapshotPartition): Log {
    return this.directory.logs.get(partitionName(topic, partition))!
  }

  async *read(partition: SnapshotPartition, from: number): AsyncGenerator<FetchedBatches> {
    await this.beforeRead(partition)
    this.reads.push(`${partitionName(partition.topic, partition.partition)}@${from}`)
    const log = this.#logOf(partition)
    for (let at = from; at < partition.endOffset; ) {
      if (at < log.startOffset) throw new PartitionReadError(partition.topic)
      const { bytes, endOffset } = await readBytes(log, at, READ_BYTES, partition.endOffset)
      if (bytes.length === 0) return
      at = endOffset
      yield { bytes, to: at, lastEpoch: log.marks.termAt(at - 1) }
    }
  }

  async endOffsetForEpoch(partition: SnapshotPartition, epoch: number): Promise<number | null> {
    const found = this.#logOf(partition).endOffsetForEpoch(epoch)
    return found.epoch === epoch ? found.endOffset : null
  }

  checksums(ranges: readonly SnapshotRange[]): Promise<readonly RangeChecksum[]> {
    const logs = [...this.directory.logs.values()]
    const checksumOf = async ({ topicId, partition, endOffset, from, to }: SnapshotRange) => {
      const log = logs.find((one) => uuidToString(one.topicId) === topicId && one.partition === partition)!
      if (log.compactedTo > endOffset) return 'overtaken'
      return (await rangeChecksum(log, from, to, () => true)) ?? 'pending'
    }
    return Promise.all(ranges.map(checksumOf))
  }
}
