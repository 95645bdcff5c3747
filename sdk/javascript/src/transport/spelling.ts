/** Converts between the client's camelCase and the snake_case of the HTTP API. User data is never renamed. */
import { types } from 'node:util'
import { InvalidRequestError } from '../errors.ts'
import { REQUESTS, SCHEMAS, USER_DATA_FIELDS } from '../generated/schemas.ts'
import { camelCase, type Key, keyText, rejectEmptyFilters, rejectUnknownOptions } from './options.ts'
import type { Schema } from './schema.ts'
import type { WireRequest } from './wire.ts'

const KEY_FIELDS = ['key', 'group', 'tenant', 'deduplicationId'] as const

/** The settings that narrow what a definition applies to. */
const SCOPE_FIELDS = ['tenant', 'filter', 'eventTypes', 'projection', 'match']
/** The objects whose fields are all filters. */
const FILTER_SCHEMAS = ['WebhookCondition', 'WebhookReplay']

/** An argument. It also accepts readonly arrays, `undefined` for an optional field, integers as keys, and dates as times. */
export type Input<Value> = Value extends readonly (infer Item)[]
  ? readonly Input<Item>[]
  : Value extends object
    ? {
        readonly [Name in keyof Value]:
          | (Name extends 'unset' ? readonly string[] : Input<Value[Name]>)
          | (undefined extends Value[Name] ? undefined : never)
          | (Name extends (typeof KEY_FIELDS)[number] ? Key : never)
          | (Name extends 'since' | 'until' ? Date : never)
      }
    : Value

/**
 * Renames the fields that `schema` declares.
 * @throws InvalidRequestError for any other field, and for a scope without a value
 */
export function toWire(schema: Schema | undefined, value: unknown): unknown {
  if (types.isDate(value)) return value.toJSON() ?? value
  if (schema === undefined || value === undefined || value === null) return value
  const { items, properties } = schema.$ref ? SCHEMAS[schema.$ref]! : schema
  if (items && Array.isArray(value)) return value.map((item) => toWire(items, item))
  if (properties === undefined) return value
  const wireNames = Object.keys(properties)
  const names = wireNames.map(camelCase)
  rejectUnknownOptions(value as Record<string, unknown>, names)
  rejectEmptyFilters(value, FILTER_SCHEMAS.includes(schema.$ref ?? '') ? undefined : SCOPE_FIELDS)
  const fields: Record<string, unknown> = {}
  for (const [name, field] of Object.entries(value)) {
    const wireName = wireNames[names.indexOf(name)]!
    if (name === 'match')
      rejectEmptyFilters(
        field,
        Object.keys(field).filter((key) => field[key] !== ''),
      )
    if (name === 'unset' && Array.isArray(field)) fields[wireName] = field.map(snakeCase)
    else if (KEY_FIELDS.includes(name as 'key')) fields[wireName] = keyText(field)
    else fields[wireName] = toWire(properties[wireName], wholeMs(wireName, field))
  }
  return fields
}

function snakeCase(name: unknown): string {
  return String(name).replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}

/**
 * Rounds a duration up to whole milliseconds, and a negative delay to 0, because applications compute both. Returns the
 * value of any other field unchanged.
 * @throws InvalidRequestError if a duration is NaN or infinite, which JSON would turn into null
 */
export function wholeMs<Value>(wireName: string, value: Value): Value | number {
  if (typeof value !== 'number' || !wireName.endsWith('_ms')) return value
  if (!Number.isFinite(value))
    throw new InvalidRequestError(`${camelCase(wireName)} must be a finite number; got ${value}`)
  return Math.ceil(wireName === 'delay_ms' ? Math.max(0, value) : value)
}

let schemaText: string | undefined

/**
 * Rewrites a broker's error text in the names of the client's options, such as `retry.delayMs`. A word stays if
 * the caller has chosen it, as for a queue called `dead_letter`.
 */
export function inOptionNames(detail: string, request: WireRequest): string {
  const [, before = '', path, after = detail] =
    /^(each key of )?the request body at (\S+)(.*)/s.exec(detail) ?? []
  schemaText ??= JSON.stringify([REQUESTS, SCHEMAS])
  const chosen = chosenText(request)
  const rest = after.replace(/\b[a-z]+(_[a-z\d]+)+\b|Idempotency-Key/g, (word) => {
    if (chosen.includes(word)) return word
    if (word === 'Idempotency-Key') return 'idempotencyKey'
    return schemaText!.includes(`"${word}":{`) ? camelCase(word) : word
  })
  return path === undefined ? rest : before + optionAt(path) + rest
}

/** Converts a path such as `jobs/1/delay_ms`. It starts with an index if the client has combined several calls. */
function optionAt(path: string): string {
  // `for` is the `duration` of `limits.block`.
  const parts = path
    .replace(/^\d+\//, '')
    .replace(/^for$/, 'duration')
    .split('/')
  const isField = (index: number) => !parts.slice(0, index).some(isUserData)
  return parts
    .map((part, index) => (isField(index) ? camelCase(part) : part))
    .join('.')
    .replace(/\.(\d+)\b/g, '[$1]')
}

/** No response has a descriptor, so the generated list lacks it. */
function isUserData(field: string): boolean {
  return USER_DATA_FIELDS.has(field) || field === 'descriptor'
}

/** Returns the names and values of a request that the caller has chosen. No error repeats a payload. */
function chosenText({ target, body }: WireRequest): string {
  const texts = [target.replace(/[?&]\w+=/g, ' ')]
  JSON.stringify(JSON.parse(body ?? 'null'), (name, value) => {
    if (typeof value !== 'string' && !isUserData(name)) return value
    if (name !== 'payload') texts.push(JSON.stringify(value))
  })
  return texts.join(' ')
}

/** Returns a copy of a response with its fields in camelCase. */
export function fromWire<Result>(value: unknown): Result {
  if (typeof value !== 'object' || value === null) return value as Result
  if (Array.isArray(value)) return value.map(fromWire) as Result
  const fields: Record<string, unknown> = {}
  for (const name in value) {
    const field = (value as typeof fields)[name]
    fields[camelCase(name)] =
      typeof field !== 'object' || USER_DATA_FIELDS.has(name) ? field : fromWire(field)
  }
  return fields as Result
}
