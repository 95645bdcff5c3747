import type { JsonSchema } from './http-route.ts'

type Properties = Readonly<Record<string, JsonSchema>>

const PAGE_SIZE_MAX = 1_000

/**
 * Returns the schema of a response object. It allows additional properties, so that clients accept fields
 * added later.
 */
export function object(
  properties: Properties,
  required: readonly string[] = Object.keys(properties),
): JsonSchema {
  return { type: 'object', properties, required }
}

/** Returns the schema of an object that allows no additional properties, such as a request body. */
export function exactObject(properties: Properties, required?: readonly string[]): JsonSchema {
  return { ...object(properties, required), additionalProperties: false }
}

/**
 * Returns the schema of an object that has all `required` properties, any of the `optional` ones, and no
 * others.
 */
export function withOptional(optional: Properties, required: Properties): JsonSchema {
  return exactObject({ ...required, ...optional }, Object.keys(required))
}

/** The schema of the `next` field of a paginated response. */
export const NEXT_PAGE_SCHEMA: JsonSchema = {
  type: ['string', 'null'],
  description: 'Pass this value as `cursor` to get the next page. Null on the last page.',
}

/** The schema of the `cursor` query parameter, which selects where a page starts. */
export const CURSOR_SCHEMA: JsonSchema = {
  type: 'string',
  default: '',
  description: 'The `next` value of the previous page. Omit it for the first page.',
}

/** Returns the schemas of the query parameters for a paginated list of named resources. */
export function pageQuery(pluralNoun: string): Properties {
  return {
    prefix: {
      type: 'string',
      default: '',
      description: `Return only ${pluralNoun} whose names start with this prefix.`,
    },
    cursor: CURSOR_SCHEMA,
    limit: pageLimit(`The maximum number of ${pluralNoun} per page.`),
  }
}

export function pageLimit(description: string): JsonSchema {
  return { type: 'integer', minimum: 1, maximum: PAGE_SIZE_MAX, default: 100, description }
}

/** The optional response field that names the owner of a definition. */
export const OWNER_SCHEMA: JsonSchema = {
  type: 'string',
  description:
    'The user who last saved the definition, and with whose permissions it runs. Omitted if that client was not authenticated.',
}

/**
 * Returns the schemas of the response fields `owner` and `blocked_reason`. `paused` names the work that
 * stops, such as "delivery".
 */
export function ownershipProperties(paused: string): Properties {
  const description = `Why ${paused} is paused, such as a permission that the owner has lost. Omitted otherwise.`
  return { owner: OWNER_SCHEMA, blocked_reason: { type: 'string', description } }
}
