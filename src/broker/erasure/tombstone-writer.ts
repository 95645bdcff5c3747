import { readByteSource } from '../../base/byte-source.ts'
import { getOrCreate } from '../../base/collections.ts'
import { sleep } from '../../base/timing.ts'
import { uuidToString } from '../../base/uuid.ts'
import {
  batchBaseOffset,
  batchBytes,
  batchIsTransactional,
  batchNextOffset,
  batchProducerId,
  stampLogAppendTime,
} from '../../protocol/record-batch.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import { encodeBatch } from '../../protocol/records.ts'
import type { ErasedRecords } from '../../storage/compaction/compaction-filter.ts'
import { type BatchOutcome, DeletedKeys } from '../../storage/erasure/deleted-keys.ts'
import { hasInternalTopicPrefix } from '../../storage/files/file-names.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { Partition } from '../partition/partition.ts'
import { waitForCommit } from '../partition/wait-for-commit.ts'
import type { ErasureContext, ErasureRun, ErasureWorker } from './erasure-worker.ts'
import { reportFailure } from './replica-eraser.ts'
import { endOffsetOf, type StoredErasure } from './stored-erasure.ts'

const RETRY_MS = 10_000
const READ_BYTES = 1024 * 1024
const BATCH_BYTES = 16 * 1024
const RECORD_OVERHEAD_BYTES = 10
/** The limit of the batches that are appended while a scan reads the last ones from the log. */
const APPENDED_BYTES_MAX = 32 * 1024 * 1024

interface ScanLimits {
  canWrite(): boolean
  bytesPerSecondMax(): number
}

/**
 * Appends a tombstone for each erased key of a compacted partition, so that consumers delete their state. A key that has
 * a later record gets none. That also makes a repetition by another leader harmless.
 */
export class TombstoneWriter implements ErasureWorker {
  readonly kind = 'tombstones'
  readonly scope = 'leader'
  readonly #context: ErasureContext
  readonly #progress = new WeakMap<Partition, { doneIds: readonly string[]; retryMs: number }>()

  constructor(context: ErasureContext) {
    this.#context = context
  }

  appliesTo({ kind }: StoredErasure, topic: TopicImage): boolean {
    const { isCompacted, mirror } = this.#context.metadata.topicConfig(topic)
    return kind === 'keys' && isCompacted && mirror === null && !hasInternalTopicPrefix(topic.name)
  }

  doneToken({ id, areTombstonesWritten }: StoredErasure, partition: Partition): number | null {
    return areTombstonesWritten || this.#progress.get(partition)?.doneIds.includes(id) ? 0 : null
  }

  async run({ open, filter, bytesPerSecondMax, isStopped }: ErasureRun): Promise<void> {
    const { registry, metadata, environment } = this.#context
    const waiting = open.filter(({ areTombstonesWritten }) => !areTombstonesWritten)
    for (const partition of waiting.length === 0 ? [] : [...registry.partitions()]) {
      const { replica, log, config, topicId, index } = partition
      const topic = metadata.image.topicsById.get(topicId)
      if (!config.isCompacted || topic === undefined) continue
      const progress = getOrCreate(this.#progress, partition, () => ({ doneIds: [], retryMs: 0 }))
      const due = waiting.filter(
        (erasure) =>
          this.appliesTo(erasure, topic) &&
          log.highWatermark >= (endOffsetOf(erasure, partition) ?? Number.POSITIVE_INFINITY),
      )
      const { leaderEpoch } = replica
      const canWrite = () =>
        !isStopped() &&
        replica.isReadyLeader &&
        replica.leaderEpoch === leaderEpoch &&
        log.corruptRanges.count === 0 &&
        !partition.isWriteFenced() &&
        partition.appendRejection('written') === null
      const ids = due.map(({ id }) => id)
      if (ids.every((id) => progress.doneIds.includes(id))) continue
      if (environment.monotonicMs() < progress.retryMs || !canWrite()) continue
      const erased = filter().recordsOf(uuidToString(topicId), index, due)
      const isDone = await this.#writeAll(partition, erased, { canWrite, bytesPerSecondMax }).catch((error) =>
        reportFailure(this.#context, 'failed to write tombstones', partition, error),
      )
      if (isDone) progress.doneIds = ids
      else progress.retryMs = environment.monotonicMs() + RETRY_MS
    }
  }

  /** Resolves to whether all tombstones, and the records that made others unnecessary, are committed. */
  async #writeAll(partition: Partition, erased: ErasedRecords | null, limits: ScanLimits): Promise<boolean> {
    if (erased === null) return true
    let isDone = true
    for (const shards = [{ index: 0, count: 1 }]; shards.length > 0; ) {
      const { index, count } = shards.pop()!
      const deleted = new DeletedKeys(erased, index, count, this.#context.environment)
      if (!(await this.#scanAndWrite(partition, deleted, limits))) return false
      if (deleted.isFull) shards.push({ index, count: 2 * count }, { index: index + count, count: 2 * count })
      else if ([...deleted.keys.values()].includes(false)) isDone = false
    }
    return isDone && (await waitForCommit([partition], RETRY_MS)).size === 0 && limits.canWrite()
  }

  /** Reads the whole log, and appends the tombstones in the same step in which it has seen the last batch. */
  async #scanAndWrite(
    partition: Partition,
    deleted: DeletedKeys,
    { canWrite, bytesPerSecondMax }: ScanLimits,
  ): Promise<boolean> {
    const { log, replica } = partition
    const { environment } = this.#context
    let offset = log.startOffset
    const add = async (batch: Buffer) => {
      if (!(await deleted.add(batch, outcomeOf(batch, partition))))
        throw new StorageError(
          'corrupt',
          log.segmentPathOf(offset),
          `the records at offset ${batchBaseOffset(batch, 0)} cannot be read`,
        )
      offset = batchNextOffset(batch, 0)
    }
    const readTo = async (to: number, isThrottled = false) => {
      while (offset < to && canWrite()) {
        const from = Math.max(offset, log.startOffset)
        const read = await log.read(from, READ_BYTES, to, true)
        if ('outOfRange' in read) continue
        const bytes = await readByteSource(read.source)
        if (findValidBatchPrefix(bytes, 0, bytes.length, { from, to, epoch: null }).position < bytes.length)
          throw new StorageError(
            'corrupt',
            log.segmentPathOf(from),
            `the records after offset ${from} are corrupt`,
          )
        for (let at = 0; at < bytes.length; at += batchBytes(bytes, at))
          await add(bytes.subarray(at, at + batchBytes(bytes, at)))
        if (bytes.length === 0) offset = to
        const pauseMs = Math.min(1000, Math.floor((1000 * bytes.length) / bytesPerSecondMax()))
        if (isThrottled && pauseMs > 0) await sleep(environment, pauseMs)
      }
    }
    await readTo(log.writtenEndOffset, true)
    await readTo(log.writtenEndOffset)
    // The log of a busy partition always has batches that cannot be read yet.
    const appended: Buffer[] = []
    let appendedBytes = 0
    partition.onAppend = (batch) => {
      appendedBytes += batch.length
      if (appendedBytes <= APPENDED_BYTES_MAX) appended.push(Buffer.from(batch))
    }
    try {
      const { endOffset } = log
      if ((await replica.waitUntil('written', endOffset, RETRY_MS)) !== 0) return false
      await readTo(endOffset)
      for (let next = 0; next < appended.length; next++) await add(appended[next]!)
    } finally {
      partition.onAppend = null
    }
    if (!canWrite() || offset !== log.endOffset) return false
    return deleted.isFull || appendTombstones(partition, deleted, Math.floor(environment.wallMs()))
  }
}

function outcomeOf(batch: Buffer, { log, replica }: Partition): BatchOutcome {
  if (!batchIsTransactional(batch, 0)) return 'committed'
  const offset = batchBaseOffset(batch, 0)
  if (offset >= replica.lastStableOffset || offset < log.batches.transactionIndex.incompleteEnd)
    return 'unknown'
  const aborted = log.abortedTransactionsBetween(offset, offset + 1)
  return aborted.some(({ producerId }) => producerId === batchProducerId(batch, 0)) ? 'aborted' : 'committed'
}

function appendTombstones(partition: Partition, { keys }: DeletedKeys, timestamp: number): boolean {
  const due = [...keys].flatMap(([key, isDue]) => (isDue ? [Buffer.from(key, 'latin1')] : []))
  while (due.length > 0) {
    const records = []
    for (let bytes = 0; due.length > 0 && (bytes === 0 || bytes + due.at(-1)!.length < BATCH_BYTES); ) {
      bytes += due.at(-1)!.length + RECORD_OVERHEAD_BYTES
      records.push({ timestamp, key: due.pop()!, value: null })
    }
    const batch = encodeBatch({ records })
    if (partition.config.messageTimestampType === 'LogAppendTime') stampLogAppendTime(batch, 0, timestamp)
    if (partition.appendInternal(batch).errorCode !== 0) return false
  }
  return true
}
