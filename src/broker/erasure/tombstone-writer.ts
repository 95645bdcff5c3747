import { assert } from '../../base/assert.ts'
import { readByteSource } from '../../base/byte-source.ts'
import { getOrCreate } from '../../base/collections.ts'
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
import { SIP_KEY_BYTES, SipHash128 } from '../../storage/compaction/sip-hash.ts'
import { type BatchOutcome, DeletedKeys, HASH_END } from '../../storage/erasure/deleted-keys.ts'
import { hasInternalTopicPrefix } from '../../storage/files/file-names.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { Partition } from '../partition/partition.ts'
import { waitForCommit } from '../partition/wait-for-commit.ts'
import { ErasureTurns, type Obstacle, TURN_BYTES } from './erasure-turns.ts'
import type { ErasureContext, ErasureRun, ErasureWorker } from './erasure-worker.ts'
import { localPartitionsOf, partitionFields, rethrowReadError } from './replica-eraser.ts'
import { endOffsetOf, type StoredErasure } from './stored-erasure.ts'

const RETRY_MS = 10_000
const READ_BYTES = 1024 * 1024
const BATCH_BYTES = 16 * 1024
const RECORD_OVERHEAD_BYTES = 10
/** The limit of the batches that are appended while a scan reads the last ones from the log. */
const APPENDED_BYTES_MAX = 32 * 1024 * 1024

/** A scan that holds more keys than this keeps its turn until it ends, so that paused scans need little memory. */
const PAUSED_KEY_BYTES_MAX = 64 * 1024

const CANNOT_WRITE: Obstacle = { reason: 'the leader cannot append tombstones, or cannot commit them' }
const OPEN_TRANSACTION: Obstacle = {
  reason: 'an erased key has a later record in a transaction whose outcome is not known yet',
  retryMs: RETRY_MS,
}

/** One reading of a partition's log for some requests. It can take several turns. */
interface Scan {
  readonly ids: readonly string[]
  readonly leaderEpoch: number
  readonly deleted: DeletedKeys
  /** The rest of the log is read in one turn and without the rate limit, so that producers cannot outrun the scan. */
  readonly throttledEndOffset: number
  offset: number
}

/** The progress of one request with one partition. */
interface Progress {
  /** The keys with a lower hash need no further tombstone. The request is done at `HASH_END`. */
  hashStart: number
  /** Set when a scan for several requests did not finish them. Any one can be the cause, so each gets its own scans. */
  isAlone: boolean
  /** The scan that the request's next turn continues. */
  scan: Scan | null
}

/**
 * Appends a tombstone for each erased key of a compacted partition, so that consumers delete their state. A key that has
 * a later record gets none. That also makes a repetition by another leader harmless.
 */
export class TombstoneWriter implements ErasureWorker {
  readonly kind = 'tombstones'
  readonly scope = 'leader'
  readonly turns: ErasureTurns<Partition>
  readonly #context: ErasureContext
  readonly #hash: SipHash128
  /** By request ID. */
  readonly #progress = new Map<string, WeakMap<Partition, Progress>>()

  constructor(context: ErasureContext) {
    this.#context = context
    this.#hash = new SipHash128(context.environment.randomBytes(SIP_KEY_BYTES))
    this.turns = new ErasureTurns(context, {
      failure: { level: 'error', message: 'failed to write tombstones', retryMs: RETRY_MS },
      itemsOf: (erasure) => (erasure.areTombstonesWritten ? [] : localPartitionsOf(context, erasure)),
      check: (partition, erasure) => this.#check(partition, erasure),
      take: (partition, erasure, run) =>
        this.#takeTurn(partition, erasure, run).catch((error) => rethrowReadError(partition, error)),
      fieldsOf: partitionFields,
    })
  }

  appliesTo({ kind }: StoredErasure, topic: TopicImage): boolean {
    const { isCompacted, mirror } = this.#context.metadata.topicConfig(topic)
    return kind === 'keys' && isCompacted && mirror === null && !hasInternalTopicPrefix(topic.name)
  }

  doneToken({ id, areTombstonesWritten }: StoredErasure, partition: Partition): number | null {
    return areTombstonesWritten || this.#progress.get(id)?.get(partition)?.hashStart === HASH_END ? 0 : null
  }

  run(run: ErasureRun): Promise<void> {
    const waiting = new Set(
      run.open.flatMap(({ id, areTombstonesWritten }) => (areTombstonesWritten ? [] : id)),
    )
    for (const id of this.#progress.keys()) if (!waiting.has(id)) this.#progress.delete(id)
    return this.turns.poll(run)
  }

  #check(partition: Partition, erasure: StoredErasure): 'done' | 'due' | Obstacle {
    const { config, log, replica, topicId } = partition
    if (!config.isCompacted || !replica.isReadyLeader) return 'done'
    const topic = this.#context.metadata.image.topicsById.get(topicId)
    const endOffset = endOffsetOf(erasure, partition)
    if (topic === undefined || endOffset === null || !this.appliesTo(erasure, topic)) return 'done'
    if (this.doneToken(erasure, partition) !== null) return 'done'
    return log.highWatermark >= endOffset && isWritable(partition) ? 'due' : CANNOT_WRITE
  }

  #progressOf(id: string, partition: Partition): Progress {
    const byPartition = getOrCreate(this.#progress, id, () => new WeakMap())
    return getOrCreate(byPartition, partition, () => ({ hashStart: 0, isAlone: false, scan: null }))
  }

  /** Continues a request's scan. At its end, appends the tombstones and waits until they are committed. */
  async #takeTurn(partition: Partition, erasure: StoredErasure, run: ErasureRun): Promise<Obstacle | null> {
    const { replica, topicId, index } = partition
    const paused = this.#progressOf(erasure.id, partition).scan
    const scan = paused?.leaderEpoch === replica.leaderEpoch ? paused : this.#newScan(partition, erasure, run)
    const requests = run.open.filter(({ id }) => scan.ids.includes(id))
    const members = requests.map(({ id }) => this.#progressOf(id, partition))
    assert(scan.ids.includes(erasure.id), 'a turn must continue a scan of its own request')
    // A scan that fails must not be continued, because it can have seen a part of a batch.
    for (const member of members) member.scan = null
    const erased = run.filter().recordsOf(uuidToString(topicId), index, requests)
    const canWrite = () =>
      !run.isStopped() && replica.leaderEpoch === scan.leaderEpoch && isWritable(partition)
    if (erased !== null) {
      const reader = new ScanReader(partition, scan, erased, canWrite)
      if (!(await reader.readThrottled(run))) {
        for (const member of members) member.scan = scan
        return null
      }
      const isCommitted =
        (await reader.readRestAndWrite(this.#context.environment)) &&
        // The records that made a tombstone unnecessary must be committed too.
        (await waitForCommit([partition], RETRY_MS)).size === 0
      if (!isCommitted || !canWrite()) return { ...CANNOT_WRITE, retryMs: RETRY_MS }
    }
    const { keys, hashEnd } = scan.deleted
    const isUndecided = [...keys.values()].some(({ isDue }) => !isDue)
    for (const member of members) {
      if (!isUndecided) member.hashStart = hashEnd
      member.isAlone = true
    }
    return isUndecided && members.length === 1 ? OPEN_TRANSACTION : null
  }

  /** A request's first scan also serves the other requests that wait for their first one. */
  #newScan(partition: Partition, erasure: StoredErasure, { open }: ErasureRun): Scan {
    const { log, replica } = partition
    const { hashStart, isAlone } = this.#progressOf(erasure.id, partition)
    assert(isAlone || hashStart === 0, 'a scan that other requests can join must cover the lowest hashes')
    const canJoin = (other: StoredErasure) => {
      if (isAlone || this.#check(partition, other) !== 'due') return false
      const progress = this.#progressOf(other.id, partition)
      return !progress.isAlone && progress.scan?.leaderEpoch !== replica.leaderEpoch
    }
    return {
      ids: open.filter((other) => other.id === erasure.id || canJoin(other)).map(({ id }) => id),
      leaderEpoch: replica.leaderEpoch,
      deleted: new DeletedKeys(this.#hash, hashStart, this.#context.environment),
      throttledEndOffset: log.writtenEndOffset,
      offset: log.startOffset,
    }
  }
}

/** Advances a `Scan` during one turn. Its methods throw a StorageError if the log cannot be read. */
class ScanReader {
  readonly #partition: Partition
  readonly #scan: Scan
  readonly #erased: ErasedRecords
  readonly #canWrite: () => boolean

  constructor(partition: Partition, scan: Scan, erased: ErasedRecords, canWrite: () => boolean) {
    this.#partition = partition
    this.#scan = scan
    this.#erased = erased
    this.#canWrite = canWrite
  }

  /** Reads the batches that the log had at the start of the scan. Resolves to false if the turn ends before that. */
  async readThrottled({ throttle }: ErasureRun): Promise<boolean> {
    const scan = this.#scan
    for (let turnBytes = 0; scan.offset < scan.throttledEndOffset && this.#canWrite(); ) {
      if (turnBytes >= TURN_BYTES && scan.deleted.byteLength <= PAUSED_KEY_BYTES_MAX) return false
      const bytes = await this.#readNext(scan.throttledEndOffset)
      turnBytes += bytes
      await throttle(bytes)
    }
    return true
  }

  /** Reads the rest of the log, and appends the tombstones in the same step in which it has seen the last batch. */
  async readRestAndWrite(environment: ErasureContext['environment']): Promise<boolean> {
    const partition = this.#partition
    const { log, replica } = partition
    await this.#readTo(log.writtenEndOffset)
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
      await this.#readTo(endOffset)
      // `canWrite` can have been false for a moment, and no batch may be skipped.
      if (this.#scan.offset < endOffset) return false
      for (let next = 0; next < appended.length; next++) await this.#add(appended[next]!)
    } finally {
      partition.onAppend = null
    }
    if (!this.#canWrite() || this.#scan.offset !== log.endOffset) return false
    return appendTombstones(partition, this.#scan.deleted, Math.floor(environment.wallMs()))
  }

  async #readTo(to: number): Promise<void> {
    while (this.#scan.offset < to && this.#canWrite()) await this.#readNext(to)
  }

  /** Resolves to the number of bytes read. */
  async #readNext(to: number): Promise<number> {
    const { log } = this.#partition
    const from = Math.max(this.#scan.offset, log.startOffset)
    const read = await log.read(from, READ_BYTES, to, true)
    if ('outOfRange' in read) return 0
    const bytes = await readByteSource(read.source)
    if (findValidBatchPrefix(bytes, 0, bytes.length, { from, to, epoch: null }).position < bytes.length)
      throw new StorageError(
        'corrupt',
        log.segmentPathOf(from),
        `the records after offset ${from} are corrupt`,
      )
    for (let at = 0; at < bytes.length; at += batchBytes(bytes, at))
      await this.#add(bytes.subarray(at, at + batchBytes(bytes, at)))
    if (bytes.length === 0) this.#scan.offset = to
    return bytes.length
  }

  async #add(batch: Buffer): Promise<void> {
    if (!(await this.#scan.deleted.add(batch, outcomeOf(batch, this.#partition), this.#erased)))
      throw new StorageError(
        'corrupt',
        this.#partition.log.segmentPathOf(this.#scan.offset),
        `the records at offset ${batchBaseOffset(batch, 0)} cannot be read`,
      )
    this.#scan.offset = batchNextOffset(batch, 0)
  }
}

function isWritable(partition: Partition): boolean {
  return (
    partition.replica.isReadyLeader &&
    partition.log.corruptRanges.count === 0 &&
    !partition.isWriteFenced() &&
    partition.appendRejection('written') === null
  )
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
  const due = [...keys].flatMap(([key, { isDue }]) => (isDue ? [Buffer.from(key, 'latin1')] : []))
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
