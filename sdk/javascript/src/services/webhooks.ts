import type {
  NewWebhook,
  Webhook,
  WebhookAttempt,
  WebhookReplay,
  WebhookReplayResult,
  WebhookTestRequest,
  WebhookTestResult,
} from '../generated/paths.ts'
import type { RequestInput } from '../http-client.ts'
import type { ListFilter, Transport } from '../transport/transport.ts'

/** The longest time for which a broker waits for the receiver of a test event. */
const TEST_WAIT_MS = 20_000

/** Manages webhooks. Calls for an unknown webhook throw `NotFoundError`. */
export class Webhooks {
  readonly #transport: Transport

  constructor(transport: Transport) {
    this.#transport = transport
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
}
