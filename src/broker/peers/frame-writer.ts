import { writeInt32 } from '../../base/bytes.ts'
import { FRAME_PREFIX_BYTES, LENGTH_BYTES } from './frame.ts'

const BLOCK_BYTES = 64 * 1024
/** Payloads up to this size are copied, which is cheaper than passing another buffer to the kernel. */
const COPIED_BYTES_MAX = 8 * 1024

/** The frames for one socket write. */
interface WriteBatch {
  readonly pieces: readonly Buffer[]
  /** Call once the socket no longer references the pieces. */
  readonly written: () => void
}

/**
 * Batches the frames sent on one connection in one event loop iteration. Small payloads are copied into a
 * shared block; large payloads are written without a copy.
 */
export class FrameWriter {
  /** The bytes added since the last `take`. */
  pendingBytes = 0
  #block: Buffer = Buffer.alloc(0)
  #blockStart = 0
  #blockEnd = 0
  /** The number of batches that are still being written. The block cannot be overwritten until this is 0. */
  #inFlightBatches = 0
  #pieces: Buffer[] = []
  #releases: (() => void)[] = []

  /** Adds a frame. `header` is copied, and `bytes` are borrowed until `onReleased` is called. */
  add(kind: number, header: Buffer, bytes: readonly Buffer[], onReleased: (() => void) | null): void {
    let byteLength = 0
    for (const piece of bytes) byteLength += piece.length
    const isCopied = byteLength <= COPIED_BYTES_MAX
    const headBytes = FRAME_PREFIX_BYTES + header.length
    const start = this.#reserve(isCopied ? headBytes + byteLength : headBytes)
    const block = this.#block
    writeInt32(block, start, headBytes - LENGTH_BYTES + byteLength)
    block[start + LENGTH_BYTES] = kind
    writeInt32(block, start + LENGTH_BYTES + 1, header.length)
    let end = start + FRAME_PREFIX_BYTES
    end += header.copy(block, end)
    if (isCopied) for (const piece of bytes) end += piece.copy(block, end)
    this.#blockEnd = end
    this.pendingBytes += headBytes + byteLength
    if (!isCopied) {
      this.#sealPiece()
      for (const piece of bytes) this.#pieces.push(piece)
    }
    if (onReleased !== null) this.#releases.push(onReleased)
  }

  /** Removes and returns the pending frames as one batch. */
  take(): WriteBatch {
    this.#sealPiece()
    const pieces = this.#pieces
    const releases = this.#releases
    this.#pieces = []
    this.#releases = []
    this.pendingBytes = 0
    this.#inFlightBatches++
    const written = (): void => {
      this.#inFlightBatches--
      for (const release of releases) release()
    }
    return { pieces, written }
  }

  /** Reserves `byteLength` contiguous bytes and returns their position in the block. */
  #reserve(byteLength: number): number {
    if (this.#inFlightBatches === 0 && this.#pieces.length === 0 && this.#blockStart === this.#blockEnd) {
      this.#blockStart = 0
      this.#blockEnd = 0
    }
    if (this.#blockEnd + byteLength > this.#block.length) {
      this.#sealPiece()
      this.#block = Buffer.allocUnsafeSlow(Math.max(BLOCK_BYTES, byteLength))
      this.#blockStart = 0
      this.#blockEnd = 0
    }
    return this.#blockEnd
  }

  #sealPiece(): void {
    if (this.#blockStart < this.#blockEnd)
      this.#pieces.push(this.#block.subarray(this.#blockStart, this.#blockEnd))
    this.#blockStart = this.#blockEnd
  }
}
