import { chunksOf } from '../../base/collections.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  SECURITY_TABLES,
  type SecurityEntry,
  type SecurityEntryChange,
  type SecurityStore,
  type SecurityTable,
} from '../../security/security-store.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'

type Tables = { readonly [Table in SecurityTable]: Map<string, SecurityEntry> }

/** The maximum number of entries to change in one metadata command. */
const ENTRIES_PER_COMMAND_MAX = 1_000

/** Stores users, ACLs and tokens in the cluster metadata, under keys of the form `TABLE:NAME`. */
export class MetadataSecurityStore implements SecurityStore {
  readonly #metadata: MetadataNode
  readonly #tables: Tables
  readonly #subscribers: ((table: SecurityTable, name: string) => void)[] = []

  constructor(metadata: MetadataNode) {
    this.#metadata = metadata
    this.#tables = Object.fromEntries(
      SECURITY_TABLES.map((table) => [table, new Map<string, SecurityEntry>()]),
    ) as Tables
    for (const key of metadata.image.access.keys()) this.#refreshEntry(key)
    metadata.subscribe((change) => {
      if (change.kind === 'access-configs-changed') this.#refreshEntry(change.name)
    })
  }

  entries(table: SecurityTable): ReadonlyMap<string, SecurityEntry> {
    return this.#tables[table]
  }

  async change(changes: readonly SecurityEntryChange[]): Promise<readonly (string | null)[]> {
    const errors: (string | null)[] = []
    for (const chunk of chunksOf(changes, ENTRIES_PER_COMMAND_MAX))
      errors.push(...(await this.#submit(chunk)))
    // Wait for the change to propagate: a client may immediately use its new password, token or permission on
    // another broker.
    if (errors.includes(null)) await this.#metadata.waitForPropagation()
    return errors
  }

  subscribe(listener: (table: SecurityTable, name: string) => void): void {
    this.#subscribers.push(listener)
  }

  async #submit(changes: readonly SecurityEntryChange[]): Promise<readonly (string | null)[]> {
    const outcome = await this.#metadata.submit({
      kind: 'alter-configs',
      validateOnly: false,
      alterations: changes.map(({ table, name, fields, preconditions, bypassesFence }) => ({
        ...(preconditions && { preconditions }),
        ...(bypassesFence && { bypassesFence }),
        resource: 'access',
        name: `${table}:${name}`,
        replace: false,
        changes: fields.map(([field, value]) => ({
          name: field,
          operation: value === null ? 'delete' : 'set',
          value,
        })),
      })),
    })
    if ('rejected' in outcome)
      return changes.map(() => 'Cluster metadata is temporarily read-only; try again')
    return outcome.alterations.map(({ errorCode, message }) =>
      errorCode === ERROR_CODES.NONE
        ? null
        : (message ?? 'The controller rejected the change to users or permissions'),
    )
  }

  #refreshEntry(key: string): void {
    const colon = key.indexOf(':')
    const table = SECURITY_TABLES.find((candidate) => candidate === key.slice(0, colon))
    if (table === undefined) return
    const name = key.slice(colon + 1)
    const fields = this.#metadata.image.access.get(key)
    if (fields === undefined) this.#tables[table].delete(name)
    else this.#tables[table].set(name, fields)
    for (const listener of this.#subscribers) listener(table, name)
  }
}
