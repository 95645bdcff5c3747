import { unsharedCopy } from '../../../base/bytes.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'

/** Below this length, a loop is faster than a call into Node.js. */
const NATIVE_WRITE_LENGTH_MIN = 24
const NATIVE_COPY_LENGTH_MIN = 48

/** A string of this length has its own memory, because the parsers create it from a Buffer. */
export const UNSHARED_LENGTH_MIN = 2 * 1024 * 1024

/** Like `unsharedCopy`, but saves the copy of a large value. */
export function storedCopy(text: ByteString): ByteString {
  return text.length < UNSHARED_LENGTH_MIN ? unsharedCopy(text) : text
}

/** Copies `text` into `buffer`, which must have space for it. */
export function writeByteString(buffer: Buffer, position: number, text: ByteString): void {
  const { length } = text
  if (length >= NATIVE_WRITE_LENGTH_MIN) buffer.latin1Write(text, position, length)
  else for (let index = 0; index < length; index++) buffer[position + index] = text.charCodeAt(index)
}

/** Copies a range of `source` into `target`, which must have space for it. */
export function copyBytes(
  source: Buffer,
  start: number,
  length: number,
  target: Buffer,
  position: number,
): void {
  if (length >= NATIVE_COPY_LENGTH_MIN)
    target.set(new Uint8Array(source.buffer, source.byteOffset + start, length), position)
  else for (let index = 0; index < length; index++) target[position + index] = source[start + index]!
}

/** Returns a name that is unique across databases: one byte for the database, followed by the key. */
export function qualifiedKey(database: number, key: ByteString): ByteString {
  return String.fromCharCode(database) + key
}
