import { expect, it, vi } from 'vitest'
import { InvalidRequestError, Millrace } from '../node-client.ts'

const client = new Millrace('http://127.0.0.1:1')

it("inserts one row for each call through the caller's connection", async () => {
  const connection = { query: vi.fn() }
  const { jobs, webhooks, records, counters } = client.outbox(connection)
  await jobs.enqueue('mail', { userId: 1 }, { group: 7, retry: { delayMs: 5 }, orderingKey: 7 })
  const { id } = await webhooks.send({ tenant: 7, type: 'paid', payload: 2n ** 60n })
  await records.publish('orders', { a: 1 }, { key: Buffer.from('k'), headers: { b: 2 } })
  await counters.increment('usage', 7, 2n)
  expect(id).toMatch(/^msg_[0-9a-f]{32}$/)
  expect(connection.query.mock.contexts[0]).toBe(connection)
  expect(connection.query.mock.calls.map(([, values]) => values)).toEqual([
    ['job', 'mail', '{"retry":{"delay_ms":5},"group":"7","payload":{"userId":1}}', '7'],
    ['webhook', 'webhook-events', `{"tenant":"7","type":"paid","id":"${id}","payload":${2n ** 60n}}`, null],
    [
      'record',
      'orders',
      '{"key":{"base64":"aw=="},"value":{"json":{"a":1}},"headers":[{"key":"b","value":"2"}]}',
      null,
    ],
    ['counter', 'usage', '{"name":"7","by":"2"}', null],
  ])
})

it("passes on the database's error", async () => {
  const { counters } = client.outbox(() => Promise.reject(new Error('no such table')))
  await expect(counters.increment('usage', 'acme')).rejects.toThrow('no such table')
})

it('rejects a pool, and rows that would abort the transaction or never apply', async () => {
  const query = vi.fn()
  for (const connection of [{ query, idleCount: 0 }, {}, undefined])
    expect(() => client.outbox(connection as never)).toThrow(InvalidRequestError)
  const { jobs, records } = client.outbox(query)
  for (const orderingKey of ['\0', 'x'.repeat(256), 0.5])
    await expect(jobs.enqueue('a', 1, { orderingKey })).rejects.toThrow('orderingKey')
  await expect(jobs.enqueue('a b', 1)).rejects.toThrow('queue must match')
  await expect(records.publish('a', 'x'.repeat(410_000))).rejects.toThrow('too large')
  expect(query).not.toHaveBeenCalled()
})
