import { defineRoute } from '../../../endpoint/define-route.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  documentedAs,
  type JsonOf,
  OPENAPI_SCHEMA,
  object,
  string,
} from '../../../endpoint/json-schemas.ts'
import { limiterProblem } from '../http/problems.ts'
import { LIMITER_ROUTE_DOCS } from '../http/route-docs.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import { shouldRateLimit } from './rls-handler.ts'
import { overallCode, parseRlsUnit, type RlsDescriptor, type RlsStatus } from './rls-messages.ts'

/** Returns the schema of an unsigned integer in proto3 JSON, which may be a number or a string. */
function protoIntegerSchema(description: string) {
  const number = { type: 'integer', minimum: 0, description }
  return { ...number, type: ['integer', 'string'], pattern: '^\\d{1,10}$', [OPENAPI_SCHEMA]: number } as const
}

const HITS = protoIntegerSchema(
  'The rate limit quota charged for each Envoy descriptor. If 0 or omitted, the cost is 1.',
)
const DESCRIPTOR_HITS = protoIntegerSchema(
  'The rate limit cost for this Envoy descriptor only. It is charged even if it exceeds the remaining quota. 0 reads the quota without using it.',
)
const IS_NEGATIVE = boolean(
  'If true, the cost (`hitsAddend`) is refunded to the rate limit instead of charged.',
)
const TEXT = { type: 'string' } as const

/**
 * Returns an object schema that documents `members` and also accepts `aliases`, the same fields under their
 * snake_case proto3 names.
 */
function messageSchema<const Members, const Aliases>(title: string, members: Members, aliases: Aliases) {
  const type = 'object'
  return documentedAs({ type, properties: { ...members, ...aliases } }, { title, type, properties: members })
}

const ENTRY = { title: 'DescriptorEntry', type: 'object', properties: { key: TEXT, value: TEXT } } as const
const REQUESTS = protoIntegerSchema('The requests that the override allows per unit.')
const UNIT = string('SECOND, MINUTE, HOUR, DAY, MONTH or YEAR.')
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
const REQUEST = {
  ...messageSchema(
    'RateLimitRequest',
    {
      domain: string('The domain (namespace) of the rate limits.'),
      descriptors: arrayOf(
        DESCRIPTOR,
        'The Envoy descriptors (lists of request attributes) to check. Each is checked against the imported limits and against every rate limit whose `match` field it satisfies.',
      ),
      hitsAddend: HITS,
    },
    { hits_addend: HITS },
  ),
  additionalProperties: false,
} as const

const CODE = { type: 'string', enum: ['OK', 'OVER_LIMIT'] } as const

const RESPONSE = object('RateLimitResponse', {
  description: "Envoy's RateLimitResponse message as JSON.",
  properties: {
    overallCode: CODE,
    statuses: {
      type: 'array',
      description: 'One rate limit status per Envoy descriptor, in request order.',
      items: object('DescriptorStatus', {
        properties: {
          code: CODE,
          currentLimit: object('CurrentLimit', {
            properties: {
              requestsPerUnit: { type: 'integer' },
              unit: { type: 'string', enum: ['SECOND', 'MINUTE', 'HOUR', 'DAY', 'WEEK', 'MONTH', 'YEAR'] },
              name: TEXT,
              unitMultiplier: { type: 'integer' },
            },
            required: ['requestsPerUnit', 'name'],
          }),
          limitRemaining: { type: 'integer' },
          durationUntilReset: {
            ...TEXT,
            description: 'The time until more rate limit quota is available, in seconds, such as `0.1s`.',
          },
        },
        required: ['code'],
      }),
    },
  },
})

/**
 * Returns the JSON equivalent of Envoy's ShouldRateLimit call, served at `/json` as in envoyproxy/ratelimit.
 * Responds with 429 if a limit is exceeded.
 */
export function rlsJsonRoute(limits: LimitChecker): HttpRoute {
  return defineRoute('POST', '/json', {
    requires: 'authentication',
    extraPermissions: ({ body }) => [{ operation: 'write', type: 'limit', name: body.domain ?? '' }],
    group: 'Limits',
    operation: 'shouldRateLimit',
    ...LIMITER_ROUTE_DOCS.shouldRateLimit,
    body: REQUEST,
    responseSchemas: { 200: RESPONSE, 429: RESPONSE },
    async handle(request) {
      const { domain = '', descriptors = [], hitsAddend, hits_addend = 0 } = request.body
      const rlsRequest = {
        domain,
        descriptors: descriptors.map(parseDescriptor),
        hitsAddend: Number(hitsAddend ?? hits_addend),
      }
      const statuses = await shouldRateLimit(limits, rlsRequest, request)
      if (typeof statuses === 'string') return limiterProblem('bad-request', statuses)
      const code = overallCode(statuses)
      return jsonResponse(code === 'OK' ? 200 : 429, {
        overallCode: code,
        statuses: statuses.map(statusBody),
      })
    },
  })
}

function parseDescriptor(body: JsonOf<typeof DESCRIPTOR>): RlsDescriptor {
  const { entries = [], hitsAddend = body.hits_addend, isNegativeHits = body.is_negative_hits } = body
  const { requestsPerUnit = body.limit?.requests_per_unit ?? 0, unit } = body.limit ?? {}
  return {
    entries: entries.map(({ key = '', value = '' }) => ({ key, value })),
    hitsAddend: hitsAddend === undefined ? null : Number(hitsAddend),
    isNegativeHits: isNegativeHits === true,
    ...(body.limit && { override: { requestsPerUnit: Number(requestsPerUnit), unit: parseRlsUnit(unit) } }),
  }
}

function statusBody({ code, limit }: RlsStatus) {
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
