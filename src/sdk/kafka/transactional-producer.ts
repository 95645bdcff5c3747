import {
  defaultAddOffsetsToTxnRequest,
  defaultAddPartitionsToTxnRequest,
  defaultEndTxnRequest,
  defaultInitProducerIdRequest,
  defaultTxnOffsetCommitRequest,
  defaultTxnOffsetCommitRequestTopic,
  defaultTxnOffsetCommitRequestTopicPartition,
} from '../../protocol/generated/transactions.ts'
import { throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import type { CommittedOffset } from './committed-offsets.ts'
import { Producer } from './producer.ts'
import type { ProducerIdentity } from './producer-batch.ts'
import type { OutgoingRecord, ProduceReceipt } from './record.ts'
import { groupByTopic, partitionKey, type TopicPartition } from './topic-partition.ts'

/**
 * The last API versions in which the producer adds partitions and offsets to a transaction explicitly (before
 * KIP-890). All brokers support them.
 */
const VERSION_MAX = { AddPartitionsToTxn: 3, AddOffsetsToTxn: 3, TxnOffsetCommit: 4, EndTxn: 4 } as const

/**
 * A producer that commits records and consumer offsets atomically. Calls to `commit` and `abort` must not
 * overlap with each other or with `send`. After an error, call only `abort` or `close`.
 */
export class TransactionalProducer {
  readonly #cluster: Cluster
  readonly #transactionalId: string
  readonly #identity: ProducerIdentity
  readonly #producer: Producer
  /** The partitions in the open transaction, by `partitionKey`. Empty if no transaction is open. */
  readonly #partitions = new Set<string>()

  private constructor(
    cluster: Cluster,
    transactionalId: string,
    identity: ProducerIdentity,
    timeoutMs: number,
  ) {
    this.#cluster = cluster
    this.#transactionalId = transactionalId
    this.#identity = identity
    this.#producer = new Producer(cluster, {
      idempotent: true,
      deliveryTimeoutMs: timeoutMs,
      transactions: {
        transactionalId,
        identity,
        addPartitions: (partitions) => this.#addPartitions(partitions),
      },
    })
  }

  /**
   * Initializes the transactional ID, which fences its previous producer and aborts that producer's open
   * transaction. The coordinator aborts any transaction that stays open longer than `timeoutMs`.
   */
  static async open(
    cluster: Cluster,
    transactionalId: string,
    timeoutMs: number,
  ): Promise<TransactionalProducer> {
    const identity = await cluster.withRetries({ transactionalId }, async () => {
      const coordinator = await cluster.transactionCoordinator(transactionalId)
      const request = { ...defaultInitProducerIdRequest(), transactionalId, transactionTimeoutMs: timeoutMs }
      const response = await cluster.sendToNode(coordinator, 'InitProducerId', request)
      throwOnError(response.errorCode, `initialize transactional id ${transactionalId}`)
      return { producerId: response.producerId, producerEpoch: response.producerEpoch }
    })
    return new TransactionalProducer(cluster, transactionalId, identity, timeoutMs)
  }

  /** Sends a record in the open transaction, and starts a transaction if none is open. */
  send(topic: string, record: OutgoingRecord): Promise<ProduceReceipt> {
    return this.#producer.send(topic, record)
  }

  /**
   * Commits the transaction together with `offsets` for a group that has no members.
   * @throws ClientError on failure, in which case the transaction may still have been committed
   */
  async commit(groupId: string, offsets: readonly CommittedOffset[]): Promise<void> {
    await this.#producer.flush()
    await this.#sendToCoordinator('AddOffsetsToTxn', { ...defaultAddOffsetsToTxnRequest(), groupId })
    await this.#sendOffsets(groupId, offsets)
    await this.#endTransaction(true)
  }

  /** Aborts the open transaction, if any. */
  async abort(): Promise<void> {
    await this.#producer.flush()
    if (this.#partitions.size > 0) await this.#endTransaction(false)
  }

  /**
   * Closes the producer. An open transaction remains until it times out or another producer initializes the
   * same ID.
   */
  close(): Promise<void> {
    return this.#producer.close()
  }

  async #addPartitions(partitions: readonly TopicPartition[]): Promise<void> {
    const added = partitions.filter(
      ({ topic, partition }) => !this.#partitions.has(partitionKey(topic, partition)),
    )
    if (added.length === 0) return
    const transactionalId = this.#transactionalId
    const topics = [...groupByTopic(added)].map(([name, list]) => ({
      name,
      partitions: list.map(({ partition }) => partition),
    }))
    await this.#cluster.withRetries({ transactionalId }, async () => {
      const response = await this.#cluster.sendToNode(
        await this.#cluster.transactionCoordinator(transactionalId),
        'AddPartitionsToTxn',
        {
          ...defaultAddPartitionsToTxnRequest(),
          v3AndBelowTransactionalId: transactionalId,
          v3AndBelowProducerId: this.#identity.producerId,
          v3AndBelowProducerEpoch: this.#identity.producerEpoch,
          v3AndBelowTopics: topics,
        },
        { versionMax: VERSION_MAX.AddPartitionsToTxn },
      )
      for (const { name, resultsByPartition } of response.resultsByTopicV3AndBelow)
        for (const { partitionIndex, partitionErrorCode } of resultsByPartition)
          throwOnError(partitionErrorCode, `write to ${name} [${partitionIndex}] in a transaction`)
    })
    for (const { topic, partition } of added) this.#partitions.add(partitionKey(topic, partition))
  }

  async #sendOffsets(groupId: string, offsets: readonly CommittedOffset[]): Promise<void> {
    const request = {
      ...defaultTxnOffsetCommitRequest(),
      ...this.#identity,
      transactionalId: this.#transactionalId,
      groupId,
      topics: [...groupByTopic(offsets)].map(([name, list]) => ({
        ...defaultTxnOffsetCommitRequestTopic(),
        name,
        partitions: list.map(({ partition, offset, metadata }) => ({
          ...defaultTxnOffsetCommitRequestTopicPartition(),
          partitionIndex: partition,
          committedOffset: offset,
          committedMetadata: metadata,
        })),
      })),
    }
    await this.#cluster.withRetries({ groupId }, async () => {
      const coordinator = await this.#cluster.coordinator(groupId)
      const response = await this.#cluster.sendToNode(coordinator, 'TxnOffsetCommit', request, {
        versionMax: VERSION_MAX.TxnOffsetCommit,
      })
      for (const { name, partitions } of response.topics)
        for (const { partitionIndex, errorCode } of partitions)
          throwOnError(errorCode, `commit the offset of group ${groupId} in ${name} [${partitionIndex}]`)
    })
  }

  async #endTransaction(committed: boolean): Promise<void> {
    await this.#sendToCoordinator('EndTxn', { ...defaultEndTxnRequest(), committed })
    this.#partitions.clear()
  }

  /** Sends a request to the transaction coordinator, with retries. */
  #sendToCoordinator(
    ...[api, body]:
      | [api: 'AddOffsetsToTxn', body: ReturnType<typeof defaultAddOffsetsToTxnRequest>]
      | [api: 'EndTxn', body: ReturnType<typeof defaultEndTxnRequest>]
  ): Promise<void> {
    const transactionalId = this.#transactionalId
    const request = { ...body, ...this.#identity, transactionalId }
    return this.#cluster.withRetries({ transactionalId }, async () => {
      const coordinator = await this.#cluster.transactionCoordinator(transactionalId)
      const response = await this.#cluster.sendToNode(coordinator, api, request, {
        versionMax: VERSION_MAX[api],
      })
      throwOnError(response.errorCode, `${api === 'EndTxn' ? 'end' : 'continue'} a transaction`)
    })
  }
}
