import { CLUSTER_NAME } from '../../base/access.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import type { Environment } from '../../base/environment.ts'
import { eventsAnswer, type HttpEvent } from '../../base/http-events.ts'
import { type HttpAnswer, type HttpRequest, jsonAnswer } from '../../base/http-route.ts'
import type { UserTraffic } from '../../base/user-traffic.ts'
import { jsonRecord, recordOfJson } from '../../client/json-record.ts'
import type { OutgoingRecord, Receipt } from '../../client/record.ts'
import { clientProblem } from './client-problem.ts'
import { cursorOf, positionsOf } from './cursor.ts'
import { httpProblem } from './problem.ts'
import type { Page, Positions } from './record-page.ts'
import { checkQuota, quotaBytesOf } from './record-quotas.ts'
import type { PageLimits } from './record-reader.ts'
import { type OwnBroker, TopicRecords } from './topic-records.ts'

const MS_OF_SECOND = 1000
/** Where no record comes for so long, the client is told that the connection lives. */
const WATCH = { recordsMax: 100, waitMs: 15_000 }
/** The unacknowledged records of one user. All users share one producer, and wait behind these bytes. */
const WRITING_BYTES_MAX = 2 * 1024 * 1024
/** A smaller page of a stream is not counted as request memory. */
const SMALL_PAGE_BYTES = 16 * 1024

/** The handlers of the routes for records: they translate between HTTP and a client of Kafka. */
export class RecordHandlers {
  readonly records: TopicRecords
  readonly #environment: Environment
  readonly #writing = new WeakMap<UserTraffic, ByteBudget>()

  constructor(own: OwnBroker, environment: Environment) {
    this.records = new TopicRecords(own, environment)
    this.#environment = environment
  }

  async write(request: HttpRequest): Promise<HttpAnswer> {
    const { body } = request
    const traffic = request.traffic!
    checkQuota(traffic, 'produce')
    const outgoing = (Array.isArray(body) ? body : [body]).map(recordAt)
    const bytes = quotaBytesOf(outgoing)
    traffic.chargeBytes('produce', bytes)
    const writing = this.#writing.get(traffic) ?? new ByteBudget(WRITING_BYTES_MAX)
    this.#writing.set(traffic, writing)
    await new Promise<void>((resolve) => {
      if (writing.take(bytes, () => resolve(traffic.nextSlice(bytes)))) resolve()
    })
    try {
      // Records of a closed connection must not delay those of the user's other connections.
      if (writing.waitingCount > 0 && request.aborted.aborted)
        throw httpProblem('bad-request', 'the client disconnected')
      return await this.#write(request, outgoing)
    } finally {
      writing.release(bytes)
    }
  }

  async #write({ parameters, may }: HttpRequest, outgoing: readonly OutgoingRecord[]): Promise<HttpAnswer> {
    try {
      const topic = parameters['topic']!
      // Asked where there is no such topic: else a refusal would be noted that was none.
      const mayCreate = (): boolean => may('create', 'topic', topic) || may('create', 'cluster', CLUSTER_NAME)
      const outcomes = await this.records.write(topic, outgoing, mayCreate)
      const failure = outcomes.find((outcome) => outcome.status === 'rejected')
      const records = outcomes.map((outcome) =>
        outcome.status === 'fulfilled' ? shownReceipt(outcome.value) : null,
      )
      return failure === undefined ? jsonAnswer(200, { records }) : clientProblem(failure.reason, { records })
    } catch (error) {
      return clientProblem(error)
    }
  }

  async readPartition(request: HttpRequest): Promise<HttpAnswer> {
    const topic = request.parameters['topic']!
    const partition = Number(request.parameters['partition'])
    const { offset } = request.query
    checkQuota(request.traffic!, 'consume')
    try {
      const positions =
        offset === 'earliest' || offset === 'latest'
          ? await this.records.position(topic, partition, offset)
          : new Map([[partition, Number(offset)]])
      const page = await this.records.read(topic, positions, limitsOf(request))
      return pageAnswer(page, String(page.next.get(partition)))
    } catch (error) {
      return clientProblem(error)
    }
  }

  async readTopic(request: HttpRequest): Promise<HttpAnswer> {
    const topic = request.parameters['topic']!
    checkQuota(request.traffic!, 'consume')
    try {
      const positions = await this.#begin(topic, request.query['cursor']!)
      const page = await this.records.read(topic, positions, limitsOf(request))
      return pageAnswer(page, cursorOf(page.next))
    } catch (error) {
      return clientProblem(error)
    }
  }

  /** Records as they come, each with the cursor behind it as its id. A client that comes back says the last one that it has. */
  async watch(request: HttpRequest): Promise<HttpAnswer> {
    const topic = request.parameters['topic']!
    try {
      const cursor = request.headers?.['last-event-id'] ?? request.query['cursor']!
      const positions = await this.#begin(topic, cursor)
      return eventsAnswer(this.#events(topic, positions, request))
    } catch (error) {
      return clientProblem(error)
    }
  }

  async *#events(topic: string, begin: Positions, request: HttpRequest): AsyncGenerator<HttpEvent | null> {
    const { aborted } = request
    const traffic = request.traffic!
    const positions = new Map(begin)
    // The head of the answer leaves with the first event.
    yield null
    while (!aborted.aborted && !this.records.isDraining) {
      const throttle = traffic.throttle('consume')
      if (throttle !== null) {
        await this.#pause(Math.min(throttle.delayMs, MS_OF_SECOND))
        yield null
        continue
      }
      if (yield* this.#eventsOfPage(topic, positions, request)) continue
      await this.#pause(MS_OF_SECOND)
      yield null
    }
  }

  /** Sends the next page and advances `positions`. Returns false if the page was dropped because the user's memory is full. */
  async *#eventsOfPage(
    topic: string,
    positions: Map<number, number>,
    request: HttpRequest,
  ): AsyncGenerator<HttpEvent | null, boolean> {
    const traffic = request.traffic!
    const { memory } = traffic
    // Partitions may have been added since the last page.
    const current = await this.records.positions(topic, 'earliest', positions)
    for (const [partition, offset] of current) positions.set(partition, offset)
    const page = await this.records.read(topic, positions, { ...WATCH, aborted: request.aborted, traffic })
    const bytes = page.jsonBytes > SMALL_PAGE_BYTES ? page.jsonBytes : 0
    // Streams leave half of the memory to the user's other requests.
    if (bytes > 0 && (memory.usedBytes > memory.capacityBytes / 2 || !memory.fits(1))) return false
    memory.add(bytes)
    try {
      for (const record of page.records) {
        positions.set(record.partition, record.offset + 1)
        yield { id: cursorOf(positions), data: jsonRecord(record, false) }
      }
      for (const [partition, offset] of page.next) positions.set(partition, offset)
      if (page.records.length === 0) yield null
      if (bytes > 0) await request.flushed!()
      return true
    } finally {
      memory.add(-bytes)
    }
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#environment.setTimer(delayMs, resolve))
  }

  /** The positions that a cursor says. Partitions that have come since are read from their beginning. */
  #begin(topic: string, cursor: string): Promise<Positions> {
    if (cursor === 'earliest' || cursor === 'latest') return this.records.positions(topic, cursor)
    const known = positionsOf(cursor)
    if (known === null)
      throw httpProblem(
        'bad-request',
        'invalid cursor: pass the `next` value of the previous page, `earliest` or `latest`',
      )
    return this.records.positions(topic, 'earliest', known)
  }
}

function recordAt(record: unknown, index: number): OutgoingRecord {
  return recordOfJson(record, (what) => {
    throw httpProblem('bad-request', `record ${index} ${what}`)
  })
}

function shownReceipt({ partition, offset, timestampMs }: Receipt): object {
  return { partition, offset, timestamp: timestampMs }
}

function limitsOf({ query, aborted, traffic }: HttpRequest): PageLimits {
  return {
    recordsMax: Number(query['limit']),
    waitMs: Number(query['wait']) * MS_OF_SECOND,
    aborted,
    traffic: traffic!,
  }
}

function pageAnswer({ records }: Page, next: string): HttpAnswer {
  return jsonAnswer(200, { records: records.map((record) => jsonRecord(record, false)), next })
}
