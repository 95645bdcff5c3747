import * as zlib from 'node:zlib'
import { sumBy } from '../base/collections.ts'
import { corruptDataError, DecompressionError, outputTooLargeError } from './compression-error.ts'
import {
  type NativeZstdDecoder,
  nativeZstdDecoder,
  ZSTD_DST_SIZE_TOO_SMALL,
} from './compression-zstd-native.ts'
import type { DecompressionScratch } from './decompression-buffer.ts'

/**
 * Zstandard (RFC 8878). Uses node:zlib if it supports zstd (Node 22.15, 23.8), otherwise a WebAssembly module
 * that is loaded once. Decompression prefers the native zstd library if available.
 *
 * Frame and block headers are parsed before decoding, which bounds the output without trusting the declared
 * size. Windows of up to 128 MiB are accepted, as in the zstd tools and Kafka. A single-segment frame uses
 * its content as the window, so the output limit bounds it. A large window is clamped to the possible output
 * size, so that the decoder allocates no unused memory.
 */

const WINDOW_BYTES_MAX = 128 * 1024 * 1024
/**
 * The largest declared zstd window size that is never reduced before decoding. RFC 8878 recommends that every
 * decoder support it.
 */
const UNCLAMPED_WINDOW_BYTES_MAX = 8 * 1024 * 1024
/** `ZSTD_c_compressionLevel` in zstd.h. */
const LEVEL_PARAMETER = 100
const FRAME_MAGIC = 0xfd2fb528
const SKIPPABLE_MAGIC = 0x184d2a50
const BLOCK_BYTES_MAX = 128 * 1024
const BLOCK_RLE = 1
const BLOCK_COMPRESSED = 2
const BLOCK_RESERVED = 3

interface ZstdCodec {
  /** Compresses `data` at the zstd compression `level`. Default: 3. */
  compress(data: Buffer, level?: number): Buffer
  /**
   * Decompresses the single frame in `bytes`, whose parsed headers are `frame`. May write the result to
   * `scratch`. May throw any type of error on corrupt data.
   */
  decompress(bytes: Buffer, frame: ZstdFrame, bytesMax: number, scratch: DecompressionScratch | null): Buffer
}

let codec: ZstdCodec | null = builtInCodec()
let loading: Promise<void> | null = null

/**
 * Loads the WebAssembly codec if Node has no built-in zstd. Never rejects: if loading fails, later use of the
 * codec throws.
 */
export function loadZstd(): Promise<void> {
  if (codec !== null) return Promise.resolve()
  loading ??= loadWasmCodec().then(
    (loaded) => {
      codec = loaded
    },
    () => {
      loading = null
    },
  )
  return loading
}

export function isZstdLoaded(): boolean {
  return codec !== null
}

export function compressZstd(data: Buffer, level?: number): Buffer {
  return requireCodec().compress(data, level)
}

/**
 * Decompresses zstd data. The result may be stored in `scratch`, and is then valid only until `scratch` is
 * reused.
 * @throws DecompressionError
 */
export function decompressZstd(
  data: Buffer,
  bytesMax: number,
  scratch: DecompressionScratch | null = null,
): Buffer {
  const native = nativeZstdDecoder()
  const decoder = native === null ? requireCodec() : wrapNativeDecoder(native)
  return decompressZstdFrames(decoder, data, bytesMax, scratch)
}

/**
 * Decompresses concatenated zstd frames with `decoder`.
 * @throws DecompressionError
 */
export function decompressZstdFrames(
  decoder: Pick<ZstdCodec, 'decompress'>,
  data: Buffer,
  bytesMax: number,
  scratch: DecompressionScratch | null = null,
): Buffer {
  const frames = parseFrames(data, bytesMax)
  const outputs: Buffer[] = []
  let bytesLeft = bytesMax
  for (const frame of frames) {
    const bytes = clampWindow(data, frame, bytesLeft)
    const output = decompressFrame(decoder, bytes, frame, bytesLeft, frames.length === 1 ? scratch : null)
    if (output.length > bytesLeft) throw outputTooLargeError(bytesMax)
    bytesLeft -= output.length
    outputs.push(output)
  }
  return outputs.length === 1 ? outputs[0]! : concatBuffers(outputs, bytesMax - bytesLeft)
}

function concatBuffers(parts: readonly Buffer[], byteLength: number): Buffer {
  const result = Buffer.allocUnsafe(byteLength)
  let cursor = 0
  for (const part of parts) cursor += part.copy(result, cursor)
  return result
}

/**
 * Returns the frame's bytes, or a copy with a smaller declared window if the window exceeds the possible or
 * permitted output. This is safe because no match reaches back further than the output, and the window never
 * drops below the maximum block size.
 */
function clampWindow(data: Buffer, frame: ZstdFrame, bytesMax: number): Buffer {
  const bytes = data.subarray(frame.position, frame.end)
  const needed = Math.max(BLOCK_BYTES_MAX, Math.min(frame.bytesBound, bytesMax + 1))
  if (frame.windowBytes <= UNCLAMPED_WINDOW_BYTES_MAX || frame.isSingleSegment || needed >= frame.windowBytes)
    return bytes
  const copy = Buffer.from(bytes)
  copy[5] = (Math.ceil(Math.log2(needed)) - 10) << 3
  return copy
}

function decompressFrame(
  decoder: Pick<ZstdCodec, 'decompress'>,
  bytes: Buffer,
  frame: ZstdFrame,
  bytesMax: number,
  scratch: DecompressionScratch | null,
): Buffer {
  if (frame.contentBytes > bytesMax) throw outputTooLargeError(bytesMax)
  try {
    return decoder.decompress(bytes, frame, bytesMax, scratch)
  } catch (error) {
    if (error instanceof DecompressionError) throw error
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') throw outputTooLargeError(bytesMax)
    throw corruptDataError(`zstd: ${(error as Error).message}`)
  }
}

function requireCodec(): ZstdCodec {
  if (codec === null) throw new DecompressionError('unavailable', 'zstd: the codec is not loaded')
  return codec
}

/**
 * Adapts the native zstd decoder to the codec interface. The native decoder creates no garbage and is more
 * than twice as fast as WebAssembly.
 */
export function wrapNativeDecoder(decode: NativeZstdDecoder): Pick<ZstdCodec, 'decompress'> {
  return {
    decompress(bytes, { contentBytes, bytesBound }, bytesMax, scratch) {
      const capacity = contentBytes >= 0 ? contentBytes : Math.min(bytesBound, bytesMax + 1)
      const output = scratch === null ? Buffer.allocUnsafe(capacity) : scratch.allocate(capacity)
      const count = decode(bytes, output)
      if (count === ZSTD_DST_SIZE_TOO_SMALL && contentBytes < 0) throw outputTooLargeError(bytesMax)
      if (count < 0) throw corruptDataError(`zstd: error ${-count}`)
      const uncompressed = output.subarray(0, count)
      // Copy, so that a long-lived result does not retain the oversized buffer.
      return scratch === null && count < capacity ? Buffer.from(uncompressed) : uncompressed
    },
  }
}

/** The zstd functions of node:zlib, which are missing from Node 20 and its type definitions. */
interface ZlibZstd {
  zstdCompressSync?: (data: Buffer, options: { params?: Record<number, number> }) => Buffer
  zstdDecompressSync?: (data: Buffer, options: { maxOutputLength: number }) => Buffer
}

function builtInCodec(): ZstdCodec | null {
  const { zstdCompressSync, zstdDecompressSync } = zlib as unknown as ZlibZstd
  if (zstdCompressSync === undefined || zstdDecompressSync === undefined) return null
  return {
    compress: (data, level) =>
      zstdCompressSync(data, level === undefined ? {} : { params: { [LEVEL_PARAMETER]: level } }),
    // node:zlib requires `maxOutputLength` to be at least 1.
    decompress: (bytes, _frame, bytesMax) =>
      zstdDecompressSync(bytes, { maxOutputLength: Math.max(1, bytesMax) }),
  }
}

/** Loads the WebAssembly zstd codec, the fallback for node:zlib. Rejects if the package is not installed. */
export async function loadWasmCodec(): Promise<ZstdCodec> {
  const { Zstd } = await import('@hpcc-js/wasm-zstd')
  const zstd = await Zstd.load()
  const heap = installFastHeapCopy(zstd)
  return {
    compress: (data, level) => asBuffer(zstd.compress(data, level)),
    decompress(bytes, frame, bytesMax, scratch) {
      heap.scratch = scratch
      try {
        if (frame.contentBytes > 0) return asBuffer(zstd.decompress(bytes))
        return asBuffer(decompressUnsized(zstd, bytes, frame.bytesBound, bytesMax))
      } finally {
        heap.scratch = null
      }
    },
  }
}

/** The internal functions of the zstd binding that copy results out of the WebAssembly heap. */
interface WasmHeap {
  heapView?: (block: unknown) => Uint8Array
  heapToUint8Array?: (block: unknown) => Uint8Array
}

/**
 * Patches the WebAssembly binding to copy results directly; its default copy through a number array is 100
 * times slower. While `scratch` is set on the returned object, results are copied into that scratch buffer.
 */
function installFastHeapCopy(zstd: object): { scratch: DecompressionScratch | null } {
  const target: { scratch: DecompressionScratch | null } = { scratch: null }
  const heap = (zstd as { _mainModule?: WasmHeap })._mainModule
  if (typeof heap?.heapView !== 'function' || typeof heap.heapToUint8Array !== 'function') return target
  heap.heapToUint8Array = (block) => {
    const view = heap.heapView!(block)
    if (target.scratch === null) return Buffer.from(view)
    const output = target.scratch.allocate(view.length)
    output.set(view)
    return output
  }
  return target
}

/**
 * Decompresses a frame without a declared content size. Uses one call with a worst-case output buffer,
 * because the binding does not report how much input it consumed.
 */
function decompressUnsized(
  zstd: { reset(): void; decompressChunk(data: Uint8Array, bytes: number): Uint8Array },
  frame: Buffer,
  bytesBound: number,
  bytesMax: number,
): Uint8Array {
  const capacity = Math.min(bytesMax + 1, Math.max(1, bytesBound))
  zstd.reset()
  const output = zstd.decompressChunk(frame, capacity)
  // The binding signals failure with an empty result.
  if (output.length === 0 && bytesBound > 0) throw corruptDataError('zstd: corrupt block')
  return output
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** The position of a zstd frame in the input, and the sizes derived from its headers. */
interface ZstdFrame extends Omit<FrameHeader, 'end' | 'hasChecksum'> {
  readonly position: number
  readonly end: number
  /** Upper bound on the decompressed size. */
  readonly bytesBound: number
}

/**
 * Parses the frame and block headers, ignoring skippable frames.
 * @throws DecompressionError if a frame is truncated, has a corrupt header, declares more than `bytesMax`
 * bytes or has a window above 128 MiB
 */
function parseFrames(data: Buffer, bytesMax: number): ZstdFrame[] {
  const frames: ZstdFrame[] = []
  let position = 0
  while (position < data.length) {
    requireBytes(data, position, 8)
    const magic = data.readUInt32LE(position)
    if ((magic & 0xfffffff0) === SKIPPABLE_MAGIC) {
      position += 8 + data.readUInt32LE(position + 4)
      requireBytes(data, position, 0)
      continue
    }
    if (magic !== FRAME_MAGIC) throw corruptDataError('zstd: the data is not a zstd frame')
    const header = readFrameHeader(data, position + 4)
    if (header.contentBytes > bytesMax) throw outputTooLargeError(bytesMax)
    if (header.windowBytes > WINDOW_BYTES_MAX && !header.isSingleSegment)
      throw new DecompressionError('too-large', 'zstd: the window size exceeds 128 MiB')
    const blocks = walkBlocks(data, header.end, Math.min(BLOCK_BYTES_MAX, header.windowBytes))
    const end = blocks.end + (header.hasChecksum ? 4 : 0)
    requireBytes(data, end, 0)
    if (header.contentBytes > blocks.bytesBound)
      throw corruptDataError('zstd: the frame is smaller than its declared content size')
    const { contentBytes, windowBytes, isSingleSegment } = header
    const { bytesBound } = blocks
    frames.push({ position, end, bytesBound, contentBytes, windowBytes, isSingleSegment })
    position = end
  }
  if (frames.length === 0) throw corruptDataError('zstd: the data is not a zstd frame')
  return frames
}

interface FrameHeader {
  readonly end: number
  readonly windowBytes: number
  readonly isSingleSegment: boolean
  /** The declared decompressed size, or -1 if the header omits it. */
  readonly contentBytes: number
  readonly hasChecksum: boolean
}

/** Parses a zstd frame header (RFC 8878, 3.1.1.1). */
function readFrameHeader(data: Buffer, position: number): FrameHeader {
  requireBytes(data, position, 2)
  const descriptor = data[position]!
  const isSingleSegment = (descriptor & 0x20) !== 0
  if ((descriptor & 0x08) !== 0) throw corruptDataError('zstd: a reserved bit is set in the frame header')
  let cursor = position + 1
  let windowBytes = 0
  if (!isSingleSegment) {
    const window = data[cursor++]!
    const base = 2 ** (10 + (window >> 3))
    windowBytes = base + (base / 8) * (window & 7)
  }
  const dictionaryIdBytes = [0, 1, 2, 4][descriptor & 3]!
  requireBytes(data, cursor, dictionaryIdBytes)
  for (let index = 0; index < dictionaryIdBytes; index++)
    if (data[cursor + index] !== 0) throw corruptDataError('zstd: dictionaries are not supported')
  cursor += dictionaryIdBytes
  const sizeCode = descriptor >> 6
  const sizeBytes = sizeCode === 0 ? (isSingleSegment ? 1 : 0) : 1 << sizeCode
  requireBytes(data, cursor, sizeBytes)
  let contentBytes = -1
  if (sizeBytes === 1) contentBytes = data[cursor]!
  else if (sizeBytes === 2) contentBytes = data.readUInt16LE(cursor) + 256
  else if (sizeBytes === 4) contentBytes = data.readUInt32LE(cursor)
  else if (sizeBytes === 8)
    contentBytes = data.readUInt32LE(cursor) + data.readUInt32LE(cursor + 4) * 4294967296
  if (isSingleSegment) windowBytes = contentBytes
  return {
    end: cursor + sizeBytes,
    windowBytes,
    isSingleSegment,
    contentBytes,
    hasChecksum: (descriptor & 0x04) !== 0,
  }
}

/**
 * Returns an upper bound on the decompressed size, computed from the zstd headers, or 0 if the headers are
 * invalid.
 */
export function zstdBytesBound(data: Buffer): number {
  try {
    const frames = parseFrames(data, Number.MAX_SAFE_INTEGER)
    return sumBy(frames, ({ bytesBound, contentBytes }) => (contentBytes < 0 ? bytesBound : contentBytes))
  } catch (error) {
    if (error instanceof DecompressionError) return 0
    throw error
  }
}

/**
 * Scans a frame's block headers (RFC 8878, 3.1.1.2). Returns the end of the last block and an upper bound on
 * the decompressed size.
 */
function walkBlocks(
  data: Buffer,
  position: number,
  blockBytesMax: number,
): { readonly end: number; readonly bytesBound: number } {
  let cursor = position
  let bytesBound = 0
  for (;;) {
    requireBytes(data, cursor, 3)
    const header = data[cursor]! | (data[cursor + 1]! << 8) | (data[cursor + 2]! << 16)
    const type = (header >> 1) & 3
    const size = header >> 3
    if (type === BLOCK_RESERVED) throw corruptDataError('zstd: a block has the reserved block type')
    cursor += 3 + (type === BLOCK_RLE ? 1 : size)
    requireBytes(data, cursor, 0)
    bytesBound += type === BLOCK_COMPRESSED ? blockBytesMax : size
    if ((header & 1) === 1) return { end: cursor, bytesBound }
  }
}

function requireBytes(data: Buffer, position: number, bytes: number): void {
  if (position + bytes > data.length) throw corruptDataError('zstd: the frame is truncated')
}
