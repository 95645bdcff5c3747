import { camelCase } from '../../sdk/javascript/src/transport/options.ts'
import { SchemaTypes } from './schema-types.ts'

/** The JSON Schemas of one operation's path parameters, query, request body and response body. */
export type OperationSchemas = Readonly<Record<'path' | 'query' | 'body' | 'response', object | undefined>>
type Components = Readonly<Record<string, object>>

/** Returns the components that `root` refers to, directly or not. */
function referencedBy(root: object, components: Components): Map<string, object> {
  const found = new Map([['', root]])
  for (const schema of found.values())
    for (const [, name] of JSON.stringify(schema).matchAll(/#\/components\/schemas\/(\w+)/g))
      found.set(name!, components[name!]!)
  found.delete('')
  return found
}

/** Returns the source of the types of the `Millrace` client, whose fields are in camelCase. */
export function modelsSource(operations: Record<string, OperationSchemas>, components: Components): string {
  const types = new SchemaTypes()
  const models = [...referencedBy(operations, components)].map(
    ([name, schema]) =>
      `${types.comment(Reflect.get(schema, 'description'))}export type ${name} = ${types.of(schema)}\n`,
  )
  const members = Object.entries(operations).map(([name, schemas]) => {
    const parts = Object.entries(schemas).map(
      ([part, schema]) => `${part}: ${schema ? types.of(schema) : 'never'}`,
    )
    return `"${name}": {\n${parts.join('\n')}\n}`
  })
  const text = `${models.join('\n')}\nexport interface Operations {\n${members.join('\n')}\n}\n`
  const field = /(?<=^")\w+(?="\??:)/gm
  const fields = new Set(text.match(field))
  return text
    .replace(field, camelCase)
    .replace(/(?<=`)\w+(?=`)/g, (word) => (fields.has(word) ? camelCase(word) : word))
}

/** Returns the source of the tables by which the `Millrace` client renames and validates fields. */
export function schemasSource(operations: Record<string, OperationSchemas>, components: Components): string {
  const requests = Object.entries(operations).map(
    ([name, { response: _, ...parts }]) => [name, parts] as const,
  )
  const withoutAnnotations = (key: string, value: unknown) => {
    if (['description', 'format', 'default'].includes(key) && typeof value !== 'object') return undefined
    return key === '$ref' ? String(value).split('/').pop() : value
  }
  const table = (rows: Iterable<readonly [string, object]>) =>
    `{\n${[...rows].map(([name, row]) => `"${name}": ${JSON.stringify(row, withoutAnnotations)},\n`).join('')}}`
  const responses = Object.values(operations).map(({ response }) => response)
  return `import type { Schema } from '../transport/schema.ts'
import type { Operations } from './models.ts'

export const REQUESTS: Record<keyof Operations, { path?: Schema; query?: Schema; body?: Schema }> = ${table(requests)}

export const SCHEMAS: Record<string, Schema> = ${table(referencedBy(requests, components))}

/** The response fields that hold user data, such as a payload. */
export const USER_DATA_FIELDS = new Set(${JSON.stringify(userDataFields(referencedBy(responses, components).values()))})
`
}

/** Returns the fields whose keys the user chooses. Throws if another field of the same name needs renaming. */
function userDataFields(schemas: Iterable<object>): string[] {
  const fields = [...schemas]
    .flatMap((schema) => Object.entries<{ items?: object }>(Reflect.get(schema, 'properties') ?? {}))
    .map(([name, schema]) => ({ name, type: new SchemaTypes().of(schema.items ?? schema) }))
  const names = new Set(fields.filter(({ type }) => /^unknown|^{\n\[name/.test(type)).map(({ name }) => name))
  const ambiguous = fields.find(({ name, type }) => names.has(name) && /^[A-Z]/.test(type))
  if (ambiguous) throw new Error(`the field ${ambiguous.name} holds user data in only some responses`)
  return [...names]
}
