import {
  CredentialChanges,
  DERIVED_CREDENTIAL_TABLES,
  serializeUserKeys,
} from '../../../model/security/credential-changes.ts'
import type { ConfigAlteration } from '../metadata-command.ts'
import type { MetadataEvent } from '../metadata-event.ts'

/** The entries of the user, ACL and token tables, keyed by `TABLE:NAME`. */
type AccessEntries = ReadonlyMap<string, ReadonlyMap<string, string>>

const USER_PREFIX = 'user:'
const DERIVED_PREFIXES = DERIVED_CREDENTIAL_TABLES.map((table) => `${table}:`)

/**
 * Whether every credential that an alteration depends on is unchanged. The submitting broker may have stale
 * metadata.
 */
export function arePreconditionsMet(
  { preconditions = [] }: ConfigAlteration,
  access: AccessEntries,
): boolean {
  return preconditions.every(
    ({ user, keys, sessionId }) =>
      serializeUserKeys(access.get(USER_PREFIX + user)) === keys &&
      (sessionId === undefined || access.has(`session:${sessionId}`)),
  )
}

/**
 * Returns the events that remove the API keys and delegation tokens that end with the changes to users in
 * `events`. They belong in the same batch, so that a key never outlives its user or password.
 */
export function planOrphanedCredentialRemovals(
  events: readonly MetadataEvent[],
  access: AccessEntries,
): MetadataEvent[] {
  const changed = new Set<string>()
  const users = new CredentialChanges()
  for (const event of events) {
    if (event.kind !== 'configs-changed' || event.resource !== 'access') continue
    const { name, changes } = event
    changed.add(name)
    if (name.startsWith(USER_PREFIX)) users.add(name.slice(USER_PREFIX.length), access.get(name), changes)
  }
  const removals: MetadataEvent[] = []
  if (users.isEmpty) return removals
  for (const [name, entry] of access) {
    if (!DERIVED_PREFIXES.some((prefix) => name.startsWith(prefix))) continue
    if (changed.has(name) || !users.ends(entry)) continue
    const changes = Array.from(entry.keys(), (field) => [field, null] as const)
    removals.push({ kind: 'configs-changed', resource: 'access', name, changes })
  }
  return removals
}
