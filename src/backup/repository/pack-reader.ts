import { createHash } from 'node:crypto'
import { type ObjectStore, StoreError } from '../store/object-store.ts'
import { damaged, type Extent, PACKS, type PackRef } from './pack.ts'

/** Bytes that are asked for at a time; the next are asked for meanwhile. */
const WINDOW_BYTES = 8 * 1024 * 1024

interface Window {
  readonly position: number
  readonly bytes: Promise<Buffer>
}

/** A pack that is read from its beginning to its end; what is left out is not fetched, if that is much. */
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

  /** The bytes of an extent, which lies behind those that were asked for before. The last piece comes when all of them are known to be right. */
  async *read(extent: Extent): AsyncGenerator<Buffer> {
    const hash = createHash('sha256')
    const end = extent.position + extent.byteLength
    let held: Buffer | null = null
    for (let at = extent.position; at < end; ) {
      const window = await this.#windowAt(at)
      const bytes = window.bytes.subarray(at - window.position, end - window.position)
      if (bytes.length === 0)
        throw new StoreError(
          'damaged',
          `backup file ${this.#store.url}/${PACKS}${this.#pack.name} is truncated`,
        )
      hash.update(bytes)
      at += bytes.length
      if (held !== null) yield held
      held = bytes
    }
    if (hash.digest('hex') !== extent.digest)
      throw damaged(this.#store, this.#pack, `partition ${extent.partition} of topic ${extent.topicId}`)
    if (held !== null) yield held
  }

  async #windowAt(position: number): Promise<{ readonly position: number; readonly bytes: Buffer }> {
    let window = this.#current
    if (window === null || position >= window.position + this.#windowBytes) {
      const { position: nextPosition = Number.POSITIVE_INFINITY } = this.#next ?? {}
      const isNext = position >= nextPosition && position < nextPosition + this.#windowBytes
      window = isNext ? this.#next! : this.#ask(position)
      this.#current = window
      this.#next = null
    }
    const behind = window.position + this.#windowBytes
    if (this.#next === null && behind < this.#pack.byteLength) this.#next = this.#ask(behind)
    return { position: window.position, bytes: await window.bytes }
  }

  #ask(position: number): Window {
    const byteLength = Math.min(this.#windowBytes, this.#pack.byteLength - position)
    const bytes = this.#store.get(`${PACKS}${this.#pack.name}`, position, byteLength)
    // Whoever needs them hears of it.
    bytes.catch(() => {})
    return { position, bytes }
  }
}
