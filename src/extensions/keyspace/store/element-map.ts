import type { ByteString } from '../../../endpoint/resp-reply.ts'

/** A character that no byte string contains. */
const INDEX_PREFIX = '\u0100'
const REINSERTIONS_MAX = 1_024

/**
 * A Map for keys that a client chooses. It prevents two causes of long hash chains in V8:
 * - A string that is an array index is hashed without the random seed. Such keys get a prefix.
 * - A deleted entry stays in its chain until the Map is resized, so deleting and adding one key repeatedly
 *   extends the chain. The Map is copied before the chain gets long.
 */
export class ElementMap<Value> {
  #values = new Map<string, Value>()
  /** An upper bound of how often any one key was deleted and added again since the last copy. */
  #reinsertionCount = 0
  #wasLastChangeDeletion = false

  get size(): number {
    return this.#values.size
  }

  get(key: ByteString): Value | undefined {
    return this.#values.get(mapKeyOf(key))
  }

  set(key: ByteString, value: Value): void {
    if (this.#wasLastChangeDeletion && ++this.#reinsertionCount === REINSERTIONS_MAX) {
      this.#values = new Map(this.#values)
      this.#reinsertionCount = 0
    }
    this.#wasLastChangeDeletion = false
    this.#values.set(mapKeyOf(key), value)
  }

  delete(key: ByteString): void {
    this.#wasLastChangeDeletion = true
    this.#values.delete(mapKeyOf(key))
  }

  /** Returns the entries in insertion order. */
  entries(): [ByteString, Value][] {
    const entries: [ByteString, Value][] = []
    for (const [key, value] of this.#values)
      entries.push([key[0] === INDEX_PREFIX ? key.slice(1) : key, value])
    return entries
  }
}

function mapKeyOf(text: ByteString): string {
  const first = text.charCodeAt(0)
  return text.length <= 10 && first >= 0x30 && first <= 0x39 ? INDEX_PREFIX + text : text
}
