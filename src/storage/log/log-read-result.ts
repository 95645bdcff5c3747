import { type ByteSource, EMPTY_SOURCE } from '../../base/byte-source.ts'
import { type RefCountedFile, SegmentRegion } from '../files/ref-counted-file.ts'

/**
 * The result of reading a log: consecutive complete batches, or an indication that the offset is out of
 * range.
 */
export type LogReadResult =
  | {
      /** The bytes of the batches. The caller must release any file regions in them. */
      readonly source: ByteSource
      /** The offset after the last batch. If the result is empty, the read has skipped the offsets below this one. */
      readonly endOffset: number
    }
  | { readonly outOfRange: true }

export const OUT_OF_RANGE: LogReadResult = { outOfRange: true }

export function emptyReadResult(offset: number): LogReadResult {
  return { source: EMPTY_SOURCE, endOffset: offset }
}

export function bufferReadResult(bytes: Buffer, endOffset: number): LogReadResult {
  return { source: { byteLength: bytes.length, parts: [bytes] }, endOffset }
}

/**
 * Creates a read result for the byte range `[start, end)` of a segment file. The file stays open until the
 * caller releases the region.
 */
export function regionReadResult(
  shared: RefCountedFile,
  start: number,
  end: number,
  endOffset: number,
): LogReadResult {
  const byteLength = end - start
  return { source: { byteLength, parts: [new SegmentRegion(shared, start, byteLength)] }, endOffset }
}
