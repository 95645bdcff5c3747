import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import type { LeasedJobs, OutboxBatchResult } from '../../../sdk/javascript/src/generated/paths.ts'
import { ADMIN_IDENTITY, EndpointFixture } from '../authorization/endpoints/endpoint-fixture.ts'
import { delayRecords, type Row, row } from './rows.ts'

const BATCHES = 'POST /v1/outboxes/outbox-a/batches'
let fixture: EndpointFixture
let batch = 0

beforeAll(async () => {
  fixture = await EndpointFixture.start()
  await fixture.createTopics(['events', 'mine', 'other', 'ordered', 'slow', 'exact', 'ids'])
  await fixture.createTopics(['compacted'], { 'cleanup.policy': 'compact', 'max.message.bytes': '1000' })
  await fixture.createTopics(['later'], { 'delayed.target': 'other' })
  await fixture.createTopics(['fenced'], { 'fence.required': 'true' })
  await fixture.createTopics(['guarded'], { 'fence.enable': 'true' })
  for (const name of ['mail', 'mine', 'other']) await fixture.admin(`PUT /v1/queues/${name}`, {})
  await fixture.admin(`${BATCHES}/0/close`, {})
})
afterAll(() => fixture.stop())

/** Sends the next batch, and returns the outcome of each row. */
async function send(rows: readonly Row[], identity = ADMIN_IDENTITY): Promise<string[]> {
  const request = fixture.clients.http(identity, `${BATCHES}/${++batch}`, JSON.stringify({ rows }))
  const { text } = await fixture.done(request)
  expect(text).toMatch(/^200/)
  const { applied, failed }: OutboxBatchResult = JSON.parse(text.slice(4))
  return rows.map(({ id }) => {
    const failure = failed.find((each) => each.id === id)
    if (failure) return `${failure.is_temporary ? 'retry' : 'invalid'}: ${failure.error}`
    return applied.includes(id) ? 'applied' : 'held'
  })
}

const matching = (...patterns: string[]) => patterns.map((pattern) => expect.stringMatching(`^${pattern}`))

async function recordsOf(topic: string) {
  await fixture.pass(500)
  return (await fixture.admin<{ records: object[] }>(`GET /v1/topics/${topic}/records`)).records
}

it('applies each kind of row once, and wakes a waiting worker', async () => {
  const take = fetch(`${fixture.broker.httpUrl}/v1/queues/mail/take`, {
    method: 'POST',
    headers: {
      authorization: `Basic ${btoa(`${ADMIN_IDENTITY.user}:${ADMIN_IDENTITY.secret}`)}`,
      'content-type': 'application/json',
    },
    body: '{"wait_ms":10000}',
  })
  await fixture.pass(200)
  const rows = [
    row('job', 'mail', '{"payload":9007199254740993}'),
    row('counter', 'bill', { name: 'acme', by: 2 }),
    row('record', 'events', { key: 'k', value: { json: [1] }, headers: { last: 'forged' } }),
    row('webhook', 'events', { tenant: 'acme', type: 'paid', payload: 7, id: 'e1' }),
  ]
  expect(await send(rows)).toEqual(Array(4).fill('applied'))
  expect(await (await take).text()).toContain('9007199254740993')
  const repeat = (at: number, one: Row) => fixture.adminText(`${BATCHES}/${at}`, { rows: [one] })
  for (const one of rows) expect(await repeat(batch, one)).toMatch(/^409.*outbox-batch-closed/)
  await fixture.admin(`${BATCHES}/${++batch}/close`, {})
  for (const one of rows) expect(await repeat(batch - 1, one)).toMatch(/^409.*outbox-batch-superseded/)
  expect(await fixture.admin('GET /v1/counters/bill/acme')).toMatchObject({ value: '2' })
  expect((await fixture.admin<LeasedJobs>('GET /v1/queues/mail/jobs')).jobs).toHaveLength(1)
  const trailer = { key: 'outbox-order' }
  expect(await recordsOf('events')).toMatchObject([
    { key: 'k', value: '[1]', headers: [{ key: 'last' }, trailer] },
    { key: 'acme', value: '7', headers: [{ value: 'acme' }, { value: 'paid' }, { value: 'e1' }, trailer] },
  ])
})

it.each(['_abc', '-abc', '__x', '--x'])('applies rows for the tenant and queue %s', async (name) => {
  await fixture.admin(`PUT /v1/queues/${name}`, {})
  const event = { tenant: name, type: 'paid', payload: 7, id: name }
  const rows = [
    row('webhook', 'ids', event, name),
    row('job', name, { payload: 1 }),
    row('counter', name, { name }),
  ]
  expect(await send(rows)).toEqual(Array(3).fill('applied'))
})

it("stores a record's JSON as it was written, without parsing it", async () => {
  const body =
    '{"key":{"json":1.0},"value":{"json":[9007199254740993]},"headers":{"json":"a","b":{"json":2}}}'
  expect(await send([row('record', 'exact', body)])).toEqual(['applied'])
  expect(await recordsOf('exact')).toMatchObject([
    { key: '1.0', value: '[9007199254740993]', headers: [{ key: 'json', value: 'a' }, { value: '2' }, {}] },
  ])
})

it.each<[string, Row]>([
  ["invalid: .*no 'value'", row('record', 'events', {})],
  ["invalid: .*without a 'key'", row('record', 'events', { value: 'v', headers: [null] })],
  ['invalid: the kind', row('constructor', 'mail', {})],
  ['invalid: cannot parse', row('job', 'mail', '{')],
  ['invalid: the target', row('job', '', { payload: 1 })],
  ['invalid: .*depend', row('job', 'mail', { payload: 1, depends_on: ['#0'] })],
  ['retry: .*missing', row('job', 'missing', { payload: 1 })],
  ['invalid: by must', row('counter', 'bill', { name: 'a', by: 'x' })],
  ['invalid: .*internal', row('record', '__millrace_jobs', { value: 'v' })],
  ['invalid: .*compacted', row('record', 'compacted', { value: 'v' })],
  ['invalid: .*max.message.bytes', row('record', 'compacted', { key: 'k', value: 'v'.repeat(1_000) })],
  ['invalid: .*deliver-after', row('record', 'later', { value: 'v', headers: { 'deliver-after': 'x' } })],
  ['retry: .*fence.required', row('record', 'fenced', { value: 'v' })],
  [
    'invalid: .*fencing token',
    row('record', 'guarded', { value: 'v', headers: { 'fence.lock': 'l', 'fence.token': '1' } }),
  ],
  ['invalid: .*key is longer', row('record', 'events', { value: { json: { ['k'.repeat(17_000)]: 1 } } })],
  [
    'invalid: .*nested',
    row('record', 'events', `{"value":{"json":${'['.repeat(9_000)}${']'.repeat(9_000)}}}`),
  ],
  ['invalid: .*base64', row('record', 'events', { value: { base64: `${'A'.repeat(400_000)}!` } })],
])('holds back only the ordering key of a row that fails with /%s/', async (error, rejected) => {
  const count = (key: string) => row('counter', 'bill', { name: key }, key)
  expect(await send([count('a'), { ...rejected, ordering_key: 'a' }, count('a'), count('b')])).toEqual(
    matching('applied', error, 'held', 'applied'),
  )
})

it('requires write on the target of each row, from a user and from the scope of an API key', async () => {
  const permissions = [
    'transactional-id outbox-a',
    'queue mine',
    'counter mine',
    'topic mine',
    'topic new',
  ].map((resource) => `write ${resource}`)
  const [user] = await fixture.addUsers(['ann'])
  await fixture.addAcls(permissions.map((permission) => ({ principal: 'User:ann', permission })))
  const rowsFor = (target: string) => [
    row('job', target, { payload: 1 }),
    row('counter', target, { name: 'c' }),
    row('record', target, { value: 'v' }),
    row('webhook', target, { tenant: 'acme', type: 'paid', payload: 1 }),
  ]
  for (const identity of [user!, await fixture.addKey(ADMIN_IDENTITY.user, permissions)]) {
    expect(await send([...rowsFor('mine'), ...rowsFor('other')], identity)).toEqual(
      matching(...Array(4).fill('applied'), ...Array(4).fill('retry: .*write.*other')),
    )
    expect(await send([row('record', 'new', { value: 'v' })], identity)).toEqual(matching('retry'))
  }
  expect([(await recordsOf('mine')).length, await recordsOf('other')]).toEqual([4, []])
  expect(await fixture.adminText('GET /v1/topics/new')).toMatch(/^404/)
  await fixture.addAcls([{ principal: 'User:ann', permission: 'create topic new' }])
  expect(await send([row('record', 'new', { value: 'v' })], user)).toEqual(['applied'])
})

it('enqueues a job only after the earlier record with its ordering key is in its topic', async () => {
  const resume = delayRecords()
  const job = row('job', 'mail', { payload: 1 }, 'a')
  expect(
    await send([row('record', 'ordered', { value: 'v' }, 'a'), job, row('job', 'mail', { payload: 2 }, 'b')]),
  ).toEqual(matching('applied', 'retry: an earlier record', 'applied'))
  resume()
  expect(await send([job])).toEqual(['applied'])
  expect(await recordsOf('ordered')).toHaveLength(1)
})

it('keeps the records for a slow topic within the memory budget, and accepts those for another', async () => {
  const resume = delayRecords()
  const sendLarge = async () => (await send([row('record', 'slow', { value: 'v'.repeat(400_000) })]))[0]
  let bytes = 0
  while (bytes < 8_000_000 && (await sendLarge()) === 'applied') bytes += 400_000
  expect(bytes).toBeLessThan(3_000_000)
  expect(await send([row('record', 'compacted', { key: 'k', value: 'v' })])).toEqual(['applied'])
  resume()
  await fixture.pass(1_000)
  expect(await sendLarge()).toBe('applied')
})

it('rejects the batches of another cluster, and a batch with a repeated ID', async () => {
  const one = row('counter', 'bill', { name: 'never' })
  const path = `${BATCHES}/${++batch}`
  expect(await fixture.adminText(path, { cluster_id: 'x', rows: [one] })).toMatch(/^409.*other-cluster/)
  expect(await fixture.adminText(`${path}/close`, { cluster_id: 'x' })).toMatch(/^409.*other-cluster/)
  expect(await fixture.adminText(path, { rows: [one, one] })).toMatch(/^400/)
  expect(await fixture.admin(`${path}/close`, {})).toMatchObject({ applied: [] })
})

it('writes the applied records to their topics in a fenced cluster, so that a link copies them', async () => {
  await fixture.createTopics(['linked'])
  const resume = delayRecords()
  for (const value of ['a', 'b'])
    expect(await send([row('record', 'linked', { value })])).toEqual(['applied'])
  const fence = () => fixture.adminText('PUT /v1/cluster/fence', { reason: 'switch' })
  onTestFinished(() => fixture.admin<void>('DELETE /v1/cluster/fence'))
  const [early] = await Promise.all([fence(), fixture.pass(11_000)])
  expect(early).toMatch(/^503 .*may not have reached their topics/)
  resume()
  expect(await fence()).toMatch(/^200/)
  expect(await recordsOf('linked')).toMatchObject([{ value: 'a' }, { value: 'b' }])
})

it('holds the applied records during a failback, in which only links may write', async () => {
  await fixture.createTopics(['returning'])
  const resume = delayRecords()
  expect(await send([row('record', 'returning', { value: 'a' })])).toEqual(['applied'])
  await fixture.admin('PUT /v1/cluster/fence', { reason: 'failback', allow_links: true })
  onTestFinished(() => fixture.admin<void>('DELETE /v1/cluster/fence'))
  resume()
  expect(await recordsOf('returning')).toEqual([])
})
