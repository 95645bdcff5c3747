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

  it('reuses a block of small frames only after all of them are released', () => {
    const reader = new FrameReader(1000)
    reader.raiseFrameLimit(1_000_000)
    const blocks = new Set<ArrayBufferLike>()
    const kept = read(reader, Buffer.alloc(16_000, 255))
    const pending: Frame[] = []
    for (let index = 0; index < 200; index++) {
      const byteLength = index % 50 === 49 ? 300_000 : 16_000
      const frame = read(reader, Buffer.alloc(byteLength, index))
      if (byteLength === 16_000) blocks.add(frame.bytes.buffer)
      if (pending.push(frame) <= 10) continue
      const { bytes, release } = pending.shift()!
      expect(bytes.equals(Buffer.alloc(bytes.length, index - 10))).toBe(true)
      release!()
    }
    expect(kept.bytes.equals(Buffer.alloc(16_000, 255))).toBe(true)
    expect(blocks.size).toBeLessThanOrEqual(4)
  })
})
