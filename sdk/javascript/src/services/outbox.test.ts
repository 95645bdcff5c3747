import { expect, it, vi } from 'vitest'
import {
  FakeMillrace,
  fromDrizzle,
  fromKnex,
  fromKysely,
  InvalidRequestError,
  Millrace,
  type OutboxConnection,
} from '../node-client.ts'

const client = new Millrace('http://127.0.0.1:1')

it("inserts one row for each call through the caller's connection", async () => {
  const connection = { query: vi.fn(async (_text: string, _values: unknown) => ({ rows: [{}] })) }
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
  await expect(records.publish('a', '€'.repeat(137_000))).rejects.toThrow('too large')
  expect(query).not.toHaveBeenCalled()
})

type Run = (text: string, values: unknown[]) => Promise<object[]>
const numbered = (strings: readonly string[]) =>
  strings.reduce((text, part, index) => `${text}$${index}${part}`)
const LIBRARIES: Record<string, (run: Run) => OutboxConnection> = {
  pg: (run) => ({ query: async (text, values) => ({ rows: await run(text, values) }) }),
  TypeORM: (query) => ({ query }),
  'postgres.js': (unsafe) => Object.assign(() => Promise.reject(), { unsafe }),
  Prisma: (run) => ({ $queryRawUnsafe: (text, ...values) => run(text, values), afterCommit: {} }),
  Knex: (run) => fromKnex({ raw: (text, values) => run(numbered(text.split('?')), values) }),
  Drizzle: (run) =>
    fromDrizzle<Parameters<Run>>({ execute: (statement) => run(...statement) }, (strings, ...values) => [
      numbered(strings),
      values,
    ]),
  Kysely: (run) =>
    fromKysely({ run }, (strings, ...values) => ({ execute: (trx) => trx.run(numbered(strings), values) })),
}

it.each(Object.entries(LIBRARIES))(
  'repeats a statement of %s once if it inserted no row',
  async (_, adapt) => {
    const run = vi.fn<Run>().mockResolvedValue([]).mockResolvedValueOnce([]).mockResolvedValueOnce([{}])
    const { jobs } = client.outbox(adapt(run))
    await jobs.enqueue('mail', 1)
    await expect(jobs.enqueue('mail', 1)).rejects.toThrow('not in a transaction')
    const statement = expect.stringContaining(
      'millrace.outbox (kind, target, body, ordering_key) SELECT $1, $2, $3::text::json, $4 WHERE',
    )
    expect(run.mock.calls).toEqual(Array(4).fill([statement, ['job', 'mail', '{"payload":1}', null]]))
  },
)

it.each([undefined, 1, [[], 0]])('does not take the result %j as proof of a row', async (result) => {
  const { jobs } = client.outbox({ query: async () => result })
  await expect(jobs.enqueue('mail', 1)).rejects.toThrow("must resolve to the statement's rows")
})

it.each([
  [{ $with() {}, query: {} }, 'fromDrizzle'],
  [Object.assign(() => {}, { queryBuilder() {} }), 'fromKnex'],
  [{ selectFrom() {} }, 'fromKysely'],
  [{ getQueryInterface() {}, query() {} }, 'Sequelize'],
])('names the adapter for %o, also in the fake', (connection, adapter) => {
  for (const each of [client, new FakeMillrace()])
    expect(() => each.outbox(connection as never)).toThrow(adapter)
})
