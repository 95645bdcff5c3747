import type { OutboundRequest } from '../../../base/http-sender.ts'
import { LOGGED_RESPONSE_BYTES_MAX, WEBHOOK_DEFAULTS } from '../definition.ts'
import { buildWebhookRequest } from '../message/build-request.ts'
import type { WebhookMessage } from '../message/webhook-message.ts'
import type { Webhook } from '../state/commands.ts'

/** Builds the signed HTTP requests of one webhook. */
export class WebhookSigner {
  /**
   * The unexpired signing secrets. The array is reused until they change, because parsed keys are cached by
   * its identity.
   */
  #secrets: readonly string[] = []

  /** Builds the HTTP request that delivers a message, signed with the secrets that are valid at `nowMs`. */
  buildRequest(
    { id, definition, secrets }: Webhook,
    message: WebhookMessage,
    nowMs: number,
  ): OutboundRequest {
    const { url, timeout_ms: timeoutMs = WEBHOOK_DEFAULTS.timeoutMs, tls } = definition
    const valid = secrets.filter(({ untilMs }) => untilMs === null || untilMs > nowMs)
    const isUnchanged =
      valid.length === this.#secrets.length &&
      valid.every(({ secret }, index) => secret === this.#secrets[index])
    if (!isUnchanged) this.#secrets = valid.map(({ secret }) => secret)
    return {
      method: 'POST',
      url,
      ...buildWebhookRequest(definition, this.#secrets, message, nowMs, id),
      timeoutMs,
      responseBytesMax: LOGGED_RESPONSE_BYTES_MAX,
      ...(tls === undefined ? {} : { identity: tls }),
    }
  }
}
