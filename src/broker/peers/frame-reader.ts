import { BufferPool } from '../../base/buffer-pool.ts'
import { readInt32 } from '../../base/bytes.ts'
import {
  FRAME_HEADER_BYTES_MAX,
  FRAME_PREFIX_BYTES,
  type Frame,
  FrameError,
  LENGTH_BYTES,
  packr,
} from './frame.ts'

const BLOCK_BYTES = 128 * 1024
/**
 * A larger frame gets a dedicated buffer, so that it is read without a copy and keeps no other frames in
 * memory.
 */
const SHARED_FRAME_BYTES_MAX = 32 * 1024
/** The smallest free space that is worth a read. */
const READ_BYTES_MIN = 4 * 1024

/** The size limit of the pool of released large-frame buffers, which all connections share. */
const POOLED_BYTES_MAX = 16 * 1024 * 1024
const pool = new BufferPool(POOLED_BYTES_MAX)

const NO_BYTES = Buffer.alloc(0)
const range = { start: 0, end: 0 }

/**
 * Splits an inter-broker byte stream into frames in place, without doing I/O. Read into `target()`, call
 * `filled`, then call `next` until it returns null. Small frames share a block, so copy their bytes to retain
 * them for long.
 */
export class FrameReader {
  #frameBytesMax: number
  #blockBytes: number
  #buffer: Buffer
  /** The bytes from here to `#end` have not been returned as frames yet. */
  #start = 0
  #end = 0
  /** Whether returned frames may still reference the buffer before `#start`. */
  #isShared = false
  /** The shared block and position to resume once the frame in the dedicated buffer is complete. */
  #savedBlock: Buffer | null = null
  #savedBlockStart = 0
  /** The pooled buffer of the large frame that is being read. */
  #dedicatedBuffer: Buffer | null = null

  /**
   * Creates a parser of inter-broker frames. Until `raiseFrameLimit` is called, frames are limited to
   * `frameBytesMax` and the reader uses at most twice that much memory.
   */
  constructor(frameBytesMax: number) {
    this.#frameBytesMax = frameBytesMax
    this.#blockBytes = frameBytesMax
    this.#buffer = Buffer.allocUnsafeSlow(frameBytesMax)
  }

  /** Raises the size limit for frames. */
  raiseFrameLimit(frameBytesMax: number): void {
    this.#frameBytesMax = frameBytesMax
    this.#blockBytes = BLOCK_BYTES
  }

  /** Returns the buffer for the next read. Call only after `next` has returned null. */
  target(): Buffer {
    if (this.#savedBlock === null) {
      const pendingBytes = this.#end - this.#start
      const frameBytes = pendingBytes < LENGTH_BYTES ? 0 : LENGTH_BYTES + readInt32(this.#buffer, this.#start)
      if (frameBytes > SHARED_FRAME_BYTES_MAX) this.#moveToDedicatedBuffer(frameBytes)
      else if (!this.#hasCapacity(frameBytes)) this.#moveTo(Buffer.allocUnsafeSlow(this.#blockBytes))
    }
    return this.#buffer.subarray(this.#end)
  }

  /**
   * Returns whether the current frame fits in the buffer or, if its length is unknown, whether there is
   * enough space for a read.
   */
  #hasCapacity(frameBytes: number): boolean {
    const { length } = this.#buffer
    if (frameBytes > 0) return this.#start + frameBytes <= length
    return this.#end === 0 ? length >= this.#blockBytes : length - this.#end >= READ_BYTES_MIN
  }

  filled(count: number): void {
    this.#end += count
  }

  /**
   * Returns the next complete frame, or null if more bytes are needed.
   * @throws FrameError if the stream is malformed.
   */
  next(): Frame | null {
    const buffer = this.#buffer
    const start = this.#start
    const pendingBytes = this.#end - start
    if (pendingBytes < LENGTH_BYTES) return null
    const length = readInt32(buffer, start)
    if (length < FRAME_PREFIX_BYTES - LENGTH_BYTES || length > this.#frameBytesMax - LENGTH_BYTES)
      throw new FrameError(`invalid inter-broker frame length: ${length >>> 0} bytes`)
    if (pendingBytes < LENGTH_BYTES + length) return null
    const end = start + LENGTH_BYTES + length
    const headerBytes = readInt32(buffer, start + 5)
    const payloadStart = start + FRAME_PREFIX_BYTES + headerBytes
    if (headerBytes <= 0 || headerBytes > FRAME_HEADER_BYTES_MAX || payloadStart > end)
      throw new FrameError(`invalid inter-broker frame header length: ${headerBytes >>> 0} bytes`)
    const kind = buffer[start + 4]!
    const fields = decodeHeader(buffer, start + FRAME_PREFIX_BYTES, payloadStart)
    const bytes = payloadStart === end ? NO_BYTES : buffer.subarray(payloadStart, end)
    const dedicated = this.#dedicatedBuffer
    const release = dedicated === null ? null : () => pool.release(dedicated)
    this.#dedicatedBuffer = null
    this.#start = end
    if (payloadStart < end) this.#isShared = true
    if (this.#start === this.#end) this.#rewind()
    return { kind, fields, bytes, release }
  }

  /** Returns to the shared block between frames, and reuses it from the start if no frame references it. */
  #rewind(): void {
    if (this.#savedBlock !== null) {
      this.#buffer = this.#savedBlock
      this.#savedBlock = null
      this.#start = this.#savedBlockStart
      this.#end = this.#savedBlockStart
      this.#isShared = this.#savedBlockStart > 0
    } else if (!this.#isShared) {
      this.#start = 0
      this.#end = 0
    }
  }

  /** Moves the partly read frame to a buffer from the pool. */
  #moveToDedicatedBuffer(frameBytes: number): void {
    const block = this.#buffer
    const blockStart = this.#isShared ? this.#start : 0
    this.#dedicatedBuffer = pool.acquire(frameBytes)
    this.#moveTo(this.#dedicatedBuffer.subarray(0, frameBytes))
    this.#savedBlock = block
    this.#savedBlockStart = blockStart
  }

  #moveTo(buffer: Buffer): void {
    this.#buffer.copy(buffer, 0, this.#start, this.#end)
    this.#buffer = buffer
    this.#end -= this.#start
    this.#start = 0
    this.#isShared = false
  }
}

function decodeHeader(buffer: Buffer, start: number, end: number): readonly unknown[] {
  let fields: unknown
  range.start = start
  range.end = end
  try {
    fields = packr.unpack(buffer, range)
  } catch {
    fields = null
  }
  if (!Array.isArray(fields)) throw new FrameError('the inter-broker frame header is not a MessagePack array')
  return fields
}
