import { assert } from '../../../base/assert.ts'
import type { Mode } from './settings.ts'

/** The bytes of a key for HMAC, by Standard Webhooks. */
const KEY_BYTES_MIN = 24
const KEY_BYTES_MAX = 64
/** An ed25519 key is a seed, behind which some write the public key. */
const SEED_BYTES = 32
const SEED_AND_PUBLIC_BYTES = 64
const FREE_SECRET_MAX = 500

/** The key in a secret of Standard Webhooks: for HMAC-SHA-256, or the seed of an ed25519 key. */
type SecretKey =
  | { readonly kind: 'hmac'; readonly bytes: Buffer }
  | { readonly kind: 'ed25519'; readonly seed: Buffer }

/** Makes a secret of 24 to 64 unpredictable bytes, which sender and receiver share. */
export function newSecret(bytes: Buffer): string {
  assert(
    bytes.length >= KEY_BYTES_MIN && bytes.length <= KEY_BYTES_MAX,
    'a webhook secret must be 24 to 64 bytes long',
  )
  return `whsec_${bytes.toString('base64')}`
}

/** The key of a secret as Standard Webhooks writes it (`whsec_…`, `whsk_…`); null: it is none. */
export function keyOf(secret: string): SecretKey | null {
  const [, prefix, base64] = /^(whsec|whsk)_([A-Za-z0-9+/]+={0,2})$/.exec(secret) ?? []
  if (base64 === undefined) return null
  const bytes = Buffer.from(base64, 'base64')
  if (prefix === 'whsec') {
    const isGood = bytes.length >= KEY_BYTES_MIN && bytes.length <= KEY_BYTES_MAX
    return isGood ? { kind: 'hmac', bytes } : null
  }
  if (bytes.length !== SEED_BYTES && bytes.length !== SEED_AND_PUBLIC_BYTES) return null
  return { kind: 'ed25519', seed: bytes.subarray(0, SEED_BYTES) }
}

/**
 * Tells, in words for whoever gave it, why a secret can't be taken in a mode; null: it can. `github` and `stripe` take any text, as those
 * do whose receivers know them. The secret is not in the words.
 */
export function secretProblem(secret: string, mode: Mode): string | null {
  if (mode === 'raw')
    return 'webhook mode raw does not sign requests: remove the secret or choose another mode'
  if (mode === 'github' || mode === 'stripe')
    return secret !== '' && secret.length <= FREE_SECRET_MAX
      ? null
      : `the webhook secret must be 1 to ${FREE_SECRET_MAX} characters long`
  if (keyOf(secret) !== null) return null
  if (secret.startsWith('whpk_'))
    return 'a whpk_ key is a public key and can only verify signatures: use the matching whsk_ private key as the webhook secret'
  if (secret.startsWith('whsk_'))
    return 'invalid webhook secret: whsk_ must be followed by a base64-encoded Ed25519 key of 32 or 64 bytes'
  return `invalid webhook secret: use whsec_ followed by ${KEY_BYTES_MIN} to ${KEY_BYTES_MAX} base64-encoded bytes, or whsk_ followed by an Ed25519 key`
}
