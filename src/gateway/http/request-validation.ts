import { unsharedCopy } from '../../base/bytes.ts'
import { tryOrNull } from '../../base/errors.ts'
import { exactNumber } from '../../base/exact-json.ts'
import { expectedDuration } from '../../base/units.ts'
import type { HttpRoute } from '../../endpoint/http-route.ts'
import type { JsonSchema } from '../../endpoint/json-schemas.ts'
import { REQUIREMENT } from '../../endpoint/json-schemas.ts'

/** The body or query of an operation that reads none. The caller may rely on a field such as `dry_run` or a filter. */
const NO_FIELDS = { type: 'object', properties: {}, additionalProperties: false }

/** Returns the validation schemas of a route in Fastify's format. */
export function fastifySchemaOf({
  method,
  path,
  parameters,
  query,
  body,
}: HttpRoute): Record<string, object> {
  // Browsers and monitoring tools add parameters of their own to pages and probes.
  const isPage = method === 'GET' && !path.startsWith('/v1/')
  return {
    ...(parameters && { params: { type: 'object', properties: parameters } }),
    ...((query || !isPage) && { querystring: { ...NO_FIELDS, properties: query ?? {} } }),
    ...(method !== 'GET' && { body: body ?? NO_FIELDS }),
  }
}

/** Returns why a request is rejected although it matches its route's schemas, or null. The route would ignore that part. */
export function ignoredInputError(
  { method, path, isVersioned }: HttpRoute,
  headers: Readonly<Record<string, unknown>>,
): string | null {
  if (method === 'GET')
    return hasEmptyBody(headers) ? null : `GET ${path} reads no request body: use query parameters`
  if (isVersioned === true || (headers['if-match'] ?? headers['if-none-match']) === undefined) return null
  return `${method} ${path} has no ETag: remove the If-Match and If-None-Match headers`
}

export function hasEmptyBody(headers: Readonly<Record<string, unknown>>): boolean {
  return headers['transfer-encoding'] === undefined && Number(headers['content-length'] ?? 0) === 0
}

/**
 * Converts path or query parameters to the types that their schemas declare. Values that cannot be converted
 * stay strings, and fail validation later. A repeated query parameter has its last value.
 */
export function coerceParameters(
  values: Readonly<Record<string, unknown>>,
  schemas: Readonly<Record<string, JsonSchema>> = {},
): Record<string, unknown> {
  const names = Object.keys(values)
  if (names.length === 0) return {}
  return Object.fromEntries(names.map((name) => [name, coerceValue(values[name], schemas[name]?.['type'])]))
}

/** The query parameters that would select everything if they were empty. */
const LIST_FILTERS = ['prefix', 'search', 'schedule', 'user']

/**
 * Returns an error message if a filter in a query string is empty, as from an unset shell variable. A request with a
 * `cursor` is exempt: the CLI of the first release sends both with every list, and works with all later brokers.
 */
export function emptyFilterError(
  { method }: HttpRoute,
  query: Readonly<Record<string, unknown>>,
): string | null {
  if (method !== 'GET' || query['cursor'] !== undefined) return null
  const name = LIST_FILTERS.find((filter) => query[filter] === '')
  return name === undefined
    ? null
    : `the query parameter ${name} is empty: pass a value, or omit it to select all`
}

function coerceValue(value: unknown, type: unknown): unknown {
  const text = String(Array.isArray(value) ? value.at(-1) : value)
  if ((type === 'integer' || type === 'number') && /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(text))
    return tryOrNull(() => exactNumber(text, '')) ?? text
  if (type === 'boolean' && (text === 'true' || text === 'false')) return text === 'true'
  // A service may store the value, which is a substring of a URL of up to 16 KiB.
  return unsharedCopy(text)
}

/** The fields of an Ajv validation error that are used in error messages. */
interface ValidationError {
  readonly keyword: string
  readonly instancePath: string
  readonly schemaPath: string
  readonly params: Readonly<Record<string, unknown>>
  readonly message?: string
  readonly data?: unknown
  /** The schema that the value violates. */
  readonly parentSchema?: JsonSchema
}

const LOCATION_NAMES: Readonly<Record<string, string>> = {
  params: 'the path',
  querystring: 'the query string',
  body: 'the request body',
}

/**
 * Formats a schema validation error as a message that names the invalid part of the request and the reason.
 */
export function formatValidationError(errors: readonly ValidationError[], location: string): string {
  // Of several alternatives, report the one that has the value's type.
  const error = errors.find(({ schemaPath }) => !/anyOf(\/\d+\/type)?$/.test(schemaPath)) ?? errors[0]!
  const { keyword, instancePath, params, message, parentSchema = {} } = error
  const fieldPath = instancePath.slice(1)
  const isParameter = fieldPath !== '' && location !== 'body'
  const field = isParameter
    ? fieldPath
    : `${LOCATION_NAMES[location] ?? location}${fieldPath === '' ? '' : ` at ${fieldPath}`}`
  const subject = 'propertyName' in error ? `each key of ${field}` : field
  if (REQUIREMENT in parentSchema) return `${subject} must ${parentSchema[REQUIREMENT]}`
  if (keyword === 'x-duration') {
    const { words } = parentSchema[keyword] as { words: readonly string[] }
    return `${subject} must be ${[...words, expectedDuration(String(error.data))].join(', ')}`
  }
  if (keyword === 'additionalProperties')
    return `${subject} has an unknown field '${params['additionalProperty']}': ${describeAllowedFields(parentSchema)}`
  if (keyword === 'required') return `${subject} is missing the required field '${params['missingProperty']}'`
  if (keyword === 'enum')
    return `${subject} must be one of ${(params['allowedValues'] as unknown[]).join(', ')}`
  if (keyword === 'type') return `${subject} must be of type ${[params['type']].flat().join(' or ')}`
  const hint = keyword === 'pattern' ? parentSchema['description'] : undefined
  return `${subject} ${message ?? 'is invalid'}${hint === undefined ? '' : ` (${hint})`}`
}

function describeAllowedFields({ properties = {} }: JsonSchema): string {
  const names = Object.keys(properties as object)
  return names.length === 0
    ? 'no fields are allowed'
    : `expected ${names.length === 1 ? '' : 'one of '}${names.join(', ')}`
}
