import { createHash } from 'node:crypto'
import type { StoredCredential } from '../model/security/access-control.ts'

/**
 * The tables of security data in the cluster metadata, replicated to every broker. Each entry has a name and
 * a map of string fields, such as a user's SCRAM keys by mechanism. The `rules` table holds the ACLs.
 */
export const SECURITY_TABLES = [
  'user',
  'rules',
  'role',
  'delegation-token',
  'api-key',
  'session',
  'cluster-key',
] as const
export type SecurityTable = (typeof SECURITY_TABLES)[number]

/** One entry of a security table, such as a user or an API key: its string values by field name. */
export type SecurityEntry = ReadonlyMap<string, string>

/**
 * An update to one entry of a security table. A null value deletes that field, and an entry without fields is
 * deleted.
 */
export interface SecurityEntryChange {
  readonly table: SecurityTable
  readonly name: string
  readonly fields: readonly (readonly [name: string, value: string | null])[]
  /** The controller rejects the change unless all of these passwords are unchanged. */
  readonly preconditions?: readonly StoredCredential[]
  /** Whether a fenced cluster accepts the change, although its final backup may lack it. */
  readonly bypassesFence?: boolean
}

/** Reads and updates the users, ACLs, roles, tokens and keys stored in the cluster metadata. */
export interface SecurityStore {
  /** Returns a live view of a table's committed entries. Every call returns the same map. */
  entries(table: SecurityTable): ReadonlyMap<string, SecurityEntry>
  /**
   * Applies each change independently, and resolves once this broker and all reachable brokers have seen
   * them. Each result is null on success, or an error message for the client (disk full, no leader, too many
   * entries).
   */
  change(changes: readonly SecurityEntryChange[]): Promise<readonly (string | null)[]>
  /** Calls `listener` after every change to an entry, regardless of which broker requested it. */
  subscribe(listener: (table: SecurityTable, name: string) => void): void
}

/**
 * Waits until this broker has applied all earlier writes to the security tables, by writing a marker and
 * waiting for it. Resolves to null on success, or to an error message.
 * @param nonce A marker value that has never been used before.
 */
export async function syncSecurityStore(store: SecurityStore, nonce: string): Promise<string | null> {
  return changeEntry(store, { table: 'cluster-key', name: 'mark', fields: [['mark', nonce]] })
}

/**
 * Updates one security entry, such as a user or ACL, in the cluster metadata. Resolves to null on success, or
 * to an error message.
 */
export async function changeEntry(store: SecurityStore, change: SecurityEntryChange): Promise<string | null> {
  return (await store.change([change]))[0] ?? null
}

/** Returns the changes that delete the matching entries of a table, with all of their fields. */
export function entryRemovals(
  store: SecurityStore,
  table: SecurityTable,
  matches: (entry: SecurityEntry, name: string) => boolean,
): SecurityEntryChange[] {
  return [...store.entries(table)]
    .filter(([name, entry]) => matches(entry, name))
    .map(([name, entry]) => ({ table, name, fields: Array.from(entry.keys(), (field) => [field, null]) }))
}

/** Returns the name under which a random secret, such as an API key, is stored and looked up. */
export function hashOfSecret(secret: string | Buffer): string {
  return createHash('sha256').update(secret).digest('base64url')
}
