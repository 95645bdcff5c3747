import { precondition } from '../../../base/assert.ts'
import type { WebhookMode } from './settings.ts'

/** The size range that Standard Webhooks specifies for an HMAC key. */
const KEY_BYTES_MIN = 24
const KEY_BYTES_MAX = 64
/** The size of an Ed25519 private key (seed). Some libraries append the public key to it. */
const SEED_BYTES = 32
const SEED_AND_PUBLIC_BYTES = 64
const FREE_FORM_SECRET_LENGTH_MAX = 500

/** The key in a Standard Webhooks secret: an HMAC-SHA-256 key or an Ed25519 seed. */
type SecretKey =
  | { readonly kind: 'hmac'; readonly bytes: Buffer }
  | { readonly kind: 'ed25519'; readonly seed: Buffer }

/** Formats 24 to 64 cryptographically random bytes as a symmetric Standard Webhooks secret (`whsec_…`). */
export function formatSigningSecret(bytes: Buffer): string {
  precondition(
    bytes.length >= KEY_BYTES_MIN && bytes.length <= KEY_BYTES_MAX,
    'a webhook secret must be 24 to 64 bytes long',
  )
  return `whsec_${bytes.toString('base64')}`
}

/**
 * Returns the key in a Standard Webhooks secret (`whsec_…` or `whsk_…`), or null if the secret has another
 * format.
 */
export function parseSigningSecret(secret: string): SecretKey | null {
  const [, prefix, base64] = /^(whsec|whsk)_([A-Za-z0-9+/]+={0,2})$/.exec(secret) ?? []
  if (base64 === undefined) return null
  const bytes = Buffer.from(base64, 'base64')
  if (prefix === 'whsec') {
    const isValid = bytes.length >= KEY_BYTES_MIN && bytes.length <= KEY_BYTES_MAX
    return isValid ? { kind: 'hmac', bytes } : null
  }
  if (bytes.length !== SEED_BYTES && bytes.length !== SEED_AND_PUBLIC_BYTES) return null
  return { kind: 'ed25519', seed: bytes.subarray(0, SEED_BYTES) }
}

/**
 * Returns an error message if a signing secret is invalid for `mode`, and otherwise null. Modes `github` and
 * `stripe` accept any text, as those providers do. The message never contains the secret.
 */
export function validateSigningSecret(secret: string, mode: WebhookMode): string | null {
  if (mode === 'raw')
    return 'webhook mode raw does not sign requests: remove the secret or choose another mode'
  if (mode === 'github' || mode === 'stripe')
    return secret !== '' && secret.length <= FREE_FORM_SECRET_LENGTH_MAX
      ? null
      : `the webhook secret must be 1 to ${FREE_FORM_SECRET_LENGTH_MAX} characters long`
  if (parseSigningSecret(secret) !== null) return null
  if (secret.startsWith('whpk_'))
    return 'a whpk_ key is a public key and can only verify signatures: use the matching whsk_ private key as the webhook secret'
  if (secret.startsWith('whsk_'))
    return 'invalid webhook secret: whsk_ must be followed by a base64-encoded Ed25519 key of 32 or 64 bytes'
  return `invalid webhook secret: use whsec_ followed by ${KEY_BYTES_MIN} to ${KEY_BYTES_MAX} base64-encoded bytes, or whsk_ followed by an Ed25519 key`
}
