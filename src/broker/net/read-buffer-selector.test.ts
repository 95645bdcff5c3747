import { expect, test } from 'vitest'
import { FrameSplitter } from '../../protocol/frame-splitter.ts'
import { FrameBufferPool } from './frame-buffer-pool.ts'
import { ReadBufferSelector } from './read-buffer-selector.ts'

const KIB = 1024

/** Simulates the read path of a connection without a socket, by copying bytes into the selected buffer. */
class FakeReader {
  readonly memory: FrameBufferPool
  readonly splitter: FrameSplitter
  readonly target: ReadBufferSelector
  /** The frames read so far. `buffer` is null if the frame is not in a recyclable buffer. */
  readonly frames: { frame: Buffer; buffer: Buffer | null }[] = []
  reads = 0
  grants = true

  constructor(memory = new FrameBufferPool({ recycling: true, poisonByte: 0xee })) {
    this.memory = memory
    this.splitter = new FrameSplitter(undefined, memory)
    this.target = new ReadBufferSelector(this.splitter, memory)
  }

  send(bytes: Buffer, preallocates = true): void {
    for (let at = 0; at < bytes.length; this.reads++) {
      const target = this.target.next(preallocates)
      const count = bytes.copy(target, 0, at, at + target.length)
      at += count
      this.target.filled(count)
      this.drain()
      this.target.finishRead()
    }
  }

  drain(): void {
    for (;;) {
      const step = this.splitter.next()
      if (step.kind === 'need-lease' && this.grants) this.splitter.grant()
      else if (step.kind === 'frame') this.frames.push(step)
      else return
    }
  }
}

function frame(bytes: number, fill: number): Buffer {
  const stream = Buffer.alloc(4 + bytes, fill)
  stream.writeInt32BE(bytes)
  return stream
}

test('needs one read per frame once it can predict the frame size', () => {
  const reader = new FakeReader()
  for (let fill = 0; fill < 10; fill++) reader.send(frame(100 * KIB, fill))
  expect(reader.reads).toBe(2 + 9)
  for (const [fill, { frame: read, buffer }] of reader.frames.entries()) {
    expect(read.equals(Buffer.alloc(100 * KIB, fill))).toBe(true)
    expect(buffer!.length).toBe(128 * KIB)
  }
  expect(reader.memory.preallocatedBytes).toBe(0)
})

test('reads frames of varying sizes intact and releases mispredicted buffers', () => {
  const reader = new FakeReader()
  const sizes = [100, 100, 30, 101, 100, 90, 1, 100, 300, 100, 600, 100].map((kib) => kib * KIB)
  reader.send(Buffer.concat(sizes.map(frame)))
  expect(reader.frames.map(({ frame: read }) => read.length)).toEqual(sizes)
  expect(reader.frames.every(({ frame: read }, fill) => read.every((byte) => byte === fill))).toBe(true)
  expect(reader.memory.preallocatedBytes).toBe(0)
})

test('preallocates only if a frame is expected, up to a shared limit', () => {
  const memory = new FrameBufferPool({ recycling: true })
  const readers = Array.from({ length: 12 }, () => new FakeReader(memory))
  for (const reader of readers) reader.send(frame(900 * KIB, 1), false)
  expect(memory.preallocatedBytes).toBe(0)
  for (const reader of readers) reader.target.next(true)
  expect(memory.preallocatedBytes).toBe(8 * KIB * KIB)
  for (const reader of readers) reader.target.release()
  expect(memory.preallocatedBytes).toBe(0)
})

test('counts a preallocated buffer until the memory lease for its frame is granted', () => {
  const reader = new FakeReader()
  reader.send(frame(100 * KIB, 1))
  reader.grants = false
  reader.send(frame(100 * KIB, 2))
  expect(reader.memory.preallocatedBytes).toBe(128 * KIB)
  expect(reader.target.next(true)).toBe(reader.memory.scratch)
  reader.grants = true
  reader.drain()
  reader.target.release()
  expect(reader.frames.length).toBe(2)
  expect(reader.memory.preallocatedBytes).toBe(0)
})

test('releases a mispredicted buffer at once, even while waiting for a lease', () => {
  const reader = new FakeReader()
  reader.send(frame(100 * KIB, 1))
  reader.grants = false
  reader.send(frame(400 * KIB, 2).subarray(0, 50 * KIB))
  expect([reader.memory.preallocatedBytes, reader.memory.idleBytes]).toEqual([0, 128 * KIB])
  reader.grants = true
  reader.drain()
  reader.send(frame(400 * KIB, 2).subarray(50 * KIB))
  expect(reader.frames[1]!.frame.equals(Buffer.alloc(400 * KIB, 2))).toBe(true)
})

test('does not preallocate if recycling is disabled', () => {
  const memory = new FrameBufferPool()
  const reader = new FakeReader(memory)
  reader.send(frame(100 * KIB, 1))
  expect(reader.target.next(true)).toBe(memory.scratch)
})
