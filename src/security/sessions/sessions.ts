import { createHmac } from 'node:crypto'
import { calendarMs, type Environment } from '../../base/environment.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import type { Principal } from '../../model/security/access-control.ts'
import type { ApiKeys } from '../api-keys/api-keys.ts'
import type { JwtValidator } from '../jwt/jwt-validator.ts'
import { entryRemovals, hashOfSecret, type SecurityEntry, type SecurityStore } from '../security-store.ts'
import type { UserAccounts } from '../users/user-accounts.ts'

const TABLE = 'session'
const SECRET_BYTES = 32
const SESSIONS_MAX = 10_000
/**
 * The maximum number of web console sessions per user. Applies to each kind of credential separately, so that
 * an API key cannot end password sessions.
 */
const SESSIONS_PER_USER_MAX = 50
/**
 * The maximum number of expired web console sessions that one sign-in deletes, which keeps the sign-in fast.
 */
const REMOVALS_PER_SIGN_IN_MAX = 100

interface SessionsOptions {
  readonly store: SecurityStore
  readonly environment: Environment
  readonly accounts: UserAccounts
  readonly apiKeys: ApiKeys
  /** The HTTP listener's JWT validator, or null if it accepts no JWTs. */
  readonly tokens: Pick<JwtValidator, 'findSigningKey'> | null
  /** Returns a user's password from the HTTP listener's `sasl.jaas.config`. */
  readonly configuredPassword: (user: string) => string | undefined
  readonly clusterId: string
  readonly lifetimeMs: number
}

/** Returns the kind of credential behind a principal from an `Authenticator` or from `Sessions`. */
export function credentialKindOf({ session, scope, expiresMs }: Principal): 'password' | 'api-key' | 'jwt' {
  if (session !== undefined) return session.credentialKind
  if (scope !== null) return 'api-key'
  return expiresMs === undefined ? 'password' : 'jwt'
}

/**
 * The sessions of the web console. The cookie is a random secret, and the cluster metadata stores its hash. A
 * session has the permissions of the credential that created it, and ends no later than that credential.
 */
export class Sessions {
  readonly #options: SessionsOptions
  readonly #entries: ReadonlyMap<string, SecurityEntry>
  /**
   * The `NAME=` part of the session cookie. The name includes the cluster ID, because all ports of a host
   * share their cookies.
   */
  readonly #cookiePrefix: string
  readonly #principals = new WeakMap<SecurityEntry, Principal>()
  readonly #creationQueue = new SerialQueue()

  constructor(options: SessionsOptions) {
    this.#options = options
    this.#entries = options.store.entries(TABLE)
    this.#cookiePrefix = `__Host-millrace-${encodeURIComponent(options.clusterId)}=`
  }

  /** Returns the user of the session in a Cookie header, or null if there is no valid session. */
  async principalOf(cookies: string): Promise<Principal | null> {
    const cookie = cookies.split('; ').find((each) => each.startsWith(this.#cookiePrefix))
    const secret = cookie?.slice(this.#cookiePrefix.length) ?? ''
    const entry = this.#entries.get(hashOfSecret(secret))
    const principal = entry && (this.#principals.get(entry) ?? (await this.#resume(entry, secret)))
    return principal?.isRevoked?.() === false ? principal : null
  }

  /** Starts a session. Resolves to its Set-Cookie header and expiry, or to an error message. */
  create(login: Principal): Promise<{ readonly setCookie: string; readonly expiresMs: number } | string> {
    const { store, environment, lifetimeMs } = this.#options
    return this.#creationQueue.run(async () => {
      const nowMs = calendarMs(environment)
      const kind = credentialKindOf(login)
      const obsolete = this.#obsoleteIds(login.name, kind, nowMs)
      if (obsolete.size === 0 && this.#entries.size >= SESSIONS_MAX)
        return `the cluster has reached its limit of ${SESSIONS_MAX} sessions; retry when some have expired`
      const secret = environment.randomBytes(SECRET_BYTES).toString('base64url')
      const expiresMs = Math.min(nowMs + lifetimeMs, login.expiresMs ?? Number.POSITIVE_INFINITY)
      const fields = Object.entries({
        owner: login.name,
        kind,
        // The proof alone would match again if a configured password were changed back.
        ...(kind === 'password' && login.credential === undefined && { requester: login.name }),
        expires: String(expiresMs),
        proof: login.apiKeyHash ?? login.signingKeyId ?? this.#passwordProof(login, secret),
      })
      const errors = await store.change([
        ...entryRemovals(store, TABLE, (_entry, id) => obsolete.has(id)),
        { table: TABLE, name: hashOfSecret(secret), fields },
      ])
      return errors.at(-1) ?? { setCookie: this.#setCookie(secret, expiresMs - nowMs), expiresMs }
    })
  }

  /** Ends a session on all brokers. Resolves to the header that clears its cookie, or to an error message. */
  async end({ session }: Principal): Promise<{ readonly setCookie: string } | string> {
    const { store } = this.#options
    const [error] = await store.change(entryRemovals(store, TABLE, (_entry, id) => id === session?.id))
    return error ?? { setCookie: this.#setCookie('', 0) }
  }

  #setCookie(secret: string, lifetimeMs: number): string {
    return `${this.#cookiePrefix}${secret}; Max-Age=${Math.ceil(lifetimeMs / 1_000)}; Secure; HttpOnly; SameSite=Strict; Path=/`
  }

  /** Selects expired sessions, and the user's oldest sessions if one more would exceed the limit. */
  #obsoleteIds(user: string, kind: string, nowMs: number): ReadonlySet<string> {
    const expired: string[] = []
    const owned: string[] = []
    for (const [id, entry] of this.#entries)
      if (Number(entry.get('expires')) <= nowMs) expired.push(id)
      else if (entry.get('owner') === user && entry.get('kind') === kind) owned.push(id)
    return new Set([
      ...expired.slice(0, REMOVALS_PER_SIGN_IN_MAX),
      ...owned.slice(0, 1 - SESSIONS_PER_USER_MAX),
    ])
  }

  async #resume(entry: SecurityEntry, secret: string): Promise<Principal | null> {
    const id = hashOfSecret(secret)
    const expiresMs = Number(entry.get('expires'))
    const login = await this.#loginOf(entry, secret, expiresMs)
    if (login === null) return null
    const isRevoked = (): boolean =>
      !this.#entries.has(id) ||
      calendarMs(this.#options.environment) >= expiresMs ||
      login.isRevoked?.() === true
    const principal = {
      ...login,
      expiresMs,
      isRevoked,
      session: { id, credentialKind: credentialKindOf(login) },
    }
    this.#principals.set(entry, principal)
    return principal
  }

  /** Returns the principal of the credential behind a session, or null if that credential has changed. */
  async #loginOf(entry: SecurityEntry, secret: string, expiresMs: number): Promise<Principal | null> {
    const { accounts, apiKeys, tokens } = this.#options
    const { owner: name = '', kind, proof = '' } = Object.fromEntries(entry)
    if (kind === 'api-key') return apiKeys.principalOfHash(proof)
    if (kind === 'jwt') {
      const key = await tokens?.findSigningKey(proof)
      return key?.isWithdrawn() === false
        ? { name, scope: null, expiresMs, isRevoked: key.isWithdrawn }
        : null
    }
    const storedAndConfigured = [accounts.passwordSession(name).principal, { name, scope: null }]
    return storedAndConfigured.find((login) => this.#passwordProof(login, secret) === proof) ?? null
  }

  /**
   * Returns an HMAC of the user's current password, with which a session detects a password change. The key
   * is the session cookie's secret, so the HMAC alone does not help to guess the password.
   */
  #passwordProof({ name, credential }: Principal, secret: string): string {
    const password = credential ?? this.#options.configuredPassword(name) ?? null
    return createHmac('sha256', secret).update(JSON.stringify(password)).digest('base64url')
  }
}
