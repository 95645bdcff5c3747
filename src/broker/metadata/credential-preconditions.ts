import type { StoredCredential } from '../../model/security/access-control.ts'
import type { ConfigAlteration } from './metadata-command.ts'
import type { MetadataEvent } from './metadata-event.ts'

/** The entries of the user, ACL and token tables, keyed by `TABLE:NAME`. */
type AccessEntries = ReadonlyMap<string, ReadonlyMap<string, string>>

const USER_PREFIX = 'user:'
const DERIVED_TABLES = ['api-key:', 'delegation-token:', 'session:']
/**
 * The fields of an API key or delegation token that refer to a user. Deleting that user also deletes the key
 * or token.
 */
const USER_FIELDS = ['owner', 'requester']

/**
 * Whether every credential that an alteration depends on is unchanged. The submitting broker may have stale
 * metadata.
 */
export function arePreconditionsMet(
  { preconditions = [] }: ConfigAlteration,
  access: AccessEntries,
): boolean {
  return preconditions.every(
    ({ user, mechanism, keys }: StoredCredential) => access.get(USER_PREFIX + user)?.get(mechanism) === keys,
  )
}

/**
 * Returns the events that remove the API keys and delegation tokens of the users that `events` delete. They
 * belong in the same batch, so that a key never exists without its user.
 */
export function planOrphanedCredentialRemovals(
  events: readonly MetadataEvent[],
  access: AccessEntries,
): MetadataEvent[] {
  const changed = new Set<string>()
  const deletedUsers = new Set<string | undefined>()
  for (const event of events) {
    if (event.kind !== 'configs-changed' || event.resource !== 'access') continue
    const { name, changes } = event
    changed.add(name)
    const isDeleted =
      changes.length === access.get(name)?.size && changes.every(([, value]) => value === null)
    if (isDeleted && name.startsWith(USER_PREFIX)) deletedUsers.add(name.slice(USER_PREFIX.length))
  }
  const removals: MetadataEvent[] = []
  if (deletedUsers.size === 0) return removals
  for (const [name, entry] of access) {
    if (!DERIVED_TABLES.some((table) => name.startsWith(table))) continue
    if (changed.has(name) || !USER_FIELDS.some((field) => deletedUsers.has(entry.get(field)))) continue
    const changes = Array.from(entry.keys(), (field) => [field, null] as const)
    removals.push({ kind: 'configs-changed', resource: 'access', name, changes })
  }
  return removals
}
