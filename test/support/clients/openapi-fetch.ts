import { Ajv2020, type ValidateFunction } from 'ajv/dist/2020.js'
import { expect } from 'vitest'

interface ResponseSpec {
  readonly content?: Readonly<Record<string, unknown>>
}
interface OpenApiDocument {
  readonly paths: Readonly<
    Record<string, Record<string, { readonly responses: Readonly<Record<string, ResponseSpec>> }>>
  >
}

/**
 * Returns a `fetch` that validates each response against the broker's /openapi.json. Undocumented properties
 * fail, unless the schema explicitly allows them.
 */
export function openApiFetch(
  documentHeaders: Record<string, string> = {},
): (url: string, init?: RequestInit) => Promise<Response> {
  let loading: Promise<(url: string, method: string, response: Response) => Promise<void>> | null = null
  return async (url, init = {}) => {
    const response = await fetch(url, init)
    loading ??= checkerOf(new URL('/openapi.json', url), documentHeaders)
    const check = await loading
    await check(url, init.method ?? 'GET', response)
    return response
  }
}

/** Checkers by the text of their OpenAPI document, so that tests share the compiled schemas. */
const checkers = new Map<string, ReturnType<typeof createChecker>>()

async function checkerOf(url: URL, headers: Record<string, string>) {
  const text = await (await fetch(url, { headers })).text()
  if (!checkers.has(text)) checkers.set(text, createChecker(JSON.parse(text)))
  return checkers.get(text)!
}

function createChecker(description: OpenApiDocument) {
  const ajv = new Ajv2020({ strict: false, allErrors: true, validateFormats: false })
  ajv.addSchema(strictSchema(description) as object, 'api')
  const validators = new Map<string, ValidateFunction>()
  return async (requestUrl: string, method: string, response: Response): Promise<void> => {
    const schema = locateSchema(description, new URL(requestUrl).pathname, method.toLowerCase(), response)
    if (schema === null) return
    const text = await response.clone().text()
    const isJson = schema.type.endsWith('json')
    const validate = validators.get(schema.pointer) ?? ajv.compile({ $ref: `api#/${schema.pointer}/schema` })
    validators.set(schema.pointer, validate)
    validate(isJson ? JSON.parse(text) : text)
    expect(
      validate.errors,
      `${method} ${requestUrl} returned ${response.status} ${text.slice(0, 300)}`,
    ).toBeNull()
  }
}

/** Finds the schema of a response, or returns null if it has no body, is a stream, or matches no route. */
function locateSchema({ paths }: OpenApiDocument, path: string, method: string, response: Response) {
  const type = response.headers.get('content-type')?.split(';', 1)[0] ?? ''
  if (response.status === 304 || type === 'text/event-stream') return null
  const templates = Object.keys(paths).sort((a, b) => Number(a.includes('{')) - Number(b.includes('{')))
  const found = templates.find(
    (name) =>
      paths[name]![method] !== undefined &&
      new RegExp(`^${name.replace(/\{\w+\}/g, '[^/]+').replaceAll('.', '\\.')}$`).test(path),
  )
  const responses = found === undefined ? undefined : paths[found]![method]?.responses
  if (responses === undefined) {
    expect([404, 405], `${method} ${path} is not in the OpenAPI document`).toContain(response.status)
    return null
  }
  const hasExactStatus = responses[response.status]?.content?.[type] !== undefined
  const status = hasExactStatus ? response.status : 'default'
  expect(responses[status]?.content, `${method} ${path} ${response.status}`).toHaveProperty([type])
  const parts = ['paths', found!, method, 'responses', status, 'content', type]
  const pointer = parts
    .map((part) => encodeURIComponent(String(part).replaceAll('~', '~0').replaceAll('/', '~1')))
    .join('/')
  return { type, pointer }
}

/** Copies a schema, adding `additionalProperties: false` to object schemas that do not specify it. */
export function strictSchema(part: unknown): unknown {
  if (Array.isArray(part)) return part.map(strictSchema)
  if (typeof part !== 'object' || part === null) return part
  const members = Object.fromEntries(Object.entries(part).map(([name, value]) => [name, strictSchema(value)]))
  const isOpen =
    !('properties' in members) || 'additionalProperties' in members || members['type'] !== 'object'
  return isOpen ? members : { ...members, additionalProperties: false }
}
