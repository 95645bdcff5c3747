/** A FIFO queue that releases each item when the high watermark reaches the item's offset. */
export class CommitQueue<Item> {
  readonly #release: (item: Item, endOffset: number) => void
  #waiting: { readonly endOffset: number; readonly item: Item }[] = []
  #highWatermark = 0
  #isReleasing = false

  /**
   * Creates a queue that holds items until the high watermark reaches their offsets.
   * @param release Called synchronously for each committed item. It may add more items.
   */
  constructor(release: (item: Item, endOffset: number) => void) {
    this.#release = release
  }

  /**
   * Queues an item until the high watermark reaches `endOffset`. Offsets must not decrease from one item to
   * the next.
   */
  add(item: Item, endOffset: number): void {
    this.#waiting.push({ endOffset, item })
  }

  onCommitted(highWatermark: number): void {
    this.#highWatermark = highWatermark
    if (this.#isReleasing || this.#waiting.length === 0) return
    this.#isReleasing = true
    let count = 0
    for (; count < this.#waiting.length && this.#waiting[count]!.endOffset <= this.#highWatermark; count++) {
      const { item, endOffset } = this.#waiting[count]!
      this.#release(item, endOffset)
    }
    // The queue may already be empty, if a callback unloaded the state machine.
    if (count > 0) this.#waiting = this.#waiting.slice(count)
    this.#isReleasing = false
  }

  clear(): void {
    this.#waiting = []
  }
}
