import type { Environment } from '../../base/environment.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import type { Principal, ScopeRule } from '../../model/security/access-control.ts'
import { inheritedLimits, isWithinOwnerLimits } from '../per-user-credential-limits.ts'
import { entryRemovals, hashOfSecret, type SecurityEntry, type SecurityStore } from '../security-store.ts'
import { createApiKeyScope } from './key-scope.ts'

/** The prefix of every API key, which lets secret scanners recognize leaked keys. */
const PREFIX = 'mr_'
const KEY_PATTERN = /^mr_[A-Za-z0-9_-]{43}$/
const KEY_BYTES = 32
/** The number of leading characters of a key's hash that form its public ID. */
const ID_LENGTH = 12
const TABLE = 'api-key'

interface ApiKeyAttributes {
  readonly owner: string
  /** A human-readable description of the key's purpose. */
  readonly description: string
  /** The permissions that the key is restricted to, or null for all of its owner's permissions. */
  readonly scope: readonly ScopeRule[] | null
}

/** The metadata of an API key, without the secret. Times are in ms since the Unix epoch. */
export interface ApiKey extends ApiKeyAttributes {
  readonly id: string
  readonly createdMs: number
  /** The expiry time, or null if the key never expires. */
  readonly expiresMs: number | null
}

/**
 * Creates, verifies and revokes API keys (`mr_…`), with which programs authenticate as a user. Only the
 * SHA-256 hash of a key is stored, which is safe because a key has 32 random bytes.
 */
export class ApiKeys {
  readonly #store: SecurityStore
  readonly #environment: Environment
  readonly #principals = new WeakMap<SecurityEntry, Principal>()
  /** Serializes key creation, so that concurrent requests cannot exceed the per-user limit. */
  readonly #creationQueue = new SerialQueue()

  constructor(store: SecurityStore, environment: Environment) {
    this.#store = store
    this.#environment = environment
    // Revoke a deleted user's keys. Otherwise they would be valid for a later user with the same name.
    store.subscribe((table, name) => {
      if (table === 'user' && !store.entries('user').has(name))
        void this.#revokeMatching((entry) => entry.get('owner') === name)
    })
  }

  /** Returns whether a string has the format of an API key. */
  static isKey(text: string): boolean {
    return KEY_PATTERN.test(text)
  }

  /**
   * Returns the key's owner as a principal restricted to the key's scope, or null if the key is unknown or
   * expired.
   */
  principalOf(key: string): Principal | null {
    return this.principalOfHash(KEY_PATTERN.test(key) ? hashOfSecret(key) : '')
  }

  /** Like `principalOf`, for the `apiKeyHash` of a principal that authenticated earlier. */
  principalOfHash(hash: string): Principal | null {
    const entry = this.#validEntry(hash)
    if (entry === null) return null
    const cached = this.#principals.get(entry)
    if (cached !== undefined) return cached
    const { owner, scope } = attributesOf(entry)
    const isRevoked = (): boolean => this.#validEntry(hash) === null
    const expiresMs = expiryOf(entry)
    const principal = {
      name: owner,
      scope: createApiKeyScope(scope),
      isRevoked,
      apiKeyHash: hash,
      ...(expiresMs !== null && { expiresMs }),
    }
    this.#principals.set(entry, principal)
    return principal
  }

  /**
   * Returns the keys of the owners that `isListed` accepts, newest first. The scopes of other keys are not
   * parsed.
   */
  list(isListed: (owner: string) => boolean = () => true): readonly ApiKey[] {
    const entries = [...this.#store.entries(TABLE)].filter(([, entry]) => isListed(entry.get('owner') ?? ''))
    const keys = entries.map(([hash, entry]) => ({
      id: idOf(hash),
      createdMs: Number(entry.get('created')),
      expiresMs: expiryOf(entry),
      ...attributesOf(entry),
    }))
    return keys.sort((a, b) => b.createdMs - a.createdMs)
  }

  /**
   * Creates an API key. A null `lifetimeMs` requests a key without expiry. The secret is returned only here
   * and cannot be retrieved later. Resolves to null if the owner has reached the key limit, or to an error
   * message if the key cannot be stored.
   */
  async create(
    { lifetimeMs, ...attributes }: ApiKeyAttributes & { readonly lifetimeMs: number | null },
    creator?: Principal,
  ): Promise<{ readonly key: string; readonly metadata: ApiKey } | string | null> {
    const key = PREFIX + this.#environment.randomBytes(KEY_BYTES).toString('base64url')
    const hash = hashOfSecret(key)
    const createdMs = this.#environment.wallMs()
    const { owner, description, scope } = attributes
    const { expiresMsMax, preconditions } = inheritedLimits(this.#store, owner, creator)
    const endMs = Math.min(createdMs + (lifetimeMs ?? Number.POSITIVE_INFINITY), expiresMsMax)
    const expiresMs = Number.isFinite(endMs) ? endMs : null
    const fields = {
      owner,
      description,
      created: String(createdMs),
      // A key ends with its requester's password. One that an administrator issued does not (ADR 80).
      ...(creator?.name === owner && { requester: owner }),
      ...(expiresMs === null ? {} : { expires: String(expiresMs) }),
      ...(scope === null ? {} : { scope: JSON.stringify(scope) }),
    }
    const change = { table: TABLE, name: hash, fields: Object.entries(fields), preconditions } as const
    const errors = await this.#creationQueue.run(async () => {
      const hasCapacity = (): boolean => isWithinOwnerLimits(this.#store.entries(TABLE), owner, change)
      if (!hasCapacity())
        await this.#revokeMatching((entry) => entry.get('owner') === owner && isExpired(entry, createdMs))
      if (creator?.isRevoked?.() === true) return ['the credentials of this request expired or were revoked']
      return hasCapacity() ? this.#store.change([change]) : null
    })
    if (errors === null) return null
    if (typeof errors[0] === 'string') return errors[0]
    return { key, metadata: { id: idOf(hash), createdMs, expiresMs, ...attributes } }
  }

  /** Revokes a key on all brokers. Resolves to null on success, or to an error message. */
  revoke(id: string): Promise<string | null> {
    return this.#revokeMatching((_entry, hash) => idOf(hash) === id)
  }

  /** Returns the stored entry for a key hash, or null if the key is unknown or expired. */
  #validEntry(hash: string): SecurityEntry | null {
    const entry = this.#store.entries(TABLE).get(hash)
    return entry === undefined || isExpired(entry, this.#environment.wallMs()) ? null : entry
  }

  async #revokeMatching(matches: (entry: SecurityEntry, hash: string) => boolean): Promise<string | null> {
    const removals = entryRemovals(this.#store, TABLE, matches)
    if (removals.length === 0) return null
    return (await this.#store.change(removals)).find((error) => error !== null) ?? null
  }
}

function attributesOf(entry: SecurityEntry): ApiKeyAttributes {
  const scope = entry.get('scope')
  return {
    owner: entry.get('owner') ?? '',
    description: entry.get('description') ?? '',
    scope: scope === undefined ? null : (JSON.parse(scope) as readonly ScopeRule[]),
  }
}

function isExpired(entry: SecurityEntry, nowMs: number): boolean {
  return (expiryOf(entry) ?? Number.POSITIVE_INFINITY) <= nowMs
}

function expiryOf(entry: SecurityEntry): number | null {
  const expires = entry.get('expires')
  return expires === undefined ? null : Number(expires)
}

/**
 * Derives a key's public ID from its hash. A leading dash is replaced, because the CLI would parse the ID as
 * an option.
 */
function idOf(hash: string): string {
  return hash.slice(0, ID_LENGTH).replace(/^-/, '_')
}
