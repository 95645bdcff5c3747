/**
 * The request formats of a webhook. All except `raw` have the Standard Webhooks headers. `svix`, `github` and
 * `stripe` add those providers' signature headers. The `cloudevents_*` modes follow the CloudEvents 1.0 HTTP
 * binding.
 */
export const WEBHOOK_MODES = [
  'standard',
  'svix',
  'github',
  'stripe',
  'cloudevents_binary',
  'cloudevents_structured',
  'raw',
] as const

/** The modes that a portal link can give to new endpoints. */
export const PORTAL_MODES = ['standard', 'svix'] as const

export type WebhookMode = (typeof WEBHOOK_MODES)[number]

/**
 * The forms of a request body. `as_is` is the record value, and `envelope` is a JSON object around it. `json`
 * is the value if that is JSON and the envelope otherwise: the Svix, Standard Webhooks and Stripe libraries
 * parse the body when they verify it.
 */
export const WEBHOOK_BODY_FORMATS = ['json', 'as_is', 'envelope'] as const

/** The settings that determine the format of a webhook's requests. */
export interface MessageSettings {
  /** The request format and signature scheme. Default: `standard`. */
  readonly mode?: WebhookMode
  /** The body format. Default: `json`, or `as_is` in mode `raw`. */
  readonly body?: (typeof WEBHOOK_BODY_FORMATS)[number]
  /** Custom HTTP headers to add to every request. */
  readonly headers?: Readonly<Record<string, string>>
}

const CUSTOM_HEADERS_MAX = 50
const CUSTOM_HEADER_BYTES_MAX = 8_192
const HEADER_NAME = /^[a-z][a-z0-9_.-]{0,99}$/i
const HEADER_VALUE = /^[\x21-\x7e](?:[\t\x20-\x7e]*[\x21-\x7e])?$/

/**
 * Matches headers that users cannot set, because they control the HTTP transport or the broker sets them in
 * some mode.
 */
const RESERVED_HEADER =
  /^(?:host|content-length|content-encoding|transfer-encoding|connection|keep-alive|upgrade|expect|te|trailer|proxy-.*|webhook-.*|svix-(?:id|timestamp|signature)|ce-.*|x-hub-signature.*|x-github-.*|stripe-signature)$/i

/** Returns an error message if a webhook's body format or custom headers are invalid, and otherwise null. */
export function validateMessageSettings({ mode, body, headers = {} }: MessageSettings): string | null {
  const isCloudEvent = mode === 'cloudevents_binary' || mode === 'cloudevents_structured'
  if (isCloudEvent && body === 'envelope')
    return `in a webhook, the envelope body cannot be used with mode ${mode}, because a CloudEvent has its own envelope`
  const names = Object.keys(headers)
  if (names.length > CUSTOM_HEADERS_MAX)
    return `a webhook can have at most ${CUSTOM_HEADERS_MAX} custom headers`
  const seen = new Set<string>()
  let byteCount = 0
  for (const name of names) {
    const value = headers[name]!
    const lower = name.toLowerCase()
    if (!HEADER_NAME.test(name)) return `invalid HTTP header name '${name}'`
    if (RESERVED_HEADER.test(name)) return `header ${name} is reserved and cannot be a custom webhook header`
    if (isCloudEvent && lower === 'content-type')
      return `webhook header ${name} cannot be overridden in mode ${mode}, because it identifies the CloudEvents format`
    if (seen.has(lower))
      return `webhook header ${name} is set more than once (header names are case-insensitive)`
    if (!HEADER_VALUE.test(value))
      return `the value of webhook header ${name} must be printable ASCII with no leading or trailing whitespace`
    seen.add(lower)
    byteCount += name.length + value.length
  }
  if (byteCount > CUSTOM_HEADER_BYTES_MAX)
    return `custom webhook headers must not exceed ${CUSTOM_HEADER_BYTES_MAX} bytes in total`
  return null
}
