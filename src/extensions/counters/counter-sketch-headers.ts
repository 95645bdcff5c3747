import { elementHash } from '../../base/sketch/element-hash.ts'
import { QUANTILE_VALUE_MAX, quantileBucketOf } from '../../base/sketch/quantile-sketch.ts'
import type { RecordHeader } from '../../protocol/records.ts'

/**
 * An update to a counter's distinct-count, top-k or quantile sketch, parsed from a record header. `key` is
 * the element's hash, the item or the value's bucket, respectively.
 */
export interface SketchUpdate {
  readonly sketch: 'uniques' | 'top' | 'quantiles'
  readonly key: number | string
}

/** The prefix of all record headers that the counter service interprets. */
export const COUNTER_HEADER_PREFIX = 'counter.'
export const TOP_K_ITEM_PATTERN = /^[^\p{Cc}\p{Cs}\uFFFD]{1,200}$/u
/** Maximum UTF-8 size of a top-k item. */
const ITEM_BYTES_MAX = 800
const VALUE_BYTES_MAX = 40
const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?$/
const EMPTY_BUFFER = Buffer.alloc(0)
/**
 * Maximum number of sketch updates per record. Bounded because all changes from one record are persisted
 * together.
 */
export const SKETCH_UPDATES_MAX = 1_000

/** Why a record's counter sketch headers are rejected: a value is invalid, or there are too many headers. */
export type SketchHeaderErrorKind = 'invalid-sketch-header' | 'too-many-sketch-headers'

/**
 * Parses a `counter.uniq`, `counter.topk` or `counter.value` header. Returns null for any other header, or
 * 'invalid-sketch-header' if the value is invalid.
 */
export function parseSketchHeader(
  header: string,
  value: Buffer | null,
): SketchUpdate | 'invalid-sketch-header' | null {
  switch (header) {
    case 'counter.uniq':
      return { sketch: 'uniques', key: elementHash(value ?? EMPTY_BUFFER) }
    case 'counter.topk': {
      const item = value !== null && value.length <= ITEM_BYTES_MAX ? value.toString() : ''
      return TOP_K_ITEM_PATTERN.test(item) ? { sketch: 'top', key: item } : 'invalid-sketch-header'
    }
    case 'counter.value': {
      const text = value !== null && value.length <= VALUE_BYTES_MAX ? value.toString('latin1') : ''
      return DECIMAL.test(text) && Math.abs(Number(text)) <= QUANTILE_VALUE_MAX
        ? { sketch: 'quantiles', key: quantileBucketOf(Number(text)) }
        : 'invalid-sketch-header'
    }
    default:
      return null
  }
}

/** Returns a record's sketch updates in header order, or the reason why the headers are invalid. */
export function parseSketchHeaders(
  headers: readonly RecordHeader[],
): readonly SketchUpdate[] | SketchHeaderErrorKind {
  const updates: SketchUpdate[] = []
  for (const { key, value } of headers) {
    const update = key.startsWith(COUNTER_HEADER_PREFIX) ? parseSketchHeader(key, value) : null
    if (update === 'invalid-sketch-header') return update
    if (update !== null) updates.push(update)
  }
  return updates.length > SKETCH_UPDATES_MAX ? 'too-many-sketch-headers' : updates
}
