import { firstIndexNotBefore } from '../../../base/collections.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { ElementMap } from './element-map.ts'
import { type Sequence, spliceSequence } from './sequence.ts'

/** Only the store may call the methods that change a collection, because it must log each change. */
export type Collection = Hash | List | UnorderedSet | SortedSet
export type Value = ByteString | Collection

/** A Redis hash. As in Redis, the fields of a small hash keep their insertion order. */
export class Hash {
  readonly type = 'hash'
  /** The total length of all fields and values. */
  dataBytes = 0
  readonly byName = new ElementMap<ByteString>()

  get size(): number {
    return this.byName.size
  }

  get memoryBytes(): number {
    return 280 + 100 * this.size + this.dataBytes
  }

  get(field: ByteString): ByteString | undefined {
    return this.byName.get(field)
  }

  /** Returns each field, followed by its value. */
  fieldsAndValues(): ByteString[] {
    const items: ByteString[] = []
    this.byName.forEach((field, value) => void items.push(field, value))
    return items
  }

  /** Sets a field, or deletes it if `value` is undefined. Returns the previous value. */
  set(field: ByteString, value: ByteString | undefined): ByteString | undefined {
    const previous = this.byName.get(field)
    if (previous !== undefined) this.dataBytes -= field.length + previous.length
    if (value !== undefined) {
      if (previous === undefined) this.byName.add(field, value)
      else this.byName.replace(field, value)
      this.dataBytes += field.length + value.length
    } else if (previous !== undefined) this.byName.delete([field])
    return previous
  }
}

/** A Redis list. */
export class List {
  readonly type = 'list'
  /** The total length of all items. */
  dataBytes = 0
  #items: Sequence<ByteString> = []

  get size(): number {
    return this.#items.length
  }

  get memoryBytes(): number {
    return 200 + 36 * this.size + this.dataBytes
  }

  get items(): Sequence<ByteString> {
    return this.#items
  }

  /** Works like `Array.prototype.splice`, for a range within the list. */
  splice(start: number, deleteCount: number, items: readonly ByteString[]): ByteString[] {
    const removed = this.#items.slice(start, start + deleteCount)
    this.#items = spliceSequence(this.#items, start, deleteCount, items)
    for (const item of removed) this.dataBytes -= item.length
    for (const item of items) this.dataBytes += item.length
    return removed
  }
}

/** A member of a set and its position. Moving it needs no lookup, which would be slow for a long member. */
interface Slot {
  readonly member: ByteString
  index: number
}

/** A Redis set. Its members also form an array, in no defined order, so that a random one is found in one step. */
export class UnorderedSet {
  readonly type = 'set'
  /** The total length of all members. */
  dataBytes = 0
  readonly #slots: Slot[] = []
  readonly byName = new ElementMap<Slot>()

  get size(): number {
    return this.#slots.length
  }

  get memoryBytes(): number {
    return 480 + 130 * this.size + this.dataBytes
  }

  has(member: ByteString): boolean {
    return this.byName.get(member) !== undefined
  }

  /** `index` must be below `size`. */
  at(index: number): ByteString {
    return this.#slots[index]!.member
  }

  members(): ByteString[] {
    return this.#slots.map(({ member }) => member)
  }

  /** Returns whether the member is new. */
  add(member: ByteString): boolean {
    if (this.has(member)) return false
    const slot = { member, index: this.size }
    this.#slots.push(slot)
    this.byName.add(member, slot)
    this.dataBytes += member.length
    return true
  }

  /** Returns whether the member existed. */
  delete(member: ByteString): boolean {
    const slot = this.byName.get(member)
    if (slot === undefined) return false
    const last = this.#slots.at(-1)!
    last.index = slot.index
    this.#slots[slot.index] = last
    // In V8, an assignment to `length` releases unused capacity.
    this.#slots.length--
    this.byName.delete([member])
    this.dataBytes -= member.length
    return true
  }
}

/** Adjacent elements of a sorted set, as parallel arrays. */
export interface ScoredMembers {
  readonly members: readonly ByteString[]
  readonly scores: readonly number[]
}

export const NO_MEMBERS: ScoredMembers = { members: [], scores: [] }

/** A Redis sorted set, ordered by score and then by member. An element's rank is its index in both sequences. */
export class SortedSet {
  readonly type = 'zset'
  /** The total length of all members. */
  dataBytes = 0
  #members: Sequence<ByteString> = []
  #scores: Sequence<number> = []
  readonly byName = new ElementMap<number>()

  get size(): number {
    return this.#members.length
  }

  get memoryBytes(): number {
    return 640 + 120 * this.size + this.dataBytes
  }

  get members(): Sequence<ByteString> {
    return this.#members
  }

  get scores(): Sequence<number> {
    return this.#scores
  }

  scoreOf(member: ByteString): number | undefined {
    return this.byName.get(member)
  }

  rankOf(member: ByteString): number | undefined {
    const score = this.scoreOf(member)
    return score === undefined ? undefined : this.countBefore(member, score)
  }

  /** Returns the number of elements that sort before the given one. */
  countBefore(member: ByteString, score: number): number {
    return firstIndexNotBefore(this.size, (rank) => {
      const other = this.#scores.at(rank)!
      return other < score || (other === score && this.#members.at(rank)! < member)
    })
  }

  /** Works like `Array.prototype.splice`. The result must be sorted and free of duplicate members. */
  splice(start: number, deleteCount: number, added: ScoredMembers): ScoredMembers {
    const members = this.#members.slice(start, start + deleteCount)
    const scores = this.#scores.slice(start, start + deleteCount)
    this.#members = spliceSequence(this.#members, start, deleteCount, added.members)
    this.#scores = spliceSequence(this.#scores, start, deleteCount, added.scores)
    if (deleteCount > 0) this.byName.delete(members)
    for (const member of members) this.dataBytes -= member.length
    added.members.forEach((member, index) => {
      this.byName.add(member, added.scores[index]!)
      this.dataBytes += member.length
    })
    return { members, scores }
  }
}
