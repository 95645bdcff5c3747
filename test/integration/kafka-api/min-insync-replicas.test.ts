import { expect, it, onTestFinished } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'

it('D12: min.insync.replicas above the replica count requires all replicas', async () => {
  const cluster = await MemoryCluster.start({ 'replica.lag.time.max.ms': '1000' })
  onTestFinished(() => cluster.stop())
  await cluster.createTopic('t', { 'min.insync.replicas': '5' })
  const { by: leader } = await cluster.produce('t', 'a')
  await cluster.done(cluster.members.find((member) => member !== leader)!.broker.stop())
  await cluster.pass(2500)
  const write = (acks: number) => cluster.done(produce(leader.client, 't', batchOf(['b']), { acks }))
  expect((await write(-1)).errorCode).toBe(ERROR_CODES.NOT_ENOUGH_REPLICAS)
  expect((await write(1)).baseOffset).toBe(1)
})
