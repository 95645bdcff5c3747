import { createHmac } from 'node:crypto'
import {
  ITERATIONS_MIN,
  keyBytesOf,
  SCRAM_MECHANISMS,
  type ScramKeys,
  type ScramMechanism,
} from '../../protocol/scram/keys.ts'
import type { AccessStore } from '../access-store.ts'
import { removalsOf } from '../owned-entries.ts'
import type { SaslSession } from '../sasl/mechanism.ts'
import type { Passwords } from '../sasl/plain.ts'
import { accountIdOf, keysText, readKeysText, withAccountId } from './keys-text.ts'
import type { PasswordChecks } from './password-checks.ts'
import type { UserNames } from './tried-user.ts'

/** New keys of one user, by mechanism; null takes them away. */
export interface UserChange {
  readonly user: string
  readonly keys: readonly (readonly [ScramMechanism, ScramKeys | null])[]
}

/** Users that are looked at for one that a decoy can be like. */
const MODELS_MAX = 100
const SALT_BYTES = 16
const ID_BYTES = 8
const LETTERS = '0123456789abcdefghijklmnopqrstuvwxyz'

/**
 * The users of the cluster and the SCRAM keys that they have for each mechanism. For somebody who is not there it has decoys: keys of no
 * password, which are always the same for a name and look like those of others, so that nobody can ask who is a user.
 */
export class UserAccounts implements Passwords, UserNames {
  readonly #store: AccessStore
  readonly #checks: PasswordChecks
  readonly #decoySecret: () => Buffer
  readonly #randomBytes: (count: number) => Buffer
  /** Of users that are there, as far as they were asked about. */
  readonly #deletions = new Map<string, { readonly accountId: string; isDone: boolean }>()

  /** `decoySecret`: the secret that decoys are made of, the same on all brokers. */
  constructor(
    store: AccessStore,
    checks: PasswordChecks,
    decoySecret: () => Buffer,
    randomBytes: (count: number) => Buffer,
  ) {
    this.#randomBytes = randomBytes
    this.#store = store
    this.#checks = checks
    this.#decoySecret = decoySecret
    store.subscribe((table, name) => {
      if (table === 'user') this.#checkDeletion(name)
    })
  }

  /** The names of all users. */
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

  /** See Passwords. */
  passwordSession(user: string): SaslSession {
    return this.#sessionOf(user, () => this.#checkedBy(user))
  }

  /** The session of a client that has just authenticated with SCRAM. */
  scramSession(user: string, mechanism: ScramMechanism): SaslSession {
    return this.#sessionOf(user, () => mechanism)
  }

  #sessionOf(user: string, mechanismOf: () => ScramMechanism): SaslSession {
    const storedKeys = (): string => this.#store.entries('user').get(user)?.get(mechanismOf()) ?? ''
    const credential = { user, mechanism: mechanismOf(), keys: storedKeys() }
    const isRevoked = this.#deletionOf(user)
    const isOver = (): boolean => isRevoked() || storedKeys() !== credential.keys
    const principal = { name: user, scope: null, isOver, credential }
    return { principal, expiresMs: null, isByToken: false, isRevoked }
  }

  /** Returns a check of whether this user has been deleted since, even if a new user has the same name. */
  #deletionOf(user: string): () => boolean {
    const accountId = this.idOf(user)
    if (accountId === null) return () => true
    const deletion = this.#deletions.get(user) ?? { accountId, isDone: false }
    this.#deletions.set(user, deletion)
    return () => deletion.isDone
  }

  /** Compares account ids, because a broker that catches up from a snapshot sees a deletion and a re-creation as one change. */
  #checkDeletion(user: string): void {
    const deletion = this.#deletions.get(user)
    if (deletion === undefined || deletion.accountId === this.idOf(user)) return
    deletion.isDone = true
    this.#deletions.delete(user)
  }

  /** The keys of a user; null: it has none for this mechanism. */
  keysOf(user: string, mechanism: ScramMechanism): ScramKeys | null {
    return readKeysText(mechanism, this.#store.entries('user').get(user)?.get(mechanism))
  }

  /** The keys of a user, or a decoy, which is made in any case: both are to take the same time. */
  keysOrDecoy(user: string, mechanism: ScramMechanism): ScramKeys {
    const decoy = this.#decoyOf(user, mechanism)
    return this.keysOf(user, mechanism) ?? decoy
  }

  /**
   * Whether this is the user's password now, by the keys for SCRAM-SHA-256 or, if it has none, for SCRAM-SHA-512. An unknown user takes as
   * long as a wrong password. See Passwords.
   */
  isPassword(user: string, password: string, clientHost: string): boolean | Promise<boolean> {
    const mechanism = this.#checkedBy(user)
    const keys = this.keysOrDecoy(user, mechanism)
    const isRight = this.#checks.isPasswordOf(mechanism, keys, password, clientHost)
    if (typeof isRight === 'boolean') return isRight
    return isRight.then((answer) => answer && this.isCurrent(user, mechanism, keys))
  }

  /** Whether the user still has these keys, as it may not after a while. */
  isCurrent(user: string, mechanism: ScramMechanism, keys: ScramKeys): boolean {
    const current = this.keysOf(user, mechanism)
    return current?.storedKey.equals(keys.storedKey) ?? false
  }

  /**
   * Makes the changes, each by itself: null for each that was made, else why not, in words for whoever asked. What a user owns goes before it
   * does: later there may be nobody who takes it away, and it would let in whoever has it.
   */
  async change(changes: readonly UserChange[]): Promise<readonly (string | null)[]> {
    const deleted = changes.filter((change) => this.#isDeletion(change)).map(({ user }) => user)
    const removals = removalsOf(this.#store, new Set(deleted))
    const wanted = changes.map((change) => {
      const id = this.idOf(change.user) ?? this.#randomBytes(ID_BYTES).toString('hex')
      const texts = change.keys.map(
        ([mechanism, value]) => [mechanism, value && withAccountId(keysText(value), id)] as const,
      )
      return { table: 'user' as const, name: change.user, texts }
    })
    const refusals = await this.#store.change([...removals, ...wanted])
    return refusals.slice(removals.length)
  }

  /** Whether this change takes the last keys of a user. */
  #isDeletion({ user, keys }: UserChange): boolean {
    const left = new Set(this.#store.entries('user').get(user)?.keys())
    for (const [mechanism, value] of keys)
      if (value === null) left.delete(mechanism)
      else left.add(mechanism)
    return this.has(user) && left.size === 0
  }

  #checkedBy(user: string): ScramMechanism {
    const entry = this.#store.entries('user').get(user) ?? this.#someUser(() => true)
    return SCRAM_MECHANISMS.find((mechanism) => entry?.has(mechanism)) ?? SCRAM_MECHANISMS[0]
  }

  /** Keys that are like those of another user: as many iterations, and a salt of the same length and alphabet. */
  #decoyOf(user: string, mechanism: ScramMechanism): ScramKeys {
    const text = this.#someUser((entry) => entry.has(mechanism))?.get(mechanism)
    const model = readKeysText(mechanism, text)
    const bytes = createHmac('sha512', this.#decoySecret()).update(`decoy ${mechanism} ${user}`).digest()
    const salt = bytes.subarray(0, model?.salt.length ?? SALT_BYTES)
    // The keys are of no password, and nobody is let in by them if they were: `isCurrent` has the last word.
    const key = bytes.subarray(-keyBytesOf(mechanism))
    return {
      iterations: model?.iterations ?? ITERATIONS_MIN,
      salt: model !== null && isOfLetters(model.salt) ? inLetters(salt) : salt,
      storedKey: key,
      serverKey: key,
    }
  }

  #someUser(isLike: (entry: ReadonlyMap<string, string>) => boolean): ReadonlyMap<string, string> | null {
    let left = MODELS_MAX
    for (const entry of this.#store.entries('user').values()) {
      if (isLike(entry)) return entry
      if (--left === 0) break
    }
    return null
  }
}

/** Whether a salt has only digits and small letters, as those that Java's clients make. */
function isOfLetters(salt: Buffer): boolean {
  return salt.length > 0 && salt.every((byte) => LETTERS.includes(String.fromCharCode(byte)))
}

function inLetters(salt: Buffer): Buffer {
  return Buffer.from(Array.from(salt, (byte) => LETTERS[byte % LETTERS.length]).join(''))
}
