import { createRequire } from 'node:module'

/**
 * Computes the CRC-32C (Castagnoli, RFC 3720 appendix B.4) of `bytes`, continuing from `seed`. The result may
 * be signed or unsigned.
 */
type CrcFunction = (bytes: Uint8Array, seed: number) => number

const require = createRequire(import.meta.url)

const portable: CrcFunction = (require('crc-32/crc32c.js') as { buf: CrcFunction }).buf

/**
 * Minimum input size at which the native addon is worth its call overhead. The measured break-even point is
 * about 280 bytes.
 */
const NATIVE_BYTES_MIN = 288

const native: CrcFunction = loadNative()

/**
 * Returns the prebuilt native CRC function, or the JavaScript implementation on platforms without the addon.
 */
function loadNative(): CrcFunction {
  try {
    const { crc32c } = require('@node-rs/crc32') as { crc32c?: CrcFunction }
    return typeof crc32c === 'function' ? crc32c : portable
  } catch {
    return portable
  }
}

/** Whether the SIMD addon is in use. */
export const isCrc32cNative = native !== portable

/**
 * Returns the unsigned CRC-32C of `buffer[start, end)`. To checksum incrementally, pass the CRC of the
 * preceding bytes as `seed`.
 */
export function crc32c(buffer: Buffer, start: number, end: number, seed = 0): number {
  const bytes = buffer.subarray(start, end)
  return (end - start < NATIVE_BYTES_MIN ? portable(bytes, seed | 0) : native(bytes, seed >>> 0)) >>> 0
}

/** Computes the CRC-32C in JavaScript only, as a reference for testing the native addon. */
export function crc32cPortable(buffer: Buffer, start: number, end: number, seed = 0): number {
  return portable(buffer.subarray(start, end), seed | 0) >>> 0
}
