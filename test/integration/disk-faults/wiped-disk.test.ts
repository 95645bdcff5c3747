import { afterEach, expect, test } from 'vitest'
import { withFile } from '../../../src/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { listWalFiles } from '../../../src/storage/wal/wal-replay.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

/** Time for a caught-up learner to become a voter: several of the leader's periodic checks. */
const PROMOTION_MS = 5000
const PATH = '/data/t-0/00000000000000000000.log'

test('a broker with a wiped disk rejoins under its node ID and votes only after it has caught up', async () => {
  cluster = await MemoryCluster.start()
  await cluster.createTopic('t')
  const leader = await cluster.leaderOf('t')
  const send = async (value: string): Promise<void> => {
    expect((await cluster.done(produce(leader.client, 't', batchOf([value])))).errorCode).toBe(0)
  }
  await send('before')
  const lost = cluster.members.find((member) => member !== leader && member !== cluster.members[0])!
  const { nodeId } = lost.broker.broker
  await cluster.done(lost.broker.stop())
  cluster.members.splice(cluster.members.indexOf(lost), 1)
  await send('meanwhile')
  // The replacement waits until the old broker has been fenced.
  const disk = new MemoryFileSystem()
  const replacement = await cluster.replace(nodeId, disk)
  expect(
    cluster.members.some(({ lines }) => lines.some((line) => line.includes('is unreachable and was fenced'))),
  ).toBe(true)
  expect(replacement.lines.some((line) => line.includes('is running or stopped only recently'))).toBe(true)
  expect(replacement.broker.broker.nodeId).toBe(nodeId)
  const expected = leader.broker.fileSystem.peek(PATH)
  const hasCaughtUp = async (): Promise<boolean> =>
    (await disk.stat(PATH)) !== null && disk.peek(PATH).equals(expected)
  while (!(await hasCaughtUp())) await cluster.pass(100)
  // The new replica has its own ID and replaces the lost voter, so it forms a majority with one other
  // replica.
  await cluster.pass(PROMOTION_MS)
  const other = cluster.members.find((member) => member !== leader && member !== replacement)!
  await cluster.done(other.broker.stop())
  await cluster.produce('t', 'after', [leader, replacement])
})

test('R-1: a broker without its Raft journal fails to start, because it would treat each log as the only replica', async () => {
  cluster = await MemoryCluster.start()
  const { broker } = cluster.members[2]!
  const disk = broker.fileSystem
  const loseJournal = async (): Promise<void> => {
    for (const name of await disk.list('/data'))
      if (name.startsWith('raft.')) await disk.unlink(`/data/${name}`)
  }
  await expect(cluster.done(broker.restartInPlace(loseJournal))).rejects.toThrow(
    'the journal file is missing',
  )
})

test('a cluster member does not start with an empty journal file', async () => {
  cluster = await MemoryCluster.start({}, 2)
  const { broker } = cluster.members[1]!
  const disk = broker.fileSystem
  const emptyJournal = async (): Promise<void> => {
    for (const name of ['raft.journal', 'raft.lsn']) await disk.unlink(`/data/${name}`)
    disk.poke('/data/raft.journal', 0, Buffer.alloc(0))
  }
  await expect(cluster.done(broker.restartInPlace(emptyJournal))).rejects.toThrow(
    'the journal file is missing',
  )
})

test('a cluster member does not start without its journal if its address book is lost too', async () => {
  cluster = await MemoryCluster.start({}, 2)
  const { broker } = cluster.members[1]!
  const disk = broker.fileSystem
  const loseFiles = async (): Promise<void> => {
    for (const name of await disk.list('/data'))
      if (name.startsWith('raft.') || name === 'peer-addresses.json') await disk.unlink(`/data/${name}`)
  }
  await expect(cluster.done(broker.restartInPlace(loseFiles))).rejects.toThrow('the journal file is missing')
})

test('a cluster member does not start with a truncated WAL, and its replacement gets all records', async () => {
  cluster = await MemoryCluster.start({}, 2)
  cluster.alwaysUsesWal = true
  const { broker } = await cluster.join()
  const { nodeId } = broker.broker
  await cluster.createTopic('t')
  for (const value of ['first', 'second', 'third']) await cluster.produce('t', value)
  await cluster.pass(100)
  broker.fileSystem.onOperation = () => 'io'
  await cluster.done(broker.stop().catch(() => {}))
  cluster.members.pop()
  const disk = broker.fileSystem.crash()
  await withFile(disk, (await listWalFiles(disk, '/data'))[0]!, 'update', (file) => file.truncate(8192))
  await expect(cluster.join({}, disk)).rejects.toThrow('the write-ahead log is truncated')
  const expected = (await cluster.produce('t', 'meanwhile')).by.broker.fileSystem.peek(PATH)
  expect(expected.includes('third')).toBe(true)
  const { fileSystem } = (await cluster.replace(nodeId)).broker
  while ((await fileSystem.stat(PATH)) === null || !fileSystem.peek(PATH).equals(expected))
    await cluster.pass(100)
})
