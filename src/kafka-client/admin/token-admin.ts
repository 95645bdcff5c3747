import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { KafkaError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'

/**
 * A delegation token (KIP-48): a temporary credential that authenticates as its owner. Times are in
 * milliseconds since the Unix epoch.
 */
export interface DelegationToken {
  readonly id: string
  readonly owner: string
  readonly renewers: readonly string[]
  readonly issuedMs: number
  readonly expiresMs: number
  /** The end of the token's maximum lifetime, beyond which it cannot be renewed. */
  readonly lifetimeEndMs: number
  /** The token's secret. Any client that has it can authenticate as the owner. */
  readonly hmac: Buffer
}

const USER_PRINCIPAL_TYPE = 'User'
/**
 * Selects the broker's default lifetime or renewal period. In ExpireDelegationToken, it expires the token
 * immediately.
 */
const BROKER_DEFAULT = -1

/**
 * Creates a delegation token for `owner`, or for the authenticated user if null.
 * @throws KafkaError if the request fails
 */
export async function createToken(
  cluster: Cluster,
  owner: string | null,
  renewers: readonly string[],
  lifetimeMs: number | null,
): Promise<DelegationToken> {
  const response = await cluster.sendToAny('CreateDelegationToken', {
    ownerPrincipalType: owner === null ? null : USER_PRINCIPAL_TYPE,
    ownerPrincipalName: owner,
    renewers: renewers.map((principalName) => ({ principalType: USER_PRINCIPAL_TYPE, principalName })),
    maxLifetimeMs: lifetimeMs ?? BROKER_DEFAULT,
  })
  throwOnError(response.errorCode, 'create a delegation token')
  return {
    id: response.tokenId,
    owner: response.principalName,
    renewers,
    issuedMs: response.issueTimestampMs,
    expiresMs: response.expiryTimestampMs,
    lifetimeEndMs: response.maxTimestampMs,
    hmac: response.hmac,
  }
}

/**
 * Lists the delegation tokens that the authenticated user may describe.
 * @throws KafkaError if the request fails
 */
export async function listTokens(cluster: Cluster): Promise<DelegationToken[]> {
  const response = await cluster.sendToAny('DescribeDelegationToken', { owners: null })
  throwOnError(response.errorCode, 'list delegation tokens')
  return response.tokens.map((token) => ({
    id: token.tokenId,
    owner: token.principalName,
    renewers: token.renewers.map(({ principalName }) => principalName),
    issuedMs: token.issueTimestamp,
    expiresMs: token.expiryTimestamp,
    lifetimeEndMs: token.maxTimestamp,
    hmac: token.hmac,
  }))
}

/**
 * Renews a delegation token for `periodMs` from now, or for the broker's default period if null. Returns the
 * new expiry timestamp.
 * @throws KafkaError if the request fails
 */
export async function renewToken(cluster: Cluster, id: string, periodMs: number | null): Promise<number> {
  const hmac = await fetchTokenHmac(cluster, id)
  const response = await cluster.sendToAny('RenewDelegationToken', {
    hmac,
    renewPeriodMs: periodMs ?? BROKER_DEFAULT,
  })
  throwOnError(response.errorCode, `renew delegation token ${id}`)
  return response.expiryTimestampMs
}

/**
 * Expires a delegation token immediately.
 * @throws KafkaError if the request fails
 */
export async function expireToken(cluster: Cluster, id: string): Promise<void> {
  const hmac = await fetchTokenHmac(cluster, id)
  const response = await cluster.sendToAny('ExpireDelegationToken', {
    hmac,
    expiryTimePeriodMs: BROKER_DEFAULT,
  })
  throwOnError(response.errorCode, `expire delegation token ${id}`)
}

/**
 * Looks up a delegation token's HMAC by its ID, because the renew and expire APIs identify tokens by HMAC.
 */
async function fetchTokenHmac(cluster: Cluster, id: string): Promise<Buffer> {
  const token = (await listTokens(cluster)).find((candidate) => candidate.id === id)
  if (token !== undefined) return token.hmac
  throw new KafkaError(ERROR_CODES.DELEGATION_TOKEN_NOT_FOUND, `find delegation token ${id}`)
}
