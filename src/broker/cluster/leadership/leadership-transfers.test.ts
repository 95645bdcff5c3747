import { describe, expect, it } from 'vitest'
import { replicaOn } from '../../../../test/support/fixtures/metadata-state-machine-fixture.ts'
import { ReplicaGroup } from '../../../../test/support/fixtures/replica-group.ts'
import { TOPIC_ID } from '../../../../test/support/fixtures/storage.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { PeerSchema } from '../../../base/peer-schemas.ts'
import type { PeerRequestHandler, PeerRoute } from '../../peers/peer-requests.ts'
import { startLeaderBalancer } from './leader-balancer.ts'
import { LeadershipTransfers } from './leadership-transfers.ts'

/**
 * Sets up partition t-0 on brokers 1 to 3. Broker 1 is the leader and cannot reach the `disconnected`
 * brokers.
 */
async function createFixture(...disconnected: number[]) {
  const [group, first, second] = await ReplicaGroup.withLeader([replicaOn(1), replicaOn(2), replicaOn(3)])
  const environment = new ManualEnvironment()
  const handlers = new Map<string, PeerRoute>()
  const peers = {
    serve: <Body>(name: string, shape: PeerSchema<Body>, handler: PeerRequestHandler<Body>) =>
      void handlers.set(name, { schema: shape, handler: handler } as PeerRoute),
    request: async () => [],
  }
  const canLead = (node: number) => !disconnected.includes(node)
  const getById = () => first.partition!
  const transfers = new LeadershipTransfers(peers, { nodeId: 1, getById }, environment, canLead)
  const pass = (successor: string) =>
    transfers.transferLocal([{ topicId: TOPIC_ID, index: 0, successor }], 5000)
  return { group, leader: first, successor: second, environment, transfers, pass, handlers }
}

/** Delivers messages and advances the clock so that `outcome` settles. */
async function whenSettled<Outcome>(
  group: ReplicaGroup,
  environment: ManualEnvironment,
  outcome: Promise<Outcome>,
) {
  await group.settle()
  environment.advance(10)
  await group.settle()
  return outcome
}

describe('leadership transfer', () => {
  it('moves leadership to an in-sync replica', async () => {
    const { group, successor, environment, pass } = await createFixture()
    expect(await whenSettled(group, environment, pass(replicaOn(2)))).toEqual(['transferred'])
    expect(successor.partition!.replica.isReadyLeader).toBe(true)
    expect(await pass(replicaOn(3))).toEqual(['retry'])
  })

  it('rejects a successor that is disconnected, is not a replica or is missing committed records', async () => {
    const { group, leader, pass } = await createFixture(3)
    expect(await pass(replicaOn(3))).toEqual(['ineligible'])
    expect(await pass(replicaOn(4))).toEqual(['ineligible'])
    group.produce(leader, 'a record')
    await group.pass()
    for (const message of group.messages.splice(0)) if (message.to !== replicaOn(2)) group.deliver(message)
    await group.settle()
    expect(leader.partition!.replica.highWatermark).toBe(1)
    expect(await pass(replicaOn(2))).toEqual(['ineligible'])
    expect(leader.partition!.replica.isReadyLeader).toBe(true)
  })

  it('keeps the current leader if the successor does not catch up', async () => {
    const { group, leader, environment, pass } = await createFixture()
    group.produce(leader, 'a record')
    const pendingTransfer = pass(replicaOn(2))
    expect(() => group.produce(leader, 'another')).toThrow('NOT_LEADER_OR_FOLLOWER')
    for (let turn = 0; turn < 250; turn++) {
      environment.advance(5)
      await promisesSettled()
    }
    expect(await pendingTransfer).toEqual(['retry'])
    expect(group.produce(leader, 'another')).toBe(1)
  })

  it('validates and executes a transfer request from another broker', async () => {
    const { group, environment, handlers } = await createFixture()
    const { schema, handler } = handlers.get('transfer-leaderships')!
    const transfer = { topicId: TOPIC_ID, index: 0, successor: replicaOn(2) }
    const malformed = [null, {}, { transfers: [null], timeoutMs: 1 }, { transfers: [transfer] }]
    for (const body of malformed) expect(schema(body)).toBe(false)
    const request = { transfers: [transfer], timeoutMs: 1000 }
    expect(schema(request)).toBe(true)
    const response = handler(request, 2, { onClose: () => () => {} })
    expect(await whenSettled(group, environment, response)).toEqual(['transferred'])
  })

  it('returns leadership to the preferred replica once its broker is unfenced and out of maintenance', async () => {
    const { group, leader, successor, environment, transfers } = await createFixture()
    const broker = { isFenced: true }
    const topic = { partitions: [{ replicaIds: [replicaOn(2), replicaOn(1), replicaOn(3)] }] }
    const brokers = new Map([1, 2, 3].map((id) => [id, broker]))
    let configs = new Map([['maintenance.brokers', '2']])
    const image = { brokers, topicsById: new Map([[TOPIC_ID, topic]]), brokerConfigs: () => configs }
    const balancer = startLeaderBalancer({
      partitions: () => [leader.partition!],
      transfers,
      metadata: { image: image as never, subscribe: () => () => {} },
      environment,
      logger: silentLogger,
      intervalMs: 1000,
      filterHealthyBrokers: async (nodes) => nodes,
    })
    const runBalancer = async () => {
      environment.advance(1000)
      await group.settle()
      environment.advance(10)
      await group.settle()
      return successor.partition!.replica.isReadyLeader
    }
    expect(await runBalancer()).toBe(false)
    broker.isFenced = false
    expect(await runBalancer()).toBe(false)
    configs = new Map()
    expect(await runBalancer()).toBe(true)
    balancer.close()
    expect(environment.pendingTimers).toBe(0)
  })
})
