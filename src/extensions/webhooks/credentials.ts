import { tryOrNull } from '../../base/errors.ts'
import type { HttpSender, OutboundResponse } from '../../base/http-sender.ts'
import { loginOf } from '../../base/url-login.ts'
import type { WebhookDefinition } from './definition.ts'

/**
 * The placeholder that replaces a credential in responses. Sending it in an update keeps the stored value.
 */
export const REDACTED = '[redacted]'

/** The custom headers whose values are not credentials. Any other header might hold one. */
const PUBLIC_HEADER = /^(?:accept|content-type|origin|user-agent)$/i
const TLS_KEY = 'tls.key'
const URL_PATH = 'URL path'
const URL_LOGIN = 'URL login'
/**
 * Credentials shorter than this are not redacted from a receiver's response, because they also occur in
 * ordinary text.
 */
const ECHO_LENGTH_MIN = 6
/** Matches the path segments that are redacted on their own. Shorter ones tend to be words, like `services`. */
const PATH_TOKEN = /[^/]{12,}/g

/**
 * Applies `map` to each credential in a definition: header values, the URL's login, path and query values, and the
 * TLS key. Encryption and redaction both use this function, so a new field with a credential needs to be added only
 * here. `field` is a stable name for the value, and is part of its encryption context. Returns the same object if
 * no value changes.
 */
export function mapCredentials(
  definition: WebhookDefinition,
  map: (value: string, field: string) => string,
): WebhookDefinition {
  let isChanged = false
  const mapped = (value: string, field: string): string => {
    const result = map(value, field)
    isChanged ||= result !== value
    return result
  }
  const { url, headers, tls } = definition
  const mapHeader = ([name, value]: [string, string]): [string, string] => [
    name,
    PUBLIC_HEADER.test(name) ? value : mapped(value, `header ${name.toLowerCase()}`),
  ]
  const result = {
    ...definition,
    url: mapQuery(mapPath(mapLogin(url, mapped), mapped), mapped),
    ...(headers && { headers: Object.fromEntries(Object.entries(headers).map(mapHeader)) }),
    ...(tls?.key !== undefined && { tls: { ...tls, key: mapped(tls.key, TLS_KEY) } }),
  }
  return isChanged ? result : definition
}

/**
 * Applies `map` to a URL's `user:password` as one value, because the user can be a token too. It finds the same text
 * as the WHATWG URL parser, which ignores tabs and line breaks.
 */
export function mapLogin(url: string, map: (value: string, field: string) => string): string {
  const [, scheme, login = '', rest] = /^([^:]*:[/\\\t\n\r]*)(?![\t\n\r])([^/\\?#]*)(@.*)$/s.exec(url) ?? []
  return /^:?[\t\n\r]*$/.test(login) ? url : scheme + map(login, URL_LOGIN) + rest
}

/**
 * Applies `map` to a URL's path, in which Slack and Discord put their token. Like the WHATWG URL parser, accepts
 * backslashes and any number of slashes after the scheme.
 */
function mapPath(url: string, map: (value: string, field: string) => string): string {
  const [, origin, path, query] = /^([^:]*:[/\\\t\n\r]*[^/\\?]*[/\\]?)([^?]*)(.*)$/s.exec(url) ?? []
  return path ? origin + map(path, URL_PATH) + query : url
}

/**
 * Applies `map` to each query value of a URL. A parameter without `=` is treated as a value without a name.
 */
function mapQuery(url: string, map: (value: string, field: string) => string): string {
  const start = url.indexOf('?') + 1
  if (start === 0) return url
  const counts = new Map<string, number>()
  const parameters = url
    .slice(start)
    .split('&')
    .map((parameter) => {
      // Trailing `=` is base64 padding or an empty value, so the text before it may be a credential.
      const name = /^[^=]*=(?=[^=])/.exec(parameter)?.[0] ?? ''
      const count = (counts.get(name) ?? 0) + 1
      counts.set(name, count)
      const field = `URL parameter ${name.slice(0, -1) || 'without a name'}${count > 1 ? ` (${count})` : ''}`
      return parameter === '' ? '' : name + map(parameter.slice(name.length), field)
    })
  return url.slice(0, start) + parameters.join('&')
}

/** Returns the credentials in a webhook definition, by field name. */
export function credentialsOf(definition: WebhookDefinition): ReadonlyMap<string, string> {
  const credentials = new Map<string, string>()
  mapCredentials(definition, (value, field) => {
    credentials.set(field, value)
    return value
  })
  return credentials
}

function isRedacted(value: string): boolean {
  return value === REDACTED || value === encodeURIComponent(REDACTED)
}

/** Returns whether a client's definition has the actual value of any credential. */
export function hasPlaintextCredential(definition: WebhookDefinition): boolean {
  return ![...credentialsOf(definition).values()].every(isRedacted)
}

/**
 * Returns the scheme, host and port to which a webhook sends its credentials, or null if the URL is invalid.
 */
export function webhookOrigin({ url }: WebhookDefinition): string | null {
  // Avoid `URL.canParse`: in Node.js 20 it rejects hosts with letters such as ü after a few thousand calls.
  return tryOrNull(() => new URL(url).origin)
}

/**
 * Replaces the placeholders in an update with the stored values, and restores an omitted TLS key. Returns an
 * error message if a value cannot be kept. A client that may edit a webhook but does not know its credentials
 * must not be able to send them to a server that it controls, so they are kept only for the same origin and
 * CA.
 *
 * @param decrypt returns the plaintext of a credential of `previous`, or null
 */
export function restoreRedactedCredentials(
  update: WebhookDefinition,
  previous: WebhookDefinition | null,
  decrypt: (stored: string, field: string) => string | null,
): WebhookDefinition | string {
  const { tls } = update
  const certificate = previous?.tls?.certificate
  const isKeyOmitted = certificate !== undefined && tls?.certificate === certificate && tls.key === undefined
  // The order of the fields matters, because definitions are compared as JSON text.
  const input = isKeyOmitted ? { ...update, tls: { certificate, key: REDACTED, ...tls } } : update
  const stored = previous === null ? new Map<string, string>() : credentialsOf(previous)
  const isSameOrigin = previous !== null && webhookOrigin(update) === webhookOrigin(previous)
  const isSameCa = tls?.ca === previous?.tls?.ca
  let error: string | null = null
  const restored = mapCredentials(input, (value, field) => {
    if (!isRedacted(value)) {
      if ((field === URL_PATH || field === URL_LOGIN) && value.includes(REDACTED))
        error ??= `cannot keep a part of the webhook's ${field}: send the whole ${field.replace('URL ', '')}`
      return value
    }
    const ciphertext = stored.get(field)
    const plaintext = ciphertext === undefined ? null : decrypt(ciphertext, field)
    const reject = (reason: string): string => {
      error ??= `cannot keep the webhook's ${field}, because ${reason}: send the actual value`
      return value
    }
    if (ciphertext === undefined) return reject('no value is stored')
    if (!isSameOrigin) return reject("the URL's scheme, host or port has changed")
    // A TLS handshake does not disclose the key.
    if (!isSameCa && field !== TLS_KEY) return reject('tls.ca has changed')
    return plaintext ?? reject('this broker does not have the secrets key that encrypted it')
  })
  return error ?? restored
}

/**
 * Wraps a sender so that credentials that a receiver echoes in a response body are redacted. Those bodies are
 * stored in the attempt log and in dead letters. `definitionOf` returns the webhook's current definition,
 * decrypted.
 * @param schedule Runs each redaction. A receiver can make one take several milliseconds. Default: at once.
 */
export function redactingSender(
  sender: HttpSender,
  definitionOf: () => WebhookDefinition,
  schedule = (redact: () => void) => redact(),
): Pick<HttpSender, 'send'> {
  let cachedFor: WebhookDefinition | null = null
  let cached: readonly string[] = []
  return {
    send(request, pending) {
      const definition = definitionOf()
      if (definition !== cachedFor) cached = echoesOf(definition)
      cachedFor = definition
      const echoes = cached
      if (echoes.length === 0) return sender.send(request, pending)
      // Reading further shows whether the size limit falls inside a credential.
      const responseBytesMax = request.responseBytesMax + Buffer.byteLength(echoes[0]!)
      return sender.send({ ...request, responseBytesMax }, pending).then((response) =>
        'error' in response || isShortAndClean(response.body, echoes, request.responseBytesMax)
          ? response
          : new Promise<OutboundResponse>((resolve) =>
              schedule(() =>
                resolve({
                  ...response,
                  body: redactEchoes(response.body, echoes, request.responseBytesMax),
                }),
              ),
            ),
      )
    },
  }
}

/** Detects the usual response, which needs neither redaction nor truncation. A character has up to 3 bytes. */
function isShortAndClean(body: string, echoes: readonly string[], bytesMax: number): boolean {
  return 3 * body.length <= bytesMax && !echoes.some((echo) => body.includes(echo))
}

/** Returns the encodings in which a receiver is likely to echo the credentials, longest first. */
function echoesOf(definition: WebhookDefinition): readonly string[] {
  const echoes = new Set<string>()
  // A fragment is not sent, so an echo of the path or query lacks it.
  for (const [field, value] of credentialsOf({ ...definition, url: definition.url.split('#')[0]! })) {
    if (field === TLS_KEY) continue
    const decoded = field.startsWith('URL') ? new URLSearchParams(`v=${value}`).get('v')! : value
    // The last word is the token of a value such as `Bearer TOKEN`.
    const tokens: string[] =
      field === URL_PATH ? (value.match(PATH_TOKEN) ?? []) : [value.slice(value.lastIndexOf(' ') + 1)]
    if (field === URL_LOGIN) tokens.push(...Object.values(loginOf(new URL(definition.url))!))
    for (const text of [value, decoded, ...tokens]) {
      const inJson = JSON.stringify(text).slice(1, -1)
      echoes.add(text).add(inJson).add(inJson.replaceAll('/', '\\/'))
    }
  }
  return [...echoes]
    .filter(({ length }) => length >= ECHO_LENGTH_MIN)
    .sort((a, b) => Buffer.byteLength(b) - Buffer.byteLength(a))
}

/**
 * Returns the first `bytesMax` bytes of a body, with every credential that starts there redacted. Only a
 * whole credential matches. If a prefix did, a client that can make the receiver quote its input could guess
 * one character at a time.
 */
function redactEchoes(body: string, echoes: readonly string[], bytesMax: number): string {
  const limit = Buffer.from(body).toString('utf8', 0, bytesMax).length
  // Search only the original text. A credential can be part of the placeholder, so repeated replacement would make
  // the text grow exponentially.
  const lengths = new Uint32Array(limit)
  for (const echo of echoes) {
    // In repetitive text, searching for a long string is much slower than comparing it at each position.
    const prefix = echo.slice(0, ECHO_LENGTH_MIN)
    for (let at = body.indexOf(prefix); at >= 0 && at < limit; at = body.indexOf(prefix, at + 1))
      if (lengths[at] === 0 && body.slice(at, at + echo.length) === echo) lengths[at] = echo.length
  }
  let text = ''
  let copiedEnd = 0
  for (const [at, length] of lengths.entries()) {
    if (length === 0) continue
    if (at >= copiedEnd) text += body.slice(copiedEnd, at) + REDACTED
    copiedEnd = Math.max(copiedEnd, at + length)
  }
  return text + body.slice(copiedEnd, limit)
}
