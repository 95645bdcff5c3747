import { expect, it, onTestFinished, vi } from 'vitest'
import { AssertionError } from '../../../src/base/assert.ts'
import { MirrorPartition } from '../../../src/broker/mirror/fetch/mirror-partition.ts'
import { createTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { openNegotiated } from '../../../src/kafka-client/connection/version-negotiation.ts'
import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { eventually, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'

/** The fields of the source's responses that the test changes. */
interface Topic {
  partitions: { partitionIndex: number; errorCode: number; leaderId: number }[]
}
interface Response {
  brokers: { nodeId: number }[]
  topics?: Topic[]
  responses?: Topic[]
}

it("follows a partition whose leader moves while another partition's log is slow to read", async () => {
  let isArmed = false
  let oldLeader: object | null = null
  let hasOldLeaderFetched = false
  // The source has a second name, node 99, which takes over partition 1 at the first ListOffsets.
  const openSourceConnection: typeof openNegotiated = async (...args) => {
    const connection = await openNegotiated(...args)
    const send = connection.request.bind(connection)
    connection.request = async (api, request, ...rest) => {
      const result = await send(api, request, ...rest)
      const { brokers, topics, responses } = result as unknown as Response
      const moved = (topics ?? responses)?.[0]?.partitions?.find(({ partitionIndex }) => partitionIndex === 1)
      if (api === 'ListOffsets' && isArmed) oldLeader ??= connection
      if (api === 'Metadata') brokers.push({ ...brokers[0]!, nodeId: 99 })
      if (api === 'Fetch' && connection === oldLeader) hasOldLeaderFetched = true
      if (moved === undefined || oldLeader === null) return result
      if (api === 'Metadata') moved.leaderId = 99
      else if (connection === oldLeader) moved.errorCode = ERROR_CODES.NOT_LEADER_OR_FOLLOWER
      return result
    }
    return connection
  }
  const [a, b] = await Promise.all([
    LinkedCluster.start(),
    LinkedCluster.start({ dependencies: { openSourceConnection } }),
  ])
  await createTopic(a.kafka, { name: 'orders', partitions: 2 })
  await a.produce('orders')
  await b.mirror(a)
  await b.link('pause l')
  const producer = new Producer(a.kafka, { compression: 'gzip' })
  await producer.send('orders', { partition: 1, value: Buffer.alloc(500_000) })
  await producer.close()

  // A worker thread validates that batch for the new leader's loop, while the old leader's loop continues.
  const { registry, batchThreads } = b.api.brokers[0]!.broker.mirrors.dependencies
  const run = batchThreads.run.bind(batchThreads)
  const validation = vi.spyOn(batchThreads, 'run').mockImplementationOnce(async (...args) => {
    await eventually(async () => expect(hasOldLeaderFetched).toBe(true))
    return run(...args)
  })
  const { log } = registry.get('orders', 0)!
  const read = log.read.bind(log)
  vi.spyOn(log, 'read').mockImplementationOnce(async (...args) => {
    await eventually(async () => expect(validation).toHaveBeenCalled())
    return read(...args)
  })
  const errors: unknown[] = []
  const { fail } = MirrorPartition.prototype
  const spy = vi.spyOn(MirrorPartition.prototype, 'fail')
  spy.mockImplementation(function (this: MirrorPartition, error) {
    errors.push(error)
    if (!(error instanceof AssertionError)) fail.call(this, error)
  })
  onTestFinished(() => spy.mockRestore())
  isArmed = true
  await b.link('resume l')
  await eventually(async () => expect(registry.get('orders', 1)!.log.endOffset).toBe(1))
  // Only the old leader's first response is an error. Its loop must not fetch the partition afterwards.
  expect(errors.map(String)).toEqual([expect.stringMatching(/NOT_LEADER/)])
})
