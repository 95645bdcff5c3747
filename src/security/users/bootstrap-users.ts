import { tryOrNull } from '../../base/errors.ts'
import { isScramMechanism, type ScramKeys, type ScramMechanism } from '../../protocol/scram/keys.ts'
import { ACL_WILDCARD, type AclBinding } from '../acl/acl-binding.ts'
import { aclChanges } from '../acl/acl-store.ts'
import { PRESET_NAMES, presetAcls } from '../acl/presets.ts'
import { changeEntry, type SecurityStore, syncSecurityStore } from '../security-store.ts'
import { decodeScramKeys, encodeScramKeys } from './scram-keys-codec.ts'
import type { UserAccounts, UserChange } from './user-accounts.ts'

const SEPARATOR = ';'
/** The name of the metadata entry that records that the initial users have been created. */
const BOOTSTRAP_MARKER = 'first-users'

/**
 * Formats users as the value of `security.bootstrap.users`: semicolon-separated `NAME=MECHANISM:KEYS` items
 * with percent-encoded names.
 */
export function formatBootstrapUsers(users: readonly UserChange[]): string {
  return users
    .flatMap(({ user, keys }) =>
      keys.flatMap(([mechanism, value]) =>
        value === null ? [] : [`${encodeURIComponent(user)}=${mechanism}:${encodeScramKeys(value)}`],
      ),
    )
    .join(SEPARATOR)
}

/** Parses the value of `security.bootstrap.users`. Returns null if it is malformed. */
export function parseBootstrapUsers(text: string): readonly UserChange[] | null {
  const users = new Map<string, (readonly [ScramMechanism, ScramKeys])[]>()
  for (const item of text.split(SEPARATOR)) {
    const [, name, mechanism, encodedKeys] = /^\s*([^=\s]+)=([^:]+):(.+?)\s*$/.exec(item) ?? []
    if (name === undefined || mechanism === undefined || !isScramMechanism(mechanism)) return null
    const keys = decodeScramKeys(mechanism, encodedKeys)
    const user = tryOrNull(() => decodeURIComponent(name))
    if (keys === null || user === null) return null
    users.set(user, [...(users.get(user) ?? []), [mechanism, keys]])
  }
  return Array.from(users, ([user, keys]) => ({ user, keys }))
}

/**
 * Returns the ACLs that the `USER:PRESET` items of `security.bootstrap.presets` grant. Returns null if an item
 * names an unknown preset, or a user that is not in `users`.
 */
export function parseBootstrapPresets(
  items: readonly string[],
  users: readonly UserChange[],
): readonly AclBinding[] | null {
  const acls: AclBinding[] = []
  for (const item of items) {
    const preset = PRESET_NAMES.find((name) => item.endsWith(`:${name}`))
    const user = users.find(({ user }) => item === `${user}:${preset}`)?.user
    if (preset === undefined || user === undefined || user === ACL_WILDCARD) return null
    acls.push(...presetAcls(preset, user))
  }
  return acls
}

/**
 * Creates a cluster's initial users, once. Creates none if the cluster already has users, even ones this
 * broker has not seen yet, or was bootstrapped before and its users were deleted. Resolves to null on
 * success, or to an error message.
 * @param nonce A value that has never been used before; see `syncSecurityStore`.
 * @param acls Stored only if the users are created, and before them, so that no user exists without its ACLs.
 */
export async function ensureBootstrapUsers(
  users: readonly UserChange[],
  accounts: UserAccounts,
  store: SecurityStore,
  nonce: string,
  acls: readonly AclBinding[] = [],
): Promise<string | null> {
  const isBootstrapped = (): boolean => store.entries('cluster-key').has(BOOTSTRAP_MARKER)
  const hasUsers = (): boolean => store.entries('user').size > 0
  if (isBootstrapped()) return null
  if (!hasUsers()) {
    const error = await syncSecurityStore(store, nonce)
    if (error !== null || isBootstrapped()) return error
  }
  const aclOutcomes = hasUsers() ? [] : await store.change(aclChanges(acls, true))
  const aclError = aclOutcomes.find((outcome) => outcome !== null)
  if (aclError !== undefined) return aclError
  const outcomes = hasUsers() ? [] : await accounts.change(users)
  const changeError = outcomes.find((outcome) => outcome !== null)
  if (changeError !== undefined) return changeError
  // Write the marker last, so that bootstrapping is retried if the broker crashes before this point.
  return changeEntry(store, {
    table: 'cluster-key',
    name: BOOTSTRAP_MARKER,
    fields: [[BOOTSTRAP_MARKER, 'yes']],
  })
}
