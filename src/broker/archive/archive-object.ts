import { readInt32, readInt64, writeInt32, writeInt64 } from '../../base/bytes.ts'
import { isSameJson, partitionPoint } from '../../base/collections.ts'
import type { Erasure } from '../../model/broker/erasure.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import {
  batchBaseOffset,
  batchBytes,
  batchNextOffset,
  batchRecordCount,
  validateBatchHeader,
} from '../../protocol/record-batch.ts'
import {
  type AbortedTransaction,
  decodeAbortedTransactions,
  encodeAbortedTransactions,
} from '../../storage/log/transaction-index.ts'
import { isStoreError, type ObjectStore, StoreError } from '../../storage/objects/object-store.ts'

/*
 * An archived object holds the batches of one offset range. Only erasure changes them, and it keeps the offsets
 * of each block. All integers are big-endian.
 *
 *     object   header (HEADER_BYTES, padded with zeros), then the blocks
 *     header   crc int32 · version int32 · lastEpoch int32 · blockCount int32 · timestampMs int64 · block entries
 *              · builtMs int64, after the space for BLOCKS_MAX entries · topicLength uint8 · topic
 *     entry    endOffset int64 · maxTimestamp int64 · batchBytes int32 · byteLength int32 · crc int32
 *     block    batches, then the aborted transactions that overlap them, as in a `.txnindex` file
 *
 * The header's CRC-32C covers the object's key and the rest of the header, so a misplaced object is corrupt.
 */

const VERSION = 0
const ENTRIES_POSITION = 24
const ENTRY_BYTES = 28
export const HEADER_BYTES = 512
/** A block ends with the read that reaches this size. It is the unit of downloads. */
export const BLOCK_BYTES = 4 * 1024 * 1024
export const BLOCKS_MAX = 8
const BUILT_POSITION = ENTRIES_POSITION + BLOCKS_MAX * ENTRY_BYTES
/** The longest topic name, of 249 characters, fits into the rest of the header. */
const TOPIC_POSITION = BUILT_POSITION + 8
/** Limits what a forged header can make a reader allocate. A block can be as large as the largest batch. */
const BLOCK_BYTES_MAX = 1024 * 1024 * 1024

/** The location of an archived object. */
export interface ObjectLocation {
  readonly key: string
  readonly firstOffset: number
}

/** A header's description of one block, which covers the offsets `[firstOffset, endOffset)`. */
export interface BlockEntry {
  readonly firstOffset: number
  readonly endOffset: number
  readonly maxTimestamp: number
  readonly position: number
  readonly batchBytes: number
  readonly byteLength: number
  readonly crc: number
  /** See `ObjectHeader.builtMs`. */
  readonly builtMs: number
}

export interface ObjectHeader {
  readonly key: string
  /** The topic's name, by which a recovery finds a topic that no backup has. The key has only its ID. */
  readonly topic: string
  readonly endOffset: number
  /** The leader epoch of the last offset. */
  readonly lastEpoch: number
  /** The largest record timestamp, or the segment's creation time if no record has one. */
  readonly timestampMs: number
  /**
   * When the records were read from the log, but at least the `startedMs` of each erasure request that the cluster then had for
   * the topic. A request with a later start was thus stored after these records, even if a clock is wrong.
   */
  readonly builtMs: number
  readonly byteLength: number
  readonly blocks: readonly BlockEntry[]
}

/** Returns whether an object was built before an erasure request. Without `startedMs`, that depends on the clocks. */
export function precedes(builtMs: number, erasure: Erasure): boolean {
  const startedMs = erasure.kind === 'keys' ? erasure.startedMs : undefined
  return startedMs === undefined ? builtMs <= erasure.createdMs : builtMs < startedMs
}

/** The content of a block that is about to be written. */
export interface BlockContent {
  readonly batches: readonly Buffer[]
  readonly aborted: readonly AbortedTransaction[]
  readonly endOffset: number
  readonly maxTimestamp: number
}

type Source = Pick<ObjectStore, 'url' | 'get'>

/** Encodes an object one block at a time. It retains the batches. */
export class ObjectEncoder {
  readonly #header = Buffer.alloc(HEADER_BYTES)
  readonly #parts: Buffer[] = [this.#header]
  #blockCount = 0
  /** The size of the blocks so far. */
  byteLength = 0

  add({ batches, aborted, endOffset, maxTimestamp }: BlockContent): void {
    const trailer = encodeAbortedTransactions(aborted.toSorted((a, b) => a.lastOffset - b.lastOffset))
    let byteLength = 0
    let crc = 0
    for (const part of [...batches, trailer]) {
      if (part.length > 0) this.#parts.push(part)
      byteLength += part.length
      crc = crc32c(part, 0, part.length, crc)
    }
    this.byteLength += byteLength
    const at = ENTRIES_POSITION + this.#blockCount++ * ENTRY_BYTES
    writeInt64(this.#header, at, endOffset)
    writeInt64(this.#header, at + 8, maxTimestamp)
    writeInt32(this.#header, at + 16, byteLength - trailer.length)
    writeInt32(this.#header, at + 20, byteLength)
    writeInt32(this.#header, at + 24, crc)
  }

  /** Returns the parts of the object. */
  finish(key: string, lastEpoch: number, timestampMs: number, builtMs: number, topic = ''): Buffer[] {
    const header = this.#header
    writeInt32(header, 4, VERSION)
    writeInt32(header, 8, lastEpoch)
    writeInt32(header, 12, this.#blockCount)
    writeInt64(header, 16, timestampMs)
    writeInt64(header, BUILT_POSITION, builtMs)
    header[TOPIC_POSITION] = header.write(topic, TOPIC_POSITION + 1, 'latin1')
    writeInt32(header, 0, headerCrc(key, header))
    return this.#parts
  }
}

function headerCrc(key: string, header: Buffer): number {
  const name = Buffer.from(key)
  return crc32c(header, 4, HEADER_BYTES, crc32c(name, 0, name.length)) | 0
}

function corruptError({ url }: Source, key: string, reason: string): StoreError {
  return new StoreError('corrupt', `${url}/${key} is corrupt: ${reason}`)
}

/** A `catch` handler that returns null if an object is missing or corrupt, and rethrows any other error. */
export function nullIfDamaged(error: unknown): null {
  if (isStoreError(error, 'missing', 'corrupt')) return null
  throw error
}

/** Downloads and validates an object's header. @throws StoreError */
export async function readHeader(store: Source, location: ObjectLocation): Promise<ObjectHeader> {
  return decodeHeader(store, location, await store.get(location.key, 0, HEADER_BYTES))
}

/** Downloads an object's header, and checks the object's size. Erasure may have changed the listed size. @throws StoreError */
export async function readCheckedHeader(
  store: Source,
  object: ObjectLocation & { readonly byteLength: number },
): Promise<ObjectHeader> {
  return withLatestHeader(store, await readHeader(store, object), async (header) => {
    const { key, byteLength } = header
    if (byteLength === object.byteLength || (await store.get(key, byteLength - 1, 2)).length === 1)
      return header
    throw corruptError(store, key, 'it has the wrong size')
  })
}

/** Like `readBlock`, for an object that erasure may have replaced since `header` was read. @throws StoreError */
export function readLatestBlock(store: Source, header: ObjectHeader, index: number): Promise<Block> {
  return withLatestHeader(store, header, ({ key, blocks }) => readBlock(store, key, blocks[index]!))
}

/** Repeats a read that finds the object corrupt, if the object has a new header with the same offsets. */
async function withLatestHeader<Result>(
  store: Source,
  header: ObjectHeader,
  read: (header: ObjectHeader) => Promise<Result>,
): Promise<Result> {
  try {
    return await read(header)
  } catch (error) {
    if (!isStoreError(error, 'corrupt')) throw error
    const latest = await readHeader(store, { key: header.key, firstOffset: header.blocks[0]!.firstOffset })
    const [before, after] = [header, latest].map(({ blocks }) => blocks.map(({ endOffset }) => endOffset))
    if (isSameJson(latest, header) || !isSameJson(before, after)) throw error
    return withLatestHeader(store, latest, read)
  }
}

/** Validates an object's header. @throws StoreError `corrupt` */
export function decodeHeader(
  store: Source,
  { key, firstOffset }: ObjectLocation,
  bytes: Buffer,
): ObjectHeader {
  if (bytes.length < HEADER_BYTES || readInt32(bytes, 0) !== headerCrc(key, bytes))
    throw corruptError(store, key, 'its header fails the CRC check')
  if (readInt32(bytes, 4) !== VERSION)
    throw new StoreError('rejected', `${store.url}/${key} was written by a newer version of Millrace`)
  const blockCount = readInt32(bytes, 12)
  const timestampMs = readInt64(bytes, 16)
  let isValid =
    blockCount > 0 && blockCount <= BLOCKS_MAX && Number.isSafeInteger(timestampMs) && timestampMs >= 0
  // Format 12 stores 0 if the time is unknown. With 0, an erasure request would also cover records that came after it.
  const builtMs = readInt64(bytes, BUILT_POSITION) || timestampMs
  const blocks: BlockEntry[] = []
  let offset = firstOffset
  let position = HEADER_BYTES
  for (let at = ENTRIES_POSITION; isValid && blocks.length < blockCount; at += ENTRY_BYTES) {
    const endOffset = readInt64(bytes, at)
    const maxTimestamp = readInt64(bytes, at + 8)
    const batchBytes = readInt32(bytes, at + 16)
    const byteLength = readInt32(bytes, at + 20)
    const crc = readInt32(bytes, at + 24)
    blocks.push({
      firstOffset: offset,
      endOffset,
      maxTimestamp,
      position,
      batchBytes,
      byteLength,
      crc,
      builtMs,
    })
    isValid = endOffset > offset && Number.isSafeInteger(endOffset)
    isValid &&= batchBytes >= 0 && batchBytes <= byteLength && byteLength <= BLOCK_BYTES_MAX
    offset = endOffset
    position += byteLength
  }
  if (!isValid) throw corruptError(store, key, 'its header is invalid')
  return {
    key,
    topic: bytes.toString('latin1', TOPIC_POSITION + 1, TOPIC_POSITION + 1 + bytes[TOPIC_POSITION]!),
    endOffset: offset,
    lastEpoch: readInt32(bytes, 8),
    timestampMs,
    builtMs,
    byteLength: position,
    blocks,
  }
}

/** Downloads and validates one block of an object, into `spare` if possible. @throws StoreError */
export async function readBlock(
  store: Source,
  key: string,
  entry: BlockEntry,
  spare?: Buffer,
): Promise<Block> {
  const bytes = await store.get(key, entry.position, entry.byteLength, undefined, spare)
  if (bytes.length !== entry.byteLength || (crc32c(bytes, 0, bytes.length) | 0) !== entry.crc)
    throw corruptError(store, key, `the records from offset ${entry.firstOffset} fail the CRC check`)
  const positions: number[] = []
  for (let position = 0, offset = entry.firstOffset; position < entry.batchBytes; ) {
    const isBatch = validateBatchHeader(bytes, position, entry.batchBytes) === null
    const nextOffset = isBatch ? batchNextOffset(bytes, position) : -1
    if (
      nextOffset <= offset ||
      nextOffset > entry.endOffset ||
      (position > 0 && batchBaseOffset(bytes, position) < offset)
    )
      throw corruptError(store, key, `the batch at offset ${offset} is invalid`)
    positions.push(position)
    position += batchBytes(bytes, position)
    offset = nextOffset
  }
  const aborted = decodeAbortedTransactions(bytes.subarray(entry.batchBytes), entry.firstOffset)
  return new Block(bytes.subarray(0, entry.batchBytes), positions, aborted)
}

/** The validated batches of one block of an archived object. The first batch can start before the block. */
export class Block {
  readonly bytes: Buffer
  /** The position of each batch in `bytes`. */
  readonly positions: readonly number[]
  readonly #aborted: readonly AbortedTransaction[]

  constructor(bytes: Buffer, positions: readonly number[], aborted: AbortedTransaction[]) {
    this.bytes = bytes
    this.positions = positions
    this.#aborted = aborted.sort((a, b) => a.firstOffset - b.firstOffset)
  }

  /** Returns the block with other batches of the same offsets. */
  withBatches(bytes: Buffer): Block {
    const positions: number[] = []
    for (let position = 0; position < bytes.length; position += batchBytes(bytes, position))
      positions.push(position)
    return new Block(bytes, positions, [...this.#aborted])
  }

  /** Returns the index of the first batch with records that contains or follows `offset`, or the batch count. */
  indexOf(offset: number): number {
    const { bytes, positions } = this
    let index = partitionPoint(positions, (position) => batchNextOffset(bytes, position) <= offset)
    while (index < positions.length && batchRecordCount(bytes, positions[index]!) === 0) index++
    return index
  }

  /** Returns the bytes of the batches with the indexes `[from, end)`, without copying them. */
  slice(from: number, end: number): Buffer {
    return this.bytes.subarray(this.positions[from] ?? this.bytes.length, this.positions[end])
  }

  /** Returns the aborted transactions that overlap the offsets `[from, end)`, sorted by first offset. */
  abortedBetween(from: number, end: number): AbortedTransaction[] {
    return this.#aborted.filter(({ firstOffset, lastOffset }) => firstOffset < end && lastOffset >= from)
  }
}
