import { createRequire } from 'node:module'
import { readInt32, writeInt32 } from '../base/bytes.ts'
import { corruptDataError, DecompressionError, outputTooLargeError } from './compression-error.ts'
import type { DecompressionScratch } from './decompression-buffer.ts'

/**
 * Kafka batches use Snappy in two forms: one raw block (librdkafka and most other clients), or the big-endian
 * framing of xerial's snappy-java (the Java clients):
 *
 *   0x82 'SNAPPY' 0x00 · version int32 · min compatible version int32 · repeated: length int32, raw block
 *
 * The encoder writes the framing with both versions set to 1 (D11). The decoder accepts both forms and
 * ignores the versions.
 */

const MAGIC = Buffer.from([0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00])
const HEADER_BYTES = 16
const VERSION = 1
/** The block size that snappy-java uses. */
const BLOCK_BYTES = 32 * 1024
/** Maximum Snappy compression ratio: a 3-byte copy element produces at most 64 bytes. */
const EXPANSION_MAX = 22

/**
 * Options that make the native Snappy addon copy its output, which is two to five times cheaper than
 * transferring ownership of its memory.
 */
const COPY_OUTPUT_OPTIONS = { asBuffer: true, copyOutputData: true } as const

interface SnappyAddon {
  compressSync(input: Buffer, options: { copyOutputData: true }): Buffer
  uncompressSync(input: Buffer, options: { asBuffer: true; copyOutputData: true }): Buffer
}

const require = createRequire(import.meta.url)
let addon: SnappyAddon | null = null

function loadAddon(): SnappyAddon {
  if (addon !== null) return addon
  try {
    addon = require('snappy') as SnappyAddon
    return addon
  } catch (error) {
    throw new DecompressionError('unavailable', `snappy: ${(error as Error).message}`)
  }
}

/** Compresses `data` with Snappy in xerial's framing, with big-endian version fields (D11). */
export function compressSnappy(data: Buffer): Buffer {
  const snappy = loadAddon()
  const blocks: Buffer[] = []
  let bytes = HEADER_BYTES
  for (let position = 0; position < data.length; position += BLOCK_BYTES) {
    const block = snappy.compressSync(data.subarray(position, position + BLOCK_BYTES), COPY_OUTPUT_OPTIONS)
    blocks.push(block)
    bytes += 4 + block.length
  }
  const framed = Buffer.allocUnsafe(bytes)
  framed.set(MAGIC, 0)
  writeInt32(framed, 8, VERSION)
  writeInt32(framed, 12, VERSION)
  let outputPosition = HEADER_BYTES
  for (const block of blocks) {
    writeInt32(framed, outputPosition, block.length)
    framed.set(block, outputPosition + 4)
    outputPosition += 4 + block.length
  }
  return framed
}

/**
 * Decompresses xerial-framed Snappy or a raw block. Framed data is written to `scratch` if provided, and is
 * then valid only until `scratch` is reused.
 * @throws DecompressionError
 */
export function decompressSnappy(
  data: Buffer,
  bytesMax: number,
  scratch: DecompressionScratch | null = null,
): Buffer {
  if (!hasMagic(data, 0)) {
    readDeclaredSize(data, 0, data.length, bytesMax)
    return uncompress(data)
  }
  const total = measureFrames(data, bytesMax)
  const output = scratch === null ? Buffer.allocUnsafe(total) : scratch.allocate(total)
  let outputPosition = 0
  let position = HEADER_BYTES
  while (position < data.length) {
    if (hasMagic(data, position)) {
      position += HEADER_BYTES
      continue
    }
    const end = position + 4 + readInt32(data, position)
    const block = uncompress(data.subarray(position + 4, end))
    if (block.length > total - outputPosition)
      throw corruptDataError('snappy: a block is longer than its declared length')
    output.set(block, outputPosition)
    outputPosition += block.length
    position = end
  }
  if (outputPosition !== total) throw corruptDataError('snappy: a block is shorter than its declared length')
  return output
}

/** Returns the total decompressed size that the Snappy blocks declare, or 0 if their headers are corrupt. */
export function snappyBytesBound(data: Buffer): number {
  try {
    return hasMagic(data, 0)
      ? measureFrames(data, Number.MAX_SAFE_INTEGER)
      : readDeclaredSize(data, 0, data.length, Number.MAX_SAFE_INTEGER)
  } catch (error) {
    if (error instanceof DecompressionError) return 0
    throw error
  }
}

/**
 * Validates the block boundaries of xerial-framed data, and returns the total decompressed size that the
 * blocks declare.
 */
function measureFrames(data: Buffer, bytesMax: number): number {
  if (data.length < HEADER_BYTES) throw corruptDataError('snappy: the frame header is truncated')
  let total = 0
  let position = HEADER_BYTES
  while (position < data.length) {
    // Streams may be concatenated, each with its own header.
    if (hasMagic(data, position)) {
      position += HEADER_BYTES
      continue
    }
    if (data.length - position < 4) throw corruptDataError('snappy: a block length is truncated')
    const length = readInt32(data, position)
    position += 4
    if (length < 1 || length > data.length - position)
      throw corruptDataError('snappy: a block extends past the end of the frame')
    total += readDeclaredSize(data, position, position + length, bytesMax)
    if (total > bytesMax) throw outputTooLargeError(bytesMax)
    position += length
  }
  if (position !== data.length) throw corruptDataError('snappy: the last frame header is truncated')
  return total
}

/**
 * Returns the decompressed size that a raw Snappy block declares.
 * @throws DecompressionError if the size is impossible or exceeds `bytesMax`
 */
function readDeclaredSize(data: Buffer, position: number, end: number, bytesMax: number): number {
  let bytes = 0
  let cursor = position
  for (let scale = 1; ; scale *= 128) {
    if (cursor >= end || cursor - position >= 5)
      throw corruptDataError('snappy: a block has no valid length prefix')
    const byte = data[cursor++]!
    bytes += (byte & 0x7f) * scale
    if (byte < 0x80) break
  }
  if (bytes > (end - cursor) * EXPANSION_MAX)
    throw corruptDataError('snappy: a block declares an impossible uncompressed length')
  if (bytes > bytesMax) throw outputTooLargeError(bytesMax)
  return bytes
}

function hasMagic(data: Buffer, position: number): boolean {
  return (
    data.length - position >= MAGIC.length &&
    data.compare(MAGIC, 0, MAGIC.length, position, position + MAGIC.length) === 0
  )
}

function uncompress(block: Buffer): Buffer {
  const snappy = loadAddon()
  try {
    return snappy.uncompressSync(block, COPY_OUTPUT_OPTIONS)
  } catch (error) {
    throw corruptDataError(`snappy: ${(error as Error).message}`)
  }
}
