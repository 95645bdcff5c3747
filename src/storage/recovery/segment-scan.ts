import { isZero } from '../../base/bytes.ts'
import {
  BATCH_HEADER_BYTES,
  BATCH_MAGIC,
  batchBaseOffset,
  batchBytes,
  batchLastOffsetDelta,
  batchLeaderEpoch,
  batchMagic,
  batchNextOffset,
  isBatchCrcValid,
  validateBatchHeader,
} from '../../protocol/record-batch.ts'
import { type OpenFile, writeFully } from '../files/file-system.ts'
import { nullIfDamaged } from '../files/storage-error.ts'
import type { ScanErrorKind } from './recovery-decision.ts'

const CHUNK_BYTES = 1048576
const BLOCK_BYTES = 4096
/** The furthest that a base offset may exceed the expected offset and still plausibly belong to this log. */
const OFFSET_JUMP_MAX = 2 ** 40

/** The validation rules and callbacks for `scanSegment`. */
export interface SegmentScanOptions {
  /** The required base offset of the first batch, or its minimum if `allowsGaps` is set. */
  readonly expectedOffset: number
  readonly allowsGaps: boolean
  /**
   * The base offset of the next segment, if there is one. A batch that follows a gap may not extend beyond
   * it.
   */
  readonly endOffset?: number | undefined
  isEpochValid(baseOffset: number, epoch: number): boolean
  /** Called for each batch that passes validation. */
  onValidBatch(buffer: Buffer, position: number): void
  /** Set to write valid bytes back to the file, because they may exist only in the page cache. */
  readonly shouldRewrite?: boolean
  /** The scan ignores batches that start at or after this file position. Default: the end of the file. */
  readonly stopPosition?: number
  /**
   * The offset of an unfinished truncation, or null if there is none. Batches from this offset on are invalid
   * leftovers.
   */
  readonly pendingTruncationOffset?: number | null
}

/**
 * Validates the batches in the byte range `[start, fileBytes)` of a segment file. Checks the framing and CRC,
 * and the base offset and leader epoch, which the CRC does not cover. Resolves to the position at which the
 * scan stopped and the error found there, or a null error if all batches were valid.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export async function scanSegment(
  file: OpenFile,
  start: number,
  fileBytes: number,
  options: SegmentScanOptions,
): Promise<{ position: number; error: ScanErrorKind | null }> {
  let chunk = Buffer.allocUnsafe(Math.max(1, Math.min(CHUNK_BYTES, fileBytes - start)))
  let at = start
  let expectedOffset = options.expectedOffset
  const stopPosition = options.stopPosition ?? fileBytes
  while (at < stopPosition) {
    const bytesRead = await tryRead(file, chunk.subarray(0, Math.min(chunk.length, fileBytes - at)), at)
    if (bytesRead < 0) return { position: at, error: 'unreadable' }
    let chunkPosition = 0
    let error: ScanErrorKind | null = null
    let needed = BATCH_HEADER_BYTES
    while (error === null && at + chunkPosition < stopPosition) {
      needed = neededBytes(chunk, chunkPosition, bytesRead)
      error =
        at + chunkPosition + needed > fileBytes ? classifyShortBatch(chunk, chunkPosition, bytesRead) : null
      if (error !== null || chunkPosition + needed > bytesRead) break
      error = validateBatch(chunk, chunkPosition, expectedOffset, options)
      const mayBeNeeded =
        error === null || (error === 'past-truncation' && expectedOffset < options.pendingTruncationOffset!)
      if (mayBeNeeded && batchBaseOffset(chunk, chunkPosition) > expectedOffset) {
        // The gap may be a corrupt base offset, so the next header is needed too.
        const end = Math.min(chunkPosition + needed + BATCH_HEADER_BYTES, fileBytes - at)
        if (end > bytesRead) {
          needed = end - chunkPosition
          break
        }
        const exceedsSegment =
          batchNextOffset(chunk, chunkPosition) > (options.endOffset ?? Number.POSITIVE_INFINITY)
        if (exceedsSegment || startsTooHigh(chunk, chunkPosition, end, expectedOffset)) error = 'bad-offset'
      }
      if (error !== null) break
      options.onValidBatch(chunk, chunkPosition)
      expectedOffset = batchNextOffset(chunk, chunkPosition)
      chunkPosition += needed
    }
    if (options.shouldRewrite && chunkPosition > 0)
      await writeBack(file, chunk.subarray(0, chunkPosition), at)
    at += chunkPosition
    if (error !== null) return { position: at, error }
    if (chunkPosition === 0 && at < fileBytes) {
      if (needed <= chunk.length) return { position: at, error: 'truncated' }
      chunk = Buffer.allocUnsafe(needed)
    }
  }
  return { position: at, error: null }
}

function writeBack(file: OpenFile, bytes: Buffer, position: number): Promise<void> {
  return file.writeBack?.(bytes, position) ?? writeFully(file, [bytes], position)
}

/** Reads into `target`. Resolves to the number of bytes read, or to -1 on a disk read error. */
async function tryRead(file: OpenFile, target: Buffer, position: number): Promise<number> {
  return (await file.read(target, position).catch(nullIfDamaged)) ?? -1
}

/**
 * Returns how many bytes are needed to validate a batch: its full size if the header is plausible, otherwise
 * the header size.
 */
function neededBytes(chunk: Buffer, at: number, bytesRead: number): number {
  if (at + BATCH_HEADER_BYTES > bytesRead) return BATCH_HEADER_BYTES
  const bytes = batchBytes(chunk, at)
  return batchMagic(chunk, at) === BATCH_MAGIC && bytes >= BATCH_HEADER_BYTES ? bytes : BATCH_HEADER_BYTES
}

function classifyShortBatch(chunk: Buffer, at: number, bytesRead: number): ScanErrorKind {
  return isZero(chunk, at, Math.min(bytesRead, at + BATCH_HEADER_BYTES)) ? 'zeros' : 'truncated'
}

function validateBatch(
  chunk: Buffer,
  at: number,
  expectedOffset: number,
  options: SegmentScanOptions,
): ScanErrorKind | null {
  if (validateBatchHeader(chunk, at, chunk.length) !== null)
    return isZero(chunk, at, at + BATCH_HEADER_BYTES) ? 'zeros' : 'bad-header'
  if (!isBatchCrcValid(chunk, at)) return 'bad-crc'
  const base = batchBaseOffset(chunk, at)
  if (base >= (options.pendingTruncationOffset ?? Number.POSITIVE_INFINITY)) return 'past-truncation'
  if (base !== expectedOffset && !(options.allowsGaps && base > expectedOffset)) return 'bad-offset'
  if (!options.isEpochValid(base, batchLeaderEpoch(chunk, at))) return 'bad-epoch'
  return null
}

/**
 * Whether a batch overlaps the next one, and would not if it started at `offsetMin`. Otherwise an overlap
 * means that the next batch is the corrupt one. Returns false if the next header does not lie before the
 * position `end`.
 */
function startsTooHigh(buffer: Buffer, at: number, end: number, offsetMin: number): boolean {
  const next = at + batchBytes(buffer, at)
  if (next + BATCH_HEADER_BYTES > end || batchMagic(buffer, next) !== BATCH_MAGIC) return false
  const nextBase = batchBaseOffset(buffer, next)
  return batchNextOffset(buffer, at) > nextBase && offsetMin + batchLastOffsetDelta(buffer, at) < nextBase
}

/**
 * Checks whether a file contains only zeros from position `from` on, which indicates unused preallocated
 * space.
 */
export async function isZeroFilledFrom(file: OpenFile, from: number, fileBytes: number): Promise<boolean> {
  const chunk = Buffer.allocUnsafe(Math.max(1, Math.min(CHUNK_BYTES, fileBytes - from)))
  for (let at = from; at < fileBytes; ) {
    const bytesRead = await file.read(chunk.subarray(0, Math.min(chunk.length, fileBytes - at)), at)
    if (bytesRead === 0) return true
    if (!isZero(chunk, 0, bytesRead)) return false
    at += bytesRead
  }
  return true
}

/**
 * Searches for valid batches after a corrupt position. Tries every byte, because length fields cannot be
 * trusted there. Ignores batches with an epoch above `epochMax` or an implausibly high offset.
 *
 * Resolves to the position and offset of the first valid batch, whether an unwritten block precedes it,
 * and the end offset of the last valid batch. With `stopsAtFirst`, the search ends at the first valid batch.
 */
export async function findValidBatches(
  file: OpenFile,
  from: number,
  fileBytes: number,
  offsetMin: number,
  stopsAtFirst = false,
  epochMax = Number.POSITIVE_INFINITY,
): Promise<{
  lastValidEndOffset: number | null
  firstPosition: number | null
  firstOffset: number | null
  hasZeroBlock: boolean
}> {
  let lastValidEndOffset: number | null = null
  let firstPosition: number | null = null
  let firstOffset: number | null = null
  let hasZeroBlock = await isRestOfBlockUnwritten(file, from, offsetMin)
  const chunk = Buffer.allocUnsafe(Math.max(1, Math.min(CHUNK_BYTES, fileBytes - from)))
  let at = from
  while (at + BATCH_HEADER_BYTES <= fileBytes) {
    const bytesRead = await tryRead(file, chunk.subarray(0, Math.min(chunk.length, fileBytes - at)), at)
    if (bytesRead < 0) {
      at += BLOCK_BYTES - (at % BLOCK_BYTES)
      continue
    }
    if (bytesRead < BATCH_HEADER_BYTES) break
    let chunkPosition = 0
    let next = at + bytesRead - BATCH_HEADER_BYTES + 1
    for (; chunkPosition + BATCH_HEADER_BYTES <= bytesRead; chunkPosition++) {
      const position = at + chunkPosition
      if (
        lastValidEndOffset === null &&
        position % BLOCK_BYTES === 0 &&
        chunkPosition + BLOCK_BYTES <= bytesRead
      ) {
        hasZeroBlock ||= isZero(chunk, chunkPosition, chunkPosition + BLOCK_BYTES)
      }
      if (!isPlausibleHeader(chunk, chunkPosition, offsetMin, fileBytes - position)) continue
      const batch = await readCandidate(file, position, batchBytes(chunk, chunkPosition), offsetMin)
      if (batch === null || batchLeaderEpoch(batch, 0) > epochMax || !isBatchCrcValid(batch, 0)) continue
      lastValidEndOffset = Math.max(lastValidEndOffset ?? 0, batchNextOffset(batch, 0))
      firstPosition ??= position
      firstOffset ??= batchBaseOffset(batch, 0)
      if (stopsAtFirst) return { lastValidEndOffset, firstPosition, firstOffset, hasZeroBlock }
      next = position + batch.length
      break
    }
    at = next
  }
  return { lastValidEndOffset, firstPosition, firstOffset, hasZeroBlock }
}

/**
 * Checks whether the block in which a batch should start has only zeros from there on. A power failure leaves that
 * if the block was stored before the batch was appended to it.
 */
async function isRestOfBlockUnwritten(
  file: OpenFile,
  position: number,
  baseOffset: number,
): Promise<boolean> {
  const rest = Buffer.allocUnsafe(BLOCK_BYTES - (position % BLOCK_BYTES))
  // An intact batch starts with the leading zeros of its base offset.
  if (file.readStored === undefined && rest.length <= 8 && baseOffset < 256 ** (8 - rest.length)) return false
  const read = file.readStored?.(rest, position) ?? file.read(rest, position)
  return (await read.catch(nullIfDamaged)) === rest.length && isZero(rest, 0, rest.length)
}

function isPlausibleHeader(chunk: Buffer, at: number, offsetMin: number, bytesLeft: number): boolean {
  if (chunk[at + 16] !== BATCH_MAGIC) return false
  const bytes = batchBytes(chunk, at)
  if (bytes < BATCH_HEADER_BYTES || bytes > bytesLeft) return false
  const base = batchBaseOffset(chunk, at)
  return base >= offsetMin && base <= offsetMin + OFFSET_JUMP_MAX
}

async function readCandidate(
  file: OpenFile,
  position: number,
  byteLength: number,
  offsetMin: number,
): Promise<Buffer | null> {
  const bytes = Buffer.allocUnsafe(byteLength + BATCH_HEADER_BYTES)
  const batch = bytes.subarray(0, byteLength)
  const bytesRead = await tryRead(file, batch, position)
  if (bytesRead !== byteLength || validateBatchHeader(batch, 0, byteLength) !== null) return null
  const nextCount = await tryRead(file, bytes.subarray(byteLength), position + byteLength)
  return startsTooHigh(bytes, 0, byteLength + nextCount, offsetMin) ? null : batch
}
