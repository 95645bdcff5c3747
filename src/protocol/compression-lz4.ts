import { corruptDataError, outputTooLargeError } from './compression-error.ts'
import {
  type BlockFunction,
  encodedBytesMax,
  loadBlockDecoder,
  loadBlockEncoder,
} from './compression-lz4-block.ts'
import { xxhash32 } from './compression-xxhash32.ts'
import type { DecompressionScratch } from './decompression-buffer.ts'

/**
 * The LZ4 frame format (github.com/lz4/lz4, lz4_Frame_format.md 1.6), little-endian:
 *
 *   magic 0x184D2204 · flags · block size · [content size uint64] · [dictionary id] · header checksum ·
 *   blocks: length uint32 (top bit: stored), bytes, [checksum] · 0 · [content checksum]
 *
 * The decoder supports independent and linked blocks, optional checksums and content size, skippable frames
 * and concatenated frames. It does not support dictionaries. `decompressProducedLz4` accepts only a subset.
 * The encoder writes independent blocks of 64 KiB.
 */

const FRAME_MAGIC = 0x184d2204
const SKIPPABLE_MAGIC = 0x184d2a50
const VERSION_FLAGS = 0x40
const INDEPENDENT_FLAG = 0x20
const BLOCK_CHECKSUM_FLAG = 0x10
const CONTENT_SIZE_FLAG = 0x08
const CONTENT_CHECKSUM_FLAG = 0x04
const RESERVED_FLAG = 0x02
const DICTIONARY_FLAG = 0x01
const BLOCK_64_KIB = 0x40
const STORED_BIT = 0x80000000
const BLOCK_BYTES = 64 * 1024
const WRITTEN_HEADER_BYTES = 7
/** Maximum LZ4 compression ratio: each byte of a length field adds at most 255 output bytes. */
const EXPANSION_MAX = 255
/**
 * The minimum number of bytes that the LZ4 decoder copies with a native call. Shorter runs are copied in a
 * byte loop.
 */
const COPY_BYTES_MIN = 24

let encodeBlock: BlockFunction | undefined
let decodeIndependentBlock: BlockFunction | undefined

/**
 * Compresses `data` into one LZ4 frame of independent blocks, the form that Kafka clients can read.
 * @throws DecompressionError if no LZ4 implementation is available
 */
export function compressLz4(data: Buffer): Buffer {
  encodeBlock ??= loadBlockEncoder()
  const blockCount = Math.ceil(data.length / BLOCK_BYTES)
  const output = Buffer.allocUnsafe(WRITTEN_HEADER_BYTES + blockCount * 4 + data.length + 4)
  const scratch = Buffer.allocUnsafe(encodedBytesMax(Math.min(BLOCK_BYTES, data.length)))
  output.writeUInt32LE(FRAME_MAGIC, 0)
  output[4] = VERSION_FLAGS | INDEPENDENT_FLAG
  output[5] = BLOCK_64_KIB
  output[6] = headerChecksum(output, 4, 6)
  let outputPosition = WRITTEN_HEADER_BYTES
  for (let position = 0; position < data.length; position += BLOCK_BYTES) {
    const block = data.subarray(position, position + BLOCK_BYTES)
    const bytes = encodeBlock(block, scratch)
    const isStored = bytes <= 0 || bytes >= block.length
    output.writeUInt32LE(isStored ? (STORED_BIT | block.length) >>> 0 : bytes, outputPosition)
    outputPosition += 4
    outputPosition += isStored
      ? block.copy(output, outputPosition)
      : scratch.copy(output, outputPosition, 0, bytes)
  }
  output.writeUInt32LE(0, outputPosition)
  return output.subarray(0, outputPosition + 4)
}

export function decompressLz4(data: Buffer, bytesMax: number): Buffer {
  return new FrameDecoder(data, bytesMax, null).decode()
}

/**
 * Decompresses LZ4 data from a producer, and rejects what Kafka clients cannot read: multiple frames,
 * skippable frames and linked blocks. The result is valid only until `scratch` is reused.
 */
export function decompressProducedLz4(data: Buffer, bytesMax: number, scratch: DecompressionScratch): Buffer {
  if (data.length < 5 || data.readUInt32LE(0) !== FRAME_MAGIC)
    throw corruptDataError('lz4: the data does not start with an LZ4 frame')
  if ((data[4]! & INDEPENDENT_FLAG) === 0)
    throw corruptDataError(
      'lz4: the frame uses linked blocks, which Kafka clients cannot read; use independent blocks',
    )
  const decoder = new FrameDecoder(data, bytesMax, scratch)
  const uncompressed = decoder.decode()
  if (decoder.frameCount > 1)
    throw corruptDataError('lz4: the batch has more than one frame, which Kafka clients cannot read')
  return uncompressed
}

/**
 * Returns an upper bound on a frame's decompressed size, computed from its block lengths. Does not throw on
 * corrupt data.
 */
export function lz4BytesBound(data: Buffer): number {
  if (data.length < WRITTEN_HEADER_BYTES) return 0
  const flags = data[4]!
  const blockBytesMax = 1 << (8 + 2 * Math.max(4, (data[5]! >> 4) & 7))
  const trailerBytes = (flags & BLOCK_CHECKSUM_FLAG) === 0 ? 0 : 4
  let position = WRITTEN_HEADER_BYTES + ((flags & CONTENT_SIZE_FLAG) === 0 ? 0 : 8)
  let bytes = 0
  while (position + 4 <= data.length) {
    const header = data.readUInt32LE(position)
    if (header === 0) break
    const length = header & 0x7fffffff
    bytes += header >= STORED_BIT ? length : Math.min(blockBytesMax, length * EXPANSION_MAX)
    position += 4 + length + trailerBytes
  }
  return bytes
}

function headerChecksum(buffer: Buffer, start: number, end: number): number {
  return (xxhash32(buffer, start, end) >>> 8) & 0xff
}

/**
 * Decodes LZ4 frames. The output buffer grows with the actual data, never from the untrusted size in a
 * header.
 */
class FrameDecoder {
  readonly #data: Buffer
  readonly #bytesMax: number
  /** Reusable memory for the output, or null to allocate a new buffer. */
  readonly #scratch: DecompressionScratch | null
  #position = 0
  #output: Buffer
  #outputBytes = 0
  /** Number of frames read, including skippable frames. */
  frameCount = 0

  constructor(data: Buffer, bytesMax: number, scratch: DecompressionScratch | null) {
    this.#data = data
    this.#bytesMax = bytesMax
    this.#scratch = scratch
    const bytes = Math.min(bytesMax, Math.max(1024, data.length * 4))
    this.#output = scratch === null ? Buffer.allocUnsafe(bytes) : scratch.allocate(bytes)
  }

  decode(): Buffer {
    if (this.#data.length < 4) throw corruptDataError('lz4: the data does not start with an LZ4 frame')
    while (this.#position < this.#data.length) {
      const magic = this.#readUint32()
      this.frameCount++
      if (magic === FRAME_MAGIC) this.#decodeFrame()
      else if ((magic & 0xfffffff0) === SKIPPABLE_MAGIC) this.#skip(this.#readUint32())
      else throw corruptDataError('lz4: the data does not start with an LZ4 frame')
    }
    return this.#output.subarray(0, this.#outputBytes)
  }

  #decodeFrame(): void {
    const start = this.#position
    this.#skip(2)
    const flags = this.#data[start]!
    const blockCode = (this.#data[start + 1]! >> 4) & 7
    if ((flags & 0xc0) !== VERSION_FLAGS || (flags & RESERVED_FLAG) !== 0)
      throw corruptDataError('lz4: unsupported frame version')
    if ((flags & DICTIONARY_FLAG) !== 0)
      throw corruptDataError('lz4: frames that need a dictionary are not supported')
    if (blockCode < 4) throw corruptDataError('lz4: invalid block size in the frame header')
    const contentBytes = (flags & CONTENT_SIZE_FLAG) !== 0 ? this.#readContentSize() : -1
    const checksum = headerChecksum(this.#data, start, this.#position)
    this.#skip(1)
    if (this.#data[this.#position - 1] !== checksum) throw corruptDataError('lz4: bad header checksum')
    const outputStart = this.#outputBytes
    this.#decodeBlocks(flags, 1 << (8 + 2 * blockCode))
    if (contentBytes >= 0 && this.#outputBytes - outputStart !== contentBytes)
      throw corruptDataError('lz4: the decompressed size differs from the size in the frame header')
    if ((flags & CONTENT_CHECKSUM_FLAG) === 0) return
    if (this.#readUint32() !== xxhash32(this.#output, outputStart, this.#outputBytes))
      throw corruptDataError('lz4: bad content checksum')
  }

  #decodeBlocks(flags: number, blockBytesMax: number): void {
    const isLinked = (flags & INDEPENDENT_FLAG) === 0
    const frameStart = this.#outputBytes
    for (;;) {
      const header = this.#readUint32()
      if (header === 0) return
      const length = header & 0x7fffffff
      const start = this.#position
      if (length > blockBytesMax)
        throw corruptDataError('lz4: a block is larger than the maximum in the frame header')
      this.#skip(length)
      if ((header & STORED_BIT) !== 0) this.#copyStoredBlock(start, length)
      else this.#decompressBlock(start, length, blockBytesMax, isLinked ? frameStart : this.#outputBytes)
      if ((flags & BLOCK_CHECKSUM_FLAG) === 0) continue
      if (this.#readUint32() !== xxhash32(this.#data, start, start + length))
        throw corruptDataError('lz4: bad block checksum')
    }
  }

  #copyStoredBlock(start: number, length: number): void {
    this.#ensureCapacity(length)
    if (length > this.#output.length - this.#outputBytes) throw outputTooLargeError(this.#bytesMax)
    this.#outputBytes += this.#data.copy(this.#output, this.#outputBytes, start, start + length)
  }

  #decompressBlock(start: number, length: number, blockBytesMax: number, historyStart: number): void {
    const decodedBytesMax = Math.min(blockBytesMax, length * EXPANSION_MAX)
    this.#ensureCapacity(decodedBytesMax)
    const capacity = Math.min(decodedBytesMax, this.#output.length - this.#outputBytes)
    let bytes: number
    if (historyStart === this.#outputBytes) {
      decodeIndependentBlock ??= loadBlockDecoder()
      const target = this.#output.subarray(this.#outputBytes, this.#outputBytes + capacity)
      bytes = decodeIndependentBlock(this.#data.subarray(start, start + length), target)
    } else {
      bytes = decodeBlock(
        this.#data,
        start,
        start + length,
        this.#output,
        this.#outputBytes,
        capacity,
        historyStart,
      )
    }
    if (bytes < 0) {
      if (capacity < decodedBytesMax) throw outputTooLargeError(this.#bytesMax)
      throw corruptDataError('lz4: a block is corrupt')
    }
    this.#outputBytes += bytes
  }

  /** Grows the output buffer by doubling, up to the size limit. */
  #ensureCapacity(bytes: number): void {
    const needed = this.#outputBytes + bytes
    if (needed <= this.#output.length || this.#output.length === this.#bytesMax) return
    const capacity = Math.min(this.#bytesMax, Math.max(needed, this.#output.length * 2))
    const grown = this.#scratch === null ? Buffer.allocUnsafe(capacity) : this.#scratch.allocate(capacity)
    this.#output.copy(grown, 0, 0, this.#outputBytes)
    this.#output = grown
  }

  #readContentSize(): number {
    const low = this.#readUint32()
    const bytes = this.#readUint32() * 4294967296 + low
    if (bytes > this.#bytesMax) throw outputTooLargeError(this.#bytesMax)
    return bytes
  }

  #readUint32(): number {
    this.#skip(4)
    return this.#data.readUInt32LE(this.#position - 4)
  }

  #skip(bytes: number): void {
    if (bytes > this.#data.length - this.#position) throw corruptDataError('lz4: the frame is truncated')
    this.#position += bytes
  }
}

/**
 * Decodes the LZ4 block `input[start, end)` into `output` at `outputStart`. Matches may reach back to
 * `historyStart`. Returns the number of bytes written, or -1 if the block is invalid or exceeds `capacity`.
 * Used for linked blocks, whose matches refer to earlier blocks that the native decoders do not see.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function decodeBlock(
  input: Buffer,
  start: number,
  end: number,
  output: Buffer,
  outputStart: number,
  capacity: number,
  historyStart: number,
): number {
  const outputEnd = outputStart + capacity
  let from = start
  let to = outputStart
  while (from < end) {
    const token = input[from++]!
    let literals = token >> 4
    if (literals === 15) {
      let lengthByte: number
      do {
        if (from >= end) return -1
        lengthByte = input[from++]!
        literals += lengthByte
      } while (lengthByte === 255)
    }
    if (literals > end - from || literals > outputEnd - to) return -1
    if (literals < COPY_BYTES_MIN)
      for (let count = literals; count > 0; count--) output[to++] = input[from++]!
    else {
      input.copy(output, to, from, from + literals)
      from += literals
      to += literals
    }
    if (from === end) return to - outputStart
    if (end - from < 2) return -1
    const distance = input[from]! | (input[from + 1]! << 8)
    from += 2
    let length = token & 15
    if (length === 15) {
      let lengthByte: number
      do {
        if (from >= end) return -1
        lengthByte = input[from++]!
        length += lengthByte
      } while (lengthByte === 255)
    }
    length += 4
    let match = to - distance
    if (distance === 0 || match < historyStart || length > outputEnd - to) return -1
    if (length >= COPY_BYTES_MIN && distance >= length) {
      output.copyWithin(to, match, match + length)
      to += length
    } else for (let count = length; count > 0; count--) output[to++] = output[match++]!
  }
  // A valid block ends with literals, so only an empty or truncated block gets here.
  return -1
}
