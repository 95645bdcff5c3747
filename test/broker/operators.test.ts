import { afterEach, expect, test } from 'vitest'
import { unsafeRecover } from '../../bin/commands/unsafe-recover.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { fetchOne } from '../support/data-requests.ts'
import { FakeIo } from '../support/fake-io.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { jsonOf, sayTo } from '../support/say.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())
const say = (words: string) => cluster.done(sayTo(cluster.members[0]!.broker.port, words))
const done = async (words: string) => expect(await say(words)).toMatchObject({ exitCode: 0 })

async function set(resourceType: number, resourceName: string, name: string, value: string): Promise<void> {
  const resources = [{ resourceType, resourceName, configs: [{ name, configOperation: 0, value }] }]
  const client = await cluster.members[0]!.broker.connect()
  await cluster.done(client.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false }))
}

test('a move that is called off leaves the replicas in the order that they had', async () => {
  cluster = await MemoryCluster.start({}, 4)
  await done('topic create t --replication-factor 1')
  await done('partition move t:0 --to 1 --wait 1m')
  await done('partition move t:0 --to 1,2,3 --wait 1m')
  await done('partition move t:0 --to 3,2,1 --wait 1m')
  await cluster.pass(2000)
  expect(jsonOf(await say('partition describe t --json'))).toMatchObject([{ replicas: [3, 2, 1] }])
  await cluster.done(cluster.members.pop()!.broker.stop())
  await done('partition move t:0 --to 3,2,4')
  await done('partition move t:0 --cancel')
  await cluster.pass(3000)
  expect(jsonOf(await say('partition describe t --json'))).toMatchObject([{ replicas: [3, 2, 1] }])
})

test('unsafe-recover without names leaves a partition alone whose only voter is well, and of which a part is here', async () => {
  cluster = await MemoryCluster.start({}, 4)
  const [first, , , fourth] = cluster.members
  await done('topic create t --replication-factor 1')
  await done('partition move t:0 --to 4 --wait 1m')
  const writer = { ...fourth!, client: await fourth!.broker.connect() }
  for (let count = 0; count < 20; count++) await cluster.produce('t', 'x'.repeat(500_000), [writer])
  await set(4, '4', 'leader.replication.throttled.rate', '500000')
  await set(2, 't', 'leader.replication.throttled.replicas', '*')
  await done('partition move t:0 --to 1')
  await cluster.pass(3000)
  for (const { broker } of cluster.members.splice(1, 2)) await cluster.done(broker.stop())
  const io = new FakeIo()
  await cluster.done(
    first!.broker.restartInPlace(async () => {
      const recover = (lost?: number[]) =>
        unsafeRecover(io, false, first!.broker.fileSystem, '/data', [], true, lost)
      const dry = new FakeIo()
      // Not even where all others are said to be lost.
      await unsafeRecover(dry, false, first!.broker.fileSystem, '/data', [], false, [1, 2, 3, 4])
      expect(dry.notes.join()).toContain('skipped t [0]: this replica was still catching up')
      expect(dry.outText).not.toContain('t [0]')
      await recover([2, 3])
    }),
  )
  await cluster.pass(20_000)
  cluster.members[0] = { ...first!, client: await first!.broker.connect() }
  const client = await (await cluster.leaderOf('t')).broker.connect()
  const { highWatermark } = await cluster.done(fetchOne(client, 't', { fetchOffset: 0 }))
  expect(highWatermark).toBe(20)
})

test('unsafe-recover leaves a partition alone of which most voters are well', async () => {
  cluster = await MemoryCluster.start({}, 4)
  const { broker } = cluster.members[0]!
  for (const [topic, replicas] of Object.entries({ well: '1,2,4', lost: '1,2,3' })) {
    await done(`topic create ${topic}`)
    await done(`partition move ${topic}:0 --to ${replicas} --wait 1m`)
  }
  await cluster.pass(2000)
  await cluster.stop()
  const io = new FakeIo()
  const recover = (names: string[], isDone: boolean, lost?: number[]) =>
    unsafeRecover(io, false, broker.fileSystem, '/data', names, isDone, lost)
  await expect(recover([], true)).rejects.toThrow('brokers 2, 3, 4 also have replicas of these partitions')
  await expect(recover(['lost:0', 'lost:7'], true)).rejects.toThrow('no replica of lost:7')
  await recover([], false, [2, 3])
  expect(io.outText).toContain('would recover from this replica: lost [0]')
  expect(io.outText).not.toContain('well [0]')
})

test('unsafe-recover on every survivor recovers each partition once', async () => {
  cluster = await MemoryCluster.start({}, 4)
  for (const [topic, replicas] of Object.entries({ first: '1,2,3', fourth: '2,3,4', both: '1,2,3,4' })) {
    await done(`topic create ${topic}`)
    await done(`partition move ${topic}:0 --to ${replicas} --wait 1m`)
  }
  expect(jsonOf(await say('broker list --json'))).toMatchObject(
    [true, true, true, false].map((voter) => ({ voter })),
  )
  const [first, , , fourth] = cluster.members
  await cluster.pass(2000)
  await cluster.stop()
  const recovered = async ({ broker }: MemoryCluster['members'][number], names: string[] = []) => {
    const io = new FakeIo()
    await unsafeRecover(io, false, broker.fileSystem, '/data', names, true, [2, 3])
    return [...io.outText.matchAll(/recovered from this replica: (\S+)/g)].map(([, topic]) => topic)
  }
  const all = [...(await recovered(first!)), ...(await recovered(fourth!))]
  expect(all.filter((topic) => !topic!.startsWith('__'))).toEqual(['first', 'fourth'])
  expect(new Set(all).size).toBe(all.length)
  expect(await recovered(fourth!, ['both:0'])).toEqual(['both'])
})

test('draining the only broker of the third rack prints a warning', async () => {
  cluster = await MemoryCluster.start({ 'broker.rack': 'a' }, 1)
  for (const rack of 'abc') await cluster.join({ 'broker.rack': rack })
  expect((await say('broker decommission 4 --dry-run')).notes[0]).toContain('only racks a and b remain')
  expect((await say('broker decommission 2 --dry-run')).notes.join()).not.toContain('racks')
})

test('a rebalance gives nothing to a broker whose disk has little room', async () => {
  cluster = await MemoryCluster.start()
  await done('topic create t --partitions 12 --replication-factor 1')
  const disk = new MemoryFileSystem()
  disk.capacityBytes = 1e9
  disk.freeBytes = async () => 8e7
  await cluster.join({}, disk)
  await cluster.pass(30_000)
  await done('topic create u --partitions 6 --replication-factor 1')
  const onFourth = (said: unknown[]) =>
    (said as { replicas: number[] }[]).filter(({ replicas }) => replicas.includes(4))
  // The brokers know of it.
  expect(onFourth(jsonOf(await say('partition describe u --json')))).toEqual([])
  expect(onFourth(jsonOf(await say('cluster rebalance --json')))).toEqual([])
})

test('a topic whose raise was called off with all other moves gets its replicas later', async () => {
  cluster = await MemoryCluster.start({}, 1)
  await done('topic create t')
  const { broker } = cluster.members[0]!
  const writer = { ...cluster.members[0]!, client: await broker.connect() }
  for (let count = 0; count < 20; count++) await cluster.produce('t', 'x'.repeat(500_000), [writer])
  await set(4, '1', 'leader.replication.throttled.rate', '1000')
  await set(2, 't', 'leader.replication.throttled.replicas', '*')
  await cluster.join()
  await cluster.pass(15_000)
  const said = await say('cluster rebalance --cancel')
  expect(said.notes.join()).toContain('cancelled the reassignment of t')
  await cluster.join()
  await cluster.pass(60_000)
  const [described] = jsonOf(await say('partition describe t --json')) as { replicas: number[] }[]
  expect(described!.replicas).toHaveLength(3)
})
