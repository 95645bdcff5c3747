import { Ajv } from 'ajv'
import { describe, expect, it } from 'vitest'
import { exactObject } from '../../../base/json-shapes.ts'
import { eventTypeOf } from '../message/event-type.ts'
import { Choice, type ChoiceSettings } from './choice.ts'
import type { Condition } from './condition.ts'
import { LookedAt } from './looked-at.ts'
import { CHOICE_MEMBERS } from './shapes.ts'

const hasShape = new Ajv({ allowUnionTypes: true }).compile(exactObject(CHOICE_MEMBERS, []))

function choiceOf(settings: ChoiceSettings): Choice {
  expect(hasShape(settings), JSON.stringify(hasShape.errors)).toBe(true)
  const choice = Choice.of(settings)
  if (typeof choice === 'string') throw new Error(choice)
  return choice
}

function record(value: unknown, headers: Readonly<Record<string, string | null>> = {}): LookedAt {
  return new LookedAt({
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

const NO_JSON = Buffer.from('{"total": ')
const NO_UTF8 = Buffer.from('{"total": 100, "name": "\xff"}', 'latin1')

describe('a choice of records', () => {
  it('is all of them, as they are, where nothing is said', () => {
    const choice = choiceOf({})
    for (const one of [record(null), record(NO_JSON), record({ type: 'a' })]) {
      expect(choice.wants(one)).toBe(true)
      expect(choice.project(one)).toBe(one.value)
    }
    expect(choice.headerKey).toBeNull()
  })

  it.each<[Condition, wanted: LookedAt[], unwanted: LookedAt[]]>([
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
        record(NO_JSON),
        record(NO_UTF8),
      ],
    ],
    [
      { path: '$.test', exists: false },
      [record({}), record([]), record(1)],
      [record({ test: null }), record(null), record(NO_JSON)],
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
  ])('by the condition %j', (condition, wanted, unwanted) => {
    const choice = choiceOf({ filter: [condition] })
    expect(wanted.map((one) => choice.wants(one))).toEqual(wanted.map(() => true))
    expect(unwanted.map((one) => choice.wants(one))).toEqual(unwanted.map(() => false))
  })

  it('is what all conditions and the event types have in common', () => {
    const choice = choiceOf({
      event_types: ['invoice.*', 'order.made'],
      filter: [
        { header: 'region', in: ['eu'] },
        { path: '$.total', at_least: 1 },
      ],
    })
    const wants = (type: string, region: string, total: number) =>
      choice.wants(record({ type, total }, { region }))
    expect(wants('invoice.paid', 'eu', 1)).toBe(true)
    expect(wants('invoice.paid.late', 'eu', 1)).toBe(true)
    expect(wants('order.made', 'eu', 1)).toBe(true)
    expect(wants('order.made.late', 'eu', 1)).toBe(false)
    expect(wants('invoices.paid', 'eu', 1)).toBe(false)
    expect(wants('invoice', 'eu', 1)).toBe(false)
    expect(wants('invoice.paid', 'us', 1)).toBe(false)
    expect(wants('invoice.paid', 'eu', 0)).toBe(false)
    expect(choiceOf({ event_types: ['a', '*'] }).wants(record(null))).toBe(true)
    expect(choiceOf({ event_types: ['a'] }).wants(record(null))).toBe(false)
  })

  it('is found by the header that has the fewest values', () => {
    const many = Array.from({ length: 101 }, (_, index) => `tenant-${index}`)
    expect(choiceOf({ filter: [{ header: 'tenant', in: many }] }).headerKey).toBeNull()
    expect(
      choiceOf({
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
    expect(choiceOf({ filter }).headerKey).toEqual({ name: 'tenant', values: ['7'] })
  })

  it.each<[ChoiceSettings, RegExp]>([
    [{ event_types: ['in*voice'] }, /invalid event type 'in\*voice'/],
    [{ event_types: ['invoice*'] }, /invalid event type 'invoice\*'/],
    [{ filter: [{ header: 'a', path: '$.a', exists: true }] }, /exactly one of header and path/],
    [{ filter: [{ exists: true }] }, /exactly one of header and path/],
    [{ filter: [{ header: 'a' }] }, /condition on a has no operator/],
    [{ filter: [{ path: '$.items[*].id', exists: true }] }, /invalid JSON path '\$\.items\[\*\]\.id'/],
    [{ projection: { id: 'data.id' } }, /invalid JSON path 'data\.id'/],
  ])('%j is refused in words', (settings, problem) => {
    expect(hasShape(settings)).toBe(true)
    expect(Choice.of(settings)).toMatch(problem)
  })
})

describe('a projection', () => {
  const choice = choiceOf({
    projection: { id: '$.data.id', __proto__x: '$.none', 'a "b"': '$.items[-1]', all: '$.data' },
  })
  const project = (value: Buffer | null) => choice.project(record(value))?.toString()

  it('takes values as they were written, and leaves out what is not there', () => {
    const value = Buffer.from(
      '{"data": {"id": 12345678901234567890, "name": "\\u00e9"}, "items": [1, [2.50]], "secret": 1}',
    )
    expect(project(value)).toBe(
      '{"id":12345678901234567890,"a \\"b\\"":[2.50],"all":{"id": 12345678901234567890, "name": "\\u00e9"}}',
    )
  })

  it('sends nothing of what was not asked for, also where a value is no JSON', () => {
    expect(project(NO_JSON)).toBe('{}')
    expect(project(NO_UTF8)).toBe('{}')
    expect(project(Buffer.alloc(0))).toBe('{}')
    expect(project(null)).toBeUndefined()
  })

  it('makes no body that is much larger than a record can be', () => {
    const paths = Object.fromEntries(Array.from({ length: 50 }, (_, index) => [`m${index}`, '$']))
    const body = choiceOf({ projection: paths }).project(record({ text: 'x'.repeat(1_000_000) }))!
    expect(Object.keys(JSON.parse(body.toString()) as object)).toHaveLength(4)
  })
})

describe('what webhooks look at', () => {
  it('has an event type from its headers, else from its JSON', () => {
    const value = Buffer.from('{"type": "of.json"}')
    const typeOf = (headers: Readonly<Record<string, string | null>>, json: Buffer | null = value) =>
      eventTypeOf(headersOf(headers), json)
    expect(typeOf({ ce_type: 'of.cloud', 'event-type': 'of.header' })).toBe('of.header')
    expect(typeOf({ ce_type: 'of.cloud', 'event-type': '' })).toBe('of.cloud')
    expect(typeOf({ ce_type: null })).toBe('of.json')
    for (const json of [null, '{"type": 1}', '{"type": ""}', '["type"]', 'null', '{}', '{'])
      expect(typeOf({}, json === null ? null : Buffer.from(json))).toBeNull()
  })

  it('is parsed once for all', () => {
    const one = record({ type: 'a' })
    expect(one.json).toBe(one.json)
    expect(one.header('a')).toBeUndefined()
  })

  it('is not parsed where that would take long', () => {
    expect(record('x'.repeat(1_048_586)).json).toBeDefined()
    expect(record('x'.repeat(1_048_587)).json).toBeUndefined()
    expect(record(Buffer.from('['.repeat(1_000) + ']'.repeat(1_000))).json).toBeDefined()
    expect(record(Buffer.from('['.repeat(1_001) + ']'.repeat(1_001))).json).toBeUndefined()
  })
})
