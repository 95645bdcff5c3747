import { problemOf } from '../../../base/http-problem.ts'
import { DESCRIBED_AS, type HttpRoute, type JsonSchema, jsonAnswer } from '../../../base/http-route.ts'
import type { LocalLimits } from '../local/local-limits.ts'
import { DOCS } from '../route-docs.ts'
import { RlsCheck } from './rls-check.ts'
import { overallCode, type RlsDescriptor, type RlsEntry, type RlsStatus, unitOf } from './rls-messages.ts'

/** A number as proto3 has it in JSON, which may be text. */
function hits(description: string): JsonSchema {
  const number = { type: 'integer', minimum: 0, description }
  return { ...number, type: ['integer', 'string'], pattern: '^\\d{1,10}$', [DESCRIBED_AS]: number }
}

const HITS = hits('The rate limit quota charged for each Envoy descriptor. If 0 or omitted, the cost is 1.')
const OWN_HITS = hits(
  'The rate limit cost for this Envoy descriptor only. It is charged even if it exceeds the remaining quota. 0 reads the quota without using it.',
)
const IS_NEGATIVE: JsonSchema = {
  type: 'boolean',
  description: 'If true, the cost (`hitsAddend`) is refunded to the rate limit instead of charged.',
}
const TEXT: JsonSchema = { type: 'string' }

/** Envoy's RateLimitRequest by its names in JSON. */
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

/** An object that is described by these members, and takes others, which are the same by proto3's own names. */
function message(
  title: string,
  members: Readonly<Record<string, JsonSchema>>,
  others: Readonly<Record<string, JsonSchema>>,
): JsonSchema {
  const type = 'object'
  return {
    type,
    properties: { ...members, ...others },
    [DESCRIBED_AS]: { title, type, properties: members },
  }
}

const ENTRY: JsonSchema = { title: 'DescriptorEntry', type: 'object', properties: { key: TEXT, value: TEXT } }
const REQUESTS = hits('The requests that the override allows per unit.')
const UNIT: JsonSchema = { type: 'string', description: 'SECOND, MINUTE, HOUR, DAY, MONTH or YEAR.' }
const OVERRIDE = message(
  'RateLimitOverride',
  { requestsPerUnit: REQUESTS, unit: { type: ['string', 'integer'], [DESCRIBED_AS]: UNIT } },
  { requests_per_unit: REQUESTS },
)
const DESCRIPTOR = message(
  'RateLimitDescriptor',
  {
    entries: { type: 'array', items: ENTRY },
    limit: OVERRIDE,
    hitsAddend: OWN_HITS,
    isNegativeHits: IS_NEGATIVE,
  },
  { hits_addend: OWN_HITS, is_negative_hits: IS_NEGATIVE },
)
const REQUEST: JsonSchema = {
  ...message(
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

/** The twin in JSON of Envoy's rate limit service, where its own has it: 429 says that a limit is used up. */
export function rlsRoute(limits: LocalLimits): HttpRoute {
  const check = new RlsCheck(limits)
  return {
    method: 'POST',
    path: '/json',
    needs: 'admission',
    needsToo: ({ body }) => [{ operation: 'write', type: 'limit', name: (body as RequestBody).domain ?? '' }],
    group: 'Limits',
    operation: 'shouldRateLimit',
    ...DOCS.shouldRateLimit,
    body: REQUEST,
    answers: { 200: RESPONSE, 429: RESPONSE },
    async handle(request) {
      const { domain = '', descriptors = [], hitsAddend, hits_addend = 0 } = request.body as RequestBody
      const asked = {
        domain,
        descriptors: descriptors.map(descriptorOf),
        hitsAddend: Number(hitsAddend ?? hits_addend),
      }
      const statuses = await check.ask(asked, request)
      if (typeof statuses === 'string')
        return problemOf({ name: 'bad-request', status: 400, title: 'Invalid request' }, statuses)
      const code = overallCode(statuses)
      return jsonAnswer(code === 'OK' ? 200 : 429, { overallCode: code, statuses: statuses.map(statusBody) })
    },
  }
}

function descriptorOf(body: DescriptorBody): RlsDescriptor {
  const { entries = [], hitsAddend = body.hits_addend, isNegativeHits = body.is_negative_hits } = body
  const { requestsPerUnit = body.limit?.requests_per_unit ?? 0, unit } = body.limit ?? {}
  return {
    entries: entries.map(({ key = '', value = '' }) => ({ key, value })),
    hitsAddend: hitsAddend === undefined ? null : Number(hitsAddend),
    isNegativeHits: isNegativeHits === true,
    ...(body.limit && { override: { requestsPerUnit: Number(requestsPerUnit), unit: unitOf(unit) } }),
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
