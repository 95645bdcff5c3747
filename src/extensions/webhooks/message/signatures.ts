import { createHash, createHmac, createPrivateKey, createPublicKey, type KeyObject, sign } from 'node:crypto'
import { getOrCreate } from '../../../base/collections.ts'
import { parseSigningSecret } from './signing-secret.ts'

/** The bytes that precede the seed of an Ed25519 key in PKCS #8 (RFC 8410, section 7). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex')
const PUBLIC_KEY_BYTES = 32

/** The parts of a delivery that Standard Webhooks signs. */
interface SignedDelivery {
  readonly id: string
  /** The time of this attempt, in seconds since 1970. */
  readonly atSeconds: number
  readonly body: Buffer
  /** The webhook's name, which v2a signatures also cover, or null to omit v2a signatures. */
  readonly webhookId: string | null
}

/** The parsed key of one signing secret. */
type SigningKey = { readonly hmac: Buffer } | { readonly ed25519: KeyObject }

/** Caches parsed keys by the identity of the secrets array. An entry is garbage-collected with its array. */
const keyCache = new WeakMap<readonly string[], readonly SigningKey[]>()

function keysOf(secrets: readonly string[]): readonly SigningKey[] {
  return secrets.flatMap((secret): SigningKey[] => {
    const key = parseSigningSecret(secret)
    if (key === null) return []
    return key.kind === 'hmac' ? [{ hmac: key.bytes }] : [{ ed25519: privateKeyOf(key.seed) }]
  })
}

/**
 * Returns the value of the `webhook-signature` header. Each `whsec_` secret gives a v1 signature. Each
 * `whsk_` key gives a v1a signature and, if `webhookId` is set, its successor v2a. Other secrets are ignored,
 * so the result can be empty. Do not mutate `secrets`, because parsed keys are cached by its identity.
 */
export function standardSignatures(secrets: readonly string[], delivery: SignedDelivery): string {
  const { id, atSeconds, body, webhookId } = delivery
  const prefix = `${id}.${atSeconds}.`
  const signatures: string[] = []
  for (const key of getOrCreate(keyCache, secrets, () => keysOf(secrets))) {
    if ('hmac' in key) {
      signatures.push(`v1,${createHmac('sha256', key.hmac).update(prefix).update(body).digest('base64')}`)
      continue
    }
    const signed = Buffer.concat([Buffer.from(prefix), body])
    signatures.push(`v1a,${sign(null, signed, key.ed25519).toString('base64')}`)
    // Dots separate the signed fields, so a name with a dot would be ambiguous.
    if (webhookId === null || webhookId.includes('.')) continue
    const hash = createHash('sha256').update(`${webhookId}.`).update(signed).digest()
    signatures.push(`v2a,${sign(null, hash, key.ed25519).toString('base64')}`)
  }
  return signatures.join(' ')
}

/** Returns the value of GitHub's `X-Hub-Signature-256` header. The secret's text is the HMAC key. */
export function githubSignature(secret: string, body: Buffer): string {
  return `sha256=${createHmac('sha256', secret).update(body).digest('hex')}`
}

/**
 * Returns the value of the `Stripe-Signature` header, with one v1 signature per secret. Each secret's text is
 * the HMAC key.
 */
export function stripeSignature(secrets: readonly string[], atSeconds: number, body: Buffer): string {
  const digests = secrets.map(
    (secret) => `,v1=${createHmac('sha256', secret).update(`${atSeconds}.`).update(body).digest('hex')}`,
  )
  return `t=${atSeconds}${digests.join('')}`
}

/** Returns the public key (`whpk_…`) of an Ed25519 secret (`whsk_…`), or null for any other secret. */
export function publicKeyOf(secret: string): string | null {
  const key = parseSigningSecret(secret)
  if (key?.kind !== 'ed25519') return null
  const spki = createPublicKey(privateKeyOf(key.seed)).export({ format: 'der', type: 'spki' })
  return `whpk_${spki.subarray(-PUBLIC_KEY_BYTES).toString('base64')}`
}

function privateKeyOf(seed: Buffer): KeyObject {
  return createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, seed]), format: 'der', type: 'pkcs8' })
}
