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

/** The size limit of the pool of released blocks and large-frame buffers, which all connections share. */
const POOLED_BYTES_MAX = 16 * 1024 * 1024
const pool = new BufferPool(POOLED_BYTES_MAX)

const NO_BYTES = Buffer.alloc(0)
const range = { start: 0, end: 0 }

/**
 * The memory of consecutive small frames. It returns to the pool once the reader and all its frames have
 * released it. Leaving blocks to the garbage collector would cause frequent full collections on followers.
 */
class Block {
  readonly memory: Buffer
  #referenceCount = 1

  constructor(byteLength: number) {
    this.memory = byteLength === BLOCK_BYTES ? pool.acquire(byteLength) : Buffer.allocUnsafeSlow(byteLength)
  }

  /** Whether a frame may still reference the memory. */
  get isShared(): boolean {
    return this.#referenceCount > 1
  }

  /** Adds a reference, and returns the function that releases it. */
  retain(): () => void {
    this.#referenceCount++
    return this.release
  }

  readonly release = (): void => {
    if (--this.#referenceCount === 0 && this.memory.length === BLOCK_BYTES) pool.release(this.memory)
  }
}

/**
 * Splits an inter-broker byte stream into frames in place, without doing I/O. Read into `target()`, call
 * `filled`, then call `next` until it returns null. Small frames share a block, so copy their bytes to retain
 * them for long.
 */
export class FrameReader {
  #frameBytesMax: number
  #blockBytes: number
  #block: Block
  /** The memory that is being filled: the block, or the dedicated buffer of a large frame. */
  #buffer: Buffer
  /** The bytes from here to `#end` have not been returned as frames yet. */
  #start = 0
  #end = 0
  /** The position in the block at which to resume once the frame in the dedicated buffer is complete. */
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
    this.#block = new Block(frameBytesMax)
    this.#buffer = this.#block.memory
  }

  /** Raises the size limit for frames. */
  raiseFrameLimit(frameBytesMax: number): void {
    this.#frameBytesMax = frameBytesMax
    this.#blockBytes = BLOCK_BYTES
  }

  /** Returns the buffer for the next read. Call only after `next` has returned null. */
  target(): Buffer {
    if (this.#dedicatedBuffer === null) {
      const pendingBytes = this.#end - this.#start
      const frameBytes = pendingBytes < LENGTH_BYTES ? 0 : LENGTH_BYTES + readInt32(this.#buffer, this.#start)
      if (frameBytes > SHARED_FRAME_BYTES_MAX) this.#moveToDedicatedBuffer(frameBytes)
      else if (!this.#hasCapacity(frameBytes)) this.#moveToNewBlock()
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
    let release: (() => void) | null = null
    if (dedicated !== null) release = () => pool.release(dedicated)
    else if (payloadStart < end) release = this.#block.retain()
    this.#start = end
    if (this.#start === this.#end) this.#rewind()
    return { kind, fields, bytes, release }
  }

  /** Returns to the shared block between frames, and reuses it from the start if no frame references it. */
  #rewind(): void {
    const position = this.#dedicatedBuffer === null ? this.#end : this.#savedBlockStart
    this.#dedicatedBuffer = null
    this.#buffer = this.#block.memory
    this.#start = this.#block.isShared ? position : 0
    this.#end = this.#start
  }

  #moveToNewBlock(): void {
    const previous = this.#block
    this.#block = new Block(this.#blockBytes)
    this.#moveTo(this.#block.memory)
    previous.release()
  }

  /** Moves the partly read frame to a buffer from the pool. */
  #moveToDedicatedBuffer(frameBytes: number): void {
    this.#savedBlockStart = this.#start
    this.#dedicatedBuffer = pool.acquire(frameBytes)
    this.#moveTo(this.#dedicatedBuffer.subarray(0, frameBytes))
  }

  #moveTo(buffer: Buffer): void {
    this.#buffer.copy(buffer, 0, this.#start, this.#end)
    this.#buffer = buffer
    this.#end -= this.#start
    this.#start = 0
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
