import type { OutboundRequest } from '../../../base/http-sender.ts'
import { contentBytes, headerText } from '../../../protocol/record-fields.ts'
import { LOGGED_RESPONSE_BYTES_MAX, WEBHOOK_DEFAULTS } from '../definition.ts'
import { eventTypeHeaderOf, eventTypeOf } from '../filter/parsed-record.ts'
import type { Webhook } from '../state/commands.ts'
import {
  binaryCloudEvent,
  envelopeContent,
  jsonContent,
  rawContent,
  structuredCloudEvent,
  textContent,
} from './body-formats.ts'
import { HEADER_VALUE_BYTES_MAX, percentEncodeHeader } from './headers.ts'
import type { MessageSettings } from './settings.ts'
import { githubSignature, standardSignatures, stripeSignature } from './signatures.ts'
import type { WebhookContent, WebhookMessage } from './webhook-message.ts'

/** The total size of the record headers that a request can contain. Encoding makes them up to 9 times as large. */
const RECORD_HEADER_BYTES_MAX = 64 * 1024

/** The body of a request and its headers. Only the names of custom headers can have upper case. */
interface WebhookRequest {
  readonly headers: Record<string, string>
  readonly body: Buffer
}

/**
 * Builds the headers and body of one webhook delivery attempt. In addition to the headers of its mode
 * (`WEBHOOK_MODES`), the request has:
 *
 * - `webhook-id`, which is the same for every attempt, `webhook-timestamp`, the time of this attempt, and
 *   `webhook-signature`.
 * - `webhook-key`: the percent-encoded record key, if it is at most 1 KiB.
 * - `webhook-event-type`, if a record header specifies the type.
 * - `webhook-encoding`: `envelope` if a non-JSON value was wrapped, or `base64` if the value is binary and
 *   `body` is `as_is`.
 * - `webhook-tombstone: true` if the value is null, which usually means that the key was deleted. The body is
 *   then empty, or an envelope with null `data`.
 *
 * Mode `raw` sends the value unsigned and without these headers. All modes forward the record's W3C trace
 * context.
 *
 * GitHub's header holds only one signature, which uses the newest secret. A receiver that does not have that
 * secret yet rejects the record, and the record is retried.
 *
 * @param secrets the signing secrets, newest first. Do not mutate the array, because parsed keys are cached
 * by its identity.
 * @param webhookId the webhook's name, which Ed25519 v2a signatures cover
 */
export function buildWebhookRequest(
  settings: MessageSettings,
  secrets: readonly string[],
  message: WebhookMessage,
  atMs: number,
  webhookId: string | null = null,
): WebhookRequest {
  const { mode = 'standard' } = settings
  const { headers: contentHeaders, body } = contentOf(settings, withBoundedHeaders(message))
  const headers: Record<string, string> = { 'user-agent': 'Millrace', ...contentHeaders }
  // A custom header keeps its case, because some receivers compare names exactly.
  for (const name in settings.headers) delete headers[name.toLowerCase()]
  Object.assign(headers, settings.headers)
  forwardTraceContext(message, headers)
  if (mode === 'raw') return { headers, body }
  const { id } = message
  const atSeconds = Math.floor(atMs / 1000)
  headers['webhook-id'] = id
  headers['webhook-timestamp'] = String(atSeconds)
  const signatures = standardSignatures(secrets, { id, atSeconds, body, webhookId })
  if (signatures !== '') headers['webhook-signature'] = signatures
  addMetadataHeaders(message, headers)
  if (mode === 'svix') {
    headers['svix-id'] = id
    headers['svix-timestamp'] = String(atSeconds)
    if (signatures !== '') headers['svix-signature'] = signatures
  } else if (mode === 'github') {
    headers['x-github-delivery'] = id
    headers['x-github-event'] =
      encodeHeaderIfShort(eventTypeOf(message.headers, message.value)) ?? message.topic
    const [newest] = sharedSecrets(secrets)
    if (newest !== undefined) headers['x-hub-signature-256'] = githubSignature(newest, body)
  } else if (mode === 'stripe') {
    const shared = sharedSecrets(secrets)
    if (shared.length > 0) headers['stripe-signature'] = stripeSignature(shared, atSeconds, body)
  }
  return { headers, body }
}

/** Returns the symmetric secrets, which the receiver also has. Ed25519 private keys are excluded. */
function sharedSecrets(secrets: readonly string[]): readonly string[] {
  return secrets.filter((secret) => !secret.startsWith('whsk_'))
}

/** Drops the record headers that do not fit in `RECORD_HEADER_BYTES_MAX`. */
function withBoundedHeaders(message: WebhookMessage): WebhookMessage {
  let bytesLeft = RECORD_HEADER_BYTES_MAX
  if (contentBytes({ headers: message.headers }) <= bytesLeft) return message
  const headers = message.headers.filter((header) => {
    const bytes = contentBytes({ headers: [header] })
    if (bytes > bytesLeft) return false
    bytesLeft -= bytes
    return true
  })
  return { ...message, headers }
}

function contentOf(settings: MessageSettings, message: WebhookMessage): WebhookContent {
  const { mode, body = mode === 'raw' ? 'as_is' : 'json' } = settings
  if (mode === 'cloudevents_binary') return binaryCloudEvent(message, body === 'json')
  if (mode === 'cloudevents_structured') return structuredCloudEvent(message)
  if (body === 'envelope') return envelopeContent(message)
  if (body === 'json') return jsonContent(message)
  return mode === 'raw' ? rawContent(message) : textContent(message)
}

/** Matches a valid `traceparent` header (W3C Trace Context, 3.2). Versions after 00 may append fields. */
const TRACEPARENT =
  /^(?!ff|00.{53}.)[\da-f]{2}-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}(?:-[\x21-\x7e]{1,200})?$/
const TRACESTATE = /^[\x21-\x7e][\t\x20-\x7e]{0,1023}$/

/** Copies a valid `traceparent` record header, and with it `tracestate`, to the request. */
function forwardTraceContext(
  { headers: recordHeaders }: WebhookMessage,
  headers: Record<string, string>,
): void {
  const parent = headerText(recordHeaders, 'traceparent')
  if (parent === null || !TRACEPARENT.test(parent)) return
  headers['traceparent'] = parent
  const state = headerText(recordHeaders, 'tracestate')?.trim()
  if (state !== undefined && TRACESTATE.test(state)) headers['tracestate'] = state
}

/** Adds HTTP headers for the record's key, event type and tombstone flag. */
function addMetadataHeaders(
  { key, value, headers: recordHeaders }: WebhookMessage,
  headers: Record<string, string>,
): void {
  const encodedKey = encodeHeaderIfShort(key)
  if (encodedKey !== null) headers['webhook-key'] = encodedKey
  const type = encodeHeaderIfShort(eventTypeHeaderOf(recordHeaders))
  if (type !== null) headers['webhook-event-type'] = type
  if (value === null) headers['webhook-tombstone'] = 'true'
}

/** Percent-encodes an HTTP header value. Returns null if the value is null, empty or too long. */
function encodeHeaderIfShort(value: string | Buffer | null): string | null {
  if (value === null || value.length === 0 || value.length > HEADER_VALUE_BYTES_MAX) return null
  const text = percentEncodeHeader(value)
  return text.length > HEADER_VALUE_BYTES_MAX ? null : text
}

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
      isForTenant: definition.tenant !== undefined,
      ...(tls === undefined ? {} : { identity: tls }),
    }
  }
}
