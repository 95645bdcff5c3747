import type { ValidateFunction } from 'ajv'
import { unsharedCopy } from '../../base/bytes.ts'
import { getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { tryOrNull } from '../../base/errors.ts'
import { exactNumber } from '../../base/exact-json.ts'
import { requireInSlices } from '../../base/require-in-slices.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { expectedDuration } from '../../base/units.ts'
import type { HttpRequest, HttpRoute } from '../../endpoint/http-route.ts'
import type { JsonSchema } from '../../endpoint/json-schemas.ts'
import { REQUIREMENT } from '../../endpoint/json-schemas.ts'
import type { Exchange } from './exchange.ts'
import { httpProblemError } from './problem.ts'
import type { RouteMatch } from './route-table.ts'

/** The body or query of an operation that reads none. The caller may rely on a field such as `dry_run` or a filter. */
const NO_FIELDS = { type: 'object', properties: {}, additionalProperties: false }

type Location = 'params' | 'body' | 'querystring'
type Validators = { readonly [Part in Location]?: ValidateFunction }

const validatorsByRoute = new WeakMap<HttpRoute, Validators | Promise<Validators>>()

/** Browsers and monitoring tools add parameters of their own to pages and probes. */
function isPage({ method, path }: HttpRoute): boolean {
  return method === 'GET' && !path.startsWith('/v1/')
}

/** Returns the schemas of the parts of a route's requests. */
export function schemasOf(route: HttpRoute): { readonly [Part in Location]?: object } {
  const { method, parameters, query, body } = route
  return {
    ...(parameters && { params: { type: 'object', properties: parameters } }),
    ...((query || !isPage(route)) && { querystring: { ...NO_FIELDS, properties: query ?? {} } }),
    ...(method !== 'GET' && { body: body ?? NO_FIELDS }),
  }
}

/**
 * Returns a route's validators, or a promise while they are compiled for its first request. Compiling all schemas
 * would take about 250 ms, and probes and pages do not even load Ajv. openapi.test.ts checks that they are valid.
 */
export function validatorsOf(route: HttpRoute, environment: Environment): Validators | Promise<Validators> {
  return (
    validatorsByRoute.get(route) ?? getOrCreate(validatorsByRoute, route, () => compile(route, environment))
  )
}

async function compile(route: HttpRoute, environment: Environment): Promise<Validators> {
  const timeSlice = new TimeSlice(environment)
  const validators: Record<string, ValidateFunction> = {}
  for (const [location, schema] of Object.entries(schemasOf(route))) {
    validators[location] = await timeSlice.run((await loadCompiler()).compileInSteps(schema))
  }
  if (route.warmUp !== undefined)
    await timeSlice
      .next()
      .then(route.warmUp)
      .then(() => timeSlice.next())
  validatorsByRoute.set(route, validators)
  return validators
}

let loadingCompiler: Promise<typeof import('./validator-compiler.ts')> | null = null

/** Loads Ajv. Node.js would load the package in one step of up to 100 ms, so its largest parts come first. */
export function loadCompiler(): NonNullable<typeof loadingCompiler> {
  const parts = ['ajv/dist/compile/validate', 'ajv/dist/core', 'ajv/dist/vocabularies/applicator', 'ajv']
  loadingCompiler ??= requireInSlices('ajv', parts).then(() => import('./validator-compiler.ts'))
  return loadingCompiler
}

/**
 * Returns a request's input as its route's handler gets it, with converted parameters and defaults.
 * @throws ProblemError if the input violates a schema, or if the route would ignore a part of it
 */
export function validateInput(
  exchange: Exchange,
  match: RouteMatch,
  sentBody: unknown,
  validators: Validators,
): Pick<HttpRequest, 'parameters' | 'query' | 'body'> {
  const { route } = match
  const parameters = coerceParameters(match.parameters, route.parameters)
  const query = coerceParameters(match.query, route.query)
  const body = route.isBodyOptional === true || route.body === undefined ? (sentBody ?? {}) : sentBody
  const error =
    (body === undefined ? 'this operation requires a JSON request body' : null) ??
    (isPage(route) ? null : (ignoredInputError(route, exchange) ?? emptyFilterError(route, query))) ??
    schemaError(validators.params, parameters, 'params') ??
    schemaError(validators.body, body, 'body') ??
    schemaError(validators.querystring, query, 'querystring')
  if (error !== null) throw httpProblemError('bad-request', error)
  return { parameters, query, body: route.body === undefined ? undefined : body }
}

function schemaError(
  validate: ValidateFunction | undefined,
  value: unknown,
  location: Location,
): string | null {
  return validate === undefined || validate(value) ? null : formatValidationError(validate.errors!, location)
}

/** Returns why a request is rejected although it matches its route's schemas, or null. The route would ignore that part. */
function ignoredInputError(
  { method, path, isVersioned }: HttpRoute,
  { headers, declaredBytes }: Exchange,
): string | null {
  if (method === 'GET')
    return declaredBytes === 0 ? null : `GET ${path} reads no request body: use query parameters`
  if (isVersioned === true || (headers['if-match'] ?? headers['if-none-match']) === undefined) return null
  return `${method} ${path} has no ETag: remove the If-Match and If-None-Match headers`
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
function emptyFilterError({ method }: HttpRoute, query: Readonly<Record<string, unknown>>): string | null {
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
