import { expect, it, onTestFinished, vi } from 'vitest'
import { sumBy } from '../../../src/base/collections.ts'
import { ReplicationTransport } from '../../../src/broker/cluster/replication-transport.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { entriesByteLength } from '../../../src/raft/log-matching.ts'
import { ClusterSimulation } from './cluster-simulation.ts'
import { OpenReplicas } from './replica-inspector.ts'
import { scenarioOf } from './scenario.ts'

const PARTITION_COUNT = 48
/** One leader's partitions together get three times what the send queue to a follower holds. */
const BATCH_COUNT = 3
const VALUE = Buffer.alloc(512 * 1024)

it.each([
  { name: 'keeps its connections', pauseMs: 3_000, copiesMax: 1 },
  { name: 'loses its connections', pauseMs: 8_000, copiesMax: 2 },
])('a paused follower that $name catches up without repeated reads', async ({ pauseMs, copiesMax }) => {
  const simulation = new ClusterSimulation(scenarioOf(1, { brokers: 3, hosts: null, workloads: [] }))
  const replicas = new OpenReplicas(simulation.hosts)
  onTestFinished(() => replicas.close())
  await simulation.start()
  await simulation.untilHealthy()
  await simulation.within(
    60_000,
    'a topic',
    simulation.ensureTopic(simulation.admin, 'load', {}, PARTITION_COUNT),
  )
  await simulation.untilHealthy()
  const [leader, , follower] = simulation.hosts
  const partitions = replicas
    .all()
    .filter(({ host, partition }) => host === leader!.name && partition.topic === 'load')
    .map(({ partition }) => partition)
    .filter(({ replica }) => replica.isReadyLeader)
  expect(partitions).toHaveLength(PARTITION_COUNT / 3)

  const send = vi.spyOn(ReplicationTransport.prototype, 'send')
  onTestFinished(() => send.mockRestore())
  follower!.process.pausedUntilMs = simulation.clock.nowMs + pauseMs
  const records = [{ timestamp: leader!.process.wallMs(), key: null, value: VALUE }]
  for (let count = 0; count < BATCH_COUNT; count++) {
    for (const partition of partitions) partition.append(encodeBatch({ records }), 'written')
    await simulation.advance(200)
  }
  // The third broker is not held back.
  for (const { replica } of partitions) expect(replica.highWatermark).toBe(BATCH_COUNT)
  await simulation.advance(pauseMs + 2_000)

  for (const { index } of partitions)
    for (const { partition } of replicas.of('load', index)) expect(partition.log.endOffset).toBe(BATCH_COUNT)
  const offeredBytes = sumBy(send.mock.calls, ([{ topicId }, message]) =>
    message.type === 'append' &&
    topicId === partitions[0]!.topicId &&
    message.to.startsWith(`${follower!.nodeId}`)
      ? entriesByteLength(message.entries)
      : 0,
  )
  const backlogBytes = sumBy(partitions, ({ log }) => log.sizeBytes)
  expect(offeredBytes / backlogBytes).toBeLessThanOrEqual(copiesMax)
})
