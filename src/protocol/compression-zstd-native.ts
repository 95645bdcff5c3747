import { createRequire } from 'node:module'
import { IS_LINUX } from '../base/platform.ts'

/**
 * Decompresses one zstd frame into `output` with the native library. Returns the number of bytes written, or
 * a negated error code from zstd_errors.h.
 */
export type NativeZstdDecoder = (frame: Buffer, output: Buffer) => number

/** The zstd result for an output buffer that is too small. The code has been stable since zstd 1.3.1. */
export const ZSTD_DST_SIZE_TOO_SMALL = -70

/**
 * Libraries to search for the zstd decoder: the Node binary (null), which includes zstd since 22.15, then
 * libzstd. Nearly every Linux has libzstd, because package managers need it.
 */
const LIBRARIES = IS_LINUX ? [null, 'libzstd.so.1'] : [null]

let decoder: NativeZstdDecoder | null | undefined

/** Returns the native zstd decoder, bound through the koffi FFI, or null if this host has none. */
export function nativeZstdDecoder(): NativeZstdDecoder | null {
  if (decoder === undefined) decoder = findDecoder()
  return decoder
}

function findDecoder(): NativeZstdDecoder | null {
  for (const library of LIBRARIES) {
    try {
      return bindDecoder(library)
    } catch {
      // koffi, the library or a function is missing. Try the next library.
    }
  }
  return null
}

function bindDecoder(library: string | null): NativeZstdDecoder {
  const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi')
  const zstd = koffi.load(library)
  const createContext = zstd.func('void *ZSTD_createDCtx()')
  // The C function returns a size_t whose highest values are errors. As an int64, they are negative.
  const decompress = zstd.func(
    'int64 ZSTD_decompressDCtx(void *context, void *output, size_t outputBytes, void *input, size_t inputBytes)',
  )
  const context: unknown = createContext()
  return (frame, output) => Number(decompress(context, output, output.length, frame, frame.length))
}
