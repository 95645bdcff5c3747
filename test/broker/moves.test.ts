import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { logRepair } from '../../bin/commands/log.ts'
import { nodeOfReplica } from '../../src/base/replica-id.ts'
import { MetadataNode } from '../../src/broker/metadata/metadata-node.ts'
import { defaultMetadataRequest } from '../../src/protocol/generated/metadata.ts'
import { Leadership } from '../../src/raft/leadership.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { FakeIo } from '../support/fake-io.ts'
import { startedWithFollower } from '../support/lagging-metadata.ts'
import { type Member, MemoryCluster } from '../support/memory-cluster.ts'
import { jsonOf, sayTo } from '../support/say.ts'

const LOG = '/data/t-0/00000000000000000000.log'

let cluster: MemoryCluster
let first: Member
let second: Member

beforeEach(async () => {
  cluster = await MemoryCluster.start({ 'broker.session.timeout.ms': '2000' })
  ;[first, second] = cluster.members as [Member, Member]
  await cluster.createTopic('t')
})
afterEach(() => cluster.stop())

/** Has partition 0 of the topic move to these brokers; null: back to where it is. */
async function move(replicas: number[] | null, asked = first): Promise<void> {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, replicas }] }]
  const request = { timeoutMs: 60_000, allowReplicationFactorChange: true, topics }
  const { responses } = await cluster.done(asked.client.call('AlterPartitionReassignments', 1, request))
  expect(responses[0]!.partitions[0]!.errorCode).toBe(0)
}

async function isMoving(): Promise<boolean> {
  const request = { timeoutMs: 60_000, topics: null }
  const { topics } = await cluster.done(first.client.call('ListPartitionReassignments', 0, request))
  return topics.length > 0
}

async function moved(): Promise<void> {
  while (await isMoving()) await cluster.pass(100)
}

const say = (words: string) => cluster.done(sayTo(first.broker.port, words))

/** Has the reports that a broker has become a voter not get through to the metadata, until the returned function is called. */
function holdReportsOfVoter(brokerId: number): () => void {
  const { submit } = MetadataNode.prototype
  const spy = vi.spyOn(MetadataNode.prototype, 'submit').mockImplementation(async function (
    this: MetadataNode,
    command,
  ) {
    const isHeld =
      command.kind === 'report-partitions' &&
      command.partitions.some(({ voters }) => voters.map(nodeOfReplica).includes(brokerId))
    return isHeld ? { refused: 'unavailable' } : submit.call(this, command)
  })
  onTestFinished(() => spy.mockRestore())
  return () => spy.mockRestore()
}

test('a move to a broker that is down waits for it, and the partition goes on meanwhile', async () => {
  await cluster.done(second.broker.stop())
  await move([1, 2])
  await cluster.pass(5000)
  expect(await isMoving()).toBe(true)
  const others = cluster.members.filter((member) => member !== second)
  const { ms } = await cluster.produce('t', 'meanwhile', others)
  expect(ms).toBeLessThan(1000)
  await cluster.done(second.broker.restart())
  await moved()
  await cluster.produce('t', 'after', others)
}, 30_000)

test.each([
  ['before it begins', 0],
  ['when two copies are left', 2000],
])(
  'a move ends though the disk of a broker that it is to is lost: %s',
  async (_when, ms) => {
    await cluster.produce('t', 'before')
    await move([1, 2])
    await cluster.pass(ms)
    await cluster.done(second.broker.stop())
    cluster.members.splice(1, 1)
    const back = await cluster.join({ 'node.id': '2' }, new MemoryFileSystem())
    await cluster.produce('t', 'after', [first, back])
    await moved()
    await cluster.pass(2000)
    expect(back.broker.fileSystem.peek(LOG).toString('latin1')).toMatch(/before.*after/s)
  },
  30_000,
)

test('a partition that moves away from a broker that is down leaves nothing there', async () => {
  await cluster.produce('t', 'before')
  await cluster.done(second.broker.stop())
  await move([1, 3])
  await moved()
  expect(await second.broker.fileSystem.stat('/data/t-0')).not.toBeNull()
  await cluster.done(second.broker.restart())
  expect(await second.broker.fileSystem.stat('/data/t-0')).toBeNull()
}, 30_000)

test('a move that is called off when it has just ended loses nothing that the new replica has acknowledged', async () => {
  await move([1])
  await moved()
  const release = holdReportsOfVoter(2)
  await move([2])
  await cluster.produce('t', 'acknowledged', [second])
  expect(await isMoving()).toBe(true)
  await move([1])
  await cluster.pass(1000)
  release()
  await cluster.pass(3000)
  await moved()
  expect(first.broker.fileSystem.peek(LOG).toString('latin1')).toContain('acknowledged')
  await cluster.produce('t', 'after', [first])
  expect(await second.broker.fileSystem.stat('/data/t-0')).toBeNull()
}, 30_000)

test('a move that is called off while it copies leaves nothing on the broker that it was to', async () => {
  await move([1])
  await moved()
  await move([1, 2])
  await cluster.pass(600)
  expect(await isMoving()).toBe(true)
  expect(await second.broker.fileSystem.stat('/data/t-0')).not.toBeNull()
  await move([1])
  await cluster.pass(3000)
  expect(await second.broker.fileSystem.stat('/data/t-0')).toBeNull()
}, 30_000)

test('a move is called off through a broker that has not heard of it yet', async () => {
  const { started: lagging, follower } = await startedWithFollower(() => cluster.join())
  await cluster.done(second.broker.stop())
  follower.pause()
  await move([2, 4])
  cluster.environment.setTimer(200, () => follower.resume())
  await move(null, lagging)
  await cluster.pass(2000)
  expect(await isMoving()).toBe(false)
}, 30_000)

test('a broker is not told to be empty while it may be the only voter of a partition', async () => {
  await move([1])
  await moved()
  holdReportsOfVoter(2)
  await move([2])
  await cluster.produce('t', 'acknowledged', [second])
  await move([1])
  expect(await say('broker decommission 2 --wait 3s')).toMatchObject({ exitCode: 1 })
}, 30_000)

test('a replica whose move was called off too late goes on when the other one has lost its disk', async () => {
  const third = cluster.members[2]!
  await move([3])
  await moved()
  const release = holdReportsOfVoter(2)
  await move([3, 2])
  await cluster.pass(3000)
  await cluster.produce('t', 'acknowledged', [third])
  await cluster.done(third.broker.stop())
  cluster.members.pop()
  await cluster.pass(3000)
  release()
  await move(null)
  const back = await cluster.join({ 'node.id': '3' }, new MemoryFileSystem())
  await cluster.pass(15_000)
  expect(back.broker.fileSystem.peek(LOG).toString('latin1')).toContain('acknowledged')
}, 30_000)

test('a move that is called off between the two steps of its change of voters leaves the replicas of before', async () => {
  await move([1])
  await moved()
  const secondStep = vi.spyOn(Leadership.prototype, 'endOfChange').mockReturnValue(null)
  onTestFinished(() => secondStep.mockRestore())
  await move([2])
  await cluster.pass(3000)
  await move(null)
  secondStep.mockRestore()
  await cluster.produce('t', 'after')
  await moved()
  expect(jsonOf(await say('partition describe t --json'))).toMatchObject([{ replicas: [1] }])
}, 30_000)

test('a partition that has gone on empty more than once can be moved', async () => {
  await move([3])
  await moved()
  for (const _ of ['once', 'again']) {
    await cluster.done(cluster.members.pop()!.broker.stop())
    const { broker } = await cluster.join({ 'node.id': '3' })
    while ((await broker.fileSystem.stat('/data/t-0')) === null) await cluster.pass(100)
    const goOn = async (): Promise<void> =>
      expect(
        await logRepair(new FakeIo(), false, broker.fileSystem, '/data/t-0', {
          removeOtherReplicas: true,
          yes: true,
        }),
      ).toBe(0)
    await cluster.done(broker.restartInPlace(goOn))
    await cluster.pass(2000)
    await cluster.done(broker.restartInPlace())
    await cluster.pass(2000)
  }
  await move([1])
  await cluster.pass(10_000)
  expect(await isMoving()).toBe(false)
}, 30_000)

test('a replica whose move is called off while it is being made does not stay', async () => {
  await move([1])
  await moved()
  const { fileSystem } = second.broker
  let goOn = (): void => {}
  const held = new Promise<void>((resolve) => {
    goOn = resolve
  })
  fileSystem.delay = ({ path }) => (path.startsWith('/data/t-0') ? held : Promise.resolve())
  await move([1, 2])
  await move([1])
  await cluster.pass(1500)
  goOn()
  await cluster.pass(1500)
  expect(await fileSystem.stat('/data/t-0')).toBeNull()
}, 30_000)

test('a partition that comes back to a broker soon after it has left it is not said to be without a leader', async () => {
  for (const replicas of [[1], [2], [1]]) {
    await move(replicas)
    await moved()
  }
  await cluster.pass(20_000)
  const request = { ...defaultMetadataRequest(), topics: null }
  const client = await second.broker.connect()
  const { topics } = await cluster.done(client.call('Metadata', 9, request))
  expect(topics.find(({ name }) => name === 't')!.partitions).toMatchObject([{ leaderId: 1, isrNodes: [1] }])
})
