import { calendarMs } from '../../../base/environment.ts'
import { stringifyJson } from '../../../base/exact-json.ts'
import type { Validated } from '../../../endpoint/json-schemas.ts'
import { redactingSender } from '../credentials.ts'
import { RecordFilter } from '../filter/record-filter.ts'
import { WebhookSigner } from '../message/build-request.ts'
import type { Webhook } from '../state/commands.ts'
import { classifyResponse } from '../worker/retry-policy.ts'
import type { WEBHOOK_TEST_REQUEST_SCHEMA } from './delivery-schemas.ts'
import type { WebhookFacade } from './webhook-facade.ts'

/** The maximum timeout of a test event, during which the API client waits for the result. */
const TIMEOUT_MS_MAX = 20_000
const ID_BYTES = 12

/**
 * Sends one test event to a webhook's receiver, formatted as a record of its first topic. The request is not
 * retried or written to the attempt log.
 */
export async function sendTestEvent(
  webhook: Webhook,
  { event_type: type, body }: Validated<typeof WEBHOOK_TEST_REQUEST_SCHEMA>,
  webhooks: WebhookFacade,
) {
  const { environment, sender } = webhooks.components
  const atMs = calendarMs(environment)
  const example = { type, timestamp: new Date(atMs).toISOString(), data: { test: true } }
  const id = `test_${environment.randomBytes(ID_BYTES).toString('hex')}`
  const headers = [{ key: 'event-type', value: Buffer.from(type) }]
  const message = {
    id,
    topic: webhook.definition.topics[0]!,
    timestampMs: atMs,
    key: null,
    value: body === undefined ? Buffer.from(JSON.stringify(example)) : applyProjection(webhook, body),
    headers,
  }
  const request = new WebhookSigner().buildRequest(webhook, message, atMs)
  const startMs = environment.monotonicMs()
  const response = await redactingSender(sender, () => webhook.definition).send({
    ...request,
    timeoutMs: Math.min(request.timeoutMs, TIMEOUT_MS_MAX),
  })
  const result =
    'error' in response
      ? { state: 'failed' as const, error: response.error }
      : {
          state: classifyResponse(response.status, response.headers['retry-after']),
          status: response.status,
          response: response.body,
        }
  return { message: id, ...result, duration_ms: Math.round((environment.monotonicMs() - startMs) * 10) / 10 }
}

/** Applies the webhook's field projection to a test body, as for a real record value. */
function applyProjection({ definition }: Webhook, body: unknown): Buffer | null {
  const value = Buffer.from(typeof body === 'string' ? body : stringifyJson(body))
  const filter = RecordFilter.compile(definition)
  return typeof filter === 'string' ? value : filter.project(value)
}
