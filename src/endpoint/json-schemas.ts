import type { FromSchema, JSONSchema } from 'json-schema-to-ts'

/**
 * A JSON Schema. Its `description` appears in the OpenAPI document. The extension `x-also` gives an
 * alternative form that is also accepted. Only Millrace's own client uses that form, because a union would
 * force generated clients to wrap every value.
 */
export type JsonSchema = Readonly<Record<string, unknown>> & {
  readonly [OPENAPI_SCHEMA]?: JsonSchema
  readonly [REQUIREMENT]?: string
}

/**
 * The key under which a validation schema stores its replacement for the OpenAPI document. Validation uses
 * lists of types, which give short error messages, whereas client generators need a named schema for each
 * alternative.
 */
export const OPENAPI_SCHEMA = Symbol('described as')
/** The key under which `withRequirement` stores its text. */
export const REQUIREMENT = Symbol('requirement')

/** JSON Schemas by field or parameter name. */
type Properties = Readonly<Record<string, JsonSchema>>

/** The type of the JSON values that match a schema. */
export type JsonOf<Schema> = Schema extends JSONSchema
  ? DeclaredFields<FromSchema<Schema, { keepDefaultedPropertiesOptional: true }>>
  : unknown

/** The type of a JSON object with these property schemas, of which `RequiredName` are required. */
export type FieldsOf<Fields, RequiredName = never> = JsonOf<ObjectOf<Fields, RequiredName>>

/** The type of an object schema. */
export type ObjectOf<Fields, RequiredName> = { type: 'object'; properties: Fields; required: RequiredName[] }

/** The type of a request value after validation, which sets each missing field that has a default. */
export type Validated<Schema> = Schema extends JSONSchema ? DeclaredFields<FromSchema<Schema>> : unknown

/** The values that serialize to JSON that matches a schema. An optional field may be `undefined`. */
export type Serializable<Schema> = AllowUndefined<JsonOf<Schema>>
type AllowUndefined<Value> = Value extends object
  ? { [Key in keyof Value]: AllowUndefined<Value[Key]> | (undefined extends Value[Key] ? undefined : never) }
  : Value

/**
 * Makes a JSON type deeply readonly, and removes the index signature of objects that allow unknown fields.
 * Reading a misspelled field is then a compile error.
 */
type DeclaredFields<Value> = Value extends readonly (infer Item)[]
  ? readonly DeclaredFields<Item>[]
  : Value extends object
    ? { readonly [Key in keyof Value as DeclaredKey<Key, Value[Key]>]: DeclaredFields<Value[Key]> }
    : Value
type DeclaredKey<Key, Field> = [string, unknown] extends [Key, Field] ? never : Key

interface ObjectKeywords<Fields, RequiredName> {
  readonly description?: string
  readonly properties: Fields
  /** The properties that the JSON object must have. Default: all properties. */
  readonly required?: readonly RequiredName[]
}

const PAGE_SIZE_MAX = 1_000

/**
 * Returns the schema of a response object, which OpenAPI publishes under `title`. It allows additional
 * properties, so that clients accept fields added later.
 */
export function object<const Fields extends Properties, Name extends keyof Fields = keyof Fields>(
  title: string,
  { properties, required = Object.keys(properties) as Name[], ...rest }: ObjectKeywords<Fields, Name>,
) {
  return { title, type: 'object', properties, required, ...rest } as const
}

/** Returns the schema of an object that allows no additional properties, such as a request body. */
export function exactObject<const Fields extends Properties, Name extends keyof Fields = keyof Fields>(
  title: string,
  keywords: ObjectKeywords<Fields, Name>,
) {
  const { type, properties, required, ...rest } = object(title, keywords)
  return { type, properties, required, additionalProperties: false, ...rest } as const
}

/** Returns the `properties` and `required` keywords of an object with a few optional properties. */
export function withOptional<const Optional extends Properties, const Fields extends Properties>(
  optional: Optional,
  required: Fields,
) {
  return { properties: { ...required, ...optional }, required: Object.keys(required) as (keyof Fields)[] }
}

/** Returns a function that builds schemas from `base`, a description and further keywords. */
function schemaBuilder<const Base extends JsonSchema>(base: Base) {
  return <const Keywords = unknown>(description: string, keywords?: Keywords) =>
    ({ ...base, ...keywords, description }) as unknown as Base & NoInfer<Keywords>
}

export const COUNT_SCHEMA = { type: 'integer', minimum: 0 } as const

export const string = schemaBuilder({ type: 'string' })
export const nullableString = schemaBuilder({ type: ['string', 'null'] })
export const boolean = schemaBuilder({ type: 'boolean' })
export const number = schemaBuilder({ type: 'number' })
export const integer = schemaBuilder({ type: 'integer' })
export const nullableBoolean = schemaBuilder({ type: ['boolean', 'null'] })
export const nullableNumber = schemaBuilder({ type: ['number', 'null'] })
export const nullableInteger = schemaBuilder({ type: ['integer', 'null'] })
export const nonNegativeInteger = schemaBuilder(COUNT_SCHEMA)
/** Returns the schema of a response that streams server-sent events. */
export const eventStream = schemaBuilder({ type: 'string', contentMediaType: 'text/event-stream' })

/** Returns the schema of a string that must be one of `values`. */
export function enumOf<const Value extends string, const Keywords = unknown>(
  values: readonly Value[],
  description: string,
  keywords?: Keywords,
) {
  return schemaBuilder({ type: 'string', enum: values })(description, keywords)
}

/** Returns the schema of an array whose elements match `items`. */
export function arrayOf<const Item extends JsonSchema>(
  items: Item,
  description: string,
  keywords?: JsonSchema,
) {
  return { type: 'array', ...(keywords as object), items, description } as const
}

/** The schema of the `next` field of a paginated response. */
export const NEXT_PAGE_SCHEMA = nullableString(
  'Pass this value as `cursor` to get the next page. Null on the last page.',
)

/** The schema of the `cursor` query parameter, which selects where a page starts. */
export const CURSOR_SCHEMA = string('The `next` value of the previous page. Omit it for the first page.', {
  default: '',
})

/** Returns the schemas of the query parameters for a paginated list of named resources. */
export function pageQuery(pluralNoun: string) {
  return {
    prefix: string(`Return only ${pluralNoun} whose names start with this prefix.`, { default: '' }),
    cursor: CURSOR_SCHEMA,
    limit: pageLimit(`The maximum number of ${pluralNoun} per page.`),
  }
}

export function pageLimit(description: string) {
  return integer(description, { minimum: 1, maximum: PAGE_SIZE_MAX, default: 100 })
}

/**
 * The schema of the optional response field that names the user who owns a stored definition, such as a
 * webhook.
 */
export const OWNER_SCHEMA = string(
  'The user who last saved the definition, and with whose permissions it runs. Omitted if that client was not authenticated.',
)

/**
 * Returns the schemas of the response fields `owner` and `blocked_reason`. `paused` names the work that
 * stops, such as "delivery".
 */
export function ownershipProperties(paused: string) {
  const description = `Why ${paused} is paused, such as a permission that the owner has lost. Omitted otherwise.`
  return { owner: OWNER_SCHEMA, blocked_reason: string(description) }
}

/**
 * Returns the schema of the name of a stored definition, such as a schedule. It accepts any base64url ID. It rejects a
 * leading dot, because `.` and `..` cannot be segments of a URL path.
 */
export function definitionName(noun: string) {
  const pattern = '^[A-Za-z0-9_-][A-Za-z0-9._-]{0,199}$'
  return string(`The ${noun} name: up to 200 letters, digits, dots, hyphens and underscores.`, { pattern })
}

/**
 * Returns the schema of a duration such as `1h30m`, or of one of `words`. Validation rewrites a duration to one unit,
 * such as `90m`, so that brokers of every release can read a stored definition.
 */
export function duration(description: string, words: readonly string[] = []) {
  return string(description, { 'x-duration': { words } })
}

/** Returns `schema` for validation and typing, and publishes `documented` in the OpenAPI document instead. */
export function documentedAs<const Schema>(schema: Schema, documented: JsonSchema): Schema {
  return { ...schema, [OPENAPI_SCHEMA]: documented }
}

/**
 * Replaces the error message for values that violate `schema`, for example to explain a pattern. `requirement`
 * follows the word "must".
 */
export function withRequirement<const Schema>(schema: Schema, requirement: string): Schema {
  return { ...schema, [REQUIREMENT]: requirement }
}
