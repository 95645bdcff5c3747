import type { Principal, StoredCredential } from '../model/security/access-control.ts'
import {
  CredentialChanges,
  DERIVED_CREDENTIAL_TABLES,
  serializeUserKeys,
} from '../model/security/credential-changes.ts'
import {
  entryRemovals,
  type SecurityEntry,
  type SecurityEntryChange,
  type SecurityStore,
} from './security-store.ts'

/** The maximum number of API keys, or of delegation tokens, that one user may have. */
const ENTRIES_PER_OWNER_MAX = 1_000
const LENGTH_PER_OWNER_MAX = 512 * 1024

/**
 * Returns whether a user may add another API key or delegation token. All security tables and configs share
 * one size limit. Without a per-user limit, any authenticated user could exhaust it and block new ACLs.
 */
export function isWithinOwnerLimits(
  entries: ReadonlyMap<string, SecurityEntry>,
  owner: string,
  { fields }: SecurityEntryChange,
): boolean {
  let count = 1
  let length = 0
  for (const [, value] of fields) length += value?.length ?? 0
  for (const entry of entries.values()) {
    if (entry.get('owner') !== owner) continue
    count++
    for (const value of entry.values()) length += value.length
  }
  return count <= ENTRIES_PER_OWNER_MAX && length <= LENGTH_PER_OWNER_MAX
}

/** The limits that keep a new API key or delegation token from outliving the credentials that created it. */
interface InheritedLimits {
  /**
   * The latest allowed expiry, in ms since the Unix epoch. Infinity if the creator's login does not expire.
   */
  readonly expiresMsMax: number
  /**
   * The stored passwords of the creator and the owner, if they are users in the metadata. Creation fails if
   * either has changed, or if the creator's console session has been deleted.
   */
  readonly preconditions: readonly StoredCredential[]
}

/**
 * Returns the maximum expiry and the preconditions for a new API key or delegation token. Call it before the
 * request's first `await`, so that the owner cannot have been deleted in between.
 */
export function inheritedLimits(store: SecurityStore, owner: string, creator?: Principal): InheritedLimits {
  const preconditions = creator?.credential === undefined ? [] : [creator.credential]
  const keys = serializeUserKeys(store.entries('user').get(owner))
  if (creator?.session !== undefined) preconditions.push({ user: owner, keys, sessionId: creator.session.id })
  else if (keys !== '') preconditions.push({ user: owner, keys })
  return { expiresMsMax: creator?.expiresMs ?? Number.POSITIVE_INFINITY, preconditions }
}

/**
 * Returns the changes that delete the API keys and delegation tokens that end with `userUpdates`. The
 * controller deletes any that remain in the update's batch; deleting the known ones first keeps that batch small.
 */
export function derivedCredentialRemovals(
  store: SecurityStore,
  userUpdates: readonly SecurityEntryChange[],
): readonly SecurityEntryChange[] {
  const users = new CredentialChanges()
  for (const { name, fields } of userUpdates) users.add(name, store.entries('user').get(name), fields)
  return endedCredentialRemovals(store, users)
}

/** Returns the changes that delete the API keys, delegation tokens and console sessions that end with `users`. */
export function endedCredentialRemovals(
  store: SecurityStore,
  users: CredentialChanges,
): readonly SecurityEntryChange[] {
  if (users.isEmpty) return []
  return DERIVED_CREDENTIAL_TABLES.flatMap((table) =>
    entryRemovals(store, table, (entry) => users.ends(entry)),
  )
}
