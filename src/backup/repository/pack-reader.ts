import { createHash } from 'node:crypto'
import { type ObjectStore, StoreError } from '../../storage/objects/object-store.ts'
import type { BatchRange } from './batch-ranges.ts'
import { corruptPackError, type Extent, PACKS_PREFIX, type PackRef } from './pack-file-writer.ts'

/**
 * Size of each read from the object store. The next window is prefetched while the current window is
 * consumed.
 */
const WINDOW_BYTES = 8 * 1024 * 1024

interface Window {
  readonly position: number
  readonly bytes: Promise<Buffer>
}

/** Reads a backup pack file sequentially, with read-ahead. Large skipped ranges are not fetched. */
export class PackReader {
  readonly #store: ObjectStore
  readonly #pack: PackRef
  readonly #windowBytes: number
  #current: Window | null = null
  #next: Window | null = null

  constructor(store: ObjectStore, pack: PackRef, windowBytes = WINDOW_BYTES) {
    this.#store = store
    this.#pack = pack
    this.#windowBytes = windowBytes
  }

  /**
   * Yields the bytes of an extent. Extents must be requested in file order. The last chunk is yielded only
   * after the extent's checksum is verified.
   * @throws StoreError `corrupt`
   */
  async *read(extent: Extent): AsyncGenerator<Buffer> {
    const hash = createHash('sha256')
    const end = extent.position + extent.byteLength
    let pending: Buffer | null = null
    for (let position = extent.position; position < end; ) {
      const window = await this.#windowAt(position)
      const bytes = window.bytes.subarray(position - window.position, end - window.position)
      if (bytes.length === 0)
        throw new StoreError(
          'corrupt',
          `backup file ${this.#store.url}/${PACKS_PREFIX}${this.#pack.name} is truncated`,
        )
      hash.update(bytes)
      position += bytes.length
      if (pending !== null) yield pending
      pending = bytes
    }
    if (hash.digest('hex') !== extent.digest)
      throw corruptPackError(
        this.#store,
        this.#pack,
        `partition ${extent.partition} of topic ${extent.topicId}`,
      )
    if (pending !== null) yield pending
  }

  /** Like `read`, but returns the whole extent at once. */
  async readRange(extent: Extent): Promise<BatchRange> {
    const chunks: Buffer[] = []
    for await (const bytes of this.read(extent)) chunks.push(bytes)
    return {
      bytes: chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks),
      from: extent.from,
      to: extent.to,
    }
  }

  async #windowAt(position: number): Promise<{ readonly position: number; readonly bytes: Buffer }> {
    let window = this.#current
    if (window === null || position >= window.position + this.#windowBytes) {
      const { position: nextPosition = Number.POSITIVE_INFINITY } = this.#next ?? {}
      const isNext = position >= nextPosition && position < nextPosition + this.#windowBytes
      window = isNext ? this.#next! : this.#fetchWindow(position)
      this.#current = window
      this.#next = null
    }
    const windowEnd = window.position + this.#windowBytes
    if (this.#next === null && windowEnd < this.#pack.byteLength) this.#next = this.#fetchWindow(windowEnd)
    return { position: window.position, bytes: await window.bytes }
  }

  #fetchWindow(position: number): Window {
    const byteLength = Math.min(this.#windowBytes, this.#pack.byteLength - position)
    const bytes = this.#store.get(`${PACKS_PREFIX}${this.#pack.name}`, position, byteLength)
    // Avoid an unhandled rejection. The error surfaces when the window is awaited.
    bytes.catch(() => {})
    return { position, bytes }
  }
}
