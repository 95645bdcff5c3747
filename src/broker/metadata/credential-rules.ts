import type { StoredCredential } from '../../base/access.ts'
import type { ConfigAlteration } from './metadata-command.ts'
import type { MetadataEvent } from './metadata-event.ts'

/** The access entries by `TABLE:NAME`. */
type AccessEntries = ReadonlyMap<string, ReadonlyMap<string, string>>

const USER = 'user:'
const DERIVED_TABLES = ['api-key:', 'delegation-token:']
/** The fields of an API key or delegation token that name a user on whom it depends. */
const USER_FIELDS = ['owner', 'requester']

/** Whether every credential that an alteration depends on is unchanged. The submitting broker may have stale metadata. */
export function arePreconditionsMet(
  { preconditions = [] }: ConfigAlteration,
  access: AccessEntries,
): boolean {
  return preconditions.every(
    ({ user, mechanism, keys }: StoredCredential) => access.get(USER + user)?.get(mechanism) === keys,
  )
}

/**
 * The events that remove the API keys and delegation tokens of the users that `events` delete. They belong in the same
 * batch, so that no state has a key without its user.
 */
export function orphanRemovals(events: readonly MetadataEvent[], access: AccessEntries): MetadataEvent[] {
  const changed = new Set<string>()
  const deletedUsers = new Set<string | undefined>()
  for (const event of events) {
    if (event.kind !== 'configs-changed' || event.resource !== 'access') continue
    const { name, changes } = event
    changed.add(name)
    const isDeleted =
      changes.length === access.get(name)?.size && changes.every(([, value]) => value === null)
    if (isDeleted && name.startsWith(USER)) deletedUsers.add(name.slice(USER.length))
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
