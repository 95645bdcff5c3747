import { afterEach, beforeEach, expect, it } from 'vitest'
import { fetchOne } from '../../../test/support/clients/kafka-request-helpers.ts'
import { Scrape } from '../../../test/support/clients/metrics-scrape.ts'
import { runCli } from '../../../test/support/clients/run-cli.ts'
import { TransactionalClient } from '../../../test/support/clients/transactional-client.ts'
import { DelayTopicFixture, recordsOf } from '../../../test/support/fixtures/delay-topic-fixture.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { runIdOf, runRecord } from '../scheduler/state/runs/run-record.ts'
import { DELAYED_PENDING_METRIC } from './metrics.ts'
import { REMOVAL_BATCH_MAX } from './state/delay-queue.ts'

let fixture: DelayTopicFixture
beforeEach(async () => {
  fixture = await DelayTopicFixture.start()
  await fixture.done(fixture.broker.createTopic(fixture.client, 'orders', {}, 2))
  await fixture.done(
    fixture.broker.createTopic(fixture.client, 'orders.delay', { 'delayed.target': 'orders' }, 2),
  )
})
afterEach(() => fixture.stop())

it('delivers a record with scheduling headers when it is due, and not earlier', async () => {
  const key = Buffer.from('a')
  const writtenMs = fixture.nowMs
  const headers = { 'deliver-after': 'PT30S', colour: 'red' }
  expect(
    await fixture.write('orders.delay', [{ key, value: Buffer.from('late'), headers }], 1),
  ).toMatchObject({
    errorCode: 0,
  })
  expect(await fixture.valuesOf('orders', 1)).toEqual([])
  // Reads advance the clock by microseconds, so stop at the start of the last millisecond.
  await fixture.pass(writtenMs + 29_999 - fixture.nowMs - (fixture.environment.monotonicMs() % 1))
  expect(await fixture.valuesOf('orders', 1)).toEqual([])
  await fixture.pass(2)
  const [record, ...others] = await fixture.done(recordsOf(fixture.client, 'orders', 1))
  expect(others).toEqual([])
  expect(record).toMatchObject({ key, value: Buffer.from('late') })
  expect(record!.timestamp - writtenMs - 30_000).toBeOneOf([0, 1])
  const headerEntries = record!.headers.map((header) => [header.key, String(header.value)])
  expect(Object.fromEntries(headerEntries)).toEqual({
    colour: 'red',
    'schedule-id': '1-0',
    'scheduled-for': new Date(writtenMs + 30_000).toISOString(),
    'scheduled-in': 'orders.delay/1/0',
    'fired-at': new Date(record!.timestamp).toISOString(),
  })
})

it('delivers a record exactly once across broker restarts', async () => {
  const headers = { 'deliver-after': '1h' }
  await fixture.write('orders.delay', [
    { value: Buffer.from('now') },
    { value: Buffer.from('later'), headers },
  ])
  expect(await fixture.valuesOf('orders')).toEqual(['now'])
  await fixture.restart()
  await fixture.pass(3_600_000)
  expect(await fixture.valuesOf('orders')).toEqual(['now', 'later'])
  await fixture.restart()
  await fixture.pass(3_600_000)
  expect(await fixture.valuesOf('orders')).toEqual(['now', 'later'])
})

const value = (text: string) => ({ value: Buffer.from(text) })
const in10s = { headers: { 'deliver-after': '10s' } }

it('rejects a batch with an invalid delivery time header, and reports the reason', async () => {
  const bad = { headers: { 'deliver-at': 'soon' } }
  const response = await fixture.write('orders.delay', [value('good'), { ...value('bad'), ...bad }])
  expect(response).toMatchObject({ errorCode: ERROR_CODES.INVALID_RECORD, baseOffset: -1 })
  expect(response.errorMessage).toContain('deliver-after a duration such as PT30S')
  expect(response.recordErrors).toMatchObject([{ batchIndex: 1 }])
  expect(response.recordErrors[0]!.batchIndexErrorMessage).toContain('deliver-at must be')
  expect(await fixture.valuesOf('orders')).toEqual([])
})

it('does not deliver records of an aborted transaction', async () => {
  const transaction = new TransactionalClient(fixture.client, 'copier')
  await fixture.done(transaction.findCoordinators('group'))
  await fixture.done(transaction.init())
  for (const [sequence, isCommitted] of [false, true].entries()) {
    await fixture.done(transaction.addPartitions({ 'orders.delay': [0] }))
    await fixture.done(transaction.write('orders.delay', sequence, { value: `committed: ${isCommitted}` }))
    await fixture.settle()
    expect(await fixture.valuesOf('orders')).toEqual([])
    await fixture.done(transaction.end(isCommitted))
    await fixture.done(transaction.settled())
  }
  // The client timestamps records with its own clock.
  await fixture.pass(60_000)
  expect(await fixture.valuesOf('orders')).toEqual(['committed: true'])
})

it('neither delivers nor counts records deleted from the delay topic', async () => {
  await fixture.write('orders.delay', [
    { ...value('a'), ...in10s },
    { ...value('b'), ...in10s },
  ])
  const topics = [{ name: 'orders.delay', partitions: [{ partitionIndex: 0, offset: 1 }] }]
  await fixture.done(fixture.client.call('DeleteRecords', 2, { topics, timeoutMs: 1_000 }))
  expect(await fixture.request('GET', 'orders.delay')).toMatchObject({ waiting: 1 })
  await fixture.pass(10_001)
  expect(await fixture.valuesOf('orders')).toEqual(['b'])
})

it('cancels every record removed by a large DeleteRecords request', async () => {
  const many = Array.from({ length: 2 * REMOVAL_BATCH_MAX + 2 }, (_, index) => ({
    ...value(`${index}`),
    ...in10s,
  }))
  await fixture.write('orders.delay', many)
  const topics = [{ name: 'orders.delay', partitions: [{ partitionIndex: 0, offset: many.length - 1 }] }]
  await fixture.done(fixture.client.call('DeleteRecords', 2, { topics, timeoutMs: 10_000 }))
  expect(await fixture.request('GET', 'orders.delay')).toMatchObject({ waiting: 1 })
  const scrape = await fixture.done(Scrape.of(fixture.broker.httpUrl))
  expect(scrape.value(DELAYED_PENDING_METRIC, { topic: 'orders.delay' })).toBe(1)
})

/**
 * Returns the values in both target partitions. A record without a key may go to either if the delay topic
 * has a different partition count.
 */
const allValues = async () => [
  ...(await fixture.valuesOf('orders', 0)),
  ...(await fixture.valuesOf('orders', 1)),
]

it('delivers a 3 MB record and rejects one that is a byte larger', async () => {
  const configs = { 'delayed.target': 'orders', 'max.message.bytes': '4000000' }
  await fixture.done(fixture.broker.createTopic(fixture.client, 'large', configs))
  // The record encoding adds nine bytes to the value.
  const largest = 3 * 1024 * 1024 - 9
  const write = async (size: number) =>
    (await fixture.write('large', [{ value: Buffer.alloc(size) }])).errorCode
  expect([await write(largest), await write(largest + 1)]).toEqual([0, ERROR_CODES.INVALID_RECORD])
  await fixture.pass(100)
  expect((await allValues()).map(({ length }) => length)).toEqual([largest])
})

it('dead-letters a reference to an oversized record that predates delayed.target, and delivers the rest', async () => {
  await fixture.done(fixture.broker.createTopic(fixture.client, 'old', { 'max.message.bytes': '20000000' }))
  await fixture.write('old', [{ value: Buffer.alloc(9_000_000) }])
  await fixture.write('old', [value('small')])
  const changed = runCli(fixture.broker.port, 'config set topic old delayed.target=orders')
  expect(await fixture.done(changed)).toMatchObject({ exitCode: 0 })
  await fixture.pass(2_000)
  expect(await allValues()).toEqual(['small'])
  const deadLetters = await fixture.done(recordsOf(fixture.client, 'old.dlq'))
  expect(deadLetters).toMatchObject([{ value: null }])
  const headers = Object.fromEntries(deadLetters[0]!.headers.map(({ key, value }) => [key, String(value)]))
  expect(headers).toMatchObject({
    '__connect.errors.offset': '0',
    '__connect.errors.exception.message': expect.stringContaining('larger than 3 MB'),
  })
  expect(await fixture.request('GET', 'old')).toMatchObject({ waiting: 0 })
})

it('paginates, counts and cancels pending records', async () => {
  const tea = { headers: { ...in10s.headers, 'schedule-id': 'tea' } }
  await fixture.write(
    'orders.delay',
    [
      { ...value('a'), ...in10s },
      { ...value('b'), ...tea },
    ],
    0,
  )
  await fixture.write('orders.delay', [{ ...value('c'), ...in10s }], 1)
  const first = await fixture.request('GET', 'orders.delay?limit=2')
  expect(first).toMatchObject({
    waiting: 3,
    records: [{ schedule_id: '0-0' }, { schedule_id: 'tea' }],
    next: expect.any(String),
  })
  expect(
    await fixture.request('GET', `orders.delay?limit=2&cursor=${(first as { next: string }).next}`),
  ).toMatchObject({
    records: [{ schedule_id: '1-0', partition: 1, offset: 0 }],
    next: null,
  })
  expect(await fixture.request('DELETE', 'orders.delay/tea')).toEqual({ schedule_id: 'tea' })
  expect(await fixture.request('DELETE', 'orders.delay/1-0')).toEqual({ schedule_id: '1-0' })
  for (const path of ['orders.delay/tea', 'orders.delay/1-1', 'orders/0-0'])
    expect(await fixture.request('DELETE', path)).toMatchObject({ status: 404 })
  await fixture.pass(10_001)
  expect([await fixture.valuesOf('orders', 0), await fixture.valuesOf('orders', 1)]).toEqual([['a'], []])
})

it('dead-letters a record whose target does not exist, without blocking others', async () => {
  await fixture.done(fixture.broker.createTopic(fixture.client, 'other'))
  await fixture.write('orders.delay', [{ ...value('a'), ...in10s }, value('b')])
  const set = (target: string) =>
    fixture.done(runCli(fixture.broker.port, `config set topic orders.delay delayed.target=${target}`))
  await set('nowhere')
  await fixture.pass(12_000)
  const [deadLetter] = await fixture.done(recordsOf(fixture.client, 'orders.delay.dlq'))
  const headers = deadLetter!.headers.map((header) => [header.key, String(header.value)])
  expect(Object.fromEntries(headers)).toMatchObject({
    '__connect.errors.topic': 'orders.delay',
    '__connect.errors.exception.message': "the delayed record's target topic nowhere does not exist",
  })
  await set('other')
  await fixture.write('orders.delay', [value('c')])
  expect([await fixture.valuesOf('orders'), await fixture.valuesOf('other')]).toEqual([['b'], ['c']])
})

it('dead-letters only the records produced before delayed.target was removed', async () => {
  const transaction = new TransactionalClient(fixture.client, 'copier')
  await fixture.done(transaction.findCoordinators('group'))
  await fixture.done(transaction.init())
  await fixture.done(transaction.addPartitions({ 'orders.delay': [0] }))
  await fixture.done(transaction.write('orders.delay', 0, { value: 'before' }))
  await fixture.done(runCli(fixture.broker.port, 'config unset topic orders.delay delayed.target'))
  await fixture.write('orders.delay', [value('after')])
  await fixture.done(transaction.end(true))
  await fixture.done(transaction.settled())
  await fixture.pass(60_000)
  expect(await fixture.valuesOf('orders.delay.dlq')).toEqual(['before'])
})

it('records that were unread when delayed.target was removed become dead letters under the next leader', async () => {
  await fixture.pass(1_000)
  const transaction = new TransactionalClient(fixture.client, 'copier')
  await fixture.done(transaction.findCoordinators('group'))
  await fixture.done(transaction.init())
  await fixture.done(transaction.addPartitions({ 'orders.delay': [0] }))
  await fixture.done(transaction.write('orders.delay', 0, { value: 'before' }))
  await fixture.done(runCli(fixture.broker.port, 'config unset topic orders.delay delayed.target'))
  await fixture.write('orders.delay', [value('after')])
  await fixture.restart()
  const resumed = new TransactionalClient(fixture.client, 'copier')
  await fixture.done(resumed.end(true, transaction.producer))
  await fixture.pass(5_000)
  expect(await fixture.valuesOf('orders.delay.dlq')).toEqual(['before'])
})

it('retains a record until it can be delivered if no dead-letter topic can be created', async () => {
  // The `.dlq` suffix would make this topic name too long.
  const delayTopic = 'r'.repeat(249)
  await fixture.done(fixture.broker.createTopic(fixture.client, delayTopic, { 'delayed.target': 'later' }))
  await fixture.write(delayTopic, [value('a')])
  await fixture.pass(120_000)
  expect(await fixture.request('GET', delayTopic)).toMatchObject({ waiting: 1 })
  await fixture.done(fixture.broker.createTopic(fixture.client, 'later'))
  await fixture.pass(600_000)
  expect(await fixture.valuesOf('later')).toEqual(['a'])
})

it('retention deletes delayed records only after delivery', async () => {
  const configs = { 'delayed.target': 'orders', 'retention.ms': '1000', 'segment.ms': '1000' }
  await fixture.done(fixture.broker.createTopic(fixture.client, 'short', configs, 2))
  const in10m = { headers: { 'deliver-after': '10m' } }
  for (const text of ['a', 'b']) {
    await fixture.write('short', [{ ...value(text), ...in10m }])
    await fixture.pass(5_000)
  }
  await fixture.pass(500_000)
  expect(await fixture.valuesOf('short')).toEqual(['a', 'b'])
  await fixture.pass(200_000)
  expect(await fixture.valuesOf('orders')).toEqual(['a', 'b'])
  await fixture.pass(300_000)
  const { logStartOffset } = await fixture.done(fetchOne(fixture.client, 'short', { fetchOffset: 2 }))
  expect(logStartOffset).toBe(2)
})

it('dead-letters the pending records of a former delay topic regardless of retention', async () => {
  const configs = { 'delayed.target': 'orders', 'retention.ms': '1000', 'segment.ms': '1000' }
  await fixture.done(fixture.broker.createTopic(fixture.client, 'former', configs, 2))
  await fixture.done(
    fixture.broker.createTopic(fixture.client, 'other', { 'retention.ms': '1000', 'segment.ms': '1000' }),
  )
  await fixture.write('former', [{ ...value('a'), headers: { 'deliver-after': '20m' } }])
  await fixture.done(runCli(fixture.broker.port, 'config unset topic former delayed.target'))
  for (const text of ['b', 'c']) {
    await fixture.pass(5_000)
    await fixture.write('former', [value(text)])
    await fixture.write('other', [value(text)])
  }
  await fixture.pass(900_000)
  expect(await fixture.valuesOf('former')).toEqual(['a', 'b', 'c'])
  const { logStartOffset } = await fixture.done(fetchOne(fixture.client, 'other', { fetchOffset: 2 }))
  expect(logStartOffset).toBe(2)
  await fixture.pass(600_000)
  expect(await fixture.valuesOf('former.dlq')).toEqual(['a'])
})

it('a record with a long delay does not block retention of later records', async () => {
  const configs = { 'delayed.target': 'orders', 'retention.ms': '1000', 'segment.ms': '1000' }
  await fixture.done(fixture.broker.createTopic(fixture.client, 'long', configs, 2))
  await fixture.write('long', [{ ...value('patient'), headers: { 'deliver-after': '50m' } }])
  await fixture.pass(5_000)
  await fixture.write(
    'long',
    [1, 2, 3, 4, 5].map((number) => value(`${number}`)),
  )
  const startOf = async (topic: string, index = 0) =>
    (await fixture.done(fetchOne(fixture.client, topic, { fetchOffset: 6 }, { index }))).logStartOffset
  expect(await startOf('long')).toBe(0)
  await fixture.pass(650_000)
  expect(await startOf('long')).toBe(6)
  await fixture.restart()
  expect(await fixture.request('GET', 'long')).toMatchObject({
    waiting: 1,
    records: [{ schedule_id: '0-0' }],
  })
  expect(await fixture.valuesOf('orders')).toHaveLength(5)
  await fixture.pass(40 * 60_000)
  expect((await fixture.valuesOf('orders')).at(-1)).toBe('patient')
})

it('DeleteRecords cancels a pending record that was relocated for retention', async () => {
  const configs = { 'delayed.target': 'orders', 'retention.ms': '1000', 'segment.ms': '1000' }
  await fixture.done(fixture.broker.createTopic(fixture.client, 'long', configs, 2))
  const in50m = { headers: { 'deliver-after': '50m' } }
  await fixture.write('long', [
    { ...value('a'), ...in50m },
    { ...value('b'), ...in50m },
  ])
  await fixture.pass(5_000)
  await fixture.write(
    'long',
    Array.from({ length: 9 }, () => value('now')),
  )
  await fixture.pass(650_000)
  const { logStartOffset } = await fixture.done(fetchOne(fixture.client, 'long', { fetchOffset: 11 }))
  expect(logStartOffset).toBe(11)
  expect(await fixture.request('GET', 'long?limit=0')).toMatchObject({ waiting: 2 })
  const topics = [{ name: 'long', partitions: [{ partitionIndex: 0, offset: 1 }] }]
  await fixture.done(fixture.client.call('DeleteRecords', 2, { topics, timeoutMs: 1_000 }))
  expect(await fixture.request('GET', 'long?limit=0')).toMatchObject({ waiting: 1 })
  await fixture.restart()
  await fixture.pass(40 * 60_000)
  expect((await fixture.valuesOf('orders')).filter((text) => text !== 'now')).toEqual(['b'])
})

it('rejects combining delayed.target with compaction', async () => {
  await fixture.done(fixture.broker.createTopic(fixture.client, 'compacted', { 'cleanup.policy': 'compact' }))
  for (const change of [
    'orders.delay cleanup.policy=compact',
    'orders.delay cleanup.policy=delete,compact',
    'compacted delayed.target=orders',
  ]) {
    const { exitCode, notes } = await fixture.done(runCli(fixture.broker.port, `config set topic ${change}`))
    expect([exitCode, notes.join()]).toEqual([1, expect.stringContaining('cannot be combined with')])
  }
})

it('compaction preserves the pending records of a former delay topic', async () => {
  const configs = { 'delayed.target': 'orders', 'segment.ms': '1000', 'min.cleanable.dirty.ratio': '0' }
  await fixture.done(fixture.broker.createTopic(fixture.client, 'former', configs, 2))
  const key = Buffer.from('k')
  await fixture.write('former', [{ key, ...value('done') }])
  await fixture.pass(5_000)
  await fixture.write('former', [{ key, ...value('waits'), headers: { 'deliver-after': '20m' } }])
  const changed = runCli(
    fixture.broker.port,
    'topic alter former --unset delayed.target --set cleanup.policy=compact',
  )
  expect(await fixture.done(changed)).toMatchObject({ exitCode: 0 })
  for (const text of ['b', 'c', 'd']) {
    await fixture.pass(5_000)
    await fixture.write('former', [{ key, ...value(text) }])
  }
  await fixture.pass(1_200_000)
  expect(await fixture.valuesOf('former.dlq')).toEqual(['waits'])
  expect(await fixture.valuesOf('former')).toEqual(['c', 'd'])
})

it.each([
  [{ 'delayed.target': 'orders.delay' }, 'cycle of two topics'],
  [{ 'delayed.target': 'orders' }, 'self-reference'],
  [{ 'delayed.target': '__consumer_offsets' }, 'internal'],
  [{ 'delayed.target': 'a topic' }, 'invalid topic name'],
  [{ 'delayed.target': 'x', 'cleanup.policy': 'compact' }, 'compacted'],
])('rejects the topic configs %o: %s', async (configs, _why) => {
  const flags = Object.entries(configs).map(([name, text]) => `--set ${name}=${text.replace(' ', '+')}`)
  const { exitCode, notes } = await fixture.done(
    runCli(fixture.broker.port, `topic alter orders ${flags.join(' ')}`),
  )
  expect([exitCode, notes.join()]).toEqual([1, expect.stringContaining('delayed.target')])
})

it('delayed runs of the same schedule do not replace each other', async () => {
  const target = { topic: 'orders.delay', value: 'run', ...in10s }
  for (const forMs of [0, 1]) {
    const run = runRecord(target, 'report', {
      id: runIdOf('report', forMs),
      scheduledMs: forMs,
      firedMs: forMs,
    })
    const headers = Object.fromEntries(run.headers!.map((header) => [header.key, String(header.value)]))
    await fixture.write('orders.delay', [{ value: run.value!, headers }])
  }
  await fixture.pass(11_000)
  expect(await fixture.valuesOf('orders')).toEqual(['run', 'run'])
})
