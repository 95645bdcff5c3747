import { crc32c } from '../../protocol/crc32c.ts'

/*
 * An encrypted segment file has a header, and then the bytes of a plain segment. Integers are big-endian.
 *
 *     header   two identical halves of 2,048 bytes, so that one damaged sector does not lose the file
 *     half     MAGIC, padded with zeros to 32 bytes, then up to 63 streams, then zeros
 *     stream   keyId uint32 · start uint32 · end uint32 · salt (16 bytes) · CRC-32C of these fields
 *
 * A position is encrypted with the last stream whose range contains it. Positions exclude the header.
 */

export const HEADER_BYTES = 4096
export const SALT_BYTES = 16
/** The `end` of a stream that covers the rest of the file. */
export const OPEN_END = 2 ** 32 - 1
const HALF_BYTES = HEADER_BYTES / 2
const STREAM_BYTES = 32
const CRC_POSITION = 28
export const STREAMS_MAX = HALF_BYTES / STREAM_BYTES - 1
/** A plain segment starts with its base offset, whose first byte is 0. */
const MAGIC = Buffer.from('MILLRACE-AES-CTR')

/** One key stream of a segment file, and the positions `[start, end)` that it encrypts. */
export interface KeyStream {
  /** The data key from which the stream's key is derived. */
  readonly keyId: number
  readonly start: number
  readonly end: number
  readonly salt: Buffer
}

/** Returns both halves of the header. */
export function encodeHeader(streams: readonly KeyStream[]): Buffer {
  const header = Buffer.alloc(HEADER_BYTES)
  MAGIC.copy(header)
  for (const [index, { keyId, start, end, salt }] of streams.entries()) {
    const at = (index + 1) * STREAM_BYTES
    salt.copy(header, header.writeUInt32BE(end, header.writeUInt32BE(start, header.writeUInt32BE(keyId, at))))
    header.writeUInt32BE(crc32c(header, at, at + CRC_POSITION), at + CRC_POSITION)
  }
  return header.copyWithin(HALF_BYTES, 0, HALF_BYTES)
}

/** Returns whether the first `HEADER_BYTES` of a segment file, or all of a shorter one, show that it is encrypted. */
export function isEncryptedSegment(bytes: Buffer): boolean {
  const hasMagic = (at: number) => bytes.subarray(at, at + MAGIC.length).equals(MAGIC)
  // A producer controls what a plain segment has in place of the second half, but not its base offset.
  return hasMagic(0) || (hasMagic(HALF_BYTES) && !isPlainStart(bytes))
}

function isPlainStart(bytes: Buffer): boolean {
  return bytes[0] === 0 && bytes[16] === 2
}

/** Returns the streams of an encrypted segment's header, up to the first that is invalid in both halves. */
export function decodeHeader(header: Buffer): KeyStream[] {
  const isValid = (at: number) =>
    at + STREAM_BYTES <= header.length &&
    crc32c(header, at, at + CRC_POSITION) === header.readUInt32BE(at + CRC_POSITION)
  const streams: KeyStream[] = []
  for (let first = STREAM_BYTES; first < HALF_BYTES; first += STREAM_BYTES) {
    const at = [first, first + HALF_BYTES].find(isValid)
    if (at === undefined) break
    const keyId = header.readUInt32BE(at)
    const start = header.readUInt32BE(at + 4)
    const end = header.readUInt32BE(at + 8)
    streams.push({ keyId, start, end, salt: Buffer.from(header.subarray(at + 12, at + CRC_POSITION)) })
  }
  return streams
}
