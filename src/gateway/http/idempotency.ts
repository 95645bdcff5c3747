import { createHash } from 'node:crypto'
import { stringifyJson } from '../../base/exact-json.ts'
import { unorderedJsonHash } from '../../base/json-hash.ts'
import { type RawJson, SCAN_STEP_BYTES } from '../../base/json-syntax.ts'
import { compareStrings } from '../../base/page-collector.ts'
import type { Steps } from '../../base/time-slice.ts'
import type { HttpRoute } from '../../endpoint/http-route.ts'
import { type IdempotencyKey, SLOT_KEY } from '../../endpoint/idempotency-key.ts'
import type { JsonSchema } from '../../endpoint/json-schemas.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import type { Exchange } from './exchange.ts'
import { httpProblemError } from './problem.ts'

const KEY_PATTERN = /^[\x20-\x7e]{1,255}$/
/** A retry may belong to another trace, so these fields do not make it a different request. */
export const TRACE_FIELDS = ['traceparent', 'tracestate']

/** The OpenAPI schema of the `Idempotency-Key` request header. */
export const IDEMPOTENCY_KEY_SCHEMA: JsonSchema = {
  type: 'string',
  pattern: KEY_PATTERN.source,
  description:
    'A unique key that makes retries safe. A retry with the same key within 24 hours returns the first response without repeating the change.',
}

/**
 * Returns the Idempotency-Key and a hash of the request, which together identify a retry. Returns null if the
 * header is absent or the request is a GET.
 * @param rawBody see `ParsedBody.raw`
 * @throws ProblemError if the key is malformed or the route does not deduplicate retries
 */
export function parseIdempotencyKey(
  route: HttpRoute,
  { url, headers, principal }: Pick<Exchange, 'url' | 'headers' | 'principal'>,
  body: unknown,
  rawBody: Buffer | string | undefined,
): IdempotencyKey | null {
  const key = headers['idempotency-key']
  if (key === undefined || route.method === 'GET') return null
  if (route.isIdempotent !== true)
    throw httpProblemError(
      'bad-request',
      `${route.method} ${route.path} does not support Idempotency-Key: remove the header (retries are not deduplicated)`,
    )
  if (typeof key !== 'string' || !KEY_PATTERN.test(key))
    throw httpProblemError('bad-request', 'Idempotency-Key must be 1 to 255 printable ASCII characters')
  // The hash includes the user, because a stored response may contain secrets and must not be replayed to
  // another user.
  const sender = principal === ANONYMOUS ? [] : [principal.name]
  const isRaw = rawBody !== undefined
  const hash = createHash('sha256').update(stringifyJson([route.method, url, isRaw ? null : body, ...sender]))
  // A slot's retry repeats the same bytes, which are faster to hash.
  if (isRaw)
    hash.update(
      typeof rawBody === 'string' || SLOT_KEY.test(key)
        ? rawBody
        : canonicalText(body ?? null, route.rawJsonFields!),
    )
  return { key, requestHash: hash.digest('base64url') }
}

/** Hashes a large JSON envelope. Unlike in a small one, the whitespace and order within its raw values count. */
export function* digestEnvelope(envelope: unknown, rawFields: readonly string[]): Steps<string> {
  const values: Buffer[] = []
  const hash = createHash('sha256').update(
    canonicalText(envelope, rawFields, (bytes) => values.push(bytes) && bytes.length),
  )
  for (const bytes of values)
    for (let at = 0; at < bytes.length; at += SCAN_STEP_BYTES) {
      hash.update(bytes.subarray(at, at + SCAN_STEP_BYTES))
      yield
    }
  return hash.digest('base64')
}

/** Returns a text that identifies a JSON envelope, whatever its trace context, whitespace and order of members. */
function canonicalText(
  envelope: unknown,
  rawFields: readonly string[],
  identify = (bytes: Buffer): unknown => unorderedJsonHash(bytes, true) ?? bytes.toString(),
): string {
  return JSON.stringify(envelope, (name, value: unknown) => {
    if (TRACE_FIELDS.includes(name)) return undefined
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
    if (!rawFields.includes(name))
      return Object.fromEntries(Object.entries(value).sort(([a], [b]) => compareStrings(a, b)))
    return identify((value as RawJson).bytes)
  })
}
