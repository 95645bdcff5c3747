import { createHash } from 'node:crypto'
import { backoffMs } from '../../base/backoff.ts'
import { getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { unorderedJsonHash } from '../../base/json-hash.ts'
import { sleep, withTimeout } from '../../base/timing.ts'
import type { ProblemResponse } from '../../endpoint/http-problem.ts'
import { SLOT_KEY } from '../../endpoint/idempotency-key.ts'
import { createIdempotencyProblem } from '../../endpoint/idempotency-problems.ts'
import {
  InvalidOperationError,
  KafkaError,
  unknownPartitionMessage,
} from '../../kafka-client/client-error.ts'
import { partitionOfKey } from '../../kafka-client/produce/partitioner.ts'
import type { OutgoingRecord, ProduceReceipt } from '../../kafka-client/record.ts'
import type { KeyedBatches, KeyedBatchResult, KeyedTopic } from '../../model/broker/keyed-batches.ts'
import { tagOfUser } from '../../model/security/producer-tags.ts'
import { ERROR_CODES, isRetriable } from '../../protocol/error-codes.ts'
import {
  KEY_HASHES_PER_TAG,
  KEYED_PRODUCER_ID_MIN,
  REQUEST_HASHES_PER_SLOT,
} from '../../protocol/record-batch-key.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { TRACE_FIELDS } from './idempotency.ts'
import { kafkaErrorResponse } from './kafka-error-response.ts'

/** No attempt starts after this time, because an HTTP client is waiting. */
const RETRY_TIMEOUT_MS = 8_000
/** After this time, a leader may be frozen, and its successor is tried. */
const ATTEMPT_TIMEOUT_MS = 2_000
/** The sequence numbers of a slot that share one entry. Each further range of this size takes another. */
const SEQUENCES_PER_ENTRY = 2 ** 31 / REQUEST_HASHES_PER_SLOT

type Failure = Extract<KeyedBatchResult, { kind: 'conflict' | 'rejected' }>
const NO_LEADER: Failure = { kind: 'rejected', errorCode: ERROR_CODES.LEADER_NOT_AVAILABLE, message: null }

/** One HTTP request that writes records with an Idempotency-Key. */
interface KeyedWrite {
  readonly topic: string
  readonly records: readonly OutgoingRecord[]
  readonly user: string
  readonly key: string
  /** Resolves if the topic exists or was created. Called only if this broker does not know the topic. */
  readonly ensureTopic: () => Promise<void>
  readonly isAborted: () => boolean
}

/**
 * Stores the records of one HTTP request at most once (ADR 87). The records for each partition form one batch,
 * whose header depends only on the request. Any broker thus builds the same header for a retry, and the
 * partition's leader recognizes it.
 */
export class IdempotentWrite {
  /** The receipt of each record, or null if the record is not confirmed as stored. */
  readonly receipts: (ProduceReceipt | null)[]
  readonly #write: KeyedWrite
  readonly #batches: KeyedBatches
  readonly #environment: Environment
  readonly #recordsHash: string

  constructor(write: KeyedWrite, batches: KeyedBatches, environment: Environment) {
    this.#write = write
    this.#batches = batches
    this.#environment = environment
    this.#recordsHash = hashRecords(write.records)
    this.receipts = write.records.map(() => null)
  }

  /**
   * Writes the records, and retries during a failover. Resolves to null if all of them are stored.
   * @throws ClientError if the topic or a partition does not exist
   */
  async run(): Promise<Failure | null> {
    const environment = this.#environment
    const deadlineMs = environment.monotonicMs() + RETRY_TIMEOUT_MS
    for (let retryCount = 0; ; retryCount++) {
      if (this.#batches.topic(this.#write.topic) === null) await this.#write.ensureTopic()
      const topic = this.#batches.topic(this.#write.topic)
      const failure = topic === null ? NO_LEADER : await this.#attempt(topic)
      const canRetry = failure?.kind === 'rejected' && isRetriable(failure.errorCode)
      if (!canRetry || environment.monotonicMs() >= deadlineMs || this.#write.isAborted()) return failure
      await sleep(environment, backoffMs(retryCount, 20, 500, environment.random()))
    }
  }

  /** Returns the HTTP response for a failure of `run`. */
  problemOf(failure: Failure, extensions: object): ProblemResponse {
    if (failure.kind === 'rejected') {
      const details = { brokerMessage: failure.message }
      const error = new KafkaError(failure.errorCode, `write to ${this.#write.topic}`, details)
      return kafkaErrorResponse(error, extensions)
    }
    const detail =
      failure.reason === 'too-many'
        ? 'your idempotency keys have used their share of http.idempotency.keys.max: retry when older keys have expired after 24 hours, or raise that limit'
        : undefined
    return createIdempotencyProblem(failure.reason, detail, extensions)
  }

  /** Looks for the records where each earlier partition count would have put them, and writes the others. */
  async #attempt(topic: KeyedTopic): Promise<Failure | null> {
    const { partitionCount, earlierCounts } = topic
    const partitionMax = Math.max(...this.#write.records.map(({ partition = 0 }) => partition))
    if (partitionMax >= partitionCount)
      throw new InvalidOperationError(
        unknownPartitionMessage(this.#write.topic, partitionCount, partitionMax),
      )
    this.receipts.fill(null)
    for (const count of [...earlierCounts.filter((earlier) => earlier > partitionMax), partitionCount]) {
      const groups = [...this.#groupRemaining(count)]
      const failures = await Promise.all(
        groups.map(([partition, indexes]) => this.#submit(topic, count, partition, indexes)),
      )
      const failure = failures.find((each) => each !== null)
      if (failure !== undefined) return failure
    }
    return null
  }

  /** Returns the indexes of the records without a receipt, by their partition among `count` partitions. */
  #groupRemaining(count: number): Map<number, number[]> {
    const groups = new Map<number, number[]>()
    const defaultKey = Buffer.from(this.#write.key)
    for (const [index, { partition, key }] of this.#write.records.entries())
      if (this.receipts[index] === null)
        getOrCreate(groups, partition ?? partitionOfKey(key ?? defaultKey, count), () => []).push(index)
    return groups
  }

  async #submit(
    { topicId, partitionCount }: KeyedTopic,
    count: number,
    partition: number,
    indexes: readonly number[],
  ): Promise<Failure | null> {
    const { topic, user, key } = this.#write
    const records = indexes.map((index) => this.#write.records[index]!)
    const nowMs = this.#environment.wallMs()
    const { isSlot, ...header } = keyedHeader(user, key, count, `${this.#recordsHash} ${indexes}`)
    const batch = encodeBatch({
      ...header,
      baseTimestamp: nowMs,
      records: records.map(({ key = null, value, headers = [], timestampMs = nowMs }) => ({
        key,
        value,
        headers,
        timestamp: timestampMs,
      })),
    })
    const request = { batch, partitionCount, isSlot, isLookup: count < partitionCount }
    const submitted = this.#batches.submit({ topicId, partition }, request)
    const result = (await withTimeout(this.#environment, ATTEMPT_TIMEOUT_MS, submitted, null)) ?? NO_LEADER
    if (result.kind !== 'stored') return result.kind === 'absent' ? null : result
    const { baseOffset, timeMs, hasLogAppendTime } = result
    for (const [delta, record] of records.entries()) {
      const timestampMs = hasLogAppendTime ? timeMs : (record.timestampMs ?? timeMs)
      this.receipts[indexes[delta]!] = { topic, partition, offset: baseOffset + delta, timestampMs }
    }
    return null
  }
}

/** Returns the fields of a keyed batch's header. See `record-batch-key.ts` for their layout. */
function keyedHeader(user: string, key: string, partitionCount: number, content: string) {
  const slot = SLOT_KEY.exec(key)
  const sequence = Number(slot?.[2] ?? 0)
  const name = slot === null ? key : [slot[1], Math.floor(sequence / SEQUENCES_PER_ENTRY)]
  const keyHash = sha256(JSON.stringify([user, name, partitionCount]))
  const requestHash = sha256(content).readUInt32BE(0) >>> 1
  const slotPrefix = (sequence % SEQUENCES_PER_ENTRY) * REQUEST_HASHES_PER_SLOT
  const firstId = KEYED_PRODUCER_ID_MIN + tagOfUser(user) * KEY_HASHES_PER_TAG
  return {
    isSlot: slot !== null,
    producerId: firstId + (keyHash.readUIntBE(0, 6) % KEY_HASHES_PER_TAG),
    producerEpoch: keyHash.readUInt16BE(6) >>> 1,
    baseSequence: slot === null ? requestHash : slotPrefix + (requestHash % REQUEST_HASHES_PER_SLOT),
  }
}

function hashRecords(records: readonly OutgoingRecord[]): string {
  const hash = createHash('sha256')
  for (const { key, value, headers = [], partition, timestampMs } of records) {
    const relevant = headers.filter((header) => !TRACE_FIELDS.includes(header.key))
    // The order of a map's entries can change when the sender restarts.
    const jsonHash = value && unorderedJsonHash(value)
    const fields = [key, jsonHash === null ? value : null, ...relevant.map((header) => header.value)]
    const lengths = fields.map((field) => field?.length)
    hash.update(
      JSON.stringify([partition, timestampMs, jsonHash, relevant.map((header) => header.key), lengths]),
    )
    for (const field of fields) if (field) hash.update(field)
  }
  return hash.digest('base64')
}

function sha256(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
