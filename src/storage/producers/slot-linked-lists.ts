const NONE = -1

/** Positions of a slot's two links in the link array. */
const NEXT = 0
const PREVIOUS = 1
const LINKS_PER_SLOT = 2

/** The link array that all empty `SlotLinkedLists` share, to avoid an allocation. */
const NO_LINKS = new Int32Array(0)

/**
 * Doubly linked lists of small integers (slots), stored in one typed array. Appending and removing take
 * constant time and create no node objects. A slot is in at most one list. −1 means "no slot".
 */
export class SlotLinkedLists {
  readonly #first: number[]
  readonly #last: number[]
  readonly #lengths: number[]
  #links = NO_LINKS

  constructor(listCount: number) {
    this.#first = new Array<number>(listCount).fill(NONE)
    this.#last = new Array<number>(listCount).fill(NONE)
    this.#lengths = new Array<number>(listCount).fill(0)
  }

  /** Adds an empty list after the existing ones, and returns its number. */
  addList(): number {
    this.#first.push(NONE)
    this.#last.push(NONE)
    return this.#lengths.push(0) - 1
  }

  length(list: number): number {
    return this.#lengths[list]!
  }

  first(list: number): number {
    return this.#first[list]!
  }

  last(list: number): number {
    return this.#last[list]!
  }

  /** Appends `slot` to `list`. The slot must not be in any list. */
  append(list: number, slot: number): void {
    if (slot * LINKS_PER_SLOT >= this.#links.length) this.#grow(slot + 1)
    const last = this.#last[list]!
    this.#links[slot * LINKS_PER_SLOT + PREVIOUS] = last
    this.#links[slot * LINKS_PER_SLOT + NEXT] = NONE
    this.#last[list] = slot
    this.#lengths[list]!++
    if (last === NONE) this.#first[list] = slot
    else this.#links[last * LINKS_PER_SLOT + NEXT] = slot
  }

  /** Removes `slot` from `list`, which must contain it. */
  remove(list: number, slot: number): void {
    const next = this.#links[slot * LINKS_PER_SLOT + NEXT]!
    const previous = this.#links[slot * LINKS_PER_SLOT + PREVIOUS]!
    this.#lengths[list]!--
    if (previous === NONE) this.#first[list] = next
    else this.#links[previous * LINKS_PER_SLOT + NEXT] = next
    if (next === NONE) this.#last[list] = previous
    else this.#links[next * LINKS_PER_SLOT + PREVIOUS] = previous
  }

  #grow(slotCount: number): void {
    const links = new Int32Array(Math.max(this.#links.length * 2, slotCount * LINKS_PER_SLOT))
    links.set(this.#links)
    this.#links = links
  }
}
