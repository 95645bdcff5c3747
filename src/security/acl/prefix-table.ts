/** A prefix and its value, as a node in a hash collision chain. */
interface Slot<Value> {
  readonly prefix: string
  value: Value
  next: Slot<Value> | null
}

/**
 * A hash table for finding all stored prefixes of a name in one pass. For each of `lengths`, in ascending
 * order, the caller extends a rolling hash and calls `find`. A lookup allocates nothing, and its cost does
 * not depend on the number of prefixes.
 */
export class PrefixTable<Value> {
  readonly #slots = new Map<number, Slot<Value>>()
  readonly #countByLength = new Map<number, number>()
  #lengths: readonly number[] = []

  get lengths(): readonly number[] {
    return this.#lengths
  }

  /**
   * Returns the value stored for the first `length` UTF-16 code units of `name`, or null if there is none.
   * `hash` must be the hash of that prefix.
   */
  find(name: string, length: number, hash: number): Value | null {
    let slot = this.#slots.get(hash) ?? null
    while (slot !== null && !(slot.prefix.length === length && name.startsWith(slot.prefix))) slot = slot.next
    return slot === null ? null : slot.value
  }

  get(prefix: string): Value | null {
    return this.find(prefix, prefix.length, extendPrefixHash(0, prefix, 0, prefix.length))
  }

  /** Sets the value of a prefix, or deletes the prefix if `value` is null. */
  set(prefix: string, value: Value | null): void {
    const hash = extendPrefixHash(0, prefix, 0, prefix.length)
    const chain: Slot<Value>[] = []
    for (let slot = this.#slots.get(hash) ?? null; slot !== null; slot = slot.next)
      if (slot.prefix !== prefix) chain.push(slot)
      else this.#adjustLengthCount(prefix.length, -1)
    if (value !== null) {
      chain.push({ prefix, value, next: null })
      this.#adjustLengthCount(prefix.length, 1)
    }
    for (const [index, slot] of chain.entries()) slot.next = chain[index + 1] ?? null
    if (chain[0] === undefined) this.#slots.delete(hash)
    else this.#slots.set(hash, chain[0])
  }

  #adjustLengthCount(length: number, delta: number): void {
    const before = this.#countByLength.get(length) ?? 0
    if (before + delta === 0) this.#countByLength.delete(length)
    else this.#countByLength.set(length, before + delta)
    if (before === 0 || before + delta === 0)
      this.#lengths = [...this.#countByLength.keys()].sort((a, b) => a - b)
  }
}

/**
 * Extends the hash of the first `from` code units of `name` to the first `to` code units. The empty prefix
 * has hash 0.
 */
export function extendPrefixHash(hash: number, name: string, from: number, to: number): number {
  let result = hash
  for (let index = from; index < to; index++) result = (Math.imul(result, 31) + name.charCodeAt(index)) | 0
  return result
}
