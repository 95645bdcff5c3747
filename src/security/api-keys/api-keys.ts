import { createHash } from 'node:crypto'
import type { Principal } from '../../base/access.ts'
import type { Environment } from '../../base/environment.ts'
import { Lane } from '../../base/lane.ts'
import type { ScopeRule } from '../../base/owner.ts'
import type { AccessStore, Entry } from '../access-store.ts'
import { inheritedLimits, mayOwn } from '../owned-entries.ts'
import { scopeOf } from './key-scope.ts'

/** Begins every key, so that programs which look for secrets in places where none should be can tell one. */
const PREFIX = 'mr_'
const KEY = /^mr_[A-Za-z0-9_-]{43}$/
const KEY_BYTES = 32
/** The characters of a key's hash by which people name it. */
const ID_LENGTH = 12
const TABLE = 'api-key'

interface KeyTerms {
  readonly owner: string
  /** Says to people what the key is for. */
  readonly description: string
  /** null: all that its owner may do. */
  readonly scope: readonly ScopeRule[] | null
}

/** An API key as it is shown: not the key itself, which nobody knows but its owner. Times are ms since 1970. */
export interface ApiKey extends KeyTerms {
  readonly id: string
  readonly createdMs: number
  /** null: it has no end. */
  readonly expiresMs: number | null
}

/** API keys (`mr_…`): secrets by which programs act for a user. Of each only the SHA-256 is kept, which is enough for 32 random bytes. */
export class ApiKeys {
  readonly #store: AccessStore
  readonly #environment: Environment
  readonly #principals = new WeakMap<Entry, Principal>()
  /** One at a time, so that each is counted before the next. */
  readonly #making = new Lane()

  constructor(store: AccessStore, environment: Environment) {
    this.#store = store
    this.#environment = environment
    // Its keys would count again for whoever is given the name later.
    store.subscribe((table, name) => {
      if (table === 'user' && !store.entries('user').has(name)) void this.#revoke((key) => key.owner === name)
    })
  }

  /** Whether a text has the form of an API key. */
  static isKey(text: string): boolean {
    return KEY.test(text)
  }

  /** The user for whom a key acts, with what it may do of that; null: there is no such key, or its time is over. */
  principalOf(key: string): Principal | null {
    const hash = KEY.test(key) ? hashOf(key) : ''
    const entry = this.#currentEntry(hash)
    if (entry === null) return null
    const known = this.#principals.get(entry)
    if (known !== undefined) return known
    const { owner, scope } = termsOf(entry)
    const isOver = (): boolean => this.#currentEntry(hash) === null
    const principal = { name: owner, scope: scopeOf(scope), isOver }
    this.#principals.set(entry, principal)
    return principal
  }

  /** The keys of the owners that `isListed` accepts, newest first. The scopes of other keys are not parsed. */
  list(isListed: (owner: string) => boolean = () => true): readonly ApiKey[] {
    const entries = [...this.#store.entries(TABLE)].filter(([, entry]) => isListed(entry.get('owner') ?? ''))
    const keys = entries.map(([hash, entry]) => ({
      id: idOf(hash),
      createdMs: Number(entry.get('created')),
      expiresMs: expiryOf(entry),
      ...termsOf(entry),
    }))
    return keys.sort((one, other) => other.createdMs - one.createdMs)
  }

  /**
   * Makes a key, which counts for so long, or for ever. It is known here alone, and can't be shown again. null: its owner has as many as it may
   * have; a text says why there can be none now.
   */
  async create(
    { lifetimeMs, ...terms }: KeyTerms & { readonly lifetimeMs: number | null },
    creator?: Principal,
  ): Promise<{ readonly key: string; readonly shown: ApiKey } | string | null> {
    const key = PREFIX + this.#environment.randomBytes(KEY_BYTES).toString('base64url')
    const hash = hashOf(key)
    const createdMs = this.#environment.wallMs()
    const { owner, description, scope } = terms
    const { expiresMsMax, preconditions } = inheritedLimits(this.#store, owner, creator)
    const endMs = Math.min(createdMs + (lifetimeMs ?? Number.POSITIVE_INFINITY), expiresMsMax)
    const expiresMs = Number.isFinite(endMs) ? endMs : null
    const texts = {
      owner,
      description,
      created: String(createdMs),
      ...(expiresMs === null ? {} : { expires: String(expiresMs) }),
      ...(scope === null ? {} : { scope: JSON.stringify(scope) }),
    }
    const change = { table: TABLE, name: hash, texts: Object.entries(texts), preconditions } as const
    const refusals = await this.#making.run(async () => {
      const hasRoom = (): boolean => mayOwn(this.#store.entries(TABLE), owner, change)
      if (!hasRoom()) await this.#revoke((other) => other.owner === owner && isOver(other, createdMs))
      return hasRoom() ? this.#store.change([change]) : null
    })
    if (refusals === null) return null
    if (typeof refusals[0] === 'string') return refusals[0]
    return { key, shown: { id: idOf(hash), createdMs, expiresMs, ...terms } }
  }

  /** Ends a key, here and on all brokers. A text says why not; null: it is gone. */
  revoke(id: string): Promise<string | null> {
    return this.#revoke((key) => key.id === id)
  }

  /** The entry of a key that counts now; null: there is none. */
  #currentEntry(hash: string): Entry | null {
    const entry = this.#store.entries(TABLE).get(hash)
    if (entry === undefined) return null
    const expiresMs = expiryOf(entry)
    return expiresMs !== null && expiresMs <= this.#environment.wallMs() ? null : entry
  }

  async #revoke(isMeant: (key: ApiKey) => boolean): Promise<string | null> {
    const ids = new Set(
      this.list()
        .filter(isMeant)
        .map(({ id }) => id),
    )
    if (ids.size === 0) return null
    const entries = [...this.#store.entries(TABLE)].filter(([hash]) => ids.has(idOf(hash)))
    const refusals = await this.#store.change(
      entries.map(([name, entry]) => ({
        table: TABLE,
        name,
        texts: [...entry.keys()].map((text) => [text, null]),
      })),
    )
    return refusals.find((refusal) => refusal !== null) ?? null
  }
}

function termsOf(entry: Entry): KeyTerms {
  const scope = entry.get('scope')
  return {
    owner: entry.get('owner') ?? '',
    description: entry.get('description') ?? '',
    scope: scope === undefined ? null : (JSON.parse(scope) as readonly ScopeRule[]),
  }
}

function isOver({ expiresMs }: ApiKey, nowMs: number): boolean {
  return expiresMs !== null && expiresMs <= nowMs
}

function expiryOf(entry: Entry): number | null {
  const expires = entry.get('expires')
  return expires === undefined ? null : Number(expires)
}

function hashOf(key: string): string {
  return createHash('sha256').update(key).digest('base64url')
}

/** The id of a key, which people give to commands: with a dash in front it would be taken for an option. */
function idOf(hash: string): string {
  return hash.slice(0, ID_LENGTH).replace(/^-/, '_')
}
