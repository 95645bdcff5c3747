import { afterEach, beforeEach, expect, it } from 'vitest'
import { fetchOne } from '../../../test/support/data-requests.ts'
import { sayTo } from '../../../test/support/say.ts'
import { Scrape } from '../../../test/support/scrape.ts'
import { TransactionalClient } from '../../../test/support/transactional-client.ts'
import { recordsOf, WaitingRoomRig } from '../../../test/support/waiting-rooms.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { runIdOf, runRecord } from '../scheduler/run-record.ts'
import { WAITING } from './delayed-metrics.ts'
import { ENDED_MAX } from './room.ts'

let rig: WaitingRoomRig
beforeEach(async () => {
  rig = await WaitingRoomRig.start()
  await rig.done(rig.broker.createTopic(rig.client, 'orders', {}, 2))
  await rig.done(rig.broker.createTopic(rig.client, 'orders.delay', { 'delayed.target': 'orders' }, 2))
})
afterEach(() => rig.stop())

it('a record is in the target when it is due, and not before, with headers that tell of it', async () => {
  const key = Buffer.from('a')
  const writtenMs = rig.nowMs
  const headers = { 'deliver-after': 'PT30S', colour: 'red' }
  expect(await rig.write('orders.delay', [{ key, value: Buffer.from('late'), headers }], 1)).toMatchObject({
    errorCode: 0,
  })
  await rig.pass(writtenMs + 29_999 - rig.nowMs)
  expect(await rig.valuesOf('orders', 1)).toEqual([])
  await rig.pass(2)
  const [record, ...others] = await rig.done(recordsOf(rig.client, 'orders', 1))
  expect(others).toEqual([])
  expect(record).toMatchObject({ key, value: Buffer.from('late') })
  expect(record!.timestamp - writtenMs - 30_000).toBeOneOf([0, 1])
  const told = record!.headers.map((header) => [header.key, String(header.value)])
  expect(Object.fromEntries(told)).toEqual({
    colour: 'red',
    'schedule-id': '1-0',
    'scheduled-for': new Date(writtenMs + 30_000).toISOString(),
    'scheduled-in': 'orders.delay/1/0',
    'fired-at': new Date(record!.timestamp).toISOString(),
  })
})

it('a record is delivered once, also where the broker has stopped meanwhile', async () => {
  const headers = { 'deliver-after': '1h' }
  await rig.write('orders.delay', [{ value: Buffer.from('now') }, { value: Buffer.from('later'), headers }])
  expect(await rig.valuesOf('orders')).toEqual(['now'])
  await rig.restart()
  await rig.pass(3_600_000)
  expect(await rig.valuesOf('orders')).toEqual(['now', 'later'])
  await rig.restart()
  await rig.pass(3_600_000)
  expect(await rig.valuesOf('orders')).toEqual(['now', 'later'])
})

const value = (text: string) => ({ value: Buffer.from(text) })
const in10s = { headers: { 'deliver-after': '10s' } }

it('records whose headers say no time keep their batch out, and the answer says why', async () => {
  const bad = { headers: { 'deliver-at': 'soon' } }
  const answer = await rig.write('orders.delay', [value('good'), { ...value('bad'), ...bad }])
  expect(answer).toMatchObject({ errorCode: ERROR_CODES.INVALID_RECORD, baseOffset: -1 })
  expect(answer.errorMessage).toContain('deliver-after a duration such as PT30S')
  expect(answer.recordErrors).toMatchObject([{ batchIndex: 1 }])
  expect(answer.recordErrors[0]!.batchIndexErrorMessage).toContain('deliver-at must be')
  expect(await rig.valuesOf('orders')).toEqual([])
})

it('of a transaction that was aborted nothing is delivered', async () => {
  const transaction = new TransactionalClient(rig.client, 'copier')
  await rig.done(transaction.findCoordinators('group'))
  await rig.done(transaction.init())
  for (const [sequence, isCommitted] of [false, true].entries()) {
    await rig.done(transaction.addPartitions({ 'orders.delay': [0] }))
    await rig.done(transaction.write('orders.delay', sequence, { value: `committed: ${isCommitted}` }))
    await rig.settle()
    expect(await rig.valuesOf('orders')).toEqual([])
    await rig.done(transaction.end(isCommitted))
    await rig.done(transaction.settled())
  }
  // The client has a clock of its own.
  await rig.pass(60_000)
  expect(await rig.valuesOf('orders')).toEqual(['committed: true'])
})

it('what is deleted in the waiting room is not delivered, and does not count', async () => {
  await rig.write('orders.delay', [
    { ...value('a'), ...in10s },
    { ...value('b'), ...in10s },
  ])
  const topics = [{ name: 'orders.delay', partitions: [{ partitionIndex: 0, offset: 1 }] }]
  await rig.done(rig.client.call('DeleteRecords', 2, { topics, timeoutMs: 1_000 }))
  expect(await rig.asked('GET', 'orders.delay')).toMatchObject({ waiting: 1 })
  await rig.pass(10_001)
  expect(await rig.valuesOf('orders')).toEqual(['b'])
})

it('very many records that are deleted at a time are taken back, each', async () => {
  const many = Array.from({ length: 2 * ENDED_MAX + 2 }, (_, index) => ({ ...value(`${index}`), ...in10s }))
  await rig.write('orders.delay', many)
  const topics = [{ name: 'orders.delay', partitions: [{ partitionIndex: 0, offset: many.length - 1 }] }]
  await rig.done(rig.client.call('DeleteRecords', 2, { topics, timeoutMs: 10_000 }))
  expect(await rig.asked('GET', 'orders.delay')).toMatchObject({ waiting: 1 })
  const scrape = await rig.done(Scrape.of(rig.broker.httpUrl))
  expect(scrape.value(WAITING, { topic: 'orders.delay' })).toBe(1)
})

/** The values in both partitions of the target: a record without a key comes into any where the waiting room has another number of them. */
const allValues = async () => [...(await rig.valuesOf('orders', 0)), ...(await rig.valuesOf('orders', 1))]

it('a record of 3 MB is delivered, and one that has a byte more is refused', async () => {
  const configs = { 'delayed.target': 'orders', 'max.message.bytes': '4000000' }
  await rig.done(rig.broker.createTopic(rig.client, 'large', configs))
  // Nine bytes are about the value.
  const largest = 3 * 1024 * 1024 - 9
  const write = async (size: number) => (await rig.write('large', [{ value: Buffer.alloc(size) }])).errorCode
  expect([await write(largest), await write(largest + 1)]).toEqual([0, ERROR_CODES.INVALID_RECORD])
  await rig.pass(100)
  expect((await allValues()).map(({ length }) => length)).toEqual([largest])
})

it('an oversized record from before delayed.target was set gets a dead letter that refers to it, and the others are delivered', async () => {
  await rig.done(rig.broker.createTopic(rig.client, 'old', { 'max.message.bytes': '20000000' }))
  await rig.write('old', [{ value: Buffer.alloc(9_000_000) }])
  await rig.write('old', [value('small')])
  const changed = sayTo(rig.broker.port, 'config set topic old delayed.target=orders')
  expect(await rig.done(changed)).toMatchObject({ exitCode: 0 })
  await rig.pass(2_000)
  expect(await allValues()).toEqual(['small'])
  const letters = await rig.done(recordsOf(rig.client, 'old.dlq'))
  expect(letters).toMatchObject([{ value: null }])
  const headers = Object.fromEntries(letters[0]!.headers.map(({ key, value }) => [key, String(value)]))
  expect(headers).toMatchObject({
    '__connect.errors.offset': '0',
    '__connect.errors.exception.message': expect.stringContaining('larger than 3 MB'),
  })
  expect(await rig.asked('GET', 'old')).toMatchObject({ waiting: 0 })
})

it('what waits is listed in pages, counted and taken back', async () => {
  const tea = { headers: { ...in10s.headers, 'schedule-id': 'tea' } }
  await rig.write(
    'orders.delay',
    [
      { ...value('a'), ...in10s },
      { ...value('b'), ...tea },
    ],
    0,
  )
  await rig.write('orders.delay', [{ ...value('c'), ...in10s }], 1)
  const first = await rig.asked('GET', 'orders.delay?limit=2')
  expect(first).toMatchObject({
    waiting: 3,
    records: [{ schedule_id: '0-0' }, { schedule_id: 'tea' }],
    next: '1-0',
  })
  expect(await rig.asked('GET', 'orders.delay?limit=2&cursor=1-0')).toMatchObject({
    records: [{ schedule_id: '1-0', partition: 1, offset: 0 }],
    next: null,
  })
  expect(await rig.asked('DELETE', 'orders.delay/tea')).toEqual({ schedule_id: 'tea' })
  expect(await rig.asked('DELETE', 'orders.delay/1-0')).toEqual({ schedule_id: '1-0' })
  for (const path of ['orders.delay/tea', 'orders.delay/1-1', 'orders/0-0'])
    expect(await rig.asked('DELETE', path)).toMatchObject({ status: 404 })
  await rig.pass(10_001)
  expect([await rig.valuesOf('orders', 0), await rig.valuesOf('orders', 1)]).toEqual([['a'], []])
})

it('a record whose target is gone is a dead letter, and holds up nothing', async () => {
  await rig.done(rig.broker.createTopic(rig.client, 'other'))
  await rig.write('orders.delay', [{ ...value('a'), ...in10s }, value('b')])
  const set = (target: string) =>
    rig.done(sayTo(rig.broker.port, `config set topic orders.delay delayed.target=${target}`))
  await set('nowhere')
  await rig.pass(12_000)
  const [letter] = await rig.done(recordsOf(rig.client, 'orders.delay.dlq'))
  const headers = letter!.headers.map((header) => [header.key, String(header.value)])
  expect(Object.fromEntries(headers)).toMatchObject({
    '__connect.errors.topic': 'orders.delay',
    '__connect.errors.exception.message': "the delayed record's target topic nowhere does not exist",
  })
  await set('other')
  await rig.write('orders.delay', [value('c')])
  expect([await rig.valuesOf('orders'), await rig.valuesOf('other')]).toEqual([['b'], ['c']])
})

it('records that were sent before delayed.target was taken away become dead letters, and later ones stay', async () => {
  const transaction = new TransactionalClient(rig.client, 'copier')
  await rig.done(transaction.findCoordinators('group'))
  await rig.done(transaction.init())
  await rig.done(transaction.addPartitions({ 'orders.delay': [0] }))
  await rig.done(transaction.write('orders.delay', 0, { value: 'before' }))
  await rig.done(sayTo(rig.broker.port, 'config unset topic orders.delay delayed.target'))
  await rig.write('orders.delay', [value('after')])
  await rig.done(transaction.end(true))
  await rig.done(transaction.settled())
  await rig.pass(60_000)
  expect(await rig.valuesOf('orders.delay.dlq')).toEqual(['before'])
})

it('records that were unread when delayed.target was removed become dead letters under the next leader', async () => {
  await rig.pass(1_000)
  const transaction = new TransactionalClient(rig.client, 'copier')
  await rig.done(transaction.findCoordinators('group'))
  await rig.done(transaction.init())
  await rig.done(transaction.addPartitions({ 'orders.delay': [0] }))
  await rig.done(transaction.write('orders.delay', 0, { value: 'before' }))
  await rig.done(sayTo(rig.broker.port, 'config unset topic orders.delay delayed.target'))
  await rig.write('orders.delay', [value('after')])
  await rig.restart()
  const resumed = new TransactionalClient(rig.client, 'copier')
  await rig.done(resumed.end(true, transaction.producer))
  await rig.pass(5_000)
  expect(await rig.valuesOf('orders.delay.dlq')).toEqual(['before'])
})

it('a record for which there can be no dead letter waits until it can be delivered', async () => {
  // With three letters more it is no name of a topic.
  const room = 'r'.repeat(249)
  await rig.done(rig.broker.createTopic(rig.client, room, { 'delayed.target': 'later' }))
  await rig.write(room, [value('a')])
  await rig.pass(120_000)
  expect(await rig.asked('GET', room)).toMatchObject({ waiting: 1 })
  await rig.done(rig.broker.createTopic(rig.client, 'later'))
  await rig.pass(600_000)
  expect(await rig.valuesOf('later')).toEqual(['a'])
})

it('retention leaves what waits, and takes it afterwards', async () => {
  const configs = { 'delayed.target': 'orders', 'retention.ms': '1000', 'segment.ms': '1000' }
  await rig.done(rig.broker.createTopic(rig.client, 'short', configs, 2))
  const in10m = { headers: { 'deliver-after': '10m' } }
  for (const text of ['a', 'b']) {
    await rig.write('short', [{ ...value(text), ...in10m }])
    await rig.pass(5_000)
  }
  await rig.pass(500_000)
  expect(await rig.valuesOf('short')).toEqual(['a', 'b'])
  await rig.pass(200_000)
  expect(await rig.valuesOf('orders')).toEqual(['a', 'b'])
  await rig.pass(300_000)
  const { logStartOffset } = await rig.done(fetchOne(rig.client, 'short', { fetchOffset: 2 }))
  expect(logStartOffset).toBe(2)
})

it('what waits in a topic that is no waiting room any more becomes a dead letter, whatever retention says', async () => {
  const configs = { 'delayed.target': 'orders', 'retention.ms': '1000', 'segment.ms': '1000' }
  await rig.done(rig.broker.createTopic(rig.client, 'former', configs, 2))
  await rig.done(
    rig.broker.createTopic(rig.client, 'other', { 'retention.ms': '1000', 'segment.ms': '1000' }),
  )
  await rig.write('former', [{ ...value('a'), headers: { 'deliver-after': '20m' } }])
  await rig.done(sayTo(rig.broker.port, 'config unset topic former delayed.target'))
  for (const text of ['b', 'c']) {
    await rig.pass(5_000)
    await rig.write('former', [value(text)])
    await rig.write('other', [value(text)])
  }
  await rig.pass(900_000)
  expect(await rig.valuesOf('former')).toEqual(['a', 'b', 'c'])
  const { logStartOffset } = await rig.done(fetchOne(rig.client, 'other', { fetchOffset: 2 }))
  expect(logStartOffset).toBe(2)
  await rig.pass(600_000)
  expect(await rig.valuesOf('former.dlq')).toEqual(['a'])
})

it('a record that waits for long does not keep what was written behind it', async () => {
  const configs = { 'delayed.target': 'orders', 'retention.ms': '1000', 'segment.ms': '1000' }
  await rig.done(rig.broker.createTopic(rig.client, 'long', configs, 2))
  await rig.write('long', [{ ...value('patient'), headers: { 'deliver-after': '50m' } }])
  await rig.pass(5_000)
  await rig.write(
    'long',
    [1, 2, 3, 4, 5].map((number) => value(`${number}`)),
  )
  const startOf = async (topic: string, index = 0) =>
    (await rig.done(fetchOne(rig.client, topic, { fetchOffset: 6 }, { index }))).logStartOffset
  expect(await startOf('long')).toBe(0)
  await rig.pass(650_000)
  expect(await startOf('long')).toBe(6)
  await rig.restart()
  expect(await rig.asked('GET', 'long')).toMatchObject({ waiting: 1, records: [{ schedule_id: '0-0' }] })
  expect(await rig.valuesOf('orders')).toHaveLength(5)
  await rig.pass(40 * 60_000)
  expect((await rig.valuesOf('orders')).at(-1)).toBe('patient')
})

it('DeleteRecords takes back what waits for long, wherever retention has brought it', async () => {
  const configs = { 'delayed.target': 'orders', 'retention.ms': '1000', 'segment.ms': '1000' }
  await rig.done(rig.broker.createTopic(rig.client, 'long', configs, 2))
  const in50m = { headers: { 'deliver-after': '50m' } }
  await rig.write('long', [
    { ...value('a'), ...in50m },
    { ...value('b'), ...in50m },
  ])
  await rig.pass(5_000)
  await rig.write(
    'long',
    Array.from({ length: 9 }, () => value('now')),
  )
  await rig.pass(650_000)
  const { logStartOffset } = await rig.done(fetchOne(rig.client, 'long', { fetchOffset: 11 }))
  expect(logStartOffset).toBe(11)
  expect(await rig.asked('GET', 'long?limit=0')).toMatchObject({ waiting: 2 })
  const topics = [{ name: 'long', partitions: [{ partitionIndex: 0, offset: 1 }] }]
  await rig.done(rig.client.call('DeleteRecords', 2, { topics, timeoutMs: 1_000 }))
  expect(await rig.asked('GET', 'long?limit=0')).toMatchObject({ waiting: 1 })
  await rig.restart()
  await rig.pass(40 * 60_000)
  expect((await rig.valuesOf('orders')).filter((text) => text !== 'now')).toEqual(['b'])
})

it('a waiting room can not become compacted, nor a compacted topic a waiting room', async () => {
  await rig.done(rig.broker.createTopic(rig.client, 'compacted', { 'cleanup.policy': 'compact' }))
  for (const change of [
    'orders.delay cleanup.policy=compact',
    'orders.delay cleanup.policy=delete,compact',
    'compacted delayed.target=orders',
  ]) {
    const { exitCode, notes } = await rig.done(sayTo(rig.broker.port, `config set topic ${change}`))
    expect([exitCode, notes.join()]).toEqual([1, expect.stringContaining('cannot be combined with')])
  }
})

it('compaction leaves what waits in a topic that is no waiting room any more', async () => {
  const configs = { 'delayed.target': 'orders', 'segment.ms': '1000', 'min.cleanable.dirty.ratio': '0' }
  await rig.done(rig.broker.createTopic(rig.client, 'former', configs, 2))
  const key = Buffer.from('k')
  await rig.write('former', [{ key, ...value('done') }])
  await rig.pass(5_000)
  await rig.write('former', [{ key, ...value('waits'), headers: { 'deliver-after': '20m' } }])
  const changed = sayTo(
    rig.broker.port,
    'topic alter former --unset delayed.target --set cleanup.policy=compact',
  )
  expect(await rig.done(changed)).toMatchObject({ exitCode: 0 })
  for (const text of ['b', 'c', 'd']) {
    await rig.pass(5_000)
    await rig.write('former', [{ key, ...value(text) }])
  }
  await rig.pass(1_200_000)
  expect(await rig.valuesOf('former.dlq')).toEqual(['waits'])
  expect(await rig.valuesOf('former')).toEqual(['c', 'd'])
})

it.each([
  [{ 'delayed.target': 'orders.delay' }, 'ring of two'],
  [{ 'delayed.target': 'orders' }, 'ring of one'],
  [{ 'delayed.target': '__consumer_offsets' }, 'internal'],
  [{ 'delayed.target': 'a topic' }, 'no name'],
  [{ 'delayed.target': 'x', 'cleanup.policy': 'compact' }, 'compacted'],
])('a topic can not have the configs %o: %s', async (configs, _why) => {
  const words = Object.entries(configs).map(([name, text]) => `--set ${name}=${text.replace(' ', '+')}`)
  const { exitCode, notes } = await rig.done(sayTo(rig.broker.port, `topic alter orders ${words.join(' ')}`))
  expect([exitCode, notes.join()]).toEqual([1, expect.stringContaining('delayed.target')])
})

it('the runs of a schedule do not replace each other', async () => {
  const target = { topic: 'orders.delay', value: 'run', ...in10s }
  for (const forMs of [0, 1]) {
    const run = runRecord(target, 'report', { id: runIdOf('report', forMs), forMs, firedMs: forMs })
    const headers = Object.fromEntries(run.headers!.map((header) => [header.key, String(header.value)]))
    await rig.write('orders.delay', [{ value: run.value!, headers }])
  }
  await rig.pass(11_000)
  expect(await rig.valuesOf('orders')).toEqual(['run', 'run'])
})
