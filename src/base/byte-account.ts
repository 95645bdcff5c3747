/**
 * An accounting of bytes that are kept for long, not for the time of a request: whoever keeps them adds what comes and
 * takes off what goes, and asks before it takes more. Accounts form a tree: what is in a part is in the whole too. Unlike
 * a ByteBudget nobody waits here: what has no room is refused.
 */
export class ByteAccount {
  readonly capacityBytes: number
  readonly #whole: ByteAccount | null
  readonly #ownBytes: number
  #usedBytes = 0

  /** `whole`: what this is a part of. `ownBytes`: so much fits also where others have taken all of the whole. */
  constructor(capacityBytes: number, whole: ByteAccount | null = null, ownBytes = 0) {
    this.capacityBytes = capacityBytes
    this.#whole = whole
    this.#ownBytes = ownBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  /** Whether so many more would stay within the bound of this account alone. What does not grow has room. */
  hasRoom(bytes: number): boolean {
    return bytes <= 0 || this.#usedBytes + bytes <= this.capacityBytes
  }

  /** Whether so many more would stay within the bounds of this account and of all that it is part of. */
  fits(bytes: number): boolean {
    if (!this.hasRoom(bytes)) return false
    return this.#whole === null || this.#usedBytes + bytes <= this.#ownBytes || this.#whole.fits(bytes)
  }

  /** Counts bytes, fewer than none where they go. What is there already counts beyond the bound too. */
  add(bytes: number): void {
    this.#usedBytes += bytes
    this.#whole?.add(bytes)
  }

  /** Its owner is gone, with all that was kept. */
  clear(): void {
    this.add(-this.#usedBytes)
  }
}

/** An upper bound for the heap that a string's characters use. V8 needs two bytes each if any character is outside Latin-1. */
export function textBytes(text: string): number {
  for (let index = 0; index < text.length; index++) if (text.charCodeAt(index) > 0xff) return 2 * text.length
  return text.length
}
