import { ByteBudget } from '../../base/byte-budget.ts'
import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import type { NoParameters, RequestOf } from '../../endpoint/define-route.ts'
import { type HttpRequest, jsonResponse } from '../../endpoint/http-route.ts'
import { eventStreamResponse, type ServerSentEvent } from '../../endpoint/server-sent-events.ts'
import { recordFromJson, recordToJson } from '../../kafka-client/json-record.ts'
import type { OutgoingRecord, ProduceReceipt } from '../../kafka-client/record.ts'
import type { KeyedBatches } from '../../model/broker/keyed-batches.ts'
import type { UserTraffic } from '../../model/broker/user-traffic.ts'
import { CLUSTER_RESOURCE_NAME } from '../../model/security/access-control.ts'
import { GatewayKafkaClient, type LocalBrokerAddress } from './gateway-kafka-client.ts'
import { IdempotentWrite } from './idempotent-write.ts'
import { kafkaErrorResponse } from './kafka-error-response.ts'
import { httpProblemError } from './problem.ts'
import type { FetchedRecordPage, ReadPositions } from './record-page.ts'
import { checkQuota, quotaBytesOf } from './record-quotas.ts'
import type { PageLimits } from './record-reader.ts'
import type {
  PARTITION_PARAMETERS,
  READ_PARTITION_QUERY,
  READ_TOPIC_QUERY,
  RECORD_PAGE_QUERY,
  TOPIC_PARAMETERS,
  WATCH_TOPIC_QUERY,
} from './record-schemas.ts'

type TopicRequest<Query = NoParameters> = RequestOf<typeof TOPIC_PARAMETERS, Query>

const CURSOR_PATTERN = /^\d{1,15}(?:\.\d{1,15})*$/
const MS_PER_SECOND = 1000
/**
 * The limits of each read for an event stream. If no record arrives within `waitMs`, the client is sent a
 * keep-alive.
 */
const STREAM_PAGE_LIMITS = { recordsMax: 100, waitMs: 15_000 }
/**
 * The maximum size of one user's unacknowledged records. All users share one producer, so these bytes delay
 * other users.
 */
const IN_FLIGHT_BYTES_MAX = 2 * 1024 * 1024
/** A page of streamed records up to this size is not charged as request memory. */
const SMALL_PAGE_BYTES = 16 * 1024

/**
 * The handlers of the HTTP produce and consume routes. They translate requests into calls on a Kafka client.
 */
export class RecordHandlers {
  readonly records: GatewayKafkaClient
  /**
   * Converts a Kafka client error to an HTTP error response. Exposed here because it must be loaded with the
   * Kafka client.
   */
  readonly errorResponse = kafkaErrorResponse
  readonly #keyedBatches: KeyedBatches
  readonly #environment: Environment
  readonly #writeBudgets = new WeakMap<UserTraffic, ByteBudget>()

  constructor(localBroker: LocalBrokerAddress, keyedBatches: KeyedBatches, environment: Environment) {
    this.#keyedBatches = keyedBatches
    this.records = new GatewayKafkaClient(localBroker, environment)
    this.#environment = environment
  }

  async write(request: TopicRequest) {
    const { body } = request
    const traffic = request.traffic!
    checkQuota(traffic, 'produce')
    const outgoing = (Array.isArray(body) ? body : [body]).map(parseRecord)
    const bytes = quotaBytesOf(outgoing)
    traffic.chargeBytes('produce', bytes)
    const budget = this.#writeBudgets.get(traffic) ?? new ByteBudget(IN_FLIGHT_BYTES_MAX)
    this.#writeBudgets.set(traffic, budget)
    await new Promise<void>((resolve) => {
      if (budget.acquire(bytes, () => resolve(traffic.nextSlice(bytes)))) resolve()
    })
    try {
      // Records of a closed connection must not delay those of the user's other connections.
      if (budget.waitingCount > 0 && request.aborted.aborted)
        throw httpProblemError('bad-request', 'the client disconnected')
      return await this.#write(request, outgoing)
    } finally {
      budget.release(bytes)
    }
  }

  async #write(request: TopicRequest, outgoing: readonly OutgoingRecord[]) {
    const { parameters, idempotency } = request
    const { topic } = parameters
    const canCreate = () => mayCreate(request, topic)
    if (idempotency !== undefined) return this.#writeOnce(request, idempotency.key, outgoing, canCreate)
    const outcomes = await this.records.write(topic, outgoing, canCreate)
    const failure = outcomes.find((outcome) => outcome.status === 'rejected')
    const records = outcomes.map((outcome) =>
      outcome.status === 'fulfilled' ? receiptJson(outcome.value) : null,
    )
    return failure === undefined
      ? jsonResponse(200, { records: records.filter((record) => record !== null) })
      : kafkaErrorResponse(failure.reason, { records })
  }

  /** Creates a missing topic if a write by the same user would. */
  async ensureTopic(topic: string, request: HttpRequest) {
    await this.records.ensureTopic(topic, () => mayCreate(request, topic))
    return jsonResponse(200, {})
  }

  async #writeOnce(
    request: TopicRequest,
    key: string,
    outgoing: readonly OutgoingRecord[],
    canCreate: () => boolean,
  ) {
    const { topic } = request.parameters
    const write = new IdempotentWrite(
      {
        topic,
        records: outgoing,
        user: request.principal.name,
        key,
        ensureTopic: () => this.records.ensureTopic(topic, canCreate),
        isAborted: () => request.aborted.aborted || this.records.isDraining,
      },
      this.#keyedBatches,
      this.#environment,
    )
    const failure = await write.run()
    const records = write.receipts.map((receipt) => receipt && receiptJson(receipt))
    return failure === null
      ? jsonResponse(200, { records: records.filter((record) => record !== null) })
      : write.problemOf(failure, { records })
  }

  async readPartition(request: RequestOf<typeof PARTITION_PARAMETERS, typeof READ_PARTITION_QUERY>) {
    const { topic, partition } = request.parameters
    const { offset } = request.query
    checkQuota(request.traffic!, 'consume')
    const positions =
      offset === 'earliest' || offset === 'latest'
        ? await this.records.position(topic, partition, offset)
        : new Map([[partition, Number(offset)]])
    const page = await this.records.read(topic, positions, limitsOf(request))
    return pageResponse(page, String(page.next.get(partition)))
  }

  async readTopic(request: TopicRequest<typeof READ_TOPIC_QUERY>) {
    const { topic } = request.parameters
    checkQuota(request.traffic!, 'consume')
    const positions = await this.#resolveCursor(topic, request.query.cursor)
    const page = await this.records.read(topic, positions, limitsOf(request))
    return pageResponse(page, encodeRecordCursor(page.next))
  }

  /**
   * Streams records as server-sent events. Each event ID is the cursor after that record, so a client can
   * resume with `Last-Event-ID`.
   */
  async watch(request: TopicRequest<typeof WATCH_TOPIC_QUERY>) {
    const { topic } = request.parameters
    const cursor = request.headers?.['last-event-id'] ?? request.query.cursor
    const positions = await this.#resolveCursor(topic, cursor)
    return eventStreamResponse(this.#events(topic, positions, request))
  }

  async *#events(
    topic: string,
    startPositions: ReadPositions,
    request: HttpRequest,
  ): AsyncGenerator<ServerSentEvent | null> {
    const { aborted } = request
    const traffic = request.traffic!
    const positions = new Map(startPositions)
    // Send a keep-alive immediately, because the response headers are flushed with the first event.
    yield null
    while (!aborted.aborted && !this.records.isDraining) {
      const throttle = traffic.throttle('consume')
      if (throttle !== null) {
        await sleep(this.#environment, Math.min(throttle.delayMs, MS_PER_SECOND))
        yield null
        continue
      }
      if (yield* this.#eventsOfPage(topic, positions, request)) continue
      await sleep(this.#environment, MS_PER_SECOND)
      yield null
    }
  }

  /**
   * Sends the next page and advances `positions`. Returns false if the page was dropped because the user's
   * memory is full.
   */
  async *#eventsOfPage(
    topic: string,
    positions: Map<number, number>,
    request: HttpRequest,
  ): AsyncGenerator<ServerSentEvent | null, boolean> {
    const traffic = request.traffic!
    const { memory } = traffic
    // Partitions may have been added since the last page.
    const current = await this.records.positions(topic, 'earliest', positions)
    for (const [partition, offset] of current) positions.set(partition, offset)
    const page = await this.records.read(topic, positions, {
      ...STREAM_PAGE_LIMITS,
      aborted: request.aborted,
      traffic,
    })
    const bytes = page.jsonBytes > SMALL_PAGE_BYTES ? page.jsonBytes : 0
    // Streams leave half of the memory to the user's other requests.
    if (bytes > 0 && (memory.usedBytes > memory.capacityBytes / 2 || !memory.fits(1))) return false
    memory.add(bytes)
    try {
      for (const record of page.records) {
        positions.set(record.partition, record.offset + 1)
        yield { id: encodeRecordCursor(positions), data: recordToJson(record, false) }
      }
      for (const [partition, offset] of page.next) positions.set(partition, offset)
      if (page.records.length === 0) yield null
      if (bytes > 0) await request.flushed!()
      return true
    } finally {
      memory.add(-bytes)
    }
  }

  /**
   * Resolves a cursor to a start offset per partition. Partitions added after the cursor was issued start at
   * their earliest offset.
   */
  #resolveCursor(topic: string, cursor: string): Promise<ReadPositions> {
    if (cursor === 'earliest' || cursor === 'latest') return this.records.positions(topic, cursor)
    const cursorPositions = decodeRecordCursor(cursor)
    if (cursorPositions === null)
      throw httpProblemError(
        'bad-request',
        'invalid cursor: pass the `next` value of the previous page, `earliest` or `latest`',
      )
    return this.records.positions(topic, 'earliest', cursorPositions)
  }
}

/**
 * Encodes the offsets of all partitions of a topic as a pagination cursor: dot-separated, in partition order.
 */
function encodeRecordCursor(positions: ReadPositions): string {
  const offsets = [...positions].sort(([a], [b]) => a - b)
  return offsets.map(([, offset]) => offset).join('.')
}

/** Parses a pagination cursor into an offset per partition. Returns null if the cursor is malformed. */
function decodeRecordCursor(cursor: string): ReadPositions | null {
  return CURSOR_PATTERN.test(cursor) ? new Map(cursor.split('.').map(Number).entries()) : null
}

function parseRecord(record: unknown, index: number): OutgoingRecord {
  return recordFromJson(record, (reason) => {
    throw httpProblemError('bad-request', `record ${index} ${reason}`)
  })
}

function receiptJson({ partition, offset, timestampMs }: ProduceReceipt) {
  return { partition, offset, timestamp: timestampMs }
}

function limitsOf({ query, aborted, traffic }: TopicRequest<typeof RECORD_PAGE_QUERY>): PageLimits {
  return { recordsMax: query.limit, waitMs: query.wait * MS_PER_SECOND, aborted, traffic: traffic! }
}

function pageResponse({ records }: FetchedRecordPage, next: string) {
  return jsonResponse(200, { records: records.map((record) => recordToJson(record, false)), next })
}

/** Call it only if the topic does not exist. Otherwise the audit log would record a false denial. */
function mayCreate({ isAllowed }: HttpRequest, topic: string): boolean {
  return isAllowed('create', 'topic', topic) || isAllowed('create', 'cluster', CLUSTER_RESOURCE_NAME)
}
