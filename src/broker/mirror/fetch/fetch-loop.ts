import type { ByteAccount } from '../../../base/byte-account.ts'
import { sumBy } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { sleep } from '../../../base/timing.ts'
import { missingEntryError, throwOnError } from '../../../kafka-client/client-error.ts'
import type { Connection } from '../../../kafka-client/connection/connection.ts'
import type { ResponseBufferPool } from '../../../kafka-client/connection/response-buffer-pool.ts'
import { fetchPartitions } from '../../../kafka-client/consume/fetch-request.ts'
import { READ_COMMITTED } from '../../../kafka-client/consume/offset-lookup.ts'
import { groupByTopic, partitionKey } from '../../../kafka-client/topic-partition.ts'
import { whenEndReached } from './mirror-marks.ts'
import type { MirrorLink, MirrorPartition } from './mirror-partition.ts'

/** How long an idle fetch waits at the source. */
const IDLE_WAIT_MS = 500
/** The wait instead while a partition is left out until its records are replicated, and after a useless response. */
const SHORT_WAIT_MS = 20
/** With a round trip of 100 ms, this lets one partition reach about 100 MB/s. */
const PARTITION_BYTES_MAX = 16 * 1024 * 1024
const EARLIEST = -2
const LATEST = -1

/** The services that a link provides to its `FetchLoop`s. */
export interface FetchContext {
  readonly link: MirrorLink
  readonly environment: Environment
  readonly buffers: ResponseBufferPool
  /** Charged for each response until its records are written. No response is accepted while it is full. */
  readonly memory: ByteAccount
  /** Aborted when the link has changed. */
  readonly signal: AbortSignal
  connect(nodeId: number): Promise<Connection>
  /** Resolves to the maximum size of the next response, once the link's throttle allows a fetch. */
  admit(): Promise<number>
  /** @param isBehind Whether the response has used most of the admitted size, and the source has more. */
  onFetched(byteLength: number, isBehind: boolean): void
  /** Takes back a partition that has lost its route. */
  onFailed(partition: MirrorPartition, error: unknown): void
}

/**
 * Fetches the partitions that one broker of the source leads, with one request in flight. The previous response
 * is written and replicated meanwhile, so a loop holds at most two responses.
 */
export class FetchLoop {
  /** The partitions in the order of the next request. Those that received records move to the back. */
  readonly partitions = new Set<MirrorPartition>()
  readonly #nodeId: number
  readonly #context: FetchContext
  readonly #turns = new SerialQueue()
  #connection: Connection | null = null
  #previousWrite: Promise<void> = Promise.resolve()

  constructor(nodeId: number, context: FetchContext) {
    this.#nodeId = nodeId
    this.#context = context
  }

  /** Runs until no partition is left, and then calls `onEnd` synchronously. */
  async run(onEnd: () => void): Promise<void> {
    while (this.partitions.size > 0 && !this.#context.signal.aborted) {
      try {
        await this.#runOnce()
      } catch (error) {
        for (const partition of this.partitions) this.#fail(partition, error)
      }
    }
    onEnd()
  }

  async #runOnce(): Promise<void> {
    const { environment, signal } = this.#context
    const maxBytes = await this.#context.admit()
    const connection = await this.#context.connect(this.#nodeId)
    if (connection !== this.#connection) for (const partition of this.partitions) partition.onReconnect()
    this.#connection = connection
    const ready: MirrorPartition[] = []
    for (const partition of this.partitions) {
      try {
        partition.checkWritable()
        if (!partition.isBackedUp) ready.push(partition)
      } catch (error) {
        this.#fail(partition, error)
      }
    }
    const starting = ready.filter(({ fetchOffset }) => fetchOffset === null)
    if (starting.length > 0) await this.#begin(connection, starting)
    // A partition that has failed to begin can already have a cursor in the loop of another broker.
    const fetching = ready.filter((one) => this.partitions.has(one) && one.fetchOffset !== null)
    const maxWaitMs = fetching.length < this.partitions.size ? SHORT_WAIT_MS : IDLE_WAIT_MS
    const startMs = environment.monotonicMs()
    if (fetching.length > 0 && (await this.#fetch(connection, fetching, maxBytes, maxWaitMs))) return
    const remainingMs = startMs + SHORT_WAIT_MS - environment.monotonicMs()
    if (remainingMs > 0) await sleep(environment, remainingMs, signal)
  }

  async #begin(connection: Connection, partitions: readonly MirrorPartition[]): Promise<void> {
    // In this order, the start cannot exceed the end.
    const [startOf, endOf] = await Promise.all([
      listOffsets(connection, partitions, EARLIEST),
      listOffsets(connection, partitions, LATEST),
    ])
    await this.#forEach(partitions, (partition) => partition.begin(startOf(partition), endOf(partition)))
  }

  /** Resolves to whether any partition made progress. */
  async #fetch(
    connection: Connection,
    partitions: readonly MirrorPartition[],
    maxBytes: number,
    maxWaitMs: number,
  ): Promise<boolean> {
    const { buffers, memory } = this.#context
    const entries = partitions.map((partition) => ({ ...entryOf(partition), offset: partition.fetchOffset! }))
    const partitionBytesMax = Math.min(maxBytes, PARTITION_BYTES_MAX)
    const limits = {
      maxWaitMs,
      minBytes: 1,
      maxBytes,
      partitionBytesMax,
      isolationLevel: READ_COMMITTED,
    } as const
    const sentAtMs = this.#context.environment.monotonicMs()
    const { outcomes } = await fetchPartitions(connection, entries, limits, { bufferPool: buffers })
    const withRecords = [...outcomes.values()].filter(({ bytes }) => bytes.length > 0)
    const fetchedBytes = sumBy(withRecords, ({ bytes }) => bytes.length)
    const heldBytes = withRecords[0]?.bytes.buffer.byteLength ?? 0
    memory.add(heldBytes)
    const writes: Promise<boolean>[] = []
    let hasProgress = false
    let hasBacklog = false
    await this.#forEach(partitions, async (partition) => {
      const { fetchOffset } = partition
      const outcome = resultOf(outcomes, partition)
      try {
        await partition.receive(outcome, sentAtMs, this.#turns, this.#context.link)
      } finally {
        if (outcome.bytes.length > 0) writes.push(whenEndReached(partition.partition, 'written'))
      }
      hasBacklog ||= (partition.fetchOffset ?? 0) < outcome.lastStableOffset
      if (partition.fetchOffset === fetchOffset) return
      hasProgress = true
      if (this.partitions.delete(partition)) this.partitions.add(partition)
    })
    this.#context.onFetched(fetchedBytes, hasBacklog && fetchedBytes > maxBytes / 2)
    await this.#previousWrite
    this.#previousWrite = Promise.all(writes).then((results) => {
      memory.add(-heldBytes)
      if (withRecords.length > 0 && !results.includes(false)) buffers.release(withRecords[0]!.bytes)
    })
    return hasProgress
  }

  /** Runs `action` for several partitions at a time, since each may wait for a disk or a worker thread. */
  async #forEach(
    partitions: readonly MirrorPartition[],
    action: (partition: MirrorPartition) => Promise<void>,
  ): Promise<void> {
    const timeSlice = new TimeSlice(this.#context.environment)
    const run = async (partition: MirrorPartition): Promise<void> => {
      try {
        partition.checkWritable()
        await action(partition)
      } catch (error) {
        this.#fail(partition, error)
      }
    }
    const running: Promise<void>[] = []
    for (const partition of partitions) {
      running.push(run(partition))
      if (timeSlice.isExpired) await timeSlice.next()
    }
    await Promise.all(running)
  }

  #fail(partition: MirrorPartition, error: unknown): void {
    this.partitions.delete(partition)
    this.#context.onFailed(partition, error)
  }
}

function entryOf({ mirror, partition, route }: MirrorPartition) {
  return { topic: mirror!.topic, partition: partition.index, ...route! }
}

/** @throws ClientError if the response has no result for the partition, or an error */
function resultOf<Result extends { readonly errorCode: number }>(
  results: ReadonlyMap<string, Result>,
  { mirror, partition: { index } }: MirrorPartition,
): Result {
  const result = results.get(partitionKey(mirror!.topic, index))
  if (result === undefined) throw missingEntryError(`${mirror!.topic} [${index}]`)
  if (result.errorCode !== 0)
    throwOnError(result.errorCode, `read ${mirror!.topic} [${index}] from the source`)
  return result
}

/** Resolves to a function that returns a partition's offset, or throws its error. */
async function listOffsets(
  connection: Connection,
  partitions: readonly MirrorPartition[],
  timestamp: number,
) {
  const topics = Array.from(groupByTopic(partitions.map(entryOf)), ([name, entries]) => ({
    name,
    partitions: entries.map(({ partition, leaderEpoch }) => ({
      partitionIndex: partition,
      currentLeaderEpoch: leaderEpoch,
      timestamp,
    })),
  }))
  const response = await connection.request('ListOffsets', { replicaId: -1, topics })
  const results = new Map(
    response.topics.flatMap(({ name, partitions }) =>
      partitions.map((result) => [partitionKey(name, result.partitionIndex), result] as const),
    ),
  )
  return (partition: MirrorPartition) => resultOf(results, partition).offset
}
