import type { Timer } from '../../base/environment.ts'
import { isIntegerAtLeast, isUuid } from '../../base/peer-schemas.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { type Uuid, uuidFromString } from '../../base/uuid.ts'
import type { RangeChecksum, SnapshotRange } from '../../model/broker/cluster-snapshot.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { mayHaveGaps, rangeChecksum } from '../../storage/log/range-checksum.ts'
import type { ClusterContext } from './cluster-context.ts'

/**
 * The longest that a broker pauses commits for a cluster snapshot. After that, commits resume and the
 * snapshot is invalid.
 */
const PAUSE_MS_MAX = 1000
/** How long a broker reads for one request for checksums. It reports the remaining ranges as pending. */
const CHECKSUM_WORK_MS_MAX = 2000

/**
 * A leader's report of one partition for a cluster snapshot. All offsets in [startOffset, endOffset) are
 * committed.
 *
 * This is a tuple to keep it small: thousands may be sent while commits are paused.
 */
export type CommittedPartitionRange = readonly [
  topicId: Uuid,
  partition: number,
  leaderEpoch: number,
  startOffset: number,
  endOffset: number,
  isCompacted: boolean,
  mirroredEnd?: number | null,
]

/** Validates a partition range received from another broker. */
export function isCommittedPartitionRange(value: unknown): value is CommittedPartitionRange {
  if (!Array.isArray(value) || value.length < 6 || !isUuid(value[0])) return false
  for (let position = 1; position < 5; position++) if (!isIntegerAtLeast(value[position], 0)) return false
  return typeof value[5] === 'boolean' && isIntegerAtLeast(value[6] ?? 0, 0)
}

/** Pauses and resumes commits on all partition leaders of a broker. */
export interface PausableCommits {
  /**
   * Stops advancing commit offsets, so new records are neither acknowledged nor readable. Appends and
   * replication continue.
   */
  pauseCommits(): void
  /** Resumes commits, and commits the records that were replicated during the pause. */
  resumeCommits(): void
}

interface Pause {
  readonly snapshotId: string
  readonly sinceMs: number
  readonly timer: Timer
}

interface ParticipantOptions extends Pick<ClusterContext, 'registry' | 'environment'> {
  /**
   * Pauses partition commits during a cluster snapshot. Null on a standalone broker, which needs no pause
   * because it reads all offsets in one event loop iteration.
   */
  readonly commits: PausableCommits | null
}

/**
 * One broker's side of a cluster snapshot: pauses commits on the partitions that it leads, and reports their
 * committed offsets.
 */
export class ClusterSnapshotParticipant {
  readonly #options: ParticipantOptions
  #pause: Pause | null = null

  constructor(options: ParticipantOptions) {
    this.#options = options
  }

  /**
   * Pauses commits for a cluster snapshot. Returns false if they are already paused for a different snapshot.
   */
  pause(snapshotId: string): boolean {
    if (this.#pause !== null) return this.#pause.snapshotId === snapshotId
    const timer = this.#options.environment.setTimer(PAUSE_MS_MAX, () => void this.resume(snapshotId))
    this.#pause = { snapshotId, sinceMs: this.#options.environment.monotonicMs(), timer }
    this.#options.commits?.pauseCommits()
    return true
  }

  /**
   * Resumes commits. Returns the duration of the uninterrupted pause in milliseconds, or null if commits were
   * no longer paused for this snapshot.
   */
  resume(snapshotId: string): number | null {
    const pause = this.#pause
    if (pause === null || pause.snapshotId !== snapshotId) return null
    this.#pause = null
    pause.timer.cancel()
    this.#options.commits?.resumeCommits()
    return this.#options.environment.monotonicMs() - pause.sinceMs
  }

  /**
   * Returns the committed offset ranges of the partitions that this broker leads, including the metadata log.
   * A leader counts only if it has committed in its term and a quorum confirms its leadership after this
   * call. Each range therefore includes every record that was acknowledged or read before the call.
   */
  async committedRanges(): Promise<CommittedPartitionRange[]> {
    const partitions = [...this.#options.registry.partitions()].filter(({ replica }) => replica.isReadyLeader)
    const confirmed = await Promise.all(partitions.map(({ replica }) => replica.confirmLeadership() ?? true))
    return partitions
      .filter(({ replica }, index) => confirmed[index] && replica.isReadyLeader)
      .map((partition) => {
        const { topicId, index, log, replica, config } = partition
        const startOffset = this.#options.registry.trimmer.startOffsetOf(partition)
        // Followers alone can form the quorum, so the commit offset may be ahead of the local writes.
        const endOffset = replica.consensus.commit.offset
        return [
          topicId,
          index,
          replica.leaderEpoch,
          startOffset,
          endOffset,
          config.isCompacted || mayHaveGaps(log),
          replica.consensus.committedMark.mirroredEnd ?? null,
        ]
      })
  }

  /** Returns the checksums of ranges of the partitions that this broker leads. */
  async checksums(ranges: readonly SnapshotRange[]): Promise<RangeChecksum[]> {
    const { environment } = this.#options
    const deadlineMs = environment.monotonicMs() + CHECKSUM_WORK_MS_MAX
    const isOutOfTime = () => environment.monotonicMs() > deadlineMs
    const timeSlice = new TimeSlice(environment)
    const checksums: RangeChecksum[] = []
    for (const range of ranges) {
      if (timeSlice.isExpired) await timeSlice.next()
      checksums.push(isOutOfTime() ? 'pending' : await this.#checksumOf(range, isOutOfTime))
    }
    return checksums
  }

  async #checksumOf(range: SnapshotRange, isOutOfTime: () => boolean): Promise<RangeChecksum> {
    const topicId = uuidFromString(range.topicId)
    const partition = topicId === null ? undefined : this.#options.registry.getById(topicId, range.partition)
    if (partition === undefined) return 'unavailable'
    const { log, replica } = partition
    const isLeader = () => replica.isReadyLeader && replica.leaderEpoch === range.leaderEpoch
    if (!isLeader() || range.to > Math.min(replica.consensus.commit.offset, log.writtenEndOffset))
      return 'unavailable'
    try {
      const checksum = await rangeChecksum(log, range.from, range.to, isOutOfTime)
      if (!isLeader()) return 'unavailable'
      // A record of the snapshot may have been removed for a newer one, which only the next snapshot has.
      if (log.compactedTo > range.endOffset || log.startOffset > range.from) return 'overtaken'
      return checksum ?? 'pending'
    } catch (error) {
      if (error instanceof StorageError) return 'unavailable'
      throw error
    }
  }
}
