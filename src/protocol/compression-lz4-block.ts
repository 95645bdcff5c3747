import { createRequire } from 'node:module'
import { IS_LINUX } from '../base/platform.ts'
import { DecompressionError } from './compression-error.ts'

/*
 * Selects the implementations of the LZ4 block format (lz4_Block_format.md). None needs a compiler:
 *
 *   encoding: the optional lz4 package, then the system's liblz4, then the prebuilt lz4-napi
 *   decoding: the system's liblz4, then lz4-napi
 *
 * The lz4 package bundles LZ4 1.9.2, which no longer gets security fixes, so it never decodes.
 */

/**
 * Encodes or decodes one independent block from `input` into `output`. Returns the number of bytes written.
 * A decoder returns a negative number if the block is invalid or does not fit.
 */
export type BlockFunction = (input: Buffer, output: Buffer) => number

/** Loads an npm package by name, as `require` does. */
type PackageLoader = (name: string) => unknown

interface BlockCodec {
  readonly encode: BlockFunction
  readonly decode: BlockFunction
}

/** The oldest accepted liblz4, 1.9.4, which has the fix for CVE-2021-3520. */
const SYSTEM_VERSION_MIN = 10904
/** lz4-napi puts the decoded size in front of each block, as a uint32. */
const SIZE_PREFIX_BYTES = 4
/**
 * The minimum number of literal bytes that end an LZ4 block. The format also requires the last match to start
 * at least 12 bytes before the end.
 */
const LAST_LITERALS_MIN = 5
const LAST_MATCH_DISTANCE_MIN = 12
const MATCH_BYTES_MIN = 4

const requirePackage: PackageLoader = createRequire(import.meta.url)

/** Returns an output buffer size that is enough for any of the LZ4 encoders to encode `bytes` bytes. */
export function encodedBytesMax(bytes: number): number {
  return bytes + Math.ceil(bytes / 10) + 32
}

/** Loads the preferred LZ4 block encoder. Throws DecompressionError (`unavailable`) if there is none. */
export function loadBlockEncoder(load: PackageLoader = requirePackage): BlockFunction {
  try {
    return (load('lz4') as { encodeBlock: BlockFunction }).encodeBlock
  } catch {
    return (systemCodec(load) ?? prebuiltCodec(load)).encode
  }
}

/** Loads the preferred LZ4 block decoder. Throws DecompressionError (`unavailable`) if there is none. */
export function loadBlockDecoder(load: PackageLoader = requirePackage): BlockFunction {
  return (systemCodec(load) ?? prebuiltCodec(load)).decode
}

/** Binds liblz4, which most Linux distributions ship and patch. Returns null if it is missing or too old. */
function systemCodec(load: PackageLoader): BlockCodec | null {
  // macOS would also search the working directory for this name.
  if (!IS_LINUX) return null
  try {
    const library = (load('koffi') as typeof import('koffi')).load('liblz4.so.1')
    if (library.func('int LZ4_versionNumber()')() < SYSTEM_VERSION_MIN) return null
    const bind = (name: string): BlockFunction => {
      const call = library.func(`int ${name}(void *input, void *output, int inputBytes, int outputBytes)`)
      return (input, output) => call(input, output, input.length, output.length)
    }
    return { encode: bind('LZ4_compress_default'), decode: bind('LZ4_decompress_safe') }
  } catch {
    return null
  }
}

/** Binds lz4-napi. It allocates and copies each block, so it is several times slower than liblz4. */
function prebuiltCodec(load: PackageLoader): BlockCodec {
  let addon: typeof import('lz4-napi')
  try {
    addon = load('lz4-napi') as typeof addon
  } catch (error) {
    throw new DecompressionError('unavailable', `lz4: ${(error as Error).message}`)
  }
  return {
    encode: (input, output) => addon.compressSync(input).copy(output, 0, SIZE_PREFIX_BYTES),
    decode(input, output) {
      if (!meetsEndConditions(input, output.length)) return -1
      const prefixed = Buffer.allocUnsafe(SIZE_PREFIX_BYTES + input.length)
      prefixed.writeUInt32LE(output.length)
      input.copy(prefixed, SIZE_PREFIX_BYTES)
      try {
        return addon.uncompressSync(prefixed).copy(output)
      } catch {
        return -1
      }
    },
  }
}

/**
 * Checks the end-of-block conditions that liblz4 enforces and lz4-napi does not. Without this check, a
 * producer could store a batch that consumers built on liblz4 cannot read.
 */
function meetsEndConditions(block: Buffer, capacity: number): boolean {
  let position = 0
  let decodedBytes = 0
  const readLength = (nibble: number): number => {
    let total = nibble
    for (let hasMore = nibble === 15; hasMore; hasMore = block[position++] === 255)
      total += block[position] ?? 0
    return total
  }
  for (;;) {
    const token = block[position++] ?? 0
    const literals = readLength(token >> 4)
    position += literals
    if (position >= block.length)
      return position === block.length && (decodedBytes === 0 || literals >= LAST_LITERALS_MIN)
    decodedBytes += literals
    if (decodedBytes > capacity - LAST_MATCH_DISTANCE_MIN) return false
    position += 2
    decodedBytes += MATCH_BYTES_MIN + readLength(token & 15)
  }
}
