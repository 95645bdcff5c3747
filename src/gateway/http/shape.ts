import type { HttpRoute, JsonSchema } from '../../base/http-route.ts'

/** The schemas of a route as fastify takes them. */
export function schemaOf({ parameters, query, body, readsItself }: HttpRoute): Record<string, unknown> {
  const isRead = readsItself === true
  const properties = isRead && query !== undefined ? withoutPatterns(query) : query
  return {
    ...(parameters === undefined || isRead ? {} : { params: { type: 'object', properties: parameters } }),
    ...(properties === undefined
      ? {}
      : { querystring: { type: 'object', properties, additionalProperties: false } }),
    ...(body === undefined || isRead ? {} : { body }),
  }
}

function withoutPatterns(schemas: Readonly<Record<string, JsonSchema>>): Record<string, JsonSchema> {
  return Object.fromEntries(
    Object.entries(schemas).map(([name, { pattern: _, ...schema }]) => [name, schema]),
  )
}

/** Texts of a path or a query in the types that their schemas name, where they can be read so: a schema refuses the others. */
export function typed(
  texts: Readonly<Record<string, string>>,
  schemas: Readonly<Record<string, JsonSchema>> = {},
): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(texts).map(([name, text]) => [name, typedValue(text, schemas[name]?.['type'])]),
  )
}

function typedValue(text: string, type: unknown): unknown {
  if ((type === 'integer' || type === 'number') && /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(text))
    return Number(text)
  if (type === 'boolean' && (text === 'true' || text === 'false')) return text === 'true'
  return text
}

/** A finding of the validator, as far as it is told. */
interface ShapeFault {
  readonly keyword: string
  readonly instancePath: string
  readonly params: Readonly<Record<string, unknown>>
  readonly message?: string
  /** The schema that the value is not as. */
  readonly parentSchema?: JsonSchema
}

const PLACES: Readonly<Record<string, string>> = {
  params: 'the path',
  querystring: 'the query string',
  body: 'the request body',
}

/** The sentence that tells a client what is wrong with its request, and where. */
export function shapeFault(fault: ShapeFault, place: string): string {
  const { keyword, instancePath, params, message, parentSchema = {} } = fault
  const at = instancePath.slice(1)
  const isNamed = at !== '' && place !== 'body'
  const where = isNamed ? at : `${PLACES[place] ?? place}${at === '' ? '' : ` at ${at}`}`
  if (keyword === 'additionalProperties')
    return `${where} has an unknown field '${params['additionalProperty']}': ${knownFields(parentSchema)}`
  if (keyword === 'required') return `${where} is missing the required field '${params['missingProperty']}'`
  if (keyword === 'enum')
    return `${where} must be one of ${(params['allowedValues'] as unknown[]).join(', ')}`
  if (keyword === 'type') return `${where} must be of type ${[params['type']].flat().join(' or ')}`
  const about = keyword === 'pattern' ? parentSchema['description'] : undefined
  return `${where} ${message ?? 'is invalid'}${about === undefined ? '' : ` (${about})`}`
}

function knownFields({ properties = {} }: JsonSchema): string {
  const names = Object.keys(properties as object)
  return names.length === 0
    ? 'no fields are allowed'
    : `expected ${names.length === 1 ? '' : 'one of '}${names.join(', ')}`
}
