/**
 * Tracks long-lived memory against a limit. The owner calls `fits` before allocating and reports every change
 * with `add`. Accounts form a tree, in which a child's bytes also count against its parent. Unlike
 * `ByteBudget`, an account has no wait queue: the caller rejects what does not fit.
 */
export class ByteAccount {
  #capacityBytes: number
  readonly #parent: ByteAccount | null
  readonly #guaranteedBytes: number
  #usedBytes = 0

  /**
   * Creates a tracker of memory use with a limit. `parent` is also charged for its bytes. Up to
   * `guaranteedBytes` fit even if the parent is full.
   */
  constructor(capacityBytes: number, parent: ByteAccount | null = null, guaranteedBytes = 0) {
    this.#capacityBytes = capacityBytes
    this.#parent = parent
    this.#guaranteedBytes = guaranteedBytes
  }

  get capacityBytes(): number {
    return this.#capacityBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  /**
   * Returns whether `bytes` more fit within this account's capacity, ignoring its ancestors. Always true if
   * `bytes` is not positive.
   */
  fitsLocally(bytes: number): boolean {
    return bytes <= 0 || this.#usedBytes + bytes <= this.capacityBytes
  }

  /** Returns whether `bytes` more fit within the capacity of this account and of all its ancestors. */
  fits(bytes: number): boolean {
    if (!this.fitsLocally(bytes)) return false
    return (
      this.#parent === null || this.#usedBytes + bytes <= this.#guaranteedBytes || this.#parent.fits(bytes)
    )
  }

  /** Raises the capacity to at least `bytes`, and that of the parent to twice as much. */
  raiseCapacity(bytes: number): void {
    if (bytes <= this.#capacityBytes) return
    this.#parent?.raiseCapacity(2 * bytes)
    this.#capacityBytes = bytes
  }

  /** Records allocated bytes, or freed bytes if negative. Does not enforce the capacity. */
  add(bytes: number): void {
    this.#usedBytes += bytes
    this.#parent?.add(bytes)
  }

  /** Frees all bytes of this account, in its ancestors too. Call when the owner is closed. */
  clear(): void {
    this.add(-this.#usedBytes)
  }
}

/**
 * An upper bound for the heap that a string's characters use. V8 needs two bytes each if any character is
 * outside Latin-1.
 */
export function textBytes(text: string): number {
  for (let index = 0; index < text.length; index++) if (text.charCodeAt(index) > 0xff) return 2 * text.length
  return text.length
}
