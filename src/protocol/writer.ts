import { precondition } from '../base/assert.ts'
import { unsignedVarintSize, writeInt16, writeInt32, writeInt64 } from '../base/bytes.ts'
import type { Uuid } from '../base/uuid.ts'
import type { RecordsSource } from './schema.ts'

/**
 * Thrown if a value cannot be encoded in the requested protocol version, or in any version (a string over
 * 32767 bytes).
 */
export class UnwritableError extends Error {
  override readonly name = 'UnwritableError'
}

/** Returns the error that generated encoders throw if a field is set but does not exist in `version`. */
export function unwritable(message: string, field: string, version: number): UnwritableError {
  return new UnwritableError(`${message}.${field} is not supported in version ${version}`)
}

/**
 * An encoded frame, as pieces to send in order. Large Buffers and other `RecordsSource` values are referenced
 * rather than copied, and must stay valid until they are sent.
 */
export interface EncodedFrame {
  readonly pieces: readonly (Buffer | RecordsSource)[]
  readonly byteLength: number
  /** The non-zero Kafka error codes in the frame, one entry per occurrence. */
  readonly errorCodes: readonly number[]
}

const NO_ERROR_CODES: readonly number[] = []

const SLAB_BYTES = 64 * 1024
const SPARE_BYTES_MIN = 512
const ZERO_COPY_BYTES_MIN = 8 * 1024
const ASCII_LOOP_MAX = 64
const STRING_BYTES_MAX = 0x7fff

const EMPTY: Buffer = Buffer.alloc(0)

/**
 * The unused tails of the shared buffers (slabs) in which Kafka frames are encoded. A new writer takes a
 * tail, and `finish` returns the unused remainder.
 */
const spareSlabs: Buffer[] = []
const SPARE_SLABS_MAX = 4

/**
 * Encodes Kafka protocol types. Small frames are slices of a shared 64 KiB slab, and any live frame keeps its
 * slab allocated, so do not retain frames after sending. The writer must not be used after `finish`.
 */
export class Writer {
  readonly #isContiguous: boolean
  readonly #pieces: (Buffer | RecordsSource)[] = []
  #sealedBytes = 0
  #buffer: Buffer
  /** The buffer position at which the current contiguous piece of the encoded frame starts. */
  #start = 0
  #position = 0
  #openTagCount = 0
  #errorCodes: number[] | null = null

  /**
   * Creates an encoder of Kafka protocol types. If `isContiguous` is true, all output is copied into a single
   * buffer, and records must be Buffers.
   */
  constructor(isContiguous = false) {
    this.#isContiguous = isContiguous
    this.#buffer = spareSlabs.pop() ?? EMPTY
  }

  /** Bytes written so far, in all pieces. */
  get byteLength(): number {
    return this.#sealedBytes + this.#position - this.#start
  }

  bool(value: boolean): void {
    this.#reserve(1)
    this.#buffer[this.#position++] = value ? 1 : 0
  }

  int8(value: number): void {
    this.#reserve(1)
    this.#buffer[this.#position++] = value
  }

  int16(value: number): void {
    this.#reserve(2)
    writeInt16(this.#buffer, this.#position, value)
    this.#position += 2
  }

  /** Writes an int16 error code. A non-zero code is also added to the frame's `errorCodes`. */
  errorCode(value: number): void {
    if (value !== 0) {
      this.#errorCodes ??= []
      this.#errorCodes.push(value)
    }
    this.int16(value)
  }

  uint16(value: number): void {
    this.int16(value)
  }

  int32(value: number): void {
    this.#reserve(4)
    writeInt32(this.#buffer, this.#position, value)
    this.#position += 4
  }

  /** Writes an int64, clamping values outside the int64 range. */
  int64(value: number): void {
    this.#reserve(8)
    writeInt64(this.#buffer, this.#position, value)
    this.#position += 8
  }

  float64(value: number): void {
    this.#reserve(8)
    this.#buffer.writeDoubleBE(value, this.#position)
    this.#position += 8
  }

  uuid(value: Uuid): void {
    this.#reserve(16)
    this.#buffer.latin1Write(value, this.#position, 16)
    this.#position += 16
  }

  /** Writes an unsigned 32-bit varint. */
  unsignedVarint(value: number): void {
    this.#reserve(5)
    this.#position = putUnsignedVarint(this.#buffer, this.#position, value)
  }

  /**
   * Writes a string or null. The generated caller has already checked that the field is nullable in this
   * version.
   */
  string(value: string | null, flexible: boolean): void {
    if (value === null) {
      if (flexible) this.unsignedVarint(0)
      else this.int16(-1)
      return
    }
    if (value.length > ASCII_LOOP_MAX || !this.#tryWriteShortAscii(value, flexible))
      this.#writeUtf8(value, flexible)
  }

  /** Writes a short ASCII string. Returns false without advancing if the string has other characters. */
  #tryWriteShortAscii(value: string, flexible: boolean): boolean {
    const length = value.length
    this.#reserve(length + 2)
    const buffer = this.#buffer
    let position = this.#position
    if (flexible) {
      buffer[position++] = length + 1
    } else {
      buffer[position++] = 0
      buffer[position++] = length
    }
    for (let index = 0; index < length; index++) {
      const code = value.charCodeAt(index)
      if (code > 0x7f) return false
      buffer[position++] = code
    }
    this.#position = position
    return true
  }

  #writeUtf8(value: string, flexible: boolean): void {
    const size = Buffer.byteLength(value)
    if (size > STRING_BYTES_MAX)
      throw new UnwritableError(`a string of ${size} bytes is too long for the Kafka protocol`)
    if (flexible) this.unsignedVarint(size + 1)
    else this.int16(size)
    this.#reserve(size)
    this.#buffer.utf8Write(value, this.#position, size)
    this.#position += size
  }

  /**
   * Writes a bytes field. A value below 8 KiB is copied; a larger value must stay valid until the frame is
   * sent.
   */
  bytes(value: Buffer | null, flexible: boolean): void {
    this.records(value, flexible)
  }

  /**
   * Writes a records field. A Buffer below 8 KiB is copied; any other value is referenced as a separate piece
   * of the frame.
   */
  records(value: RecordsSource | null, flexible: boolean): void {
    if (value === null) {
      this.arrayCount(-1, flexible)
      return
    }
    const size = value.byteLength
    this.arrayCount(size, flexible)
    const mustCopy = this.#isContiguous || this.#openTagCount > 0
    if (value instanceof Uint8Array && (mustCopy || size < ZERO_COPY_BYTES_MIN)) {
      this.raw(value)
      return
    }
    precondition(!mustCopy, 'streamed records cannot be written into a single contiguous buffer')
    if (size === 0) return
    this.#sealPiece()
    this.#pieces.push(value as Buffer | RecordsSource)
    this.#sealedBytes += size
  }

  /** Copies bytes to the output without a length prefix. */
  raw(value: Uint8Array): void {
    this.#reserve(value.length)
    this.#buffer.set(value, this.#position)
    this.#position += value.length
  }

  /** Writes the length prefix of an array or bytes field. Pass -1 for null. */
  arrayCount(count: number, flexible: boolean): void {
    if (flexible) this.unsignedVarint(count + 1)
    else this.int32(count)
  }

  int8Array(values: readonly number[]): void {
    for (const value of values) this.int8(value)
  }

  int16Array(values: readonly number[]): void {
    for (const value of values) this.int16(value)
  }

  int32Array(values: readonly number[]): void {
    for (const value of values) this.int32(value)
  }

  int64Array(values: readonly number[]): void {
    for (const value of values) this.int64(value)
  }

  stringArray(values: readonly string[], flexible: boolean): void {
    for (const value of values) this.string(value, flexible)
  }

  /** Writes the presence byte of a nullable struct. */
  present(value: boolean): void {
    this.int8(value ? 1 : -1)
  }

  /** Writes the presence marker of a nullable struct in a tagged field. */
  taggedPresent(value: boolean): void {
    this.unsignedVarint(value ? 1 : 0)
  }

  /** Begins a tagged field whose content is `size` bytes long. */
  tag(tag: number, size: number): void {
    this.unsignedVarint(tag)
    this.unsignedVarint(size)
  }

  /** Begins a tagged field of unknown size. Pass the returned position to `endTag`. */
  beginTag(tag: number): number {
    this.unsignedVarint(tag)
    this.#openTagCount++
    return this.#position - this.#start
  }

  /** Ends a tagged field by inserting its size before the content written since `beginTag`. */
  endTag(tagStart: number): void {
    this.#openTagCount--
    const size = this.#position - this.#start - tagStart
    const lengthBytes = unsignedVarintSize(size)
    this.#reserve(lengthBytes)
    const begin = this.#start + tagStart
    this.#buffer.copyWithin(begin + lengthBytes, begin, begin + size)
    putUnsignedVarint(this.#buffer, begin, size)
    this.#position += lengthBytes
  }

  /** Reserves the 4-byte size prefix that `finishFrame` fills in. Must be the first write. */
  beginFrame(): void {
    precondition(this.byteLength === 0, 'a Kafka frame must begin with its size')
    this.int32(0)
  }

  /** Fills in the size prefix reserved by `beginFrame`, and returns the frame. */
  finishFrame(): EncodedFrame {
    const frame = this.finish()
    writeInt32(frame.pieces[0] as Buffer, 0, frame.byteLength - 4)
    return frame
  }

  /** Finishes encoding and returns the output. */
  finish(): EncodedFrame {
    this.#sealPiece()
    const rest = this.#buffer.length - this.#position
    if (rest >= SPARE_BYTES_MIN && spareSlabs.length < SPARE_SLABS_MAX)
      spareSlabs.push(this.#buffer.subarray(this.#position))
    this.#buffer = EMPTY
    this.#position = 0
    this.#start = 0
    return {
      pieces: this.#pieces,
      byteLength: this.#sealedBytes,
      errorCodes: this.#errorCodes ?? NO_ERROR_CODES,
    }
  }

  #sealPiece(): void {
    const size = this.#position - this.#start
    if (size === 0) return
    this.#pieces.push(this.#buffer.subarray(this.#start, this.#position))
    this.#sealedBytes += size
    this.#start = this.#position
  }

  #reserve(size: number): void {
    if (size > this.#buffer.length - this.#position) this.#grow(size)
  }

  /** Moves the piece that is being written to a larger buffer. */
  #grow(size: number): void {
    const written = this.#position - this.#start
    const grown = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, 2 * (written + size)))
    grown.set(this.#buffer.subarray(this.#start, this.#position))
    this.#buffer = grown
    this.#start = 0
    this.#position = written
  }
}

function putUnsignedVarint(buffer: Buffer, position: number, value: number): number {
  let rest = value
  while (rest > 0x7f) {
    buffer[position++] = (rest & 0x7f) | 0x80
    rest >>>= 7
  }
  buffer[position++] = rest
  return position
}
