/**
 * Tracks the sizes of uncommitted batches, so that delayed fetches learn how many bytes each advance of the
 * high watermark makes readable (E1).
 */
export class UncommittedBytes {
  readonly #batches: { readonly endOffset: number; readonly bytes: number }[] = []

  add(endOffset: number, bytes: number): void {
    this.#batches.push({ endOffset, bytes })
  }

  /** Removes the batches that end after `offset`, following a log truncation. */
  truncateTo(offset: number): void {
    while (this.#batches.length > 0 && this.#batches.at(-1)!.endOffset > offset) this.#batches.pop()
  }

  /** Removes the batches that end at or before `offset`, and returns their total size in bytes. */
  takeUpTo(offset: number): number {
    let bytes = 0
    let count = 0
    for (const batch of this.#batches) {
      if (batch.endOffset > offset) break
      bytes += batch.bytes
      count++
    }
    if (count > 0) this.#batches.splice(0, count)
    return bytes
  }
}
