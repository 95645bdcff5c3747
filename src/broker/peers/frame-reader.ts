import { BufferPool } from '../../base/buffer-pool.ts'
import { readInt32 } from '../../base/bytes.ts'
import { CONTROL_BYTES_MAX, type Frame, FrameError, HEAD_BYTES, LENGTH_BYTES, packr } from './frame.ts'

const BLOCK_BYTES = 128 * 1024
/** A larger frame gets memory of its own, so that it is read without a copy and holds nothing but itself. */
const SHARED_FRAME_BYTES_MAX = 32 * 1024
/** With less room than this a read is not worth it. */
const ROOM_BYTES_MIN = 4 * 1024

/** The memory of large frames that somebody was done with, of all connections. */
const POOLED_BYTES_MAX = 16 * 1024 * 1024
const pool = new BufferPool(POOLED_BYTES_MAX)

const NO_BYTES = Buffer.alloc(0)
const range = { start: 0, end: 0 }

/**
 * Cuts the stream of one connection into frames, in the memory that it was read to. No I/O: bytes are put into `target` and
 * announced by `filled`, then `next` is called until there is no more. Small frames lie in blocks with others: who keeps the bytes
 * of one for long copies them.
 */
export class FrameReader {
  #frameBytesMax: number
  #blockBytes: number
  #memory: Buffer
  /** The bytes from here to `#end` are not handed out yet. */
  #start = 0
  #end = 0
  /** Somebody may hold bytes of the memory before `#start`. */
  #isShared = false
  /** The block that goes on when a frame with memory of its own is whole, and where. */
  #block: Buffer | null = null
  #blockStart = 0
  /** The memory of its own that a frame has, as the pool knows it. */
  #own: Buffer | null = null

  /** Frames are at most `frameBytesMax` long, and no more memory than twice that is taken until `widen`. */
  constructor(frameBytesMax: number) {
    this.#frameBytesMax = frameBytesMax
    this.#blockBytes = frameBytesMax
    this.#memory = Buffer.allocUnsafeSlow(frameBytesMax)
  }

  /** Takes larger frames from now on. */
  widen(frameBytesMax: number): void {
    this.#frameBytesMax = frameBytesMax
    this.#blockBytes = BLOCK_BYTES
  }

  /** The memory for the next bytes. `next` has returned null before. */
  target(): Buffer {
    if (this.#block === null) {
      const pendingBytes = this.#end - this.#start
      const frameBytes = pendingBytes < LENGTH_BYTES ? 0 : LENGTH_BYTES + readInt32(this.#memory, this.#start)
      if (frameBytes > SHARED_FRAME_BYTES_MAX) this.#separate(frameBytes)
      else if (!this.#hasRoom(frameBytes)) this.#move(Buffer.allocUnsafeSlow(this.#blockBytes))
    }
    return this.#memory.subarray(this.#end)
  }

  /** Whether the frame that has begun fits, or where its length is not known, as much as a read should bring. */
  #hasRoom(frameBytes: number): boolean {
    const { length } = this.#memory
    if (frameBytes > 0) return this.#start + frameBytes <= length
    return this.#end === 0 ? length >= this.#blockBytes : length - this.#end >= ROOM_BYTES_MIN
  }

  filled(count: number): void {
    this.#end += count
  }

  /** The next whole frame; null: bytes are missing. Throws a FrameError where there can be none. */
  next(): Frame | null {
    const memory = this.#memory
    const start = this.#start
    const pendingBytes = this.#end - start
    if (pendingBytes < LENGTH_BYTES) return null
    const length = readInt32(memory, start)
    if (length < HEAD_BYTES - LENGTH_BYTES || length > this.#frameBytesMax - LENGTH_BYTES)
      throw new FrameError(`invalid inter-broker frame length: ${length >>> 0} bytes`)
    if (pendingBytes < LENGTH_BYTES + length) return null
    const end = start + LENGTH_BYTES + length
    const controlBytes = readInt32(memory, start + 5)
    const bytesStart = start + HEAD_BYTES + controlBytes
    if (controlBytes <= 0 || controlBytes > CONTROL_BYTES_MAX || bytesStart > end)
      throw new FrameError(`invalid inter-broker frame header length: ${controlBytes >>> 0} bytes`)
    const kind = memory[start + 4]!
    const fields = fieldsIn(memory, start + HEAD_BYTES, bytesStart)
    const bytes = bytesStart === end ? NO_BYTES : memory.subarray(bytesStart, end)
    const own = this.#own
    const release = own === null ? null : () => pool.give(own)
    this.#own = null
    this.#start = end
    if (bytesStart < end) this.#isShared = true
    if (this.#start === this.#end) this.#rest()
    return { kind, fields, bytes, release }
  }

  /** Between two frames: goes on in the block, at its beginning where nobody holds anything of it. */
  #rest(): void {
    if (this.#block !== null) {
      this.#memory = this.#block
      this.#block = null
      this.#start = this.#blockStart
      this.#end = this.#blockStart
      this.#isShared = this.#blockStart > 0
    } else if (!this.#isShared) {
      this.#start = 0
      this.#end = 0
    }
  }

  /** Gives the frame that has begun memory of its own. */
  #separate(frameBytes: number): void {
    const block = this.#memory
    const blockStart = this.#isShared ? this.#start : 0
    this.#own = pool.take(frameBytes)
    this.#move(this.#own.subarray(0, frameBytes))
    this.#block = block
    this.#blockStart = blockStart
  }

  #move(memory: Buffer): void {
    this.#memory.copy(memory, 0, this.#start, this.#end)
    this.#memory = memory
    this.#end -= this.#start
    this.#start = 0
    this.#isShared = false
  }
}

function fieldsIn(memory: Buffer, start: number, end: number): readonly unknown[] {
  let fields: unknown
  range.start = start
  range.end = end
  try {
    fields = packr.unpack(memory, range)
  } catch {
    fields = null
  }
  if (!Array.isArray(fields)) throw new FrameError('the inter-broker frame header is not a MessagePack array')
  return fields
}
