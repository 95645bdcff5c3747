import { SCRAM_MECHANISMS, type ScramKeys, type ScramMechanism } from '../../protocol/scram/keys.ts'
import type { SecurityEntry, SecurityEntryChange } from '../security-store.ts'
import { encodeScramKeys } from '../users/scram-keys-codec.ts'

/**
 * The metadata of a delegation token (KIP-48), without its secret HMAC. User names omit the `User:` prefix.
 */
export interface DelegationToken {
  readonly id: string
  /** The user that the token's holder authenticates as. */
  readonly owner: string
  readonly requester: string
  /** The users who may renew or expire the token, in addition to its owner. */
  readonly renewers: readonly string[]
  /** When the token was issued. All times are in ms since the Unix epoch. */
  readonly issuedMs: number
  readonly expiresMs: number
  /** The time beyond which the token cannot be renewed. */
  readonly maxTimestampMs: number
}

const EXPIRES_FIELD = 'expires'

/**
 * Returns the change that stores a new token in the `delegation-token` table. The HMAC is not stored, only
 * the SCRAM keys that verify it. The fields are:
 *
 *     owner, requester        user names
 *     renewers                user names, as a JSON array
 *     issued, expires, ends   ms since the Unix epoch
 *     SCRAM-SHA-…             the mechanism's keys, in the same format as for users
 */
export function tokenEntry(
  token: DelegationToken,
  keys: Readonly<Record<ScramMechanism, ScramKeys>>,
): SecurityEntryChange {
  return {
    table: 'delegation-token',
    name: token.id,
    fields: [
      ['owner', token.owner],
      ['requester', token.requester],
      ['renewers', JSON.stringify(token.renewers)],
      ['issued', String(token.issuedMs)],
      [EXPIRES_FIELD, String(token.expiresMs)],
      ['ends', String(token.maxTimestampMs)],
      ...SCRAM_MECHANISMS.map((mechanism) => [mechanism, encodeScramKeys(keys[mechanism])] as const),
    ],
  }
}

/** Returns the metadata change that sets a delegation token's expiry time. */
export function tokenExpiryChange(id: string, expiresMs: number): SecurityEntryChange {
  return { table: 'delegation-token', name: id, fields: [[EXPIRES_FIELD, String(expiresMs)]] }
}

/** Returns the metadata change that deletes a delegation token with all of its fields. */
export function tokenRemoval(id: string, entry: SecurityEntry): SecurityEntryChange {
  return { table: 'delegation-token', name: id, fields: [...entry.keys()].map((name) => [name, null]) }
}

/**
 * Decodes a stored delegation token. Returns null for a partial entry, which remains if a renewal raced with
 * a deletion on another broker.
 */
export function readTokenEntry(id: string, entry: SecurityEntry): DelegationToken | null {
  const owner = entry.get('owner')
  if (owner === undefined) return null
  return {
    id,
    owner,
    requester: entry.get('requester') ?? owner,
    renewers: JSON.parse(entry.get('renewers') ?? '[]') as string[],
    issuedMs: Number(entry.get('issued')),
    expiresMs: expiresMsOf(entry),
    maxTimestampMs: Number(entry.get('ends')),
  }
}

export function expiresMsOf(entry: SecurityEntry): number {
  return Number(entry.get(EXPIRES_FIELD))
}
