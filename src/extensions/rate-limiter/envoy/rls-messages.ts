import { protobufFields, protobufMessage } from '../../../base/protobuf.ts'

/** Envoy's RateLimitRequest, as far as it counts here. */
export interface RlsRequest {
  readonly domain: string
  readonly descriptors: readonly RlsDescriptor[]
  /** 0: it was not said, and is 1. */
  readonly hitsAddend: number
}

export interface RlsDescriptor {
  readonly entries: readonly RlsEntry[]
  /** The hits of this descriptor in the place of the request's; null: it has none of its own. */
  readonly hitsAddend: number | null
  /** Gives the hits back. */
  readonly isNegativeHits: boolean
  /** The limit that Envoy wants in place of the configured one. `unit` is null if it is missing or unknown. */
  readonly override?: { readonly requestsPerUnit: number; readonly unit: RlsUnit | null }
}

export interface RlsEntry {
  readonly key: string
  readonly value: string
}

/** The numbers of envoy.service.ratelimit.v3.RateLimitResponse.Code. */
const CODES = { OK: 1, OVER_LIMIT: 2 } as const
type RlsCode = keyof typeof CODES

/** The numbers of RateLimitResponse.RateLimit.Unit. */
const UNITS = { SECOND: 1, MINUTE: 2, HOUR: 3, DAY: 4, MONTH: 5, YEAR: 6, WEEK: 7 } as const
export type RlsUnit = keyof typeof UNITS

/** Returns the unit with this name or number, or null. */
export function unitOf(given: unknown): RlsUnit | null {
  const found = Object.entries(UNITS).find(([name, number]) => given === name || given === number)
  return found === undefined ? null : (found[0] as RlsUnit)
}

/** Envoy's RateLimitResponse.DescriptorStatus. */
export interface RlsStatus {
  readonly code: RlsCode
  /** The limit that is closest to its end; null: none concerns the descriptor, or it is not known. */
  readonly limit: RlsLimit | null
}

interface RlsLimit {
  readonly name: string
  readonly requestsPerUnit: number
  /** null: its window has no length that Envoy knows. */
  readonly window: { readonly unit: RlsUnit; readonly multiplier: number } | null
  readonly remaining: number
  /** null: it will never be. */
  readonly resetMs: number | null
}

/** Far more than Envoy has a use for, and few enough for one turn. */
const FIELDS_MAX = 1_000

/**
 * The request in a message of protobuf; null: it is none.
 *
 *     RateLimitRequest     1 domain, 2 descriptors…, 3 hits_addend
 *     RateLimitDescriptor  1 entries…, 2 limit, 3 hits_addend (a message with 1 value), 4 is_negative_hits
 *     RateLimitOverride    1 requests_per_unit, 2 unit
 *     Entry                1 key, 2 value
 */
export function readRlsRequest(message: Buffer): RlsRequest | null {
  const fields = protobufFields(message, FIELDS_MAX)
  if (fields === null) return null
  const descriptors: RlsDescriptor[] = []
  let domain = ''
  let hitsAddend = 0
  for (const { number, value } of fields) {
    if (number === 1 && typeof value !== 'number') domain = value.toString()
    else if (number === 3 && typeof value === 'number') hitsAddend = value
    else if (number === 2 && typeof value !== 'number') {
      const descriptor = readDescriptor(value)
      if (descriptor === null) return null
      descriptors.push(descriptor)
    }
  }
  return { domain, descriptors, hitsAddend }
}

function readDescriptor(message: Buffer): RlsDescriptor | null {
  const fields = protobufFields(message, FIELDS_MAX)
  if (fields === null) return null
  const entries: RlsEntry[] = []
  let hitsAddend: number | null = null
  let isNegativeHits = false
  let override: RlsDescriptor['override']
  for (const { number, value } of fields) {
    if (number === 4 && typeof value === 'number') isNegativeHits = value !== 0
    if (number > 3 || typeof value === 'number') continue
    const inner = protobufFields(value, FIELDS_MAX)
    if (inner === null) return null
    const last = (wanted: number) => inner.findLast((field) => field.number === wanted)?.value
    const hits = last(1)
    if (number === 3) hitsAddend = typeof hits === 'number' ? hits : 0
    else if (number === 2)
      override = { requestsPerUnit: typeof hits === 'number' ? hits : 0, unit: unitOf(last(2)) }
    else entries.push({ key: String(last(1) ?? ''), value: String(last(2) ?? '') })
  }
  return { entries, hitsAddend, isNegativeHits, ...(override && { override }) }
}

/**
 * An answer as a message of protobuf.
 *
 *     RateLimitResponse  1 overall_code, 2 statuses…
 *     DescriptorStatus   1 code, 2 current_limit, 3 limit_remaining, 4 duration_until_reset
 *     RateLimit          1 requests_per_unit, 2 unit, 3 name, 4 unit_multiplier (a message with 1 value)
 *     Duration           1 seconds, 2 nanos
 */
export function rlsResponse(statuses: readonly RlsStatus[]): Buffer {
  return protobufMessage([
    [1, CODES[overallCode(statuses)]],
    ...statuses.map((status) => [2, statusMessage(status)] as const),
  ])
}

/** Over the limit is whoever is so by any descriptor. */
export function overallCode(statuses: readonly RlsStatus[]): RlsCode {
  return statuses.some(({ code }) => code === 'OVER_LIMIT') ? 'OVER_LIMIT' : 'OK'
}

function statusMessage({ code, limit }: RlsStatus): Buffer {
  if (limit === null) return protobufMessage([[1, CODES[code]]])
  const { name, requestsPerUnit, window, remaining, resetMs } = limit
  const inForce = protobufMessage([
    [1, requestsPerUnit],
    ...(window === null ? [] : ([[2, UNITS[window.unit]]] as const)),
    [3, name],
    ...(window === null || window.multiplier === 1
      ? []
      : ([[4, protobufMessage([[1, window.multiplier]])]] as const)),
  ])
  return protobufMessage([
    [1, CODES[code]],
    [2, inForce],
    [3, remaining],
    ...(resetMs === null ? [] : ([[4, durationMessage(resetMs)]] as const)),
  ])
}

function durationMessage(ms: number): Buffer {
  return protobufMessage([
    [1, Math.floor(ms / 1_000)],
    [2, (ms % 1_000) * 1_000_000],
  ])
}
