import { createHmac } from 'node:crypto'
import { validateHeaderName, validateHeaderValue } from 'node:http'
import { isDeepStrictEqual } from 'node:util'
import { Ajv } from 'ajv'
import { ManualEnvironment } from '../../src/base/environment.ts'
import type { SentRequest } from '../../src/base/http-sender.ts'
import type { Uuid } from '../../src/base/uuid.ts'
import { Choice } from '../../src/extensions/webhooks/choice/choice.ts'
import { LookedAt } from '../../src/extensions/webhooks/choice/looked-at.ts'
import { Breaker } from '../../src/extensions/webhooks/delivery/breaker.ts'
import { Pacer } from '../../src/extensions/webhooks/delivery/pacer.ts'
import { pauseMs } from '../../src/extensions/webhooks/delivery/retry-plan.ts'
import {
  definitionIn,
  definitionProblem,
  type GivenWebhook,
} from '../../src/extensions/webhooks/given-webhook.ts'
import { WebhookMachine } from '../../src/extensions/webhooks/machine.ts'
import { messageIdOf } from '../../src/extensions/webhooks/message/message-id.ts'
import { DEFINED } from '../../src/extensions/webhooks/shapes.ts'
import { Signer } from '../../src/extensions/webhooks/signer.ts'
import type { Webhook } from '../../src/extensions/webhooks/webhook-command.ts'
import type { RecordHeader } from '../../src/protocol/records.ts'
import { systemNow } from '../support/system-now.ts'
import type { Chance } from './chance.ts'
import { someJson } from './json-values.ts'
import { mutated } from './mutation.ts'
import { promised, type Target } from './target.ts'
import { someWebhook } from './webhook-settings.ts'

const START_MS = 1_767_225_600_000
const RECORDS_MAX = 5
const REQUESTS_MAX = 40
const JSON_DEPTH = 4
const PAUSE_MS_MAX = 2 * 7 * 86_400_000
/** The longest window of a rate, and a day for the changes of its clock. */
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

const hasShape = new Ajv({ allowUnionTypes: true }).compile(DEFINED)

/**
 * The target of what clients say of webhooks: it is refused in a sentence, or can be served: whatever is in a record, it is wanted or not, and what is
 * sent of it is a request that HTTP knows, signed for its receiver; no pace and no breaker holds it for ever.
 */
export const webhookSettings: Target = {
  name: 'webhooks',
  weight: 2,
  run(chance, tried) {
    const given = someWebhook(chance)
    tried.set('given', Buffer.from(JSON.stringify(given)))
    if (!hasShape(given)) return 'another shape'
    const { secret = null, ...rest } = given as unknown as GivenWebhook
    const definition = definitionIn(rest as GivenWebhook)
    const problem = definitionProblem(definition, secret, null)
    if (problem !== null) {
      promised(problem.length > 10 && problem.length < 2_500, 'whoever is refused is told why')
      return 'refused'
    }
    const webhook = made(definition, secret)
    const choice = Choice.of(webhook.definition)
    promised(typeof choice !== 'string', 'what was taken can be served')
    const signer = new Signer()
    const outcomes = new Set<string>()
    for (let count = chance.below(RECORDS_MAX); count >= 0; count--) {
      const record = someRecord(chance)
      tried.set('value', record.value ?? Buffer.alloc(0))
      tried.set(
        'headers',
        Buffer.from(JSON.stringify(record.headers.map(({ key, value }) => [key, String(value)]))),
      )
      outcomes.add(sent(webhook, choice, signer, record))
    }
    goesOn(chance, webhook)
    return `${definition.mode ?? 'standard'}: ${[...outcomes].sort().join(', ')}`
  },
}

/** The webhook that a machine makes of a definition. Another one that reads its log has the same. */
function made(definition: Webhook['definition'], secret: string | null): Webhook {
  const machine = new WebhookMachine()
  const spareSecret =
    definition.mode === 'raw' ? {} : { spareSecret: `whsec_${Buffer.alloc(24).toString('base64')}` }
  const put = { kind: 'put', id: 'hook', definition, secret, ...spareSecret, starts: [] } as const
  for (const event of machine.decide(put, 1, systemNow(START_MS)).events) machine.apply(event)
  const again = new WebhookMachine()
  const said = machine.checkpoint()
  for (let one = said.next(); one.done !== true; one = said.next()) again.apply(one.value)
  const { webhook } = machine.book.get('hook')!
  promised(isDeepStrictEqual(again.book.get('hook')!.webhook, webhook), 'a checkpoint has all of a webhook')
  return webhook
}

interface SomeRecord {
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}

function someRecord(chance: Chance): SomeRecord {
  const json = Buffer.from(someJson(chance, JSON_DEPTH))
  const value = chance.pick([
    json,
    json,
    json,
    mutated(chance, json),
    chance.bytes(chance.below(50)),
    null,
    Buffer.alloc(0),
  ])
  const headers = Array.from({ length: chance.below(4) }, () => {
    const text = Buffer.from(chance.pick(HEADER_TEXTS))
    return {
      key: chance.pick(HEADER_NAMES),
      value: chance.is(0.1) ? null : chance.is(0.1) ? mutated(chance, text) : text,
    }
  })
  return { key: chance.pick([null, Buffer.from('k'), chance.bytes(chance.below(2_000))]), value, headers }
}

/** Has a record looked at and made a request. */
function sent(webhook: Webhook, choice: Choice, signer: Signer, record: SomeRecord): string {
  const looked = new LookedAt(record)
  const isWanted = choice.wants(looked)
  const projected = choice.project(looked)
  if (webhook.definition.projection !== undefined && projected !== null)
    promised(isObject(projected.toString()), 'what is projected is an object')
  const id = messageIdOf('a topic of sixte' as Uuid, 0, 7, record.headers)
  const message = {
    ...record,
    id,
    topic: 'orders',
    partition: 0,
    offset: 7,
    timestampMs: START_MS,
    value: projected,
  }
  const request = signer.requestOf(webhook, message, START_MS)
  isSendable(request)
  const { mode = 'standard', body } = webhook.definition
  const isStructured = request.headers['content-type']?.startsWith('application/cloudevents+json') === true
  const isOwn = record.headers.some(({ key }) => key === 'content-type')
  if ((body === 'envelope' && mode !== 'raw') || (isStructured && !isOwn))
    promised(isObject(String(request.body)), 'an envelope is JSON')
  if (mode !== 'raw' && body !== 'as_is') JSON.parse(String(request.body))
  if (mode === 'standard') isSigned(webhook, request)
  return isWanted ? 'wanted' : 'not wanted'
}

function isObject(text: string): boolean {
  const json: unknown = JSON.parse(text)
  return typeof json === 'object' && json !== null && !Array.isArray(json)
}

function isSendable({ headers, body }: SentRequest): void {
  for (const [name, value] of Object.entries(headers)) {
    validateHeaderName(name)
    validateHeaderValue(name, value)
    promised(/^[\t\x20-\x7e]*$/.test(value), `the header ${name} is plain`)
  }
  const byteCount = Object.entries(headers).reduce(
    (sum, [name, value]) => sum + name.length + value.length,
    0,
  )
  promised(byteCount < 16_384, `receivers take headers of ${byteCount} bytes`)
  promised(Buffer.isBuffer(body), 'there is a body')
}

/** Checks a signature as receivers do. */
function isSigned({ secrets }: Webhook, { headers, body }: SentRequest): void {
  const [{ secret } = { secret: '' }] = secrets
  if (!secret.startsWith('whsec_')) return
  const hmac = createHmac('sha256', Buffer.from(secret.slice('whsec_'.length), 'base64'))
  hmac.update(`${headers['webhook-id']}.${headers['webhook-timestamp']}.`).update(body!)
  const signatures = headers['webhook-signature']!.split(' ')
  promised(signatures.includes(`v1,${hmac.digest('base64')}`), 'the receiver can check it')
}

/** Sends by the pace and the breaker of a webhook whose receiver answers by chance: there is always a next time. */
function goesOn(chance: Chance, { definition }: Webhook): void {
  const environment = new ManualEnvironment()
  const pacer = Pacer.of(definition.rate_limit, chance.is(0.5), environment)
  const breaker = definition.breaker === null ? null : new Breaker(definition.breaker ?? {})
  const { retry = {} } = definition
  const failures = chance.next()
  for (let count = 1 + chance.below(REQUESTS_MAX); count > 0; count--) {
    for (let wait = pacer?.waitMs() ?? 0, tries = 0; wait > 0; wait = pacer!.waitMs()) {
      promised(wait <= WINDOW_MS_MAX && ++tries < 5, `one more may be sent in ${wait} ms`)
      environment.advance(Math.ceil(wait))
    }
    pacer?.use()
    if (breaker === null) continue
    if (breaker.room(0, 1, environment.monotonicMs()) === 0)
      environment.advance(Math.ceil(breaker.nextMs() - environment.monotonicMs()))
    promised(breaker.room(0, 1, environment.monotonicMs()) === 1, 'a receiver is tried again')
    const begun = breaker.began()
    if (chance.is(failures)) breaker.failed(begun, environment.monotonicMs())
    else breaker.succeeded(begun)
  }
  for (
    let attempts = 1, pause = pauseMs(retry, 1, 0);
    pause !== null;
    pause = pauseMs(retry, attempts, chance.next())
  ) {
    promised(pause >= 0 && pause <= PAUSE_MS_MAX && ++attempts <= 101, `the pause is ${pause} ms`)
  }
}
