import {
  defaultAddOffsetsToTxnRequest,
  defaultAddPartitionsToTxnRequest,
  defaultEndTxnRequest,
  defaultInitProducerIdRequest,
  defaultTxnOffsetCommitRequest,
  defaultTxnOffsetCommitRequestTopic,
  defaultTxnOffsetCommitRequestTopicPartition,
} from '../protocol/generated/transactions.ts'
import { throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import type { CommittedOffset } from './committed-offsets.ts'
import { groupByTopic, partitionKey, type TopicPartition } from './position.ts'
import { Producer } from './producer.ts'
import type { ProducerIdentity } from './producer-batch.ts'
import type { OutgoingRecord, Receipt } from './record.ts'

/** The last versions in which a producer says itself what is part of its transaction (before KIP-890): every broker has them. */
const VERSION_MAX = { AddPartitionsToTxn: 3, AddOffsetsToTxn: 3, TxnOffsetCommit: 4, EndTxn: 4 } as const

/**
 * A producer of transactions: readers of committed records get all records of one, or none, and so it is with the offsets in it. One call of
 * `commit` or `abort` at a time, while nothing is sent. After an error only `abort` and `close` make sense.
 */
export class TransactionalProducer {
  readonly #cluster: Cluster
  readonly #transactionalId: string
  readonly #identity: ProducerIdentity
  readonly #producer: Producer
  /** The partitions of the open transaction; none is open while it is empty. */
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
      transactions: { transactionalId, identity, join: (partitions) => this.#join(partitions) },
    })
  }

  /**
   * Takes over the transactional id: another producer that has it can do nothing more, and what it had open is given up when this resolves. The
   * coordinator gives up a transaction that is open for longer than `timeoutMs`.
   */
  static async open(
    cluster: Cluster,
    transactionalId: string,
    timeoutMs: number,
  ): Promise<TransactionalProducer> {
    const identity = await cluster.retrying({ transactionalId }, async () => {
      const coordinator = await cluster.transactionCoordinator(transactionalId)
      const request = { ...defaultInitProducerIdRequest(), transactionalId, transactionTimeoutMs: timeoutMs }
      const answer = await cluster.onNode(coordinator, 'InitProducerId', request)
      throwOnError(answer.errorCode, `initialize transactional id ${transactionalId}`)
      return { producerId: answer.producerId, producerEpoch: answer.producerEpoch }
    })
    return new TransactionalProducer(cluster, transactionalId, identity, timeoutMs)
  }

  /** As Producer.send, in the open transaction, or in a new one. */
  send(topic: string, record: OutgoingRecord): Promise<Receipt> {
    return this.#producer.send(topic, record)
  }

  /** Commits what was sent, and with it offsets of a group that has no members. Throws ClientError; it may be committed nevertheless. */
  async commit(groupId: string, offsets: readonly CommittedOffset[]): Promise<void> {
    await this.#producer.flush()
    await this.#ask('AddOffsetsToTxn', { ...defaultAddOffsetsToTxnRequest(), groupId })
    await this.#sendOffsets(groupId, offsets)
    await this.#end(true)
  }

  /** Gives up what was sent. */
  async abort(): Promise<void> {
    await this.#producer.flush()
    if (this.#partitions.size > 0) await this.#end(false)
  }

  /** Sends nothing more. An open transaction is left to its timeout, or to the next producer of the id. */
  close(): Promise<void> {
    return this.#producer.close()
  }

  async #join(partitions: readonly TopicPartition[]): Promise<void> {
    const added = partitions.filter(
      ({ topic, partition }) => !this.#partitions.has(partitionKey(topic, partition)),
    )
    if (added.length === 0) return
    const transactionalId = this.#transactionalId
    const topics = [...groupByTopic(added)].map(([name, list]) => ({
      name,
      partitions: list.map(({ partition }) => partition),
    }))
    await this.#cluster.retrying({ transactionalId }, async () => {
      const answer = await this.#cluster.onNode(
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
      for (const { name, resultsByPartition } of answer.resultsByTopicV3AndBelow)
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
    await this.#cluster.retrying({ groupId }, async () => {
      const coordinator = await this.#cluster.coordinator(groupId)
      const answer = await this.#cluster.onNode(coordinator, 'TxnOffsetCommit', request, {
        versionMax: VERSION_MAX.TxnOffsetCommit,
      })
      for (const { name, partitions } of answer.topics)
        for (const { partitionIndex, errorCode } of partitions)
          throwOnError(errorCode, `commit the offset of group ${groupId} in ${name} [${partitionIndex}]`)
    })
  }

  async #end(committed: boolean): Promise<void> {
    await this.#ask('EndTxn', { ...defaultEndTxnRequest(), committed })
    this.#partitions.clear()
  }

  /** Asks the coordinator of the transactional id. */
  #ask(
    ...[api, body]:
      | [api: 'AddOffsetsToTxn', body: ReturnType<typeof defaultAddOffsetsToTxnRequest>]
      | [api: 'EndTxn', body: ReturnType<typeof defaultEndTxnRequest>]
  ): Promise<void> {
    const transactionalId = this.#transactionalId
    const request = { ...body, ...this.#identity, transactionalId }
    return this.#cluster.retrying({ transactionalId }, async () => {
      const coordinator = await this.#cluster.transactionCoordinator(transactionalId)
      const answer = await this.#cluster.onNode(coordinator, api, request, { versionMax: VERSION_MAX[api] })
      throwOnError(answer.errorCode, `${api === 'EndTxn' ? 'end' : 'continue'} a transaction`)
    })
  }
}
