/** A reference to an item in a `HandleSet`, used to remove the item. */
export interface ItemHandle<Item> {
  /** The item, or null after its removal. */
  item: Item | null
}

/**
 * An insertion-ordered collection for short-lived items that are added and removed at a high rate.
 *
 * A plain Set would keep such items alive past young-generation garbage collection. When V8 rehashes a Set,
 * the old table still references the new table and its former entries. Once such a table is promoted, only a
 * full collection frees that chain. Here the tables hold handles, which are cleared on removal.
 */
export class HandleSet<Item extends object> {
  readonly #handles = new Set<ItemHandle<Item>>()

  get size(): number {
    return this.#handles.size
  }

  add(item: Item): ItemHandle<Item> {
    const handle = { item }
    this.#handles.add(handle)
    return handle
  }

  /** Removes an item. Does nothing if it was already removed. */
  remove(handle: ItemHandle<Item>): void {
    this.#handles.delete(handle)
    handle.item = null
  }

  /** Iterates over the handles in insertion order. Items removed during the iteration are skipped. */
  handles(): Iterable<ItemHandle<Item>> {
    return this.#handles
  }

  *[Symbol.iterator](): Generator<Item> {
    for (const { item } of this.#handles) if (item !== null) yield item
  }
}
