import { request } from 'node:http'
import { Ajv } from 'ajv'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { HttpRoutes } from '../../../src/gateway/http/http-routes.ts'
import { OPENAPI_TAGS } from '../../../src/gateway/http/openapi-tags.ts'
import { schemasOf } from '../../../src/gateway/http/request-validation.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { strictSchema } from '../../support/clients/openapi-fetch.ts'

interface Schema {
  readonly type?: string | readonly string[]
  readonly format?: string
  readonly properties?: Readonly<Record<string, Schema>>
  readonly anyOf?: readonly Schema[]
  readonly additionalProperties?: unknown
}
interface WithExample {
  readonly schema: object
  readonly example?: unknown
}
type Content = Readonly<Record<string, WithExample>>
interface Operation {
  readonly summary?: string
  readonly description: string
  readonly parameters: readonly (WithExample & { readonly name: string; readonly in: string })[]
  readonly requestBody?: { readonly content: Content }
  readonly responses: Readonly<Record<string, { readonly description: string; readonly content?: Content }>>
  readonly operationId: string
  readonly tags: readonly string[]
}
interface OpenApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

/** Yields every nested object with its path, treating each as a schema. */
function* schemasIn(part: unknown, path: string): Generator<readonly [string, Schema]> {
  if (typeof part !== 'object' || part === null) return
  yield [path, part]
  for (const [name, value] of Object.entries(part))
    if (name !== 'example') yield* schemasIn(value, `${path}/${name}`)
}

let description: OpenApiDocument
let schemas: readonly (readonly [string, Schema])[]
let routes: HttpRoutes
beforeAll(async () => {
  const add = vi.spyOn(HttpRoutes.prototype, 'add')
  const broker = await MemoryBroker.withServices(...BUILT_IN_SERVICES.map((service) => service.clone()))
  routes = await (add.mock.contexts[0] as HttpRoutes).loadAll()
  add.mockRestore()
  description = (await (await fetch(`${broker.httpUrl}/openapi.json`)).json()) as OpenApiDocument
  await broker.stop()
  schemas = [...schemasIn(description, '')]
})

// Client generators depend on these properties. See test/interop/generated-clients.nightly.test.ts.
describe('the OpenAPI document', () => {
  const pathsMatching = (matches: (schema: Schema) => boolean): readonly string[] =>
    schemas.filter(([, schema]) => matches(schema)).map(([path]) => path)

  it('gives each operation a unique, descriptive operationId', () => {
    const operations = Object.values(description.paths).flatMap((methods) => Object.values(methods))
    const names = operations.map(({ operationId }) => operationId)
    expect(new Set(names).size).toBe(names.length)
    expect(names.filter((name) => !/^[a-z]+([A-Z][a-z]+)+$/.test(name) || /V1/.test(name))).toEqual([])
    expect(new Set(operations.flatMap(({ tags }) => tags))).toEqual(new Set(Object.keys(OPENAPI_TAGS)))
  })

  it('defines every object and anyOf schema as a named component', () => {
    const unnamed = pathsMatching(({ properties, anyOf }) => properties !== undefined || Array.isArray(anyOf))
    expect(
      unnamed.filter((path) => !/^\/components\/schemas\/\w+$/.test(path)),
      'give each of these schemas a title',
    ).toEqual([])
  })

  it('expresses type unions only with anyOf, and never with a map alternative', () => {
    const isMixed = ({ type }: Schema) =>
      Array.isArray(type) && type.filter((one) => one !== 'null').length > 1
    expect(pathsMatching(isMixed)).toEqual([])
    const isMap = (schema: Schema) => schema.type === 'object' && schema.properties === undefined
    expect(pathsMatching(({ anyOf }) => Array.isArray(anyOf) && anyOf.some(isMap))).toEqual([])
  })

  it('gives every number a format, because epoch milliseconds overflow a Java int', () => {
    const isNumber = ({ type }: Schema) => [type].flat().some((one) => one === 'integer' || one === 'number')
    expect(pathsMatching((schema) => isNumber(schema) && schema.format === undefined)).toEqual([])
    const { StoredRecord, RecordPage } = description.components.schemas
    expect(RecordPage).toBeDefined()
    expect(StoredRecord!.properties!['timestamp']).toMatchObject({ type: 'integer', format: 'int64' })
    expect(StoredRecord!.properties!['partition']).toMatchObject({ type: 'integer', format: 'int32' })
  })

  it('has no property names that collide in camelCase', () => {
    const normalize = (name: string) => name.replace(/[_-]/g, '').toLowerCase()
    const clashes = pathsMatching(({ properties = {} }) => {
      const names = Object.keys(properties).map(normalize)
      return new Set(names).size < names.length
    })
    expect(clashes).toEqual([])
  })
})

const SENTENCE = /^[A-Z].*\.$/s

/** Lists the texts of an operation that are missing or malformed. */
function* textErrors({ summary = '', description, responses }: Operation): Generator<string> {
  if (!/^[A-Z].{0,58}[^.]$/.test(summary))
    yield `summary must be capitalized, with at most 60 characters and no final period: ${summary}`
  // The permission sentence is generated, so it does not count as a description.
  if (!SENTENCE.test(description) || description.startsWith('If authorization is enabled'))
    yield `description must be a sentence: ${description}`
  for (const [status, response] of Object.entries(responses))
    if (!SENTENCE.test(response.description) || response.description.split(' ').length < 3)
      yield `response ${status} must be a sentence of at least three words: ${response.description}`
}

/** Lists the parts of an operation that have an example or need one. */
function* examplesOf({ parameters, requestBody, responses }: Operation): Generator<[string, WithExample]> {
  for (const parameter of parameters)
    if (parameter.in === 'path' || 'example' in parameter) yield [`parameter ${parameter.name}`, parameter]
  for (const media of Object.values(requestBody?.content ?? {})) yield ['request', media]
  for (const [status, { content = {} }] of Object.entries(responses))
    if (status.startsWith('2'))
      for (const media of Object.values(content)) yield [`response ${status}`, media]
}

describe.each(Object.keys(OPENAPI_TAGS))('the operations tagged %s', (tag) => {
  function errorsOf(check: (operation: Operation) => Iterable<string>): readonly string[] {
    const operations = Object.values(description.paths)
      .flatMap((methods) => Object.values(methods))
      .filter(({ tags }) => tags.includes(tag))
    expect(operations).not.toEqual([])
    return operations.flatMap((one) => Array.from(check(one), (error) => `${one.operationId} ${error}`))
  }

  it('have a summary, a description and response descriptions', () => {
    expect(OPENAPI_TAGS[tag]).toMatch(SENTENCE)
    expect(errorsOf(textErrors)).toEqual([])
  })

  it('have examples that match their schemas', () => {
    const ajv = new Ajv2020({ strict: false, validateFormats: false })
    const components = strictSchema(description.components)
    const errors = errorsOf(function* (operation) {
      for (const [part, { schema, example }] of examplesOf(operation)) {
        if (example === undefined) yield `${part}: no example`
        else if (!ajv.validate({ ...schema, components }, example))
          yield `${part}: ${ajv.errorsText()} ${JSON.stringify(ajv.errors?.[0]?.params)}`
      }
    })
    expect(errors).toEqual([])
  })
})

it('has request schemas that compile, which the listener first tries when a request arrives', () => {
  const ajv = new Ajv({ useDefaults: true, allowUnionTypes: true, keywords: ['x-duration'] })
  expect.hasAssertions()
  for (const route of routes)
    for (const schema of Object.values(schemasOf(route)))
      expect(() => ajv.compile(schema as object), `${route.method} ${route.path}`).not.toThrow()
})

it('rejects unknown fields at every depth of a request body, except in the format that Envoy defines', () => {
  const open = [...routes].flatMap(({ method, path, body }) =>
    [...schemasIn(body, `${method} ${path}`)].filter(
      ([, schema]) => schema.properties && schema.additionalProperties !== false && path !== '/json',
    ),
  )
  expect(open.map(([path]) => path)).toEqual([])
})

it('rejects a body, a query parameter or a precondition in every operation that would ignore it', async () => {
  const broker = await MemoryBroker.withServices(...BUILT_IN_SERVICES.map((service) => service.clone()))
  onTestFinished(() => broker.stop())
  // `fetch` cannot send a body with GET.
  const send = (method: string, url: string, body: string, headers = {}) =>
    new Promise<string>((resolve, reject) => {
      const content = body && { 'content-type': 'application/json', 'content-length': body.length }
      request(broker.httpUrl + url, { method, headers: { ...content, ...headers } }, async (response) =>
        resolve(`${response.statusCode} ${Buffer.concat(await response.toArray())}`),
      )
        .on('error', reject)
        .end(body)
    })
  const api = [...routes].filter(({ path }) => path.startsWith('/v1/'))
  expect(api.length).toBeGreaterThan(150)
  for (const { method, path, body, isVersioned } of api) {
    const { parameters } = description.paths[path.replace(/:(\w+)/g, '{$1}')]?.[method.toLowerCase()] ?? {}
    if (parameters === undefined) continue
    const url = path.replace(/:(\w+)/g, (_, key) =>
      encodeURIComponent(`${parameters.find(({ name }) => name === key)!.example}`),
    )
    const name = `${method} ${path}`
    if (body === undefined) {
      expect
        .soft(await send(method, url, '{"dry_run":true}'), name)
        .toMatch(/^400 .*('dry_run'|reads no request body)/)
      expect.soft(await send(method, `${url}?unheard_of=1`, ''), name).toMatch(/^400 .*'unheard_of'/)
    }
    if (method !== 'GET' && isVersioned !== true)
      expect.soft(await send(method, url, '{}', { 'if-match': '"1"' }), name).toMatch(/^400 .*has no ETag/)
  }
})
