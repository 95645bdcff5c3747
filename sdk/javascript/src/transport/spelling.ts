/** Converts between the client's camelCase and the snake_case of the HTTP API. User data is never renamed. */
import { SCHEMAS, USER_DATA_FIELDS } from '../generated/schemas.ts'
import { camelCase, type Key, keyText, rejectUnknownOptions } from './options.ts'
import type { Schema } from './schema.ts'

const KEY_FIELDS = ['key', 'group', 'tenant', 'deduplicationId'] as const

/** An argument. It also accepts readonly arrays, `undefined` for an optional field, and integers as keys. */
export type Input<Value> = Value extends readonly (infer Item)[]
  ? readonly Input<Item>[]
  : Value extends object
    ? {
        readonly [Name in keyof Value]:
          | Input<Value[Name]>
          | (undefined extends Value[Name] ? undefined : never)
          | (Name extends (typeof KEY_FIELDS)[number] ? Key : never)
      }
    : Value

/**
 * Renames the fields that `schema` declares.
 * @throws InvalidRequestError for any other field
 */
export function toWire(schema: Schema | undefined, value: unknown): unknown {
  if (schema === undefined || value === undefined || value === null) return value
  const { items, properties } = schema.$ref ? SCHEMAS[schema.$ref]! : schema
  if (items && Array.isArray(value)) return value.map((item) => toWire(items, item))
  if (properties === undefined) return value
  const wireNames = Object.keys(properties)
  const names = wireNames.map(camelCase)
  rejectUnknownOptions(value as Record<string, unknown>, names)
  const fields: Record<string, unknown> = {}
  for (const [name, field] of Object.entries(value)) {
    const wireName = wireNames[names.indexOf(name)]!
    fields[wireName] = KEY_FIELDS.includes(name as 'key')
      ? keyText(field)
      : toWire(properties[wireName], field)
  }
  return fields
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
