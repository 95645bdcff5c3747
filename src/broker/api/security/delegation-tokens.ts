import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { ANONYMOUS, type Authorizer } from '../../../model/security/access-control.ts'
import type { ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type CreateDelegationTokenRequest,
  defaultCreateDelegationTokenResponse,
} from '../../../protocol/generated/index.ts'
import type { DelegationTokens, TokenRejection } from '../../../security/tokens/delegation-tokens.ts'
import type { DelegationToken } from '../../../security/tokens/token-entry.ts'
import type { ConnectionInfo, Handler, Handlers } from '../../net/handler.ts'

/** The Kafka APIs that manage delegation tokens. */
export type DelegationTokenApi = keyof ReturnType<typeof delegationTokenHandlers>

/** The dependencies of the delegation token handlers. */
export interface DelegationTokenPorts {
  /** The delegation token store, or null if delegation.token.secret.key is not set. */
  readonly tokens: DelegationTokens | null
  readonly authorizer: Authorizer
  readonly environment: Environment
}

const ERROR_CODE_BY_REJECTION: { readonly [Reason in TokenRejection]: number } = {
  unknown: ERROR_CODES.DELEGATION_TOKEN_NOT_FOUND,
  expired: ERROR_CODES.DELEGATION_TOKEN_EXPIRED,
  'owner-mismatch': ERROR_CODES.DELEGATION_TOKEN_OWNER_MISMATCH,
  'too-many': ERROR_CODES.POLICY_VIOLATION,
  revoked: ERROR_CODES.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  unavailable: ERROR_CODES.REQUEST_TIMED_OUT,
}

const NO_TIMESTAMP = -1
const USER_PRINCIPAL_TYPE = 'User'
/** The first API version in which a token can be requested on behalf of another user (KIP-373). */
const REQUESTER_SINCE = 3
/** The maximum number of renewers of one delegation token. */
const RENEWERS_MAX = 100

/**
 * Creates the delegation token handlers (KIP-48). As in Kafka, they reject unauthenticated clients and
 * clients that authenticated with a delegation token.
 */
export function delegationTokenHandlers(ports: DelegationTokenPorts) {
  return {
    CreateDelegationToken: createHandler(ports),
    RenewDelegationToken: ({ hmac, renewPeriodMs }, { connection }) =>
      changeExpiry(ports, connection, (tokens, user) => tokens.renew(hmac, user, renewPeriodMs)),
    ExpireDelegationToken: ({ hmac, expiryTimePeriodMs }, { connection }) =>
      changeExpiry(ports, connection, (tokens, user) => tokens.expire(hmac, user, expiryTimePeriodMs)),
    DescribeDelegationToken: describeHandler(ports),
  } satisfies Handlers
}

function createHandler(ports: DelegationTokenPorts): Handler<'CreateDelegationToken'> {
  return async (request, { apiVersion, connection }) => {
    const requester = connection.principal.name
    const owner = request.ownerPrincipalName || requester
    const created = await createToken(ports, request, connection, owner)
    const response = {
      ...defaultCreateDelegationTokenResponse(),
      ...principalsOf(owner, requester, apiVersion),
    }
    if (typeof created === 'number')
      return {
        ...response,
        errorCode: created,
        issueTimestampMs: NO_TIMESTAMP,
        expiryTimestampMs: NO_TIMESTAMP,
        maxTimestampMs: NO_TIMESTAMP,
      }
    return {
      ...response,
      issueTimestampMs: created.issuedMs,
      expiryTimestampMs: created.expiresMs,
      maxTimestampMs: created.maxTimestampMs,
      tokenId: created.id,
      hmac: ports.tokens!.hmacOf(created.id),
    }
  }
}

function describeHandler({
  tokens,
  authorizer,
  environment,
}: DelegationTokenPorts): Handler<'DescribeDelegationToken'> {
  const { unaudited = authorizer } = authorizer
  return async ({ owners }, { apiVersion, connection }) => {
    const tokenStore = tokenStoreOrError(tokens, connection)
    if (typeof tokenStore === 'number') return { errorCode: tokenStore, tokens: [], throttleTimeMs: 0 }
    const users = owners?.filter(({ principalType }) => principalType === USER_PRINCIPAL_TYPE)
    const requestedOwners =
      users === undefined ? null : new Set(users.map(({ principalName }) => principalName))
    const isVisible = (token: DelegationToken): boolean => {
      const users = [token.owner, token.requester, ...token.renewers]
      if (requestedOwners !== null && !users.some((user) => requestedOwners.has(user))) return false
      return (
        users.includes(connection.principal.name) ||
        unaudited.allows(connection, 'describe', 'delegation-token', token.id) ||
        unaudited.allows(connection, 'describe-tokens', 'user', `${USER_PRINCIPAL_TYPE}:${token.owner}`)
      )
    }
    const candidates = requestedOwners?.size === 0 ? [] : tokenStore.all()
    const visible = await new TimeSlice(environment).map(candidates, (token) =>
      isVisible(token) ? [describeToken(token, tokenStore.hmacOf(token.id), apiVersion)] : [],
    )
    return { errorCode: ERROR_CODES.NONE, tokens: visible.flat(), throttleTimeMs: 0 }
  }
}

async function changeExpiry(
  ports: DelegationTokenPorts,
  connection: ConnectionInfo,
  change: (tokens: DelegationTokens, user: string) => Promise<number | TokenRejection>,
): Promise<ResponseOf<'RenewDelegationToken'>> {
  const failure = (errorCode: number) => ({ errorCode, expiryTimestampMs: NO_TIMESTAMP, throttleTimeMs: 0 })
  const tokenStore = tokenStoreOrError(ports.tokens, connection)
  if (typeof tokenStore === 'number') return failure(tokenStore)
  const outcome = await change(tokenStore, connection.principal.name)
  if (typeof outcome === 'string') return failure(ERROR_CODE_BY_REJECTION[outcome])
  return { errorCode: ERROR_CODES.NONE, expiryTimestampMs: outcome, throttleTimeMs: 0 }
}

/**
 * Returns the token store if this client may use the delegation token APIs, or else a Kafka error code. A
 * user who was deleted after authenticating is rejected, because a new token would restore that user's
 * access.
 */
function tokenStoreOrError(
  tokens: DelegationTokens | null,
  { principal, isTokenAuthenticated }: ConnectionInfo,
): DelegationTokens | number {
  if (principal === ANONYMOUS || isTokenAuthenticated || principal.isRevoked?.() === true)
    return ERROR_CODES.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
  return tokens ?? ERROR_CODES.DELEGATION_TOKEN_AUTH_DISABLED
}

async function createToken(
  { tokens, authorizer }: DelegationTokenPorts,
  { ownerPrincipalType, renewers, maxLifetimeMs }: CreateDelegationTokenRequest,
  connection: ConnectionInfo,
  owner: string,
): Promise<DelegationToken | number> {
  const tokenStore = tokenStoreOrError(tokens, connection)
  if (typeof tokenStore === 'number' && tokenStore !== ERROR_CODES.DELEGATION_TOKEN_AUTH_DISABLED)
    return tokenStore
  const requester = connection.principal.name
  if (
    owner !== requester &&
    !authorizer.allows(connection, 'create-tokens', 'user', `${USER_PRINCIPAL_TYPE}:${owner}`)
  )
    return ERROR_CODES.DELEGATION_TOKEN_AUTHORIZATION_FAILED
  const types = [
    ownerPrincipalType || USER_PRINCIPAL_TYPE,
    ...renewers.map(({ principalType }) => principalType),
  ]
  if (types.some((type) => type !== USER_PRINCIPAL_TYPE)) return ERROR_CODES.INVALID_PRINCIPAL_TYPE
  if (typeof tokenStore === 'number') return tokenStore
  if (renewers.length > RENEWERS_MAX) return ERROR_CODES.POLICY_VIOLATION
  const names = renewers.map(({ principalName }) => principalName)
  const created = await tokenStore.create(
    { owner, requester, renewers: names, lifetimeMs: maxLifetimeMs },
    connection.principal,
  )
  return typeof created === 'string' ? ERROR_CODE_BY_REJECTION[created] : created
}

function describeToken(token: DelegationToken, hmac: Buffer, apiVersion: number) {
  return {
    ...principalsOf(token.owner, token.requester, apiVersion),
    issueTimestamp: token.issuedMs,
    expiryTimestamp: token.expiresMs,
    maxTimestamp: token.maxTimestampMs,
    tokenId: token.id,
    hmac,
    renewers: token.renewers.map((principalName) => ({ principalType: USER_PRINCIPAL_TYPE, principalName })),
  }
}

function principalsOf(owner: string, requester: string, apiVersion: number) {
  const hasRequester = apiVersion >= REQUESTER_SINCE
  return {
    principalType: USER_PRINCIPAL_TYPE,
    principalName: owner,
    tokenRequesterPrincipalType: hasRequester ? USER_PRINCIPAL_TYPE : '',
    tokenRequesterPrincipalName: hasRequester ? requester : '',
  }
}
