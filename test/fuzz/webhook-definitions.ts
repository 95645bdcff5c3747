import { createHmac } from 'node:crypto'
import { validateHeaderName, validateHeaderValue } from 'node:http'
import { isDeepStrictEqual } from 'node:util'
import { ManualEnvironment } from '../../src/base/environment.ts'
import type { OutboundRequest } from '../../src/base/http-sender.ts'
import type { Uuid } from '../../src/base/uuid.ts'
import { ParsedRecord } from '../../src/extensions/webhooks/filter/parsed-record.ts'
import { RecordFilter } from '../../src/extensions/webhooks/filter/record-filter.ts'
import { NEW_WEBHOOK_SCHEMA } from '../../src/extensions/webhooks/http/webhook-schemas.ts'
import { WebhookSigner } from '../../src/extensions/webhooks/message/build-request.ts'
import { messageIdOf } from '../../src/extensions/webhooks/message/message-id.ts'
import type { Webhook } from '../../src/extensions/webhooks/state/commands.ts'
import { WebhookMachine } from '../../src/extensions/webhooks/state/webhook-machine.ts'
import {
  definitionFromInput,
  validateWebhook,
  type WebhookInput,
} from '../../src/extensions/webhooks/validate-webhook.ts'
import { CircuitBreaker } from '../../src/extensions/webhooks/worker/circuit-breaker.ts'
import { WebhookRateLimiter } from '../../src/extensions/webhooks/worker/receiver-state.ts'
import { webhookRetryDelayMs } from '../../src/extensions/webhooks/worker/retry-policy.ts'
import { compileSchema } from '../../src/gateway/http/validator-compiler.ts'
import type { RecordHeader } from '../../src/protocol/records.ts'
import { fakeServiceContext } from '../support/fakes/service-context.ts'
import { randomJson } from './json-values.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzTarget, invariant } from './target.ts'
import { randomWebhook } from './webhook-definition-generator.ts'

const START_MS = 1_767_225_600_000
const RECORDS_MAX = 5
const REQUESTS_MAX = 40
const JSON_DEPTH = 4
const PAUSE_MS_MAX = 2 * 7 * 86_400_000
/** The longest rate limit window, plus a day for clock changes. */
const WINDOW_MS_MAX = 367 * 86_400_000

const HEADER_NAMES = [
  'event-type',
  'ce_type',
  'ce_id',
  'ce_time',
  'content-type',
  'webhook-id',
  'idempotency-key',
  'region',
  'traceparent',
  'tracestate',
  'ü',
]
const HEADER_TEXTS = [
  'invoice.paid',
  'eu',
  `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`,
  'application/json',
  'application/cloudevents+json',
  'a\r\nb: c',
  'ü',
  '',
  'a.b',
  '\u0000',
]

const matchesSchema = compileSchema(NEW_WEBHOOK_SCHEMA)

/**
 * Fuzzes webhook definitions. Each must be rejected with a message, or turn any record into a valid, signed
 * HTTP request. Rate limits and circuit breakers must never block forever.
 */
export const webhookSettings: FuzzTarget = {
  name: 'webhooks',
  weight: 2,
  run(random, inputs) {
    const input = randomWebhook(random)
    inputs.set('given', Buffer.from(JSON.stringify(input)))
    if (!matchesSchema(input)) return 'schema mismatch'
    const { secret = null, ...rest } = input as unknown as WebhookInput
    const definition = definitionFromInput(rest as WebhookInput)
    const error = validateWebhook(definition, secret, null)
    if (error !== null) {
      invariant(
        error.length > 10 && error.length < 2_500,
        'a rejection must have an error message of reasonable length',
      )
      return 'refused'
    }
    const webhook = createWebhook(definition, secret)
    const filter = RecordFilter.compile(webhook.definition)
    invariant(typeof filter !== 'string', 'an accepted definition must have a valid filter')
    const signer = new WebhookSigner()
    const outcomes = new Set<string>()
    for (let count = random.below(RECORDS_MAX); count >= 0; count--) {
      const record = randomRecord(random)
      inputs.set('value', record.value ?? Buffer.alloc(0))
      inputs.set(
        'headers',
        Buffer.from(JSON.stringify(record.headers.map(({ key, value }) => [key, String(value)]))),
      )
      outcomes.add(checkRequest(webhook, filter, signer, record))
    }
    checkLiveness(random, webhook)
    return `${definition.mode ?? 'standard'}: ${[...outcomes].sort().join(', ')}`
  },
}

/** Creates a webhook in a state machine, and checks that a checkpoint restores it. */
function createWebhook(definition: Webhook['definition'], secret: string | null): Webhook {
  const machine = new WebhookMachine()
  const spareSecret =
    definition.mode === 'raw' ? {} : { fallbackSecret: `whsec_${Buffer.alloc(24).toString('base64')}` }
  const put = { kind: 'put', id: 'hook', definition, secret, ...spareSecret, starts: [] } as const
  for (const event of machine.decide(put, 1, fakeServiceContext(START_MS)).events) machine.apply(event)
  const replica = new WebhookMachine()
  const checkpoint = machine.checkpoint()
  for (let one = checkpoint.next(); one.done !== true; one = checkpoint.next()) replica.apply(one.value)
  const { webhook } = machine.store.get('hook')!
  invariant(
    isDeepStrictEqual(replica.store.get('hook')!.webhook, webhook),
    'a checkpoint must restore the complete webhook',
  )
  return webhook
}

interface GeneratedRecord {
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}

function randomRecord(random: Random): GeneratedRecord {
  const json = Buffer.from(randomJson(random, JSON_DEPTH))
  const value = random.pick([
    json,
    json,
    json,
    mutated(random, json),
    random.bytes(random.below(50)),
    null,
    Buffer.alloc(0),
  ])
  const headers = Array.from({ length: random.below(4) }, () => {
    const text = Buffer.from(random.pick(HEADER_TEXTS))
    return {
      key: random.pick(HEADER_NAMES),
      value: random.chance(0.1) ? null : random.chance(0.1) ? mutated(random, text) : text,
    }
  })
  return { key: random.pick([null, Buffer.from('k'), random.bytes(random.below(2_000))]), value, headers }
}

/** Filters and projects a record, then builds and validates its HTTP request. */
function checkRequest(
  webhook: Webhook,
  filter: RecordFilter,
  signer: WebhookSigner,
  record: GeneratedRecord,
): string {
  const parsed = new ParsedRecord(record)
  const isMatch = filter.matches(parsed)
  const projected = filter.project(parsed.value)
  if (webhook.definition.projection !== undefined && projected !== null)
    invariant(isObject(projected.toString()), 'a projection must be a JSON object')
  const source = { topicId: 'a topic of sixte' as Uuid, partition: 0 }
  const id = messageIdOf({ source, offset: 7, leaderEpoch: 1, headers: record.headers })
  const message = {
    ...record,
    id,
    topic: 'orders',
    partition: 0,
    offset: 7,
    timestampMs: START_MS,
    value: projected,
  }
  const request = signer.buildRequest(webhook, message, START_MS)
  checkHttpValidity(request)
  const { mode = 'standard', body } = webhook.definition
  const isStructured = request.headers['content-type']?.startsWith('application/cloudevents+json') === true
  const isOwn = record.headers.some(({ key }) => key === 'content-type')
  if ((body === 'envelope' && mode !== 'raw') || (isStructured && !isOwn))
    invariant(isObject(String(request.body)), 'an envelope must be a JSON object')
  if (mode !== 'raw' && body !== 'as_is') JSON.parse(String(request.body))
  if (mode === 'standard') checkSignature(webhook, request)
  return isMatch ? 'wanted' : 'filtered out'
}

function isObject(text: string): boolean {
  const json: unknown = JSON.parse(text)
  return typeof json === 'object' && json !== null && !Array.isArray(json)
}

function checkHttpValidity({ headers, body }: OutboundRequest): void {
  for (const [name, value] of Object.entries(headers)) {
    validateHeaderName(name)
    validateHeaderValue(name, value)
    invariant(/^[\t\x20-\x7e]*$/.test(value), `header ${name} must be printable ASCII`)
  }
  const byteCount = Object.entries(headers).reduce(
    (sum, [name, value]) => sum + name.length + value.length,
    0,
  )
  invariant(byteCount < 16_384, `the headers are too large: ${byteCount} bytes`)
  invariant(Buffer.isBuffer(body), 'the request must have a body')
}

/** Checks a signature as receivers do. */
function checkSignature({ secrets }: Webhook, { headers, body }: OutboundRequest): void {
  const [{ secret } = { secret: '' }] = secrets
  if (!secret.startsWith('whsec_')) return
  const hmac = createHmac('sha256', Buffer.from(secret.slice('whsec_'.length), 'base64'))
  hmac.update(`${headers['webhook-id']}.${headers['webhook-timestamp']}.`).update(body!)
  const signatures = headers['webhook-signature']!.split(' ')
  invariant(signatures.includes(`v1,${hmac.digest('base64')}`), 'the signature must be valid')
}

/** Checks that the rate limit, circuit breaker and retry delays are bounded if a receiver fails at random. */
function checkLiveness(random: Random, { definition }: Webhook): void {
  const environment = new ManualEnvironment()
  const isNew = random.chance(0.5)
  const throttle = definition.rate_limit && new WebhookRateLimiter(definition.rate_limit, isNew, environment)
  const breaker = definition.breaker === null ? null : new CircuitBreaker(definition.breaker ?? {})
  const { retry = {} } = definition
  const failures = random.next()
  for (let count = 1 + random.below(REQUESTS_MAX); count > 0; count--) {
    for (let wait = throttle?.waitMs() ?? 0, tries = 0; wait > 0; wait = throttle!.waitMs()) {
      invariant(wait <= WINDOW_MS_MAX && ++tries < 5, `the rate limit still blocks for ${wait} ms`)
      environment.advance(Math.ceil(wait))
    }
    throttle?.consume()
    if (breaker === null) continue
    if (breaker.availablePermits(0, 1, environment.monotonicMs()) === 0)
      environment.advance(Math.ceil(breaker.nextProbeMs() - environment.monotonicMs()))
    invariant(
      breaker.availablePermits(0, 1, environment.monotonicMs()) === 1,
      'the circuit breaker must eventually allow a request',
    )
    const begun = breaker.acquire()
    if (random.chance(failures)) breaker.recordFailure(begun, environment.monotonicMs())
    else breaker.recordSuccess(begun)
  }
  for (
    let attempts = 1, pause = webhookRetryDelayMs(retry, 1, 0);
    pause !== null;
    pause = webhookRetryDelayMs(retry, attempts, random.next())
  ) {
    invariant(
      pause >= 0 && pause <= PAUSE_MS_MAX && ++attempts <= 101,
      `invalid retry delay (${pause} ms) or too many retries`,
    )
  }
}
