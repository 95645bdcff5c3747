import { InvalidRequestError } from '../errors.ts'
import type {
  CreatedPortalLink,
  NewPortalLink,
  NewWebhook,
  Receipt,
  Webhook,
  WebhookAttempt,
  WebhookChanges,
  WebhookReplay,
  WebhookReplayResult,
  WebhookTestRequest,
  WebhookTestResult,
} from '../generated/models.ts'
import { scopedKey, toEventPayload } from '../transport/encoding.ts'
import { sha256Hex, uniqueId } from '../transport/node-runtime.ts'
import {
  type IdempotencyOption,
  type Key,
  keyText,
  rejectExtraOptions,
  rejectUnknownOptions,
} from '../transport/options.ts'
import type { Input } from '../transport/spelling.ts'
import type { ListFilter, Transport } from '../transport/transport.ts'
import { traceSend } from './tracing.ts'

/** The longest time for which a broker waits for the receiver of a test event. */
const TEST_WAIT_MS = 20_000
const TENANT = /^[A-Za-z0-9_-][A-Za-z0-9._-]{0,199}$/
const EVENT_ID = /^[\x21-\x2d\x2f-\x7e]{1,255}$/
export const EVENT_FIELDS = ['tenant', 'type', 'payload', 'id', 'topic'] as const

/** An event for `Webhooks.send`. */
export interface WebhookEvent extends IdempotencyOption {
  /** The customer whose endpoints receive the event. */
  readonly tenant: Key
  /** Such as `invoice.paid`. */
  readonly type: string
  /** Any JSON value of up to 256 KiB. */
  readonly payload: unknown
  /**
   * The `webhook-id` that receivers get: up to 255 printable ASCII characters, without spaces or dots. It is also the
   * default idempotency key. Default: `msg_` and 32 hex digits.
   */
  readonly id?: Key | undefined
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
  async send(event: WebhookEvent, ...extra: []): Promise<Receipt & { id: string }> {
    rejectUnknownOptions(event, [...EVENT_FIELDS, 'idempotencyKey'])
    const { topic, tenant, type, id, value, idempotencyKey } = encodeEvent(event, extra)
    const { records } = await traceSend(topic, (context) => {
      const fields = Object.entries({ tenant, 'event-type': type, 'webhook-id': id, ...context })
      const body = { key: tenant, value, headers: fields.map(([name, text]) => ({ key: name, value: text })) }
      return this.#transport.call(
        'post',
        '/v1/topics/{topic}/records',
        { path: { topic }, body },
        { idempotencyKey },
      )
    })
    return { id, ...records[0]! }
  }

  /**
   * Creates a webhook, or changes the settings that you pass. `unset` returns settings to their defaults. Store the
   * `secret` of a new webhook, because `get` does not return it.
   */
  set(id: string, changes: Input<WebhookChanges>, ...extra: []): Promise<Webhook> {
    return this.#transport.request('patch /v1/webhooks/{id}', { path: { id }, extra, body: changes })
  }

  /** Like `set`, but the settings that you omit return to their defaults. The webhook keeps its signing secret. */
  replace(id: string, webhook: Input<NewWebhook>, ...extra: []): Promise<Webhook> {
    return this.#transport.request('put /v1/webhooks/{id}', { path: { id }, extra, body: webhook })
  }

  /** Returns a webhook with its delivery state. */
  get(id: string, ...extra: []): Promise<Webhook> {
    return this.#transport.request('get /v1/webhooks/{id}', { path: { id }, extra })
  }

  /** Yields the webhooks that you may describe. */
  list(filter: ListFilter<'/v1/webhooks'> = {}): AsyncGenerator<Webhook> {
    return this.#transport.list('/v1/webhooks', 'webhooks', { query: filter })
  }

  async delete(id: string, ...extra: []): Promise<void> {
    await this.#transport.request('delete /v1/webhooks/{id}', { path: { id }, extra })
  }

  /** Stops a webhook's deliveries until you resume it. */
  pause(id: string, ...extra: []): Promise<Webhook> {
    return this.#transport.request('post /v1/webhooks/{id}/pause', { path: { id }, extra })
  }

  resume(id: string, ...extra: []): Promise<Webhook> {
    return this.#transport.request('post /v1/webhooks/{id}/resume', { path: { id }, extra })
  }

  /** Sends a test event at most once, and returns the receiver's response. */
  test(id: string, event: Input<WebhookTestRequest> = {}, ...extra: []): Promise<WebhookTestResult> {
    const policy = { resend: 'never', waitMs: TEST_WAIT_MS } as const
    return this.#transport.request(
      'post /v1/webhooks/{id}/test',
      { path: { id }, extra, body: event },
      policy,
    )
  }

  /** Yields the delivery attempts of a webhook. */
  attempts(
    id: string,
    filter: ListFilter<'/v1/webhooks/{id}/attempts'> = {},
  ): AsyncGenerator<WebhookAttempt> {
    return this.#transport.list('/v1/webhooks/{id}/attempts', 'attempts', { path: { id }, query: filter })
  }

  /** Delivers the selected records to a webhook again. */
  replay(id: string, selection: Input<WebhookReplay>, ...extra: []): Promise<WebhookReplayResult> {
    return this.#transport.request('post /v1/webhooks/{id}/replay', { path: { id }, extra, body: selection })
  }

  /** Yields the delivery attempts of all webhooks of a tenant, newest first. */
  tenantAttempts(
    tenant: Key,
    filter: ListFilter<'/v1/tenants/{tenant}/attempts'> = {},
  ): AsyncGenerator<WebhookAttempt> {
    return this.#transport.list('/v1/tenants/{tenant}/attempts', 'attempts', {
      path: { tenant },
      query: filter,
    })
  }

  /** Creates a short-lived link to a tenant's portal. Give its `url` only to a signed-in user of that tenant. */
  createPortalLink(tenant: Key, options: Input<NewPortalLink> = {}): Promise<CreatedPortalLink> {
    const input = { path: { tenant }, body: options }
    return this.#transport.request('post /v1/tenants/{tenant}/portal-links', input, { resend: 'as-is' })
  }

  /** Revokes the portal link with this ID, or without an ID all links of the tenant. */
  async revokePortalLinks(tenant: Key, ...rest: [id?: string]): Promise<void> {
    const [id = '', ...extra] = rest
    await (rest.length === 0
      ? this.#transport.request('delete /v1/tenants/{tenant}/portal-links', { path: { tenant }, extra })
      : this.#transport.request('delete /v1/tenants/{tenant}/portal-links/{link}', {
          path: { tenant, link: id },
          extra,
        }))
  }
}

/** Validates an event, serializes its payload as `value`, and derives its ID and its Idempotency-Key header. */
export function encodeEvent(event: WebhookEvent, extra: readonly unknown[]) {
  rejectExtraOptions(extra)
  const { type, topic = 'webhook-events', idempotencyKey: key = event.id } = event
  const tenant = keyText(event.tenant)
  const id = keyText(event.id) ?? `msg_${sha256Hex(`${tenant}\n${key ?? uniqueId()}`).slice(0, 32)}`
  if (typeof tenant !== 'string' || !TENANT.test(tenant))
    throw new InvalidRequestError(
      `the tenant '${tenant}' is invalid: use up to 200 letters, digits, '.', '_' and '-', and do not start with '.'`,
    )
  if (typeof type !== 'string' || type === '')
    throw new InvalidRequestError('the event type must be a non-empty string')
  if (typeof id !== 'string' || !EVENT_ID.test(id))
    throw new InvalidRequestError(
      `the event ID '${id}' is invalid: use 1 to 255 printable ASCII characters, without spaces or dots`,
    )
  const idempotencyKey = scopedKey('event', tenant, key)
  return { topic, tenant, type, id, value: toEventPayload(event.payload), idempotencyKey }
}
