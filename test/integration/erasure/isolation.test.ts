import { expect, it } from 'vitest'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import { brokerFilesWithMarker, pendingCopies, untilErased } from '../../support/fixtures/erasure.ts'

const MARKER = 'x-personal-data'
const COMPACTED = { 'cleanup.policy': 'compact' }
const RATE = 'erasure.io.max.bytes.per.second'
const MIB = 1024 * 1024

type Settings = Readonly<Record<string, string>>

/** Starts a cluster in which the topic `t` has the marker under the key `x`, and the other topics are empty. */
async function start(count: number, configs: Settings, others: readonly string[], settings: Settings = {}) {
  const fixture = await ArchiveFixture.start(count, settings)
  const { cluster, running } = fixture
  await fixture.createTopic({ 'retention.ms': '-1', ...configs })
  const options = { replicationFactor: count }
  await cluster.done(createTopics(running[0]!.client, others, { 'retention.ms': '-1', ...configs }, options))
  await fixture.write(MARKER)
  const erasures = await running[0]!.broker.broker.erasures.load()
  const { environment } = cluster
  const recordOf = (key: string, bytes = 1) => ({
    timestamp: environment.wallMs(),
    key: Buffer.from(key),
    value: Buffer.alloc(bytes),
  })
  const write = async (topic: string, key: string, bytes?: number) => {
    const { client } = await cluster.leaderOf(topic, running[0])
    const batch = () => encodeBatch({ records: [recordOf(key, bytes)] })
    await fixture.eventually(async () => (await produce(client, topic, batch())).errorCode, 0)
  }
  const prepare = (names: readonly string[], ...keys: string[]) => {
    const topics = names.map((name) => erasures.context.metadata.image.topics.get(name)!)
    return cluster.done(
      erasures.prepare(
        topics,
        keys.map((key) => Buffer.from(key)),
      ),
    )
  }
  const erase = async (user: string, names: readonly string[], ...keys: string[]) => {
    const erasure = await prepare(names, ...keys)
    await cluster.done(erasures.submit(erasure, `User:${user}`))
    return erasure.id
  }
  /** Writes a key in a transaction that stays open, and resolves to a function that aborts it. */
  const holdKey = async (topic: string, key: string) => {
    const client = new TransactionalClient(running[0]!.client, 'open')
    await cluster.done(client.findCoordinators('g'))
    await fixture.eventually(async () => (await client.init(undefined, { timeoutMs: 900_000 })).error, 'NONE')
    await fixture.eventually(() => client.addPartitions({ [topic]: [0] }), ['NONE'])
    const records = [recordOf(key)]
    const batch = encodeBatch({ ...client.producer, baseSequence: 0, isTransactional: true, records })
    const leader = await cluster.leaderOf(topic, running[0])
    expect(
      (await cluster.done(produce(leader.client, topic, batch, { transactionalId: 'open' }))).errorCode,
    ).toBe(0)
    return () => cluster.done(client.end(false))
  }
  const secondsUntilErased = async (id: string) => {
    const startMs = environment.monotonicMs()
    await untilErased(fixture, id)
    return (environment.monotonicMs() - startMs) / 1000
  }
  return { fixture, cluster, erasures, write, prepare, erase, holdKey, secondsUntilErased }
}

it('writes the tombstones of large keys that collide in an unkeyed hash', async () => {
  const { fixture, write, erase } = await start(1, COMPACTED, ['red'])
  const ends = ['kbikgkca', 'kellpkga', 'cpgfamga', 'keicoeka', 'fmnlopka']
  const keys = ends.map((end) => 'k'.repeat(900_000) + end)
  for (const key of keys) await write('red', key)
  await untilErased(fixture, await erase('red', ['red'], ...keys))
}, 60_000)

it('completes a request while a transaction holds a key of another request for the partition, and logs that one', async () => {
  const { fixture, cluster, erasures, write, prepare, holdKey } = await start(1, COMPACTED, ['u'])
  await write('t', 'held')
  const held = await prepare(['t'], 'held')
  const free = await prepare(['t'], 'x')
  const abort = await holdKey('t', 'held')
  await cluster.done(Promise.all([held, free].map((erasure) => erasures.submit(erasure, 'User:test'))))
  await untilErased(fixture, free.id)
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  await cluster.pass(200_000)
  const lines = fixture.running[0]!.lines.filter((line) => line.includes('later record in a transaction'))
  expect(lines).toEqual([expect.stringContaining(held.id)])
  await abort()
  await untilErased(fixture, held.id)
}, 60_000)

it('erases all replicas of a compacted partition while the tombstones of another partition wait', async () => {
  const { fixture, cluster, erasures, write, prepare, holdKey } = await start(3, COMPACTED, ['red'])
  await write('red', 'x')
  const erasure = await prepare(['red', 't'], 'x')
  const abort = await holdKey('red', 'x')
  await cluster.done(erasures.submit(erasure, 'User:admin'))
  await fixture.eventually(() => brokerFilesWithMarker(fixture, MARKER), [])
  const pending = ['replica 1', 'replica 2', 'replica 3', 'tombstones null']
  await fixture.eventually(async () => (await pendingCopies(fixture, erasure.id))?.sort(), pending)
  await abort()
  await untilErased(fixture, erasure.id)
}, 60_000)

it.each([
  ['compacted', COMPACTED],
  ['ordinary', {}],
])(
  "does not make a small request wait for another user's large %s partitions, which share the rate limit",
  async (_, configs) => {
    const large = ['red-1', 'red-2', 'red-3']
    const scene = await start(1, configs, large, { [RATE]: String(MIB / 8) })
    for (const topic of large) for (const key of 'abcd') await scene.write(topic, key, MIB / 2)
    const slow = await scene.erase('red', large, 'none')
    await scene.cluster.pass(1500)
    const seconds = await scene.secondsUntilErased(await scene.erase('admin', ['t'], 'x'))
    expect(seconds).toBeLessThan(8)
    expect(seconds + (await scene.secondsUntilErased(slow))).toBeGreaterThan(44)
  },
  60_000,
)

it('pauses long tombstone scans for the other partitions of the same user', async () => {
  const large = ['large-1', 'large-2']
  const scene = await start(1, COMPACTED, large, { [RATE]: String(4 * MIB) })
  for (const topic of large)
    for (let key = 0; key < 40; key++) await scene.write(topic, String(key), 1_000_000)
  const slow = await scene.erase('admin', large, '0', '39')
  await scene.cluster.pass(1500)
  expect(await scene.secondsUntilErased(await scene.erase('admin', ['t'], 'x'))).toBeLessThan(15)
  await untilErased(scene.fixture, slow)
  for (const topic of large) expect(scene.erasures.context.registry.get(topic, 0)!.log.endOffset).toBe(42)
}, 60_000)

it('lets a new request join the pass of an older one, and reads only the rest again', async () => {
  const scene = await start(1, { 'segment.bytes': String(MIB) }, ['u'], { [RATE]: String(8 * MIB) })
  const { fixture, cluster, erasures } = scene
  for (let count = 0; count < 60; count++) await scene.write('t', 'a', 1_000_000)
  await fixture.write(MARKER)
  await scene.erase('red', ['t'], 'none')
  await cluster.until(() => erasures.replicas.counters.readBytes > 2 * MIB)
  await untilErased(fixture, await scene.erase('admin', ['t'], 'x'))
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  expect(erasures.replicas.counters.readBytes).toBeLessThan(100_000_000)
}, 60_000)

it("completes a request while the controller waits for another user's request", async () => {
  const { fixture, erasures, erase } = await start(1, {}, ['red'])
  const collect = erasures.progress.collect.bind(erasures.progress)
  erasures.progress.collect = (erasure) =>
    erasure.owner === 'User:red' ? new Promise(() => {}) : collect(erasure)
  for (const key of 'abc') await erase('red', ['red'], key)
  await untilErased(fixture, await erase('admin', ['t'], 'x'))
})

it('completes a request while a user keeps deleting topics with the name of a covered one', async () => {
  const { fixture, cluster, erase } = await start(1, {}, ['red'])
  const { client } = fixture.running[0]!
  const id = await erase('admin', ['red', 't'], 'x')
  const deletion = { topics: [], topicNames: ['red'], timeoutMs: 30_000 }
  const recreate = async () => {
    await cluster.done(client.call('DeleteTopics', 5, deletion))
    await cluster.done(createTopics(client, ['red']))
    await cluster.pass(20_000)
    return pendingCopies(fixture, id)
  }
  // The files of the covered topic count, also if it is deleted after the first report.
  expect(await pendingCopies(fixture, id)).not.toContain('disk 1')
  expect(await recreate()).toEqual(['disk 1'])
  for (let round = 0; round < 3; round++) await recreate()
  expect(await recreate()).toBeNull()
}, 60_000)
