import { ANONYMOUS, type Caller, type Principal } from '../../base/access.ts'
import { type RespLine, respError } from '../../base/resp-command.ts'
import {
  type Entry,
  lackingOf,
  lackText,
  MAY_ALL,
  type May,
  type Right,
  rightsOf,
} from '../../base/rights.ts'
import type { ClientSlot } from '../admission/client-slot.ts'

/** Clients know these cases by their first words, and some by the whole text. */
const NOT_LOGGED_IN = respError('NOAUTH Authentication required.')
const WRONG = respError('WRONGPASS invalid username-password pair or user is disabled.')
/** Clients that were given a password for nothing know it by these words, and go on without. */
const NO_PASSWORD = respError(
  'ERR AUTH was called without any password configured for the default user: authentication is disabled on this listener',
)

/** The user as whom one client of Redis is served, and what it may do. */
export class RespLogin implements Caller {
  readonly clientHost: string
  readonly #entry: Entry
  readonly #slot: ClientSlot
  /** The user of its certificate, or nobody. */
  readonly #first: Principal
  #principal: Principal
  #may: May
  /** It is being looked at who the client is: what it sends behind that waits. */
  isUnderWay = false
  /** Whether the last login failed. */
  hasFailed = false

  constructor(entry: Entry, slot: ClientSlot, first: Principal = ANONYMOUS) {
    const clientHost = slot.host
    this.#slot = slot
    this.clientHost = clientHost
    this.#entry = entry
    this.#first = first
    this.#principal = first
    this.#may = rightsOf(entry.authorizer, { principal: first, clientHost })
  }

  get principal(): Principal {
    return this.#principal
  }

  get isKnown(): boolean {
    return this.#principal !== ANONYMOUS
  }

  /** The error for a command that is for users only; null: it may be looked at. */
  get fault(): RespLine | null {
    if (this.#entry.authenticator === null) return null
    return this.isKnown && this.#principal.isOver?.() !== true ? null : NOT_LOGGED_IN
  }

  /** The error where a right is lacking for a command; null: none is. */
  refusalOf(rightsFor: () => Iterable<Right>): RespLine | null {
    if (this.#may === MAY_ALL) return null
    const lacking = lackingOf(this.#may, rightsFor())
    return lacking === null ? null : respError(`NOPERM ${lackText(this, lacking)}`)
  }

  /** Takes a name and a password, or without a name a token or an API key. null: it is known who it is. */
  async logIn(name: string | null, secret: string): Promise<RespLine | null> {
    const { authenticator } = this.#entry
    if (authenticator === null) return NO_PASSWORD
    this.isUnderWay = true
    try {
      const login =
        name === null
          ? authenticator.byToken(secret, this.clientHost)
          : authenticator.byPassword(name, secret, this.clientHost)
      const principal = (await this.#slot.unlessClosed(login)) ?? null
      this.hasFailed = principal === null
      if (principal === null) return WRONG
      const limit = this.#slot.endpoint.logIn(this.#slot, principal.name)
      if (limit !== null) return respError(`ERR max number of clients reached (${limit})`)
      this.#become(principal)
      return null
    } finally {
      this.isUnderWay = false
    }
  }

  /** Has it be who it was when it came. */
  logOut(): void {
    this.#become(this.#first)
  }

  #become(principal: Principal): void {
    this.#principal = principal
    this.#may = rightsOf(this.#entry.authorizer, { principal, clientHost: this.clientHost })
  }
}
