import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { SchemaTypes } from './client/schema-types.ts'

/**
 * Writes the types of the HTTP client from docs/reference/openapi.json, in the form that openapi-fetch reads. `--check` writes nothing and fails on
 * a difference. (openapi-typescript, which makes the same, has no compiler to work with in TypeScript 7.)
 */

const PATH = join('src', 'http-client', 'generated', 'paths.ts')
const METHODS = ['get', 'put', 'post', 'delete'] as const
const PLACES = ['query', 'header', 'path'] as const

interface Parameter {
  readonly name: string
  readonly in: (typeof PLACES)[number]
  readonly required?: boolean
  readonly description?: string
  readonly schema: object
}
type Content = Readonly<Record<string, { readonly schema: object }>>
interface Operation {
  readonly summary?: string
  readonly parameters: readonly Parameter[]
  readonly requestBody?: { readonly content: Content }
  readonly responses: Readonly<
    Record<string, { readonly content?: Content; readonly headers?: Readonly<Record<string, unknown>> }>
  >
}
interface Description {
  readonly paths: Readonly<Record<string, { readonly [Method in (typeof METHODS)[number]]?: Operation }>>
  readonly components: { readonly schemas: Readonly<Record<string, object>> }
}

const types = new SchemaTypes()

function contentType(content: Content): string {
  const kinds = Object.entries(content).map(
    ([kind, { schema }]) => `${JSON.stringify(kind)}: ${types.of(schema)}`,
  )
  return `{ ${kinds.join('; ')} }`
}

function parametersType(parameters: readonly Parameter[]): string {
  const groups = PLACES.map((place) => {
    const own = parameters.filter((one) => one.in === place)
    if (own.length === 0) return `${place}?: never`
    const members = own.map(({ name, required, description, schema }) =>
      types.member(name, { description, ...schema }, required === true),
    )
    return `${place}${own.some(({ required }) => required) ? '' : '?'}: {\n${members.join('\n')}\n}`
  })
  return `{ ${groups.join('; ')}; cookie?: never }`
}

function operationType({ summary, parameters, requestBody, responses }: Operation, method: string): string {
  const answers = Object.entries(responses).map(([status, { content, headers = {} }]) => {
    const named = Object.keys(headers).map((name) => `${JSON.stringify(name)}?: string; `)
    const body = content === undefined ? 'content?: never' : `content: ${contentType(content)}`
    return `${status}: { headers: { ${named.join('')}[name: string]: unknown }; ${body} }`
  })
  const body =
    requestBody === undefined
      ? 'requestBody?: never'
      : `requestBody: { content: ${contentType(requestBody.content)} }`
  return `${types.comment(summary)}${method}: {
parameters: ${parametersType(parameters)}
${body}
responses: {
${answers.join('\n')}
}
}`
}

function source({ paths, components }: Description): string {
  const schemas = Object.entries(components.schemas).map(
    ([name, schema]) =>
      `${types.comment((schema as { description?: string }).description)}export type ${name} = ${types.of(schema)}\n`,
  )
  const items = Object.entries(paths).map(([path, item]) => {
    const methods = METHODS.map((method) => {
      const operation = item[method]
      return operation === undefined ? `${method}?: never` : operationType(operation, method)
    })
    return `${JSON.stringify(path)}: {\n${methods.join('\n')}\n}`
  })
  return `// Written by scripts/generate-client.ts from docs/reference/openapi.json: \`npm run generate\`.

${schemas.join('\n')}
/** The paths of the HTTP listener, with what each takes and answers. */
export interface Paths {
${items.join('\n')}
}
`
}

/** The source with each line as deep as the braces around it. */
function indented(text: string): string {
  let depth = 0
  const lines = text.split('\n').map((line) => {
    if (line.startsWith('}')) depth--
    const shown = line === '' ? '' : '  '.repeat(depth) + line
    if (line.endsWith('{')) depth++
    return shown
  })
  return lines.join('\n')
}

const text = indented(
  source(JSON.parse(readFileSync(join('docs', 'reference/openapi.json'), 'utf8')) as Description),
)
const present = existsSync(PATH) ? readFileSync(PATH, 'utf8') : ''
if (present !== text && process.argv.includes('--check')) {
  console.error(`${PATH} is not what docs/reference/openapi.json says. Run \`npm run generate\`.`)
  process.exitCode = 1
} else if (present !== text) {
  mkdirSync(dirname(PATH), { recursive: true })
  writeFileSync(PATH, text)
}
