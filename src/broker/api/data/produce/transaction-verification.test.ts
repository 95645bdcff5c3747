import { describe, expect, it } from 'vitest'
import { openDirectory, TOPIC_ID } from '../../../../../test/support/fixtures/storage.ts'
import { until } from '../../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../../base/environment.ts'
import { silentLogger } from '../../../../base/logger.ts'
import { ZERO_UUID } from '../../../../base/uuid.ts'
import { type ErrorName, errorName } from '../../../../protocol/error-codes.ts'
import { encodeBatch } from '../../../../protocol/records.ts'
import { MemoryFileSystem } from '../../../../storage/files/memory-file-system.ts'
import type {
  TransactionAdmissionRequest,
  TransactionAdmissionResult,
} from '../../../coordinator/transactions/transaction-verifier.ts'
import type { RequestContext } from '../../../net/handler.ts'
import { BrokerOptions } from '../../../options/broker-options.ts'
import { topicConfigOf } from '../../../options/topic-config.ts'
import { BatchWorkerPool } from '../../../partition/batch-worker-pool.ts'
import { STANDALONE_NETWORK } from '../../../partition/consensus.ts'
import { PartitionRegistry } from '../../../partition/partition-registry.ts'
import { produceHandler } from './produce.ts'

const PRODUCER = { producerId: 7, producerEpoch: 1 }
const VERIFIED: TransactionAdmissionResult = { error: 'NONE', missing: [] }

/** Opens partition `t-0` with a stub coordinator whose responses the test controls. */
async function start() {
  const environment = new ManualEnvironment()
  const registry = new PartitionRegistry({
    nodeId: 1,
    environment,
    logger: silentLogger,
    network: STANDALONE_NETWORK,
  })
  const directory = await openDirectory(new MemoryFileSystem(), {
    environment,
    hooksOf: (topic, index) => registry.hooksOf(topic, index),
  })
  registry.attach(directory)
  const config = topicConfigOf(new Map(), BrokerOptions.from({ 'log.dirs': '/data' }))
  await registry.open([
    {
      name: 't',
      id: TOPIC_ID,
      replicas: [{ index: 0, self: '1', voters: ['1'], isPreferred: true }],
      internal: false,
      config,
    },
  ])
  const verifications: {
    write: TransactionAdmissionRequest
    respond: (admitted: TransactionAdmissionResult) => void
  }[] = []
  const verifier = {
    admit: (write: TransactionAdmissionRequest) =>
      new Promise<TransactionAdmissionResult>((respond) => verifications.push({ write, respond })),
  }
  const handler = produceHandler(registry, verifier, new BatchWorkerPool(), new ManualEnvironment())
  const produce = async (sequence: number, options: { epoch?: number; version?: number } = {}) => {
    const { epoch = PRODUCER.producerEpoch, version = 11 } = options
    const records = encodeBatch({
      records: [{ timestamp: environment.wallMs(), key: null, value: Buffer.from('v') }],
      producerId: PRODUCER.producerId,
      producerEpoch: epoch,
      baseSequence: sequence,
      isTransactional: true,
    })
    const topicData = [{ name: 't', topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }]
    const request = { transactionalId: 'id', acks: 1, timeoutMs: 1000, topicData }
    const response = await handler(request, { apiVersion: version } as RequestContext)
    if (typeof response === 'symbol') throw new Error('no response')
    const { errorCode, baseOffset } = response.responses[0]!.partitionResponses[0]!
    return [errorName(errorCode), baseOffset]
  }
  /** Writes as a different, non-transactional producer. */
  const produceOther = () => {
    const records = encodeBatch({
      records: [{ timestamp: environment.wallMs(), key: null, value: Buffer.from('other') }],
    })
    const topicData = [{ name: 't', topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }]
    const request = { transactionalId: null, acks: 1, timeoutMs: 1000, topicData }
    return handler(request, { apiVersion: 11 } as RequestContext)
  }
  const marker = { ...PRODUCER, coordinatorEpoch: 0, isCommit: true, transactionVersion: 0 }
  return { partition: registry.get('t', 0)!, verifications, produce, produceOther, marker }
}

describe('the first write of a transaction to a partition', () => {
  it('G11: waits for verification by the coordinator, unlike later writes', async () => {
    const { verifications, produce, partition } = await start()
    const first = produce(0)
    expect(verifications.map(({ write }) => write)).toEqual([
      {
        transactionalId: 'id',
        ...PRODUCER,
        partitions: [{ topic: 't', partitions: [0] }],
        topicIds: [partition.topicId],
        addsPartitions: false,
      },
    ])
    expect(partition.log.endOffset).toBe(0)
    verifications[0]!.respond(VERIFIED)
    expect(await first).toEqual(['NONE', 0])
    expect(await produce(1)).toEqual(['NONE', 1])
    expect([verifications.length, partition.admissions.count]).toEqual([1, 0])
  })

  it('G6: is appended before writes that arrive during verification', async () => {
    const { verifications, produce } = await start()
    const writes = [produce(0), produce(1), produce(2)]
    expect(verifications.length).toBe(1)
    verifications[0]!.respond(VERIFIED)
    expect(await Promise.all(writes)).toEqual([
      ['NONE', 0],
      ['NONE', 1],
      ['NONE', 2],
    ])
    expect(verifications.length).toBe(1)
  })

  it('does not block other producers during verification', async () => {
    const { verifications, produce, produceOther, partition } = await start()
    const first = produce(0)
    await produceOther()
    expect(partition.log.endOffset).toBe(1)
    verifications[0]!.respond(VERIFIED)
    expect(await first).toEqual(['NONE', 1])
  })

  it('G12: is rejected if a marker ends the transaction during verification', async () => {
    const { verifications, produce, partition, marker } = await start()
    const late = produce(0)
    partition.appendMarker(marker)
    verifications[0]!.respond(VERIFIED)
    expect(await late).toEqual(['INVALID_TXN_STATE', -1])
    expect(partition.producers.firstUnstableOffset(Number.POSITIVE_INFINITY)).toBe(null)
    const next = produce(0)
    verifications[1]!.respond(VERIFIED)
    expect(await next).toEqual(['NONE', 1])
  })

  it('G12: in version 2, survives the marker of the previous transaction but not its own', async () => {
    const { verifications, produce, partition, marker } = await start()
    const endMarker = (producerEpoch: number) => ({ ...marker, producerEpoch, transactionVersion: 2 })
    const next = produce(0, { epoch: 2, version: 12 })
    partition.appendMarker(endMarker(2))
    verifications[0]!.respond(VERIFIED)
    expect(await next).toEqual(['NONE', 1])
    partition.appendMarker(endMarker(3))
    const late = produce(0, { epoch: 3, version: 12 })
    partition.appendMarker(endMarker(4))
    verifications[1]!.respond(VERIFIED)
    expect((await late)[0]).not.toBe('NONE')
  })

  it('is rejected with a retriable error if the leader changed while the coordinator verified it', async () => {
    const { verifications, produce, partition } = await start()
    const late = produce(0)
    partition.replica.consensus.stepDown()
    partition.replica.consensus.campaign()
    await until(() => partition.replica.isReadyLeader)
    expect(partition.admissions.count).toBe(0)
    verifications[0]!.respond(VERIFIED)
    expect(await late).toEqual(['NOT_LEADER_OR_FOLLOWER', -1])
    const retried = produce(0)
    verifications[1]!.respond(VERIFIED)
    expect(await retried).toEqual(['NONE', 0])
  })

  it('G11: is verified again in the next transaction', async () => {
    const { verifications, produce, partition, marker } = await start()
    const first = produce(0)
    verifications[0]!.respond(VERIFIED)
    await first
    partition.appendMarker(marker)
    const second = produce(1)
    expect(verifications.length).toBe(2)
    verifications[1]!.respond({ error: 'NONE', missing: [{ topic: 't', partitions: [0] }] })
    expect(await second).toEqual(['TRANSACTION_ABORTABLE', -1])
  })

  it('neither blocks the producer nor leaks state after an internal error', async () => {
    const { verifications, produce, partition } = await start()
    const first = produce(0)
    const second = produce(0)
    verifications[0]!.respond(null as never)
    await expect(first).rejects.toThrow(TypeError)
    await until(() => verifications.length === 2)
    verifications[1]!.respond(VERIFIED)
    expect(await second).toEqual(['NONE', 0])
    expect(partition.admissions.count).toBe(0)
  })

  it('G8: adds the partition to the transaction in transaction version 2', async () => {
    const { verifications, produce } = await start()
    void produce(0, { version: 12 })
    expect(verifications[0]!.write.addsPartitions).toBe(true)
  })

  it.each<readonly [ErrorName, number, ErrorName]>([
    ['PRODUCER_FENCED', 11, 'INVALID_PRODUCER_EPOCH'],
    ['INVALID_PRODUCER_ID_MAPPING', 11, 'INVALID_PRODUCER_ID_MAPPING'],
    ['NOT_COORDINATOR', 11, 'NOT_ENOUGH_REPLICAS'],
    ['COORDINATOR_LOAD_IN_PROGRESS', 12, 'NOT_ENOUGH_REPLICAS'],
    ['CONCURRENT_TRANSACTIONS', 11, 'NOT_ENOUGH_REPLICAS'],
    ['CONCURRENT_TRANSACTIONS', 12, 'CONCURRENT_TRANSACTIONS'],
  ])('G11: maps coordinator error %s at Produce version %i to %s', async (error, version, expected) => {
    const { verifications, produce } = await start()
    const pending = produce(0, { version })
    verifications[0]!.respond({ error, missing: [] })
    expect(await pending).toEqual([expected, -1])
  })
})
