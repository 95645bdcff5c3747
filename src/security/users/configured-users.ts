import { pbkdf2Sync } from 'node:crypto'
import { getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { CredentialChanges } from '../../model/security/credential-changes.ts'
import { SCRAM_ITERATIONS_MIN } from '../../protocol/scram/keys.ts'
import { endedCredentialRemovals } from '../per-user-credential-limits.ts'
import { type SecurityEntry, type SecurityStore, syncSecurityStore } from '../security-store.ts'

/**
 * The entry `configured-users-NODE_ID` has the users with which that broker last started. The entry without an ID is a copy of
 * the latest one. Each field is a user's name. Its value is a salt and the hash of each password, separated by spaces.
 */
const LATEST = 'configured-users'
const TABLE = 'cluster-key'
const SALT_BYTES = 12
const HASH_BYTES = 18

type ConfiguredUsers = readonly (readonly [user: string, password: string])[]

/**
 * Deletes the API keys, delegation tokens and sessions that end with the changes to a broker's configured users since its last
 * start (ADR 80). Writes nothing if there are none. Resolves to null on success, or to an error message.
 * @param users The static users of all listeners. A user can have another password on each.
 * @param brokerIds The IDs of all registered brokers.
 */
export async function applyConfiguredUsers(
  users: ConfiguredUsers,
  nodeId: number,
  store: SecurityStore,
  environment: Environment,
  brokerIds: readonly number[],
): Promise<string | null> {
  const entries = store.entries(TABLE)
  const ownName = `${LATEST}-${nodeId}`
  const own = entries.get(ownName)
  const previous = own ?? entries.get(LATEST) ?? new Map<string, string>()
  const current = await hashPasswords(users, previous, environment)
  if ((own?.size ?? 0) === current.size && [...current].every(([user, hashes]) => own?.get(user) === hashes))
    return null

  const syncError = await syncSecurityStore(store, environment.randomBytes(SALT_BYTES).toString('hex'))
  if (syncError !== null) return syncError
  const changes = new CredentialChanges()
  for (const [user, hashes] of previous) {
    const kept = current.get(user)?.split(' ')
    // A new broker that lacks a user has not removed it, as long as another broker has it.
    const hasLostPassword = kept
      ? hashes.split(' ').some((hash) => !kept.includes(hash))
      : own !== undefined || !brokerIds.some((id) => entries.get(`${LATEST}-${id}`)?.has(user))
    if (hasLostPassword) changes.addConfigured(user, kept === undefined && !store.entries('user').has(user))
  }
  const updates = [ownName, LATEST].map((name) => {
    const names = new Set([...(entries.get(name)?.keys() ?? []), ...current.keys()])
    return {
      table: TABLE,
      name,
      fields: Array.from(names, (user) => [user, current.get(user) ?? null] as const),
    } as const
  })
  // Only a running broker can remove a fence. A promoted standby compares the passwords with its own config.
  const removals = endedCredentialRemovals(store, changes).map((removal) => ({
    ...removal,
    bypassesFence: true,
  }))
  // The removals come first, so that the next start repeats them after a failure.
  for (const step of [removals, updates]) {
    const error = (await store.change(step)).find((message) => message !== null)
    if (error !== undefined) return error
  }
  return null
}

/** Keeps each user's previous salt. A hash is as hard to reverse as the keys of a stored user. */
async function hashPasswords(
  users: ConfiguredUsers,
  previous: SecurityEntry,
  environment: Environment,
): Promise<SecurityEntry> {
  const passwordsByUser = new Map<string, Set<string>>()
  for (const [user, password] of users) getOrCreate(passwordsByUser, user, () => new Set()).add(password)
  const fields = await new TimeSlice(environment).map([...passwordsByUser], ([user, passwords]) => {
    const salt = previous.get(user)?.split(' ')[0] ?? environment.randomBytes(SALT_BYTES).toString('base64')
    const hashOf = (password: string) =>
      pbkdf2Sync(password, salt, SCRAM_ITERATIONS_MIN, HASH_BYTES, 'sha256').toString('base64')
    return [user, [salt, ...Array.from(passwords, hashOf).sort()].join(' ')] as const
  })
  return new Map(fields)
}
