import { afterEach, expect, test } from 'vitest'
import type { LogContext } from '../../../src/cli/log/log-dump.ts'
import { unsafeRecover } from '../../../src/cli/log/unsafe-recover-command.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { fetchOne } from '../../support/clients/kafka-request-helpers.ts'
import { jsonOf, runCliOnClock } from '../../support/clients/run-cli.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())
const cli = (command: string) => runCliOnClock(cluster, cluster.members[0]!.broker.port, command)
const runOk = async (command: string) => expect(await cli(command)).toMatchObject({ exitCode: 0 })

async function setConfig(
  resourceType: number,
  resourceName: string,
  name: string,
  value: string,
): Promise<void> {
  const resources = [{ resourceType, resourceName, configs: [{ name, configOperation: 0, value }] }]
  const client = await cluster.members[0]!.broker.connect()
  await cluster.done(client.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false }))
}

test('cancelling a reassignment restores the original replica order', async () => {
  cluster = await MemoryCluster.start({}, 4)
  await runOk('topic create t --replication-factor 1')
  await runOk('partition move t:0 --to 1 --wait 1m')
  await runOk('partition move t:0 --to 1,2,3 --wait 1m')
  await runOk('partition move t:0 --to 3,2,1 --wait 1m')
  await cluster.pass(2000)
  expect(jsonOf(await cli('partition describe t --json'))).toMatchObject([{ replicas: [3, 2, 1] }])
  await cluster.done(cluster.members.pop()!.broker.stop())
  await runOk('partition move t:0 --to 3,2,4')
  await runOk('partition move t:0 --cancel')
  await cluster.pass(3000)
  expect(jsonOf(await cli('partition describe t --json'))).toMatchObject([{ replicas: [3, 2, 1] }])
})

test('unsafe-recover without partition names skips a learner whose only voter is healthy', async () => {
  cluster = await MemoryCluster.start({}, 4)
  const [first, , , fourth] = cluster.members
  await runOk('topic create t --replication-factor 1')
  await runOk('partition move t:0 --to 4 --wait 1m')
  const writer = { ...fourth!, client: await fourth!.broker.connect() }
  for (let count = 0; count < 20; count++) await cluster.produce('t', 'x'.repeat(500_000), [writer])
  await setConfig(4, '4', 'leader.replication.throttled.rate', '500000')
  await setConfig(2, 't', 'leader.replication.throttled.replicas', '*')
  await runOk('partition move t:0 --to 1')
  await cluster.pass(3000)
  for (const { broker } of cluster.members.splice(1, 2)) await cluster.done(broker.stop())
  const io = new FakeIo()
  await cluster.done(
    first!.broker.restartInPlace(async () => {
      const recover = (lost?: number[]) =>
        unsafeRecover(offline(first!.broker, io), '/data', [], {
          yes: true,
          lostBrokers: lost,
        })
      const dryRun = new FakeIo()
      // The learner is skipped even if all other brokers are declared lost.
      await unsafeRecover(offline(first!.broker, dryRun), '/data', [], {
        lostBrokers: [1, 2, 3, 4],
      })
      expect(dryRun.notes.join()).toContain('skipped t [0]: this replica was still catching up')
      expect(dryRun.outText).not.toContain('t [0]')
      await recover([2, 3])
    }),
  )
  await cluster.pass(20_000)
  cluster.members[0] = { ...first!, client: await first!.broker.connect() }
  const client = await (await cluster.leaderOf('t')).broker.connect()
  const { highWatermark } = await cluster.done(fetchOne(client, 't', { fetchOffset: 0 }))
  expect(highWatermark).toBe(20)
})

test('unsafe-recover skips a partition that still has a majority of its voters', async () => {
  cluster = await MemoryCluster.start({}, 4)
  const { broker } = cluster.members[0]!
  for (const [topic, replicas] of Object.entries({ well: '1,2,4', lost: '1,2,3' })) {
    await runOk(`topic create ${topic}`)
    await runOk(`partition move ${topic}:0 --to ${replicas} --wait 1m`)
  }
  await cluster.pass(2000)
  await cluster.stop()
  const io = new FakeIo()
  const recover = (names: string[], isConfirmed: boolean, lost?: number[]) =>
    unsafeRecover(offline(broker, io), '/data', names, { yes: isConfirmed, lostBrokers: lost })
  await expect(recover([], true)).rejects.toThrow('brokers 2, 3, 4 also have replicas of these partitions')
  await expect(recover(['lost:0', 'lost:7'], true)).rejects.toThrow('no replica of lost:7')
  await recover([], false, [2, 3])
  expect(io.outText).toContain('would recover from this replica: lost [0]')
  expect(io.outText).not.toContain('well [0]')
})

test('unsafe-recover on every survivor recovers each partition once', async () => {
  cluster = await MemoryCluster.start({}, 4)
  for (const [topic, replicas] of Object.entries({ first: '1,2,3', fourth: '2,3,4', both: '1,2,3,4' })) {
    await runOk(`topic create ${topic}`)
    await runOk(`partition move ${topic}:0 --to ${replicas} --wait 1m`)
  }
  expect(jsonOf(await cli('broker list --json'))).toMatchObject(
    [true, true, true, false].map((voter) => ({ voter })),
  )
  const [first, , , fourth] = cluster.members
  await cluster.pass(2000)
  await cluster.stop()
  const recovered = async ({ broker }: MemoryCluster['members'][number], names: string[] = []) => {
    const io = new FakeIo()
    await unsafeRecover(offline(broker, io), '/data', names, { yes: true, lostBrokers: [2, 3] })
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
  expect((await cli('broker decommission 4 --dry-run')).notes[0]).toContain('only racks a and b remain')
  expect((await cli('broker decommission 2 --dry-run')).notes.join()).not.toContain('racks')
})

test('a rebalance assigns no replicas to a broker that is low on disk space', async () => {
  cluster = await MemoryCluster.start()
  await runOk('topic create t --partitions 12 --replication-factor 1')
  const disk = new MemoryFileSystem()
  disk.capacityBytes = 1e9
  disk.freeBytes = async () => 8e7
  await cluster.join({}, disk)
  await cluster.pass(30_000)
  await runOk('topic create u --partitions 6 --replication-factor 1')
  const onFourth = (result: unknown[]) =>
    (result as { replicas: number[] }[]).filter(({ replicas }) => replicas.includes(4))
  // Confirms that the cluster has noticed the low disk space.
  expect(onFourth(jsonOf(await cli('partition describe u --json')))).toEqual([])
  expect(onFourth(jsonOf(await cli('cluster rebalance --json')))).toEqual([])
})

test('an automatic replication factor increase is retried after rebalance --cancel', async () => {
  cluster = await MemoryCluster.start({}, 1)
  await runOk('topic create t')
  const { broker } = cluster.members[0]!
  const writer = { ...cluster.members[0]!, client: await broker.connect() }
  for (let count = 0; count < 20; count++) await cluster.produce('t', 'x'.repeat(500_000), [writer])
  await setConfig(4, '1', 'leader.replication.throttled.rate', '1000')
  await setConfig(2, 't', 'leader.replication.throttled.replicas', '*')
  await cluster.join()
  await cluster.pass(15_000)
  const result = await cli('cluster rebalance --cancel')
  expect(result.notes.join()).toContain('cancelled the reassignment of t')
  await cluster.join()
  await cluster.pass(60_000)
  const [described] = jsonOf(await cli('partition describe t --json')) as { replicas: number[] }[]
  expect(described!.replicas).toHaveLength(3)
})

/** Creates the context of a command that runs on the files of a stopped broker. */
function offline({ fileSystem }: Pick<LogContext, 'fileSystem'>, io: FakeIo): LogContext {
  return { io, json: false, fileSystem }
}
