import { DECOMPRESSION_LIMITS } from '../../protocol/compression.ts'
import { batchIsControl } from '../../protocol/record-batch.ts'
import { decompressBatchAsync, needsAsyncDecompression } from '../../protocol/records-body.ts'

/**
 * Decompresses the current batch of a compaction scan off the main thread, if doing so inline would block the
 * event loop.
 */
export class BatchDecompressor {
  /** The decompressed current batch, or null if the caller should read the original bytes. */
  decompressed: Buffer | null = null
  #filePosition = -1
  #pending: Promise<void> | null = null

  /**
   * Returns true if the batch can be read now. Otherwise starts decompressing it: leave `buffer` unchanged,
   * await `waitUntilReady`, and call again.
   */
  prepare(buffer: Buffer, position: number, filePosition: number): boolean {
    if (filePosition === this.#filePosition) return true
    this.decompressed = null
    this.#filePosition = filePosition
    if (batchIsControl(buffer, position) || !needsAsyncDecompression(buffer, position)) return true
    this.#pending = decompressBatchAsync(buffer, position, DECOMPRESSION_LIMITS).then((result) => {
      this.decompressed = Buffer.isBuffer(result) ? result : null
    })
    return false
  }

  async waitUntilReady(): Promise<void> {
    await this.#pending
    this.#pending = null
  }
}
