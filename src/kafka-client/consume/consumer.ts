import { POOLED_BUFFER_BYTES_MAX } from '../../base/buffer-pool.ts'
import { getOrCreate } from '../../base/collections.ts'
import { asError } from '../../base/errors.ts'
import { Wakeup } from '../../base/timing.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { ClientError, InvalidResponseError, KafkaError, missingEntryError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { ResponseBufferPool } from '../connection/response-buffer-pool.ts'
import type { ConsumedRecord } from '../record.ts'
import { backoff, DEFAULT_RETRY_POLICY } from '../retry.ts'
import { type PartitionOffset, partitionKey, type TopicPartition } from '../topic-partition.ts'
import { type FetchEntry, type FetchLimits, type FetchOutcome, fetchPartitions } from './fetch-request.ts'
import { decodeFetched, usesZstd } from './fetched-records.ts'
import { type IsolationLevel, offsetsAt } from './offset-lookup.ts'

/** Fetch and retry options for `Consumer`. */
export interface ConsumerOptions {
  /** How long the broker may wait for `minBytes` of data before it responds to a fetch. */
  readonly maxWaitMs?: number
  /**
   * 0 for read_uncommitted, or 1 for read_committed, which hides aborted and open transactions. Default: 1.
   */
  readonly isolationLevel?: IsolationLevel
  /**
   * The position to reset to if an offset is out of range. With `fail`, `poll` throws OFFSET_OUT_OF_RANGE
   * instead.
   */
  readonly offsetReset?: 'earliest' | 'latest' | 'fail'
  /** How long retriable errors on a partition are retried before `poll` throws the last one. */
  readonly retryTimeoutMs?: number
  /** Whether records are valid only until the next `poll`, so that their memory can be reused. Default: false. */
  readonly reusesBuffers?: boolean
}

const DEFAULTS = {
  maxWaitMs: 500,
  isolationLevel: 1,
  offsetReset: 'earliest',
  retryTimeoutMs: 60_000,
  reusesBuffers: false,
} as const satisfies Required<ConsumerOptions>

const FETCH_SIZES = { minBytes: 1, maxBytes: 16 * 1024 * 1024, partitionBytesMax: 1024 * 1024 }

/** The time added to a fetch's `maxWaitMs` to get the client-side request timeout. */
const RESPONSE_GRACE_MS = 30_000

interface PartitionFetchState extends TopicPartition {
  offset: number
  /**
   * True while a fetch is in flight or the partition is backing off after an error. No new fetch starts
   * meanwhile.
   */
  isBusy: boolean
  /** Data fetched from broker `nodeId` that `poll` has not returned yet, or null. */
  fetched: FetchOutcome | null
  nodeId: number
  failures: number
  failingSinceMs: number
}

/**
 * A consumer with manually assigned partitions and offsets, and no group. It prefetches with one in-flight
 * request per broker. A partition is fetched again once `poll` has returned its buffered records.
 */
export class Consumer {
  readonly #cluster: Cluster
  readonly #options: Required<ConsumerOptions> & FetchLimits
  readonly #partitions = new Map<string, PartitionFetchState>()
  readonly #busyNodes = new Set<number>()
  readonly #paused = new Set<string>()
  readonly #bufferPool: ResponseBufferPool | undefined
  /** The bytes of the records that `poll` returned last. */
  #polled: Buffer | null = null
  #failure: Error | null = null
  readonly #wakeup = new Wakeup()
  #isClosed = false

  constructor(cluster: Cluster, options: ConsumerOptions = {}) {
    this.#cluster = cluster
    this.#bufferPool = options.reusesBuffers ? new ResponseBufferPool() : undefined
    // A response must fit a pooled buffer, with its headers.
    const maxBytes = options.reusesBuffers ? POOLED_BUFFER_BYTES_MAX - 32 * 1024 : FETCH_SIZES.maxBytes
    this.#options = { ...FETCH_SIZES, maxBytes, ...DEFAULTS, ...options }
  }

  /** Replaces the assigned partitions and their offsets. Discards all buffered records. */
  assign(partitions: readonly PartitionOffset[]): void {
    this.#clearAssignment()
    this.#failure = null
    for (const { topic, partition, offset } of partitions)
      this.#partitions.set(partitionKey(topic, partition), {
        topic,
        partition,
        offset,
        isBusy: false,
        fetched: null,
        nodeId: -1,
        failures: 0,
        failingSinceMs: 0,
      })
  }

  /**
   * Stops returning a partition's records until it is resumed or assigned again. An in-flight fetch may still
   * complete and be buffered.
   */
  pause({ topic, partition }: TopicPartition): void {
    this.#paused.add(partitionKey(topic, partition))
  }

  /** Resumes a paused partition. */
  resume({ topic, partition }: TopicPartition): void {
    this.#paused.delete(partitionKey(topic, partition))
    this.#wakeup.wake()
  }

  /**
   * Returns the next offset of each assigned partition, past the records that `poll` has returned and any
   * transaction markers and gaps.
   */
  positions(): PartitionOffset[] {
    return [...this.#partitions.values()].map(({ topic, partition, offset }) => ({
      topic,
      partition,
      offset,
    }))
  }

  /**
   * Returns the next records of one partition, in order. Returns an empty array after `timeoutMs`, or if a
   * fetch contained only transaction markers and aborted records.
   * @throws ClientError if an error is not retriable or lasts longer than `retryTimeoutMs`
   */
  async poll(timeoutMs: number): Promise<ConsumedRecord[]> {
    const { environment } = this.#cluster
    const deadlineMs = environment.monotonicMs() + timeoutMs
    const polled = this.#polled
    this.#polled = null
    // The partitions of one response share its buffer.
    if (
      polled &&
      ![...this.#partitions.values()].some(({ fetched }) => fetched?.bytes.buffer === polled.buffer)
    )
      this.#bufferPool?.release(polled)
    while (!this.#isClosed) {
      if (this.#failure !== null) throw this.#takeFailure()
      const ready = this.#nextReady()
      if (ready !== undefined) return this.#drainFetched(ready)
      this.#fetchIdle()
      const remainingMs = deadlineMs - environment.monotonicMs()
      if (remainingMs <= 0) return []
      await this.#wakeup.waitAtMost(this.#cluster.environment, remainingMs)
    }
    return []
  }

  /** Stops consuming. Does not close the `Cluster`. */
  close(): void {
    this.#isClosed = true
    this.#clearAssignment()
    this.#wakeup.wake()
  }

  #clearAssignment(): void {
    for (const state of this.#partitions.values()) this.#cluster.stalls.clear(state)
    this.#partitions.clear()
    this.#paused.clear()
  }

  #takeFailure(): Error {
    const failure = this.#failure!
    this.#failure = null
    return failure
  }

  #nextReady(): PartitionFetchState | undefined {
    for (const [key, state] of this.#partitions) {
      if (state.fetched === null || this.#paused.has(key)) continue
      // Move the partition to the end of the map so that it cannot starve the others.
      this.#partitions.delete(key)
      this.#partitions.set(key, state)
      return state
    }
    return undefined
  }

  async #drainFetched(state: PartitionFetchState): Promise<ConsumedRecord[]> {
    const fetched = state.fetched!
    if (usesZstd(fetched.bytes)) await loadCompression()
    const { records, nextOffset } = decodeFetched(fetched, state.offset)
    if (nextOffset === state.offset && fetched.bytes.length > 0)
      throw new InvalidResponseError(
        `the fetch response for ${state.topic} [${state.partition}] contains no complete record batch`,
      )
    if (this.#bufferPool) this.#polled = fetched.bytes
    state.fetched = null
    state.offset = nextOffset
    this.#fetchIdle()
    return records
  }

  /**
   * Starts fetches for idle partitions. Skips brokers with an in-flight fetch or buffered records: a fetch of
   * only their quiet partitions would long-poll and delay the active ones.
   */
  #fetchIdle(): void {
    const idle: PartitionFetchState[] = []
    for (const [key, state] of this.#partitions)
      if (!state.isBusy && state.fetched === null && !this.#paused.has(key)) idle.push(state)
    if (idle.length === 0 || this.#isClosed) return
    for (const state of idle) state.isBusy = true
    void this.#fetch(idle)
  }

  async #fetch(states: readonly PartitionFetchState[]): Promise<void> {
    const byNode = new Map<number, PartitionFetchState[]>()
    for (const state of states) {
      try {
        const nodeId = await this.#cluster.leader(state.topic, state.partition)
        if (this.#busyNodes.has(nodeId) || this.#hasBufferedFrom(nodeId)) state.isBusy = false
        else getOrCreate(byNode, nodeId, () => []).push(state)
      } catch (error) {
        this.#handleFailure(state, error)
      }
    }
    await Promise.all([...byNode].map(([nodeId, list]) => this.#fetchFrom(nodeId, list)))
  }

  #hasBufferedFrom(nodeId: number): boolean {
    for (const [key, state] of this.#partitions)
      if (state.fetched !== null && state.nodeId === nodeId && !this.#paused.has(key)) return true
    return false
  }

  async #fetchFrom(nodeId: number, states: readonly PartitionFetchState[]): Promise<void> {
    this.#busyNodes.add(nodeId)
    try {
      const outcomes = await this.#sendFetch(nodeId, states)
      for (const state of states)
        this.#handleOutcome(state, nodeId, outcomes.get(partitionKey(state.topic, state.partition)))
    } catch (error) {
      for (const state of states) this.#handleFailure(state, error)
    } finally {
      this.#busyNodes.delete(nodeId)
      this.#wakeup.wake()
    }
  }

  async #sendFetch(
    nodeId: number,
    states: readonly PartitionFetchState[],
  ): Promise<Map<string, FetchOutcome>> {
    const entries: FetchEntry[] = []
    for (const { topic, partition, offset } of states)
      entries.push({ topic, partition, offset, topicId: (await this.#cluster.topic(topic)).id })
    const broker = { cluster: this.#cluster, nodeId, channel: 'fetch' } as const
    const timeoutMs = this.#options.maxWaitMs + RESPONSE_GRACE_MS
    const options = { timeoutMs, ...(this.#bufferPool && { bufferPool: this.#bufferPool }) }
    return (await fetchPartitions(broker, entries, this.#options, options)).outcomes
  }

  #handleOutcome(state: PartitionFetchState, nodeId: number, outcome: FetchOutcome | undefined): void {
    const { topic, partition } = state
    if (outcome === undefined) {
      this.#handleFailure(state, missingEntryError(`${topic} [${partition}]`))
    } else if (
      outcome.errorCode === ERROR_CODES.OFFSET_OUT_OF_RANGE &&
      this.#options.offsetReset !== 'fail'
    ) {
      void this.#resetOffset(state, this.#options.offsetReset)
    } else if (outcome.errorCode !== 0) {
      this.#handleFailure(
        state,
        new KafkaError(outcome.errorCode, `read ${topic} [${partition}] at offset ${state.offset}`),
      )
    } else {
      state.isBusy = false
      state.failures = 0
      this.#cluster.stalls.clear(state)
      state.nodeId = nodeId
      if (outcome.bytes.length > 0) state.fetched = outcome
    }
  }

  async #resetOffset(state: PartitionFetchState, kind: 'earliest' | 'latest'): Promise<void> {
    const { topic, partition } = state
    try {
      const offsets = await offsetsAt(this.#cluster, [state], { kind }, this.#options.isolationLevel)
      state.offset = offsets.get(partitionKey(topic, partition))!
      state.isBusy = false
      this.#wakeup.wake()
    } catch (error) {
      this.#handleFailure(state, error)
    }
  }

  /** Backs off the partition after a retriable error, or stores the error for `poll` to throw. */
  #handleFailure(state: PartitionFetchState, error: unknown): void {
    if (this.#partitions.get(partitionKey(state.topic, state.partition)) !== state) return
    const { environment } = this.#cluster
    const nowMs = environment.monotonicMs()
    if (state.failures === 0) state.failingSinceMs = nowMs
    state.failures++
    const canRetry = nowMs - state.failingSinceMs < this.#options.retryTimeoutMs
    if (error instanceof ClientError && error.retriable && canRetry) {
      this.#cluster.recordRetry(state, error)
      this.#cluster.invalidateTopic(state.topic)
      environment.setTimer(backoff(DEFAULT_RETRY_POLICY, state.failures, environment.random()), () => {
        state.isBusy = false
        this.#wakeup.wake()
      })
      return
    }
    this.#cluster.stalls.clear(state)
    state.isBusy = false
    // If the caller polls again, the partition gets a new retry timeout, so that it does not fail every poll.
    state.failures = 0
    this.#failure = asError(error)
    this.#wakeup.wake()
  }
}
