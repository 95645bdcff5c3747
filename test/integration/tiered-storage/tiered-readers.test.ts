import { describe, expect, it, onTestFinished } from 'vitest'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { webhooks } from '../../../src/extensions/webhooks/service.ts'
import { defaultShareFetchRequest } from '../../../src/protocol/generated/share-groups.ts'
import { batchBytes, batchIsControl } from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { OUTAGE } from '../../support/fakes/faulty-store.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { ArchiveFixture, OFFSETS, TIERED } from '../../support/fixtures/archive-fixture.ts'
import { recordsOf } from '../../support/fixtures/delay-topic-fixture.ts'
import { MirrorControl } from '../../support/fixtures/mirror-control.ts'
import { deferred } from '../../support/runtime/wait.ts'

type Configs = Readonly<Record<string, string>>
type Services = Parameters<typeof ArchiveFixture.start>[3]
/** Starts to read `t`. Resolves to a function that returns what has been read so far. */
type Reader = (fixture: ArchiveFixture) => Promise<() => Promise<string[]>>

const SETTINGS = { 'http.listener': '127.0.0.1:0', 'egress.allowed.networks': '127.0.0.0/8' }
const ACCEPT = 1
const REJECT = 3

async function start(services: Services = [], configs: Configs = {}): Promise<ArchiveFixture> {
  const fixture = await ArchiveFixture.start(1, SETTINGS, undefined, services)
  expect(await fixture.createTopic({ ...TIERED, ...configs })).toBe('NONE')
  return fixture
}

/** Holds all requests to the archive until the returned function is called. They then fail. */
function stall({ store }: ArchiveFixture): () => void {
  const gate = deferred<void>()
  store.fault = (...args) => gate.promise.then(() => OUTAGE(...args))
  onTestFinished(() => gate.resolve())
  return () => gate.resolve()
}

async function http({ running }: ArchiveFixture, method: string, path: string, body?: object) {
  const content = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const response = await fetch(`${running[0]!.broker.httpUrl}/v1/${path}`, { method, ...content })
  return { status: response.status, text: await response.text() }
}

/** Takes the first page without an error for all records. */
function pageReader(path: string): Reader {
  return async (fixture) => {
    const read = async (): Promise<string[]> => {
      const values: string[] = []
      for (let cursor = ''; ; ) {
        const { status, text } = await http(fixture, 'GET', path + cursor)
        if (status === 503) continue
        const { records, next } = JSON.parse(text) as { records: { value: string }[]; next: string | null }
        values.push(...records.map(({ value }) => value))
        if (records.length === 0 || next === null) return values
        cursor = `&cursor=${next}`
      }
    }
    const reading = read()
    return () => reading
  }
}

async function addWebhook(fixture: ArchiveFixture, startsAt = 'earliest') {
  const receiver = await WebhookReceiver.open()
  onTestFinished(() => receiver.close())
  const definition = {
    url: receiver.url,
    topics: ['t'],
    starts_at: startsAt,
    ordering: 'partition',
    body: 'as_is',
  }
  const { status } = await fixture.cluster.done(http(fixture, 'PUT', 'webhooks/w', definition))
  expect(status).toBeLessThan(300)
  return async () => [...new Set(receiver.received.map(({ body }) => body))]
}

/** Resolves to a function that fetches once, and acknowledges the records of its previous call. */
async function shareConsumer(fixture: ArchiveFixture, settings: Configs, topicNames = ['t'], type = ACCEPT) {
  const { cluster, running } = fixture
  const { client } = running[0]!
  const configs = Object.entries({ 'share.auto.offset.reset': 'earliest', ...settings }).map(
    ([name, value]) => ({ name, value, configOperation: 0 }),
  )
  const resources = [{ resourceType: 32, resourceName: 'g', configs }]
  await cluster.done(client.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false }))
  await cluster.done(new TransactionalClient(client, 'g').findCoordinators('g'))
  const partitions = [{ partitionIndex: 0, startOffset: -1 }]
  const request = { groupId: 'g', topics: topicNames.map((topicName) => ({ topicName, partitions })) }
  const reset = () => client.call('AlterShareGroupOffsets', 0, request)
  await fixture.eventually(async () => (await reset()).errorCode, 0)
  const { responses } = await cluster.done(reset())
  const held = new Map<string, { firstOffset: number; lastOffset: number }[]>()
  const values: string[] = []
  let shareSessionEpoch = 0
  return async () => {
    const topics = responses.map(({ topicId }) => {
      const acknowledgementBatches = (held.get(topicId) ?? []).map((range) => ({
        ...range,
        acknowledgeTypes: [type],
      }))
      return { topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }
    })
    held.clear()
    const fields = { groupId: 'g', memberId: 'm', maxRecords: 500, batchSize: 500, maxWaitMs: 50, topics }
    const body = { ...defaultShareFetchRequest(), ...fields, shareSessionEpoch: shareSessionEpoch++ }
    for (const { topicId, partitions } of (await client.call('ShareFetch', 2, body)).responses) {
      const { acquiredRecords, records } = partitions[0]!
      held.set(topicId, acquiredRecords)
      for (let at = 0; at < (records?.length ?? 0); at += batchBytes(records!, at))
        for (const { offset, value } of batchIsControl(records!, at) ? [] : decodeRecords(records!, at))
          if (
            acquiredRecords.some(
              ({ firstOffset, lastOffset }) => firstOffset <= offset && offset <= lastOffset,
            )
          )
            values.push(String(value))
    }
    return values
  }
}

/** Starts an untiered broker on the fixture's clock. */
async function startOther({ cluster }: ArchiveFixture) {
  const broker = await cluster.done(MemoryBroker.start({}, { environment: cluster.environment }))
  onTestFinished(() => cluster.done(broker.stop()))
  return broker
}

async function link({ cluster }: ArchiveFixture, source: MemoryBroker, target: MemoryBroker) {
  const control = new MirrorControl(() => target.broker)
  const sourceClusterId = source.broker.clusterId
  await cluster.done(control.putLink({ bootstrap: [`127.0.0.1:${source.port}`], sourceClusterId }))
  return control
}

const COMMITTED = { 'share.isolation.level': 'read_committed' }

const READERS: [name: string, reader: Reader, services?: Services][] = [
  ['a share group', (fixture) => shareConsumer(fixture, COMMITTED)],
  [
    'a share group that starts at a time',
    (fixture) => shareConsumer(fixture, { ...COMMITTED, 'share.auto.offset.reset': 'by_duration:PT1H' }),
  ],
  ['a webhook', addWebhook, [webhooks]],
  [
    'the replay of a webhook',
    async (fixture) => {
      const received = await addWebhook(fixture, 'latest')
      const replay = async () => {
        const range = { since: '2020-01-01T00:00:00Z' }
        while ((await http(fixture, 'POST', 'webhooks/w/replay', range)).status === 503);
      }
      const replaying = replay()
      return () => replaying.then(received)
    },
    [webhooks],
  ],
  ['an HTTP read', pageReader('topics/t/records?limit=10')],
  ['a search', pageReader('topics/t/records/search?direction=forward')],
  [
    'a link',
    async (fixture) => {
      const target = await startOther(fixture)
      await fixture.cluster.done((await link(fixture, fixture.running[0]!.broker, target)).createMirror('t'))
      return async () => {
        const fetched = await fetchOne(await target.connect(), 't', { fetchOffset: 0 }, { isolationLevel: 1 })
        return committedValues(fetched.records ?? Buffer.alloc(0), fetched.abortedTransactions)
      }
    },
  ],
]

it.each(READERS.map(([name, reader, services]) => ({ name, reader, services })))(
  '$name gets all committed records from an archive that first stalls and then fails',
  async ({ reader, services }) => {
    const fixture = await start(services)
    const { cluster, store } = fixture
    await fixture.write('a')
    const aborter = new TransactionalClient(fixture.running[0]!.client, 'aborter')
    await cluster.done(aborter.findCoordinators('g'))
    await fixture.eventually(async () => (await aborter.init()).error, 'NONE')
    await cluster.done(aborter.addPartitions({ t: [0] }))
    expect(await cluster.done(aborter.write('t', 0))).toMatchObject({ error: 'NONE' })
    await cluster.done(aborter.end(false))
    await fixture.archive('b', 'c')

    const fail = stall(fixture)
    const read = await reader(fixture)
    const reading = read()
    await cluster.pass(2_000)
    fail()
    await cluster.pass(1_000)
    store.fault = null
    await cluster.done(reading)
    await fixture.eventually(read, ['a', 'b', 'c'])
  },
)

it('a share group reads its other partitions while the archive stalls', async () => {
  const fixture = await start()
  const { client } = fixture.running[0]!
  await fixture.archive('archived')
  await fixture.cluster.done(createTopics(client, ['live']))
  await fixture.cluster.done(produce(client, 'live', batchOf(['live'])))
  stall(fixture)
  const fetch = await shareConsumer(fixture, {}, ['t', 'live'])
  const startMs = fixture.cluster.environment.monotonicMs()
  await fixture.eventually(fetch, ['live'])
  expect(fixture.cluster.environment.monotonicMs() - startMs).toBeLessThan(10_000)
})

it('a share group copies an archived record to its dead-letter topic', async () => {
  const fixture = await start()
  const { client } = fixture.running[0]!
  await fixture.archive('a')
  await fixture.cluster.done(
    createTopics(client, ['dlq.t'], { 'errors.deadletterqueue.group.enable': 'true' }),
  )
  const configs = {
    'errors.deadletterqueue.topic.name': 'dlq.t',
    'errors.deadletterqueue.copy.record.enable': 'true',
  }
  const fetch = await shareConsumer(fixture, configs, ['t'], REJECT)
  await fixture.eventually(() => fetch().then(() => valuesOf(fixture, 'dlq.t')), ['a'])
})

async function valuesOf({ running }: ArchiveFixture, topic: string): Promise<string[]> {
  return (await recordsOf(running[0]!.client, topic)).map(({ value }) => String(value))
}

describe('retention', () => {
  it('keeps an archived record until its delay has passed', async () => {
    const fixture = await start([delayedService], { 'delayed.target': 'due', 'retention.ms': '1000' })
    const { cluster, running } = fixture
    await cluster.done(createTopics(running[0]!.client, ['due']))
    const timestamp = cluster.environment.wallMs()
    const headers = [{ key: 'deliver-at', value: Buffer.from(`${Math.round(timestamp) + 8_000}`) }]
    const records = [{ timestamp, key: null, value: Buffer.from('a'), headers }]
    await cluster.done(produce(running[0]!.client, 't', batchOf([], { records })))
    await fixture.untilArchived()
    await fixture.eventually(() => valuesOf(fixture, 'due'), ['a'])
    await fixture.eventually(() => fixture.offset(OFFSETS.earliest), 1)
  })

  it('keeps the archived records that a webhook has not read', async () => {
    const fixture = await start([webhooks])
    const { cluster, store } = fixture
    const writtenMs = await fixture.archive('a')
    store.fault = OUTAGE
    const received = await addWebhook(fixture)
    await cluster.pass(6_000)
    // The record has expired now, and is kept for as long again.
    await fixture.alter({ 'retention.ms': `${Math.floor(cluster.environment.wallMs() - writtenMs)}` })
    await cluster.pass(1_500)
    store.fault = null
    await fixture.eventually(received, ['a'])
    await fixture.eventually(() => fixture.offset(OFFSETS.earliest), 1)
  })
})

describe('a tiered mirror', () => {
  async function withSource(...values: readonly string[]) {
    const fixture = await ArchiveFixture.start()
    const source = await startOther(fixture)
    const client = await source.connect()
    await fixture.cluster.done(createTopics(client, ['t']))
    for (const value of values) await fixture.cluster.done(produce(client, 't', batchOf([value])))
    return { fixture, client, control: await link(fixture, source, fixture.running[0]!.broker) }
  }

  it('deletes archived records when its source does', async () => {
    const { fixture, client, control } = await withSource('a', 'b')
    await fixture.cluster.done(control.createMirror('t', TIERED))
    await fixture.eventually(() => fixture.offset(OFFSETS.local), 2)
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset: 1 }] }]
    await fixture.cluster.done(client.call('DeleteRecords', 2, { topics, timeoutMs: 30_000 }))
    await fixture.eventually(() => fixture.offset(OFFSETS.earliest), 1)
    expect(await fixture.read(1)).toEqual(['b'])
  })

  it('compares its last record with the source, although its local log is empty', async () => {
    const { fixture, control } = await withSource('theirs', 'next')
    await fixture.createTopic()
    await fixture.archive('ours')
    await fixture.cluster.done(control.attach('t'))
    const settled = control.until('t', ({ state }) => state === 'diverged' || state === 'mirroring')
    expect(await fixture.cluster.done(settled)).toMatchObject([{ state: 'diverged' }])
  })
})

it('downloads no faster than remote.log.manager.fetch.max.bytes.per.second', async () => {
  const fixture = await ArchiveFixture.start(1, { 'remote.log.manager.fetch.max.bytes.per.second': '10000' })
  await fixture.createTopic()
  const values = ['a', 'b', 'c'].map((letter) => letter.repeat(100_000))
  for (const value of values) await fixture.archive(value)
  const { environment } = fixture.cluster
  const startMs = environment.monotonicMs()
  expect(await fixture.read()).toEqual(values)
  expect(environment.monotonicMs() - startMs).toBeGreaterThan(20_000)
})
