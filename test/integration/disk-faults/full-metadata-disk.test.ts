import { afterEach, beforeEach, expect, test } from 'vitest'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'
import { createTopics, offsetAt } from '../../support/clients/kafka-request-helpers.ts'

let cluster: NetworkedCluster

beforeEach(async () => {
  cluster = new NetworkedCluster()
  await cluster.form('---', [1, 2, 3])
})
afterEach(() => cluster.stop(...cluster.running.keys()))

function fillDisk(id: number): void {
  cluster.disks.get(id)!.onOperation = ({ kind, path }) =>
    kind === 'write' && path.includes('__millrace_metadata') ? 'no-space' : null
}

test('a broker that cannot store the metadata log deletes topics, also after a restart', async () => {
  await cluster.createAndWrite(1, 'large', 1, 3)
  fillDisk(3)
  await cluster.createAndWrite(1, 'other', 1, 3)
  await cluster.stop(3)
  await cluster.done(cluster.start(3, 3))
  const request = { topics: [], topicNames: ['large'], timeoutMs: 30_000 }
  await cluster.done(cluster.clientOf(1).call('DeleteTopics', 5, request))
  await cluster.pass(2000)
  expect(await cluster.disks.get(3)!.stat('/data/large-0')).toBeNull()
})

test('retention continues while full disks keep the controller from committing', async () => {
  const client = cluster.clientOf(1)
  await cluster.stop(3)
  await cluster.done(cluster.start(3, 3, { 'log.retention.check.interval.ms': '200' }))
  const configs = { 'retention.ms': '3000', 'message.timestamp.type': 'LogAppendTime' }
  const topic = {
    name: 't',
    numPartitions: -1,
    replicationFactor: -1,
    assignments: [{ partitionIndex: 0, brokerIds: [3] }],
    configs: Object.entries(configs).map(([name, value]) => ({ name, value })),
  }
  await cluster.done(
    client.call('CreateTopics', 5, { topics: [topic], timeoutMs: 30_000, validateOnly: false }),
  )
  await cluster.write(1, 't')
  for (const id of [2, 3]) fillDisk(id)
  // This change stays uncommitted.
  void createTopics(client, ['pending']).catch(() => {})
  await cluster.pass(4000)
  expect((await cluster.done(offsetAt(cluster.clientOf(3), 't', -2))).offset).toBe(1)
})
