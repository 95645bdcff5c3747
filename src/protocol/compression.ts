import { promisify } from 'node:util'
import { constants, gunzip, gunzipSync, gzip, gzipSync } from 'node:zlib'
import { SerialQueue } from '../base/serial-queue.ts'
import { corruptDataError, type DecompressionError, outputTooLargeError } from './compression-error.ts'
import { compressLz4, decompressLz4, decompressProducedLz4, lz4BytesBound } from './compression-lz4.ts'
import { compressSnappy, decompressSnappy, snappyBytesBound } from './compression-snappy.ts'
import { compressZstd, decompressZstd, isZstdLoaded, loadZstd, zstdBytesBound } from './compression-zstd.ts'
import type { DecompressionScratch } from './decompression-buffer.ts'
import type { Compression } from './record-batch.ts'

export { DecompressionError, type DecompressionErrorKind } from './compression-error.ts'
export { DecompressionScratch } from './decompression-buffer.ts'

/** Any compression type except `none`. */
export type CompressionCodec = Exclude<Compression, 'none'>

/**
 * Protection against decompression bombs. The output may never exceed `bytesMax`. Output larger than
 * `ratioExemptBytes` may also not exceed `ratioMax` times the input size.
 */
export interface DecompressionLimits {
  readonly bytesMax: number
  readonly ratioMax: number
  readonly ratioExemptBytes: number
}

/**
 * The default decompression limits: 64 MiB of output, and above 16 MiB at most the highest legitimate ratio
 * (128 KiB from a 4-byte zstd block). Highly repetitive batches are accepted, but a small request cannot
 * force a huge allocation.
 */
export const DECOMPRESSION_LIMITS: DecompressionLimits = {
  bytesMax: 64 * 1024 * 1024,
  ratioMax: 32_768,
  ratioExemptBytes: 16 * 1024 * 1024,
}

/**
 * Limits for a batch that is decompressed and scanned synchronously. They bound the event loop stall to about
 * 10 ms with any codec.
 */
export const EVENT_LOOP_LIMITS = {
  bytesMax: 8 * 1024 * 1024,
  ratioMax: 1,
  ratioExemptBytes: 8 * 1024 * 1024,
  recordsMax: 200_000,
} as const

/**
 * Loads the codecs that initialize asynchronously. Await it once before handling zstd data. Never rejects.
 */
export function loadCompression(): Promise<void> {
  return loadZstd()
}

/**
 * Returns a promise to await before using `codec`, or null if the codec is ready. The promise never rejects.
 * On Node versions without built-in zstd, that codec is loaded on first use because loading costs time and
 * memory.
 */
export function loadCodecIfNeeded(codec: Compression | number): Promise<void> | null {
  return codec === 'zstd' && !isZstdLoaded() ? loadZstd() : null
}

/**
 * Compresses the records section of a batch. `level` applies only to gzip (-1 to 9) and zstd.
 * @throws DecompressionError `unavailable` if the codec is not loaded
 */
export function compress(codec: CompressionCodec, data: Buffer, level?: number): Buffer {
  switch (codec) {
    case 'gzip':
      return gzipSync(data, level === undefined ? {} : { level })
    case 'snappy':
      return compressSnappy(data)
    case 'lz4':
      return compressLz4(data)
    case 'zstd':
      return compressZstd(data, level)
  }
}

function outputBytesMax(data: Buffer, limits: DecompressionLimits): number {
  return Math.min(limits.bytesMax, Math.max(limits.ratioExemptBytes, data.length * limits.ratioMax))
}

/**
 * Decompresses the records section of a batch into a new buffer, or possibly into `scratch` if that is given.
 * @throws DecompressionError
 */
export function decompress(
  codec: CompressionCodec,
  data: Buffer,
  limits: DecompressionLimits = DECOMPRESSION_LIMITS,
  scratch: DecompressionScratch | null = null,
): Buffer {
  const bytesMax = outputBytesMax(data, limits)
  switch (codec) {
    case 'gzip':
      return decompressGzip(data, bytesMax)
    case 'snappy':
      return decompressSnappy(data, bytesMax, scratch)
    case 'lz4':
      return decompressLz4(data, bytesMax)
    case 'zstd':
      return decompressZstd(data, bytesMax, scratch)
  }
}

/**
 * Decompresses the records section of a produced batch, and also rejects encodings that some Kafka clients
 * cannot read (see `decompressProducedLz4`). The result may be stored in `scratch`, and is then valid only
 * until `scratch` is reused.
 * @throws DecompressionError
 */
export function decompressProduced(
  codec: CompressionCodec,
  data: Buffer,
  limits: DecompressionLimits,
  scratch: DecompressionScratch,
): Buffer {
  if (codec === 'lz4') return decompressProducedLz4(data, outputBytesMax(data, limits), scratch)
  return decompress(codec, data, limits, scratch)
}

/**
 * Returns an upper bound on the decompressed size from the codec's headers, without decompressing. For gzip
 * the result may be too low: it is the size in the last member's trailer, capped by DEFLATE's maximum ratio.
 */
export function decompressedBytesBound(codec: CompressionCodec, data: Buffer): number {
  switch (codec) {
    case 'gzip':
      return gzipBytesHint(data)
    case 'snappy':
      return snappyBytesBound(data)
    case 'lz4':
      return lz4BytesBound(data)
    case 'zstd':
      return zstdBytesBound(data)
  }
}

const DEFLATE_RATIO_MAX = 1032

function gzipBytesHint(data: Buffer): number {
  const bytesMax = data.length * DEFLATE_RATIO_MAX
  if (data.length < 18) return bytesMax
  const bytes = data.readUInt32LE(data.length - 4)
  return Math.min(bytes, bytesMax)
}

const GZIP_CHUNK_BYTES_MIN = 16 * 1024
const GZIP_CHUNK_BYTES_MAX = 1024 * 1024

function decompressGzip(data: Buffer, bytesMax: number): Buffer {
  try {
    return gunzipSync(data, gunzipOptions(data, bytesMax))
  } catch (error) {
    throw gunzipError(error, bytesMax)
  }
}

function gunzipOptions(data: Buffer, bytesMax: number) {
  // The trailer of the last gzip member nearly always gives the full size, so one slightly larger chunk is
  // enough.
  const bytes = Math.min(bytesMax, gzipBytesHint(data)) + 64
  const chunkSize = Math.min(GZIP_CHUNK_BYTES_MAX, Math.max(GZIP_CHUNK_BYTES_MIN, bytes))
  return { maxOutputLength: bytesMax, chunkSize, finishFlush: constants.Z_FINISH }
}

function gunzipError(error: unknown, bytesMax: number): DecompressionError {
  const { code, message } = error as NodeJS.ErrnoException
  return code === 'ERR_BUFFER_TOO_LARGE'
    ? outputTooLargeError(bytesMax)
    : corruptDataError(`gzip: ${message}`)
}

/**
 * Minimum compressed size at which gzip is decompressed on the thread pool. Smaller inputs take about 4 ms at
 * worst.
 */
export const ASYNC_GUNZIP_BYTES_MIN = 4096
/** Minimum input size at which gzip compression runs on the thread pool. This size takes about 2 ms. */
export const ASYNC_GZIP_BYTES_MIN = 64 * 1024

/** Runs one job at a time, because zlib shares the libuv thread pool with file I/O and must not starve it. */
const gunzipQueue = new SerialQueue()
const gzipQueue = new SerialQueue()

/**
 * Decompresses gzip data on the thread pool. `data` must not change until the promise settles. Rejects with a
 * DecompressionError.
 */
export function gunzipAsync(data: Buffer, limits: DecompressionLimits): Promise<Buffer> {
  const bytesMax = outputBytesMax(data, limits)
  return gunzipQueue
    .run(() => promisify(gunzip)(data, gunzipOptions(data, bytesMax)))
    .catch((error: unknown) => Promise.reject(gunzipError(error, bytesMax)))
}

/** Compresses with gzip on the thread pool. `data` must not change until the promise settles. */
export function gzipAsync(data: Buffer): Promise<Buffer> {
  return gzipQueue.run(() => promisify(gzip)(data))
}
