import type { Environment } from '../../base/environment.ts'
import { type Steps, TimeSlice } from '../../base/time-slice.ts'
import { VERSION } from '../../base/version.ts'
import { PRECONDITION_FAILED } from '../../endpoint/conditional-requests.ts'
import { PERMISSION_DENIED } from '../../endpoint/http-problem.ts'
import { type HttpResponse, type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { type JsonSchema, OPENAPI_SCHEMA } from '../../endpoint/json-schemas.ts'
import { FENCE_HEADERS } from './fencing-headers.ts'
import type { HttpRoutes } from './http-routes.ts'
import { IDEMPOTENCY_KEY_SCHEMA } from './idempotency.ts'
import { OPENAPI_TAGS } from './openapi-tags.ts'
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
const IF_NONE_MATCH_ON_READ: JsonSchema = {
  type: 'string',
  description: 'The ETag of your cached copy. The response is 304 if the resource has not changed.',
}

/** Returns the route `/openapi.json`, which describes all routes, including itself. The first request builds it. */
export function openApiRoute(routes: HttpRoutes, environment: Environment): HttpRoute {
  let building: Promise<HttpResponse> | null = null
  return {
    method: 'GET',
    path: '/openapi.json',
    requires: 'nothing',
    operation: 'getOpenApi',
    summary: 'Get the OpenAPI document',
    description: 'Returns the OpenAPI description of this API. Use it to generate a client.',
    example: {
      response: { openapi: '3.1.0', info: { title: 'Millrace HTTP API', version: VERSION }, paths: {} },
    },
    responseSchemas: { 200: { type: 'object', description: 'An OpenAPI 3.1 document.' } },
    async handle() {
      await routes.loadAll()
      building ??= new TimeSlice(environment)
        .run(buildOpenApiDocument(routes))
        .then((json) => jsonResponse(200, json))
      return building
    },
  }
}

/** Builds the OpenAPI 3.1 document for the given routes. Serialization omits its undefined fields. */
function* buildOpenApiDocument(routes: Iterable<HttpRoute>): Steps<object> {
  const schemas: Record<string, unknown> = {}
  const paths: Record<string, Record<string, unknown>> = {}
  for (const route of routes) {
    if (route.isUnlisted === true) continue
    const path = route.path.replace(/:(\w+)/g, '{$1}')
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: describeOperation(route) }
    yield
  }
  for (const operations of Object.values(paths))
    for (const [method, operation] of Object.entries(operations)) {
      operations[method] = extractSchemaRefs(operation, schemas)
      yield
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
    // The empty entry allows anonymous access, because authentication may be disabled.
    security: [{}, { basic: [] }, { bearer: [] }],
    tags: Object.entries(OPENAPI_TAGS).map(([name, description]) => ({ name, description })),
    'x-problem-types': [...gatewayProblems(), PERMISSION_DENIED, PRECONDITION_FAILED],
    paths,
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
 * Returns a copy of a document node in which every titled schema is moved to `schemas` and replaced by a
 * `$ref`. Also adds a `format` to numeric schemas, so that code generators can choose a numeric type.
 */
function extractSchemaRefs(node: unknown, schemas: Record<string, unknown>): unknown {
  if (Array.isArray(node)) return node.map((item) => extractSchemaRefs(item, schemas))
  if (typeof node !== 'object' || node === null) return node
  const { [OPENAPI_SCHEMA]: documentedSchema } = node as JsonSchema
  if (documentedSchema !== undefined) return extractSchemaRefs(documentedSchema, schemas)
  const { title, ...rest } = Object.fromEntries(
    Object.entries(node).map(([name, value]) => [
      name,
      name === 'example' ? value : extractSchemaRefs(value, schemas),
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
  const isInt32 = Number(minimum) >= -INT32_END && Number(maximum) < INT32_END
  return { format: isInt32 ? 'int32' : 'int64' }
}

function describeOperation(route: HttpRoute): object {
  const { method, path, operation, group, summary, query = {}, body, responseSchemas = { 200: {} } } = route
  const { isVersioned, isBodyOptional, example = {} } = route
  const parameter = (location: 'path' | 'query' | 'header', name: string, schema: JsonSchema): object => ({
    ...describeParameter(location, name, schema),
    example: example.parameters?.[name],
  })
  const etagHeader = isVersioned === true && method !== 'DELETE' ? { headers: { ETag: ETAG } } : {}
  const pathParameters = [...path.matchAll(/:(\w+)/g)].map(([, name]) => name!)
  return {
    operationId: operation ?? operationIdOf(method, path),
    tags: [group ?? 'Broker'],
    summary,
    description: [route.description, describePermission(route)]
      .filter((text) => text !== undefined)
      .join('\n\n'),
    ...(route.requires === 'nothing' ? { security: [] } : {}),
    parameters: [
      ...pathParameters.map((name) =>
        parameter('path', name, route.parameters?.[name] ?? { type: 'string' }),
      ),
      ...Object.entries(query).map(([name, schema]) => parameter('query', name, schema)),
      ...Object.entries(headersOf(route)).map(([name, schema]) => parameter('header', name, schema)),
    ],
    requestBody: body && {
      required: isBodyOptional !== true,
      content: { 'application/json': { schema: body, example: example.request } },
    },
    responses: {
      ...Object.fromEntries(
        Object.entries(responseSchemas).map(([status, schema]) => [
          status,
          { ...describeResponse(route, Number(status), schema), ...etagHeader },
        ]),
      ),
      ...(isVersioned === true && method === 'GET'
        ? { 304: { description: 'The resource still has the ETag in `If-None-Match`.' } }
        : {}),
      ...(route.requires === 'nothing'
        ? {}
        : {
            401: describeProblem('Credentials are missing or invalid.'),
            403: describeProblem('The caller does not have permission for this operation.'),
          }),
      default: describeProblem('Any other error.'),
    },
  }
}

/** Returns a sentence that names the permission a route requires, or undefined if the route declares none. */
function describePermission({ requires }: HttpRoute): string | undefined {
  if (typeof requires !== 'object') return undefined
  return `If authorization is enabled, requires the \`${requires.operation}\` permission on the ${requires.type}.`
}

function describeProblem(description: string): object {
  return { description, content: { 'application/problem+json': { schema: PROBLEM } } }
}

/** Returns the schemas of the request headers that a route supports, by header name. */
function headersOf({
  method,
  isIdempotent,
  rejectsFencing,
  isVersioned,
}: HttpRoute): Readonly<Record<string, JsonSchema>> {
  const isRead = method === 'GET'
  return {
    ...(isIdempotent === true && !isRead
      ? { 'Idempotency-Key': IDEMPOTENCY_KEY_SCHEMA, ...(rejectsFencing === true ? {} : FENCE_HEADERS) }
      : {}),
    ...(isVersioned === true && !isRead ? { 'If-Match': IF_MATCH } : {}),
    ...(isVersioned === true ? { 'If-None-Match': isRead ? IF_NONE_MATCH_ON_READ : IF_NONE_MATCH } : {}),
  }
}

function describeParameter(location: 'path' | 'query' | 'header', name: string, schema: JsonSchema): object {
  const { description, ...rest } = schema
  return {
    name,
    in: location,
    ...(location === 'path' ? { required: true } : {}),
    description,
    schema: rest,
  }
}

/**
 * Builds an OpenAPI response object. If the schema has no type, the response gets a description but no
 * content.
 */
function describeResponse({ responses, example }: HttpRoute, status: number, schema: JsonSchema): object {
  const { description, contentMediaType = 'application/json', ...rest } = schema
  const bodySchema = 'title' in rest ? { description, ...rest } : rest
  const media = { schema: bodySchema, example: status < 300 ? example?.response : undefined }
  return {
    description: responses?.[status] ?? description ?? 'Success',
    ...('type' in rest || 'anyOf' in rest ? { content: { [String(contentMediaType)]: media } } : {}),
  }
}

/** Derives a default operation ID, such as `getV1TopicsTopicRecords` for `GET /v1/topics/:topic/records`. */
function operationIdOf(method: string, path: string): string {
  const words = path.split(/[^a-zA-Z0-9]+/).filter((word) => word !== '')
  return method.toLowerCase() + words.map((word) => word[0]!.toUpperCase() + word.slice(1)).join('')
}
