import { binaryEvent, structuredEvent } from './cloud-event.ts'
import { eventTypeOf } from './event-type.ts'
import type { Content, Message } from './message.ts'
import { envelopeContent, jsonContent, textContent, valueContent } from './plain-content.ts'
import { encodedForHeader, HEADER_BYTES_MAX, headerText } from './record-text.ts'
import type { MessageSettings } from './settings.ts'
import { githubSignature, standardSignatures, stripeSignature } from './signatures.ts'

/** The body of a request and all its headers, whose names are lower case. */
interface WebhookRequest {
  readonly headers: Record<string, string>
  readonly body: Buffer
}

/**
 * The request that brings a record to a webhook, made anew for each attempt. Beside the headers of its mode (`MODES`) it has
 *
 * - `webhook-id`, which is the same on each attempt, `webhook-timestamp`, the time of this one, and `webhook-signature`, for each secret;
 * - `webhook-key`: the key of the record, percent-encoded, up to 1 KiB;
 * - `webhook-event-type`, where a header of the record says it: else it is in the body, if anywhere;
 * - `webhook-encoding`: `envelope` if the value is not JSON and was wrapped, or `base64` if it is not text and `body` is `as_is`;
 * - `webhook-tombstone: true`, where the record has no value, which in most topics means that its key was deleted: the body is empty, or
 *   an envelope with `data` null.
 *
 * All modes forward the record's W3C trace context. Mode `raw` has none of these: bytes go as they are, signed by nobody. GitHub's header has room for one signature only, so that it is by
 * the first secret, which is to be the newest: a receiver that does not know it yet refuses the
 * record, and is sent it again.
 *
 * @param secrets a list that never changes: its keys are remembered with it
 * @param webhookId the id of the webhook, which signatures by ed25519 (v2a) hold
 */
export function requestOf(
  settings: MessageSettings,
  secrets: readonly string[],
  message: Message,
  atMs: number,
  webhookId: string | null = null,
): WebhookRequest {
  const { mode = 'standard' } = settings
  const { headers: described, body } = contentOf(settings, message)
  const headers: Record<string, string> = { 'user-agent': 'Millrace', ...described }
  if (settings.headers !== undefined)
    for (const name of Object.keys(settings.headers)) headers[name.toLowerCase()] = settings.headers[name]!
  forwardTraceContext(message, headers)
  if (mode === 'raw') return { headers, body }
  const { id } = message
  const atSeconds = Math.floor(atMs / 1000)
  headers['webhook-id'] = id
  headers['webhook-timestamp'] = String(atSeconds)
  const signatures = standardSignatures(secrets, { id, atSeconds, body, webhookId })
  if (signatures !== '') headers['webhook-signature'] = signatures
  describe(message, headers)
  if (mode === 'github') {
    headers['x-github-delivery'] = id
    headers['x-github-event'] = shortHeader(eventTypeOf(message.headers, message.value)) ?? message.topic
    const [newest] = sharedSecrets(secrets)
    if (newest !== undefined) headers['x-hub-signature-256'] = githubSignature(newest, body)
  } else if (mode === 'stripe') {
    const shared = sharedSecrets(secrets)
    if (shared.length > 0) headers['stripe-signature'] = stripeSignature(shared, atSeconds, body)
  }
  return { headers, body }
}

/** The secrets that receivers have too: an ed25519 key is for the sender alone. */
function sharedSecrets(secrets: readonly string[]): readonly string[] {
  return secrets.filter((secret) => !secret.startsWith('whsk_'))
}

function contentOf(settings: MessageSettings, message: Message): Content {
  const { mode, body = mode === 'raw' ? 'as_is' : 'json' } = settings
  if (mode === 'cloudevents_binary') return binaryEvent(message, body === 'json')
  if (mode === 'cloudevents_structured') return structuredEvent(message)
  if (body === 'envelope') return envelopeContent(message)
  if (body === 'json') return jsonContent(message)
  return mode === 'raw' ? valueContent(message) : textContent(message)
}

/** W3C Trace Context, 3.2. Versions after 00 may append fields. */
const TRACEPARENT =
  /^(?!ff|00.{53}.)[\da-f]{2}-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}(?:-[\x21-\x7e]{1,200})?$/
const TRACESTATE = /^[\x21-\x7e][\t\x20-\x7e]{0,1023}$/

/** Copies a valid `traceparent` record header, and with it `tracestate`, to the request. */
function forwardTraceContext({ headers: own }: Message, headers: Record<string, string>): void {
  const parent = headerText(own, 'traceparent')
  if (parent === null || !TRACEPARENT.test(parent)) return
  headers['traceparent'] = parent
  const state = headerText(own, 'tracestate')?.trim()
  if (state !== undefined && TRACESTATE.test(state)) headers['tracestate'] = state
}

/** Adds what the body does not say of a record. */
function describe({ key, value, headers: own }: Message, headers: Record<string, string>): void {
  const shownKey = shortHeader(key)
  if (shownKey !== null) headers['webhook-key'] = shownKey
  const type = shortHeader(headerText(own, 'event-type') || headerText(own, 'ce_type'))
  if (type !== null) headers['webhook-event-type'] = type
  if (value === null) headers['webhook-tombstone'] = 'true'
}

/** A text or bytes as a header; null: there are none, or too many. */
function shortHeader(value: string | Buffer | null): string | null {
  if (value === null || value.length === 0 || value.length > HEADER_BYTES_MAX) return null
  const text = encodedForHeader(value)
  return text.length > HEADER_BYTES_MAX ? null : text
}
