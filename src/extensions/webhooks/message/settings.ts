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
/** Matches a token (RFC 9110, 5.6.2), except the one that an object cannot have as a key. */
const HEADER_NAME = /^(?!__proto__$)[\w!#$%&'*+.^`|~-]{1,100}$/
const HEADER_VALUE = /^(?!\s)[\t\x20-\x7e\xa0-\ud7ff\ue000-\u{10ffff}]*(?<!\s)$/u

/** Matches headers that users cannot set, because they control the HTTP transport or describe the message. */
const RESERVED_HEADER =
  /^(?:host|content-length|content-encoding|transfer-encoding|connection|keep-alive|upgrade|expect|te|trailer|proxy-.*|(?:webhook|svix)-(?:id|timestamp|signature)|webhook-(?:key|event-type|encoding|tombstone|request-origin|request-rate))$/
/** Matches the further headers that belong to the format of a mode. */
const MODE_HEADER: Partial<Record<WebhookMode, RegExp>> = {
  github: /^x-(?:hub-signature|github-)/,
  stripe: /^stripe-signature$/,
  cloudevents_binary: /^ce-/,
  cloudevents_structured: /^ce-/,
}

/** Returns an error message if a webhook's body format or custom headers are invalid, and otherwise null. */
export function validateMessageSettings(settings: MessageSettings): string | null {
  const { mode = 'standard', body, headers = {} } = settings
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
    if (RESERVED_HEADER.test(lower) || MODE_HEADER[mode]?.test(lower))
      return `header ${name} is reserved and cannot be a custom webhook header`
    if (isCloudEvent && lower === 'content-type')
      return `webhook header ${name} cannot be overridden in mode ${mode}, because it identifies the CloudEvents format`
    if (seen.has(lower))
      return `webhook header ${name} is set more than once (header names are case-insensitive)`
    if (!HEADER_VALUE.test(value))
      return `the value of webhook header ${name} must have no control characters, and no leading or trailing whitespace`
    seen.add(lower)
    byteCount += name.length + Buffer.byteLength(value)
  }
  if (byteCount > CUSTOM_HEADER_BYTES_MAX)
    return `custom webhook headers must not exceed ${CUSTOM_HEADER_BYTES_MAX} bytes in total`
  return null
}
