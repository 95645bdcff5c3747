import { afterEach, expect, test } from 'vitest'
import { logCheck, logRepair } from '../../../src/cli/log/log-commands.ts'
import { unsafeRecover } from '../../../src/cli/log/unsafe-recover-command.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { hasRemoteReplicas } from '../../../src/storage/inspection/force-single-voter.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { runCliOnClock } from '../../support/clients/run-cli.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

test('unsafe-recover lets one of three brokers continue alone and replicate to a replacement', async () => {
  cluster = await MemoryCluster.start()
  await cluster.createTopic('t')
  const leader = await cluster.leaderOf('t')
  expect((await cluster.done(produce(leader.client, 't', batchOf(['before'])))).errorCode).toBe(0)
  const PATH = '/data/t-0/00000000000000000000.log'
  const bytes = leader.broker.fileSystem.peek(PATH)
  const [survivor] = cluster.members
  while (
    (await survivor!.broker.fileSystem.stat(PATH)) === null ||
    !survivor!.broker.fileSystem.peek(PATH).equals(bytes)
  )
    await cluster.pass(10)
  const metadata = async () => (await survivor!.broker.broker.erasures.load()).context.metadata
  expect((await metadata()).mayHaveLostChanges).toBe(false)
  for (const { broker } of cluster.members.splice(1)) await cluster.done(broker.stop())
  const io = new FakeIo()
  await cluster.done(
    survivor!.broker.restartInPlace(async () => {
      const { fileSystem } = survivor!.broker
      expect(await unsafeRecover({ io, json: false, fileSystem }, '/data', [], {})).toBe(1)
      expect(io.notes[0]).toContain(
        'Records stored only on the lost brokers are lost, even if they were acknowledged',
      )
      expect(await unsafeRecover({ io, json: false, fileSystem }, '/data', [], { yes: true })).toBe(0)
    }),
  )
  expect((await metadata()).mayHaveLostChanges).toBe(true)
  const warning = 'partitions were recovered with unsafe-recover; records may have been lost'
  expect(survivor!.lines.filter((line) => line.includes(warning))).toHaveLength(1)
  expect(io.outText).toContain(
    'recovered from this replica: t [0] up to offset 1, removing the replicas on brokers 2 and 3\n',
  )
  const client = await survivor!.broker.connect()
  const member = { ...survivor!, client }
  cluster.members[0] = member
  await cluster.produce('t', 'after')
  const { errorCode, highWatermark } = await cluster.done(fetchOne(client, 't', { fetchOffset: 0 }))
  expect([errorCode, highWatermark]).toEqual([0, 2])
  const disk = new MemoryFileSystem()
  const isFenced = (): boolean => member.lines.some((line) => line.includes('is unreachable and was fenced'))
  await cluster.until(isFenced)
  await cluster.replace(2, disk)
  const expected = survivor!.broker.fileSystem.peek(PATH)
  while ((await disk.stat(PATH)) === null || !disk.peek(PATH).equals(expected)) await cluster.pass(100)
})

test('a partition that lost its only replica is recovered as an empty log only if named explicitly', async () => {
  cluster = await MemoryCluster.start()
  const cli = (command: string) => runCliOnClock(cluster, cluster.members[0]!.broker.port, command)
  await cli('topic create t --replication-factor 1')
  await cli('partition move t:0 --to 3 --wait 1m')
  await cluster.done(cluster.members.pop()!.broker.stop())
  const { broker } = await cluster.replace(3)
  const { fileSystem } = broker
  while ((await fileSystem.stat('/data/t-0')) === null) await cluster.pass(100)
  const io = new FakeIo()
  const repair = (path: string, yes: boolean) =>
    logRepair({ io, json: false, fileSystem }, path, { removeOtherReplicas: true, yes })
  await cluster.done(
    broker.restartInPlace(async () => {
      expect(await repair('/data', false)).toBe(1)
      expect(io.outText).not.toContain('t [0]')
      expect(await repair('/data/t-0', true)).toBe(0)
    }),
  )
  expect(io.outText).toContain('recovered from this replica: t [0] up to offset 0, as an empty log\n')
  const replacement = { ...cluster.members[2]!, client: await broker.connect() }
  await cluster.produce('t', 'after', [replacement])
})

test('the dry runs of lossy repairs name the other replicas', async () => {
  cluster = await MemoryCluster.start()
  await cluster.createTopic('t')
  await cluster.produce('t', 'a')
  const leader = await cluster.leaderOf('t')
  const others = [1, 2, 3].filter((_, index) => cluster.members[index]!.broker !== leader.broker)
  const { fileSystem } = leader.broker
  await cluster.stop()
  const io = new FakeIo()
  await logRepair({ io, json: true, fileSystem }, '/data/t-0', { removeOtherReplicas: true })
  expect(JSON.parse(io.outText)).toEqual({
    action: 'remove-other-replicas',
    topic: 't',
    partition: 0,
    end_offset: 1,
    removed_brokers: others,
    done: false,
  })
  expect(io.notes.at(-1)).toMatch(
    new RegExp(`^records stored only on broker ${others.join(' and ')} would be lost, .* This was a dry run`),
  )
  await fileSystem.unlink('/data/t-0/00000000000000000000.log')
  await logRepair({ io, json: false, fileSystem }, '/data/t-0', { acceptLoss: true })
  expect(io.notes.at(-1)).toContain('other brokers have replicas of this data')
})

test('log check reports a cluster member whose journal is missing', async () => {
  cluster = await MemoryCluster.start()
  const { fileSystem } = cluster.members[0]!.broker
  await cluster.stop()
  await fileSystem.unlink('/data/raft.journal')
  const io = new FakeIo()
  expect(await logCheck({ io, json: false, fileSystem }, '/data', {})).toBe(1)
  expect(io.outText).toContain('the broker cannot start: the journal file is missing')
})

test('after a journal rebuild, a single broker reports lost records, and its replica is the only one', async () => {
  cluster = await MemoryCluster.start({}, 1)
  await runCliOnClock(cluster, cluster.members[0]!.broker.port, 'topic create t --partitions 1')
  await cluster.produce('t', 'lost')
  const { broker, lines } = cluster.members[0]!
  const { fileSystem } = broker
  await cluster.done(
    broker.restartInPlace(async () => {
      for (const name of await fileSystem.list('/data'))
        if (name.startsWith('raft.') || name === 'peer-addresses.json')
          await fileSystem.unlink(`/data/${name}`)
      const segment = await fileSystem.open('/data/t-0/00000000000000000000.log', 'update')
      await segment.truncate(0)
      await segment.close()
    }),
  )
  expect(lines.join()).toContain('an imported log ends before its recovery point')
  await cluster.done(
    broker.restartInPlace(async () => expect(await hasRemoteReplicas(fileSystem, '/data')).toBe(false)),
  )
})
