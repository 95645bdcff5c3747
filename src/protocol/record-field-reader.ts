/**
 * Reads the fields of already validated records, without bounds checks. Reuse one instance to avoid
 * per-record allocations. See `RecordCursor` for the record layout.
 */
export class RecordFieldReader {
  /** Position of the next byte to read. */
  position = 0
  /** End position of the current record. */
  recordEnd = 0
  /**
   * Position of the name of the most recently read header. `valueLength` is 0 for an empty value and negative
   * for null.
   */
  nameStart = 0
  nameLength = 0
  valueStart = 0
  valueLength = 0

  /**
   * Starts reading the record at `position` and advances to its key. Returns the record's size, excluding the
   * length field.
   */
  beginRecord(bytes: Buffer): number {
    const length = this.varint(bytes)
    this.recordEnd = this.position + length
    // Skip the attributes, timestamp delta and offset delta.
    this.position++
    this.#skipVarint(bytes)
    this.#skipVarint(bytes)
    return length
  }

  /** Advances past one header, and stores the position and length of its name and value. */
  readHeader(bytes: Buffer): void {
    this.nameLength = this.varint(bytes)
    this.nameStart = this.position
    this.position += this.nameLength
    this.valueLength = this.varint(bytes)
    this.valueStart = this.position
    this.position += Math.max(0, this.valueLength)
  }

  /** Reads a zigzag varint, such as a header count or the length of a key or value. */
  varint(bytes: Buffer): number {
    let value = 0
    for (let shift = 0; ; shift += 7) {
      const byte = bytes[this.position++]!
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) return (value >>> 1) ^ -(value & 1)
    }
  }

  #skipVarint(bytes: Buffer): void {
    while (bytes[this.position++]! >= 0x80);
  }
}

/** Returns whether the `length` bytes at `start` spell the ASCII header name `name`. Does not allocate. */
export function nameEquals(name: string, bytes: Buffer, start: number, length: number): boolean {
  if (length !== name.length) return false
  for (let index = 0; index < length; index++)
    if (bytes[start + index] !== name.charCodeAt(index)) return false
  return true
}
