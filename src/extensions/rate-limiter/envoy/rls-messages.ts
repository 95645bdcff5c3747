import { decodeProtobuf, encodeProtobuf } from '../../../base/protobuf.ts'

/** The fields of Envoy's RateLimitRequest that the rate limiter uses. */
export interface RlsRequest {
  readonly domain: string
  readonly descriptors: readonly RlsDescriptor[]
  /** The cost per descriptor. 0 means unset and counts as 1. */
  readonly hitsAddend: number
}

export interface RlsDescriptor {
  readonly entries: readonly RlsEntry[]
  /** The cost of this descriptor, or null to use the request's `hitsAddend`. */
  readonly hitsAddend: number | null
  /** If true, the cost is refunded instead of charged. */
  readonly isNegativeHits: boolean
  /**
   * A limit from the request that overrides the configured limit. `unit` is null if it is missing or unknown.
   */
  readonly override?: { readonly requestsPerUnit: number; readonly unit: RlsUnit | null }
}

export interface RlsEntry {
  readonly key: string
  readonly value: string
}

/** Enum values of envoy.service.ratelimit.v3.RateLimitResponse.Code. */
const CODES = { OK: 1, OVER_LIMIT: 2 } as const
type RlsCode = keyof typeof CODES

/** Enum values of RateLimitResponse.RateLimit.Unit. */
const UNITS = { SECOND: 1, MINUTE: 2, HOUR: 3, DAY: 4, MONTH: 5, YEAR: 6, WEEK: 7 } as const
export type RlsUnit = keyof typeof UNITS

/** Returns the unit with this name or number, or null. */
export function parseRlsUnit(input: unknown): RlsUnit | null {
  const found = Object.entries(UNITS).find(([name, number]) => input === name || input === number)
  return found === undefined ? null : (found[0] as RlsUnit)
}

/** Envoy's RateLimitResponse.DescriptorStatus. */
export interface RlsStatus {
  readonly code: RlsCode
  /** The most restrictive limit, or null if no limit applies or the check could not be evaluated. */
  readonly limit: RlsLimit | null
}

export interface RlsLimit {
  readonly name: string
  readonly requestsPerUnit: number
  /** Null if the window cannot be expressed in Envoy's units. */
  readonly window: { readonly unit: RlsUnit; readonly multiplier: number } | null
  readonly remaining: number
  /** Time until quota is available again, or null if the check can never be allowed. */
  readonly resetMs: number | null
}

/**
 * Maximum fields per protobuf message: far more than Envoy needs, and few enough to decode in one event loop
 * iteration.
 */
const FIELDS_MAX = 1_000

/**
 * Decodes Envoy's protobuf RateLimitRequest, or returns null if the message is malformed. Field numbers:
 * - RateLimitRequest: 1 domain, 2 descriptors (repeated), 3 hits_addend
 * - RateLimitDescriptor: 1 entries (repeated), 2 limit, 3 hits_addend (wrapper with 1 value), 4
 *   is_negative_hits
 * - RateLimitOverride: 1 requests_per_unit, 2 unit
 * - Entry: 1 key, 2 value
 */
export function decodeRlsRequest(message: Buffer): RlsRequest | null {
  const fields = decodeProtobuf(message, FIELDS_MAX)
  if (fields === null) return null
  const descriptors: RlsDescriptor[] = []
  let domain = ''
  let hitsAddend = 0
  for (const { number, value } of fields) {
    if (number === 1 && typeof value !== 'number') domain = value.toString()
    else if (number === 3 && typeof value === 'number') hitsAddend = value
    else if (number === 2 && typeof value !== 'number') {
      const descriptor = decodeDescriptor(value)
      if (descriptor === null) return null
      descriptors.push(descriptor)
    }
  }
  return { domain, descriptors, hitsAddend }
}

function decodeDescriptor(message: Buffer): RlsDescriptor | null {
  const fields = decodeProtobuf(message, FIELDS_MAX)
  if (fields === null) return null
  const entries: RlsEntry[] = []
  let hitsAddend: number | null = null
  let isNegativeHits = false
  let override: RlsDescriptor['override']
  for (const { number, value } of fields) {
    if (number === 4 && typeof value === 'number') isNegativeHits = value !== 0
    if (number > 3 || typeof value === 'number') continue
    const inner = decodeProtobuf(value, FIELDS_MAX)
    if (inner === null) return null
    const lastValue = (fieldNumber: number) => inner.findLast((field) => field.number === fieldNumber)?.value
    const hits = lastValue(1)
    if (number === 3) hitsAddend = typeof hits === 'number' ? hits : 0
    else if (number === 2)
      override = { requestsPerUnit: typeof hits === 'number' ? hits : 0, unit: parseRlsUnit(lastValue(2)) }
    else entries.push({ key: String(lastValue(1) ?? ''), value: String(lastValue(2) ?? '') })
  }
  return { entries, hitsAddend, isNegativeHits, ...(override && { override }) }
}

/**
 * Encodes Envoy's protobuf RateLimitResponse. Field numbers:
 * - RateLimitResponse: 1 overall_code, 2 statuses (repeated)
 * - DescriptorStatus: 1 code, 2 current_limit, 3 limit_remaining, 4 duration_until_reset
 * - RateLimit: 1 requests_per_unit, 2 unit, 3 name, 4 unit_multiplier (wrapper with 1 value)
 * - Duration: 1 seconds, 2 nanos
 */
export function encodeRlsResponse(statuses: readonly RlsStatus[]): Buffer {
  return encodeProtobuf([
    [1, CODES[overallCode(statuses)]],
    ...statuses.map((status) => [2, encodeStatus(status)] as const),
  ])
}

/** Returns OVER_LIMIT if any descriptor is over its limit, otherwise OK. */
export function overallCode(statuses: readonly RlsStatus[]): RlsCode {
  return statuses.some(({ code }) => code === 'OVER_LIMIT') ? 'OVER_LIMIT' : 'OK'
}

function encodeStatus({ code, limit }: RlsStatus): Buffer {
  if (limit === null) return encodeProtobuf([[1, CODES[code]]])
  const { name, requestsPerUnit, window, remaining, resetMs } = limit
  const currentLimitField = encodeProtobuf([
    [1, requestsPerUnit],
    ...(window === null ? [] : ([[2, UNITS[window.unit]]] as const)),
    [3, name],
    ...(window === null || window.multiplier === 1
      ? []
      : ([[4, encodeProtobuf([[1, window.multiplier]])]] as const)),
  ])
  return encodeProtobuf([
    [1, CODES[code]],
    [2, currentLimitField],
    [3, remaining],
    ...(resetMs === null ? [] : ([[4, encodeDuration(resetMs)]] as const)),
  ])
}

function encodeDuration(ms: number): Buffer {
  return encodeProtobuf([
    [1, Math.floor(ms / 1_000)],
    [2, (ms % 1_000) * 1_000_000],
  ])
}
