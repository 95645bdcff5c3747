import { afterEach, beforeEach, expect, test } from 'vitest'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'

const SESSION_MS = 2000

let cluster: MemoryCluster
let first: Member
let second: Member
let third: Member

beforeEach(async () => {
  cluster = await MemoryCluster.start(
    { 'broker.session.timeout.ms': String(SESSION_MS), 'metadata.voters.max': '3' },
    5,
  )
  ;[first, second, third] = cluster.members as [Member, Member, Member]
  while ((await currentVoters()).length < 3) await cluster.pass(100)
})
afterEach(() => cluster.stop())

async function currentVoters({ client } = first): Promise<number[]> {
  const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
  const response = await cluster.done(client.call('DescribeQuorum', 2, { topics }))
  return response.topics[0]!.partitions[0]!.currentVoters.map(({ replicaId }) => replicaId).sort()
}

test('two of three metadata voters that stop together are replaced and can be unregistered', async () => {
  expect(await currentVoters()).toEqual([1, 2, 3])
  await cluster.done(Promise.all([second.broker.stop(), third.broker.stop()]))
  expect(await currentVoters()).toEqual([1, 4, 5])
  await cluster.pass(2 * SESSION_MS)
  for (const brokerId of [2, 3]) {
    const response = await cluster.done(first.client.call('UnregisterBroker', 0, { brokerId }))
    expect(response).toMatchObject({ errorCode: 0, errorMessage: null })
  }
  const created = createTopics(first.client, ['t'], {}, { replicationFactor: 3 })
  expect(await cluster.done(created)).toBe(0)
})

test('a second voter that stops hands over its vote before it exits', async () => {
  await cluster.done(third.broker.stop())
  expect(await currentVoters()).toEqual([1, 2, 3])
  await cluster.done(second.broker.stop())
  expect(await currentVoters()).toEqual([1, 4, 5])
})

test('the quorum survives if the controller is one of two voters that stop together', async () => {
  await cluster.done(Promise.all([first.broker.stop(), second.broker.stop()]))
  const client = await cluster.members[4]!.broker.connect()
  const voters = await currentVoters({ ...third, client })
  expect(voters.filter((id) => id > 2).length).toBeGreaterThan(1)
  const created = createTopics(client, ['t'], {}, { replicationFactor: 1 })
  expect(await cluster.done(created)).toBe(0)
})
