import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { ElementMap } from './element-map.ts'

/** Only the store may call the methods that change a collection, because it must log each change. */
export type Collection = Hash | List | SortedSet
export type Value = ByteString | Collection

/** A Redis hash. Fields keep their insertion order, as in a small hash of Redis. */
export class Hash {
  readonly type = 'hash'
  /** The total length of all fields and values. */
  dataBytes = 0
  readonly #values = new ElementMap<ByteString>()

  get size(): number {
    return this.#values.size
  }

  get memoryBytes(): number {
    return 280 + 100 * this.size + this.dataBytes
  }

  get(field: ByteString): ByteString | undefined {
    return this.#values.get(field)
  }

  entries(): [ByteString, ByteString][] {
    return this.#values.entries()
  }

  /** Sets a field, or deletes it if `value` is undefined. Returns the previous value. */
  set(field: ByteString, value: ByteString | undefined): ByteString | undefined {
    const previous = this.#values.get(field)
    if (previous !== undefined) this.dataBytes -= field.length + previous.length
    if (value === undefined) this.#values.delete(field)
    else {
      this.#values.set(field, value)
      this.dataBytes += field.length + value.length
    }
    return previous
  }
}

/** A Redis list. */
export class List {
  readonly type = 'list'
  /** The total length of all items. */
  dataBytes = 0
  readonly #items: ByteString[] = []

  get size(): number {
    return this.#items.length
  }

  get memoryBytes(): number {
    return 200 + 36 * this.size + this.dataBytes
  }

  get items(): readonly ByteString[] {
    return this.#items
  }

  /** Works like `Array.prototype.splice`. */
  splice(start: number, deleteCount: number, items: readonly ByteString[]): ByteString[] {
    const removed = spliceArray(this.#items, start, deleteCount, items)
    for (const item of removed) this.dataBytes -= item.length
    for (const item of items) this.dataBytes += item.length
    return removed
  }
}

/** Adjacent elements of a sorted set, as parallel arrays. */
export interface ScoredMembers {
  readonly members: readonly ByteString[]
  readonly scores: readonly number[]
}

export const NO_MEMBERS: ScoredMembers = { members: [], scores: [] }

/** A Redis sorted set, ordered by score and then by member. An element's rank is its index in both arrays. */
export class SortedSet implements ScoredMembers {
  readonly type = 'zset'
  /** The total length of all members. */
  dataBytes = 0
  readonly #members: ByteString[] = []
  readonly #scores: number[] = []
  readonly #scoreByMember = new ElementMap<number>()

  get size(): number {
    return this.#members.length
  }

  get memoryBytes(): number {
    return 640 + 120 * this.size + this.dataBytes
  }

  get members(): readonly ByteString[] {
    return this.#members
  }

  get scores(): readonly number[] {
    return this.#scores
  }

  scoreOf(member: ByteString): number | undefined {
    return this.#scoreByMember.get(member)
  }

  rankOf(member: ByteString): number | undefined {
    const score = this.scoreOf(member)
    return score === undefined ? undefined : this.countBefore(member, score)
  }

  /** Returns the number of elements that sort before the given one. */
  countBefore(member: ByteString, score: number): number {
    let low = 0
    for (let high = this.size; low < high; ) {
      const middle = (low + high) >> 1
      const other = this.#scores[middle]!
      if (other < score || (other === score && this.#members[middle]! < member)) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Works like `Array.prototype.splice`. The result must be sorted and free of duplicate members. */
  splice(start: number, deleteCount: number, added: ScoredMembers): ScoredMembers {
    const members = spliceArray(this.#members, start, deleteCount, added.members)
    const scores = spliceArray(this.#scores, start, deleteCount, added.scores)
    for (const member of members) {
      this.#scoreByMember.delete(member)
      this.dataBytes -= member.length
    }
    added.members.forEach((member, index) => {
      this.#scoreByMember.set(member, added.scores[index]!)
      this.dataBytes += member.length
    })
    return { members, scores }
  }
}

/** Like `array.splice`, but faster at the front, and releases the capacity of an array that has shrunk. */
function spliceArray<Item>(
  array: Item[],
  start: number,
  deleteCount: number,
  items: readonly Item[],
): Item[] {
  const length = array.length - deleteCount + items.length
  let removed: Item[] = []
  if (start === 0 && deleteCount === 0) array.unshift(...items)
  else if (start === 0 && deleteCount === 1 && items.length === 0) removed = [array.shift()!]
  else removed = array.splice(start, deleteCount, ...items)
  // In V8, `splice` keeps the capacity, but an assignment to `length` trims it.
  if (deleteCount > items.length) array.length = length
  return removed
}
