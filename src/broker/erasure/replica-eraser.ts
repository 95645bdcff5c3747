import { getOrCreate } from '../../base/collections.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { uuidToString } from '../../base/uuid.ts'
import { eraseSegment } from '../../storage/erasure/erase-records.ts'
import { ErasureFilter } from '../../storage/erasure/erasure-filter.ts'
import { asStorageError, isCorruptOrUnreadable } from '../../storage/files/storage-error.ts'
import type { Log } from '../../storage/log/log.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import type { Partition } from '../partition/partition.ts'
import type { ErasureContext, ErasureWorker } from './erasure-worker.ts'
import { endOffsetOf, type StoredErasure } from './stored-erasure.ts'

const RETRY_MS = 60_000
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
  readonly #bytesPerSecondMax: () => number
  readonly #progress = new WeakMap<Log, Progress>()
  #nextToken = 0

  constructor(context: ErasureContext) {
    this.#context = context
    this.#bytesPerSecondMax = dynamicOption(
      'erasure.io.max.bytes.per.second',
      context.options,
      context.metadata,
    )
  }

  appliesTo(): boolean {
    return true
  }

  doneToken({ id }: StoredErasure, { log }: Partition): number | null {
    const { offsets, token } = this.#progressOf(log)
    return offsets.get(id) === DONE && log.damage === null && !log.isBeingRepaired ? token : null
  }

  async run(open: readonly StoredErasure[], isStopped: () => boolean): Promise<void> {
    const { registry, environment, logger } = this.#context
    const filters = new Map<string, ErasureFilter>()
    const timeSlice = new TimeSlice(environment)
    for (const partition of [...registry.partitions()]) {
      if (timeSlice.isExpired) await timeSlice.next()
      if (isStopped()) return
      const { log, topic, index } = partition
      const progress = this.#progressOf(log)
      for (const id of progress.offsets.keys())
        if (!open.some((erasure) => erasure.id === id)) progress.offsets.delete(id)
      const due = open.filter(
        (erasure) => progress.offsets.get(erasure.id) !== DONE && isReady(erasure, partition),
      )
      if (due.length === 0 || environment.monotonicMs() < progress.retryMs) continue
      const filter = getOrCreate(filters, String(due.map(({ id }) => id)), () => new ErasureFilter(due))
      try {
        await this.#erase(partition, due, filter, isStopped)
      } catch (error) {
        const failure = asStorageError(error, log.path)
        this.counters.failures++
        progress.retryMs = environment.monotonicMs() + RETRY_MS
        if (isCorruptOrUnreadable(failure)) partition.reportReadError(failure)
        logger.error('failed to erase records', { topic, partition: index, reason: failure.message })
      }
    }
  }

  async #erase(
    { log, topicId, index }: Partition,
    due: readonly StoredErasure[],
    filter: ErasureFilter,
    isStopped: () => boolean,
  ): Promise<void> {
    const { offsets } = this.#progressOf(log)
    const erased = filter.recordsOf(uuidToString(topicId), index)
    let offset = Math.min(...due.map(({ id }) => offsets.get(id) ?? 0))
    while (erased !== null && offset < erased.endOffset) {
      const step = await eraseSegment(log, offset, erased, {
        bytesPerSecondMax: this.#bytesPerSecondMax(),
        isStopped,
      })
      this.counters.readBytes += step.readBytes
      this.counters.writtenBytes += step.writtenBytes
      if (step.writtenBytes > 0) await unlinkDeleted(log)
      if (step.endOffset === offset) return
      offset = step.endOffset
      for (const { id } of due) offsets.set(id, Math.max(offset, offsets.get(id) ?? 0))
    }
    if (erased !== null) await unlinkDeleted(log)
    for (const { id } of due) offsets.set(id, DONE)
  }

  #progressOf(log: Log): Progress {
    const changeCount = log.batches.truncationCount + log.corruptRanges.repairCount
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
  if (erasure.hashes === null) return log.startOffset >= endOffset
  return log.highWatermark >= endOffset && (erasure.areTombstonesWritten || !config.isCompacted)
}

function unlinkDeleted(log: Log): Promise<void> {
  return log.guardWrite(() => log.batches.segments.unlinkDeletedNow(), log.path)
}
