import { createPublicKey, timingSafeEqual, verify } from 'node:crypto'
import { secretProblem } from '../src/extensions/webhooks/message/secret.ts'
import {
  githubSignature,
  standardSignatures,
  stripeSignature,
} from '../src/extensions/webhooks/message/signatures.ts'
import { formatDuration } from './time.ts'

/** A delivery as its receiver has it: the names of its headers are lower case. */
export interface ReceivedDelivery {
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly body: Buffer
}

/** The outcome of a check. */
interface Verification {
  /** The header with the signature that fits; null: none does. */
  readonly signedBy: string | null
  /** Why the delivery is not to be believed, in words for whoever has received it; null: it is. */
  readonly problem: string | null
}

/** The header of a way to sign. */
interface Scheme {
  readonly header: string
  /** The time that is signed too, in seconds since 1970; null: there is none. */
  secondsOf(delivery: ReceivedDelivery): number | null
  fits(delivery: ReceivedDelivery, secret: string): boolean
}

/** The bytes that stand before an ed25519 public key in a SubjectPublicKeyInfo (RFC 8410, section 4). */
const SPKI_HEAD = Buffer.from('302a300506032b6570032100', 'hex')
const PUBLIC_BYTES = 32

const STANDARD: Scheme = {
  header: 'webhook-signature',
  secondsOf: ({ headers }) => wholeOf(headers['webhook-timestamp']),
  fits({ headers, body }, secret) {
    const id = headers['webhook-id'] ?? ''
    const atSeconds = wholeOf(headers['webhook-timestamp'])
    const given = (headers['webhook-signature'] ?? '').split(' ')
    if (atSeconds === null) return false
    if (secret.startsWith('whpk_')) {
      const signed = Buffer.concat([Buffer.from(`${id}.${atSeconds}.`), body])
      return given.some((one) => one.startsWith('v1a,') && isSignedBy(secret, signed, one.slice(4)))
    }
    // Some write the secret without what stands before its base64.
    const secrets = [secret, `whsec_${secret}`]
    const own = standardSignatures(secrets, { id, atSeconds, body, webhookId: null }).split(' ')
    return own.some((expected) => expected !== '' && given.some((one) => isSame(one, expected)))
  },
}

const STRIPE: Scheme = {
  header: 'stripe-signature',
  secondsOf: ({ headers }) => wholeOf(/(?:^|,)t=(\d+)/.exec(headers['stripe-signature'] ?? '')?.[1]),
  fits(delivery, secret) {
    const atSeconds = STRIPE.secondsOf(delivery)
    if (atSeconds === null) return false
    const [, expected] = stripeSignature([secret], atSeconds, delivery.body).split(',')
    return delivery.headers['stripe-signature']!.split(',').some((one) => isSame(one, expected!))
  },
}

const GITHUB: Scheme = {
  header: 'x-hub-signature-256',
  secondsOf: () => null,
  fits: ({ headers, body }, secret) =>
    isSame(headers['x-hub-signature-256'] ?? '', githubSignature(secret, body)),
}

const SCHEMES: readonly Scheme[] = [STANDARD, STRIPE, GITHUB]

/**
 * Checks a delivery as receivers do: one of its signatures has to fit one of the secrets, and to be no older or newer than `toleranceMs`.
 * Where none fits it is looked whether the body was changed in one of the ways that happen by mistake.
 */
export function verificationOf(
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
  const fitting = (body: Buffer): Scheme | undefined =>
    schemes.find((scheme) => secrets.some((secret) => scheme.fits({ ...delivery, body }, secret)))
  const scheme = fitting(delivery.body)
  if (scheme !== undefined) {
    const atSeconds = scheme.secondsOf(delivery)
    const problem = atSeconds === null ? null : ageProblem(nowMs - atSeconds * 1_000, toleranceMs)
    return { signedBy: scheme.header, problem }
  }
  const problem =
    missingProblem(delivery, schemes) ??
    secretsProblem(secrets, schemes) ??
    changedBodies(delivery.body).find(({ body }) => fitting(body) !== undefined)?.problem ??
    'the webhook signature does not match: the secret is wrong, or the body, ID or timestamp changed after signing'
  return { signedBy: null, problem }
}

function ageProblem(ageMs: number, toleranceMs: number): string | null {
  if (Math.abs(ageMs) <= toleranceMs) return null
  const [length, allowed] = [formatDuration(Math.abs(ageMs)), formatDuration(toleranceMs)]
  return ageMs > 0
    ? `the webhook signature matches but has expired: it is ${length} old and the tolerance is ${allowed}`
    : `the webhook signature matches, but its timestamp is ${length} in the future: check the clocks of the broker and the receiver`
}

/** Tells which header is missing that Standard Webhooks signs too. */
function missingProblem({ headers }: ReceivedDelivery, schemes: readonly Scheme[]): string | null {
  if (schemes.length > 1 || schemes[0] !== STANDARD) return null
  if (headers['webhook-id'] === undefined)
    return 'cannot verify the signature: the webhook-id header is missing'
  if (wholeOf(headers['webhook-timestamp']) === null)
    return 'cannot verify the signature: the webhook-timestamp header is missing or is not a whole number of seconds'
  return null
}

/** Tells that no secret can have made the only signature that there is. */
function secretsProblem(secrets: readonly string[], schemes: readonly Scheme[]): string | null {
  if (schemes.length > 1 || schemes[0] !== STANDARD) return null
  const problems = secrets.map((secret) =>
    secret.startsWith('whpk_') || secretProblem(`whsec_${secret}`, 'standard') === null
      ? null
      : secretProblem(secret, 'standard'),
  )
  return problems.includes(null) ? null : problems[0]!
}

/** The body as it was before what editors and frameworks do to it. */
function changedBodies(body: Buffer): readonly { readonly body: Buffer; readonly problem: string }[] {
  const text = body.toString()
  const changed = [
    {
      body: Buffer.from(text.replace(/\r?\n$/, '')),
      problem:
        'the webhook signature matches only without the trailing newline, which was added to the body after signing',
    },
  ]
  try {
    const problem =
      'the webhook signature matches only the same JSON without whitespace: verify the raw request body, not reformatted JSON'
    changed.push({ body: Buffer.from(JSON.stringify(JSON.parse(text))), problem })
  } catch {
    // It is no JSON.
  }
  return changed
}

function isSignedBy(publicKey: string, signed: Buffer, signature: string): boolean {
  const raw = Buffer.from(publicKey.slice('whpk_'.length), 'base64')
  if (raw.length !== PUBLIC_BYTES) return false
  const key = createPublicKey({ key: Buffer.concat([SPKI_HEAD, raw]), format: 'der', type: 'spki' })
  return verify(null, signed, key, Buffer.from(signature, 'base64'))
}

function isSame(given: string, expected: string): boolean {
  const [one, other] = [Buffer.from(given), Buffer.from(expected)]
  return one.length === other.length && timingSafeEqual(one, other)
}

function wholeOf(text: string | undefined): number | null {
  return text !== undefined && /^\d{1,12}$/.test(text) ? Number(text) : null
}
