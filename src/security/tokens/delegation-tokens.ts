import { createHash, createHmac } from 'node:crypto'
import type { Principal } from '../../base/access.ts'
import { type Environment, expiryMs, type Timer } from '../../base/environment.ts'
import { Lane } from '../../base/lane.ts'
import { uuidFromRandom, uuidToString } from '../../base/uuid.ts'
import {
  ITERATIONS_MIN,
  type ScramKeys,
  type ScramMechanism,
  saltPassword,
  scramKeysOf,
} from '../../protocol/scram/keys.ts'
import type { AccessStore, Entry, EntryChange } from '../access-store.ts'
import { inheritedLimits, mayOwn } from '../owned-entries.ts'
import type { LoginToken } from '../sasl/scram.ts'
import { readKeysText } from '../users/keys-text.ts'
import {
  type DelegationToken,
  expiresMsOf,
  expiryChange,
  readTokenEntry,
  removal,
  tokenEntry,
} from './token-entry.ts'

/** The options delegation.token.*. */
interface TokenSettings {
  /** Of it and its id the HMAC of a token is made: every broker needs the same one. */
  readonly secret: string
  /** The time that a token has until it must be renewed, ms. */
  readonly expiryMs: number
  readonly lifetimeMsMax: number
  readonly sweepMs: number
}

/** A wish for a token. */
interface TokenOrder {
  readonly owner: string
  readonly requester: string
  readonly renewers: readonly string[]
  /** 0 and less stand for the longest that there is, ms. */
  readonly lifetimeMs: number
}

/** The reasons why a token is not made or changed. */
export type TokenRefusal =
  | 'unknown'
  | 'expired'
  /** The client is neither its owner nor one of its renewers. */
  | 'not-theirs'
  /** Its owner has as many as anybody may have. */
  | 'too-many'
  /** The metadata can't be changed now. */
  | 'unavailable'

const ID_BYTES = 16
const SALT_BYTES = 16
/** Expired tokens are kept for this long, as another broker may know of a renewal that this one has yet to hear of. */
const KEPT_MS = 600_000

/** The delegation tokens of the cluster (KIP-48): passwords for some days, by which whoever has one is its owner. */
export class DelegationTokens {
  readonly #store: AccessStore
  readonly #settings: TokenSettings
  readonly #environment: Environment
  /** By a hash of their HMACs, so that the time of a search tells nothing of them. */
  readonly #ids = new Map<string, string>()
  /** One at a time: keys are made on the threads that the log needs for its files, and each token is counted before the next. */
  readonly #making = new Lane()
  #sweep: Timer

  constructor(store: AccessStore, settings: TokenSettings, environment: Environment) {
    this.#store = store
    this.#settings = settings
    this.#environment = environment
    for (const id of store.entries('delegation-token').keys()) this.#follow(id)
    store.subscribe((table, name) => {
      if (table === 'delegation-token') this.#follow(name)
      // They would let in whoever has them, and count for whoever is given the name later.
      else if (table === 'user' && !store.entries('user').has(name))
        this.#remove((entry) => entry.get('owner') === name)
    })
    this.#sweep = this.#sweepLater()
  }

  close(): void {
    this.#sweep.cancel()
  }

  /** All that are there, also expired ones that nobody has removed yet. */
  *all(): Generator<DelegationToken> {
    for (const [id, entry] of this.#store.entries('delegation-token')) {
      const token = readTokenEntry(id, entry)
      if (token !== null) yield token
    }
  }

  /** The secret of a token, which in base64 is the password to log in with. */
  hmacOf(id: string): Buffer {
    return createHmac('sha512', this.#settings.secret).update(id).digest()
  }

  /** The keys by which somebody logs in with a token; null: there is none with this id, or it has expired. */
  loginToken(id: string, mechanism: ScramMechanism): LoginToken | null {
    const entry = this.#store.entries('delegation-token').get(id)
    const owner = entry?.get('owner')
    if (entry === undefined || owner === undefined) return null
    const keys = readKeysText(mechanism, entry.get(mechanism))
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

  /** Makes a token, which can be used here when this resolves. */
  async create(
    { owner, requester, renewers, lifetimeMs }: TokenOrder,
    creator?: Principal,
  ): Promise<DelegationToken | TokenRefusal> {
    const { expiryMs, lifetimeMsMax } = this.#settings
    const id = uuidToString(uuidFromRandom(this.#environment.randomBytes(ID_BYTES)))
    const { expiresMsMax, preconditions } = inheritedLimits(this.#store, owner, creator)
    return this.#making.run(async () => {
      const keys = {
        'SCRAM-SHA-256': await this.#keysOf(id, 'SCRAM-SHA-256'),
        'SCRAM-SHA-512': await this.#keysOf(id, 'SCRAM-SHA-512'),
      }
      const issuedMs = this.#environment.wallMs()
      const allowedMs = lifetimeMs > 0 ? Math.min(lifetimeMs, lifetimeMsMax) : lifetimeMsMax
      const endsMs = Math.min(issuedMs + allowedMs, expiresMsMax)
      const expiresMs = Math.min(issuedMs + expiryMs, endsMs)
      const token = { id, owner, requester, renewers, issuedMs, expiresMs, endsMs }
      const entry = { ...tokenEntry(token, keys), preconditions }
      if (!mayOwn(this.#store.entries('delegation-token'), owner, entry)) return 'too-many'
      return (await this.#isDone(entry)) ? token : 'unavailable'
    })
  }

  /** Has a token live for so long from now, the usual time at most, for which 0 and less stand. Resolves with its new end, ms since 1970. */
  async renew(hmac: Buffer, user: string, periodMs: number): Promise<number | TokenRefusal> {
    const token = this.#tokenOf(hmac)
    if (token === null) return 'unknown'
    // In this order, which is the other way round where a token is made to expire: as in Kafka.
    if (this.#hasExpired(token)) return 'expired'
    if (!mayChange(token, user)) return 'not-theirs'
    const { expiryMs } = this.#settings
    return await this.#expireIn(token, periodMs > 0 ? Math.min(periodMs, expiryMs) : expiryMs)
  }

  /** Has a token end so long from now; less than 0: at once, and it is gone. Resolves with its end, ms since 1970. */
  async expire(hmac: Buffer, user: string, periodMs: number): Promise<number | TokenRefusal> {
    const token = this.#tokenOf(hmac)
    if (token === null) return 'unknown'
    if (!mayChange(token, user)) return 'not-theirs'
    if (periodMs >= 0) return this.#hasExpired(token) ? 'expired' : await this.#expireIn(token, periodMs)
    const change = removal(token.id, this.#store.entries('delegation-token').get(token.id)!)
    return (await this.#isDone(change)) ? this.#environment.wallMs() : 'unavailable'
  }

  async #expireIn({ id, endsMs }: DelegationToken, periodMs: number): Promise<number | TokenRefusal> {
    const expiresMs = Math.min(this.#environment.wallMs() + periodMs, endsMs)
    return (await this.#isDone(expiryChange(id, expiresMs))) ? expiresMs : 'unavailable'
  }

  #tokenOf(hmac: Buffer): DelegationToken | null {
    const id = this.#ids.get(hashOf(hmac))
    const entry = id === undefined ? undefined : this.#store.entries('delegation-token').get(id)
    return entry === undefined ? null : readTokenEntry(id!, entry)
  }

  #hasExpired({ expiresMs }: DelegationToken): boolean {
    return expiresMs <= this.#environment.wallMs()
  }

  async #isDone(change: EntryChange): Promise<boolean> {
    const [refusal] = await this.#store.change([change])
    return refusal === null
  }

  async #keysOf(id: string, mechanism: ScramMechanism): Promise<ScramKeys> {
    const salt = this.#environment.randomBytes(SALT_BYTES)
    const password = this.hmacOf(id).toString('base64')
    return scramKeysOf(
      mechanism,
      await saltPassword(mechanism, password, salt, ITERATIONS_MIN),
      salt,
      ITERATIONS_MIN,
    )
  }

  #follow(id: string): void {
    const hash = hashOf(this.hmacOf(id))
    if (this.#store.entries('delegation-token').has(id)) this.#ids.set(hash, id)
    else this.#ids.delete(hash)
  }

  #sweepLater(): Timer {
    return this.#environment.setTimer(this.#settings.sweepMs, () => {
      this.#sweep = this.#sweepLater()
      const beforeMs = expiryMs(this.#environment) - KEPT_MS
      this.#remove((entry) => expiresMsOf(entry) < beforeMs)
    })
  }

  /** Every broker does it, and whoever comes later finds nothing to do. */
  #remove(isMeant: (entry: Entry) => boolean): void {
    const meant = [...this.#store.entries('delegation-token')].filter(([, entry]) => isMeant(entry))
    if (meant.length > 0) void this.#store.change(meant.map(([id, entry]) => removal(id, entry)))
  }
}

function mayChange({ owner, renewers }: DelegationToken, user: string): boolean {
  return owner === user || renewers.includes(user)
}

function hashOf(hmac: Buffer): string {
  return createHash('sha256').update(hmac).digest('base64')
}
