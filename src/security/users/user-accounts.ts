import { createHmac } from 'node:crypto'
import { serializeUserKeys } from '../../model/security/credential-changes.ts'
import {
  SCRAM_ITERATIONS_MIN,
  SCRAM_MECHANISMS,
  type ScramKeys,
  type ScramMechanism,
  scramKeyBytes,
} from '../../protocol/scram/keys.ts'
import { derivedCredentialRemovals } from '../per-user-credential-limits.ts'
import type { SaslSession } from '../sasl/mechanism.ts'
import type { PasswordAuthenticator } from '../sasl/plain.ts'
import type { SecurityEntry, SecurityStore } from '../security-store.ts'
import type { UserNames } from './loggable-user-name.ts'
import type { PasswordVerifier } from './password-verifier.ts'
import { accountIdOf, decodeScramKeys, encodeScramKeys, withAccountId } from './scram-keys-codec.ts'

/** An update to one user's SCRAM keys, by mechanism. A null value deletes that mechanism's keys. */
export interface UserChange {
  readonly user: string
  readonly keys: readonly (readonly [ScramMechanism, ScramKeys | null])[]
}

/**
 * The maximum number of users scanned to find real SCRAM keys for the fake keys of unknown users to imitate.
 */
const TEMPLATE_SCAN_MAX = 100
const SALT_BYTES = 16
const ID_BYTES = 8
const BASE36_DIGITS = '0123456789abcdefghijklmnopqrstuvwxyz'

/**
 * Manages the cluster's users and their SCRAM keys. To prevent user enumeration, unknown users get decoy
 * keys, which match no password, are stable for each name, and resemble real keys.
 */
export class UserAccounts implements PasswordAuthenticator, UserNames {
  readonly #store: SecurityStore
  readonly #verifier: PasswordVerifier
  readonly #decoySecret: () => Buffer
  readonly #randomBytes: (count: number) => Buffer
  /** The flags that sessions check, by user name. Created on demand, for existing users only. */
  readonly #passwords = new Map<string, { readonly keys: string; hasChanged: boolean }>()

  /**
   * Creates the manager of the cluster's SCRAM users.
   * @param decoySecret Returns the secret from which fake keys for unknown users are derived. It must be the
   * same on all brokers.
   */
  constructor(
    store: SecurityStore,
    verifier: PasswordVerifier,
    decoySecret: () => Buffer,
    randomBytes: (count: number) => Buffer,
  ) {
    this.#randomBytes = randomBytes
    this.#store = store
    this.#verifier = verifier
    this.#decoySecret = decoySecret
    store.subscribe((table, name) => {
      if (table === 'user') this.#endOutdatedSessions(name)
    })
  }

  /** Returns the names of all users. */
  names(): Iterable<string> {
    return this.#store.entries('user').keys()
  }

  has(user: string): boolean {
    return this.#store.entries('user').has(user)
  }

  /** Returns an id that survives password changes but not deletion, or null if there is no such user. */
  idOf(user: string): string | null {
    const [text] = this.#store.entries('user').get(user)?.values() ?? []
    return text === undefined ? null : accountIdOf(text)
  }

  /**
   * Creates a session that ends when the user's keys for any mechanism change, or the user is deleted. Every
   * listener gets its sessions for stored passwords here (ADR 80).
   */
  passwordSession(user: string): SaslSession {
    const password = this.#passwords.get(user) ?? {
      keys: this.#serializedKeysOf(user),
      hasChanged: !this.has(user),
    }
    if (!password.hasChanged) this.#passwords.set(user, password)
    const isRevoked = (): boolean => password.hasChanged
    const principal = { name: user, scope: null, isRevoked, credential: { user, keys: password.keys } }
    return { principal, expiresMs: null, isTokenAuthenticated: false, isRevoked }
  }

  /** The keys include the account ID, so they also differ if a snapshot hides a deletion and a re-creation. */
  #endOutdatedSessions(user: string): void {
    const password = this.#passwords.get(user)
    if (password === undefined || password.keys === this.#serializedKeysOf(user)) return
    password.hasChanged = true
    this.#passwords.delete(user)
  }

  #serializedKeysOf(user: string): string {
    return serializeUserKeys(this.#store.entries('user').get(user))
  }

  /** Returns a user's SCRAM keys, or null if the user has none for this mechanism. */
  keysOf(user: string, mechanism: ScramMechanism): ScramKeys | null {
    return decodeScramKeys(mechanism, this.#store.entries('user').get(user)?.get(mechanism))
  }

  /**
   * Returns a user's SCRAM keys, or decoy keys if there are none. The decoy is always computed, so that
   * timing does not reveal whether the user exists.
   */
  keysOrDecoy(user: string, mechanism: ScramMechanism): ScramKeys {
    const decoy = this.#decoyOf(user, mechanism)
    return this.keysOf(user, mechanism) ?? decoy
  }

  /**
   * Verifies a password against the user's current SCRAM-SHA-256 keys or, if there are none, the
   * SCRAM-SHA-512 keys. An unknown user takes as long as a wrong password.
   */
  verifyPassword(user: string, password: string, clientHost: string): boolean | Promise<boolean> {
    const mechanism = this.#passwordMechanismOf(user)
    const keys = this.keysOrDecoy(user, mechanism)
    const isValid = this.#verifier.verify(mechanism, keys, password, clientHost)
    if (typeof isValid === 'boolean') return isValid
    return isValid.then((isMatch) => isMatch && this.isCurrent(user, mechanism, keys))
  }

  /** Returns whether these are still the user's keys. They can change while a login is in progress. */
  isCurrent(user: string, mechanism: ScramMechanism, keys: ScramKeys): boolean {
    const current = this.keysOf(user, mechanism)
    return current?.storedKey.equals(keys.storedKey) ?? false
  }

  /**
   * Applies each change independently. Each result is null on success, or an error message for the client.
   * The API keys and delegation tokens that end with a change are deleted first, so that a failure cannot leave
   * them valid.
   */
  async change(changes: readonly UserChange[]): Promise<readonly (string | null)[]> {
    const updates = changes.map((change) => {
      const id = this.idOf(change.user) ?? this.#randomBytes(ID_BYTES).toString('hex')
      const fields = change.keys.map(
        ([mechanism, value]) => [mechanism, value && withAccountId(encodeScramKeys(value), id)] as const,
      )
      return { table: 'user' as const, name: change.user, fields }
    })
    const removals = derivedCredentialRemovals(this.#store, updates)
    const errors = await this.#store.change([...removals, ...updates])
    return errors.slice(removals.length)
  }

  #passwordMechanismOf(user: string): ScramMechanism {
    const entry = this.#store.entries('user').get(user) ?? this.#findTemplateUser(() => true)
    return SCRAM_MECHANISMS.find((mechanism) => entry?.has(mechanism)) ?? SCRAM_MECHANISMS[0]
  }

  /**
   * Derives fake SCRAM keys that resemble a real user's: the same iteration count, salt length and salt
   * alphabet.
   */
  #decoyOf(user: string, mechanism: ScramMechanism): ScramKeys {
    const text = this.#findTemplateUser((entry) => entry.has(mechanism))?.get(mechanism)
    const template = decodeScramKeys(mechanism, text)
    const bytes = createHmac('sha512', this.#decoySecret()).update(`decoy ${mechanism} ${user}`).digest()
    const salt = bytes.subarray(0, template?.salt.length ?? SALT_BYTES)
    // No password matches these keys. Even if one did, `isCurrent` would reject the login.
    const key = bytes.subarray(-scramKeyBytes(mechanism))
    return {
      iterations: template?.iterations ?? SCRAM_ITERATIONS_MIN,
      salt: template !== null && isBase36(template.salt) ? toBase36(salt) : salt,
      storedKey: key,
      serverKey: key,
    }
  }

  #findTemplateUser(matches: (entry: SecurityEntry) => boolean): SecurityEntry | null {
    let remaining = TEMPLATE_SCAN_MAX
    for (const entry of this.#store.entries('user').values()) {
      if (matches(entry)) return entry
      if (--remaining === 0) break
    }
    return null
  }
}

/**
 * Returns whether a salt has only digits and lowercase letters, like the salts that Java clients generate.
 */
function isBase36(salt: Buffer): boolean {
  return salt.length > 0 && salt.every((byte) => BASE36_DIGITS.includes(String.fromCharCode(byte)))
}

function toBase36(salt: Buffer): Buffer {
  return Buffer.from(Array.from(salt, (byte) => BASE36_DIGITS[byte % BASE36_DIGITS.length]).join(''))
}
