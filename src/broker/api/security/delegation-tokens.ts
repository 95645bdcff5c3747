import { ANONYMOUS, type Authorizer } from '../../../base/access.ts'
import type { Environment } from '../../../base/environment.ts'
import { Turn } from '../../../base/turn.ts'
import type { ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type CreateDelegationTokenRequest,
  type DescribeDelegationTokenResponseToken,
  defaultCreateDelegationTokenResponse,
} from '../../../protocol/generated/index.ts'
import type { DelegationTokens, TokenRefusal } from '../../../security/tokens/delegation-tokens.ts'
import type { DelegationToken } from '../../../security/tokens/token-entry.ts'
import type { ConnectionInfo, Handler, HandlersFor } from '../../net/handler.ts'
import { mapInTurns } from '../in-turns.ts'

/** The APIs of delegation tokens. */
export type DelegationTokenApi =
  | 'CreateDelegationToken'
  | 'RenewDelegationToken'
  | 'ExpireDelegationToken'
  | 'DescribeDelegationToken'

/** The ports of these handlers. */
export interface DelegationTokenPorts {
  /** null: the broker has no secret to make them with. */
  readonly tokens: DelegationTokens | null
  readonly authorizer: Authorizer
  readonly environment: Environment
}

const CODE_OF: { readonly [Refusal in TokenRefusal]: number } = {
  unknown: ERROR_CODES.DELEGATION_TOKEN_NOT_FOUND,
  expired: ERROR_CODES.DELEGATION_TOKEN_EXPIRED,
  'not-theirs': ERROR_CODES.DELEGATION_TOKEN_OWNER_MISMATCH,
  'too-many': ERROR_CODES.POLICY_VIOLATION,
  unavailable: ERROR_CODES.REQUEST_TIMED_OUT,
}

const NEVER = -1
const USER = 'User'
/** First version in which a token may be asked for on behalf of somebody else (KIP-373). */
const REQUESTER_SINCE = 3
/** More renewers than these are no list of people. */
const RENEWERS_MAX = 100

/**
 * The handlers of delegation tokens (KIP-48). As in Kafka neither a client that has not said who it is gets one, nor one that has said so by
 * such a token.
 */
export function delegationTokenHandlers(ports: DelegationTokenPorts): HandlersFor<DelegationTokenApi> {
  return {
    CreateDelegationToken: createHandler(ports),
    RenewDelegationToken: ({ hmac, renewPeriodMs }, { connection }) =>
      changeExpiry(ports, connection, (tokens, user) => tokens.renew(hmac, user, renewPeriodMs)),
    ExpireDelegationToken: ({ hmac, expiryTimePeriodMs }, { connection }) =>
      changeExpiry(ports, connection, (tokens, user) => tokens.expire(hmac, user, expiryTimePeriodMs)),
    DescribeDelegationToken: describeHandler(ports),
  }
}

function createHandler(ports: DelegationTokenPorts): Handler<'CreateDelegationToken'> {
  return async (request, { apiVersion, connection }) => {
    const requester = connection.principal.name
    const owner = request.ownerPrincipalName || requester
    const created = await create(ports, request, connection, owner)
    const withRequester = apiVersion >= REQUESTER_SINCE
    const users = {
      principalType: USER,
      principalName: owner,
      tokenRequesterPrincipalType: withRequester ? USER : '',
      tokenRequesterPrincipalName: withRequester ? requester : '',
    }
    const answer = { ...defaultCreateDelegationTokenResponse(), ...users }
    if (typeof created === 'number')
      return {
        ...answer,
        errorCode: created,
        issueTimestampMs: NEVER,
        expiryTimestampMs: NEVER,
        maxTimestampMs: NEVER,
      }
    return {
      ...answer,
      issueTimestampMs: created.issuedMs,
      expiryTimestampMs: created.expiresMs,
      maxTimestampMs: created.endsMs,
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
  const { silent = authorizer } = authorizer
  return async ({ owners }, { apiVersion, connection }) => {
    const open = usable(tokens, connection)
    if (typeof open === 'number') return { errorCode: open, tokens: [], throttleTimeMs: 0 }
    const users = owners?.filter(({ principalType }) => principalType === USER)
    const asked = users === undefined ? null : new Set(users.map(({ principalName }) => principalName))
    const isShown = (token: DelegationToken): boolean => {
      const users = [token.owner, token.requester, ...token.renewers]
      if (asked !== null && !users.some((user) => asked.has(user))) return false
      return (
        users.includes(connection.principal.name) ||
        silent.allows(connection, 'describe', 'delegation-token', token.id) ||
        silent.allows(connection, 'describe-tokens', 'user', `${USER}:${token.owner}`)
      )
    }
    const all = asked?.size === 0 ? [] : open.all()
    const shown = await mapInTurns(new Turn(environment), all, (token) =>
      isShown(token) ? [described(token, open.hmacOf(token.id), apiVersion)] : [],
    )
    return { errorCode: ERROR_CODES.NONE, tokens: shown.flat(), throttleTimeMs: 0 }
  }
}

async function changeExpiry(
  ports: DelegationTokenPorts,
  connection: ConnectionInfo,
  change: (tokens: DelegationTokens, user: string) => Promise<number | TokenRefusal>,
): Promise<ResponseOf<'RenewDelegationToken'>> {
  const open = usable(ports.tokens, connection)
  if (typeof open === 'number') return { errorCode: open, expiryTimestampMs: NEVER, throttleTimeMs: 0 }
  const outcome = await change(open, connection.principal.name)
  const isRefused = typeof outcome === 'string'
  return {
    errorCode: isRefused ? CODE_OF[outcome] : ERROR_CODES.NONE,
    expiryTimestampMs: isRefused ? NEVER : outcome,
    throttleTimeMs: 0,
  }
}

/** The tokens, if this client may ask about them, else an error code. One that was let in as a user who is deleted by now would come back by a new token. */
function usable(
  tokens: DelegationTokens | null,
  { principal, isByToken }: ConnectionInfo,
): DelegationTokens | number {
  if (principal === ANONYMOUS || isByToken || principal.isOver?.() === true)
    return ERROR_CODES.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
  return tokens ?? ERROR_CODES.DELEGATION_TOKEN_AUTH_DISABLED
}

async function create(
  { tokens, authorizer }: DelegationTokenPorts,
  { ownerPrincipalType, renewers, maxLifetimeMs }: CreateDelegationTokenRequest,
  connection: ConnectionInfo,
  owner: string,
): Promise<DelegationToken | number> {
  const open = usable(tokens, connection)
  if (typeof open === 'number' && open !== ERROR_CODES.DELEGATION_TOKEN_AUTH_DISABLED) return open
  const requester = connection.principal.name
  if (owner !== requester && !authorizer.allows(connection, 'create-tokens', 'user', `${USER}:${owner}`))
    return ERROR_CODES.DELEGATION_TOKEN_AUTHORIZATION_FAILED
  const types = [ownerPrincipalType || USER, ...renewers.map(({ principalType }) => principalType)]
  if (types.some((type) => type !== USER)) return ERROR_CODES.INVALID_PRINCIPAL_TYPE
  if (typeof open === 'number') return open
  if (renewers.length > RENEWERS_MAX) return ERROR_CODES.POLICY_VIOLATION
  const names = renewers.map(({ principalName }) => principalName)
  const created = await open.create(
    { owner, requester, renewers: names, lifetimeMs: maxLifetimeMs },
    connection.principal,
  )
  return typeof created === 'string' ? CODE_OF[created] : created
}

function described(
  token: DelegationToken,
  hmac: Buffer,
  apiVersion: number,
): DescribeDelegationTokenResponseToken {
  const withRequester = apiVersion >= REQUESTER_SINCE
  return {
    principalType: USER,
    principalName: token.owner,
    tokenRequesterPrincipalType: withRequester ? USER : '',
    tokenRequesterPrincipalName: withRequester ? token.requester : '',
    issueTimestamp: token.issuedMs,
    expiryTimestamp: token.expiresMs,
    maxTimestamp: token.endsMs,
    tokenId: token.id,
    hmac,
    renewers: token.renewers.map((principalName) => ({ principalType: USER, principalName })),
  }
}
