import { initTransactionalId } from '../admin/transaction-admin.ts'
import { throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { RequestFields } from '../connection/connection.ts'
import { type CommittedOffset, checkCommitResponse, toCommitTopics } from '../consume/committed-offsets.ts'
import type { OutgoingRecord, ProduceReceipt } from '../record.ts'
import { indexesByTopic, partitionKey, type TopicPartition } from '../topic-partition.ts'
import { Producer } from './producer.ts'
import type { ProducerIdentity } from './producer-batch.ts'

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
  /** The partitions in the open transaction, by `partitionKey`. */
  readonly #partitions = new Set<string>()
  #hasOffsets = false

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
    const identity = await initTransactionalId(
      cluster,
      transactionalId,
      timeoutMs,
      'initialize transactional id',
    )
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
    await this.#sendToCoordinator('AddOffsetsToTxn', { groupId })
    this.#hasOffsets = true
    await this.#sendOffsets(groupId, offsets)
    await this.#endTransaction(true)
  }

  /** Aborts the open transaction, if any. */
  async abort(): Promise<void> {
    await this.#producer.flush()
    if (this.#partitions.size > 0 || this.#hasOffsets) await this.#endTransaction(false)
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
    const topics = indexesByTopic(added).map(({ topic, partitions }) => ({ name: topic, partitions }))
    await this.#cluster.withRetries({ transactionalId }, async () => {
      const response = await this.#cluster.sendToCoordinator(
        { transactionalId },
        'AddPartitionsToTxn',
        {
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
      ...this.#identity,
      transactionalId: this.#transactionalId,
      groupId,
      topics: toCommitTopics(offsets),
    }
    const options = { versionMax: VERSION_MAX.TxnOffsetCommit }
    await this.#cluster.withRetries({ groupId }, async () => {
      const response = await this.#cluster.sendToCoordinator({ groupId }, 'TxnOffsetCommit', request, options)
      checkCommitResponse(groupId, response)
    })
  }

  async #endTransaction(committed: boolean): Promise<void> {
    await this.#sendToCoordinator('EndTxn', { committed })
    this.#partitions.clear()
    this.#hasOffsets = false
  }

  /** Sends a request to the transaction coordinator, with retries. */
  #sendToCoordinator(api: 'AddOffsetsToTxn' | 'EndTxn', body: RequestFields<typeof api>): Promise<void> {
    const transactionalId = this.#transactionalId
    const request = { ...body, ...this.#identity, transactionalId }
    return this.#cluster.withRetries({ transactionalId }, async () => {
      const response = await this.#cluster.sendToCoordinator({ transactionalId }, api, request, {
        versionMax: VERSION_MAX[api],
      })
      throwOnError(response.errorCode, `${api === 'EndTxn' ? 'end' : 'continue'} a transaction`)
    })
  }
}
