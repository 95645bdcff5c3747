import { InvalidRequestError } from '../errors.ts'
import type {
  CreatedPortalLink,
  NewPortalLink,
  NewWebhook,
  Receipt,
  Webhook,
  WebhookAttempt,
  WebhookReplay,
  WebhookReplayResult,
  WebhookTestRequest,
  WebhookTestResult,
} from '../generated/paths.ts'
import type { RequestInput } from '../http-client.ts'
import { toEventPayload } from '../transport/encoding.ts'
import { sha256Hex } from '../transport/node-runtime.ts'
import { rejectUnknownOptions } from '../transport/options.ts'
import type { ListFilter, Transport } from '../transport/transport.ts'
import { describeFailure } from './job-failure.ts'
import { isTracing, startSpan } from './tracing.ts'

/** The longest time for which a broker waits for the receiver of a test event. */
const TEST_WAIT_MS = 20_000
const TENANT = /^[A-Za-z0-9][A-Za-z0-9._-]{0,199}$/

/** An event for `Webhooks.send`. */
export interface WebhookEvent {
  /** The customer whose endpoints receive the event. */
  readonly tenant: string
  /** Such as `invoice.paid`. */
  readonly type: string
  /** Any JSON value of up to 256 KiB. A `bigint` is sent as an exact number. */
  readonly payload: unknown
  /** An ID with which you can repeat the call for 24 hours. Each tenant has its own keys. */
  readonly idempotencyKey?: string | undefined
  /** Default: `webhook-events`. */
  readonly topic?: string | undefined
}

/** Sends events and manages webhooks. Calls for an unknown webhook throw `NotFoundError`. */
export class Webhooks {
  readonly #transport: Transport

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /** Stores an event once, for delivery to its tenant's endpoints. Resolves when the event is durable. */
  async send(event: WebhookEvent): Promise<Receipt> {
    const { tenant, type, payload, idempotencyKey: key, topic = 'webhook-events' } = validEvent(event)
    const value = toEventPayload(payload)
    const idempotencyKey = key === undefined ? key : `event:${sha256Hex(`${tenant}\n${key}`)}`
    const span = isTracing() ? await startSpan(topic, {}) : null
    const fields = Object.entries({ tenant, 'event-type': type, ...span?.traceContext() })
    const body = { key: tenant, value, headers: fields.map(([name, text]) => ({ key: name, value: text })) }
    try {
      const input = { path: { topic }, body }
      const { records } = await this.#transport.call('post', '/v1/topics/{topic}/records', input, {
        idempotencyKey,
      })
      span?.end({})
      return records[0]!
    } catch (error) {
      span?.end({ failure: describeFailure(error) })
      throw error
    }
  }

  /** Creates or replaces a webhook. Store the `secret` of a new one, because `get` does not return it. */
  set(id: string, webhook: RequestInput<NewWebhook>): Promise<Webhook> {
    return this.#transport.call('put', '/v1/webhooks/{id}', { path: { id }, body: webhook })
  }

  /** Returns a webhook with its delivery state. */
  get(id: string): Promise<Webhook> {
    return this.#transport.call('get', '/v1/webhooks/{id}', { path: { id } })
  }

  /** Yields the webhooks that you may describe. */
  list(filter: ListFilter<'/v1/webhooks'> = {}): AsyncGenerator<Webhook> {
    return this.#transport.list('/v1/webhooks', 'webhooks', { query: filter })
  }

  async delete(id: string): Promise<void> {
    await this.#transport.call('delete', '/v1/webhooks/{id}', { path: { id } })
  }

  /** Stops a webhook's deliveries until you resume it. */
  pause(id: string): Promise<Webhook> {
    return this.#transport.call('post', '/v1/webhooks/{id}/pause', { path: { id } })
  }

  resume(id: string): Promise<Webhook> {
    return this.#transport.call('post', '/v1/webhooks/{id}/resume', { path: { id } })
  }

  /** Sends a test event at most once, and returns the receiver's response. */
  test(id: string, event: RequestInput<WebhookTestRequest> = {}): Promise<WebhookTestResult> {
    const policy = { resend: 'never', waitMs: TEST_WAIT_MS } as const
    return this.#transport.call('post', '/v1/webhooks/{id}/test', { path: { id }, body: event }, policy)
  }

  /** Yields the delivery attempts of a webhook. */
  attempts(
    id: string,
    filter: ListFilter<'/v1/webhooks/{id}/attempts'> = {},
  ): AsyncGenerator<WebhookAttempt> {
    return this.#transport.list('/v1/webhooks/{id}/attempts', 'attempts', { path: { id }, query: filter })
  }

  /** Delivers the selected records to a webhook again. */
  replay(id: string, selection: RequestInput<WebhookReplay>): Promise<WebhookReplayResult> {
    return this.#transport.call('post', '/v1/webhooks/{id}/replay', { path: { id }, body: selection })
  }

  /** Yields the delivery attempts of all webhooks of a tenant, newest first. */
  tenantAttempts(
    tenant: string,
    filter: ListFilter<'/v1/tenants/{tenant}/attempts'> = {},
  ): AsyncGenerator<WebhookAttempt> {
    return this.#transport.list('/v1/tenants/{tenant}/attempts', 'attempts', {
      path: { tenant },
      query: filter,
    })
  }

  /** Creates a short-lived link to a tenant's portal. Give its `url` only to a signed-in user of that tenant. */
  createPortalLink(tenant: string, options: RequestInput<NewPortalLink> = {}): Promise<CreatedPortalLink> {
    const input = { path: { tenant }, body: options }
    return this.#transport.call('post', '/v1/tenants/{tenant}/portal-links', input, { resend: 'as-is' })
  }

  /** Revokes the portal link with this ID, or without an ID all links of the tenant. */
  async revokePortalLinks(tenant: string, id?: string): Promise<void> {
    await (id === undefined
      ? this.#transport.call('delete', '/v1/tenants/{tenant}/portal-links', { path: { tenant } })
      : this.#transport.call('delete', '/v1/tenants/{tenant}/portal-links/{link}', {
          path: { tenant, link: id },
        }))
  }
}

function validEvent(event: WebhookEvent): WebhookEvent {
  rejectUnknownOptions(event, ['tenant', 'type', 'payload', 'idempotencyKey', 'topic'])
  const { tenant, type, idempotencyKey } = event
  if (typeof tenant !== 'string' || !TENANT.test(tenant))
    throw new InvalidRequestError(
      `the tenant '${tenant}' is invalid: use up to 200 letters, digits, '.', '_' and '-', and start with a letter or digit`,
    )
  if (typeof type !== 'string' || type === '')
    throw new InvalidRequestError('the event type must be a non-empty string')
  if (idempotencyKey !== undefined && (typeof idempotencyKey !== 'string' || idempotencyKey === ''))
    throw new InvalidRequestError('the idempotency key must be a non-empty string')
  return event
}
