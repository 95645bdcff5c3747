import { readInt16, readInt32, readInt64 } from '../base/bytes.ts'
import { seededKey } from '../base/seeded-key.ts'
import type { Uuid } from '../base/uuid.ts'

/** Thrown if received bytes violate the Kafka protocol. The connection cannot be used afterwards. */
export class MalformedError extends Error {
  override readonly name = 'MalformedError'
}

/** The default value of bytes fields. Safe to share because it is empty. */
export const EMPTY_BYTES: Buffer = Buffer.alloc(0)

const STRING_BYTES_MAX = 0x7fff
/**
 * V8 hashes a string of over 16,383 characters by its length alone, so filling a set with such strings takes
 * quadratic time. The margin covers keys that add a prefix to a string.
 */
const LONG_STRING_BYTES = 16_000
/**
 * V8 hashes integers without a seed, so a client can choose thousands that collide in a set. Below this value, at most
 * about 500 can share a bucket.
 */
const LARGE_ID_MIN = 2 ** 17
/** The limits of `Reader.limit`. */
const LONG_STRINGS_MAX = 64
const LARGE_IDS_MAX = 256
const TAGS_MAX = 128
const UNBOUNDED_ELEMENTS = 2 ** 30 - 1

/**
 * Decodes Kafka protocol types from one frame. Bytes and records are returned as slices, valid as long as the
 * frame is. Every method throws MalformedError rather than read past `end`. `flexible` selects the compact
 * length encoding of KIP-482.
 */
export class Reader {
  readonly buffer: Buffer
  readonly end: number
  /** The position of the next byte to read. */
  position: number
  /** Remaining budget of array elements. It bounds the memory that the decoded message can use. */
  elementsLeft = UNBOUNDED_ELEMENTS
  /** Remaining budget of strings of over 16,000 bytes. It bounds the time that deduplication takes. */
  longStringsLeft = UNBOUNDED_ELEMENTS
  #isLimited = false
  #largeIds: Set<number> | null = null

  constructor(buffer: Buffer, position = 0, end: number = buffer.length) {
    this.buffer = buffer
    this.position = position
    this.end = end
  }

  /** Limits array elements, long strings and large IDs. Call it before you decode bytes from outside the cluster. */
  limit(elementsMax: number, longStringsMax = LONG_STRINGS_MAX): this {
    this.elementsLeft = elementsMax
    this.longStringsLeft = longStringsMax
    this.#isLimited = true
    return this
  }

  get bytesLeft(): number {
    return this.end - this.position
  }

  bool(): boolean {
    return this.buffer[this.#advance(1)] !== 0
  }

  int8(): number {
    return (this.buffer[this.#advance(1)]! << 24) >> 24
  }

  int16(): number {
    return readInt16(this.buffer, this.#advance(2))
  }

  uint16(): number {
    return readInt16(this.buffer, this.#advance(2)) & 0xffff
  }

  int32(): number {
    return readInt32(this.buffer, this.#advance(4))
  }

  /** Reads an int32 that may become the key of a map, such as a partition number or a broker ID. */
  id(): number {
    const id = this.int32()
    if ((id >= -1 && id < LARGE_ID_MIN) || !this.#isLimited) return id
    this.#largeIds ??= new Set()
    if (this.#largeIds.add(seededKey(id)).size <= LARGE_IDS_MAX) return id
    throw new MalformedError(`too many partition numbers or broker IDs outside 0 to ${LARGE_ID_MIN - 1}`)
  }

  /** Reads an int64. The result is exact within ±2^53, and the nearest double otherwise. */
  int64(): number {
    return readInt64(this.buffer, this.#advance(8))
  }

  float64(): number {
    return this.buffer.readDoubleBE(this.#advance(8))
  }

  uuid(): Uuid {
    const position = this.#advance(16)
    return this.buffer.latin1Slice(position, position + 16) as Uuid
  }

  /** Reads an unsigned 32-bit varint of at most 5 bytes. */
  unsignedVarint(): number {
    const first = this.buffer[this.#advance(1)]!
    if (first < 0x80) return first
    let value = first & 0x7f
    for (let shift = 7; shift < 28; shift += 7) {
      const byte = this.buffer[this.#advance(1)]!
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
    const last = this.buffer[this.#advance(1)]!
    if (last > 0x0f) throw new MalformedError('varint is longer than 32 bits')
    return (value | (last << 28)) >>> 0
  }

  string(flexible: boolean): string {
    const text = this.nullableString(flexible)
    if (text === null) throw new MalformedError('a non-nullable string is null')
    return text
  }

  nullableString(flexible: boolean): string | null {
    const length = flexible ? this.unsignedVarint() - 1 : this.int16()
    if (length < 0) {
      if (length === -1) return null
      throw new MalformedError(`invalid string length ${length}`)
    }
    if (length > STRING_BYTES_MAX) throw new MalformedError(`invalid string length ${length}`)
    if (length > LONG_STRING_BYTES && --this.longStringsLeft < 0)
      throw new MalformedError(`too many strings of over ${LONG_STRING_BYTES} bytes: split the request`)
    if (length === 0) return ''
    const position = this.#advance(length)
    const text = this.buffer.utf8Slice(position, position + length)
    // An invalid byte decodes to U+FFFD, which takes three. A coordinator could not store such a string.
    if (3 * length > STRING_BYTES_MAX && Buffer.byteLength(text) > STRING_BYTES_MAX)
      throw new MalformedError(`a string of ${length} bytes is not valid UTF-8`)
    return text
  }

  /** Reads a bytes field as a slice of the frame, without copying. */
  bytes(flexible: boolean): Buffer {
    const slice = this.nullableBytes(flexible)
    if (slice === null) throw new MalformedError('a non-nullable bytes field is null')
    return slice
  }

  /** Reads a nullable bytes field as a slice of the frame, without copying. */
  nullableBytes(flexible: boolean): Buffer | null {
    const length = flexible ? this.unsignedVarint() - 1 : this.int32()
    if (length < 0) {
      if (length === -1) return null
      throw new MalformedError(`invalid bytes field length ${length}`)
    }
    const position = this.#advance(length)
    return this.buffer.subarray(position, position + length)
  }

  /**
   * Reads an array length.
   * @throws MalformedError if the remaining bytes cannot hold that many elements of `elementBytesMin` bytes
   */
  arrayCount(flexible: boolean, elementBytesMin: number): number {
    const count = this.nullableArrayCount(flexible, elementBytesMin)
    if (count < 0) throw new MalformedError('a non-nullable array is null')
    return count
  }

  /** Reads an array length like `arrayCount`, but returns -1 for a null array. */
  nullableArrayCount(flexible: boolean, elementBytesMin: number): number {
    const count = flexible ? this.unsignedVarint() - 1 : this.int32()
    if (count < -1 || count * elementBytesMin > this.end - this.position) {
      throw new MalformedError(
        `an array of ${count} elements cannot fit in the remaining ${this.bytesLeft} bytes`,
      )
    }
    if (count > 0) this.#chargeElements(count)
    return count
  }

  int8Array(count: number): number[] {
    const values: number[] = []
    for (let index = 0; index < count; index++) values.push(this.int8())
    return values
  }

  int16Array(count: number): number[] {
    const values: number[] = []
    for (let index = 0; index < count; index++) values.push(this.int16())
    return values
  }

  int32Array(count: number): number[] {
    const values: number[] = []
    for (let index = 0; index < count; index++) values.push(this.id())
    return values
  }

  int64Array(count: number): number[] {
    const values: number[] = []
    for (let index = 0; index < count; index++) values.push(this.int64())
    return values
  }

  stringArray(count: number, flexible: boolean): string[] {
    const values: string[] = []
    for (let index = 0; index < count; index++) values.push(this.string(flexible))
    return values
  }

  /** Reads the presence byte of a nullable struct. Returns false if the struct is null. */
  present(): boolean {
    return this.int8() >= 0
  }

  /**
   * Reads the presence marker of a nullable struct in a tagged field. Returns false if the struct is null.
   */
  taggedPresent(): boolean {
    return this.unsignedVarint() > 0
  }

  /** Reads the number of tagged fields that follow. */
  tagCount(): number {
    const count = this.unsignedVarint()
    if (count > TAGS_MAX) throw new MalformedError(`too many tagged fields: ${count}`)
    return count
  }

  /** Reads the size that follows a tag number, and returns the tagged field's end position. */
  tagEnd(): number {
    const size = this.unsignedVarint()
    if (size > this.end - this.position)
      throw new MalformedError(`a tagged field of ${size} bytes extends past the end of the message`)
    return this.position + size
  }

  /** Checks that decoding a tagged field consumed exactly its declared size. */
  leaveTag(end: number): void {
    if (this.position !== end) throw new MalformedError('a tagged field does not match its declared length')
  }

  /** Skips an entire section of tagged fields. */
  skipTags(): void {
    for (let count = this.tagCount(); count > 0; count--) {
      this.unsignedVarint()
      this.position = this.tagEnd()
    }
  }

  #chargeElements(count: number): void {
    if (count > this.elementsLeft)
      throw new MalformedError(`${count} more array elements would exceed the limit per request`)
    this.elementsLeft -= count
  }

  #advance(size: number): number {
    const position = this.position
    if (size > this.end - position)
      throw new MalformedError(
        `the message is truncated: needed ${size} bytes, but only ${this.bytesLeft} remain`,
      )
    this.position = position + size
    return position
  }
}
