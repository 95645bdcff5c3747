import { getOrCreate } from '../../base/collections.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { uuidToString } from '../../base/uuid.ts'
import { isBeingRewritten } from '../../storage/compaction/segment-rewriter.ts'
import { eraseSegment, removeOldFiles } from '../../storage/erasure/erase-records.ts'
import { asStorageError, isCorruptOrUnreadable } from '../../storage/files/storage-error.ts'
import type { Log } from '../../storage/log/log.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { Partition } from '../partition/partition.ts'
import type { ErasureContext, ErasureRun, ErasureWorker } from './erasure-worker.ts'
import { endOffsetOf, type StoredErasure, validErasuresOf } from './stored-erasure.ts'

const RETRY_MS = 60_000
/** The time after which a run starts no further round over the partitions, so that the next run sees new requests. */
const RUN_MS = 30_000
/** The I/O after which a partition starts no further segment until the others have had their turn. */
const TURN_BYTES = 16 * 1024 * 1024
/** Limits the effect of a wrong end offset in a request from another cluster. */
const SKIPPED_OFFSETS_MAX = 2 ** 32
/** The progress of a request after its replaced files were removed. */
const DONE = Number.POSITIVE_INFINITY

interface Progress {
  /** The log's truncations and repairs. Either can bring back records from a replica that has not erased them. */
  readonly changeCount: number
  /** Tells this progress from the earlier ones of the partition. */
  readonly token: number
  /** By request ID, the offset below which the log has none of the request's records. */
  readonly offsets: Map<string, number>
  retryMs: number
}

/** Erases the records of this broker's replicas, one segment at a time, with one pass for all open requests. */
export class ReplicaEraser implements ErasureWorker {
  readonly kind = 'replica'
  readonly scope = 'replica'
  readonly counters = { readBytes: 0, writtenBytes: 0, failures: 0 }
  readonly #context: ErasureContext
  readonly #progress = new WeakMap<Log, Progress>()
  #nextToken = 0

  constructor(context: ErasureContext) {
    this.#context = context
  }

  appliesTo(): boolean {
    return true
  }

  doneToken({ id }: StoredErasure, { log }: Partition): number | null {
    const { offsets, token } = this.#progressOf(log)
    return offsets.get(id) === DONE && log.damage === null && !log.isBeingRepaired ? token : null
  }

  async run(run: ErasureRun): Promise<void> {
    const { open, isStopped } = run
    const { registry, environment } = this.#context
    const timeSlice = new TimeSlice(environment)
    const endMs = environment.monotonicMs() + RUN_MS
    for (let hasMore = true; hasMore && environment.monotonicMs() < endMs; ) {
      hasMore = false
      for (const partition of [...registry.partitions()]) {
        if (timeSlice.isExpired) await timeSlice.next()
        if (isStopped()) return
        reserveOffsets(open, partition)
        const progress = this.#progressOf(partition.log)
        for (const id of progress.offsets.keys())
          if (!open.some((erasure) => erasure.id === id)) progress.offsets.delete(id)
        const due = open.filter(
          (erasure) => progress.offsets.get(erasure.id) !== DONE && isReady(erasure, partition),
        )
        if (due.length === 0 || environment.monotonicMs() < progress.retryMs) continue
        try {
          if (await this.#takeTurn(partition, due, run)) hasMore = true
        } catch (error) {
          this.counters.failures++
          progress.retryMs = environment.monotonicMs() + RETRY_MS
          reportFailure(this.#context, 'failed to erase records', partition, error)
        }
      }
    }
  }

  /** Erases about `TURN_BYTES` of segments. Resolves to whether the partition can continue at once. */
  async #takeTurn(
    partition: Partition,
    due: readonly StoredErasure[],
    { filter, bytesPerSecondMax, isStopped }: ErasureRun,
  ): Promise<boolean> {
    const { log, topicId, index } = partition
    const { offsets } = this.#progressOf(log)
    const erased = filter().recordsOf(uuidToString(topicId), index, due)
    const offsetOf = ({ id }: StoredErasure) => offsets.get(id) ?? 0
    const isScanned = (erasure: StoredErasure) =>
      erased === null || offsetOf(erasure) >= Math.min(erased.endOffset, endOffsetOf(erasure, partition)!)
    // The oldest request sets the position, so that new ones cannot keep it from finishing.
    const oldest = due[0]!
    for (let bytes = 0; !isScanned(oldest); ) {
      // Other partitions must not wait for a compaction of this one.
      if (isBeingRewritten(log)) return false
      if (bytes >= TURN_BYTES) return true
      const offset = offsetOf(oldest)
      const step = await eraseSegment(log, offset, erased!, {
        bytesPerSecondMax: bytesPerSecondMax(),
        isStopped,
      })
      bytes += step.readBytes + step.writtenBytes
      this.counters.readBytes += step.readBytes
      this.counters.writtenBytes += step.writtenBytes
      if (step.writtenBytes > 0) await unlinkDeleted(log)
      if (step.endOffset === offset) return false
      for (const erasure of due)
        if (offsetOf(erasure) >= offset) offsets.set(erasure.id, Math.max(step.endOffset, offsetOf(erasure)))
    }
    if (erased !== null && (isBeingRewritten(log) || !(await removeOldFiles(log, erased.endOffset))))
      return false
    for (const { id } of due.filter(isScanned)) offsets.set(id, DONE)
    return !due.every(isScanned)
  }

  #progressOf(log: Log): Progress {
    const { changeCount } = log
    if (this.#progress.get(log)?.changeCount !== changeCount)
      this.#progress.set(log, { changeCount, token: this.#nextToken++, offsets: new Map(), retryMs: 0 })
    return this.#progress.get(log)!
  }
}

/** Returns whether a replica has all the records that a request covers, and may remove them. */
function isReady(erasure: StoredErasure, partition: Partition): boolean {
  const { log, config } = partition
  const endOffset = endOffsetOf(erasure, partition)
  if (endOffset === null || log.appendRejection() !== null || log.isBeingRepaired || log.batches.isTruncating)
    return false
  if (erasure.kind === 'services') return log.startOffset >= endOffset
  return log.highWatermark >= endOffset && (erasure.areTombstonesWritten || !config.isCompacted)
}

function unlinkDeleted(log: Log): Promise<void> {
  return log.guardWrite(() => log.batches.segments.unlinkDeletedNow(), log.path)
}

/**
 * Keeps a log that ends below the end offset of a request from assigning those offsets again. That can follow an unsafe
 * recovery or the promotion of a mirror. Every copy would erase the new records, or wait for them.
 */
function reserveOffsets(erasures: readonly StoredErasure[], partition: Partition): void {
  for (const erasure of erasures) {
    const endOffset = erasure.kind === 'services' ? 0 : (endOffsetOf(erasure, partition) ?? 0)
    if (endOffset > partition.nextOffsetMin && endOffset - partition.log.endOffset <= SKIPPED_OFFSETS_MAX)
      partition.nextOffsetMin = endOffset
  }
  partition.skipErasedOffsets()
}

/**
 * Returns a function that reserves the offsets of the current requests in a sole voter, which is what an unsafe recovery
 * leaves. Completed requests count too, because restores apply them.
 */
export function soleVoterReserver(image: MetadataImage): (partition: Partition) => void {
  const byTopic = new Map<string, StoredErasure[]>()
  for (const erasure of validErasuresOf(image))
    for (const { id } of erasure.topics) getOrCreate(byTopic, id, () => []).push(erasure)
  return (partition) => {
    if (partition.replica.isSoleVoter)
      reserveOffsets(byTopic.get(uuidToString(partition.topicId)) ?? [], partition)
  }
}

/** Logs an I/O error of a worker, and starts the repair of corrupt records. */
export function reportFailure(
  { logger }: ErasureContext,
  message: string,
  partition: Partition,
  error: unknown,
): void {
  const failure = asStorageError(error, partition.log.path)
  if (isCorruptOrUnreadable(failure)) partition.reportReadError(failure)
  logger.error(message, {
    topic: partition.topic,
    partition: partition.index,
    path: failure.path,
    reason: failure.message,
  })
}
