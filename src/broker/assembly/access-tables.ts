import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  ACCESS_TABLES,
  type AccessStore,
  type AccessTable,
  type Entry,
  type EntryChange,
} from '../../security/access-store.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'

type Tables = { readonly [Table in AccessTable]: Map<string, Entry> }

/** Entries that one command of the metadata takes. */
const ENTRIES_PER_COMMAND = 1_000

/** The tables of users, rules and tokens, as entries `TABLE:NAME` of the metadata. */
export class AccessTables implements AccessStore {
  readonly #metadata: MetadataNode
  readonly #tables: Tables
  readonly #subscribers: ((table: AccessTable, name: string) => void)[] = []

  constructor(metadata: MetadataNode) {
    this.#metadata = metadata
    this.#tables = Object.fromEntries(
      ACCESS_TABLES.map((table) => [table, new Map<string, Entry>()]),
    ) as Tables
    for (const entry of metadata.image.access.keys()) this.#take(entry)
    metadata.subscribe((change) => {
      if (change.kind === 'access-changed') this.#take(change.entry)
    })
  }

  entries(table: AccessTable): ReadonlyMap<string, Entry> {
    return this.#tables[table]
  }

  async change(changes: readonly EntryChange[]): Promise<readonly (string | null)[]> {
    const refusals: (string | null)[] = []
    for (let from = 0; from < changes.length; from += ENTRIES_PER_COMMAND)
      refusals.push(...(await this.#submit(changes.slice(from, from + ENTRIES_PER_COMMAND))))
    // Who is given a password, a token or a right here may use it at another broker next.
    if (refusals.includes(null)) await this.#metadata.shownEverywhere()
    return refusals
  }

  subscribe(changed: (table: AccessTable, name: string) => void): void {
    this.#subscribers.push(changed)
  }

  async #submit(changes: readonly EntryChange[]): Promise<readonly (string | null)[]> {
    const outcome = await this.#metadata.submit({
      kind: 'alter-configs',
      validateOnly: false,
      alterations: changes.map(({ table, name, texts, preconditions }) => ({
        ...(preconditions && { preconditions }),
        resource: 'access',
        name: `${table}:${name}`,
        replace: false,
        changes: texts.map(([text, value]) => ({
          name: text,
          operation: value === null ? 'delete' : 'set',
          value,
        })),
      })),
    })
    if ('refused' in outcome) return changes.map(() => 'Cluster metadata is temporarily read-only; try again')
    return outcome.alterations.map(({ errorCode, message }) =>
      errorCode === ERROR_CODES.NONE
        ? null
        : (message ?? 'The controller rejected the change to users or permissions'),
    )
  }

  #take(entry: string): void {
    const colon = entry.indexOf(':')
    const table = ACCESS_TABLES.find((known) => known === entry.slice(0, colon))
    if (table === undefined) return
    const name = entry.slice(colon + 1)
    const texts = this.#metadata.image.access.get(entry)
    if (texts === undefined) this.#tables[table].delete(name)
    else this.#tables[table].set(name, texts)
    for (const changed of this.#subscribers) changed(table, name)
  }
}
