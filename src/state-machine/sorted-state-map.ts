import type { PageRequest } from '../base/page-collector.ts'
import { SortedStringSet } from '../base/sorted-string-set.ts'
import { StateMap } from './state-map.ts'

/** A map that never had more keys sorts them for each page, which saves the memory of an index. */
const UNINDEXED_KEYS_MAX = 64

/** A `StateMap` that returns a page of its entries without scanning them. The index takes about 12 bytes per key. */
export class SortedStateMap<Value> extends StateMap<string, Value> {
  #index: SortedStringSet | null = null

  override set(key: string, value: Value): void {
    const { size } = this
    super.set(key, value)
    if (this.size === size) return
    this.#index?.add(key)
    if (this.size > UNINDEXED_KEYS_MAX) this.#index ??= this.#sortKeys()
  }

  override delete(key: string): boolean {
    const existed = super.delete(key)
    if (existed) this.#index?.delete(key)
    return existed
  }

  /** Returns one page of entries, sorted by key. */
  page({ prefix, after, limit }: PageRequest): [string, Value][] {
    const entries: [string, Value][] = []
    for (const key of (this.#index ?? this.#sortKeys()).from(after > prefix ? after : prefix)) {
      if (entries.length === limit || !key.startsWith(prefix)) break
      if (key !== after) entries.push([key, this.get(key)!])
    }
    return entries
  }

  #sortKeys(): SortedStringSet {
    const keys = new SortedStringSet()
    for (const [key] of this.entries()) keys.add(key)
    return keys
  }
}
