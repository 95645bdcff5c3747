import { afterEach, expect, test } from 'vitest'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { batchOf, produce } from '../support/data-requests.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

/** The time for a copy that is filled to be given a vote: several looks of its leader. */
const VOTES_MS = 5000
const PATH = '/data/t-0/00000000000000000000.log'

test('a broker whose disk was lost comes back under its number as another one: it votes for nothing before it is filled again', async () => {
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
  // Until it has been missed for a while nobody takes its place: the new one waits.
  const disk = new MemoryFileSystem()
  const back = await cluster.join({ 'node.id': `${nodeId}` }, disk)
  expect(
    cluster.members.some(({ lines }) => lines.some((line) => line.includes('is unreachable and was fenced'))),
  ).toBe(true)
  expect(back.lines.some((line) => line.includes('is running or stopped only recently'))).toBe(true)
  expect(back.broker.broker.nodeId).toBe(nodeId)
  const whole = leader.broker.fileSystem.peek(PATH)
  const isThere = async (): Promise<boolean> =>
    (await disk.stat(PATH)) !== null && disk.peek(PATH).equals(whole)
  while (!(await isThere())) await cluster.pass(100)
  // The copy that it has now has a name of its own, and gets the vote of the lost one: with one of the others it is most of them.
  await cluster.pass(VOTES_MS)
  const other = cluster.members.find((member) => member !== leader && member !== back)!
  await cluster.done(other.broker.stop())
  await cluster.produce('t', 'after', [leader, back])
}, 30_000)

test('R-1: a broker whose journal is gone does not start: it would take each of its logs for the only copy', async () => {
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
