import { createPublicKey, timingSafeEqual, verify } from 'node:crypto'
import {
  githubSignature,
  standardSignatures,
  stripeSignature,
} from '../../extensions/webhooks/message/signatures.ts'
import { validateSigningSecret } from '../../extensions/webhooks/message/signing-secret.ts'
import { formatDuration } from '../common/time-arguments.ts'

/** A received webhook request. Header names are in lower case. */
export interface ReceivedDelivery {
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly body: Buffer
}

/** The result of verifying a webhook signature. */
interface Verification {
  /** The name of the header with a matching signature, or null if no signature matches. */
  readonly signedBy: string | null
  /** A user-facing explanation of why verification failed, or null if the delivery is valid. */
  readonly problem: string | null
}

/** A webhook signature scheme, identified by the header that carries the signature. */
interface SignatureScheme {
  readonly header: string
  /** Returns the signed timestamp in Unix seconds, or null if the delivery has none. */
  timestampSeconds(delivery: ReceivedDelivery): number | null
  matches(delivery: ReceivedDelivery, secret: string): boolean
}

/** The DER bytes that precede an Ed25519 public key in a SubjectPublicKeyInfo (RFC 8410, section 4). */
const SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex')
const PUBLIC_KEY_BYTES = 32

const STANDARD: SignatureScheme = {
  header: 'webhook-signature',
  timestampSeconds: ({ headers }) => parseSeconds(headers['webhook-timestamp']),
  matches({ headers, body }, secret) {
    const id = headers['webhook-id'] ?? ''
    const atSeconds = parseSeconds(headers['webhook-timestamp'])
    const received = (headers['webhook-signature'] ?? '').split(' ')
    if (atSeconds === null) return false
    if (secret.startsWith('whpk_')) {
      const signed = Buffer.concat([Buffer.from(`${id}.${atSeconds}.`), body])
      return received.some(
        (signature) => signature.startsWith('v1a,') && isSignedBy(secret, signed, signature.slice(4)),
      )
    }
    // Also accept secrets that were passed without the `whsec_` prefix.
    const secrets = [secret, `whsec_${secret}`]
    const expectedSignatures = standardSignatures(secrets, { id, atSeconds, body, webhookId: null }).split(
      ' ',
    )
    return expectedSignatures.some(
      (expected) => expected !== '' && received.some((signature) => constantTimeEquals(signature, expected)),
    )
  },
}

const STRIPE: SignatureScheme = {
  header: 'stripe-signature',
  timestampSeconds: ({ headers }) =>
    parseSeconds(/(?:^|,)t=(\d+)/.exec(headers['stripe-signature'] ?? '')?.[1]),
  matches(delivery, secret) {
    const atSeconds = STRIPE.timestampSeconds(delivery)
    if (atSeconds === null) return false
    const [, expected] = stripeSignature([secret], atSeconds, delivery.body).split(',')
    return delivery.headers['stripe-signature']!.split(',').some((signature) =>
      constantTimeEquals(signature, expected!),
    )
  },
}

const GITHUB: SignatureScheme = {
  header: 'x-hub-signature-256',
  timestampSeconds: () => null,
  matches: ({ headers, body }, secret) =>
    constantTimeEquals(headers['x-hub-signature-256'] ?? '', githubSignature(secret, body)),
}

const SCHEMES: readonly SignatureScheme[] = [STANDARD, STRIPE, GITHUB]

/**
 * Verifies a webhook delivery. One signature must match one of the secrets, and its timestamp must be within
 * `toleranceMs` of `nowMs`. On a mismatch, checks for common accidental body changes to explain the failure.
 */
export function verifyDelivery(
  delivery: ReceivedDelivery,
  secrets: readonly string[],
  nowMs: number,
  toleranceMs: number,
): Verification {
  const schemes = SCHEMES.filter(({ header }) => delivery.headers[header] !== undefined)
  if (schemes.length === 0) {
    const names = SCHEMES.map(({ header }) => header).join(', ')
    return {
      signedBy: null,
      problem: `the webhook request is not signed: it has none of the headers ${names}`,
    }
  }
  const findMatchingScheme = (body: Buffer): SignatureScheme | undefined =>
    schemes.find((scheme) => secrets.some((secret) => scheme.matches({ ...delivery, body }, secret)))
  const scheme = findMatchingScheme(delivery.body)
  if (scheme !== undefined) {
    const atSeconds = scheme.timestampSeconds(delivery)
    const problem = atSeconds === null ? null : validateAge(nowMs - atSeconds * 1_000, toleranceMs)
    return { signedBy: scheme.header, problem }
  }
  const isStandardOnly = schemes.every((each) => each === STANDARD)
  const problem =
    (isStandardOnly ? (validateSignedHeaders(delivery) ?? validateSecrets(secrets)) : null) ??
    guessOriginalBodies(delivery.body).find(({ body }) => findMatchingScheme(body) !== undefined)?.problem ??
    'the webhook signature does not match: the secret is wrong, or the body, ID or timestamp changed after signing'
  return { signedBy: null, problem }
}

function validateAge(ageMs: number, toleranceMs: number): string | null {
  if (Math.abs(ageMs) <= toleranceMs) return null
  const age = formatDuration(Math.abs(ageMs))
  const tolerance = formatDuration(toleranceMs)
  return ageMs > 0
    ? `the webhook signature matches but has expired: it is ${age} old and the tolerance is ${tolerance}`
    : `the webhook signature matches, but its timestamp is ${age} in the future: check the clocks of the broker and the receiver`
}

/**
 * Returns an error message if a header that the Standard Webhooks signature covers is missing, or null
 * otherwise.
 */
function validateSignedHeaders({ headers }: ReceivedDelivery): string | null {
  if (headers['webhook-id'] === undefined)
    return 'cannot verify the signature: the webhook-id header is missing'
  if (parseSeconds(headers['webhook-timestamp']) === null)
    return 'cannot verify the signature: the webhook-timestamp header is missing or is not a whole number of seconds'
  return null
}

/**
 * Returns an error message if the delivery has only a Standard Webhooks signature and no secret is valid for
 * that scheme, or null otherwise.
 */
function validateSecrets(secrets: readonly string[]): string | null {
  const errors = secrets.map((secret) =>
    secret.startsWith('whpk_') || validateSigningSecret(`whsec_${secret}`, 'standard') === null
      ? null
      : validateSigningSecret(secret, 'standard'),
  )
  return errors.includes(null) ? null : errors[0]!
}

/**
 * Returns candidates for the originally signed body by undoing common changes: an added trailing newline, and
 * reformatted JSON.
 */
function guessOriginalBodies(body: Buffer): readonly { readonly body: Buffer; readonly problem: string }[] {
  const text = body.toString()
  const candidates = [
    {
      body: Buffer.from(text.replace(/\r?\n$/, '')),
      problem:
        'the webhook signature matches only without the trailing newline, which was added to the body after signing',
    },
  ]
  try {
    const problem =
      'the webhook signature matches only the same JSON without whitespace: verify the raw request body, not reformatted JSON'
    candidates.push({ body: Buffer.from(JSON.stringify(JSON.parse(text))), problem })
  } catch {
    // The body is not JSON.
  }
  return candidates
}

function isSignedBy(publicKey: string, signed: Buffer, signature: string): boolean {
  const raw = Buffer.from(publicKey.slice('whpk_'.length), 'base64')
  if (raw.length !== PUBLIC_KEY_BYTES) return false
  const key = createPublicKey({ key: Buffer.concat([SPKI_PREFIX, raw]), format: 'der', type: 'spki' })
  return verify(null, signed, key, Buffer.from(signature, 'base64'))
}

function constantTimeEquals(received: string, expected: string): boolean {
  const a = Buffer.from(received)
  const b = Buffer.from(expected)
  return a.length === b.length && timingSafeEqual(a, b)
}

function parseSeconds(text: string | undefined): number | null {
  return text !== undefined && /^\d{1,12}$/.test(text) ? Number(text) : null
}
