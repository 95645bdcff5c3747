import { elementHash } from '../../../base/sketch/element-hash.ts'
import { QUANTILE_VALUE_MAX, quantileBucketOf } from '../../../base/sketch/quantile-sketch.ts'
import { TOP_K_ITEM_PATTERN } from '../counter-sketch-headers.ts'
import type { SketchUpdate } from '../state/sketches/sketch-store.ts'
import { INCREMENTS_PER_REQUEST_MAX } from './counter-schemas.ts'

/** A sketch update from a request body, without the counter name. */
type ParsedUpdate = Pick<SketchUpdate, 'sketch' | 'key' | 'by'>

/**
 * Parses a request body of strings into distinct-count updates. Returns an error message if the body is
 * invalid.
 */
export function parseDistinctElements(body: unknown): readonly ParsedUpdate[] | string {
  return parseList(body, 'strings', (entry) =>
    typeof entry === 'string' ? { sketch: 'uniques', key: elementHash(Buffer.from(entry)), by: 1 } : null,
  )
}

/**
 * Parses a request body into top-k updates. Each entry is a string, counted once, or an object with `item`
 * and `by`. Returns an error message if the body is invalid.
 */
export function parseTopItems(body: unknown): readonly ParsedUpdate[] | string {
  return parseList(
    body,
    'items, each a string of up to 200 characters or an object such as {"item":"soup","by":3}',
    (entry) => {
      const {
        item,
        by = 1,
        ...unknownFields
      } = (typeof entry === 'string' ? { item: entry } : (entry ?? {})) as Record<string, unknown>
      const isValid =
        typeof item === 'string' && TOP_K_ITEM_PATTERN.test(item) && Object.keys(unknownFields).length === 0
      return isValid && Number.isSafeInteger(by) && (by as number) > 0
        ? { sketch: 'top', key: item, by: by as number }
        : null
    },
  )
}

/**
 * Parses a request body of numbers into updates to the buckets of a quantile sketch. Returns an error message
 * if the body is invalid.
 */
export function parseQuantileValues(body: unknown): readonly ParsedUpdate[] | string {
  return parseList(body, 'numbers between -1e15 and 1e15', (entry) =>
    typeof entry === 'number' && Math.abs(entry) <= QUANTILE_VALUE_MAX
      ? { sketch: 'quantiles', key: quantileBucketOf(entry), by: 1 }
      : null,
  )
}

function parseList(
  body: unknown,
  expected: string,
  parseEntry: (entry: unknown) => ParsedUpdate | null,
): readonly ParsedUpdate[] | string {
  const updates = Array.isArray(body) && body.length <= INCREMENTS_PER_REQUEST_MAX ? body.map(parseEntry) : []
  const isValid = updates.length > 0 && !updates.includes(null)
  return isValid
    ? (updates as ParsedUpdate[])
    : `the request body must be an array of 1 to ${INCREMENTS_PER_REQUEST_MAX} ${expected}`
}
