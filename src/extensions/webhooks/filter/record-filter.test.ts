import { Ajv } from 'ajv'
import { describe, expect, it } from 'vitest'
import { exactObject } from '../../../endpoint/json-schemas.ts'
import { RECORD_FILTER_FIELDS } from './filter-schemas.ts'
import { eventTypeOf, ParsedRecord } from './parsed-record.ts'
import { type FilterCondition, RecordFilter, type RecordFilterSettings } from './record-filter.ts'

const matchesSchema = new Ajv({ allowUnionTypes: true }).compile(
  exactObject('Filter', { properties: RECORD_FILTER_FIELDS, required: [] }),
)

function filterOf(settings: RecordFilterSettings): RecordFilter {
  expect(matchesSchema(settings), JSON.stringify(matchesSchema.errors)).toBe(true)
  const recordFilter = RecordFilter.compile(settings)
  if (typeof recordFilter === 'string') throw new Error(recordFilter)
  return recordFilter
}

function record(value: unknown, headers: Readonly<Record<string, string | null>> = {}): ParsedRecord {
  return new ParsedRecord({
    headers: headersOf(headers),
    value: value === null || Buffer.isBuffer(value) ? value : Buffer.from(JSON.stringify(value)),
  })
}

function headersOf(headers: Readonly<Record<string, string | null>>) {
  return Object.entries(headers).map(([key, text]) => ({
    key,
    value: text === null ? null : Buffer.from(text),
  }))
}

const INVALID_JSON = Buffer.from('{"total": ')
const INVALID_UTF8 = Buffer.from('{"total": 100, "name": "\xff"}', 'latin1')

describe('RecordFilter', () => {
  it('passes all records unchanged by default', () => {
    const recordFilter = filterOf({})
    for (const parsed of [record(null), record(INVALID_JSON), record({ type: 'a' })]) {
      expect(recordFilter.matches(parsed)).toBe(true)
      expect(recordFilter.project(parsed.value)).toBe(parsed.value)
    }
    expect(recordFilter.headerKey).toBeNull()
  })

  it.each<[FilterCondition, wanted: ParsedRecord[], unwanted: ParsedRecord[]]>([
    [
      { header: 'region', in: ['eu', 7] },
      [record(null, { region: 'eu' }), record(null, { region: '7' })],
      [
        record(null),
        record({ region: 'eu' }),
        record(null, { region: 'eu2' }),
        record(null, { Region: 'eu' }),
      ],
    ],
    [
      { header: 'region', not_in: ['eu'] },
      [record(null), record(null, { region: 'us' })],
      [record(null, { region: 'eu' })],
    ],
    [{ header: 'test', exists: true }, [record(null, { test: null })], [record(null)]],
    [
      { header: 'try', at_least: 2, at_most: 4 },
      [record(null, { try: '2' }), record(null, { try: '4.0' })],
      [
        record(null, { try: '5' }),
        record(null, { try: '1' }),
        record(null, { try: '' }),
        record(null, { try: 'three' }),
        record(null),
      ],
    ],
    [
      { path: '$.total', at_least: 100 },
      [record({ total: 100 }), record({ total: '1e3' })],
      [
        record({ total: 99.9 }),
        record({ total: null }),
        record({}),
        record(null),
        record(INVALID_JSON),
        record(INVALID_UTF8),
      ],
    ],
    [
      { path: '$.test', exists: false },
      [record({}), record([]), record(1)],
      [record({ test: null }), record(null), record(INVALID_JSON)],
    ],
    [
      { path: '$.tags[-1]', in: ['new', 1, null] },
      [record({ tags: [0, 1] }), record({ tags: [null] })],
      [record({ tags: ['1'] }), record({ tags: [] })],
    ],
    [
      { path: '$.test', not_in: [true] },
      [record({}), record({ test: 'true' })],
      [record({ test: true }), record(null)],
    ],
    [
      { path: '$.id', prefix: 'in_' },
      [record({ id: 'in_1' })],
      [record({ id: 'i' }), record({ id: 1 }), record({})],
    ],
  ])('evaluates the condition %j', (condition, matching, nonMatching) => {
    const recordFilter = filterOf({ filter: [condition] })
    expect(matching.map((parsed) => recordFilter.matches(parsed))).toEqual(matching.map(() => true))
    expect(nonMatching.map((parsed) => recordFilter.matches(parsed))).toEqual(nonMatching.map(() => false))
  })

  it('requires the event type and all conditions to match', () => {
    const recordFilter = filterOf({
      event_types: ['invoice.*', 'order.made'],
      filter: [
        { header: 'region', in: ['eu'] },
        { path: '$.total', at_least: 1 },
      ],
    })
    const matches = (type: string, region: string, total: number) =>
      recordFilter.matches(record({ type, total }, { region }))
    expect(matches('invoice.paid', 'eu', 1)).toBe(true)
    expect(matches('invoice.paid.late', 'eu', 1)).toBe(true)
    expect(matches('order.made', 'eu', 1)).toBe(true)
    expect(matches('order.made.late', 'eu', 1)).toBe(false)
    expect(matches('invoices.paid', 'eu', 1)).toBe(false)
    expect(matches('invoice', 'eu', 1)).toBe(false)
    expect(matches('invoice.paid', 'us', 1)).toBe(false)
    expect(matches('invoice.paid', 'eu', 0)).toBe(false)
    expect(filterOf({ event_types: ['a', '*'] }).matches(record(null))).toBe(true)
    expect(filterOf({ event_types: ['a'] }).matches(record(null))).toBe(false)
  })

  it('is indexed by the header condition with the fewest values', () => {
    const many = Array.from({ length: 101 }, (_, index) => `tenant-${index}`)
    expect(filterOf({ filter: [{ header: 'tenant', in: many }] }).headerKey).toBeNull()
    expect(
      filterOf({
        filter: [
          { header: 'region', not_in: ['eu'] },
          { path: '$.a', in: [1] },
        ],
      }).headerKey,
    ).toBeNull()
    const filter = [
      { header: 'region', in: ['eu', 'us'] },
      { header: 'tenant', in: [7, '7'] },
      { header: 'a', in: [1, 2, 3] },
    ]
    expect(filterOf({ filter }).headerKey).toEqual({ name: 'tenant', values: ['7'] })
  })

  it.each<[RecordFilterSettings, RegExp]>([
    [{ event_types: ['in*voice'] }, /invalid event type 'in\*voice'/],
    [{ event_types: ['invoice*'] }, /invalid event type 'invoice\*'/],
    [{ filter: [{ header: 'a', path: '$.a', exists: true }] }, /exactly one of header and path/],
    [{ filter: [{ exists: true }] }, /exactly one of header and path/],
    [{ filter: [{ header: 'a' }] }, /condition on a has no operator/],
    [{ filter: [{ path: '$.items[*].id', exists: true }] }, /invalid JSON path '\$\.items\[\*\]\.id'/],
    [{ projection: { id: 'data.id' } }, /invalid JSON path 'data\.id'/],
  ])('returns an error message for %j', (settings, error) => {
    expect(matchesSchema(settings)).toBe(true)
    expect(RecordFilter.compile(settings)).toMatch(error)
  })
})

describe('a projection', () => {
  const recordFilter = filterOf({
    projection: { id: '$.data.id', __proto__x: '$.none', 'a "b"': '$.items[-1]', all: '$.data' },
  })
  const project = (value: Buffer | null) => recordFilter.project(value)?.toString()

  it('copies values verbatim and omits missing ones', () => {
    const value = Buffer.from(
      '{"data": {"id": 12345678901234567890, "name": "\\u00e9"}, "items": [1, [2.50]], "secret": 1}',
    )
    expect(project(value)).toBe(
      '{"id":12345678901234567890,"a \\"b\\"":[2.50],"all":{"id": 12345678901234567890, "name": "\\u00e9"}}',
    )
  })

  it('does not leak a value that is not valid JSON', () => {
    expect(project(INVALID_JSON)).toBe('{}')
    expect(project(INVALID_UTF8)).toBe('{}')
    expect(project(Buffer.alloc(0))).toBe('{}')
    expect(project(null)).toBeUndefined()
  })

  it('caps the size of the body', () => {
    const paths = Object.fromEntries(Array.from({ length: 50 }, (_, index) => [`m${index}`, '$']))
    const body = filterOf({ projection: paths }).project(record({ text: 'x'.repeat(1_000_000) }).value)!
    expect(Object.keys(JSON.parse(body.toString()) as object)).toHaveLength(4)
  })
})

describe('ParsedRecord', () => {
  it('takes the event type from the headers, falling back to the JSON value', () => {
    const value = Buffer.from('{"type": "of.json"}')
    const typeOf = (headers: Readonly<Record<string, string | null>>, json: Buffer | null = value) =>
      eventTypeOf(headersOf(headers), json)
    expect(typeOf({ ce_type: 'of.cloud', 'event-type': 'of.header' })).toBe('of.header')
    expect(typeOf({ ce_type: 'of.cloud', 'event-type': '' })).toBe('of.cloud')
    expect(typeOf({ ce_type: null })).toBe('of.json')
    for (const json of [null, '{"type": 1}', '{"type": ""}', '["type"]', 'null', '{}', '{'])
      expect(typeOf({}, json === null ? null : Buffer.from(json))).toBeNull()
  })

  it('caches the parsed JSON', () => {
    const parsed = record({ type: 'a' })
    expect(parsed.json).toBe(parsed.json)
    expect(parsed.header('a')).toBeUndefined()
  })

  it('does not parse values that are too large or too deeply nested', () => {
    expect(record('x'.repeat(1_048_586)).json).toBeDefined()
    expect(record('x'.repeat(1_048_587)).json).toBeUndefined()
    expect(record(Buffer.from('['.repeat(1_000) + ']'.repeat(1_000))).json).toBeDefined()
    expect(record(Buffer.from('['.repeat(1_001) + ']'.repeat(1_001))).json).toBeUndefined()
  })
})
