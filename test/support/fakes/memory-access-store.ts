import {
  SECURITY_TABLES,
  type SecurityEntry,
  type SecurityEntryChange,
  type SecurityStore,
  type SecurityTable,
} from '../../../src/security/security-store.ts'

const DUPLICATE_RESOURCE = 'The resource appears more than once in the request'

/**
 * In-memory access control tables. Changes apply immediately. As in cluster metadata, a request may change
 * each entry only once.
 */
export class MemoryAccessStore implements SecurityStore {
  readonly #tables = new Map(SECURITY_TABLES.map((table) => [table, new Map<string, SecurityEntry>()]))
  readonly #subscribers: ((table: SecurityTable, name: string) => void)[] = []
  /** If set, every change is rejected with this message. */
  rejection: string | null = null

  entries(table: SecurityTable): ReadonlyMap<string, SecurityEntry> {
    return this.#tables.get(table)!
  }

  change(changes: readonly SecurityEntryChange[]): Promise<readonly (string | null)[]> {
    const seen = new Set<string>()
    const rejections = changes.map((change) => {
      const name = `${change.table}:${change.name}`
      if (this.rejection !== null || seen.has(name)) return this.rejection ?? DUPLICATE_RESOURCE
      seen.add(name)
      this.#apply(change)
      return null
    })
    return Promise.resolve(rejections)
  }

  subscribe(changed: (table: SecurityTable, name: string) => void): void {
    this.#subscribers.push(changed)
  }

  #apply({ table, name, fields }: SecurityEntryChange): void {
    const entries = this.#tables.get(table)!
    const entry = new Map(entries.get(name))
    for (const [key, text] of fields)
      if (text === null) entry.delete(key)
      else entry.set(key, text)
    if (entry.size === 0) entries.delete(name)
    else entries.set(name, entry)
    for (const subscriber of this.#subscribers) subscriber(table, name)
  }
}
