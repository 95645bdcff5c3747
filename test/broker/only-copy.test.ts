import { afterEach, expect, test } from 'vitest'
import { logCheck, logRepair } from '../../bin/commands/log.ts'
import { unsafeRecover } from '../../bin/commands/unsafe-recover.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { haveOtherCopies } from '../../src/storage/inspection/only-copy.ts'
import { batchOf, fetchOne, produce } from '../support/data-requests.ts'
import { FakeIo } from '../support/fake-io.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { sayTo } from '../support/say.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

test('of three brokers one goes on alone where the others are gone for good, and gets others again', async () => {
  cluster = await MemoryCluster.start()
  await cluster.createTopic('t')
  const leader = await cluster.leaderOf('t')
  expect((await cluster.done(produce(leader.client, 't', batchOf(['before'])))).errorCode).toBe(0)
  const PATH = '/data/t-0/00000000000000000000.log'
  const bytes = leader.broker.fileSystem.peek(PATH)
  const [left] = cluster.members
  while (
    (await left!.broker.fileSystem.stat(PATH)) === null ||
    !left!.broker.fileSystem.peek(PATH).equals(bytes)
  )
    await cluster.pass(10)
  for (const { broker } of cluster.members.splice(1)) await cluster.done(broker.stop())
  const io = new FakeIo()
  await cluster.done(
    left!.broker.restartInPlace(async () => {
      const { fileSystem } = left!.broker
      expect(await unsafeRecover(io, false, fileSystem, '/data', [], false)).toBe(1)
      expect(io.notes[0]).toContain(
        'Records stored only on the lost brokers are lost, even if they were acknowledged',
      )
      expect(await unsafeRecover(io, false, fileSystem, '/data', [], true)).toBe(0)
    }),
  )
  const told = 'partitions were recovered with unsafe-recover; records may have been lost'
  expect(left!.lines.filter((line) => line.includes(told))).toHaveLength(1)
  expect(io.outText).toContain(
    'recovered from this replica: t [0] up to offset 1, removing the replicas on brokers 2 and 3\n',
  )
  const client = await left!.broker.connect()
  const member = { ...left!, client }
  cluster.members[0] = member
  await cluster.produce('t', 'after')
  const { errorCode, highWatermark } = await cluster.done(fetchOne(client, 't', { fetchOffset: 0 }))
  expect([errorCode, highWatermark]).toEqual([0, 2])
  const disk = new MemoryFileSystem()
  const isFenced = (): boolean => member.lines.some((line) => line.includes('is unreachable and was fenced'))
  await cluster.until(isFenced)
  await cluster.join({ 'node.id': '2' }, disk)
  const whole = left!.broker.fileSystem.peek(PATH)
  while ((await disk.stat(PATH)) === null || !disk.peek(PATH).equals(whole)) await cluster.pass(100)
})

test('a partition whose only copy is lost goes on empty, once that is said of it by name', async () => {
  cluster = await MemoryCluster.start()
  const say = (words: string) => cluster.done(sayTo(cluster.members[0]!.broker.port, words))
  await say('topic create t --replication-factor 1')
  await say('partition move t:0 --to 3 --wait 1m')
  await cluster.done(cluster.members.pop()!.broker.stop())
  const { broker } = await cluster.join({ 'node.id': '3' })
  const { fileSystem } = broker
  while ((await fileSystem.stat('/data/t-0')) === null) await cluster.pass(100)
  const io = new FakeIo()
  const repair = (path: string, yes: boolean) =>
    logRepair(io, false, fileSystem, path, { removeOtherReplicas: true, yes })
  await cluster.done(
    broker.restartInPlace(async () => {
      expect(await repair('/data', false)).toBe(1)
      expect(io.outText).not.toContain('t [0]')
      expect(await repair('/data/t-0', true)).toBe(0)
    }),
  )
  expect(io.outText).toContain('recovered from this replica: t [0] up to offset 0, as an empty log\n')
  const back = { ...cluster.members[2]!, client: await broker.connect() }
  await cluster.produce('t', 'after', [back])
})

test('log check reports a cluster member whose journal is missing', async () => {
  cluster = await MemoryCluster.start()
  const { fileSystem } = cluster.members[0]!.broker
  await cluster.stop()
  await fileSystem.unlink('/data/raft.journal')
  const io = new FakeIo()
  expect(await logCheck(io, false, fileSystem, '/data', {})).toBe(1)
  expect(io.outText).toContain('the journal (Raft state file) of this cluster member is missing')
})

test('after a journal rebuild, a single broker reports lost records, and its replica is the only one', async () => {
  cluster = await MemoryCluster.start({}, 1)
  await cluster.done(sayTo(cluster.members[0]!.broker.port, 'topic create t --partitions 1'))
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
    broker.restartInPlace(async () => expect(await haveOtherCopies(fileSystem, '/data')).toBe(false)),
  )
})
