import { ByteBudget } from '../../base/byte-budget.ts'
import { getOrCreate, sumBy } from '../../base/collections.ts'
import type { Timer } from '../../base/environment.ts'
import { asError } from '../../base/errors.ts'
import { DecompressionError, loadCompression } from '../../protocol/compression.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { Compression } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import {
  ClientError,
  InvalidOperationError,
  isKafkaError,
  KafkaError,
  missingEntryError,
  throwOnError,
  unknownPartitionMessage,
} from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { OutgoingRecord, ProduceReceipt } from '../record.ts'
import { backoff, DEFAULT_RETRY_POLICY } from '../retry.ts'
import type { TopicMetadata } from '../topic-metadata.ts'
import { partitionKey, type TopicPartition } from '../topic-partition.ts'
import { PartitionBatchQueue } from './partition-batch-queue.ts'
import { partitionOfKey, StickyPartitioner } from './partitioner.ts'
import {
  type ProduceEntry,
  type ProduceOutcome,
  produceOutcomes,
  produceRequest,
  produceVersionMax,
} from './produce-request.ts'
import {
  estimateRecordBytes,
  NO_HEADERS,
  type ProducerBatch,
  type ProducerIdentity,
  type SendListener,
} from './producer-batch.ts'

/** The transaction state and hook that `TransactionalProducer` provides to its `Producer`. */
interface ProducerTransactions {
  readonly transactionalId: string
  readonly identity: ProducerIdentity
  /**
   * Adds partitions to the open transaction before the first write to them.
   * @throws ClientError if the request fails
   */
  addPartitions(partitions: readonly TopicPartition[]): Promise<void>
}

/** Batching and delivery options for `Producer`. */
export interface ProducerOptions {
  /**
   * The required acknowledgements: -1 for all in-sync replicas, 1 for the leader, or 0 for none. With 0,
   * offsets are unknown.
   */
  readonly acks?: -1 | 0 | 1
  readonly compression?: Compression
  /** How long a batch that is not full waits for more records. */
  readonly lingerMs?: number
  /** The uncompressed size at which a batch is sent. A larger record gets its own batch. */
  readonly batchBytesMax?: number
  /** The maximum total size of unacknowledged records. `send` waits while the buffer is full. */
  readonly bufferBytesMax?: number
  /** How long after `send` a record may still be retried. */
  readonly deliveryTimeoutMs?: number
  /** How long the broker may wait for replication before it responds. */
  readonly requestTimeoutMs?: number
  /** Enables idempotence, so the broker drops duplicates caused by retries. Requires `acks: -1`. */
  readonly idempotent?: boolean
  /** If set, every record is written in a transaction. Requires `idempotent`. */
  readonly transactions?: ProducerTransactions | null
}

const DEFAULTS = {
  acks: -1,
  compression: 'none',
  lingerMs: 5,
  batchBytesMax: 512 * 1024,
  bufferBytesMax: 64 * 1024 * 1024,
  deliveryTimeoutMs: 120_000,
  requestTimeoutMs: 30_000,
  idempotent: false,
  transactions: null,
} as const satisfies Required<ProducerOptions>

/** The time added to the broker-side Produce timeout to get the client-side request timeout. */
const RESPONSE_GRACE_MS = 5_000

/**
 * A Kafka producer. Batches records per partition, sends them to the leaders, and retries retriable errors.
 * Each partition stores records in the order of `send`. Without `idempotent`, a retry after a lost response
 * can duplicate a batch.
 */
export class Producer {
  readonly #cluster: Cluster
  readonly #options: Required<ProducerOptions>
  readonly #queues = new Map<string, PartitionBatchQueue>()
  readonly #topics = new Map<string, Promise<TopicMetadata>>()
  readonly #loadingTopics = new Set<string>()
  readonly #stickyPartitioner: StickyPartitioner
  readonly #budget: ByteBudget
  readonly #pendingSends = new Set<Promise<unknown>>()
  #identity: Promise<ProducerIdentity> | null = null
  #lingerTimer: Timer | null = null
  #isClosed = false

  constructor(cluster: Cluster, options: ProducerOptions = {}) {
    this.#cluster = cluster
    this.#options = { ...DEFAULTS, ...options }
    if (this.#options.idempotent && this.#options.acks !== -1)
      throw new InvalidOperationError('an idempotent producer requires acks=all')
    this.#stickyPartitioner = new StickyPartitioner(cluster.environment)
    this.#budget = new ByteBudget(this.#options.bufferBytesMax)
  }

  /**
   * Sends a record, and resolves when it is acknowledged according to `acks`.
   * @throws ClientError if the write failed or its outcome is unknown
   */
  send(topic: string, record: OutgoingRecord): Promise<ProduceReceipt> {
    return new Promise((resolve, onFailed) =>
      this.sendAll(topic, [record], {
        onStored: (partition, offset, timestampMs) => resolve({ topic, partition, offset, timestampMs }),
        onFailed,
      }),
    )
  }

  /**
   * Sends records like `send`, but without a promise for each, which costs more than the rest of a small record. If
   * a record names a missing partition, the later ones fail too. Retains `records`, which must not be empty.
   */
  sendAll(topic: string, records: readonly OutgoingRecord[], listener: SendListener): void {
    const sent = this.#send(topic, records, listener).finally(() => this.#pendingSends.delete(sent))
    this.#pendingSends.add(sent)
  }

  /**
   * Sends buffered records without lingering. Resolves when all earlier `send` calls have succeeded or
   * failed.
   */
  async flush(): Promise<void> {
    const pendingSends = [...this.#pendingSends]
    await Promise.allSettled(this.#topics.values())
    for (const queue of this.#queues.values()) queue.closeAll()
    this.#dispatch()
    await Promise.allSettled(pendingSends)
  }

  /** Makes the next `send` look up the topic's metadata again, because the partition count may have grown. */
  invalidateTopic(topic: string): void {
    // Keep an in-flight lookup. A second one could let later records overtake those waiting for the first.
    if (!this.#loadingTopics.has(topic)) this.#topics.delete(topic)
  }

  /** Flushes buffered records and rejects further `send` calls. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.flush()
    this.#lingerTimer?.cancel()
  }

  async #send(topic: string, records: readonly OutgoingRecord[], listener: SendListener): Promise<void> {
    try {
      if (this.#isClosed) throw new InvalidOperationError('the producer is closed')
      const bytes = sumBy(records, estimateRecordBytes)
      const metadata = await this.#loadMetadata(topic)
      await this.#budget.reserve(bytes)
      await new Promise<void>((resolve) =>
        this.#enqueue(metadata, records, counting(listener, records.length, resolve)),
      )
      this.#budget.release(bytes)
    } catch (error) {
      for (const _ of records) listener.onFailed(error)
    }
  }

  #enqueue(
    { name: topic, partitions }: TopicMetadata,
    records: readonly OutgoingRecord[],
    listener: SendListener,
  ): void {
    const wallMs = this.#cluster.environment.wallMs()
    const nowMs = this.#cluster.environment.monotonicMs()
    const led = partitions.filter(({ leaderId }) => leaderId >= 0)
    const available = (led.length > 0 ? led : partitions).map(({ index }) => index)
    const queues = new Map<number, PartitionBatchQueue>()
    let error: Error | null = null
    for (const record of records) {
      const { key = null, value, headers = NO_HEADERS, timestampMs: timestamp = wallMs } = record
      const partition =
        record.partition ??
        (key === null
          ? this.#stickyPartitioner.partition(topic, available)
          : partitionOfKey(key, partitions.length))
      if (partitions[partition] === undefined)
        error ??= new InvalidOperationError(unknownPartitionMessage(topic, partitions.length, partition))
      if (error !== null) {
        listener.onFailed(error)
        continue
      }
      if (!queues.has(partition)) queues.set(partition, this.#queueFor(topic, partition))
      const pending = { key, value, headers, timestamp, bytes: estimateRecordBytes(record), listener }
      const { opened, closed } = queues.get(partition)!.add(pending, nowMs, this.#options.batchBytesMax)
      if (closed) this.#stickyPartitioner.onBatchClosed(topic, partition)
      if (closed) this.#dispatch()
      else if (opened) this.#scheduleDispatch(this.#options.lingerMs)
    }
  }

  /**
   * Returns a topic's metadata. All records for the topic await the same promise, which preserves their
   * order.
   */
  #loadMetadata(topic: string): Promise<TopicMetadata> {
    let loading = this.#topics.get(topic)
    if (loading === undefined) {
      loading = this.#cluster.withRetries({ topics: [topic] }, () => this.#cluster.topic(topic))
      this.#topics.set(topic, loading)
      this.#loadingTopics.add(topic)
      loading.catch(() => this.#topics.delete(topic)).finally(() => this.#loadingTopics.delete(topic))
    }
    return loading
  }

  #queueFor(topic: string, partition: number): PartitionBatchQueue {
    const key = partitionKey(topic, partition)
    return getOrCreate(this.#queues, key, () => new PartitionBatchQueue(topic, partition))
  }

  #scheduleDispatch(delayMs: number): void {
    if (this.#lingerTimer !== null) return
    this.#lingerTimer = this.#cluster.environment.setTimer(delayMs, () => {
      this.#lingerTimer = null
      this.#dispatch()
    })
  }

  /** Sends the first batch of each partition that is ready, and sets the linger timer for the rest. */
  #dispatch(): void {
    const nowMs = this.#cluster.environment.monotonicMs()
    const due: PartitionBatchQueue[] = []
    let waitMs = Number.POSITIVE_INFINITY
    for (const queue of this.#queues.values()) {
      if (queue.isDue(nowMs, this.#options.lingerMs)) {
        queue.isBusy = true
        due.push(queue)
      } else if (!queue.isBusy && queue.first !== undefined) {
        waitMs = Math.min(waitMs, queue.first.createdMs + this.#options.lingerMs - nowMs)
      }
    }
    if (waitMs < Number.POSITIVE_INFINITY) this.#scheduleDispatch(Math.max(0, waitMs))
    if (due.length > 0) void this.#sendBatches(due)
  }

  /**
   * Sends the first batch of each queue, grouped by leader. The queues must be marked busy. Every batch ends
   * up completed, failed or scheduled for a retry.
   */
  async #sendBatches(queues: readonly PartitionBatchQueue[]): Promise<void> {
    let identity: ProducerIdentity | null = null
    try {
      if (this.#options.idempotent) identity = await this.#ensureProducerId()
      await this.#options.transactions?.addPartitions(queues)
    } catch (error) {
      for (const queue of queues) this.#retryOrFail(queue, queue.beginSend(null), toProduceError(error))
      return
    }
    const byNode = new Map<number, PartitionBatchQueue[]>()
    for (const queue of queues) {
      const batch = queue.beginSend(
        this.#options.transactions === null ? (queue.identity ?? identity) : identity,
      )
      this.#stickyPartitioner.onBatchClosed(queue.topic, queue.partition)
      try {
        const nodeId = await this.#cluster.leader(queue.topic, queue.partition)
        getOrCreate(byNode, nodeId, () => []).push(queue)
      } catch (error) {
        this.#retryOrFail(queue, batch, toProduceError(error))
      }
    }
    await Promise.all([...byNode].map(([nodeId, list]) => this.#sendToNode(nodeId, list)))
  }

  async #sendToNode(nodeId: number, queues: readonly PartitionBatchQueue[]): Promise<void> {
    const { acks, requestTimeoutMs, transactions } = this.#options
    const transactionalId = transactions?.transactionalId ?? null
    try {
      const entries = await Promise.all(queues.map((queue) => this.#encode(queue)))
      const connection = await this.#cluster.connection(nodeId, 'produce')
      const body = produceRequest(entries, { acks, timeoutMs: requestTimeoutMs, transactionalId })
      const versionMax = produceVersionMax(entries, transactionalId)
      if (acks === 0) {
        await connection.sendOneWay('Produce', body, { versionMax })
        for (const queue of queues)
          this.#handleOutcome(queue, { errorCode: 0, errorMessage: null, baseOffset: -1, appendTimeMs: -1 })
        return
      }
      const response = await connection.request('Produce', body, {
        versionMax,
        timeoutMs: requestTimeoutMs + RESPONSE_GRACE_MS,
      })
      const outcomes = produceOutcomes(entries, response)
      for (const queue of queues)
        this.#handleOutcome(queue, outcomes.get(partitionKey(queue.topic, queue.partition)))
    } catch (error) {
      for (const queue of queues)
        if (queue.isBusy) this.#retryOrFail(queue, queue.first!, toProduceError(error))
    }
  }

  async #encode(queue: PartitionBatchQueue): Promise<ProduceEntry> {
    const { id } = await this.#cluster.topic(queue.topic)
    if (this.#options.compression === 'zstd') await loadCompression()
    const { records, sequence } = queue.first!
    const batch = encodeBatch({
      records,
      compression: this.#options.compression,
      isTransactional: this.#options.transactions !== null,
      ...sequence,
    })
    return { topic: queue.topic, topicId: id, partition: queue.partition, batch }
  }

  #handleOutcome(queue: PartitionBatchQueue, outcome: ProduceOutcome | undefined): void {
    const batch = queue.first!
    const operation = `write to ${queue.topic} [${queue.partition}]`
    if (outcome === undefined) {
      this.#retryOrFail(queue, batch, missingEntryError(`${queue.topic} [${queue.partition}]`))
      return
    }
    const { errorCode, errorMessage, baseOffset, appendTimeMs } = outcome
    if (errorCode === ERROR_CODES.MESSAGE_TOO_LARGE && batch.records.length > 1) {
      queue.splitFirst()
      this.#dispatch()
    } else if (errorCode === 0 || errorCode === ERROR_CODES.DUPLICATE_SEQUENCE_NUMBER) {
      this.#cluster.stalls.clear(queue)
      queue.finishSend().succeed(queue.partition, errorCode === 0 ? baseOffset : -1, appendTimeMs)
      this.#dispatch()
    } else {
      this.#retryOrFail(queue, batch, new KafkaError(errorCode, operation, { brokerMessage: errorMessage }))
    }
  }

  /**
   * Schedules a retry with backoff, or fails the batch if the error is not retriable or the delivery timeout
   * would be exceeded.
   */
  #retryOrFail(queue: PartitionBatchQueue, batch: ProducerBatch, error: Error): void {
    const { environment } = this.#cluster
    const policy = { ...DEFAULT_RETRY_POLICY, timeoutMs: this.#options.deliveryTimeoutMs }
    const backoffMs = backoff(policy, batch.attempts - 1, environment.random())
    const ageMs = environment.monotonicMs() - batch.createdMs
    const retriable = error instanceof ClientError && error.retriable
    if (retriable && ageMs + backoffMs < policy.timeoutMs) {
      this.#cluster.invalidateTopic(queue.topic)
      this.#cluster.recordRetry(queue, error)
      this.invalidateTopic(queue.topic)
      environment.setTimer(backoffMs, () => {
        queue.isBusy = false
        this.#dispatch()
      })
      return
    }
    if (batch.sequence !== null && this.#options.transactions === null) {
      queue.restartSequence(isKafkaError(error, 'INVALID_PRODUCER_EPOCH'))
      // The other partitions keep the old ID.
      if (queue.identity === null) this.#identity = null
    }
    this.#cluster.stalls.clear(queue)
    queue.finishSend().fail(error)
    this.#dispatch()
  }

  #ensureProducerId(): Promise<ProducerIdentity> {
    const { transactions } = this.#options
    if (transactions !== null) return Promise.resolve(transactions.identity)
    if (this.#identity === null) {
      const request = this.#cluster.withRetries({}, async () => {
        const response = await this.#cluster.sendToAny('InitProducerId', {
          transactionalId: null,
          transactionTimeoutMs: this.#options.requestTimeoutMs,
        })
        throwOnError(response.errorCode, 'get a producer id')
        return { producerId: response.producerId, producerEpoch: response.producerEpoch }
      })
      this.#identity = request
      request.catch(() => {
        if (this.#identity === request) this.#identity = null
      })
    }
    return this.#identity
  }
}

/** Returns a listener that forwards to `listener`, and calls `onDone` after `count` records. */
function counting(listener: SendListener, count: number, onDone: () => void): SendListener {
  let remaining = count
  return {
    onStored(partition, offset, timestampMs) {
      listener.onStored(partition, offset, timestampMs)
      if (--remaining === 0) onDone()
    },
    onFailed(error) {
      listener.onFailed(error)
      if (--remaining === 0) onDone()
    },
  }
}

function toProduceError(error: unknown): Error {
  if (error instanceof DecompressionError)
    return new InvalidOperationError(`cannot compress the batch: ${error.message}`, { cause: error })
  return asError(error)
}
