import { type ErrorReply, respError } from '../../endpoint/resp-reply.ts'
import { ANONYMOUS, type Caller, type Principal } from '../../model/security/access-control.ts'
import {
  ALLOW_ALL_CHECK,
  createPermissionCheck,
  createVisibilityCheck,
  findMissingPermission,
  type ListenerAuth,
  type Permission,
  type PermissionCheck,
  permissionDeniedMessage,
} from '../../model/security/permissions.ts'
import type { ClientSlot } from '../admission/client-slot.ts'

/** The form of an API key or a JWT. */
const TOKEN_PATTERN = /^(?:mr_[\w-]{43}|ey[\w-]+\.[\w-]+\.[\w-]+)$/

/**
 * The reply to a Redis command from an unauthenticated client. It uses Redis's wording, because clients match
 * the prefix or even the whole text.
 */
const NOT_LOGGED_IN = respError('NOAUTH Authentication required.')
const INVALID_CREDENTIALS = respError('WRONGPASS invalid username-password pair or user is disabled.')
/**
 * The reply to Redis AUTH if authentication is disabled. Clients with an unnecessary password match this
 * wording and continue without authentication.
 */
const AUTH_DISABLED = respError(
  'ERR AUTH was called without any password configured for the default user: authentication is disabled on this listener',
)

/** The authentication and authorization state of one Redis connection. */
export class RespLogin implements Caller {
  readonly clientHost: string
  readonly #security: ListenerAuth
  readonly #slot: ClientSlot
  /** The user named in the client certificate, or the anonymous principal. */
  readonly #initialPrincipal: Principal
  #principal: Principal
  #isAllowed: PermissionCheck
  /** Whether credentials are being verified. Later commands wait until that finishes. */
  isInProgress = false
  /** Whether the last login failed. */
  hasFailed = false

  constructor(security: ListenerAuth, slot: ClientSlot, initialPrincipal: Principal) {
    const clientHost = slot.host
    this.#slot = slot
    this.clientHost = clientHost
    this.#security = security
    this.#initialPrincipal = initialPrincipal
    this.#principal = initialPrincipal
    this.#isAllowed = createPermissionCheck(security.authorizer, { principal: initialPrincipal, clientHost })
  }

  get principal(): Principal {
    return this.#principal
  }

  /** The NOAUTH error if the client must authenticate first, or null if it may run commands. */
  get authError(): ErrorReply | null {
    if (this.#security.authenticator === null) return null
    return this.#principal !== ANONYMOUS && this.#principal.isRevoked?.() !== true ? null : NOT_LOGGED_IN
  }

  /**
   * Returns a NOPERM error if the user is missing a required permission, or null if the command is allowed.
   */
  authorize(requiredPermissions: () => Iterable<Permission>): ErrorReply | null {
    if (this.isUnrestricted) return null
    const missing = findMissingPermission(this.#isAllowed, requiredPermissions())
    return missing === null ? null : respError(`NOPERM ${permissionDeniedMessage(this, missing)}`)
  }

  get isUnrestricted(): boolean {
    return this.#isAllowed === ALLOW_ALL_CHECK
  }

  isVisible(...permission: Parameters<PermissionCheck>): boolean {
    return this.authError === null && createVisibilityCheck(this.#security.authorizer, this)(...permission)
  }

  /**
   * Authenticates with a user name and password or, if `name` is null, with a JWT or API key. Resolves to an
   * error reply, or to null on success.
   */
  async logIn(name: string | null, secret: string): Promise<ErrorReply | null> {
    const { authenticator } = this.#security
    if (authenticator === null) return AUTH_DISABLED
    this.isInProgress = true
    try {
      // HELLO requires a user name, so a client that has only a token sends `default`.
      const login =
        name === null || (name === 'default' && TOKEN_PATTERN.test(secret))
          ? authenticator.verifyToken(secret, this.clientHost)
          : authenticator.verifyPassword(name, secret, this.clientHost)
      const principal = (await this.#slot.unlessClosed(login)) ?? null
      this.hasFailed = principal === null
      return principal === null ? INVALID_CREDENTIALS : this.#switchUser(principal)
    } finally {
      this.isInProgress = false
    }
  }

  /**
   * Restores the principal that the connection started with. If that user has too many connections, returns
   * an error and leaves this one unauthenticated. An unauthenticated connection stays charged to its last
   * user until it authenticates or times out.
   */
  logOut(): ErrorReply | null {
    this.#setPrincipal(ANONYMOUS)
    return this.#initialPrincipal === ANONYMOUS ? null : this.#switchUser(this.#initialPrincipal)
  }

  #switchUser(principal: Principal): ErrorReply | null {
    const limit = this.#slot.endpoint.logIn(this.#slot, principal.name)
    if (limit !== null) return respError(`ERR max number of clients reached (${limit})`)
    this.#setPrincipal(principal)
    return null
  }

  #setPrincipal(principal: Principal): void {
    this.#principal = principal
    this.#isAllowed = createPermissionCheck(this.#security.authorizer, {
      principal,
      clientHost: this.clientHost,
    })
  }
}
