import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES, errorName } from '../../../src/protocol/error-codes.ts'
import { encodeBatch, type RecordInput } from '../../../src/protocol/records.ts'
import {
  type ClusterClient,
  isNoResponse,
  nullIfNoResponse,
  type PartitionAddress,
} from './cluster-client.ts'
import { type PartitionHistory, UNORDERED_PREFIX } from './partition-history.ts'
import { Violation } from './violation.ts'

const ACKNOWLEDGE_MS_MAX = 2_000
const RECORDS_MAX = 4
const IN_FLIGHT_MAX = 5

/** Produce errors after which a producer refreshes its metadata and retries. */
const RETRIABLE: ReadonlySet<number> = new Set([
  ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
  ERROR_CODES.LEADER_NOT_AVAILABLE,
  ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
  ERROR_CODES.UNKNOWN_TOPIC_ID,
  ERROR_CODES.REQUEST_TIMED_OUT,
  ERROR_CODES.NOT_ENOUGH_REPLICAS,
  ERROR_CODES.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  ERROR_CODES.KAFKA_STORAGE_ERROR,
])

/** Whether a producer retries a batch that failed with this error. */
export function isRetriable(errorCode: number): boolean {
  return RETRIABLE.has(errorCode)
}

/** A partition under test, and its observed history. */
export interface Target {
  readonly topic: string
  readonly partition: number
  readonly history: PartitionHistory
}

/** The settings of a model producer. */
interface ProducerOptions {
  readonly name: string
  readonly pauseMs: number
  readonly isFinished: () => boolean
}

/** A batch that was not acknowledged yet. */
interface PendingBatch {
  readonly values: readonly string[]
  readonly records: Buffer
  isAcknowledged: boolean
  /** Set when the batch is acknowledged. */
  baseOffset?: number
}

/**
 * Produces idempotently with acks=all and several batches in flight. Retries unacknowledged batches in order.
 */
export async function produceIdempotently(
  client: ClusterClient,
  target: Target,
  { name, pauseMs, isFinished, isTiered }: ProducerOptions & { readonly isTiered: boolean },
): Promise<void> {
  const producerId = await initProducerId(client)
  let sequence = 0
  let lastOffset = -1
  while (!isFinished()) {
    await client.process.sleep(pauseMs * 2 * client.process.random())
    let pending: PendingBatch[] = []
    const batches = sequence === 0 ? 1 : 1 + Math.floor(client.process.random() ** 3 * IN_FLIGHT_MAX)
    for (let left = batches; left > 0; left--) {
      const count = 1 + Math.floor(client.process.random() * RECORDS_MAX)
      const values = Array.from({ length: count }, (_, index) => `${name}:${sequence + index}`)
      const records = batchOf(client, values, { producerId, producerEpoch: 0, baseSequence: sequence })
      pending.push({ values, records, isAcknowledged: false })
      sequence += count
    }
    for (let isJustAcknowledged = false; ; ) {
      // As in Kafka, a broker accepts any sequence number from an unknown producer, so the first batch is
      // sent alone. A producer is also unknown to a new replica if all its records were deleted, or are
      // only in the archive. The simulated brokers keep no archived records locally.
      const mayBeUnknown: boolean =
        lastOffset < target.history.startOffset || (isTiered && !isJustAcknowledged)
      const sending: readonly PendingBatch[] = mayBeUnknown ? pending.slice(0, 1) : pending
      await Promise.all(
        sending.map((batch, index) => produceBatch(client, target, batch, pending.slice(0, index))),
      )
      lastOffset = Math.max(lastOffset, ...sending.map(({ baseOffset = -1 }) => baseOffset))
      pending = pending.filter(({ isAcknowledged }) => !isAcknowledged)
      if (pending.length === 0) break
      if (isFinished()) return
      isJustAcknowledged = isTiered && sending.every(({ isAcknowledged }) => isAcknowledged)
      if (isJustAcknowledged) continue
      client.invalidateMetadata(target.topic)
      await client.backOff()
    }
  }
}

async function produceBatch(
  client: ClusterClient,
  { topic, partition, history }: Target,
  batch: PendingBatch,
  before: readonly PendingBatch[],
): Promise<void> {
  const response = await sendToLeader(client, topic, partition, batch.records, -1)
  if (response?.errorCode === 0) {
    batch.isAcknowledged = true
    batch.baseOffset = response.baseOffset
    for (const [index, value] of batch.values.entries())
      history.acknowledged(response.baseOffset + index, value)
    return
  }
  if (
    response === null ||
    isRetriable(response.errorCode) ||
    before.some(({ isAcknowledged }) => !isAcknowledged)
  )
    return
  throw new Violation(
    `${history.name}: ${batch.values[0]} was rejected with ${errorName(response.errorCode)}`,
  )
}

/** Produces with acks=1 and no retries. A record may be lost, but never duplicated. */
export async function produceAtMostOnce(
  client: ClusterClient,
  { topic, partition }: Target,
  { name, pauseMs, isFinished }: ProducerOptions,
): Promise<void> {
  for (let number = 0; !isFinished(); number++) {
    await client.process.sleep(pauseMs * 2 * client.process.random())
    const records = batchOf(client, [`${UNORDERED_PREFIX}-${name}:${number}`])
    const response = await sendToLeader(client, topic, partition, records, 1)
    if (response?.errorCode !== 0) client.invalidateMetadata(topic)
  }
}

function batchOf(
  client: ClusterClient,
  values: readonly string[],
  overrides: Partial<Parameters<typeof encodeBatch>[0]> = {},
): Buffer {
  const timestamp = client.process.wallMs()
  return encodeBatch({
    records: values.map((value) => ({ timestamp, key: null, value: Buffer.from(value) })),
    ...overrides,
  })
}

/** Obtains a new producer ID, retrying until it succeeds. */
export async function initProducerId(client: ClusterClient): Promise<number> {
  for (;;) {
    try {
      const request = {
        transactionalId: null,
        transactionTimeoutMs: 60_000,
        producerId: -1,
        producerEpoch: -1,
      }
      const { errorCode, producerId } = await client.callAny('InitProducerId', 4, request)
      if (errorCode === 0) return producerId
    } catch (error) {
      if (!isNoResponse(error)) throw error
    }
    await client.backOff()
  }
}

/** The result of a produce request for one partition, or null if there was no response. */
type ProduceResult = { readonly errorCode: number; readonly baseOffset: number } | null

/** Sends a batch to the leader once. */
export function sendToLeader(
  client: ClusterClient,
  topic: string,
  partition: number,
  records: Buffer,
  acks: number,
): Promise<ProduceResult> {
  return sendBatch(client, { topic, partition }, records, { acks })
}

/** Sends a batch to the leader once. An address with a topic ID always uses version 13. */
export async function sendBatch(
  client: ClusterClient,
  { topic, topicId = ZERO_UUID, partition }: PartitionAddress,
  records: Buffer,
  options: { readonly acks?: number; readonly transactionalId?: string; readonly version?: number } = {},
): Promise<ProduceResult> {
  const { acks = -1, transactionalId = null, version = 9 } = options
  const response = await client
    .callLeader(topic, partition, 'Produce', topicId === ZERO_UUID ? version : 13, {
      transactionalId,
      acks,
      timeoutMs: ACKNOWLEDGE_MS_MAX,
      topicData: [{ name: topic, topicId, partitionData: [{ index: partition, records }] }],
    })
    .catch(nullIfNoResponse)
  return response?.responses[0]?.partitionResponses[0] ?? null
}

/** A record without a key, stamped with the client's clock. */
export function recordOf(client: ClusterClient, value: string): RecordInput {
  return { timestamp: client.process.wallMs(), key: null, value: Buffer.from(value) }
}

/**
 * The key under which a producer tracks the sequence numbers of a partition. A re-created topic gets a new
 * key.
 */
export function sequenceKey({ topic, topicId, partition }: PartitionAddress): string {
  return `${topicId ?? topic}-${partition}`
}

/** An idempotent producer with one batch in flight, which it retries until it is acknowledged. */
export class IdempotentWriter {
  readonly #client: ClusterClient
  readonly #sequences = new Map<string, number>()
  readonly #epochs = new Map<string, number>()
  /** The partitions that may have lost acknowledged batches since the last write. */
  #mayHaveGap = new Set<string>()
  #producerId: number | null = null

  constructor(client: ClusterClient) {
    this.#client = client
  }

  /** Lets the next batch of each partition be out of order. The writer then starts a new epoch, as Java's does. */
  expectLostBatches(): void {
    this.#mayHaveGap = new Set(this.#sequences.keys())
  }

  /** Returns the base offset of the batch. @throws Violation if the broker rejects it permanently */
  async write(address: PartitionAddress, records: readonly RecordInput[]): Promise<number> {
    const client = this.#client
    const key = sequenceKey(address)
    this.#producerId ??= await initProducerId(client)
    const baseSequence = this.#sequences.get(key) ?? 0
    const producerEpoch = this.#epochs.get(key) ?? 0
    const mayHaveGap = this.#mayHaveGap.delete(key)
    this.#sequences.set(key, baseSequence + records.length)
    const batch = encodeBatch({ records, producerId: this.#producerId, producerEpoch, baseSequence })
    for (;;) {
      const response = await sendBatch(client, address, batch)
      if (response?.errorCode === 0) return response.baseOffset
      if (mayHaveGap && response?.errorCode === ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER) {
        this.#epochs.set(key, producerEpoch + 1)
        this.#sequences.set(key, 0)
        return this.write(address, records)
      }
      if (response !== null && !isRetriable(response.errorCode))
        throw new Violation(
          `${address.topic}-${address.partition} rejected a batch with ${errorName(response.errorCode)}`,
        )
      client.invalidateMetadata(address.topic)
      await client.backOff()
    }
  }
}
