import {
  AuthenticationError,
  ConflictError,
  InvalidRequestError,
  MillraceError,
  NotFoundError,
  PayloadTooLargeError,
  PermissionDeniedError,
  QueueNotFoundError,
  QuotaExceededError,
} from '../errors.ts'
import type { Problem } from '../generated/paths.ts'
import { parseJson, stringifyJson } from '../json.ts'
import { sha256Hex } from './node-runtime.ts'
import { type Key, keyText } from './options.ts'

export const BODY_BYTES_MAX = 1024 * 1024
/** No broker accepts a larger payload or result. Each enforces its own `service.value.bytes.max`. */
export const JOB_VALUE_BYTES_MAX = 64 * 1024 * 1024
const EVENT_PAYLOAD_BYTES_MAX = 256 * 1024

/** Returns the path and query of a request. Omits undefined query parameters. */
export function formatTarget(template: string, path: object = {}, query?: object): string {
  let pathname = template
  for (const [name, value] of Object.entries(path)) {
    // Dot segments would select another route even if escaped. Lone surrogates cannot be escaped.
    if (typeof value === 'string' ? /^\.{0,2}$|\p{Surrogate}/u.test(value) : !Number.isSafeInteger(value))
      throw new InvalidRequestError(`the ${name} '${value}' cannot be part of a URL: use another name`)
    pathname = pathname.replace(`{${name}}`, encodeURIComponent(value))
  }
  if (query === undefined) return pathname
  const parameters = Object.entries(query).filter(([, value]) => value !== undefined)
  return parameters.length === 0 ? pathname : `${pathname}?${new URLSearchParams(parameters)}`
}

/**
 * Serializes `value`, which errors call `subject`. Its last word starts their paths. `undefined` becomes `null`.
 * @throws InvalidRequestError if JSON cannot represent the value
 */
export function toJson(subject: string, value: unknown, isReadBack = true): string {
  try {
    return stringifyJson(value ?? null, subject.slice(subject.lastIndexOf(' ') + 1), isReadBack)
  } catch (cause) {
    throw new InvalidRequestError(`${subject} cannot be serialized as JSON: ${cause}`, { cause })
  }
}

/** Returns `json`, or throws a `PayloadTooLargeError` if it exceeds `bytesMax`. */
export function withinSize(subject: string, json: string, bytesMax: number): string {
  // A UTF-16 code unit takes at most three bytes in UTF-8.
  if (json.length * 3 <= bytesMax) return json
  const bytes = Buffer.byteLength(json)
  if (bytes <= bytesMax) return json
  throw new PayloadTooLargeError(
    `${subject} is too large: it has ${bytes} bytes as JSON, and the maximum is ${bytesMax}`,
  )
}

/** Serializes a job's payload or result, and checks its size. */
export function toJobValue(subject: string, value: unknown): string {
  return withinSize(subject, toJson(subject, value), JOB_VALUE_BYTES_MAX)
}

/** Serializes a webhook event's payload, and checks its size. */
export function toEventPayload(payload: unknown): string {
  return withinSize('the payload', toJson('the payload', payload, false), EVENT_PAYLOAD_BYTES_MAX)
}

/** Returns the Idempotency-Key header for a caller's key, which is unique only within `scope`. */
export function scopedKey(kind: string, scope: string, key: Key | undefined): string | undefined {
  if (key === undefined) return undefined
  if (typeof keyText(key) !== 'string' || key === '')
    throw new InvalidRequestError('the idempotency key must be a non-empty string or an integer')
  return `${kind}:${sha256Hex(`${scope}\n${key}`)}`
}

/** Parses a response body. Returns null unless it is a JSON object. */
export function parseObject(text: string): object | null {
  try {
    const value = parseJson(text)
    return typeof value === 'object' ? value : null
  } catch {
    return null
  }
}

const ERROR_BY_STATUS: Readonly<Record<number, typeof MillraceError>> = {
  400: InvalidRequestError,
  401: AuthenticationError,
  403: PermissionDeniedError,
  404: NotFoundError,
  409: ConflictError,
  412: ConflictError,
  413: PayloadTooLargeError,
  414: InvalidRequestError,
  422: InvalidRequestError,
  429: QuotaExceededError,
  431: InvalidRequestError,
}

/** The problem type of a response that does not come from a broker, such as the error page of a proxy. */
export const FOREIGN_TYPE = 'about:blank'

/** Returns the typed error for an RFC 9457 problem. */
export function errorOf(problem: Problem, message = problem.detail): MillraceError {
  const { type, status, detail } = problem
  // Callers act on these errors, but only a broker knows the state of a resource.
  if (type === FOREIGN_TYPE && [404, 409, 412].includes(status))
    return new MillraceError(message, { problem })
  const isCounterCap = /:not-counted$/.test(type) && !/overflow/.test(detail)
  if (isCounterCap || /too-many/.test(type)) return new QuotaExceededError(message, { problem })
  if (/:queue-not-found$/.test(type)) return new QueueNotFoundError(message, { problem })
  return new (ERROR_BY_STATUS[status] ?? MillraceError)(message, { problem })
}
