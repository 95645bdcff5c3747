/**
 * Why decompression failed.
 * - `corrupt`: the data is not valid for the codec.
 * - `too-large`: the output would exceed the limits.
 * - `unavailable`: the codec is not loaded (zstd before `loadCompression()`, or a native addon that is not
 *   installed).
 */
export type DecompressionErrorKind = 'corrupt' | 'too-large' | 'unavailable'

/** Thrown if compressed data is corrupt, exceeds the decompression limits or needs an unavailable codec. */
export class DecompressionError extends Error {
  override readonly name = 'DecompressionError'
  readonly kind: DecompressionErrorKind

  constructor(kind: DecompressionErrorKind, message: string) {
    super(message)
    this.kind = kind
  }
}

export function corruptDataError(message: string): DecompressionError {
  return new DecompressionError('corrupt', message)
}

export function outputTooLargeError(bytesMax: number): DecompressionError {
  return new DecompressionError('too-large', `the data decompresses to more than ${bytesMax} bytes`)
}
