import { isUtf8 } from 'node:buffer'
import { parse as parseSecurely } from 'secure-json-parse'
import { attachSources } from '../../base/exact-json.ts'
import {
  hasLongKey,
  JSON_KEY_BYTES_MAX,
  parseJsonEnvelopeInSteps,
  SCAN_STEP_BYTES,
} from '../../base/json-syntax.ts'
import type { Steps } from '../../base/time-slice.ts'
import { ProblemError } from '../../endpoint/http-problem.ts'
import type { HttpRoute } from '../../endpoint/http-route.ts'
import { MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { UNIT_BYTES } from '../admission/fair-queue.ts'
import type { Exchange } from './exchange.ts'
import { digestEnvelope } from './idempotency.ts'
import { estimateJsonHeapBytes } from './json-heap-size.ts'
import { requireLargeMemory, SMALL_BODY_BYTES_MAX } from './large-bodies.ts'
import { httpProblemError, MEMORY_LIMIT_RESPONSE } from './problem.ts'

/** The listener's limit on request bodies. Errors of the portal do not name the config. */
export interface BodyLimit {
  readonly bodyBytesMax: number
  readonly isPortal?: boolean
}

/** A parsed body. `raw` is set if the route has `rawJsonFields`: the bytes, or the digest of a large body. */
export interface ParsedBody {
  readonly value: unknown
  readonly raw?: Buffer | string
}

/** From this size, parsing a request body and running its handler take separate time slices. */
const LARGE_BODY_BYTES = 256 * 1_024
/** How far a body of unknown size is read before it is charged. */
const READ_AHEAD_BYTES = 64 * 1_024
const NO_BYTES = Buffer.alloc(0)
const JSON_TYPE = /^\s*application\/json\s*(?:;|$)/i

/**
 * Reads and parses a request's JSON body within the user's memory and time slices. Returns a promise only if that
 * must wait. The value is undefined if the request has no body.
 * @throws ProblemError if the body is rejected
 */
export function readBody(exchange: Exchange, limit: BodyLimit): ParsedBody | Promise<ParsedBody> {
  const { contentType, declaredBytes, method } = exchange
  // Many clients send Content-Type with a DELETE even if there is no body.
  if (declaredBytes === 0 && (contentType === undefined || method === 'DELETE')) return { value: undefined }
  if (!JSON_TYPE.test(contentType ?? ''))
    throw httpProblemError(
      'unsupported-media-type',
      'the request body must be JSON, with the header content-type: application/json',
    )
  const { length } = exchange.body ?? NO_BYTES
  checkSize(exchange, declaredBytes ?? length, limit)
  const isInSlice = exchange.connection.slot.account.queue.isRunning
  if (!exchange.isReceived || !isInSlice || length >= LARGE_BODY_BYTES) return readInSlices(exchange, limit)
  const steps = parse(exchange)
  const step = steps.next()
  return step.done ? step.value : runInSlices(exchange, steps)
}

async function readInSlices(exchange: Exchange, limit: BodyLimit): Promise<ParsedBody> {
  if (!exchange.isReceived) await receiveBody(exchange, limit)
  const { length } = exchange.body ?? NO_BYTES
  await nextSlice(exchange, length)
  const steps = parse(exchange)
  const step = steps.next()
  const parsed = step.done ? step.value : await runInSlices(exchange, steps)
  if (length >= LARGE_BODY_BYTES) await nextSlice(exchange, length)
  return parsed
}

/** Reserves memory for the rest of a body, and then lets it arrive. A body of unknown size is charged as it grows. */
async function receiveBody(exchange: Exchange, limit: BodyLimit): Promise<void> {
  const { declaredBytes, connection } = exchange
  const { valueLimit } = exchange.route!
  let chargedBytes = exchange.body?.length ?? 0
  for (;;) {
    if (exchange.isClosed) throw new ProblemError(MEMORY_LIMIT_RESPONSE)
    const bytes = declaredBytes ?? exchange.body?.length ?? 0
    checkSize(exchange, bytes, limit)
    if (valueLimit !== undefined && bytes > SMALL_BODY_BYTES_MAX) {
      if (exchange.largeReservation === null)
        await requireLargeMemory(exchange, declaredBytes ?? valueLimit().bytes)
    } else if (bytes > chargedBytes) {
      if (!connection.slot.fits(bytes - chargedBytes)) rejectForMemory(exchange)
      exchange.charge(bytes - chargedBytes)
      chargedBytes = bytes
    }
    if (exchange.isReceived) return
    if (!exchange.isClosed) await exchange.receive(declaredBytes ?? bytes + READ_AHEAD_BYTES)
  }
}

/** Ends a request because its user is at the memory limit. */
function rejectForMemory(exchange: Exchange): never {
  // A body of unknown size might never end.
  if (exchange.declaredBytes === null) exchange.endConnection()
  exchange.connection.slot.recordRejection(MEMORY_LIMIT_NAME)
  throw new ProblemError(MEMORY_LIMIT_RESPONSE)
}

async function runInSlices(exchange: Exchange, steps: Steps<ParsedBody>): Promise<ParsedBody> {
  for (;;) {
    await nextSlice(exchange, SCAN_STEP_BYTES)
    const step = steps.next()
    if (step.done) return step.value
  }
}

/** Waits for a time slice for `bytes` of a request. */
function nextSlice(exchange: Exchange, bytes: number): Promise<void> {
  const release = exchange.hold()
  return new Promise((resolve) =>
    exchange.connection.slot.submit(1 + bytes / UNIT_BYTES, () => {
      release()
      resolve()
    }),
  )
}

/** Parses a body. It leaves the route's `rawJsonFields` unparsed, and keeps the text of other opaque JSON. */
function* parse(exchange: Exchange): Steps<ParsedBody> {
  const { memory } = exchange.connection.slot.account
  // Earlier bodies may have grown beyond their reservation.
  if (memory.usedBytes > memory.capacityBytes) rejectForMemory(exchange)
  const sent = exchange.body ?? NO_BYTES
  exchange.body = null
  // A parser may ignore a byte order mark (RFC 8259, section 8.1). `curl -d @file` sends the file's.
  const body = sent[0] === 0xef && sent[1] === 0xbb && sent[2] === 0xbf ? sent.subarray(3) : sent
  const { rawJsonFields } = exchange.route!
  let parsed: ParsedBody
  try {
    if (!isUtf8(body)) throw new SyntaxError('invalid UTF-8')
    if (rawJsonFields === undefined) parsed = { value: parseAll(body) }
    else {
      const value = body.length > 0 ? yield* parseJsonEnvelopeInSteps(body, rawJsonFields) : undefined
      const needsDigest = body.length > SMALL_BODY_BYTES_MAX && 'idempotency-key' in exchange.headers
      parsed = { value, raw: needsDigest ? yield* digestEnvelope(value, rawJsonFields) : body }
    }
  } catch (error) {
    if (error instanceof ProblemError) throw error
    throw httpProblemError('bad-request', `cannot parse the request body: ${(error as Error).message}`)
  }
  exchange.charge(estimateJsonHeapBytes(parsed.value))
  return parsed
}

function parseAll(body: Buffer): unknown {
  if (body.length === 0) throw httpProblemError('bad-request', 'the request body is empty: send a JSON body')
  if (hasLongKey(body)) throw new SyntaxError(`a key is longer than ${JSON_KEY_BYTES_MAX} bytes`)
  const text = body.toString()
  let value: unknown
  try {
    value = parseSecurely(text)
  } catch {
    throw httpProblemError(
      'bad-request',
      'the request body is not valid JSON, or contains the forbidden key __proto__ or constructor.prototype',
    )
  }
  return attachSources(value, text)
}

function checkSize(exchange: Exchange, bytes: number, { bodyBytesMax, isPortal }: BodyLimit): void {
  const route = exchange.route!
  const isTooLarge = route.valueLimit === undefined && bytes > Math.max(1, bodyBytesMax)
  const detail = isTooLarge
    ? `the request body exceeds the limit of ${bodyBytesMax} bytes${isPortal ? '' : ' (http.request.max.bytes)'}`
    : routeSizeError(route, bytes)
  if (detail === null) return
  // The rest is discarded if its size is known and a route could take it, so that the client can read the response.
  if (isTooLarge || exchange.declaredBytes === null) exchange.endConnection()
  throw httpProblemError('body-too-large', detail)
}

/**
 * Checks a route's own size limit. A body with `rawJsonFields` has one even if `http.request.max.bytes` is higher,
 * because it is stored atomically, in one batch of a service's log.
 */
function routeSizeError(
  { rawJsonFields, bodyBytesMax, valueLimit }: HttpRoute,
  bytes: number,
): string | null {
  if (bytes <= (bodyBytesMax ?? (rawJsonFields ? SMALL_BODY_BYTES_MAX : bytes))) return null
  const limit = valueLimit?.()
  const bytesMax = bodyBytesMax ?? SMALL_BODY_BYTES_MAX + (limit?.bytes ?? 0)
  if (bytes <= bytesMax) return null
  const advice = limit
    ? `a payload or result may have ${limit.bytes} bytes, and the rest 1 MiB: ${limit.hint}`
    : 'send smaller batches'
  return `the request body exceeds this operation's limit of ${bytesMax} bytes: ${advice}`
}
