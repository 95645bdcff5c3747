import { unsharedCopy } from '../../base/bytes.ts'
import type { HttpRoute } from '../../endpoint/http-route.ts'
import type { JsonSchema } from '../../endpoint/json-schemas.ts'
import { REQUIREMENT } from '../../endpoint/json-schemas.ts'

/**
 * A Fastify schema that rejects all query parameters. A mutating request must not ignore them, because the
 * caller may rely on one such as `?dry_run=true`.
 */
const EMPTY_QUERY = { querystring: { type: 'object', properties: {}, additionalProperties: false } }

/** Returns the validation schemas of a route in Fastify's format. */
export function fastifySchemaOf({ method, parameters, query, body }: HttpRoute): Record<string, object> {
  return {
    ...(parameters && { params: { type: 'object', properties: parameters } }),
    ...(method === 'GET' ? {} : EMPTY_QUERY),
    ...(query && { querystring: { type: 'object', properties: query, additionalProperties: false } }),
    ...(body && { body }),
  }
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

function coerceValue(value: unknown, type: unknown): unknown {
  const text = String(Array.isArray(value) ? value.at(-1) : value)
  if ((type === 'integer' || type === 'number') && /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(text))
    return Number(text)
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
