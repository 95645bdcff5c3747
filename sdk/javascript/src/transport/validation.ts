import { InvalidRequestError } from '../errors.ts'
import type { Operations } from '../generated/models.ts'
import type { Check, Increment, JobBatch, NewJob } from '../generated/paths.ts'
import { REQUESTS, SCHEMAS } from '../generated/schemas.ts'
import { stringifyJson } from '../json.ts'
import { camelCase } from './options.ts'
import type { Schema } from './schema.ts'

const PAYLOAD_DEPTH_MAX = 128
const DELAY_MS_MAX = 366 * 86_400_000
/** The syntax of a duration. `1M` is excluded, because it could be a month. */
const DURATION =
  /^(?![\d.]+ ?M(?![a-zA-Z]))((\d+(\.\d+)? ?([mM]([sS]|[iI][nN])|[smhdwSMHDW]) ?)+|P[\d.TWDHMS]+)$/

/**
 * Validates a request as a broker would, for the outbox and the fake, which have none.
 * @throws InvalidRequestError if the request is invalid in any state of the broker
 */
export function validateRequest(
  operation: keyof Operations,
  request: { readonly path?: unknown; readonly query?: unknown; readonly body?: unknown },
): void {
  for (const part of ['path', 'query', 'body'] as const)
    validate(REQUESTS[operation][part], request[part], 'the request')
  const { body } = request
  if (operation === 'post /v1/queues/{queue}/jobs') validateJob(body as NewJob, 0)
  if (operation === 'post /v1/queues/{queue}/job-batches') (body as JobBatch).jobs.forEach(validateJob)
  if (operation === 'post /v1/counters/{namespace}') [body as Increment].flat().forEach(validateIncrement)
  if (operation === 'post /v1/limit-checks') (body as Check[]).forEach(validateCheck)
}

function reject(detail: string): never {
  throw new InvalidRequestError(detail, { problem: { type: 'bad-request', status: 400, detail } })
}

function validateJob(
  { debounce, deduplication_id: id, depends_on: parents = [], group, payload, ...timing }: NewJob,
  index: number,
): void {
  if (isDeeperThan(PAYLOAD_DEPTH_MAX, payload))
    reject(`the payload is nested more than ${PAYLOAD_DEPTH_MAX} levels deep`)
  if (debounce && (id === undefined || parents.length > 0))
    reject('a job with debounce needs a deduplicationId and cannot have dependsOn')
  if (parents.some((parent) => parent[0] === '#' && !(Number(parent.slice(1)) < index)))
    reject('an index in dependsOn must be that of an earlier job')
  if (/\p{Surrogate}/u.test(`${id} ${group}`)) reject('deduplicationId and group must be valid Unicode')
  if (timing.run_at === undefined) return
  if (timing.delay_ms) reject('a job cannot have both runAt and delayMs')
  if (!(Date.parse(timing.run_at) <= Date.now() + DELAY_MS_MAX))
    reject(`runAt must be a valid time, at most 366 days from now; got ${timing.run_at}`)
}

function isDeeperThan(depth: number, value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  return depth === 0 || Object.values(value).some((member) => isDeeperThan(depth - 1, member))
}

function validateCheck({ name, descriptor, action, for: duration, lease }: Check): void {
  if ((name ?? descriptor) === undefined) reject('a check needs the name of a limit, or a descriptor')
  if (action === 'block' && duration === undefined) reject('block needs a duration')
  if (action === 'release' && lease === undefined) reject('release needs a lease')
}

function validateIncrement({ by = 1 }: Increment): void {
  if (typeof by === 'number' ? !Number.isSafeInteger(by) : BigInt.asIntN(64, BigInt(by)) !== BigInt(by))
    reject(`by must be a safe integer, or a bigint of up to 64 bits; got ${by}`)
}

function alternativesOf(schema: Schema): Schema[] {
  const { $ref, anyOf, 'x-also': also } = schema
  if ($ref !== undefined) return alternativesOf(SCHEMAS[$ref]!)
  return anyOf?.flatMap(alternativesOf) ?? (also ? [schema, also] : [schema])
}

/** Returns whether a schema allows the JSON type of `value`. A schema without a type allows all. */
function allowsTypeOf(value: unknown, { type }: Schema): boolean {
  if (type === undefined) return true
  const allowed = [type].flat()
  if (value === null) return allowed.includes('null')
  if (Array.isArray(value)) return allowed.includes('array')
  return allowed.includes(typeof value) || (allowed.includes('integer') && Number.isInteger(value))
}

function validate(declared: Schema | boolean | undefined, value: unknown, name: string): void {
  if (typeof declared !== 'object' || value === undefined) return
  if (typeof value === 'bigint') value = Number(value)
  const fail = (rule: string) =>
    reject(`${name} must ${rule}; got ${stringifyJson(value, name).slice(0, 100)}`)
  const alternatives = alternativesOf(declared)
  const schema =
    alternatives.find((alternative) => allowsTypeOf(value, alternative)) ??
    fail(`have the type ${alternatives.flatMap(({ type }) => type).join(' or ')}`)
  const checkBounds = (size: number, keyword: string, subject: string) => {
    const [min = size, max = size] = [schema[`min${keyword}`], schema[`max${keyword}`]]
    if (size < min || size > max) fail(`${subject} ${size < min ? `at least ${min}` : `at most ${max}`}`)
  }
  if (schema.enum?.includes(value) === false) fail(`be one of ${schema.enum.join(', ')}`)
  if (schema.type === undefined || value === null) return
  if (typeof value === 'number') {
    checkBounds(value, 'imum', 'be')
    if (value <= schema.exclusiveMinimum!) fail(`be above ${schema.exclusiveMinimum}`)
  } else if (typeof value === 'string') {
    checkBounds([...value].length, 'Length', 'have a length of')
    if (schema.pattern && !new RegExp(schema.pattern, 'u').test(value)) fail(`match ${schema.pattern}`)
    if (schema['x-duration']?.words.includes(value) === false && !DURATION.test(value.trim()))
      fail('be a duration such as 500ms, 30s or 1h30m')
  } else if (Array.isArray(value)) {
    checkBounds(value.length, 'Items', 'have a length of')
    for (const item of value) validate(schema.items, item, `an item of ${name}`)
  } else if (typeof value === 'object') {
    checkBounds(Object.keys(value).length, 'Properties', 'have a size of')
    validateProperties(schema, value, name)
  }
}

function validateProperties(schema: Schema, value: object, name: string): void {
  for (const key of schema.required ?? []) if (!(key in value)) reject(`${name} must have ${camelCase(key)}`)
  for (const [key, field] of Object.entries(value)) {
    validate(schema.propertyNames, key, `a name in ${name}`)
    if (schema.properties) validate(schema.properties[key], field, camelCase(key))
    else validate(schema.additionalProperties, field, `${name}.${key}`)
  }
}
