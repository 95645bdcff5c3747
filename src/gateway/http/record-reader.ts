import { getOrCreate } from '../../base/collections.ts'
import { InvalidResponseError, KafkaError } from '../../kafka-client/client-error.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import {
  type FetchEntry,
  type FetchOutcome,
  fetchPartitions,
} from '../../kafka-client/consume/fetch-request.ts'
import { partitionKey } from '../../kafka-client/topic-partition.ts'
import type { UserTraffic } from '../../model/broker/user-traffic.ts'
import { buildRecordPage, type FetchedRecordPage, PAGE_BYTES_MAX, type ReadPositions } from './record-page.ts'
import { quotaBytesOf } from './record-quotas.ts'

/** The limits for reading one page of records. */
export interface PageLimits {
  readonly recordsMax: number
  /** How long to wait for the first record. With 0, the read returns immediately. */
  readonly waitMs: number
  /** Cancels the read, for example when the client disconnects. */
  readonly aborted: AbortSignal
  readonly traffic: UserTraffic
}

/** The fetch size shared by all concurrent reads of one user. Each read still gets at least one batch. */
const USER_BYTES_MAX = 4 * PAGE_BYTES_MAX
/** Starting a read may open a connection, which costs about as much as decoding this many bytes. */
const READ_START_COST_BYTES = 64 * 1024
/**
 * A client takes an empty page for the end of the topic, so a read continues after a fetch that has only aborted records or
 * markers. Those can fill a fetch, because it ends with its segment or archived object.
 */
const SKIPPING_FETCHES_MAX = 16
const RESPONSE_GRACE_MS = 10_000
/**
 * The maximum fetch wait if a read spans several leaders. A record from one leader is delayed until the other
 * leaders respond.
 */
const MULTI_LEADER_WAIT_MS_MAX = 250

/**
 * Reads committed records from partition leaders. Each concurrent read has its own connection to a leader, so
 * long polls do not block each other. Later reads reuse the connections.
 */
export class RecordReader {
  readonly #cluster: Cluster
  readonly #busyChannels = new Set<number>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /**
   * Reads one page of records, starting at the given offsets.
   * @throws ClientError if the fetch fails
   */
  async read(topic: string, positions: ReadPositions, limits: PageLimits): Promise<FetchedRecordPage> {
    const { environment } = this.#cluster
    const deadlineMs = environment.monotonicMs() + limits.waitMs
    const { traffic } = limits
    await traffic.nextSlice(READ_START_COST_BYTES)
    let next = positions
    for (let fetchCount = 1; ; fetchCount++) {
      const remainingMs = Math.max(0, deadlineMs - environment.monotonicMs())
      const fetched = await this.#withChannel((channel) =>
        this.#cluster.withRetries({ topics: [topic] }, () =>
          this.#fetch(topic, next, remainingMs, channel, limits),
        ),
      )
      await traffic.nextSlice(fetched.reduce((sum, { bytes }) => sum + bytes.length, 0))
      const page = await buildRecordPage(fetched, next, limits.recordsMax)
      traffic.chargeBytes('consume', quotaBytesOf(page.records))
      const mayContinue = remainingMs > 0 || (fetched.length > 0 && fetchCount < SKIPPING_FETCHES_MAX)
      if (page.records.length > 0 || !mayContinue || limits.aborted.aborted) return page
      next = page.next
    }
  }

  /**
   * Reserves a channel (one connection per leader) for `work`. A read must not hold a channel while it waits
   * in its user's queue: other users would have to open new connections, each with a TLS handshake and a
   * login.
   */
  async #withChannel<Result>(work: (channel: number) => Promise<Result>): Promise<Result> {
    let channel = 0
    while (this.#busyChannels.has(channel)) channel++
    this.#busyChannels.add(channel)
    try {
      return await work(channel)
    } finally {
      this.#busyChannels.delete(channel)
    }
  }

  /** Fetches from all leaders in parallel, and returns the results of the partitions that have data. */
  async #fetch(
    topic: string,
    positions: ReadPositions,
    waitMs: number,
    channel: number,
    limits: PageLimits,
  ): Promise<readonly FetchOutcome[]> {
    if (limits.aborted.aborted) return []
    const { id } = await this.#cluster.topic(topic)
    const byNode = new Map<number, FetchEntry[]>()
    for (const [partition, offset] of positions) {
      const nodeId = await this.#cluster.leader(topic, partition)
      getOrCreate(byNode, nodeId, () => []).push({ topic, topicId: id, partition, offset })
    }
    const maxWaitMs = byNode.size > 1 ? Math.min(waitMs, MULTI_LEADER_WAIT_MS_MAX) : waitMs
    const fetches = [...byNode].map(([nodeId, entries]) =>
      this.#fetchFromBroker(nodeId, entries, maxWaitMs, channel, limits),
    )
    return (await Promise.all(fetches)).flat()
  }

  async #fetchFromBroker(
    nodeId: number,
    entries: readonly FetchEntry[],
    maxWaitMs: number,
    channel: number,
    { aborted, traffic }: PageLimits,
  ): Promise<readonly FetchOutcome[]> {
    const connection = await this.#cluster.connection(nodeId, `fetch:${channel}`)
    if (aborted.aborted) return []
    const closeConnection = (): void => connection.close()
    aborted.addEventListener('abort', closeConnection, { once: true })
    const readerCount = Math.max(1, traffic.waiting('topic').usedBytes)
    const maxBytes = Math.min(PAGE_BYTES_MAX, Math.ceil(USER_BYTES_MAX / readerCount))
    const limits = {
      maxWaitMs,
      minBytes: 1,
      maxBytes,
      partitionBytesMax: maxBytes,
      isolationLevel: 1,
    } as const
    try {
      const timeoutMs = maxWaitMs + RESPONSE_GRACE_MS
      const { outcomes } = await fetchPartitions(connection, entries, limits, { timeoutMs })
      return entries.flatMap((entry) => outcomeOf(entry, outcomes))
    } catch (error) {
      if (aborted.aborted) return []
      throw error
    } finally {
      aborted.removeEventListener('abort', closeConnection)
    }
  }
}

function outcomeOf(entry: FetchEntry, outcomes: ReadonlyMap<string, FetchOutcome>): readonly FetchOutcome[] {
  const { topic, partition, offset } = entry
  const outcome = outcomes.get(partitionKey(topic, partition))
  if (outcome === undefined)
    throw new InvalidResponseError(`the broker's fetch response is missing partition ${topic} [${partition}]`)
  if (outcome.errorCode !== 0)
    throw new KafkaError(outcome.errorCode, `read ${topic} [${partition}] at offset ${offset}`)
  return outcome.bytes.length === 0 ? [] : [outcome]
}
