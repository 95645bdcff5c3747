import { rethrowAssertion } from '../../../base/assert.ts'
import { ByteAccount } from '../../../base/byte-account.ts'
import { ByteBudget } from '../../../base/byte-budget.ts'
import { addTo, chunksOf, groupBy } from '../../../base/collections.ts'
import { RateThrottle } from '../../../base/rate-throttle.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { sleep, Wakeup } from '../../../base/timing.ts'
import { uuidToString, ZERO_UUID } from '../../../base/uuid.ts'
import { missingEntryError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { ResponseBufferPool } from '../../../kafka-client/connection/response-buffer-pool.ts'
import {
  type FetchOutcome,
  fetchPartition,
  withoutWait,
} from '../../../kafka-client/consume/fetch-request.ts'
import { READ_COMMITTED, resolveOffsetRanges } from '../../../kafka-client/consume/offset-lookup.ts'
import { type TopicMetadata, toTopicMetadata } from '../../../kafka-client/topic-metadata.ts'
import { partitionKey, type TopicPartition } from '../../../kafka-client/topic-partition.ts'
import type { Link, OffsetRange } from '../../../model/broker/link.ts'
import type { MirrorDependencies } from '../mirror-dependencies.ts'
import { openSourceCluster } from '../source-cluster.ts'
import { type FetchContext, FetchLoop } from './fetch-loop.ts'
import type { MirrorLink, MirrorPartition } from './mirror-partition.ts'
import { MirrorStopped } from './mirror-steps.ts'

/** The total size of the fetches that a broker has in flight, and the bounds of one. */
const FETCH_BYTES_TOTAL = 96 * 1024 * 1024
const FETCH_BYTES_MAX = 32 * 1024 * 1024
const FETCH_BYTES_MIN = 256 * 1024
/** The memory for a link's responses until they are written, even if the source ignores the requested sizes. */
const MEMORY_BYTES_MAX = 512 * 1024 * 1024
/** A throttled link fetches the bytes of this many seconds at a time. */
const THROTTLE_WINDOW_SECONDS = 0.5
/** The partitions of one link that a broker compares with their source at a time. A large one can need 64 MiB. */
const COMPARISONS_MAX = 16
const LARGE_COMPARISONS_MAX = 2
const TOPICS_PER_REQUEST = 100
/** The minimum time between two lookups of the source's leaders. */
const LOOKUP_INTERVAL_MS = 20
/** How often the next broker of the source is queried, to confirm the leaders. */
const CONFIRM_INTERVAL_MS = 1_000

/** The state that all links of a broker share. */
export interface SharedFetchState {
  readonly buffers: ResponseBufferPool
  loopCount: number
  /** The bytes fetched since the broker started, by link. */
  readonly fetchedBytes: Map<string, number>
  /** The offsets that were skipped since the broker started, by link. */
  readonly skippedCounts: Map<string, number>
}

/**
 * One version of a link on one broker. Looks up the source's leader for each partition that has no route, and runs
 * a `FetchLoop` for each of those brokers.
 */
export class SourceLink implements MirrorLink {
  readonly link: Link
  readonly comparisons = new ByteBudget(COMPARISONS_MAX)
  readonly comparisonTurns = new SerialQueue()
  readonly largeComparisons = new ByteBudget(LARGE_COMPARISONS_MAX)
  readonly #dependencies: MirrorDependencies
  readonly #shared: SharedFetchState
  readonly #unrouted = new Set<MirrorPartition>()
  readonly #loops = new Map<number, FetchLoop>()
  readonly #closed = new AbortController()
  readonly #wakeup = new Wakeup()
  readonly #memory = new ByteAccount(MEMORY_BYTES_MAX)
  #cluster: Cluster | null = null
  readonly #throttle: RateThrottle
  /** The monotonic time until which the loops need the whole throttle, because they are behind. */
  #behindUntilMs = 0

  constructor(link: Link, dependencies: MirrorDependencies, shared: SharedFetchState) {
    this.link = link
    this.#dependencies = dependencies
    this.#shared = shared
    const rate = link.bytesPerSecondMax ?? Number.POSITIVE_INFINITY
    // The round trip counts towards the pause, up to one window.
    this.#throttle = new RateThrottle(dependencies.environment, rate, THROTTLE_WINDOW_SECONDS * 1000)
    void this.#run()
    void this.#watchLeaders()
  }

  /** Copies a partition until it is finished. */
  add(partition: MirrorPartition): void {
    this.#unrouted.add(partition)
    this.#wakeup.wake()
  }

  async rangeOf(address: TopicPartition, isolation: 0 | 1 = READ_COMMITTED): Promise<OffsetRange> {
    const [starts, ends] = await resolveOffsetRanges(await this.#open(), [address], isolation)
    const key = partitionKey(address.topic, address.partition)
    return [starts.get(key)!, ends.get(key)!]
  }

  async read(
    address: TopicPartition,
    offset: number,
    bytesMax: number,
    isUrgent: boolean,
  ): Promise<FetchOutcome> {
    const { environment } = this.#dependencies
    const { admit, onFetched } = this.#fetchContext()
    // A comparison that delays the copy causes the next gap, and thus the next comparison.
    while (!isUrgent && environment.monotonicMs() < this.#behindUntilMs)
      await sleep(environment, THROTTLE_WINDOW_SECONDS * 1000)
    const limits = withoutWait(isUrgent ? bytesMax : Math.min(bytesMax, await admit()), READ_COMMITTED)
    // The loop's connection is busy with a request that waits for records.
    const outcome = await fetchPartition(await this.#open(), address, offset, limits, 'fetch:1')
    if (isUrgent) addTo(this.#shared.fetchedBytes, this.link.name, outcome.bytes.length)
    else onFetched(outcome.bytes.length, false)
    return outcome
  }

  async #open(): Promise<Cluster> {
    const dependencies = this.#dependencies
    const opened =
      this.#cluster ??
      (await openSourceCluster(this.link, dependencies.keyring, dependencies, { memory: this.#memory }))
    // A comparison and the lookup of leaders can connect at the same time.
    this.#cluster ??= opened
    if (opened !== this.#cluster || this.#closed.signal.aborted) opened.close()
    return this.#cluster
  }

  onSkipped(count: number): void {
    addTo(this.#shared.skippedCounts, this.link.name, count)
  }

  close(): void {
    this.#closed.abort()
    this.#cluster?.close()
    this.#wakeup.wake()
  }

  async #run(): Promise<void> {
    const { environment } = this.#dependencies
    const { signal } = this.#closed
    while (!signal.aborted) {
      const nowMs = environment.monotonicMs()
      const due: MirrorPartition[] = []
      let nextMs = Number.POSITIVE_INFINITY
      for (const partition of this.#unrouted) {
        const { phase } = partition
        if (phase.name !== 'unrouted') this.#unrouted.delete(partition)
        else if (phase.retryAtMs <= nowMs) due.push(partition)
        else nextMs = Math.min(nextMs, phase.retryAtMs)
      }
      if (due.length > 0) await this.#route(due)
      else if (this.#unrouted.size === 0) await this.#wakeup.wait()
      else await this.#wakeup.waitAtMost(environment, nextMs - nowMs)
      await sleep(environment, LOOKUP_INTERVAL_MS, signal)
    }
  }

  /** A Kafka leader that is cut off from its cluster keeps serving fetches. Only another broker knows of its successor. */
  async #watchLeaders(): Promise<void> {
    const { signal } = this.#closed
    const pending = new Set<number>()
    for (let turn = 0; !signal.aborted; turn++) {
      const nodeIds = this.#cluster?.nodeIds ?? []
      const nodeId = nodeIds[turn % nodeIds.length]
      if (nodeId !== undefined && !pending.has(nodeId)) {
        pending.add(nodeId)
        // A failure confirms nothing, so it shows as lag.
        void this.#confirmLeaders(nodeId)
          .catch(rethrowAssertion)
          .finally(() => pending.delete(nodeId))
      }
      await sleep(this.#dependencies.environment, CONFIRM_INTERVAL_MS, signal)
    }
  }

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  async #confirmLeaders(nodeId: number): Promise<void> {
    const routed = [...this.#loops.values()].flatMap(({ partitions }) => [...partitions])
    const byTopic = groupBy(routed, ({ mirror }) => mirror!.topic)
    const topics = Array.from(byTopic.keys(), (name) => ({ name, topicId: ZERO_UUID }))
    if (topics.length === 0) return
    const sentAtMs = this.#dependencies.environment.monotonicMs()
    const response = await this.#cluster!.sendToNode(nodeId, 'Metadata', {
      topics,
      allowAutoTopicCreation: false,
    })
    // Otherwise, a broker that the source has added since the last lookup would never be queried.
    if (response.brokers.length > this.#cluster!.nodeIds.length) await this.#cluster!.describeTopics([])
    for (const [name, [topic]] of groupBy(response.topics, ({ name }) => name ?? '')) {
      const partitions = topic!.errorCode === 0 ? toTopicMetadata(topic!).partitions : []
      for (const { route, partition } of byTopic.get(name) ?? []) {
        const found = partitions[partition.index]
        if (route === null || found === undefined || found.leaderEpoch < route.leaderEpoch) continue
        // A broker that is cut off itself can report that there is no leader.
        if (found.leaderId < 0) continue
        if (found.leaderEpoch > route.leaderEpoch || found.leaderId !== route.nodeId) route.isDeposed = true
        else if (found.replicas.length <= 1) route.confirmedMs = Number.POSITIVE_INFINITY
        // A leader can confirm itself only if no other replica is in sync.
        else if (nodeId !== route.nodeId || found.inSync.length <= 1) route.confirmedMs = sentAtMs
      }
    }
  }

  async #route(partitions: readonly MirrorPartition[]): Promise<void> {
    const byTopic = groupBy(partitions, ({ mirror }) => mirror!.topic)
    try {
      const cluster = await this.#open()
      for (const names of chunksOf([...byTopic.keys()], TOPICS_PER_REQUEST)) {
        if (this.#closed.signal.aborted) return
        const found = new Map((await cluster.describeTopics(names)).map((topic) => [topic.name, topic]))
        for (const name of names) {
          let topic: TopicMetadata | undefined
          for (const partition of byTopic.get(name)!) {
            try {
              if (!found.has(name)) throw missingEntryError(`topic ${name}`)
              topic ??= toTopicMetadata(found.get(name)!)
              this.#assign(partition, topic)
            } catch (error) {
              this.#onFailed(partition, error)
            }
          }
          byTopic.delete(name)
        }
      }
    } catch (error) {
      for (const partition of [...byTopic.values()].flat()) this.#onFailed(partition, error)
    }
  }

  #assign(partition: MirrorPartition, { id, name, partitions }: TopicMetadata): void {
    const { topicId } = partition.mirror!
    if (topicId !== '' && topicId !== uuidToString(id))
      throw new MirrorStopped(
        'diverged',
        `the source's topic ${name} was deleted and created again`,
        'delete',
      )
    const { index } = partition.partition
    const found = partitions[index]
    if (found?.index !== index || found.leaderId < 0)
      throw new Error(`the source has no leader for ${name} [${index}]`)
    const nodeId = found.leaderId
    const confirmedMs = found.replicas.length > 1 ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY
    // Comparisons must read the same leader.
    this.#cluster!.invalidateTopic(name)
    partition.setRoute({ nodeId, leaderEpoch: found.leaderEpoch, topicId: id, confirmedMs })
    this.#unrouted.delete(partition)
    const running = this.#loops.get(nodeId)
    const loop = running ?? new FetchLoop(nodeId, this.#fetchContext())
    loop.partitions.add(partition)
    if (running !== undefined) return
    this.#loops.set(nodeId, loop)
    this.#shared.loopCount++
    void loop.run(() => {
      this.#loops.delete(nodeId)
      this.#shared.loopCount--
    })
  }

  #onFailed(partition: MirrorPartition, error: unknown): void {
    partition.fail(error)
    // Makes the next lookup use another broker, because this one may have stale metadata.
    if (error instanceof Error) this.#cluster?.recordRetry(this, error)
    this.add(partition)
  }

  #fetchContext(): FetchContext {
    const { environment } = this.#dependencies
    const { signal } = this.#closed
    const { name, bytesPerSecondMax = Number.POSITIVE_INFINITY } = this.link
    const { buffers, fetchedBytes } = this.#shared
    return {
      link: this,
      environment,
      buffers,
      memory: this.#memory,
      signal,
      connect: (nodeId) => this.#cluster!.connection(nodeId, 'fetch'),
      admit: async () => {
        await this.#throttle.wait(signal)
        const share = Math.max(FETCH_BYTES_MIN, FETCH_BYTES_TOTAL / this.#shared.loopCount)
        const allowed = (bytesPerSecondMax * THROTTLE_WINDOW_SECONDS) / Math.max(1, this.#loops.size)
        return Math.ceil(Math.min(FETCH_BYTES_MAX, share, allowed))
      },
      onFetched: (byteLength, isBehind) => {
        fetchedBytes.set(name, (fetchedBytes.get(name) ?? 0) + byteLength)
        const throttledUntilMs = this.#throttle.charge(byteLength)
        if (isBehind && Number.isFinite(bytesPerSecondMax))
          this.#behindUntilMs = throttledUntilMs + 2 * THROTTLE_WINDOW_SECONDS * 1000
      },
      onFailed: (partition, error) => this.#onFailed(partition, error),
    }
  }
}
