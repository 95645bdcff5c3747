import { expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { parseJson } from '../../../base/exact-json.ts'
import { webhookJson } from '../http/webhook-json.ts'
import { WebhookMachine } from '../state/webhook-machine.ts'
import { toStoredSources } from './filter-source.ts'
import { ParsedRecord } from './parsed-record.ts'
import { RecordFilter, type RecordFilterSettings } from './record-filter.ts'

const sent = (condition: string) => parseJson(`{"filter":[{${condition}}]}`) as RecordFilterSettings

function matches(stored: RecordFilterSettings, id: bigint): boolean {
  const value = Buffer.from(`{"id":${id},"text":"${id}"}`)
  const headers = [{ key: 'id', value: Buffer.from(String(id)) }]
  return (RecordFilter.compile(stored) as RecordFilter).matches(new ParsedRecord({ value, headers }))
}

it('compares neighbouring integers exactly with every operator', () => {
  fc.assert(
    fc.property(fc.bigInt(), fc.integer({ min: -1, max: 1 }), (id, step) => {
      const test = (condition: string) => matches(toStoredSources(sent(condition), 2), id + BigInt(step))
      for (const subject of ['"path":"$.id"', '"header":"id"']) {
        expect(test(`${subject},"in":["a",${id}]`)).toBe(step === 0)
        expect(test(`${subject},"not_in":[${id}]`)).toBe(step !== 0)
      }
      for (const subject of ['"path":"$.id"', '"path":"$.text"', '"header":"id"']) {
        expect(test(`${subject},"at_least":${id}`)).toBe(step >= 0)
        expect(test(`${subject},"at_most":${id}`)).toBe(step <= 0)
      }
    }),
  )
})

it('keeps delivering to a filter whose ID an earlier release has rounded, until the filter is changed', () => {
  const condition = '"path":"$.id","in":[1234567890123456800]'
  const stored = JSON.parse(`{"filter":[{${condition}}]}`)
  expect(matches(stored, 1234567890123456789n)).toBe(true)
  expect(toStoredSources(sent(condition), 2, stored)).toEqual(stored)
  expect(matches(toStoredSources(sent(condition), 2), 1234567890123456789n)).toBe(false)
})

it('warns about a filter whose ID an earlier release has rounded, until it is saved as the warning says', () => {
  const old = JSON.parse('{"filter":[{"path":"$.id","in":[1234567890123456789]}]}')
  const saved = (id: string) => toStoredSources(sent(`"path":"$.id","in":[${id}]`), 2, old)
  const filters = {
    old,
    exact: saved('1234567890123456789'),
    round: saved('1234567890123456800.0'),
    small: saved('1'),
  }
  const machine = new WebhookMachine()
  for (const [id, filter] of Object.entries(filters)) {
    const definition = { url: 'https://example.com', topics: ['events'], all_tenants: true, ...filter }
    const webhook = { id, version: '1', definition, secrets: [], pause: null, failingSinceMs: null }
    machine.store.apply({ kind: 'webhook', webhook })
    const { state } = webhookJson({ webhook } as never, { port: {} } as never)
    expect(state.warning !== undefined).toBe(id === 'old')
  }
  expect([...machine.healthWarnings()].filter((warning) => warning !== null)).toMatchObject([
    { name: 'old', condition: { kind: 'webhook-filter-rounded' } },
  ])
  expect([0n, 1n].map((step) => matches(filters.round, 1234567890123456800n + step))).toEqual([true, false])
})

it('stores no text at feature level 1, and rejects a filter that needs it', () => {
  expect(toStoredSources(sent('"path":"$.id","in":[1.0]'), 1)).toEqual({
    filter: [{ path: '$.id', in: [1] }],
  })
  expect(() => toStoredSources(sent('"path":"$.id","in":[9007199254740993]'), 1)).toThrow()
})
