import type { HttpSender } from '../../base/http-sender.ts'
import { type LimitDefinition, windowMsOf } from '../../base/rate/definition.ts'
import type { Definition } from './definition.ts'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
const TIMEOUT_MS = 10_000
/** The origin of events where a webhook does not say one by a header of that name. */
const ORIGIN = 'millrace'
/** The shortest windows of the calendar. */
const CALENDAR_MS: Readonly<Record<string, number>> = {
  day: DAY_MS,
  week: 7 * DAY_MS,
  month: 28 * DAY_MS,
  year: 365 * DAY_MS,
}

/**
 * Asks a receiver whether it wants events, as section 4 of the CloudEvents webhook specification has it. Resolves to the definition by which it does:
 * with the origin that each delivery has to name then, and no more requests than it allows. A text: it does not want them.
 */
export async function shakeHands(definition: Definition, sender: HttpSender): Promise<Definition | string> {
  const { url, headers = {}, rate_limit: rate, tls } = definition
  const named = Object.keys(headers).find((name) => name.toLowerCase() === 'origin')
  const origin = named === undefined ? ORIGIN : headers[named]!
  const perMinute = rate === undefined ? Number.POSITIVE_INFINITY : perMinuteOf(rate)
  const answer = await sender.send({
    method: 'OPTIONS',
    url,
    headers: {
      ...headers,
      'webhook-request-origin': origin,
      ...(rate === undefined ? {} : { 'webhook-request-rate': String(Math.max(1, Math.floor(perMinute))) }),
    },
    body: null,
    timeoutMs: TIMEOUT_MS,
    answerBytesMax: 0,
    ...(tls === undefined ? {} : { identity: tls }),
  })
  if ('fault' in answer)
    return `the CloudEvents handshake (OPTIONS request) to the webhook URL failed: ${answer.fault}`
  const allowed = answer.headers['webhook-allowed-origin']?.trim()
  if (answer.status >= 300 || (allowed !== '*' && allowed?.toLowerCase() !== origin.toLowerCase()))
    return `the webhook receiver does not accept events from origin ${origin}: it responded to the OPTIONS handshake with status ${answer.status} and ${
      allowed === undefined ? 'no WebHook-Allowed-Origin header' : `WebHook-Allowed-Origin: ${allowed}`
    }`
  const most = /^\d{1,9}$/.exec(answer.headers['webhook-allowed-rate']?.trim() ?? '')?.[0]
  const isLower = most !== undefined && Number(most) > 0 && Number(most) < perMinute
  return {
    ...definition,
    headers: named === undefined ? { ...headers, origin } : headers,
    // Evenly, so that no minute has more, wherever it begins.
    ...(isLower ? { rate_limit: { algorithm: 'gcra', limit: Number(most), window: '1m' } } : {}),
  }
}

/** The requests in a minute that a limit comes to. */
function perMinuteOf(rate: LimitDefinition): number {
  const windowMs = windowMsOf(rate) ?? CALENDAR_MS[rate.window ?? ''] ?? MINUTE_MS
  return (rate.limit * MINUTE_MS) / windowMs
}
