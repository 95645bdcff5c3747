/** A decoded protobuf field. `value` is a number for a varint, or the bytes of a string or nested message. */
interface ProtobufField {
  readonly number: number
  readonly value: number | Buffer
}

const VARINT = 0
const FIXED_64 = 1
const DELIMITED = 2
const FIXED_32 = 5
const VARINT_BYTES_MAX = 10

/**
 * Decodes the fields of a protobuf message in wire order, without copying. Skips fixed-size fields. Numbers
 * are exact up to 2^53. Returns null if the message is malformed or has more than `fieldsMax` fields.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function decodeProtobuf(message: Buffer, fieldsMax: number): readonly ProtobufField[] | null {
  const fields: ProtobufField[] = []
  const reader = new VarintReader(message)
  while (reader.position < message.length) {
    const tag = reader.next()
    if (tag === null || tag < 8 || tag >= 2 ** 32 || fields.length === fieldsMax) return null
    const number = Math.floor(tag / 8)
    const wireType = tag % 8
    if (wireType === FIXED_64 || wireType === FIXED_32) reader.position += wireType === FIXED_64 ? 8 : 4
    else {
      const value = wireType === VARINT || wireType === DELIMITED ? reader.next() : null
      if (value === null) return null
      if (wireType === VARINT) fields.push({ number, value })
      else {
        const end = reader.position + value
        if (end > message.length) return null
        fields.push({ number, value: message.subarray(reader.position, end) })
        reader.position = end
      }
    }
  }
  return reader.position === message.length ? fields : null
}

/**
 * Reads base-128 varints: seven bits per byte, least significant first, with the top bit as the continuation
 * flag.
 */
class VarintReader {
  readonly #bytes: Buffer
  position = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  /** Reads the next varint, or returns null if it is truncated or too long. */
  next(): number | null {
    let value = 0
    for (let index = 0; index < VARINT_BYTES_MAX; index++) {
      const byte = this.#bytes[this.position]
      if (byte === undefined) return null
      this.position++
      value += (byte & 0x7f) * 2 ** (7 * index)
      if (byte < 0x80) return value
    }
    return null
  }
}

/**
 * Encodes (field number, value) pairs as a protobuf message. Numeric values must be non-negative integers.
 */
export function encodeProtobuf(
  fields: readonly (readonly [number: number, value: number | string | Buffer])[],
): Buffer {
  const parts: Uint8Array[] = []
  for (const [number, value] of fields) {
    if (typeof value === 'number') parts.push(encodeVarints(number * 8 + VARINT, value))
    else {
      const bytes = typeof value === 'string' ? Buffer.from(value) : value
      parts.push(encodeVarints(number * 8 + DELIMITED, bytes.length), bytes)
    }
  }
  return Buffer.concat(parts)
}

function encodeVarints(...values: readonly number[]): Uint8Array {
  const bytes: number[] = []
  for (let value of values) {
    for (; value >= 0x80; value = Math.floor(value / 0x80)) bytes.push((value % 0x80) | 0x80)
    bytes.push(value)
  }
  return Uint8Array.from(bytes)
}
