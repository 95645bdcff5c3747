import { createHash, createHmac, createPrivateKey, createPublicKey, type KeyObject, sign } from 'node:crypto'
import { assert } from '../../../base/assert.ts'
import { keyOf } from './secret.ts'

/** The bytes that stand before the seed of an ed25519 key in PKCS #8 (RFC 8410, section 7). */
const PKCS8_HEAD = Buffer.from('302e020100300506032b657004220420', 'hex')
const PUBLIC_BYTES = 32

/** The parts of a delivery that Standard Webhooks signs. */
interface SignedDelivery {
  readonly id: string
  /** The time of this attempt, in seconds since 1970. */
  readonly atSeconds: number
  readonly body: Buffer
  /** The id of the webhook, which v2a signs too; null: it has none that can be signed. */
  readonly webhookId: string | null
}

/** The keys of the secrets of a webhook, in their order. */
type Key = { readonly hmac: Buffer } | { readonly ed25519: KeyObject }

/** The keys of lists of secrets that are in use: they go with the list. */
const keysOfLists = new WeakMap<readonly string[], readonly Key[]>()

function keysOf(secrets: readonly string[]): readonly Key[] {
  const known = keysOfLists.get(secrets)
  if (known !== undefined) return known
  const keys = secrets.flatMap((secret): Key[] => {
    const key = keyOf(secret)
    if (key === null) return []
    return key.kind === 'hmac' ? [{ hmac: key.bytes }] : [{ ed25519: privateKeyOf(key.seed) }]
  })
  keysOfLists.set(secrets, keys)
  return keys
}

/**
 * The value of `webhook-signature`: for each `whsec_` a v1; for each `whsk_` a v1a, and a v2a, which has taken its place, where the
 * webhook has an id. Texts that are no secrets of Standard Webhooks sign nothing; '' where none is one. The keys are remembered as long
 * as the list of secrets is, which therefore never changes.
 */
export function standardSignatures(secrets: readonly string[], delivery: SignedDelivery): string {
  const { id, atSeconds, body, webhookId } = delivery
  const head = `${id}.${atSeconds}.`
  const signatures: string[] = []
  for (const key of keysOf(secrets)) {
    if ('hmac' in key) {
      signatures.push(`v1,${createHmac('sha256', key.hmac).update(head).update(body).digest('base64')}`)
      continue
    }
    const signed = Buffer.concat([Buffer.from(head), body])
    signatures.push(`v1a,${sign(null, signed, key.ed25519).toString('base64')}`)
    // With a dot in it, the id could be read as another id and the beginning of what follows.
    if (webhookId === null || webhookId.includes('.')) continue
    const hash = createHash('sha256').update(`${webhookId}.`).update(signed).digest()
    signatures.push(`v2a,${sign(null, hash, key.ed25519).toString('base64')}`)
  }
  return signatures.join(' ')
}

/** The value of GitHub's `X-Hub-Signature-256`. The key is the text of the secret. */
export function githubSignature(secret: string, body: Buffer): string {
  return `sha256=${createHmac('sha256', secret).update(body).digest('hex')}`
}

/** The value of Stripe's `Stripe-Signature`, with a v1 for each secret, whose text is the key. */
export function stripeSignature(secrets: readonly string[], atSeconds: number, body: Buffer): string {
  const digests = secrets.map(
    (secret) => `,v1=${createHmac('sha256', secret).update(`${atSeconds}.`).update(body).digest('hex')}`,
  )
  return `t=${atSeconds}${digests.join('')}`
}

/** An ed25519 key pair as Standard Webhooks writes it: what signs, and what receivers check by. */
interface KeyPair {
  readonly secretKey: string
  readonly publicKey: string
}

/** Makes a key pair of 32 unpredictable bytes. */
export function newKeyPair(seed: Buffer): KeyPair {
  const secretKey = `whsk_${seed.toString('base64')}`
  const publicKey = publicKeyOf(secretKey)
  assert(publicKey !== null, 'an Ed25519 seed must be 32 bytes long')
  return { secretKey, publicKey }
}

/** The public key (`whpk_…`) for receivers of what a `whsk_…` signs; null: the secret is none. */
export function publicKeyOf(secret: string): string | null {
  const key = keyOf(secret)
  if (key?.kind !== 'ed25519') return null
  const spki = createPublicKey(privateKeyOf(key.seed)).export({ format: 'der', type: 'spki' })
  return `whpk_${spki.subarray(-PUBLIC_BYTES).toString('base64')}`
}

function privateKeyOf(seed: Buffer): KeyObject {
  return createPrivateKey({ key: Buffer.concat([PKCS8_HEAD, seed]), format: 'der', type: 'pkcs8' })
}
