import { ERROR_CODES } from '../protocol/error-codes.ts'
import { KafkaError, throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'

/** A delegation token: a password for some days that stands for a user (KIP-48). Times are ms since 1970. */
export interface DelegationToken {
  readonly id: string
  readonly owner: string
  readonly renewers: readonly string[]
  readonly issuedMs: number
  readonly expiresMs: number
  /** No renewal goes beyond it. */
  readonly endsMs: number
  /** The secret: whoever has it is the owner. */
  readonly hmac: Buffer
}

const USER = 'User'
/** Stands for what the broker thinks right. */
const USUAL = -1

/** Makes a token for a user, null for whoever asks. Throws KafkaError. */
export async function createToken(
  cluster: Cluster,
  owner: string | null,
  renewers: readonly string[],
  lifetimeMs: number | null,
): Promise<DelegationToken> {
  const answer = await cluster.any('CreateDelegationToken', {
    ownerPrincipalType: owner === null ? null : USER,
    ownerPrincipalName: owner,
    renewers: renewers.map((principalName) => ({ principalType: USER, principalName })),
    maxLifetimeMs: lifetimeMs ?? USUAL,
  })
  throwOnError(answer.errorCode, 'create a delegation token')
  return {
    id: answer.tokenId,
    owner: answer.principalName,
    renewers,
    issuedMs: answer.issueTimestampMs,
    expiresMs: answer.expiryTimestampMs,
    endsMs: answer.maxTimestampMs,
    hmac: answer.hmac,
  }
}

/** All tokens that whoever asks may see. Throws KafkaError. */
export async function listTokens(cluster: Cluster): Promise<DelegationToken[]> {
  const answer = await cluster.any('DescribeDelegationToken', { owners: null })
  throwOnError(answer.errorCode, 'list delegation tokens')
  return answer.tokens.map((token) => ({
    id: token.tokenId,
    owner: token.principalName,
    renewers: token.renewers.map(({ principalName }) => principalName),
    issuedMs: token.issueTimestamp,
    expiresMs: token.expiryTimestamp,
    endsMs: token.maxTimestamp,
    hmac: token.hmac,
  }))
}

/** Has a token live for so long from now, null for the usual time, and returns until when. Throws KafkaError. */
export async function renewToken(cluster: Cluster, id: string, periodMs: number | null): Promise<number> {
  const hmac = await hmacOf(cluster, id)
  const answer = await cluster.any('RenewDelegationToken', { hmac, renewPeriodMs: periodMs ?? USUAL })
  throwOnError(answer.errorCode, `renew delegation token ${id}`)
  return answer.expiryTimestampMs
}

/** Ends a token now. Throws KafkaError. */
export async function expireToken(cluster: Cluster, id: string): Promise<void> {
  const hmac = await hmacOf(cluster, id)
  const answer = await cluster.any('ExpireDelegationToken', { hmac, expiryTimePeriodMs: USUAL })
  throwOnError(answer.errorCode, `expire delegation token ${id}`)
}

/** Brokers know a token by its secret, people by its id. */
async function hmacOf(cluster: Cluster, id: string): Promise<Buffer> {
  const token = (await listTokens(cluster)).find((candidate) => candidate.id === id)
  if (token !== undefined) return token.hmac
  throw new KafkaError(ERROR_CODES.DELEGATION_TOKEN_NOT_FOUND, `find delegation token ${id}`)
}
