import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { packageRoot } from '../../support/runtime/package-root.ts'

/** The part of JSON Schema that the document uses. */
export interface Schema {
  $ref?: string
  type?: string | string[]
  enum?: unknown[]
  const?: unknown
  anyOf?: Schema[]
  properties?: Record<string, Schema>
  required?: string[]
  additionalProperties?: Schema | boolean
  items?: Schema
  [keyword: string]: unknown
}

type Content = Record<string, { schema?: Schema }>

interface Operation {
  operationId: string
  parameters?: { name: string; in: string; required?: boolean; schema: Schema }[]
  requestBody?: { required?: boolean; content: Content }
  responses: Record<string, { content?: Content; headers?: object }>
}

export interface OpenApi {
  paths: Record<string, Record<string, Operation>>
  components: { schemas: Record<string, Schema> }
}

/** A request may accept more than before. A response may not return another type, or fewer fields. */
type Direction = 'request' | 'response'

const LOWER_BOUNDS = ['minimum', 'exclusiveMinimum', 'minLength', 'minItems', 'minProperties']
const UPPER_BOUNDS = ['maximum', 'exclusiveMaximum', 'maxLength', 'maxItems', 'maxProperties']

/** Reads the generated document, which `npm run check` compares with the routes. */
export function currentOpenApi(): OpenApi {
  return JSON.parse(readFileSync(join(packageRoot, 'docs/reference/openapi.json'), 'utf8'))
}

/** Returns the changes that can break a client of the `released` document. */
export function breakingChanges(released: OpenApi, current: OpenApi): string[] {
  // Generated clients name their types after the schemas.
  const changes = Object.keys(released.components.schemas).flatMap((name) =>
    name in current.components.schemas ? [] : `schema ${name} was removed`,
  )
  const comparison = new Comparison(released, current)
  for (const [path, operations] of Object.entries(released.paths))
    for (const [method, before] of Object.entries(operations)) {
      const after = current.paths[path]?.[method]
      const found = after === undefined ? ['was removed'] : comparison.operation(before, after)
      for (const change of found) changes.push(`${method.toUpperCase()} ${path} ${change}`)
    }
  return changes
}

class Comparison {
  readonly #released: OpenApi
  readonly #current: OpenApi

  constructor(released: OpenApi, current: OpenApi) {
    this.#released = released
    this.#current = current
  }

  *operation(before: Operation, after: Operation): Generator<string> {
    if (before.operationId !== after.operationId) yield 'has another operation ID'
    yield* this.#schema('request', 'parameters', parametersOf(before), parametersOf(after))
    if (after.requestBody?.required && !before.requestBody?.required) yield 'body became required'
    yield* this.#content('request', 'body', before.requestBody?.content, after.requestBody?.content)
    for (const [status, { content, headers = {} }] of Object.entries(before.responses)) {
      const response = after.responses[status]
      if (response === undefined) yield `${status} was removed`
      else yield* this.#content('response', status, content, response.content)
      for (const name of Object.keys(headers))
        if (!(name in (response?.headers ?? {}))) yield `${status} header ${name} was removed`
    }
  }

  *#content(direction: Direction, at: string, before: Content = {}, after: Content = {}): Generator<string> {
    for (const [type, { schema = {} }] of Object.entries(before))
      if (type in after) yield* this.#schema(direction, at, schema, after[type]!.schema ?? {})
      else yield `${at} ${type} was removed`
  }

  /** Each form of an old request must fit a new form, and each form of a new response an old one. */
  *#schema(direction: Direction, at: string, before: Schema, after: Schema): Generator<string> {
    const old = formsOf(before, this.#released)
    const now = formsOf(after, this.#current)
    const compare = (one: Schema, other: Schema) => [...this.#form(direction, at, one, other)]
    for (const form of direction === 'request' ? old : now) {
      const candidates = (direction === 'request' ? now : old).filter((other) => fitsType(form, other))
      const results = candidates.map((other) =>
        direction === 'request' ? compare(form, other) : compare(other, form),
      )
      const verb = direction === 'request' ? 'no longer accepts' : 'may now be'
      yield* results.sort((one, other) => one.length - other.length)[0] ?? [
        `${at} ${verb} ${form.type ?? 'any type'}`,
      ]
    }
  }

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  *#form(direction: Direction, at: string, before: Schema, after: Schema): Generator<string> {
    const isRequest = direction === 'request'
    const oldValues = valuesOf(before)
    const values = valuesOf(after)
    if (isRequest && values !== undefined && oldValues === undefined) yield `${at} became an enum`
    for (const value of oldValues ?? [])
      if (values !== undefined && !values.includes(value)) yield `${at} lost the value ${value}`
    if (isRequest) yield* stricterConstraints(at, before, after)
    else if (before['format'] !== undefined && before['format'] !== after['format'])
      yield `${at} has another format`

    const [needed, given] = isRequest ? [after, before] : [before, after]
    for (const name of needed.required ?? [])
      if (!given.required?.includes(name) && name in (after.properties ?? {}))
        yield `${at}.${name} became ${isRequest ? 'required' : 'optional'}`
    for (const [name, schema] of Object.entries(before.properties ?? {})) {
      const now = after.properties?.[name]
      if (now === undefined) yield `${at}.${name} was removed`
      else yield* this.#schema(direction, `${at}.${name}`, schema, now)
    }
    if (isRequest && after.additionalProperties === false && before.additionalProperties !== false)
      yield `${at} no longer accepts other fields`
    for (const keyword of ['items', 'additionalProperties', ...(isRequest ? ['propertyNames'] : [])])
      if (typeof before[keyword] === 'object' || typeof after[keyword] === 'object')
        yield* this.#schema(direction, `${at}[]`, asSchema(before[keyword]), asSchema(after[keyword]))
  }
}

function* stricterConstraints(at: string, before: Schema, after: Schema): Generator<string> {
  for (const [keywords, sign] of [
    [LOWER_BOUNDS, 1],
    [UPPER_BOUNDS, -1],
  ] as const)
    for (const keyword of keywords)
      if (sign * Number(after[keyword]) > sign * Number(before[keyword] ?? -sign * Number.POSITIVE_INFINITY))
        yield `${at} has a stricter ${keyword}`
  if (after['pattern'] !== undefined && after['pattern'] !== before['pattern'])
    yield `${at} has another pattern`
  if (
    before['default'] !== undefined &&
    JSON.stringify(before['default']) !== JSON.stringify(after['default'])
  )
    yield `${at} has another default`
}

/** Resolves references, and splits a union into schemas with at most one type each. */
function formsOf(schema: Schema, document: OpenApi): Schema[] {
  const { $ref, anyOf, 'x-also': also, ...rest } = schema
  if (also !== undefined)
    return formsOf({ anyOf: [{ ...schema, 'x-also': undefined }, also as Schema] }, document)
  const parts = anyOf ?? ($ref === undefined ? null : [document.components.schemas[$ref.split('/').pop()!]!])
  if (parts !== null) return parts.flatMap((part) => formsOf({ ...rest, ...part }, document))
  return Array.isArray(rest.type)
    ? rest.type.map((type) => (type === 'null' ? { type } : { ...rest, type }))
    : [rest]
}

function fitsType({ type }: Schema, wider: Schema): boolean {
  return wider.type === undefined || wider.type === type || (wider.type === 'number' && type === 'integer')
}

function valuesOf(schema: Schema): unknown[] | undefined {
  return schema.enum ?? (schema.const === undefined ? undefined : [schema.const])
}

function asSchema(value: unknown): Schema {
  return typeof value === 'object' ? (value as Schema) : {}
}

/** Describes an operation's parameters as the fields of one object. */
function parametersOf({ parameters = [] }: Operation): Schema {
  const nameOf = (parameter: (typeof parameters)[number]) => `${parameter.in}.${parameter.name}`
  return {
    properties: Object.fromEntries(parameters.map((parameter) => [nameOf(parameter), parameter.schema])),
    required: parameters.filter(({ required }) => required).map(nameOf),
  }
}
