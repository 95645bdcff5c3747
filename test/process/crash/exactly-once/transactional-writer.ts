import { ZERO_UUID } from '../../../../src/base/uuid.ts'
import { throwOnError } from '../../../../src/kafka-client/client-error.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import {
  defaultProduceRequest,
  defaultProduceRequestTopicData,
} from '../../../../src/protocol/generated/produce-fetch.ts'
import {
  defaultEndTxnRequest,
  defaultInitProducerIdRequest,
  defaultTxnOffsetCommitRequest,
  defaultTxnOffsetCommitRequestTopic,
  defaultTxnOffsetCommitRequestTopicPartition,
} from '../../../../src/protocol/generated/transactions.ts'
import { encodeBatch, type RecordInput } from '../../../../src/protocol/records.ts'

/** The last Produce version with topic names, and the first with transaction version 2. */
const PRODUCE_VERSION = 12

interface TransactionalRecord extends Pick<RecordInput, 'timestamp' | 'headers'> {
  readonly key?: string
  /** null is a tombstone. */
  readonly value: string | null
}

/**
 * A minimal producer for transaction version 2 (KIP-890): writes add partitions implicitly, and each EndTxn
 * bumps the epoch. Retries retriable errors. Calls must not overlap.
 */
export class TransactionalWriter {
  readonly #cluster: Cluster
  readonly #transactionalId: string
  #producer = { producerId: -1, producerEpoch: -1 }
  /** The next sequence number by topic and partition. Reset after each transaction. */
  readonly #sequences = new Map<string, number>()

  private constructor(cluster: Cluster, transactionalId: string) {
    this.#cluster = cluster
    this.#transactionalId = transactionalId
  }

  /** Takes over the transactional id. The previous producer's transaction has ended when this resolves. */
  static async open(
    cluster: Cluster,
    transactionalId: string,
    timeoutMs: number,
  ): Promise<TransactionalWriter> {
    const writer = new TransactionalWriter(cluster, transactionalId)
    const { producerId, producerEpoch } = await writer.#callCoordinator('start', async (coordinator) => {
      const request = { ...defaultInitProducerIdRequest(), transactionalId, transactionTimeoutMs: timeoutMs }
      return await cluster.sendToNode(coordinator, 'InitProducerId', request)
    })
    writer.#producer = { producerId, producerEpoch }
    return writer
  }

  /** Writes the records as one batch. */
  async write(topic: string, partition: number, written: readonly TransactionalRecord[]): Promise<void> {
    const cluster = this.#cluster
    const key = `${topic} ${partition}`
    const baseSequence = this.#sequences.get(key) ?? 0
    const records = encodeBatch({
      records: written.map(({ key = null, value, ...record }) => ({
        ...record,
        key: key === null ? null : Buffer.from(key),
        value: value === null ? null : Buffer.from(value),
      })),
      isTransactional: true,
      baseSequence,
      ...this.#producer,
    })
    const topicData = {
      ...defaultProduceRequestTopicData(),
      name: topic,
      topicId: ZERO_UUID,
      partitionData: [{ index: partition, records }],
    }
    const request = {
      ...defaultProduceRequest(),
      transactionalId: this.#transactionalId,
      acks: -1,
      timeoutMs: 30_000,
      topicData: [topicData],
    }
    await cluster.withRetries({ topics: [topic] }, async () => {
      const nodeId = await cluster.leader(topic, partition)
      const response = await cluster.sendToNode(nodeId, 'Produce', request, { versionMax: PRODUCE_VERSION })
      throwOnError(response.responses[0]!.partitionResponses[0]!.errorCode, `write to ${key}`)
    })
    this.#sequences.set(key, baseSequence + written.length)
  }

  /** Adds a group's offsets to the transaction, without being a group member. */
  async sendOffsets(groupId: string, topic: string, offsets: ReadonlyMap<number, number>): Promise<void> {
    const cluster = this.#cluster
    const partitions = [...offsets].map(([partitionIndex, committedOffset]) => ({
      ...defaultTxnOffsetCommitRequestTopicPartition(),
      partitionIndex,
      committedOffset,
    }))
    const request = {
      ...defaultTxnOffsetCommitRequest(),
      ...this.#producer,
      transactionalId: this.#transactionalId,
      groupId,
      topics: [{ ...defaultTxnOffsetCommitRequestTopic(), name: topic, partitions }],
    }
    await cluster.withRetries({ groupId }, async () => {
      const response = await cluster.sendToNode(
        await cluster.coordinator(groupId),
        'TxnOffsetCommit',
        request,
      )
      for (const { partitions: results } of response.topics)
        for (const { errorCode } of results) throwOnError(errorCode, 'send offsets')
    })
  }

  async end(committed: boolean): Promise<void> {
    const transactionalId = this.#transactionalId
    const request = { ...defaultEndTxnRequest(), ...this.#producer, transactionalId, committed }
    const { producerId, producerEpoch } = await this.#callCoordinator('end', async (coordinator) => {
      return await this.#cluster.sendToNode(coordinator, 'EndTxn', request)
    })
    this.#producer = { producerId, producerEpoch }
    this.#sequences.clear()
  }

  #callCoordinator<Result extends { readonly errorCode: number }>(
    verb: string,
    send: (coordinator: number) => Promise<Result>,
  ): Promise<Result> {
    const transactionalId = this.#transactionalId
    return this.#cluster.withRetries({ transactionalId }, async () => {
      const response = await send(await this.#cluster.transactionCoordinator(transactionalId))
      throwOnError(response.errorCode, `${verb} a transaction`)
      return response
    })
  }
}
