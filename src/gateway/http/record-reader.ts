import type { UserTraffic } from '../../base/user-traffic.ts'
import { BadAnswerError, KafkaError, throwOnError } from '../../client/client-error.ts'
import type { Cluster } from '../../client/cluster.ts'
import {
  type FetchEntry,
  type FetchOutcome,
  fetchOutcomes,
  fetchRequest,
  fetchVersionMax,
} from '../../client/fetch-request.ts'
import { partitionKey } from '../../client/position.ts'
import { PAGE_BYTES_MAX, type Page, type Positions, pageOf } from './record-page.ts'
import { quotaBytesOf } from './record-quotas.ts'

/** The limits of a page. */
export interface PageLimits {
  readonly recordsMax: number
  /** The time that the first record may take to come; 0: what is there now. */
  readonly waitMs: number
  /** Fires when nobody wants the page any more. */
  readonly aborted: AbortSignal
  readonly traffic: UserTraffic
}

/** The bytes that all concurrent reads of one user fetch. Each read still gets at least one batch. */
const USER_BYTES_MAX = 4 * PAGE_BYTES_MAX
/** Starting a read may open a connection, which costs about as much as decoding this many bytes. */
const START_BYTES = 64 * 1024
const ANSWER_GRACE_MS = 10_000
/** With several leaders the first record comes from one of them, while the others are asked for as long as this. */
const WAIT_OF_SEVERAL_MS = 250

/**
 * Reads committed records from the leaders of their partitions. Readers wait side by side, each with a connection of its own to a
 * leader, which the next one uses after it.
 */
export class RecordReader {
  readonly #cluster: Cluster
  readonly #lanes = new Set<number>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** Reads on from these positions. Throws ClientError. */
  async read(topic: string, positions: Positions, limits: PageLimits): Promise<Page> {
    const { environment } = this.#cluster
    const deadlineMs = environment.monotonicMs() + limits.waitMs
    const { traffic } = limits
    await traffic.nextSlice(START_BYTES)
    let next = positions
    for (;;) {
      const leftMs = Math.max(0, deadlineMs - environment.monotonicMs())
      const fetched = await this.#withLane((lane) =>
        this.#cluster.retrying({ topics: [topic] }, () => this.#fetch(topic, next, leftMs, lane, limits)),
      )
      await traffic.nextSlice(fetched.reduce((sum, { bytes }) => sum + bytes.length, 0))
      const page = await pageOf(fetched, next, limits.recordsMax)
      traffic.chargeBytes('consume', quotaBytesOf(page.records))
      if (page.records.length > 0 || leftMs === 0 || limits.aborted.aborted) return page
      next = page.next
    }
  }

  /**
   * Reserves one set of connections for `work`. A read must not hold it while it waits in its user's queue: other users
   * would have to open new connections, each with a TLS handshake and a login.
   */
  async #withLane<Result>(work: (lane: number) => Promise<Result>): Promise<Result> {
    let lane = 0
    while (this.#lanes.has(lane)) lane++
    this.#lanes.add(lane)
    try {
      return await work(lane)
    } finally {
      this.#lanes.delete(lane)
    }
  }

  /** The outcomes of those partitions that have something. */
  async #fetch(
    topic: string,
    positions: Positions,
    waitMs: number,
    lane: number,
    limits: PageLimits,
  ): Promise<readonly FetchOutcome[]> {
    if (limits.aborted.aborted) return []
    const { id } = await this.#cluster.topic(topic)
    const byNode = new Map<number, FetchEntry[]>()
    for (const [partition, offset] of positions) {
      const { nodeId } = await this.#cluster.leader(topic, partition)
      const entry = { topic, topicId: id, partition, offset }
      byNode.set(nodeId, [...(byNode.get(nodeId) ?? []), entry])
    }
    const maxWaitMs = byNode.size > 1 ? Math.min(waitMs, WAIT_OF_SEVERAL_MS) : waitMs
    const asked = [...byNode].map(([nodeId, entries]) => this.#ask(nodeId, entries, maxWaitMs, lane, limits))
    return (await Promise.all(asked)).flat()
  }

  async #ask(
    nodeId: number,
    entries: readonly FetchEntry[],
    maxWaitMs: number,
    lane: number,
    { aborted, traffic }: PageLimits,
  ): Promise<readonly FetchOutcome[]> {
    const connection = await this.#cluster.connection(nodeId, `fetch:${lane}`)
    if (aborted.aborted) return []
    const end = (): void => connection.close()
    aborted.addEventListener('abort', end, { once: true })
    const maxBytes = Math.min(PAGE_BYTES_MAX, Math.ceil(USER_BYTES_MAX / Math.max(1, traffic.waitingCount)))
    const limits = { maxWaitMs, minBytes: 1, maxBytes, partitionBytesMax: maxBytes }
    try {
      const answer = await connection.request(
        'Fetch',
        fetchRequest(entries, { ...limits, isolationLevel: 1 }),
        {
          timeoutMs: maxWaitMs + ANSWER_GRACE_MS,
          versionMax: fetchVersionMax(entries),
        },
      )
      throwOnError(answer.errorCode, 'fetch')
      const outcomes = fetchOutcomes(entries, answer, 1)
      return entries.flatMap((entry) => outcomeOf(entry, outcomes))
    } catch (error) {
      if (aborted.aborted) return []
      throw error
    } finally {
      aborted.removeEventListener('abort', end)
    }
  }
}

function outcomeOf(entry: FetchEntry, outcomes: ReadonlyMap<string, FetchOutcome>): readonly FetchOutcome[] {
  const { topic, partition, offset } = entry
  const outcome = outcomes.get(partitionKey(topic, partition))
  if (outcome === undefined)
    throw new BadAnswerError(`the broker's fetch response is missing partition ${topic} [${partition}]`)
  if (outcome.errorCode !== 0)
    throw new KafkaError(outcome.errorCode, `read ${topic} [${partition}] at offset ${offset}`)
  return outcome.bytes.length === 0 ? [] : [outcome]
}
