import { expect, it } from 'vitest'
import { textHeader } from '../../../protocol/record-fields.ts'
import { WebhookMachine } from '../state/webhook-machine.ts'
import { ParsedRecord } from './parsed-record.ts'
import { RecordFilter, type RecordFilterSettings } from './record-filter.ts'
import { isUnscoped, toSentScope, toStoredScope } from './tenant-scope.ts'

const RECORDS = [null, 'acme', 'globex'].map((tenant) => ({
  tenant,
  topic: 'events',
  value: Buffer.from('{}'),
  headers: tenant === null ? [] : [textHeader('tenant', tenant)],
}))

function tenantsOf(stored: RecordFilterSettings) {
  const filter = RecordFilter.compile(stored) as RecordFilter
  return RECORDS.filter((record) => filter.matches(new ParsedRecord(record))).map(({ tenant }) => tenant)
}

it.each<[RecordFilterSettings, unknown[]]>([
  [{}, [null]],
  [{ all_tenants: false, filter: [{ path: '$.a', exists: false }] }, [null]],
  [{ all_tenants: true }, [null, 'acme', 'globex']],
  [{ tenant: 'acme' }, ['acme']],
  [{ filter: [{ header: 'tenant', in: ['globex'] }] }, ['globex']],
])('gives a new webhook only the tenants that it asks for: %j', (sent, tenants) => {
  const stored = toStoredScope(sent, undefined)
  expect(tenantsOf(stored)).toEqual(tenants)
  expect(isUnscoped(stored)).toBe(false)
  expect(toSentScope(stored)).toMatchObject(sent)
  expect(toStoredScope(toSentScope(stored), stored)).toEqual(stored)
})

it("hides a tenant's record from a replay or redrive for a webhook without tenants", () => {
  const filter = RecordFilter.compile(toStoredScope({}, undefined)) as RecordFilter
  expect(RECORDS.map((record) => filter.isForeign(record))).toEqual([false, true, true])
})

it('keeps the scope of a webhook from an earlier release until a client sets it', () => {
  expect(isUnscoped(toStoredScope({}, {}))).toBe(true)
  expect(tenantsOf(toStoredScope({}, {}))).toEqual([null, 'acme', 'globex'])
  expect(tenantsOf(toStoredScope({ all_tenants: false }, {}))).toEqual([null])
})

it('warns only about the webhooks that get all tenants without having asked', () => {
  const machine = new WebhookMachine()
  const scopes = { old: {}, asked: { all_tenants: true }, none: toStoredScope({}, undefined) }
  for (const [id, scope] of Object.entries(scopes)) {
    const definition = { url: 'https://example.com', topics: ['events'], ...scope }
    const webhook = { id, version: '1', definition, secrets: [], pause: null, failingSinceMs: null }
    machine.store.apply({ kind: 'webhook', webhook })
  }
  expect([...machine.healthWarnings()].filter((warning) => warning !== null)).toMatchObject([
    { name: 'old', condition: { kind: 'webhook-all-tenants' } },
  ])
})
