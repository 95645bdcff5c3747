import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ClusterMember } from '../../../src/broker/cluster/cluster-member.ts'
import { LEADERLESS_MS_MAX } from '../../../src/broker/partition/replica.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import { NetworkedCluster, SESSION_MS } from '../../support/brokers/networked-cluster.ts'
import { NamedLeaders } from '../../support/checkers/named-leaders.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { PlannedChanges } from '../../support/clients/planned-changes.ts'
import { deferred, nextIdleTurn } from '../../support/runtime/wait.ts'

const SETTINGS = { 'auto.leader.rebalance.enable': 'false', 'num.partitions': '2' }
/** Shorter than the delay of a leader's report, so that the brokers are checked between an election and its report. */
const STEP_MS = 15

let cluster: NetworkedCluster
let leaders: NamedLeaders
/** The client port of each broker. */
const ports = new Map<number, number>()

beforeEach(async () => {
  cluster = new NetworkedCluster()
  leaders = new NamedLeaders('g')
  await cluster.form('---', [1, 2, 3], SETTINGS)
  await cluster.createAndWrite(1, 't', 2, 3)
  for (const [id, { broker, client }] of cluster.running) {
    ports.set(id, broker.port)
    const group = { key: 'g', keyType: 0, coordinatorKeys: [] }
    await cluster.eventually(async () => (await client.call('FindCoordinator', 3, group)).errorCode === 0)
  }
})

afterEach(async () => {
  leaders.close()
  await cluster.stop(...cluster.running.keys())
})

/** Advances the clock until `work` settles, and checks all brokers before each step. */
async function watch(work: Promise<unknown>): Promise<void> {
  let isSettled = false
  const settled = work.finally(() => {
    isSettled = true
  })
  settled.catch(() => {})
  while (!isSettled) {
    await nextIdleTurn()
    await cluster.done(leaders.check(ports.values()))
    cluster.environment.advance(STEP_MS)
  }
  await settled
  expect([...leaders.violations]).toEqual([])
}

const elapse = (ms: number) => new Promise<void>((resolve) => void cluster.environment.setTimer(ms, resolve))

async function until(condition: () => Promise<boolean>): Promise<void> {
  while (!(await condition())) await elapse(100)
}

const changesVia = (id: number) => new PlannedChanges(cluster.clientOf(id), 't', until)

test('C6: new topics and added partitions have leaders from the start', async () => {
  await watch(changesVia(1).addPartitions(5))
  for (const replicationFactor of [1, 3])
    await watch(
      createTopics(cluster.clientOf(2), [`r${replicationFactor}`], {}, { partitions: 3, replicationFactor }),
    )
  const topics = ['automatic', '__transaction_state'].map((name) => ({ name, topicId: ZERO_UUID }))
  await watch(cluster.clientOf(3).call('Metadata', 12, { ...defaultMetadataRequest(), topics }))
  expect(leaders.checkedCount).toBeGreaterThan(0)
})

test('C6: partitions keep a leader during elections and reassignments', async () => {
  await watch(changesVia(1).elect([2, 3, 1]))
  await watch(changesVia(1).elect([3, 1, 2]))
  await watch(changesVia(1).reassign([1, 2]))
  await watch(changesVia(1).reassign([3]))
})

test('C6: partitions keep a leader during a drain and a rolling restart', async () => {
  const configs = [{ name: 'maintenance.brokers', configOperation: 0, value: '1' }]
  const resources = [{ resourceType: 4, resourceName: '', configs }]
  const drain = cluster.clientOf(2).call('IncrementalAlterConfigs', 1, { resources, validateOnly: false })
  await watch(drain)
  expect((await drain).responses[0]!.errorCode).toBe(0)
  await watch(until(async () => (await changesVia(2).partitions()).every(({ leaderId }) => leaderId !== 1)))
  for (const id of [2, 3]) {
    const { broker } = cluster.running.get(id)!
    await broker.holdPorts()
    await watch(broker.stop())
    // The second broker stays away until it is fenced.
    if (id === 3) await watch(elapse(SESSION_MS + 1000))
    const listeners = `PLAINTEXT://127.0.0.1:${ports.get(id)}`
    await watch(cluster.start(id, id, { ...SETTINGS, listeners, 'peer.join': 'h1:9192' }))
    await watch(
      until(async () => (await changesVia(1).partitions()).every(({ isrNodes }) => isrNodes.length === 3)),
    )
  }
})

test('C6: no leadership moves to a broker that replicates, but does not serve clients yet', async () => {
  await watch(changesVia(1).elect([1, 2, 3]))
  await watch(changesVia(1).reassign([3, 1, 2]))
  await cluster.running.get(3)!.broker.holdPorts()
  await watch(cluster.running.get(3)!.broker.stop())
  const gate = deferred<void>()
  const { registerAddresses } = ClusterMember.prototype
  const spy = vi.spyOn(ClusterMember.prototype, 'registerAddresses')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: ClusterMember, addresses) {
    await gate.promise
    await registerAddresses.call(this, addresses)
  })
  const started = cluster.start(3, 3, { ...SETTINGS, 'peer.join': 'h1:9192' })
  await watch(until(async () => spy.mock.calls.length > 0).then(() => elapse(1000)))
  const request = { timeoutMs: 1000, electionType: 0, topicPartitions: [{ topic: 't', partitions: [0, 1] }] }
  await watch(cluster.clientOf(2).call('ElectLeaders', 2, request))
  gate.resolve()
  await watch(started.then(() => changesVia(1).elect([3, 1, 2])))
})

test('a broker that has lost its majority reports no leader, even without a controller', async () => {
  await watch(changesVia(1).elect([1, 2, 3]))
  await cluster.stop(2, 3)
  await cluster.pass(LEADERLESS_MS_MAX + 2000)
  const client = await cluster.running.get(1)!.broker.connect()
  const offline = { errorCode: ERROR_CODES.LEADER_NOT_AVAILABLE, leaderId: -1 }
  expect(await cluster.done(new PlannedChanges(client, 't', until).partitions())).toMatchObject([
    offline,
    offline,
  ])
})
