import { afterEach, beforeEach, expect, test } from 'vitest'
import { createTopics } from '../support/data-requests.ts'
import { type Member, MemoryCluster } from '../support/memory-cluster.ts'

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
  while ((await votersNow()).length < 3) await cluster.pass(100)
}, 30_000)
afterEach(() => cluster.stop())

async function votersNow({ client } = first): Promise<number[]> {
  const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
  const answer = await cluster.done(client.call('DescribeQuorum', 2, { topics }))
  return answer.topics[0]!.partitions[0]!.currentVoters.map(({ replicaId }) => replicaId).sort()
}

test('two of three voters on the metadata stop at once and are taken out, and the others go on', async () => {
  expect(await votersNow()).toEqual([1, 2, 3])
  await cluster.done(Promise.all([second.broker.stop(), third.broker.stop()]))
  expect(await votersNow()).toEqual([1, 4, 5])
  await cluster.pass(2 * SESSION_MS)
  for (const brokerId of [2, 3]) {
    const answer = await cluster.done(first.client.call('UnregisterBroker', 0, { brokerId }))
    expect(answer).toMatchObject({ errorCode: 0, errorMessage: null })
  }
  const made = createTopics(first.client, ['t'], {}, { replicationFactor: 3 })
  expect(await cluster.done(made)).toBe(0)
}, 30_000)

test('one that stops soon after another has its vote taken over before', async () => {
  await cluster.done(third.broker.stop())
  expect(await votersNow()).toEqual([1, 2, 3])
  await cluster.done(second.broker.stop())
  expect(await votersNow()).toEqual([1, 4, 5])
}, 30_000)

test('the leader of the metadata is one of two that stop', async () => {
  await cluster.done(Promise.all([first.broker.stop(), second.broker.stop()]))
  const client = await cluster.members[4]!.broker.connect()
  const voters = await votersNow({ ...third, client })
  expect(voters.filter((id) => id > 2).length).toBeGreaterThan(1)
  const made = createTopics(client, ['t'], {}, { replicationFactor: 1 })
  expect(await cluster.done(made)).toBe(0)
}, 30_000)
