import { afterEach, beforeEach, expect, test } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import type { MetadataLoader } from '../../../src/broker/cluster/metadata-quorum/metadata-loader.ts'
import { errorName } from '../../../src/protocol/error-codes.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import { defaultCreateTopicsRequestTopic } from '../../../src/protocol/generated/topics.ts'
import { startWithFollower } from '../../support/brokers/lagging-metadata.ts'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'

const JOIN = { 'peer.join': 'h1:9192' }

let cluster: NetworkedCluster
let follower: MetadataLoader

// Topic `t` starts on brokers 1 and 3. Broker 3 sees no later metadata.
beforeEach(async () => {
  cluster = new NetworkedCluster()
  await cluster.form('--', [1])
  ;({ follower } = await startWithFollower(() => cluster.done(cluster.start(3, 3, JOIN))))
  const topic = {
    ...defaultCreateTopicsRequestTopic(),
    name: 't',
    numPartitions: -1,
    replicationFactor: -1,
    assignments: [{ partitionIndex: 0, brokerIds: [1, 3] }],
  }
  const request = { topics: [topic], timeoutMs: 30_000, validateOnly: false }
  await cluster.done(cluster.clientOf(1).call('CreateTopics', 5, request))
  await cluster.write(3, 't')
  await cluster.eventually(async () => (await cluster.voters(1)).length === 3)
  follower.pause()
})
afterEach(() => {
  follower.resume()
  return cluster.stop(...cluster.running.keys())
})

async function inSync(): Promise<number[]> {
  const request = { ...defaultMetadataRequest(), topics: [{ topicId: ZERO_UUID, name: 't' }] }
  const { topics } = await cluster.clientOf(1).call('Metadata', 9, request as never)
  return [...topics[0]!.partitions[0]!.isrNodes].sort()
}

async function reassign(replicas: number[]): Promise<void> {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, replicas }] }]
  const request = { timeoutMs: 30_000, allowReplicationFactorChange: true, topics }
  await cluster.done(cluster.clientOf(1).call('AlterPartitionReassignments', 0, request))
  await cluster.eventually(async () => `${await inSync()}` === `${[...replicas].sort()}`)
}

test('a leader with stale metadata does not undo a reassignment', async () => {
  await reassign([3, 1, 2])
  const request = { electionType: 0, topicPartitions: [{ topic: 't', partitions: [0] }], timeoutMs: 5000 }
  await cluster.done(cluster.clientOf(1).call('ElectLeaders', 2, request))
  await cluster.pass(2000)
  expect(await cluster.write(1, 't')).toBe(3)
  await cluster.stop(2)
  await cluster.done(cluster.start(2, 2))
  // Broker 3 can commit without broker 1 only if broker 2 is still a voter.
  for (const host of ['h2', 'h3']) cluster.network.block('h1', host)
  const { errorCode } = await cluster.done(produce(cluster.clientOf(3), 't', batchOf(['v'])))
  expect(errorName(errorCode)).toBe('NONE')
})

test('a replica with stale metadata does not treat a replica on a new disk as lost and lead alone', async () => {
  await cluster.stop(2)
  cluster.disks.delete(2)
  await cluster.approveReplacement(2, 1)
  await cluster.done(cluster.start(2, 2, JOIN))
  await reassign([2, 3])
  await cluster.stop(2)
  await cluster.pass(6000)
  const { errorCode } = await cluster.done(produce(cluster.clientOf(3), 't', batchOf(['v'])))
  expect(errorName(errorCode)).toBe('NOT_LEADER_OR_FOLLOWER')
})
