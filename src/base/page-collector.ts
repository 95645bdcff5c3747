/**
 * Selects one page of a sorted list: the first `limit` names that start with `prefix` and sort after `after`.
 */
export interface PageRequest {
  readonly prefix: string
  readonly after: string
  readonly limit: number
}

/** The candidates are pruned to one page when their number reaches this multiple of the page size. */
const CANDIDATES_FACTOR = 4

/**
 * Selects one sorted page from names that arrive in any order. Each page costs a pass over all names, so keep a
 * collection that can be large in a `SortedStateMap`.
 */
export class PageCollector {
  readonly #page: PageRequest
  #names: string[] = []
  /** Names that sort after this value cannot be on the page. */
  #cutoff: string | undefined

  constructor(page: PageRequest) {
    this.#page = page
  }

  /** Adds a candidate for the page. */
  add(name: string): void {
    const { prefix, after, limit } = this.#page
    if (name <= after || (this.#cutoff !== undefined && name > this.#cutoff) || !name.startsWith(prefix))
      return
    this.#names.push(name)
    if (this.#names.length < limit * CANDIDATES_FACTOR) return
    this.#names = this.sortedNames()
    this.#cutoff = this.#names.at(-1)
  }

  /** Returns the page, in ascending order, given the names added so far. */
  sortedNames(): string[] {
    return this.#names.sort().slice(0, this.#page.limit)
  }
}

/** Compares two strings by UTF-16 code units, like the `<` operator. */
export function compareStrings(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}
