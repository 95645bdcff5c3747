import { createHash } from 'node:crypto'
import { createRequire } from 'node:module'
import { beforeAll, describe, expect, it } from 'vitest'
import { capturedBytes } from '../../test/support/data/captured-file-reader.ts'
import {
  type CompressionCodec,
  compress,
  DECOMPRESSION_LIMITS,
  DecompressionError,
  type DecompressionErrorKind,
  DecompressionScratch,
  decompress,
  decompressedBytesBound,
  loadCompression,
} from './compression.ts'
import { decodeBlock } from './compression-lz4.ts'
import { xxhash32 } from './compression-xxhash32.ts'
import { decompressZstdFrames, loadWasmCodec, wrapNativeDecoder } from './compression-zstd.ts'
import { nativeZstdDecoder } from './compression-zstd-native.ts'

const CODECS: readonly CompressionCodec[] = ['gzip', 'snappy', 'lz4', 'zstd']

/** The uncompressed content of captured/frames.txt: pseudo-random bytes, then one line repeated 70 times. */
function fixtureText(): Buffer {
  const words = ['alpha', 'bravo', 'charlie', 'delta', 'echo', 'foxtrot']
  const line = Array.from({ length: 300 }, (_, index) => words[Math.floor((index * index) / 7) % 6]).join(' ')
  const noise = Array.from({ length: 8 }, (_, index) => createHash('sha256').update(String(index)).digest())
  return Buffer.concat([...noise, Buffer.from(`${line}\n`.repeat(70))])
}

function errorKindOf(action: () => unknown): DecompressionErrorKind | null {
  try {
    action()
    return null
  } catch (error) {
    if (error instanceof DecompressionError) return error.kind
    throw error
  }
}

beforeAll(loadCompression)

describe.each(CODECS)('%s', (codec) => {
  it.each([0, 1, 13, 1000, 65536, 65537, 300_000])('round-trips %i bytes', (length) => {
    const text = Buffer.alloc(length, 'some text that repeats, ')
    expect(decompress(codec, compress(codec, text)).equals(text)).toBe(true)
    const noise = Buffer.concat(
      Array.from({ length: Math.ceil(length / 32) }, (_, index) =>
        createHash('sha256').update(String(index)).digest(),
      ),
    ).subarray(0, length)
    expect(decompress(codec, compress(codec, noise)).equals(noise)).toBe(true)
  })

  it('enforces the size limit to the byte, and the ratio limit', () => {
    const block = compress(codec, Buffer.alloc(200_000, 'ab'))
    const limits = { ...DECOMPRESSION_LIMITS, ratioExemptBytes: 0 }
    expect(decompress(codec, block, { ...limits, bytesMax: 200_000, ratioMax: 1e9 }).length).toBe(200_000)
    expect(errorKindOf(() => decompress(codec, block, { ...limits, bytesMax: 199_999, ratioMax: 1e9 }))).toBe(
      'too-large',
    )
    expect(errorKindOf(() => decompress(codec, block, { ...limits, bytesMax: 1e6, ratioMax: 2 }))).toBe(
      'too-large',
    )
  })

  it('rejects input truncated at any byte', () => {
    const block = compress(
      codec,
      Buffer.from('a few words that are said, and said again, and said again'.repeat(3)),
    )
    for (let length = 0; length < block.length; length++) {
      // Framed snappy has no end marker, so a stream truncated at a block boundary is still valid.
      if (codec === 'snappy' && length === 16) continue
      expect(
        errorKindOf(() => decompress(codec, block.subarray(0, length))),
        `at ${length}`,
      ).toBe('corrupt')
    }
  })

  it('throws DecompressionError or stays within the limit after any bit flip', () => {
    const block = compress(
      codec,
      Buffer.from('a few words that are said, and said again, and said again'.repeat(3)),
    )
    const limits = { bytesMax: 1 << 20, ratioMax: 1e9, ratioExemptBytes: 1 << 20 }
    for (let bit = 0; bit < block.length * 8; bit++) {
      const flipped = Buffer.from(block)
      flipped[bit >> 3]! ^= 1 << (bit & 7)
      let length = 0
      const errorKind = errorKindOf(() => {
        length = decompress(codec, flipped, limits).length
      })
      expect(errorKind === null || errorKind === 'corrupt' || errorKind === 'too-large').toBe(true)
      expect(length).toBeLessThanOrEqual(1 << 20)
    }
  })

  it('computes an upper bound for the output size, even for truncated input', () => {
    const block = compress(codec, Buffer.alloc(200_000, 'ab'))
    expect(decompressedBytesBound(codec, block)).toBeGreaterThanOrEqual(200_000)
    expect(decompressedBytesBound(codec, block)).toBeLessThanOrEqual(400_000)
    for (let end = 0; end < block.length; end += 7)
      expect(decompressedBytesBound(codec, block.subarray(0, end))).toBeLessThanOrEqual(end * 1032 + 400_000)
  })

  it('rejects random bytes', () => {
    const noise = createHash('sha512').update('noise').digest()
    expect(errorKindOf(() => decompress(codec, noise))).toBe('corrupt')
  })
})

describe('frames written by the reference libraries', () => {
  const frames = capturedBytes('frames')
  const text = fixtureText()

  it.each([...frames.keys()])('decompresses %s', (name) => {
    const codec = name.startsWith('lz4') ? 'lz4' : 'zstd'
    expect(decompress(codec, frames.get(name)!).equals(text)).toBe(true)
  })

  it.each(['lz4-linked', 'lz4-independent', 'lz4-checked', 'lz4-joined', 'zstd-unsized', 'zstd-joined'])(
    'enforces the size limit for %s',
    (name) => {
      const codec = name.startsWith('lz4') ? 'lz4' : 'zstd'
      const limits = { bytesMax: text.length - 1, ratioMax: 1e9, ratioExemptBytes: text.length }
      expect(errorKindOf(() => decompress(codec, frames.get(name)!, limits))).toBe('too-large')
    },
  )

  it('accepts zstd windows of up to 128 MiB', () => {
    const frame = Buffer.from(frames.get('zstd-window-16m')!)
    frame[5] = (27 - 10) << 3
    expect(decompress('zstd', frame).equals(text)).toBe(true)
    frame[5] = (28 - 10) << 3
    expect(errorKindOf(() => decompress('zstd', frame))).toBe('too-large')
  })

  it.each([...frames.keys()])('bounds the output size of %s from its headers', (name) => {
    const codec = name.startsWith('lz4') ? 'lz4' : 'zstd'
    const bound = decompressedBytesBound(codec, frames.get(name)!)
    // Clients may send only one LZ4 frame, so the bound need not cover a second one.
    if (name === 'lz4-joined') expect(bound).toBeGreaterThan(0)
    else expect(bound).toBeGreaterThanOrEqual(text.length)
    expect(bound).toBeLessThanOrEqual(text.length + (4 << 20))
  })

  it('never returns wrong data after a bit flip in a checksummed zstd frame without a content size', () => {
    const frame = frames.get('zstd-unsized')!
    for (let bit = 0; bit < frame.length * 8; bit++) {
      const flipped = Buffer.from(frame)
      flipped[bit >> 3]! ^= 1 << (bit & 7)
      let output: Buffer | null = null
      const errorKind = errorKindOf(() => {
        output = decompress('zstd', flipped)
      })
      expect(errorKind !== null || output!.equals(text), `bit ${bit}`).toBe(true)
    }
  })

  it('rejects a wrong LZ4 block or content checksum', () => {
    for (const fromEnd of [1, 9]) {
      const frame = Buffer.from(frames.get('lz4-checked')!)
      frame[frame.length - fromEnd]! ^= 1
      expect(errorKindOf(() => decompress('lz4', frame))).toBe('corrupt')
    }
  })
})

describe('snappy', () => {
  const { compressSync } = createRequire(import.meta.url)('snappy') as { compressSync(input: Buffer): Buffer }

  it('D11: writes snappy-java framing with big-endian version fields', () => {
    const framed = compress('snappy', Buffer.alloc(40_000, 'x'))
    expect(framed.subarray(0, 16).toString('hex')).toBe('82534e41505059000000000100000001')
    const first = framed.readInt32BE(16)
    expect(decompress('snappy', framed.subarray(20, 20 + first)).length).toBe(32_768)
  })

  it('reads raw blocks and concatenated framed streams, ignoring the version fields', () => {
    const text = Buffer.from('one raw block, one raw block')
    expect(decompress('snappy', compressSync(text)).equals(text)).toBe(true)
    const framed = compress('snappy', text)
    framed.writeInt32LE(1, 8)
    framed.writeInt32LE(1, 12)
    expect(decompress('snappy', Buffer.concat([framed, framed])).toString()).toBe(`${text}${text}`)
  })

  it('rejects a small block that declares a huge output size', () => {
    const oversizedBlock = Buffer.from([0xff, 0xff, 0xff, 0x1f, 0x00, 0x61])
    expect(errorKindOf(() => decompress('snappy', oversizedBlock))).toBe('corrupt')
  })
})

describe('lz4', () => {
  it('decodes blocks without the native addon and fails if the output buffer is too small', () => {
    for (const text of [
      Buffer.alloc(5000, 'abc'),
      fixtureText().subarray(0, 60_000),
      Buffer.alloc(400, 'q'),
    ]) {
      const frame = compress('lz4', text)
      const block = frame.subarray(11, 11 + frame.readUInt32LE(7))
      const bytes = block.length
      const output = Buffer.alloc(text.length)
      expect(decodeBlock(block, 0, bytes, output, 0, output.length, 0)).toBe(text.length)
      expect(output.equals(text)).toBe(true)
      expect(decodeBlock(block, 0, bytes, output, 0, output.length - 1, 0)).toBe(-1)
    }
  })

  it('rejects a match that starts before the history window', () => {
    const block = Buffer.from([0x10, 0x61, 0x02, 0x00, 0x00])
    expect(decodeBlock(block, 0, block.length, Buffer.alloc(64), 0, 64, 0)).toBe(-1)
    const output = Buffer.from('z'.repeat(64))
    expect(decodeBlock(Buffer.from([0x10, 0x61, 0x02, 0x00, 0x10, 0x62]), 0, 6, output, 8, 32, 0)).toBe(6)
    expect(output.toString('latin1', 8, 14)).toBe('azazab')
  })

  it('matches the xxHash32 test vectors', () => {
    expect(xxhash32(Buffer.alloc(0), 0, 0)).toBe(0x02cc5d05)
    expect(xxhash32(Buffer.from('a'), 0, 1)).toBe(0x550d7456)
    expect(xxhash32(Buffer.from('abc'), 0, 3)).toBe(0x32d153ff)
    const text = Buffer.from('Nobody inspects the spammish repetition')
    expect(xxhash32(text, 0, text.length)).toBe(0xe2293b2f)
  })
})

describe('zstd', () => {
  it('decodes a frame from the WebAssembly encoder with the WebAssembly and default decoders', async () => {
    const wasm = await loadWasmCodec()
    const text = fixtureText()
    const frame = wasm.compress(text)
    expect(decompressZstdFrames(wasm, frame, text.length).equals(text)).toBe(true)
    expect(decompress('zstd', frame).equals(text)).toBe(true)
  })

  it('has the same output, errors and limits with every available decoder', async () => {
    const text = fixtureText()
    const native = nativeZstdDecoder()
    const decoders = [await loadWasmCodec(), ...(native === null ? [] : [wrapNativeDecoder(native)])]
    const frames = capturedBytes('frames')
    const sized = frames.get('zstd-sized')!
    const unsized = frames.get('zstd-unsized')!
    const corrupted = Buffer.from(unsized)
    corrupted[corrupted.length >> 1]! ^= 1
    for (const decoder of decoders) {
      for (const frame of [sized, unsized, frames.get('zstd-joined')!, frames.get('zstd-window-16m')!])
        expect(decompressZstdFrames(decoder, frame, text.length).equals(text)).toBe(true)
      for (const frame of [sized, unsized])
        expect(errorKindOf(() => decompressZstdFrames(decoder, frame, text.length - 1))).toBe('too-large')
      expect(errorKindOf(() => decompressZstdFrames(decoder, corrupted, text.length))).toBe('corrupt')
      const scratch = new DecompressionScratch(1024 * 1024)
      const first = decompressZstdFrames(decoder, sized, text.length, scratch)
      expect(decompressZstdFrames(decoder, unsized, text.length, scratch).buffer).toBe(first.buffer)
    }
  })

  it('rejects a small frame that declares a huge content size', () => {
    const frame = Buffer.from('28b52ffda0ffff7f0001000061', 'hex')
    expect(errorKindOf(() => decompress('zstd', frame))).toBe('corrupt')
  })
})
