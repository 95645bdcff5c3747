import type { StoredCredential } from '../base/access.ts'

/**
 * The tables of users, rules and tokens in the metadata of the cluster. An entry has a name and, under names of their own, texts: a
 * user's keys for each mechanism, a resource's rules. Every broker has all of them.
 */
export const ACCESS_TABLES = ['user', 'rules', 'role', 'delegation-token', 'api-key', 'cluster-key'] as const
export type AccessTable = (typeof ACCESS_TABLES)[number]

/** The texts of one entry by name. */
export type Entry = ReadonlyMap<string, string>

/** A change of one entry: new texts, or null for those that are to be gone. An entry without any is gone itself. */
export interface EntryChange {
  readonly table: AccessTable
  readonly name: string
  readonly texts: readonly (readonly [name: string, text: string | null])[]
  /** The controller rejects the change unless all of these passwords are unchanged. */
  readonly preconditions?: readonly StoredCredential[]
}

/** The port to those tables. */
export interface AccessStore {
  /** The entries of a table, as they are committed. Always the same map. */
  entries(table: AccessTable): ReadonlyMap<string, Entry>
  /**
   * Makes the changes, each by itself, and resolves when this broker knows of them, and all others that can be reached: null for each that was made, else why not (there is
   * no room, no leader, too many entries), in words for whoever asked.
   */
  change(changes: readonly EntryChange[]): Promise<readonly (string | null)[]>
  /** Calls back after each change, from wherever it came. */
  subscribe(changed: (table: AccessTable, name: string) => void): void
}
