import { describe, expect, test } from 'vitest'
import fc from '../../test/support/data/seeded-fast-check.ts'
import { liveBytes } from '../../test/support/runtime/live-bytes.ts'
import { FRAME_BYTES_MAX, type FrameAllocator, FrameSplitter, type FrameStep } from './frame-splitter.ts'

function frame(body: Buffer): Buffer {
  const size = Buffer.alloc(4)
  size.writeInt32BE(body.length)
  return Buffer.concat([size, body])
}

function pattern(length: number, seed: number): Buffer {
  const bytes = Buffer.alloc(length)
  for (let index = 0; index < length; index++) bytes[index] = index * 31 + seed
  return bytes
}

/** Collects all complete frames, granting every memory lease. */
function drain(splitter: FrameSplitter, frames: Buffer[]): void {
  for (;;) {
    const step = splitter.next()
    if (step.kind === 'need-lease') splitter.grant()
    else if (step.kind === 'frame') frames.push(step.frame)
    else return
  }
}

describe('FrameSplitter', () => {
  const bodies = [pattern(5, 1), pattern(0, 2), pattern(300, 3), pattern(1, 4)]
  const stream = Buffer.concat(bodies.map(frame))

  test('B2: returns the frames of one chunk in order, without copying', () => {
    const splitter = new FrameSplitter()
    const frames: Buffer[] = []
    splitter.push(stream)
    drain(splitter, frames)
    expect(frames).toEqual(bodies)
    expect(frames[2]!.buffer).toBe(stream.buffer)
    expect(splitter.isAtBoundary).toBe(true)
  })

  test('B2: returns the same frames if the input is split at any byte', () => {
    for (let splitAt = 0; splitAt <= stream.length; splitAt++) {
      const splitter = new FrameSplitter()
      const frames: Buffer[] = []
      splitter.push(stream.subarray(0, splitAt))
      drain(splitter, frames)
      splitter.push(stream.subarray(splitAt))
      drain(splitter, frames)
      expect(frames).toEqual(bodies)
      expect(splitter.isAtBoundary).toBe(true)
    }
  })

  test('B2: returns the same frames for any chunk size, whether drained after each chunk or at the end', () => {
    for (let size = 1; size < 20; size++) {
      for (const drainEach of [true, false]) {
        const splitter = new FrameSplitter()
        const frames: Buffer[] = []
        for (let position = 0; position < stream.length; position += size) {
          splitter.push(stream.subarray(position, position + size))
          if (drainEach) drain(splitter, frames)
        }
        drain(splitter, frames)
        expect(frames).toEqual(bodies)
      }
    }
  })

  test('requests a memory lease from when the size prefix is complete until it is granted', () => {
    const splitter = new FrameSplitter()
    splitter.push(Buffer.from([0, 0, 1]))
    expect(splitter.next()).toEqual({ kind: 'more' })
    expect(splitter.isAtBoundary).toBe(false)
    splitter.push(Buffer.from([0]))
    expect(splitter.next()).toEqual({ kind: 'need-lease', bytes: 256 })
    splitter.push(pattern(256, 9))
    expect(splitter.next()).toEqual({ kind: 'need-lease', bytes: 256 })
    splitter.grant()
    expect(splitter.next()).toEqual({ kind: 'frame', buffer: null, frame: pattern(256, 9) })
  })

  test('throws if a lease is granted without being requested', () => {
    expect(() => new FrameSplitter().grant()).toThrow('did not request it')
  })

  test.each([
    ['negative', Buffer.from([0xff, 0xff, 0xff, 0xff]), -1],
    ['over the limit', Buffer.from([0x06, 0x40, 0x00, 0x01]), FRAME_BYTES_MAX + 1],
    ['an HTTP request', Buffer.from('GET / HTTP/1.1\r\n'), 0x47455420],
    ['a TLS handshake', Buffer.from([0x16, 0x03, 0x01, 0x02, 0x00]), 0x16030102],
  ])('A9: fails permanently if the size prefix is %s', (_, bytes, size) => {
    const splitter = new FrameSplitter()
    splitter.push(bytes)
    expect(splitter.next()).toEqual({ kind: 'invalid', size })
    splitter.push(frame(pattern(3, 0)))
    expect(splitter.next()).toEqual({ kind: 'invalid', size })
  })

  test('A9: accepts a frame of exactly the configured limit', () => {
    const splitter = new FrameSplitter(10)
    const frames: Buffer[] = []
    splitter.push(frame(pattern(10, 1)))
    drain(splitter, frames)
    expect(frames).toHaveLength(1)
    splitter.push(frame(pattern(11, 1)))
    expect(splitter.next()).toEqual({ kind: 'invalid', size: 11 })
  })

  test('A9: does not allocate the declared size before the data arrives', () => {
    const splitter = new FrameSplitter()
    const size = Buffer.alloc(4)
    size.writeInt32BE(FRAME_BYTES_MAX)
    splitter.push(size)
    expect(splitter.next()).toEqual({ kind: 'need-lease', bytes: FRAME_BYTES_MAX })
    splitter.grant()
    const before = process.memoryUsage().arrayBuffers
    const chunk = Buffer.alloc(1024)
    for (let count = 0; count < 2048; count++) {
      splitter.push(chunk)
      expect(splitter.next().kind).toBe('more')
    }
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(8 * 1024 * 1024)
  })

  test('reassembles a 4 MiB frame from chunks of any size', () => {
    const body = Buffer.alloc(4 * 1024 * 1024 + 3, 'abcdefghijk')
    const input = frame(body)
    for (const size of [1000, 65536, 1500000]) {
      const splitter = new FrameSplitter()
      const frames: Buffer[] = []
      for (let position = 0; position < input.length; position += size) {
        splitter.push(input.subarray(position, position + size))
        drain(splitter, frames)
      }
      expect(frames).toHaveLength(1)
      expect(frames[0]!.equals(body)).toBe(true)
    }
  })

  test('reassembles 1 MiB of single-byte chunks in linear time', () => {
    const input = frame(Buffer.alloc(1024 * 1024, 7))
    const splitter = new FrameSplitter()
    const frames: Buffer[] = []
    for (let position = 0; position < input.length; position++) {
      splitter.push(input.subarray(position, position + 1))
      drain(splitter, frames)
    }
    expect(frames).toHaveLength(1)
    expect(frames[0]!.length).toBe(1024 * 1024)
  })
})

/** Allocates buffers in powers of two, and records each request and release. */
class RecordingBufferPool implements FrameAllocator {
  readonly requests: { bytesMin: number; bytesBest: number }[] = []
  readonly released: Buffer[] = []
  #idle: Buffer | null

  constructor(idle: Buffer | null = null) {
    this.#idle = idle
  }

  acquire(bytesMin: number, bytesBest: number): Buffer {
    this.requests.push({ bytesMin, bytesBest })
    const idle = this.#idle
    this.#idle = null
    return idle !== null && idle.length >= bytesBest
      ? idle
      : Buffer.alloc(2 ** Math.ceil(Math.log2(bytesMin)))
  }

  release(buffer: Buffer): void {
    this.released.push(buffer)
  }
}

function nextFrame(splitter: FrameSplitter): FrameStep {
  const step = splitter.next()
  if (step.kind !== 'frame') throw new Error(`expected a frame, got ${step.kind}`)
  return step
}

/**
 * Simulates a socket read of up to `count` bytes into the direct read target, or into `scratch` if there is
 * none.
 */
function readInto(splitter: FrameSplitter, scratch: Buffer, bytes: Buffer, count: number): number {
  const target = splitter.directReadTarget()
  const read = Math.min(count, bytes.length, (target ?? scratch).length)
  bytes.copy(target ?? scratch, 0, 0, read)
  if (target === null) splitter.pushBorrowed(scratch.subarray(0, read))
  else splitter.commitDirectRead(read)
  return read
}

describe('FrameSplitter with borrowed chunks', () => {
  test('keeps frames and buffered bytes intact when the chunk is overwritten', () => {
    const input = Buffer.concat([frame(pattern(300, 1)), frame(pattern(50, 2)), frame(pattern(70, 3))])
    for (let splitAt = 0; splitAt <= input.length; splitAt++) {
      const splitter = new FrameSplitter()
      const frames: Buffer[] = []
      const scratch = Buffer.alloc(input.length)
      for (const part of [input.subarray(0, splitAt), input.subarray(splitAt)]) {
        part.copy(scratch)
        splitter.pushBorrowed(scratch.subarray(0, part.length))
        const first = splitter.next()
        if (first.kind === 'need-lease') splitter.grant()
        else if (first.kind === 'frame') frames.push(first.frame)
        splitter.copyBorrowed()
        scratch.fill(0xee)
        drain(splitter, frames)
      }
      expect(frames).toEqual([pattern(300, 1), pattern(50, 2), pattern(70, 3)])
      expect(splitter.isAtBoundary).toBe(true)
    }
  })

  test('throws if a chunk is pushed before the borrowed one was copied', () => {
    const splitter = new FrameSplitter()
    splitter.pushBorrowed(Buffer.from([0, 0, 0, 1]))
    expect(() => splitter.push(Buffer.from([7]))).toThrow('must be copied')
  })
})

describe('FrameSplitter direct reads', () => {
  test('offers a target that covers exactly the rest of a large frame', () => {
    const body = pattern(100_000, 5)
    const splitter = new FrameSplitter()
    splitter.pushBorrowed(Buffer.concat([frame(body).subarray(0, 1000)]))
    expect(splitter.directReadTarget()).toBe(null)
    expect(splitter.next().kind).toBe('need-lease')
    expect(splitter.directReadTarget()).toBe(null)
    splitter.grant()
    expect(splitter.next().kind).toBe('more')
    splitter.copyBorrowed()
    const target = splitter.directReadTarget()!
    expect(target.length).toBe(body.length - 996)
    body.copy(target, 0, 996, 50_000)
    splitter.commitDirectRead(50_000 - 996)
    expect(splitter.next().kind).toBe('more')
    body.copy(splitter.directReadTarget()!, 0, 50_000)
    splitter.commitDirectRead(50_000)
    expect(splitter.directReadTarget()).toBe(null)
    const { frame: read, buffer } = nextFrame(splitter)
    expect(read.equals(body)).toBe(true)
    expect(read.buffer).toBe(target.buffer)
    expect(buffer!.buffer).toBe(target.buffer)
    expect(splitter.isAtBoundary).toBe(true)
  })

  test('offers no target for a small frame, between frames, or while chunks are queued', () => {
    const splitter = new FrameSplitter()
    expect(splitter.directReadTarget()).toBe(null)
    splitter.push(frame(pattern(1000, 1)).subarray(0, 10))
    splitter.next()
    splitter.grant()
    splitter.next()
    expect(splitter.directReadTarget()).toBe(null)
    splitter.push(pattern(994, 1))
    splitter.push(Buffer.from([0, 1, 0, 0]))
    expect(splitter.next().kind).toBe('frame')
    expect(splitter.next().kind).toBe('need-lease')
    splitter.grant()
    splitter.push(pattern(7, 1))
    expect(splitter.directReadTarget()).toBe(null)
    splitter.next()
    expect(splitter.directReadTarget()!.length).toBe(65536 - 7)
  })

  test('throws if more bytes are committed than the target holds', () => {
    const splitter = new FrameSplitter()
    expect(() => splitter.commitDirectRead(1)).toThrow('target')
  })

  test('A9: allocates 1 MiB for a large frame and doubles the buffer as data arrives', () => {
    const buffers = new RecordingBufferPool()
    const splitter = new FrameSplitter(FRAME_BYTES_MAX, buffers)
    const bytes = 5_000_000
    const size = Buffer.alloc(4)
    size.writeInt32BE(bytes)
    splitter.push(size)
    splitter.next()
    splitter.grant()
    const body = pattern(bytes, 3)
    for (let at = 0; at < bytes; ) {
      const target = splitter.directReadTarget()!
      at += body.copy(target, 0, at)
      splitter.commitDirectRead(target.length)
    }
    expect(nextFrame(splitter).frame.equals(body)).toBe(true)
    expect(buffers.requests.map(({ bytesMin }) => bytesMin)).toEqual([1048576, 2097154, 5_000_000])
    expect(buffers.released.map(({ length }) => length)).toEqual([1048576, 4194304])
  })

  test('uses an idle pooled buffer for the entire frame', () => {
    const idle = Buffer.alloc(4 * 1024 * 1024)
    const buffers = new RecordingBufferPool(idle)
    const splitter = new FrameSplitter(FRAME_BYTES_MAX, buffers)
    const size = Buffer.alloc(4)
    size.writeInt32BE(3_000_000)
    splitter.push(size)
    splitter.next()
    splitter.grant()
    expect(splitter.directReadTarget()!.length).toBe(3_000_000)
    splitter.commitDirectRead(3_000_000)
    const { frame: read, buffer } = nextFrame(splitter)
    expect(read.length).toBe(3_000_000)
    expect(buffer).toBe(idle)
  })
})

/** Simulates a socket read into a new buffer. Pushes the bytes if the splitter does not adopt the buffer. */
function adoptOrPush(splitter: FrameSplitter, bytes: Buffer, count: number): number {
  const buffer = Buffer.alloc(131_072, 0xee)
  const read = bytes.copy(buffer, 0, 0, Math.min(count, bytes.length))
  if (!splitter.adopt(buffer, read)) splitter.push(buffer.subarray(0, read))
  return read
}

describe('FrameSplitter with adopted buffers', () => {
  const body = pattern(100_000, 3)
  const stream = Buffer.concat([frame(body), frame(pattern(9, 4))])

  function splitterWithAdoptedBuffer(
    count: number,
    length = 131_072,
  ): { splitter: FrameSplitter; buffer: Buffer; read: number } {
    const splitter = new FrameSplitter()
    const buffer = Buffer.alloc(length)
    const read = stream.copy(buffer, 0, 0, count)
    expect(splitter.adopt(buffer, read)).toBe(true)
    return { splitter, buffer, read }
  }

  test('does not copy the frame, even if the rest of it arrives later', () => {
    for (const count of [4, 5, 6, 50_000, 100_003, 100_004]) {
      const { splitter, buffer, read } = splitterWithAdoptedBuffer(count)
      expect(splitter.isAwaitingLease).toBe(true)
      expect(splitter.peekInt16()).toBe(count < 6 ? null : body.readInt16BE(0))
      expect(splitter.next()).toEqual({ kind: 'need-lease', bytes: 100_000 })
      splitter.grant()
      const rest = splitter.next().kind === 'more' ? splitter.directReadTarget()! : Buffer.alloc(0)
      expect(rest.length).toBe(100_004 - read)
      if (rest.length > 0) {
        stream.copy(rest, 0, read)
        splitter.commitDirectRead(rest.length)
        const step = nextFrame(splitter)
        expect(step.frame.equals(body)).toBe(true)
        expect(step.buffer).toBe(buffer)
        expect(step.frame.byteOffset).toBe(4)
      }
      expect(splitter.isAtBoundary).toBe(true)
    }
  })

  test('treats bytes after the frame as the start of the next frame', () => {
    for (const count of [100_005, 100_008, 100_010, stream.length]) {
      const { splitter, read } = splitterWithAdoptedBuffer(count)
      const frames: Buffer[] = []
      drain(splitter, frames)
      splitter.push(Buffer.from(stream.subarray(read)))
      drain(splitter, frames)
      expect(frames.map(({ length }) => length)).toEqual([100_000, 9])
      expect(frames[1]).toEqual(pattern(9, 4))
    }
  })

  test('does not adopt a buffer that is too small or more than twice the frame size', () => {
    for (const length of [100_003, 200_001]) {
      const splitter = new FrameSplitter()
      expect(splitter.adopt(Buffer.concat([stream, Buffer.alloc(length)], length), 1000)).toBe(false)
      expect(splitter.isAtBoundary).toBe(true)
    }
    for (const size of [32_768, -1, 2 ** 31 - 1]) {
      const buffer = Buffer.alloc(40_000)
      buffer.writeInt32BE(size)
      expect(new FrameSplitter().adopt(buffer, 40_000)).toBe(false)
    }
    expect(new FrameSplitter().adopt(Buffer.alloc(100), 3)).toBe(false)
  })

  test('expects another frame of the same size after a large frame', () => {
    const splitter = new FrameSplitter()
    expect(splitter.expectedFrameBytes).toBe(0)
    for (const [size, likely] of [
      [100_000, 100_004],
      [32_768, 0],
      [32_769, 32_773],
    ] as const) {
      splitter.push(frame(pattern(size, 1)))
      drain(splitter, [])
      expect(splitter.expectedFrameBytes).toBe(likely)
    }
    splitter.push(Buffer.alloc(1))
    splitter.next()
    expect(splitter.expectedFrameBytes).toBe(0)
  })
})

test('B2: returns the same frames for any mix of pushed, borrowed and adopted chunks', () => {
  const sizes = fc.array(fc.oneof(fc.nat(300), fc.integer({ min: 30_000, max: 80_000 })), { maxLength: 8 })
  const steps = fc.infiniteStream(
    fc.record({
      count: fc.oneof(fc.nat(20), fc.nat(40_000), fc.nat(100_000)),
      way: fc.constantFrom('lend' as const, 'push' as const, 'adopt' as const),
      takes: fc.boolean(),
    }),
  )
  fc.assert(
    fc.property(sizes, steps, (lengths, reads) => {
      const expected = lengths.map((length, index) => pattern(length, index))
      const input = Buffer.concat(expected.map(frame))
      const splitter = new FrameSplitter()
      const scratch = Buffer.alloc(16_384)
      const frames: Buffer[] = []
      for (let at = 0; at < input.length; ) {
        const { count, way, takes } = reads.next().value
        const rest = input.subarray(at)
        if (way === 'adopt' && splitter.isAtBoundary) at += adoptOrPush(splitter, rest, count)
        else if (way === 'lend') at += readInto(splitter, scratch, rest, count + 1)
        else {
          splitter.push(Buffer.from(rest.subarray(0, count)))
          at += Math.min(count, rest.length)
        }
        if (takes) drain(splitter, frames)
        splitter.copyBorrowed()
        scratch.fill(0xee)
      }
      drain(splitter, frames)
      expect(frames.map(({ length }) => length)).toEqual(lengths)
      expect(frames.every((read, index) => read.equals(expected[index]!))).toBe(true)
      expect(splitter.isAtBoundary).toBe(true)
    }),
    { numRuns: 200 },
  )
})

test('peeks at the API key before the lease is granted, however the input is split', () => {
  const stream = Buffer.from('00000005ff12aabbcc', 'hex')
  for (let splitAt = 1; splitAt < stream.length; splitAt++) {
    const splitter = new FrameSplitter()
    expect(splitter.peekInt16()).toBe(null)
    splitter.push(stream.subarray(0, splitAt))
    splitter.next()
    expect(splitter.peekInt16()).toBe(splitAt >= 6 ? -238 : null)
    splitter.push(stream.subarray(splitAt))
    expect(splitter.next()).toEqual({ kind: 'need-lease', bytes: 5 })
    expect(splitter.peekInt16()).toBe(-238)
    splitter.grant()
    expect(splitter.next()).toMatchObject({ kind: 'frame', frame: stream.subarray(4) })
  }
})

test('peeks at an API key that is split between an adopted buffer and the next chunk', () => {
  const stream = Buffer.alloc(40_004)
  stream.writeInt32BE(40_000)
  stream.writeInt16BE(0x0c0d, 4)
  for (const count of [4, 5, 6]) {
    const splitter = new FrameSplitter()
    const buffer = Buffer.alloc(65_536)
    stream.copy(buffer, 0, 0, count)
    expect(splitter.adopt(buffer, count)).toBe(true)
    splitter.push(stream.subarray(count))
    expect(splitter.peekInt16()).toBe(0x0c0d)
  }
})

test('retains no buffer for each tiny TLS record of a frame that waits for memory', () => {
  const input = Buffer.alloc(100_004, 'abcdefg')
  input.writeInt32BE(100_000)
  const splitter = new FrameSplitter()
  const before = liveBytes()
  for (let position = 0; position < input.length; position += 3) {
    splitter.pushBorrowed(input.subarray(position, position + 3))
    splitter.next()
    splitter.copyBorrowed()
  }
  expect(liveBytes() - before).toBeLessThan(1_500_000)
  splitter.grant()
  const step = splitter.next()
  expect(step.kind === 'frame' && step.frame.equals(input.subarray(4))).toBe(true)
})
