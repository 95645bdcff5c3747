import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { MetadataNode } from '../../../src/broker/metadata/metadata-node.ts'
import { logRepair } from '../../../src/cli/log/log-commands.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import { LeaderState } from '../../../src/raft/leader-state.ts'
import { nodeOfReplica } from '../../../src/raft/model/replica-id.ts'
import { startWithFollower } from '../../support/brokers/lagging-metadata.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { jsonOf, runCliOnClock } from '../../support/clients/run-cli.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'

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

/** Reassigns partition 0 to these brokers. Null cancels the reassignment. */
async function move(replicas: number[] | null, member = first): Promise<void> {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, replicas }] }]
  const request = { timeoutMs: 60_000, allowReplicationFactorChange: true, topics }
  const { responses } = await cluster.done(member.client.call('AlterPartitionReassignments', 1, request))
  expect(responses[0]!.partitions[0]!.errorCode).toBe(0)
}

async function isMoving(): Promise<boolean> {
  const request = { timeoutMs: 60_000, topics: null }
  const { topics } = await cluster.done(first.client.call('ListPartitionReassignments', 0, request))
  return topics.length > 0
}

async function waitForMove(): Promise<void> {
  while (await isMoving()) await cluster.pass(100)
}

const cli = (command: string) => runCliOnClock(cluster, first.broker.port, command)

/** Blocks partition reports that list the broker as a voter, until the returned function is called. */
function blockVoterReports(brokerId: number): () => void {
  const { submit } = MetadataNode.prototype
  const spy = vi.spyOn(MetadataNode.prototype, 'submit').mockImplementation(async function (
    this: MetadataNode,
    command,
  ) {
    const isBlocked =
      command.kind === 'report-partitions' &&
      command.partitions.some(({ voters }) => voters.map(nodeOfReplica).includes(brokerId))
    return isBlocked ? { rejected: 'unavailable' } : submit.call(this, command)
  })
  onTestFinished(() => spy.mockRestore())
  return () => spy.mockRestore()
}

test('a reassignment waits for an offline target broker while the partition stays available', async () => {
  await cluster.done(second.broker.stop())
  await move([1, 2])
  await cluster.pass(5000)
  expect(await isMoving()).toBe(true)
  const others = cluster.members.filter((member) => member !== second)
  const { ms } = await cluster.produce('t', 'meanwhile', others)
  expect(ms).toBeLessThan(1000)
  await cluster.done(second.broker.restart())
  await waitForMove()
  await cluster.produce('t', 'after', others)
})

test.each([
  ['before it starts', 0],
  ['when two replicas remain', 2000],
])(
  'a reassignment completes even if a target broker loses its disk: %s',
  async (_when, ms) => {
    await cluster.produce('t', 'before')
    await move([1, 2])
    await cluster.pass(ms)
    await cluster.done(second.broker.stop())
    cluster.members.splice(1, 1)
    const replacement = await cluster.replace(2)
    await cluster.produce('t', 'after', [first, replacement])
    await waitForMove()
    await cluster.pass(2000)
    expect(replacement.broker.fileSystem.peek(LOG).toString('latin1')).toMatch(/before.*after/s)
  },
  30_000,
)

test('a broker deletes a replica that was reassigned while it was offline', async () => {
  await cluster.produce('t', 'before')
  await cluster.done(second.broker.stop())
  await move([1, 3])
  await waitForMove()
  expect(await second.broker.fileSystem.stat('/data/t-0')).not.toBeNull()
  await cluster.done(second.broker.restart())
  expect(await second.broker.fileSystem.stat('/data/t-0')).toBeNull()
})

test('reverting a just-completed reassignment loses no records acknowledged by the new replica', async () => {
  await move([1])
  await waitForMove()
  const release = blockVoterReports(2)
  await move([2])
  await cluster.produce('t', 'acknowledged', [second])
  expect(await isMoving()).toBe(true)
  await move([1])
  await cluster.pass(1000)
  release()
  await cluster.pass(3000)
  await waitForMove()
  expect(first.broker.fileSystem.peek(LOG).toString('latin1')).toContain('acknowledged')
  await cluster.produce('t', 'after', [first])
  expect(await second.broker.fileSystem.stat('/data/t-0')).toBeNull()
})

test('reverting a reassignment during replication deletes the target replica', async () => {
  await move([1])
  await waitForMove()
  await move([1, 2])
  await cluster.pass(600)
  expect(await isMoving()).toBe(true)
  expect(await second.broker.fileSystem.stat('/data/t-0')).not.toBeNull()
  await move([1])
  await cluster.pass(3000)
  expect(await second.broker.fileSystem.stat('/data/t-0')).toBeNull()
})

test('a reassignment can be cancelled through a broker with stale metadata', async () => {
  const { started: lagging, follower } = await startWithFollower(() => cluster.join())
  await cluster.done(second.broker.stop())
  follower.pause()
  await move([2, 4])
  cluster.environment.setTimer(200, () => follower.resume())
  await move(null, lagging)
  await cluster.pass(2000)
  expect(await isMoving()).toBe(false)
})

test('decommissioning does not complete while the broker may be the only voter of a partition', async () => {
  await move([1])
  await waitForMove()
  blockVoterReports(2)
  await move([2])
  await cluster.produce('t', 'acknowledged', [second])
  await move([1])
  expect(await cli('broker decommission 2 --wait 3s')).toMatchObject({ exitCode: 1 })
})

test('a replica whose reassignment was cancelled too late takes over if the other replica loses its disk', async () => {
  const third = cluster.members[2]!
  await move([3])
  await waitForMove()
  const release = blockVoterReports(2)
  await move([3, 2])
  await cluster.pass(3000)
  await cluster.produce('t', 'acknowledged', [third])
  await cluster.done(third.broker.stop())
  cluster.members.pop()
  await cluster.pass(3000)
  release()
  await move(null)
  const replacement = await cluster.replace(3)
  await cluster.pass(15_000)
  expect(replacement.broker.fileSystem.peek(LOG).toString('latin1')).toContain('acknowledged')
})

test('cancelling a reassignment during joint consensus restores the original replicas', async () => {
  await move([1])
  await waitForMove()
  const secondStep = vi.spyOn(LeaderState.prototype, 'leaveJointMark').mockReturnValue(null)
  onTestFinished(() => secondStep.mockRestore())
  await move([2])
  await cluster.pass(3000)
  await move(null)
  secondStep.mockRestore()
  await cluster.produce('t', 'after')
  await waitForMove()
  expect(jsonOf(await cli('partition describe t --json'))).toMatchObject([{ replicas: [1] }])
})

test('a partition that was recovered as an empty log twice can be reassigned', async () => {
  await move([3])
  await waitForMove()
  for (const _ of ['once', 'again']) {
    await cluster.done(cluster.members.pop()!.broker.stop())
    const { broker } = await cluster.replace(3)
    while ((await broker.fileSystem.stat('/data/t-0')) === null) await cluster.pass(100)
    const proceed = async (): Promise<void> =>
      expect(
        await logRepair({ io: new FakeIo(), json: false, fileSystem: broker.fileSystem }, '/data/t-0', {
          removeOtherReplicas: true,
          yes: true,
        }),
      ).toBe(0)
    await cluster.done(broker.restartInPlace(proceed))
    await cluster.pass(2000)
    await cluster.done(broker.restartInPlace())
    await cluster.pass(2000)
  }
  await move([1])
  await cluster.pass(10_000)
  expect(await isMoving()).toBe(false)
})

test('a replica is deleted if its reassignment is reverted while it is being created', async () => {
  await move([1])
  await waitForMove()
  const { fileSystem } = second.broker
  let proceed = (): void => {}
  const blocked = new Promise<void>((resolve) => {
    proceed = resolve
  })
  fileSystem.delay = ({ path }) => (path.startsWith('/data/t-0') ? blocked : Promise.resolve())
  await move([1, 2])
  await move([1])
  await cluster.pass(1500)
  proceed()
  await cluster.pass(1500)
  expect(await fileSystem.stat('/data/t-0')).toBeNull()
})

test('a partition that quickly moves back to its previous broker is not reported as leaderless', async () => {
  for (const replicas of [[1], [2], [1]]) {
    await move(replicas)
    await waitForMove()
  }
  await cluster.pass(20_000)
  const request = { ...defaultMetadataRequest(), topics: null }
  const client = await second.broker.connect()
  const { topics } = await cluster.done(client.call('Metadata', 9, request))
  expect(topics.find(({ name }) => name === 't')!.partitions).toMatchObject([{ leaderId: 1, isrNodes: [1] }])
})
