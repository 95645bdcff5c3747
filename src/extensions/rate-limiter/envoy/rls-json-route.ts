import { createProblemResponse } from '../../api/http-problem.ts'
import { type HttpRoute, type JsonSchema, jsonResponse, OPENAPI_SCHEMA } from '../../api/http-route.ts'
import { LIMITER_ROUTE_DOCS } from '../http/route-docs.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import { RlsHandler } from './rls-handler.ts'
import {
  overallCode,
  parseRlsUnit,
  type RlsDescriptor,
  type RlsEntry,
  type RlsStatus,
} from './rls-messages.ts'

/** Returns the schema of an unsigned integer in proto3 JSON, which may be a number or a string. */
function protoIntegerSchema(description: string): JsonSchema {
  const number = { type: 'integer', minimum: 0, description }
  return { ...number, type: ['integer', 'string'], pattern: '^\\d{1,10}$', [OPENAPI_SCHEMA]: number }
}

const HITS = protoIntegerSchema(
  'The rate limit quota charged for each Envoy descriptor. If 0 or omitted, the cost is 1.',
)
const DESCRIPTOR_HITS = protoIntegerSchema(
  'The rate limit cost for this Envoy descriptor only. It is charged even if it exceeds the remaining quota. 0 reads the quota without using it.',
)
const IS_NEGATIVE: JsonSchema = {
  type: 'boolean',
  description: 'If true, the cost (`hitsAddend`) is refunded to the rate limit instead of charged.',
}
const TEXT: JsonSchema = { type: 'string' }

/** Envoy's RateLimitRequest in its JSON form. */
interface RequestBody {
  readonly domain?: string
  readonly descriptors?: readonly DescriptorBody[]
  readonly hitsAddend?: number | string
  readonly hits_addend?: number | string
}

interface DescriptorBody {
  readonly entries?: readonly Partial<RlsEntry>[]
  readonly limit?: {
    readonly requestsPerUnit?: number | string
    readonly requests_per_unit?: number | string
    readonly unit?: number | string
  }
  readonly hitsAddend?: number | string
  readonly hits_addend?: number | string
  readonly isNegativeHits?: boolean
  readonly is_negative_hits?: boolean
}

/**
 * Returns an object schema that documents `members` and also accepts `aliases`, the same fields under their
 * snake_case proto3 names.
 */
function messageSchema(
  title: string,
  members: Readonly<Record<string, JsonSchema>>,
  aliases: Readonly<Record<string, JsonSchema>>,
): JsonSchema {
  const type = 'object'
  return {
    type,
    properties: { ...members, ...aliases },
    [OPENAPI_SCHEMA]: { title, type, properties: members },
  }
}

const ENTRY: JsonSchema = { title: 'DescriptorEntry', type: 'object', properties: { key: TEXT, value: TEXT } }
const REQUESTS = protoIntegerSchema('The requests that the override allows per unit.')
const UNIT: JsonSchema = { type: 'string', description: 'SECOND, MINUTE, HOUR, DAY, MONTH or YEAR.' }
const OVERRIDE = messageSchema(
  'RateLimitOverride',
  { requestsPerUnit: REQUESTS, unit: { type: ['string', 'integer'], [OPENAPI_SCHEMA]: UNIT } },
  { requests_per_unit: REQUESTS },
)
const DESCRIPTOR = messageSchema(
  'RateLimitDescriptor',
  {
    entries: { type: 'array', items: ENTRY },
    limit: OVERRIDE,
    hitsAddend: DESCRIPTOR_HITS,
    isNegativeHits: IS_NEGATIVE,
  },
  { hits_addend: DESCRIPTOR_HITS, is_negative_hits: IS_NEGATIVE },
)
const REQUEST: JsonSchema = {
  ...messageSchema(
    'RateLimitRequest',
    {
      domain: { type: 'string', description: 'The domain (namespace) of the rate limits.' },
      descriptors: {
        type: 'array',
        description:
          'The Envoy descriptors (lists of request attributes) to check. Each is checked against the imported limits and against every rate limit whose `match` field it satisfies.',
        items: DESCRIPTOR,
      },
      hitsAddend: HITS,
    },
    { hits_addend: HITS },
  ),
  additionalProperties: false,
}

const CODE: JsonSchema = { type: 'string', enum: ['OK', 'OVER_LIMIT'] }

const RESPONSE: JsonSchema = {
  title: 'RateLimitResponse',
  type: 'object',
  description: "Envoy's RateLimitResponse message as JSON.",
  required: ['overallCode', 'statuses'],
  properties: {
    overallCode: CODE,
    statuses: {
      type: 'array',
      description: 'One rate limit status per Envoy descriptor, in request order.',
      items: {
        title: 'DescriptorStatus',
        type: 'object',
        required: ['code'],
        properties: {
          code: CODE,
          currentLimit: {
            title: 'CurrentLimit',
            type: 'object',
            required: ['requestsPerUnit', 'name'],
            properties: {
              requestsPerUnit: { type: 'integer' },
              unit: { type: 'string', enum: ['SECOND', 'MINUTE', 'HOUR', 'DAY', 'WEEK', 'MONTH', 'YEAR'] },
              name: TEXT,
              unitMultiplier: { type: 'integer' },
            },
          },
          limitRemaining: { type: 'integer' },
          durationUntilReset: {
            ...TEXT,
            description: 'The time until more rate limit quota is available, in seconds, such as `0.1s`.',
          },
        },
      },
    },
  },
}

/**
 * Returns the JSON equivalent of Envoy's ShouldRateLimit call, served at `/json` as in envoyproxy/ratelimit.
 * Responds with 429 if a limit is exceeded.
 */
export function rlsJsonRoute(limits: LimitChecker): HttpRoute {
  const handler = new RlsHandler(limits)
  return {
    method: 'POST',
    path: '/json',
    requires: 'authentication',
    extraPermissions: ({ body }) => [
      { operation: 'write', type: 'limit', name: (body as RequestBody).domain ?? '' },
    ],
    group: 'Limits',
    operation: 'shouldRateLimit',
    ...LIMITER_ROUTE_DOCS.shouldRateLimit,
    body: REQUEST,
    responseSchemas: { 200: RESPONSE, 429: RESPONSE },
    async handle(request) {
      const { domain = '', descriptors = [], hitsAddend, hits_addend = 0 } = request.body as RequestBody
      const rlsRequest = {
        domain,
        descriptors: descriptors.map(parseDescriptor),
        hitsAddend: Number(hitsAddend ?? hits_addend),
      }
      const statuses = await handler.shouldRateLimit(rlsRequest, request)
      if (typeof statuses === 'string')
        return createProblemResponse({ name: 'bad-request', status: 400, title: 'Invalid request' }, statuses)
      const code = overallCode(statuses)
      return jsonResponse(code === 'OK' ? 200 : 429, {
        overallCode: code,
        statuses: statuses.map(statusBody),
      })
    },
  }
}

function parseDescriptor(body: DescriptorBody): RlsDescriptor {
  const { entries = [], hitsAddend = body.hits_addend, isNegativeHits = body.is_negative_hits } = body
  const { requestsPerUnit = body.limit?.requests_per_unit ?? 0, unit } = body.limit ?? {}
  return {
    entries: entries.map(({ key = '', value = '' }) => ({ key, value })),
    hitsAddend: hitsAddend === undefined ? null : Number(hitsAddend),
    isNegativeHits: isNegativeHits === true,
    ...(body.limit && { override: { requestsPerUnit: Number(requestsPerUnit), unit: parseRlsUnit(unit) } }),
  }
}

function statusBody({ code, limit }: RlsStatus): object {
  if (limit === null) return { code }
  const { name, requestsPerUnit, window, remaining, resetMs } = limit
  return {
    code,
    currentLimit: {
      requestsPerUnit,
      ...(window === null ? {} : { unit: window.unit }),
      name,
      ...(window === null || window.multiplier === 1 ? {} : { unitMultiplier: window.multiplier }),
    },
    limitRemaining: remaining,
    ...(resetMs === null ? {} : { durationUntilReset: `${resetMs / 1_000}s` }),
  }
}
