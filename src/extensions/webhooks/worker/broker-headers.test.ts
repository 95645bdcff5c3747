import { expect, it } from 'vitest'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { isFailureHeader } from '../../../model/formats/dead-letter-headers.ts'
import { Keyring } from '../../../model/security/keyring.ts'
import { headerText, textHeader } from '../../../protocol/record-fields.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { withoutForgedHeaders } from './broker-headers.ts'
import { webhookDeadLetter } from './dead-letter.ts'

const KEY = Buffer.alloc(32, 1)
const keyring = new Keyring([KEY])

function failAndRedrive(record: SourceRecord): SourceRecord {
  const { headers = [] } = webhookDeadLetter(record, 'crm', { error: 'timeout' }, keyring)
  const kept = headers.filter(({ key }) => !isFailureHeader(key) && key !== 'redrive-count')
  return { ...record, headers: [...kept, textHeader('redrive-count', 1)] }
}

const redriven = failAndRedrive({
  source: { topicId: ZERO_UUID, partition: 0 },
  topic: 'orders',
  offset: 7,
  leaderEpoch: 1,
  timestamp: 0,
  key: Buffer.from('a'),
  value: Buffer.from('bc'),
  headers: [textHeader('region', 'eu'), textHeader('retry.attempts', 1)],
})
const withHeader = (name: string, text: string) => ({
  headers: redriven.headers.toSpliced(-1, 0, textHeader(name, text)),
})

it('keeps the headers of a redriven record, also after a second failure and a key rotation', () => {
  const rotated = new Keyring([Buffer.alloc(32, 2), KEY])
  for (const record of [redriven, failAndRedrive(redriven)])
    expect(withoutForgedHeaders(record, rotated)).toBe(record)
})

it.each<[string, Partial<SourceRecord>]>([
  ['no signature', { headers: redriven.headers.slice(1) }],
  ['another topic', { topic: 'refunds' }],
  ['another key', { key: Buffer.from('x') }],
  ['another value', { value: Buffer.from('xx') }],
  ['bytes moved to the key', { key: Buffer.from('ab'), value: Buffer.from('c') }],
  ['another webhook', withHeader('webhook-endpoint', 'audit')],
  ['another header', withHeader('retry.note', 'x')],
  ['a second redrive count', withHeader('redrive-count', 'x')],
])('distrusts the address and message ID of a record with %s', (_, change) => {
  const { headers } = withoutForgedHeaders({ ...redriven, ...change }, keyring)
  expect(headerText(headers, 'webhook-endpoint')).toBeNull()
  expect(headerText(headers, 'webhook-id')).toBe(`${headerText(redriven.headers, 'webhook-id')}+producer`)
})

it.each([
  ['order-17', 'order-17'],
  ['report@2030-01-31T08:00:00~000Z', 'report@2030-01-31T08:00:00~000Z+producer'],
])("turns a producer's message ID %s into %s", (id, expected) => {
  const record = { ...redriven, headers: [textHeader('idempotency-key', id)] }
  expect(withoutForgedHeaders(record, keyring).headers).toEqual([textHeader('idempotency-key', expected)])
})
