import { createHmac } from 'node:crypto'
import { type Environment, expiryMs } from '../../base/environment.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { PeriodicTask } from '../../base/timing.ts'
import { uuidFromRandom, uuidToString } from '../../base/uuid.ts'
import type { Principal } from '../../model/security/access-control.ts'
import {
  deriveScramKeys,
  SCRAM_ITERATIONS_MIN,
  type ScramKeys,
  type ScramMechanism,
  saltPassword,
} from '../../protocol/scram/keys.ts'
import { inheritedLimits, isWithinOwnerLimits } from '../per-user-credential-limits.ts'
import type { TokenCredential } from '../sasl/scram.ts'
import {
  entryRemovals,
  hashOfSecret,
  type SecurityEntry,
  type SecurityEntryChange,
  type SecurityStore,
} from '../security-store.ts'
import { decodeScramKeys } from '../users/scram-keys-codec.ts'
import {
  type DelegationToken,
  expiresMsOf,
  readTokenEntry,
  tokenEntry,
  tokenExpiryChange,
  tokenRemoval,
} from './token-entry.ts'

/** The values of the `delegation.token.*` broker configs. */
interface TokenSettings {
  /**
   * The key from which each token's HMAC is derived, together with the token ID. It must be the same on all
   * brokers.
   */
  readonly secret: string
  /** How long a token stays valid before it must be renewed. */
  readonly expiryMs: number
  readonly lifetimeMsMax: number
  readonly sweepIntervalMs: number
}

/** The parameters for creating a delegation token. */
interface CreateTokenRequest extends Pick<DelegationToken, 'owner' | 'requester' | 'renewers'> {
  /** The requested maximum lifetime. Zero or less selects the configured maximum. */
  readonly lifetimeMs: number
}

/** The reason why a delegation token could not be created, renewed or expired. */
export type TokenRejection =
  | 'unknown'
  | 'expired'
  /** The client is neither the token's owner nor one of its renewers. */
  | 'owner-mismatch'
  /** The owner has reached the per-user token limit. */
  | 'too-many'
  /** The credential of the creator is no longer valid. */
  | 'revoked'
  /** The cluster metadata cannot be updated at present. */
  | 'unavailable'

const ID_BYTES = 16
const SALT_BYTES = 16
/**
 * How long expired tokens are retained, because another broker may have committed a renewal that this broker
 * has not seen yet.
 */
const EXPIRED_RETENTION_MS = 600_000

/**
 * Manages the cluster's delegation tokens (KIP-48): short-lived credentials whose holder authenticates as the
 * token's owner.
 */
export class DelegationTokens {
  readonly #store: SecurityStore
  readonly #settings: TokenSettings
  readonly #environment: Environment
  /** Token IDs, keyed by a hash of the token's HMAC so that lookup timing does not leak the HMAC. */
  readonly #idsByHmacHash = new Map<string, string>()
  /**
   * Serializes token creation. Key derivation shares the thread pool with log I/O, and concurrent requests
   * must not exceed the per-user limit.
   */
  readonly #creationQueue = new SerialQueue()
  readonly #sweep: PeriodicTask

  constructor(store: SecurityStore, settings: TokenSettings, environment: Environment) {
    this.#store = store
    this.#settings = settings
    this.#environment = environment
    for (const id of store.entries('delegation-token').keys()) this.#updateIndex(id)
    store.subscribe((table, name) => {
      if (table === 'delegation-token') this.#updateIndex(name)
      // Remove a deleted user's tokens. Otherwise they would stay valid, even for a later user with the same
      // name.
      else if (table === 'user' && !store.entries('user').has(name))
        this.#removeMatching((entry) => entry.get('owner') === name)
    })
    this.#sweep = new PeriodicTask(environment, settings.sweepIntervalMs, () => {
      const cutoffMs = expiryMs(environment) - EXPIRED_RETENTION_MS
      this.#removeMatching((entry) => expiresMsOf(entry) < cutoffMs)
    }).start()
  }

  close(): void {
    this.#sweep.close()
  }

  /** Yields all stored tokens, including expired tokens that have not been removed yet. */
  *all(): Generator<DelegationToken> {
    for (const [id, entry] of this.#store.entries('delegation-token')) {
      const token = readTokenEntry(id, entry)
      if (token !== null) yield token
    }
  }

  /** Returns a token's secret HMAC. Its base64 encoding is the SCRAM password. */
  hmacOf(id: string): Buffer {
    return createHmac('sha512', this.#settings.secret).update(id).digest()
  }

  /** Returns the SCRAM credential of a token, or null if the token is unknown or expired. */
  credentialOf(id: string, mechanism: ScramMechanism): TokenCredential | null {
    const entry = this.#store.entries('delegation-token').get(id)
    const owner = entry?.get('owner')
    if (entry === undefined || owner === undefined) return null
    const keys = decodeScramKeys(mechanism, entry.get(mechanism))
    const expiresMs = expiresMsOf(entry)
    if (keys === null || expiresMs <= this.#environment.wallMs()) return null
    const isRevoked = (): boolean => {
      const current = this.#store.entries('delegation-token').get(id)
      // The session itself ends at the expiry that the token had at login.
      if (current === entry) return false
      return current?.has('owner') !== true || expiresMsOf(current) <= this.#environment.wallMs()
    }
    return { keys, owner, expiresMs, isRevoked }
  }

  /** Creates a delegation token. The token is usable on this broker once the promise resolves. */
  async create(
    { owner, requester, renewers, lifetimeMs }: CreateTokenRequest,
    creator?: Principal,
  ): Promise<DelegationToken | TokenRejection> {
    const { expiryMs, lifetimeMsMax } = this.#settings
    const id = uuidToString(uuidFromRandom(this.#environment.randomBytes(ID_BYTES)))
    const { expiresMsMax, preconditions } = inheritedLimits(this.#store, owner, creator)
    return this.#creationQueue.run(async () => {
      const keys = {
        'SCRAM-SHA-256': await this.#deriveKeys(id, 'SCRAM-SHA-256'),
        'SCRAM-SHA-512': await this.#deriveKeys(id, 'SCRAM-SHA-512'),
      }
      if (creator?.isRevoked?.() === true) return 'revoked'
      const issuedMs = this.#environment.wallMs()
      const allowedMs = lifetimeMs > 0 ? Math.min(lifetimeMs, lifetimeMsMax) : lifetimeMsMax
      const maxTimestampMs = Math.min(issuedMs + allowedMs, expiresMsMax)
      const expiresMs = Math.min(issuedMs + expiryMs, maxTimestampMs)
      const token = { id, owner, requester, renewers, issuedMs, expiresMs, maxTimestampMs }
      const entry = { ...tokenEntry(token, keys), preconditions }
      if (!isWithinOwnerLimits(this.#store.entries('delegation-token'), owner, entry)) return 'too-many'
      return (await this.#tryCommit(entry)) ? token : 'unavailable'
    })
  }

  /**
   * Renews a token for `periodMs` from now, capped at the configured renewal period. Zero or less selects
   * that period. Resolves to the new expiry in ms since the Unix epoch, or to a rejection.
   */
  async renew(hmac: Buffer, user: string, periodMs: number): Promise<number | TokenRejection> {
    const token = this.#findByHmac(hmac)
    if (token === null) return 'unknown'
    // As in Kafka, renewal checks expiry before ownership, whereas `expire` checks ownership first.
    if (this.#hasExpired(token)) return 'expired'
    if (!isOwnerOrRenewer(token, user)) return 'owner-mismatch'
    const { expiryMs } = this.#settings
    return await this.#expireIn(token, periodMs > 0 ? Math.min(periodMs, expiryMs) : expiryMs)
  }

  /**
   * Sets a token to expire `periodMs` from now, or deletes it immediately if `periodMs` is negative. Resolves
   * to the expiry in ms since the Unix epoch, or to a rejection.
   */
  async expire(hmac: Buffer, user: string, periodMs: number): Promise<number | TokenRejection> {
    const token = this.#findByHmac(hmac)
    if (token === null) return 'unknown'
    if (!isOwnerOrRenewer(token, user)) return 'owner-mismatch'
    if (periodMs >= 0) return this.#hasExpired(token) ? 'expired' : await this.#expireIn(token, periodMs)
    const change = tokenRemoval(token.id, this.#store.entries('delegation-token').get(token.id)!)
    return (await this.#tryCommit(change)) ? this.#environment.wallMs() : 'unavailable'
  }

  async #expireIn(
    { id, maxTimestampMs }: DelegationToken,
    periodMs: number,
  ): Promise<number | TokenRejection> {
    const expiresMs = Math.min(this.#environment.wallMs() + periodMs, maxTimestampMs)
    return (await this.#tryCommit(tokenExpiryChange(id, expiresMs))) ? expiresMs : 'unavailable'
  }

  #findByHmac(hmac: Buffer): DelegationToken | null {
    const id = this.#idsByHmacHash.get(hashOfSecret(hmac))
    const entry = id === undefined ? undefined : this.#store.entries('delegation-token').get(id)
    return entry === undefined ? null : readTokenEntry(id!, entry)
  }

  #hasExpired({ expiresMs }: DelegationToken): boolean {
    return expiresMs <= this.#environment.wallMs()
  }

  async #tryCommit(change: SecurityEntryChange): Promise<boolean> {
    const [error] = await this.#store.change([change])
    return error === null
  }

  async #deriveKeys(id: string, mechanism: ScramMechanism): Promise<ScramKeys> {
    const salt = this.#environment.randomBytes(SALT_BYTES)
    const password = this.hmacOf(id).toString('base64')
    const salted = await saltPassword(mechanism, password, salt, SCRAM_ITERATIONS_MIN)
    return deriveScramKeys(mechanism, salted, salt, SCRAM_ITERATIONS_MIN)
  }

  #updateIndex(id: string): void {
    const hash = hashOfSecret(this.hmacOf(id))
    if (this.#store.entries('delegation-token').has(id)) this.#idsByHmacHash.set(hash, id)
    else this.#idsByHmacHash.delete(hash)
  }

  /**
   * Deletes the matching tokens in the background. Every broker does this; repeated deletions have no effect.
   */
  #removeMatching(matches: (entry: SecurityEntry) => boolean): void {
    const removals = entryRemovals(this.#store, 'delegation-token', matches)
    if (removals.length > 0) void this.#store.change(removals)
  }
}

function isOwnerOrRenewer({ owner, renewers }: DelegationToken, user: string): boolean {
  return owner === user || renewers.includes(user)
}
