import { type ByteSource, readByteSource, releaseSource } from '../../base/byte-source.ts'
import { groupBy, partitionPoint, sumBy } from '../../base/collections.ts'
import { calendarMs, type Environment } from '../../base/environment.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { withTimeout } from '../../base/timing.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBytes,
  batchIsControl,
  batchIsTransactional,
  batchNextOffset,
  batchProducerId,
} from '../../protocol/record-batch.ts'
import type { ShareGroupSettings } from '../options/group-settings.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRead } from '../partition/partition-read.ts'
import { type Isolation, NO_EPOCH } from '../partition/replica.ts'
import { SourcePartition } from '../partition/service-input-partition.ts'
import { bytesPerRecord, OffsetSearch } from '../service-host/record-lookup.ts'
import type { PendingDownload, ShareLog } from './share-partition.ts'
import type { LogBatch, OffsetRange } from './share-window.ts'
import { DEAD_LETTER_BYTES_MAX, type ShareDeadLetter } from './state/share-state-store.ts'

const SCAN_BYTES_MIN = 16 * 1024
const SCAN_BYTES_MAX = 1024 * 1024
/** The maximum number of batches that one acquisition considers. */
const BATCHES_MAX = 5000
/** How long the timestamp lookup in a tiered partition may delay the other partitions of a fetch. */
const LOOKUP_MS_MAX = 1_000
/** The size of every transaction marker: a batch header and one control record. */
const MARKER_BYTES = BATCH_HEADER_BYTES + 17

/** The resources that all share-partitions of a broker use in turn, so that log reads need bounded memory. */
export class ShareReadContext {
  readonly environment: Environment
  readonly batchThreads: BatchWorkerPool
  readonly recordCopies = new SerialQueue()
  readonly #scans = new SerialQueue()
  readonly #buffer = Buffer.allocUnsafeSlow(SCAN_BYTES_MAX)

  constructor(environment: Environment, batchThreads: BatchWorkerPool) {
    this.environment = environment
    this.batchThreads = batchThreads
  }

  /** Passes the bytes of a log read to `parse`, and releases it. A single very large batch is truncated. */
  async scan<Result>(source: ByteSource, parse: (bytes: Buffer) => Result): Promise<Result> {
    const [region] = source.parts
    if (region === undefined || Buffer.isBuffer(region)) return parse(await readByteSource(source))
    try {
      return await this.#scans.run(async () =>
        parse(this.#buffer.subarray(0, await region.read(this.#buffer, 0))),
      )
    } finally {
      releaseSource(source)
    }
  }
}

/** Collects consecutive batches up to an end offset, `maxBytes` or `BATCHES_MAX`. The first batch may be larger. */
class BatchListing {
  readonly batches: LogBatch[] = []
  nextOffset: number
  readonly #endOffset: number
  readonly #maxBytes: number
  #bytes = 0

  constructor(baseOffset: number, endOffset: number, maxBytes: number) {
    this.nextOffset = baseOffset
    this.#endOffset = endOffset
    this.#maxBytes = maxBytes
  }

  get remainingBytes(): number {
    return this.#maxBytes - this.#bytes
  }

  /** Appends as many of `batches` as the limits allow. Returns false if the listing is complete. */
  add(batches: readonly LogBatch[]): boolean {
    for (const batch of batches) {
      if (this.#bytes > 0 && batch.byteLength > this.remainingBytes) return false
      this.batches.push(batch)
      this.#bytes += batch.byteLength
      this.nextOffset = batch.endOffset
      if (this.batches.length === BATCHES_MAX || this.nextOffset >= this.#endOffset) return false
    }
    return true
  }
}

/** Reads a local partition for one share group, until the current leader epoch ends. */
export class PartitionShareLog implements ShareLog {
  readonly #partition: Partition
  readonly #groupId: string
  readonly #settings: () => ShareGroupSettings
  readonly #context: ShareReadContext
  readonly #leaderEpoch: number

  constructor(
    partition: Partition,
    groupId: string,
    settings: () => ShareGroupSettings,
    context: ShareReadContext,
  ) {
    this.#partition = partition
    this.#groupId = groupId
    this.#settings = settings
    this.#context = context
    this.#leaderEpoch = partition.replica.leaderEpoch
  }

  get isLeader(): boolean {
    const { replica } = this.#partition
    return replica.leaderEpoch === this.#leaderEpoch && replica.checkLeader(NO_EPOCH) === 0
  }

  get startOffset(): number {
    return this.#partition.startOffset
  }

  get readEndOffset(): number {
    return this.#partition.replica.readEnd(isolationOf(this.#settings()))
  }

  /** Resolves to the offset that `share.auto.offset.reset` selects, or to null if the log cannot be read. */
  async chooseStartOffset(): Promise<number | null> {
    const { offsetReset } = this.#settings()
    const { highWatermark } = this.#partition.replica
    if (offsetReset === 'earliest') return this.startOffset
    if (offsetReset === 'latest') return highWatermark
    const timestampMs = Math.max(0, calendarMs(this.#context.environment) - offsetReset.durationMs)
    const lookup = this.#partition.offsetForTimestamp(timestampMs, highWatermark).then(
      (found) => found?.offset ?? highWatermark,
      (error: unknown) => this.#reportError(error),
    )
    const isTiered = this.#partition.config.archiveEpoch !== null
    return isTiered ? withTimeout(this.#context.environment, LOOKUP_MS_MAX, lookup, null) : lookup
  }

  async listBatches(
    { baseOffset, endOffset }: OffsetRange,
    maxBytes: number,
  ): Promise<LogBatch[] | PendingDownload | null> {
    const { log } = this.#partition
    const needsProducerIds =
      this.#settings().isReadCommitted && log.abortedTransactionsBetween(baseOffset, endOffset).length > 0
    const listing = new BatchListing(baseOffset, endOffset, maxBytes)
    for (;;) {
      const { batches, nextOffset, remainingBytes } = listing
      const isFirst = batches.length === 0
      const isLocal = this.#partition.isLocal(nextOffset)
      if (!isLocal && !isFirst) return batches
      const known = needsProducerIds || !isLocal ? null : this.#knownBatch(nextOffset)
      const next = known === null ? await this.#scan(nextOffset, endOffset, remainingBytes, isFirst) : [known]
      if (next === null || 'download' in next) return isFirst ? next : batches
      if (!listing.add(next)) return batches
    }
  }

  async read({ baseOffset, endOffset }: OffsetRange, batches: readonly LogBatch[]) {
    const archived = batches.filter(
      (batch) => batch.bytes && batch.endOffset > baseOffset && batch.baseOffset < endOffset,
    )
    if (archived.length > 0) {
      const parts = archived.map(({ bytes }) => bytes!)
      const bytes = await readByteSource({ byteLength: sumBy(parts, ({ length }) => length), parts })
      return { source: { byteLength: bytes.length, parts: [bytes] }, endOffset: archived.at(-1)!.endOffset }
    }
    const isolation = isolationOf(this.#settings())
    const read = await this.#partition.read(
      baseOffset,
      Number.MAX_SAFE_INTEGER,
      isolation,
      true,
      endOffset,
      this.#groupId,
    )
    if (read.errorCode !== 0) return null
    // If the records were erased after they were listed, nothing is acquired.
    return read.source.byteLength === 0 ? { source: read.source, endOffset: baseOffset } : read
  }

  async copyRecords(letters: readonly ShareDeadLetter[]): Promise<ShareDeadLetter[]> {
    const { batchThreads, environment, recordCopies } = this.#context
    const source = new SourcePartition(this.#partition, batchThreads, environment, 'uncommitted')
    const search = new OffsetSearch(
      source,
      letters.map(({ offset }) => offset),
      DEAD_LETTER_BYTES_MAX,
    )
    const first = Math.max(letters[0]!.offset, this.startOffset)
    try {
      // All groups take turns below, so the first download must not happen there.
      if (!this.#partition.isLocal(first)) await source.visit(first, () => false, 1)
      await recordCopies.run(async () => this.isLeader && search.run(bytesPerRecord(this.#partition)))
    } catch {
      return []
    }
    const records = new Map(search.records.map((record) => [record.offset, record]))
    const copies: ShareDeadLetter[] = []
    let bytes = 0
    for (const letter of letters) {
      const record = records.get(letter.offset)
      const { key, value } = record ?? letter
      const omission = record === undefined ? 'deleted' : record.isTooLarge ? 'too-large' : undefined
      bytes += (key?.length ?? 0) + (value?.length ?? 0)
      if (letter.offset >= search.endOffset || bytes > DEAD_LETTER_BYTES_MAX) break
      copies.push({ ...letter, key, value, omission })
    }
    return copies
  }

  /** Returns the batch that contains `offset` if memory alone shows that it holds records. */
  #knownBatch(offset: number): LogBatch | null {
    const batch = this.#partition.log.batches.reader.locateInMemory(offset)
    if (batch === null) return null
    const { baseOffset, endOffset, byteLength } = batch
    if (byteLength === MARKER_BYTES || byteLength === BATCH_HEADER_BYTES) return null
    return { baseOffset, endOffset, byteLength, kind: 'records' }
  }

  /**
   * Reads batch headers from `offset` on. `endOffset` and `maxBytes` only determine the size of the read. Only the
   * first scan of a listing keeps archived bytes, so that they are always a prefix. Never resolves to an empty list.
   */
  async #scan(
    offset: number,
    endOffset: number,
    maxBytes: number,
    isFirst: boolean,
  ): Promise<LogBatch[] | PendingDownload | null> {
    const partition = this.#partition
    const limitOffset = Math.min(this.readEndOffset, partition.log.corruptRanges.readableEndOffset(offset))
    const expectedBytes = Math.min(maxBytes, Math.ceil((endOffset - offset) * bytesPerRecord(partition)))
    const readBytes = Math.min(SCAN_BYTES_MIN + Math.max(0, expectedBytes), SCAN_BYTES_MAX)
    const read = await partition.read(
      offset,
      readBytes,
      isolationOf(this.#settings()),
      true,
      undefined,
      this.#groupId,
    )
    if (read.errorCode !== 0) return null
    if (read.download !== undefined) return { download: read.download }
    // A read skips empty batches, so an empty result means that there are no records up to its limit.
    if (read.source.byteLength === 0) return offset < limitOffset ? [gapOf(offset, limitOffset)] : null
    const keepsBytes = isFirst && !partition.isLocal(offset) && read.source.parts.every(Buffer.isBuffer)
    return this.#context
      .scan(read.source, (bytes) => parseBatches(bytes, offset, read, keepsBytes))
      .catch((error: unknown) => this.#reportError(error))
  }

  #reportError(error: unknown): null {
    this.#partition.reportReadError(error)
    return null
  }
}

/** Returns the isolation level at which a share group reads. */
export function isolationOf({ isReadCommitted }: ShareGroupSettings): Isolation {
  return isReadCommitted ? 'committed' : 'uncommitted'
}

/**
 * Lists the batches of a read from `fromOffset`, and the gaps before them. Stops at a corrupt header, and returns null
 * if that is the first.
 */
function parseBatches(
  bytes: Buffer,
  fromOffset: number,
  read: PartitionRead,
  keepsBytes: boolean,
): LogBatch[] | null {
  const abortedByProducer = groupBy(read.abortedTransactions ?? [], ({ producerId }) => producerId)
  const kindAt = (position: number, baseOffset: number): LogBatch['kind'] => {
    if (batchBytes(bytes, position) === BATCH_HEADER_BYTES) return 'gap'
    if (batchIsControl(bytes, position)) return 'marker'
    if (!batchIsTransactional(bytes, position)) return 'records'
    const aborted = abortedByProducer.get(batchProducerId(bytes, position)) ?? []
    const next = aborted[partitionPoint(aborted, ({ lastOffset }) => lastOffset < baseOffset)]
    return next !== undefined && next.firstOffset <= baseOffset ? 'aborted' : 'records'
  }
  const batches: LogBatch[] = []
  for (let position = 0, offset = fromOffset; position + BATCH_HEADER_BYTES <= bytes.length; ) {
    const baseOffset = batchBaseOffset(bytes, position)
    const endOffset = batchNextOffset(bytes, position)
    const byteLength = batchBytes(bytes, position)
    const isInOrder = (position === 0 || baseOffset >= offset) && endOffset > Math.max(offset, baseOffset)
    if (!isInOrder || endOffset > read.endOffset || byteLength < BATCH_HEADER_BYTES) break
    if (baseOffset > offset) batches.push(gapOf(offset, baseOffset))
    const content = keepsBytes ? bytes.subarray(position, position + byteLength) : undefined
    batches.push({ baseOffset, endOffset, byteLength, kind: kindAt(position, baseOffset), bytes: content })
    offset = endOffset
    position += byteLength
  }
  return batches.length > 0 ? batches : null
}

function gapOf(baseOffset: number, endOffset: number): LogBatch {
  return { baseOffset, endOffset, byteLength: 0, kind: 'gap' }
}
