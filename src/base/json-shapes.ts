import type { JsonSchema } from './http-route.ts'

type Members = Readonly<Record<string, JsonSchema>>

const PAGE_MAX = 1_000

/** An object of an answer, with these members at least. Others may be added one day: no client is to refuse them. */
export function object(
  properties: Members,
  required: readonly string[] = Object.keys(properties),
): JsonSchema {
  return { type: 'object', properties, required }
}

/** An object that may have no other members, such as that of a request. */
export function exactObject(properties: Members, required?: readonly string[]): JsonSchema {
  return { ...object(properties, required), additionalProperties: false }
}

/** Like `exactObject`, where all of `required` must be present and any of `optional` may be. */
export function withOptional(optional: Members, required: Members): JsonSchema {
  return exactObject({ ...required, ...optional }, Object.keys(required))
}

/** The `next` of a page. */
export const NEXT_PAGE: JsonSchema = {
  type: ['string', 'null'],
  description: 'Pass this value as `cursor` to get the next page. Null on the last page.',
}

/** The place in a list at which a page begins. */
export const CURSOR: JsonSchema = {
  type: 'string',
  default: '',
  description: 'The `next` value of the previous page. Omit it for the first page.',
}

/** The query of a list of things that have names, in pages. */
export function pageQuery(things: string): Members {
  return {
    prefix: {
      type: 'string',
      default: '',
      description: `Return only ${things} whose names start with this prefix.`,
    },
    cursor: CURSOR,
    limit: pageLimit(`The maximum number of ${things} per page.`),
  }
}

export function pageLimit(description: string): JsonSchema {
  return { type: 'integer', minimum: 1, maximum: PAGE_MAX, default: 100, description }
}

/** The optional response field that names the owner of a definition. */
export const OWNER: JsonSchema = {
  type: 'string',
  description:
    'The user who last saved the definition, and with whose permissions it runs. Omitted if that client was not authenticated.',
}

/** The optional response fields of `ownershipFields`. `paused` names the work that stops, such as "delivery". */
export function ownershipMembers(paused: string): Members {
  const description = `Why ${paused} is paused, such as a permission that the owner has lost. Omitted otherwise.`
  return { owner: OWNER, blocked_reason: { type: 'string', description } }
}
