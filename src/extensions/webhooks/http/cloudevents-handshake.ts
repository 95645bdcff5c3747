import type { HttpSender } from '../../../base/http-sender.ts'
import { type LimitDefinition, windowMsOf } from '../../../base/rate/limit-definition.ts'
import type { WebhookDefinition } from '../definition.ts'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
const TIMEOUT_MS = 10_000
/** The origin sent in the CloudEvents validation handshake if the webhook has no custom `Origin` header. */
const DEFAULT_ORIGIN = 'millrace'
/** The shortest duration of each calendar-based rate limit window. */
const CALENDAR_WINDOW_MS: Readonly<Record<string, number>> = {
  day: DAY_MS,
  week: 7 * DAY_MS,
  month: 28 * DAY_MS,
  year: 365 * DAY_MS,
}

/**
 * Checks that a receiver accepts events, as in section 4 of the CloudEvents webhook specification. Returns
 * the definition with the agreed `Origin` header and at most the receiver's allowed rate, or an error
 * message.
 */
export async function performCloudEventsHandshake(
  definition: WebhookDefinition,
  sender: HttpSender,
): Promise<WebhookDefinition | string> {
  const { url, headers = {}, rate_limit: rate, tls } = definition
  const originHeader = Object.keys(headers).find((name) => name.toLowerCase() === 'origin')
  const origin = originHeader === undefined ? DEFAULT_ORIGIN : headers[originHeader]!
  const perMinute = rate === undefined ? Number.POSITIVE_INFINITY : requestsPerMinute(rate)
  const response = await sender.send({
    method: 'OPTIONS',
    url,
    isForTenant: definition.tenant !== undefined,
    headers: {
      ...headers,
      'webhook-request-origin': origin,
      ...(rate === undefined ? {} : { 'webhook-request-rate': String(Math.max(1, Math.floor(perMinute))) }),
    },
    body: null,
    timeoutMs: TIMEOUT_MS,
    responseBytesMax: 0,
    ...(tls === undefined ? {} : { identity: tls }),
  })
  if ('error' in response)
    return `the CloudEvents handshake (OPTIONS request) to the webhook URL failed: ${response.error}`
  const allowed = response.headers['webhook-allowed-origin']?.trim()
  if (response.status >= 300 || (allowed !== '*' && allowed?.toLowerCase() !== origin.toLowerCase()))
    return `the webhook receiver does not accept events from origin ${origin}: it responded to the OPTIONS handshake with status ${response.status} and ${
      allowed === undefined ? 'no WebHook-Allowed-Origin header' : `WebHook-Allowed-Origin: ${allowed}`
    }`
  const allowedRate = /^\d{1,9}$/.exec(response.headers['webhook-allowed-rate']?.trim() ?? '')?.[0]
  const isLower = allowedRate !== undefined && Number(allowedRate) > 0 && Number(allowedRate) < perMinute
  return {
    ...definition,
    headers: originHeader === undefined ? { ...headers, origin } : headers,
    // GCRA spaces requests evenly, so no sliding minute exceeds the allowed rate.
    ...(isLower ? { rate_limit: { algorithm: 'gcra', limit: Number(allowedRate), window: '1m' } } : {}),
  }
}

/** Converts a rate limit to requests per minute. */
function requestsPerMinute(rate: LimitDefinition): number {
  const windowMs = windowMsOf(rate) ?? CALENDAR_WINDOW_MS[rate.window ?? ''] ?? MINUTE_MS
  return (rate.limit * MINUTE_MS) / windowMs
}
