import { Ajv2020, type ValidateFunction } from 'ajv/dist/2020.js'
import { expect } from 'vitest'

interface Answer {
  readonly content?: Readonly<Record<string, unknown>>
}
interface Description {
  readonly paths: Readonly<
    Record<string, Record<string, { readonly responses: Readonly<Record<string, Answer>> }>>
  >
}

/**
 * A fetch that looks whether each answer is what the broker's own /openapi.json says of it. A member that is not described there is wrong
 * too, unless the description lets others be.
 */
export function describedFetch(): (url: string, init?: RequestInit) => Promise<Response> {
  let loading: Promise<(url: string, method: string, response: Response) => Promise<void>> | null = null
  return async (url, init = {}) => {
    const response = await fetch(url, init)
    loading ??= checkerOf(new URL('/openapi.json', url))
    const check = await loading
    await check(url, init.method ?? 'GET', response)
    return response
  }
}

async function checkerOf(url: URL) {
  const description = (await (await fetch(url)).json()) as Description
  const ajv = new Ajv2020({ strict: false, allErrors: true, validateFormats: false })
  ajv.addSchema(closed(description) as object, 'api')
  const validators = new Map<string, ValidateFunction>()
  return async (asked: string, method: string, response: Response): Promise<void> => {
    const place = placeOf(description, new URL(asked).pathname, method.toLowerCase(), response)
    if (place === null) return
    const text = await response.clone().text()
    const isJson = place.type.endsWith('json')
    const validate = validators.get(place.pointer) ?? ajv.compile({ $ref: `api#/${place.pointer}/schema` })
    validators.set(place.pointer, validate)
    validate(isJson ? JSON.parse(text) : text)
    expect(
      validate.errors,
      `${method} ${asked} is answered ${response.status} ${text.slice(0, 300)}`,
    ).toBeNull()
  }
}

/** The place of the schema for an answer; null: it has no body, or one that does not end. */
function placeOf({ paths }: Description, path: string, method: string, response: Response) {
  const type = response.headers.get('content-type')?.split(';', 1)[0] ?? ''
  if (response.status === 304 || type === 'text/event-stream') return null
  const named = Object.keys(paths).sort(
    (one, other) => Number(one.includes('{')) - Number(other.includes('{')),
  )
  const found = named.find(
    (name) =>
      paths[name]![method] !== undefined &&
      new RegExp(`^${name.replace(/\{\w+\}/g, '[^/]+').replaceAll('.', '\\.')}$`).test(path),
  )
  const responses = found === undefined ? undefined : paths[found]![method]?.responses
  if (responses === undefined) {
    expect([404, 405], `${method} ${path} is not described`).toContain(response.status)
    return null
  }
  const isOwn = responses[response.status]?.content?.[type] !== undefined
  const status = isOwn ? response.status : 'default'
  expect(responses[status]?.content, `${method} ${path} ${response.status}`).toHaveProperty([type])
  const parts = ['paths', found!, method, 'responses', status, 'content', type]
  const pointer = parts
    .map((part) => encodeURIComponent(String(part).replaceAll('~', '~0').replaceAll('/', '~1')))
    .join('/')
  return { type, pointer }
}

/** The description with objects that have no other members than those it names, where it does not say otherwise. */
export function closed(part: unknown): unknown {
  if (Array.isArray(part)) return part.map(closed)
  if (typeof part !== 'object' || part === null) return part
  const members = Object.fromEntries(Object.entries(part).map(([name, value]) => [name, closed(value)]))
  const isOpen =
    !('properties' in members) || 'additionalProperties' in members || members['type'] !== 'object'
  return isOpen ? members : { ...members, additionalProperties: false }
}
