import { splitList } from '../../base/options.ts'
import { isLoopback } from './host-and-port.ts'

/**
 * Returns an error message for gzip level 0 (no compression), which the codec's range excludes, or else null.
 * -1 selects gzip's default.
 */
export function validateGzipLevel(text: string): string | null {
  return Number(text) === 0 ? 'Value must be from 1 to 9, or -1' : null
}

/** Returns an error message unless `text` is `*` or a list of partition:broker pairs. */
export function validateThrottledReplicas(text: string): string | null {
  const elements = splitList(text)
  if (elements.length === 1 && elements[0] === '*') return null
  return elements.every((element) => /^\d+:\d+$/.test(element))
    ? null
    : 'Value must be the literal * or a list of partition:broker pairs'
}

/** Returns an error message unless `text` is a comma-separated list of broker IDs. */
export function validateBrokerIds(text: string): string | null {
  return splitList(text).every((element) => /^(0|[1-9]\d{0,9})$/.test(element))
    ? null
    : 'Value must be a comma-separated list of broker IDs'
}

/** Where a share group starts in a partition: at either end, or at the first record of the given age. */
export type OffsetReset = 'earliest' | 'latest' | { readonly durationMs: number }

const BY_DURATION =
  /^by_duration:P(?=\d|T\d)(?:(\d+)D)?(?:T(?=\d)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{1,9})?)S)?)?$/

/**
 * Parses `earliest`, `latest`, or `by_duration:` with an ISO 8601 duration in days or smaller units. Returns
 * null for other text.
 */
export function parseOffsetReset(text: string): OffsetReset | null {
  if (text === 'earliest' || text === 'latest') return text
  const match = BY_DURATION.exec(text)
  if (match === null) return null
  const durationMs = [86_400_000, 3_600_000, 60_000, 1000].reduce(
    (sum, unitMs, index) => sum + unitMs * Number(match[index + 1] ?? 0),
    0,
  )
  return { durationMs: Math.min(Math.round(durationMs), Number.MAX_SAFE_INTEGER) }
}

/** Returns an error message unless `parseOffsetReset` accepts `text`. */
export function validateOffsetReset(text: string): string | null {
  return parseOffsetReset(text) === null
    ? 'Value must be earliest, latest or by_duration:<ISO 8601 duration>'
    : null
}

/** Returns an error message unless `text` is a list of host:count pairs. */
export function validateHostCounts(text: string): string | null {
  return splitList(text).every((element) => /^.+:\d{1,10}$/.test(element))
    ? null
    : 'Value must be a list of host:count pairs'
}

/** Returns an error message unless `text` is -1 (unlimited) or at least 1. */
export function validateUnlimitedOrPositive(text: string): string | null {
  const value = Number(text)
  return value === -1 || value >= 1 ? null : 'Value must be -1 for no limit, or at least 1'
}

/**
 * Returns an error message unless the JWKS URL uses HTTPS, a local file, or HTTP on loopback. The keys
 * authenticate users, so they must be safe from tampering in transit.
 */
export function validateJwksUrl(text: string): string | null {
  const url = URL.canParse(text) ? new URL(text) : null
  const host = url?.hostname.replace(/^\[|\]$/g, '') ?? ''
  const isSafe =
    url?.protocol === 'https:' ||
    (url?.protocol === 'file:' && host === '') ||
    (url?.protocol === 'http:' && isLoopback(host))
  return isSafe ? null : 'Value must be an https URL, a local file URL, or an http URL on localhost'
}
