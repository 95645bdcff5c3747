import { describe, expect, it } from 'vitest'
import type { Frame } from './frame.ts'
import { packr } from './frame.ts'
import { FrameReader } from './frame-reader.ts'
import { FrameWriter } from './frame-writer.ts'

describe('inter-broker frame reader', () => {
  const read = (reader: FrameReader, bytes: Buffer): Frame => {
    const writer = new FrameWriter()
    writer.add(20, packr.pack([]), [bytes], null)
    for (const piece of writer.take().pieces)
      for (let at = 0; at < piece.length; ) {
        const count = piece.copy(reader.target(), 0, at)
        reader.filled(count)
        at += count
        const frame = reader.next()
        if (frame !== null) return frame
      }
    throw new Error('no frame')
  }

  it('reuses the buffer of a large frame only after it is released', () => {
    const reader = new FrameReader(1_000_000)
    reader.raiseFrameLimit(1_000_000)
    const first = read(reader, Buffer.alloc(300_000, 1))
    const second = read(reader, Buffer.alloc(300_000, 2))
    expect(first.bytes.equals(Buffer.alloc(300_000, 1))).toBe(true)
    expect(second.bytes.buffer).not.toBe(first.bytes.buffer)
    first.release!()
    const third = read(reader, Buffer.alloc(300_000, 3))
    expect(third.bytes.buffer).toBe(first.bytes.buffer)
    expect(second.bytes.equals(Buffer.alloc(300_000, 2))).toBe(true)
  })

  it('has no release callback for small frames, which share a buffer', () => {
    expect(read(new FrameReader(10_000), Buffer.alloc(100)).release).toBeNull()
  })
})
