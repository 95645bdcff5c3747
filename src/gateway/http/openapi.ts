import { NOT_ALLOWED } from '../../base/http-problem.ts'
import { DESCRIBED_AS, type HttpRoute, type JsonSchema, jsonAnswer } from '../../base/http-route.ts'
import { CHANGED } from '../../base/http-version.ts'
import { VERSION } from '../../base/version.ts'
import { FENCE_HEADERS } from './fence.ts'
import { IDEMPOTENCY_KEY } from './idempotency.ts'
import { TAGS } from './openapi-tags.ts'
import { gatewayProblems } from './problem.ts'

const PROBLEM: JsonSchema = {
  title: 'Problem',
  type: 'object',
  description: 'An error in the RFC 9457 problem details format. Some problem types add more fields.',
  additionalProperties: true,
  required: ['type', 'title', 'status', 'detail'],
  properties: {
    type: {
      type: 'string',
      description: 'A stable identifier for the problem type, such as `urn:millrace:problem:not-found`.',
    },
    title: { type: 'string', description: 'A short summary of the problem type.' },
    status: { type: 'integer', minimum: 400, maximum: 599, description: 'The HTTP status code.' },
    detail: { type: 'string', description: 'What went wrong with this request, and how to fix it.' },
  },
}

const ETAG = { description: 'The current version of the resource.', schema: { type: 'string' } }
const IF_MATCH: JsonSchema = {
  type: 'string',
  description: 'Apply the change only if the resource still has this ETag. Otherwise the response is 412.',
}
const IF_NONE_MATCH: JsonSchema = {
  type: 'string',
  description:
    'Set to `*` to apply the change only if the resource does not exist yet. Otherwise the response is 412.',
}
const IF_CHANGED: JsonSchema = {
  type: 'string',
  description: 'The ETag of your cached copy. The response is 304 if the resource has not changed.',
}

/** The route `/openapi.json`, which describes all routes that there are when it is asked, itself among them. */
export function openApiRoute(routes: Iterable<HttpRoute>): HttpRoute {
  return {
    method: 'GET',
    path: '/openapi.json',
    needs: 'nothing',
    isPlain: true,
    operation: 'getOpenApi',
    summary: 'Get the OpenAPI document',
    description: 'Returns the OpenAPI description of this API. Use it to generate a client.',
    example: {
      response: { openapi: '3.1.0', info: { title: 'Millrace HTTP API', version: VERSION }, paths: {} },
    },
    answers: { 200: { type: 'object', description: 'An OpenAPI 3.1 document.' } },
    handle: () => jsonAnswer(200, openApiOf(routes)),
  }
}

/** The description of the API as an OpenAPI 3.1 document. */
function openApiOf(routes: Iterable<HttpRoute>): object {
  const schemas: Record<string, unknown> = {}
  const paths: Record<string, Record<string, object>> = {}
  for (const route of routes) {
    if (route.isUnlisted === true) continue
    const path = route.path.replace(/:(\w+)/g, '{$1}')
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operationOf(route) }
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Millrace HTTP API',
      version: VERSION,
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
      description:
        'Read and write records, use the built-in services (such as rate limits, locks and webhooks), and monitor a Millrace broker. Request bodies are JSON. Errors use the RFC 9457 problem details format (`application/problem+json`).',
    },
    servers: [{ url: '/' }],
    // Not every listener asks who its clients are.
    security: [{}, { basic: [] }, { bearer: [] }],
    tags: Object.entries(TAGS).map(([name, description]) => ({ name, description })),
    'x-problem-types': [...gatewayProblems(), NOT_ALLOWED, CHANGED],
    paths: referring(paths, schemas),
    components: {
      schemas,
      securitySchemes: {
        basic: { type: 'http', scheme: 'basic', description: 'The username and password of a broker user.' },
        bearer: {
          type: 'http',
          scheme: 'bearer',
          description: 'An API key, or a JWT from your identity provider.',
        },
      },
    },
  }
}

/**
 * A part of the document in which each schema with a title is a reference to the one of that name among `schemas`, and each number has
 * the format by which languages with several kinds of numbers choose one.
 */
function referring(part: unknown, schemas: Record<string, unknown>): unknown {
  if (Array.isArray(part)) return part.map((one) => referring(one, schemas))
  if (typeof part !== 'object' || part === null) return part
  const { [DESCRIBED_AS]: described } = part as JsonSchema
  if (described !== undefined) return referring(described, schemas)
  const { title, ...rest } = Object.fromEntries(
    Object.entries(part).map(([name, value]) => [
      name,
      name === 'example' ? value : referring(value, schemas),
    ]),
  )
  const schema = { ...rest, ...formatOf(rest) }
  if (typeof title !== 'string') return title === undefined ? schema : { title, ...schema }
  schemas[title] ??= schema
  return { $ref: `#/components/schemas/${title}` }
}

const INT32_END = 2 ** 31

function formatOf({ type, minimum, maximum }: JsonSchema): { readonly format?: string } {
  const types = [type].flat()
  if (types.includes('number')) return { format: 'double' }
  if (!types.includes('integer')) return {}
  const isSmall = Number(minimum) >= -INT32_END && Number(maximum) < INT32_END
  return { format: isSmall ? 'int32' : 'int64' }
}

function operationOf(route: HttpRoute): object {
  const { method, path, operation, group, summary, query = {}, body, answers = { 200: {} } } = route
  const { isVersioned, isBodyOptional, example = {} } = route
  const parameter = (place: 'path' | 'query' | 'header', name: string, schema: JsonSchema): object => ({
    ...parameterOf(place, name, schema),
    ...exampleOf(example.parameters?.[name]),
  })
  const tagged = isVersioned === true && method !== 'DELETE' ? { headers: { ETag: ETAG } } : {}
  const inPath = [...path.matchAll(/:(\w+)/g)].map(([, name]) => name!)
  return {
    operationId: operation ?? operationIdOf(method, path),
    tags: [group ?? 'Broker'],
    ...(summary === undefined ? {} : { summary }),
    description: [route.description, permissionOf(route)].filter((text) => text !== undefined).join('\n\n'),
    ...(route.needs === 'nothing' ? { security: [] } : {}),
    parameters: [
      ...inPath.map((name) => parameter('path', name, route.parameters?.[name] ?? { type: 'string' })),
      ...Object.entries(query).map(([name, schema]) => parameter('query', name, schema)),
      ...Object.entries(headersOf(route)).map(([name, schema]) => parameter('header', name, schema)),
    ],
    ...(body === undefined
      ? {}
      : {
          requestBody: {
            required: isBodyOptional !== true,
            content: { 'application/json': { schema: body, ...exampleOf(example.request) } },
          },
        }),
    responses: {
      ...Object.fromEntries(
        Object.entries(answers).map(([status, schema]) => [
          status,
          { ...answerOf(route, Number(status), schema), ...tagged },
        ]),
      ),
      ...(isVersioned === true && method === 'GET'
        ? { 304: { description: 'The resource still has the ETag in `If-None-Match`.' } }
        : {}),
      ...(route.needs === 'nothing'
        ? {}
        : {
            401: problemAs('Credentials are missing or invalid.'),
            403: problemAs('The caller does not have permission for this operation.'),
          }),
      default: problemAs('Any other error.'),
    },
  }
}

/** The sentence that names the permission that a route requires, if the route declares one. */
function permissionOf({ needs }: HttpRoute): string | undefined {
  if (typeof needs !== 'object') return undefined
  return `If authorization is enabled, requires the \`${needs.operation}\` permission on the ${needs.type}.`
}

function exampleOf(example: unknown): object {
  return example === undefined ? {} : { example }
}

function problemAs(description: string): object {
  return { description, content: { 'application/problem+json': { schema: PROBLEM } } }
}

/** The headers that mean something to a route, by name. */
function headersOf({ method, isDecidedOnce, isVersioned }: HttpRoute): Readonly<Record<string, JsonSchema>> {
  const isRead = method === 'GET'
  return {
    ...(isDecidedOnce === true && !isRead ? { 'Idempotency-Key': IDEMPOTENCY_KEY, ...FENCE_HEADERS } : {}),
    ...(isVersioned === true && !isRead ? { 'If-Match': IF_MATCH } : {}),
    ...(isVersioned === true ? { 'If-None-Match': isRead ? IF_CHANGED : IF_NONE_MATCH } : {}),
  }
}

function parameterOf(place: 'path' | 'query' | 'header', name: string, schema: JsonSchema): object {
  const { description, ...rest } = schema
  return {
    name,
    in: place,
    ...(place === 'path' ? { required: true } : {}),
    ...(description === undefined ? {} : { description }),
    schema: rest,
  }
}

/** An answer without a shape is said to be there, and no more. */
function answerOf({ responses, example }: HttpRoute, status: number, schema: JsonSchema): object {
  const { description, contentMediaType = 'application/json', ...rest } = schema
  const shape = 'title' in rest ? { description, ...rest } : rest
  const media = { schema: shape, ...exampleOf(status < 300 ? example?.response : undefined) }
  return {
    description: responses?.[status] ?? description ?? 'Success',
    ...('type' in rest || 'anyOf' in rest ? { content: { [String(contentMediaType)]: media } } : {}),
  }
}

/** `getV1TopicsTopicRecords` for `GET /v1/topics/:topic/records`. */
function operationIdOf(method: string, path: string): string {
  const words = path.split(/[^a-zA-Z0-9]+/).filter((word) => word !== '')
  return method.toLowerCase() + words.map((word) => word[0]!.toUpperCase() + word.slice(1)).join('')
}
