import {
  ACCESS_TABLES,
  type AccessStore,
  type AccessTable,
  type Entry,
  type EntryChange,
} from '../../src/security/access-store.ts'

const NAMED_TWICE = 'The resource appears more than once in the request'

/** The tables of access in memory: each change is made at once, and one entry is changed once at a time, as in the metadata of a cluster. */
export class MemoryAccessStore implements AccessStore {
  readonly #tables = new Map(ACCESS_TABLES.map((table) => [table, new Map<string, Entry>()]))
  readonly #subscribers: ((table: AccessTable, name: string) => void)[] = []
  /** Why no change is made now, or null. */
  refusal: string | null = null

  entries(table: AccessTable): ReadonlyMap<string, Entry> {
    return this.#tables.get(table)!
  }

  change(changes: readonly EntryChange[]): Promise<readonly (string | null)[]> {
    const named = new Set<string>()
    const refusals = changes.map((change) => {
      const name = `${change.table}:${change.name}`
      if (this.refusal !== null || named.has(name)) return this.refusal ?? NAMED_TWICE
      named.add(name)
      this.#make(change)
      return null
    })
    return Promise.resolve(refusals)
  }

  subscribe(changed: (table: AccessTable, name: string) => void): void {
    this.#subscribers.push(changed)
  }

  #make({ table, name, texts }: EntryChange): void {
    const entries = this.#tables.get(table)!
    const entry = new Map(entries.get(name))
    for (const [key, text] of texts)
      if (text === null) entry.delete(key)
      else entry.set(key, text)
    if (entry.size === 0) entries.delete(name)
    else entries.set(name, entry)
    for (const subscriber of this.#subscribers) subscriber(table, name)
  }
}
