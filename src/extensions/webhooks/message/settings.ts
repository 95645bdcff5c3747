/**
 * The forms in which a record is delivered. All but `raw` have the headers of Standard Webhooks; `github` and `stripe` have those that
 * receivers of GitHub's and Stripe's webhooks check beside them, and the last but one are CloudEvents 1.0 over HTTP.
 */
export const MODES = [
  'standard',
  'github',
  'stripe',
  'cloudevents_binary',
  'cloudevents_structured',
  'raw',
] as const

export type Mode = (typeof MODES)[number]

/**
 * The forms of a request body. `as_is` is the record value, and `envelope` is a JSON object around it. `json` is the value if that is
 * JSON and the envelope otherwise: the Svix, Standard Webhooks and Stripe libraries parse the body when they verify it.
 */
export const BODIES = ['json', 'as_is', 'envelope'] as const

/** The settings of a webhook that say what its requests look like, as clients give them. */
export interface MessageSettings {
  /** `standard` if not said. */
  readonly mode?: Mode
  /** Default: `json`, or `as_is` in mode `raw`. */
  readonly body?: (typeof BODIES)[number]
  /** Further headers of each request. */
  readonly headers?: Readonly<Record<string, string>>
}

const CUSTOM_HEADERS_MAX = 50
const CUSTOM_BYTES_MAX = 8_192
const NAME = /^[a-z][a-z0-9_.-]{0,99}$/i
const VALUE = /^[\x21-\x7e](?:[\t\x20-\x7e]*[\x21-\x7e])?$/

/** The headers that say how the request is sent, and those that are ours in some mode. */
const TAKEN =
  /^(?:host|content-length|content-encoding|transfer-encoding|connection|keep-alive|upgrade|expect|te|trailer|proxy-.*|webhook-.*|ce-.*|x-hub-signature.*|x-github-.*|stripe-signature)$/i

/** Tells, in words for whoever gave them, why no request could be made by these settings; null: they are good. */
export function settingsProblem({ mode, body, headers = {} }: MessageSettings): string | null {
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
    if (!NAME.test(name)) return `invalid HTTP header name '${name}'`
    if (TAKEN.test(name)) return `header ${name} is reserved and cannot be a custom webhook header`
    if (isCloudEvent && lower === 'content-type')
      return `webhook header ${name} cannot be overridden in mode ${mode}, because it identifies the CloudEvents format`
    if (seen.has(lower))
      return `webhook header ${name} is set more than once (header names are case-insensitive)`
    if (!VALUE.test(value))
      return `the value of webhook header ${name} must be printable ASCII with no leading or trailing whitespace`
    seen.add(lower)
    byteCount += name.length + value.length
  }
  if (byteCount > CUSTOM_BYTES_MAX)
    return `custom webhook headers must not exceed ${CUSTOM_BYTES_MAX} bytes in total`
  return null
}
