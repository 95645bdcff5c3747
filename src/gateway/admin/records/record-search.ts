import { ByteBudget } from '../../../base/byte-budget.ts'
import { getOrCreate } from '../../../base/collections.ts'
import type { QueryOf, RequestOf } from '../../../endpoint/define-route.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  COUNT_SCHEMA,
  enumOf,
  integer,
  nonNegativeInteger,
  object,
  string,
} from '../../../endpoint/json-schemas.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { recordToJson } from '../../../kafka-client/json-record.ts'
import type { ConsumedRecord } from '../../../kafka-client/record.ts'
import { createRecordFilter } from '../../../kafka-client/search/record-filter.ts'
import { type Scanner, scanRecords } from '../../../kafka-client/search/record-scan.ts'
import { KEY_ENCODINGS } from '../../../model/formats/key-encoding.ts'
import { httpProblemError } from '../../http/problem.ts'
import { PAGE_BYTES_MAX } from '../../http/record-page.ts'
import { quotaBytesOf } from '../../http/record-quotas.ts'
import { RECORD, type TOPIC_PARAMETERS } from '../../http/record-schemas.ts'

const SCAN_BYTES_MAX = 32 * 1024 * 1024
/** The total byte budget of one user's concurrent record searches. Further searches wait. */
const USER_BYTES_MAX = 2 * SCAN_BYTES_MAX
/** The budget of all users. A scan takes its user's budget first, so one user cannot fill this queue. */
const TOTAL_BYTES_MAX = 8 * SCAN_BYTES_MAX
const PREVIEW_BYTES_MAX = 1024
const PREVIEW_HEADERS_MAX = 32
/** The approximate cost of serializing a header, in addition to its content. */
const HEADER_BYTES = 128
const PATTERN = { maxLength: 1024 } as const
/** A scan cursor, followed by the time condition of the search, so that all its pages keep that condition. */
const CURSOR_PATTERN = '^\\d{0,16}(?:\\.\\d{0,16})*(?:_(?:since|before)_\\d{1,16})?$'
export const OFFSET_RANGE = { minimum: 0, maximum: Number.MAX_SAFE_INTEGER } as const

/** The schemas of the query parameters of a record search. */
export const SEARCH_QUERY = {
  direction: enumOf(
    ['backward', 'forward'],
    'The order of the records: `backward` returns the newest first.',
    { default: 'backward' },
  ),
  cursor: string(
    'The `next` or `previous` value of a page. Takes precedence over `offset` and `timestamp`.',
    { pattern: CURSOR_PATTERN, default: '' },
  ),
  partition: nonNegativeInteger('Search only this partition. Default: all partitions.'),
  offset: integer(
    'Search forward from this offset, or backward from before it, in each partition.',
    OFFSET_RANGE,
  ),
  timestamp: integer(
    'Return the records from this time on (`forward`) or before it (`backward`), in milliseconds since the Unix epoch. The cursors keep this condition.',
    OFFSET_RANGE,
  ),
  key: string('The exact key.', PATTERN),
  key_equals: string('Another name for `key`.', PATTERN),
  key_encoding: enumOf(KEY_ENCODINGS, 'The encoding of `key`.', { default: 'utf8' }),
  key_contains: string('Text that the key must contain.', PATTERN),
  value: string('Text that the value must contain.', PATTERN),
  text: string('Text that the key, the value or a header value must contain.', PATTERN),
  header: string(
    'A header that the record must have: `NAME`, or `NAME=TEXT` if its value must contain the text.',
    PATTERN,
  ),
  path: string('A JSON path that must exist in the value, such as `$.user.id`.', PATTERN),
  equals: string('The string or the JSON text at `path`. Numbers are compared digit by digit.', PATTERN),
  limit: integer('The maximum number of records to return.', { minimum: 1, maximum: 1000, default: 50 }),
  shorten: boolean('Whether to limit each key, value and header to 1 KiB, and each record to 32 headers.', {
    default: true,
  }),
  budget_bytes: integer('Stop after scanning about this many bytes, measured after decompression.', {
    minimum: 1,
    maximum: SCAN_BYTES_MAX,
    default: SCAN_BYTES_MAX,
  }),
  budget_ms: integer('Stop after about this many milliseconds.', {
    minimum: 1,
    maximum: 5000,
    default: 1000,
  }),
} as const

/** The schemas of the fields of a search result. */
export const FOUND_RECORD_FIELDS = {
  ...RECORD.properties,
  value_bytes: nonNegativeInteger('The size of the whole value.'),
  shortened: boolean('Whether any part of the record is omitted. `getRecord` returns all of it.'),
} as const

/** The schemas of the fields of a search page, other than its records. */
export const SEARCH_PAGE_FIELDS = {
  next: string(
    'The cursor that continues the search. At the end of a forward search, poll it for new records.',
  ),
  previous: string(
    'The cursor at which this page started. Use it with the opposite `direction` to page back.',
  ),
  remaining: nonNegativeInteger(
    'The number of offsets left to search. Continue until it is 0, even if a page has no records.',
  ),
  preceding: nonNegativeInteger('The number of offsets on the other side of `previous`.'),
  total: nonNegativeInteger(
    'The number of offsets in the searched partitions, including transaction markers and compacted records.',
  ),
  scanned_bytes: nonNegativeInteger('The number of bytes that this request scanned.'),
  scanned_records: nonNegativeInteger('The number of records that this request scanned.'),
  skipped: arrayOf(
    object('SkippedRecords', {
      description: 'The offsets from `offset` to before `end`.',
      properties: {
        partition: COUNT_SCHEMA,
        offset: COUNT_SCHEMA,
        end: COUNT_SCHEMA,
        reason: { type: 'string' },
      },
    }),
    'Records that are corrupt, or too large to decode on the broker.',
  ),
  unavailable_partitions: arrayOf(
    COUNT_SCHEMA,
    'The partitions that were not searched because they have no leader.',
  ),
} as const

export const EXAMPLE_PAGE = {
  next: '0',
  previous: '1',
  remaining: 0,
  preceding: 0,
  total: 1,
  scanned_bytes: 99,
  scanned_records: 1,
  skipped: [],
  unavailable_partitions: [],
}

const budgets = new WeakMap<object, ByteBudget>()

/** Returns a scanner that stays within the caller's share of memory, and stops if the caller disconnects. */
export function scannerOf(
  cluster: Cluster,
  { traffic, aborted }: Pick<HttpRequest, 'traffic' | 'aborted'>,
): Scanner {
  const user = getOrCreate(budgets, traffic!, () => new ByteBudget(USER_BYTES_MAX))
  const total = getOrCreate(budgets, cluster.environment, () => new ByteBudget(TOTAL_BYTES_MAX))
  // One batch can exceed a small budget, so every scan reserves the same amount.
  return (options) =>
    user.run(SCAN_BYTES_MAX, () =>
      total.run(SCAN_BYTES_MAX, () => scanRecords(cluster, { ...options, aborted })),
    )
}

/** Runs a search request. `accepts` is an additional filter, and `describe` adds fields to each record. */
export async function search<Fields extends object>(
  cluster: Cluster,
  request: RequestOf<typeof TOPIC_PARAMETERS, typeof SEARCH_QUERY>,
  describe: (record: ConsumedRecord) => Fields,
  accepts?: (record: ConsumedRecord) => boolean,
) {
  const { query } = request
  const [name, text = ''] = query.header?.split(/=(.*)/s) ?? []
  const filter = createRecordFilter({
    ...query,
    key: query.key_equals ?? query.key,
    keyEncoding: query.key_encoding,
    keyContains: query.key_contains,
    header: name === undefined ? [] : [[name, text]],
  })
  if (typeof filter === 'string') throw httpProblemError('bad-request', filter)
  const records: (ReturnType<typeof toFoundRecord> & Fields)[] = []
  const { from, start, isInTime, cursorSuffix } = rangeOf(query)
  let pageBytes = 0
  const scan = scannerOf(cluster, request)
  const page = await scan({
    topic: request.parameters.topic,
    partition: query.partition,
    direction: query.direction,
    from,
    start,
    matches: (record) => isInTime(record) && (accepts?.(record) ?? true) && (filter?.(record) ?? true),
    recordsMax: query.limit,
    bytesMax: query.budget_bytes,
    durationMsMax: query.budget_ms,
    // Converting here keeps the work within the time slices of the scan.
    isFullAfter(record) {
      const shown = query.shorten ? shorten(record) : record
      records.push({ ...toFoundRecord(record, shown), ...describe(record) })
      pageBytes += sizeOf(shown)
      return pageBytes >= PAGE_BYTES_MAX
    },
  })
  return {
    records,
    next: page.next + cursorSuffix,
    previous: page.previous + cursorSuffix,
    remaining: page.remainingCount,
    preceding: page.precedingCount,
    total: page.totalCount,
    scanned_bytes: page.scannedBytes,
    scanned_records: page.scannedRecordCount,
    skipped: page.skipped,
    unavailable_partitions: page.unavailable,
  }
}

/** Converts a record to a search result. `shown` is the part to include. Default: a preview. */
export function toFoundRecord(record: ConsumedRecord, shown = shorten(record)) {
  return {
    ...recordToJson(shown, false),
    value_bytes: record.value?.length ?? 0,
    shortened: sizeOf(shown) < sizeOf(record),
  }
}

/** Timestamps can be in any order, so a time selects records and is not only a position in the log. */
function rangeOf({ cursor, offset, timestamp, direction }: QueryOf<typeof SEARCH_QUERY>) {
  if (cursor === '' && offset !== undefined && timestamp !== undefined)
    throw httpProblemError(
      'bad-request',
      'a search has one start position: pass offset or timestamp, not both',
    )
  const [position, side, time] =
    cursor === '' ? ['', direction === 'forward' ? 'since' : 'before', timestamp] : cursor.split('_')
  const timestampMs = Number(time)
  const hasTime = time !== undefined
  return {
    from: position || (offset === undefined ? undefined : ({ kind: 'offset', offset } as const)),
    start: hasTime && side === 'since' ? ({ kind: 'timestamp', timestampMs } as const) : undefined,
    isInTime: (record: ConsumedRecord) =>
      !hasTime || record.timestampMs >= timestampMs === (side === 'since'),
    cursorSuffix: hasTime ? `_${side}_${time}` : '',
  }
}

function sizeOf(record: ConsumedRecord): number {
  return quotaBytesOf([record]) + HEADER_BYTES * record.headers.length
}

function shorten(record: ConsumedRecord): ConsumedRecord {
  const headers = record.headers
    .slice(0, PREVIEW_HEADERS_MAX)
    .map(({ key, value }) => ({ key: key.slice(0, PREVIEW_BYTES_MAX), value: prefixOf(value) }))
  return { ...record, key: prefixOf(record.key), value: prefixOf(record.value), headers }
}

/**
 * Returns a preview of record data, of at most `PREVIEW_BYTES_MAX` bytes. Truncates between UTF-8 characters,
 * so that text does not become binary.
 */
function prefixOf(bytes: Buffer | null): Buffer | null {
  if (bytes === null || bytes.length <= PREVIEW_BYTES_MAX) return bytes
  let end = PREVIEW_BYTES_MAX
  while (end > PREVIEW_BYTES_MAX - 3 && (bytes[end]! & 0xc0) === 0x80) end--
  return bytes.subarray(0, end)
}
