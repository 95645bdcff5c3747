import type { Environment, Timer } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import type { PartitionId } from '../../state-machine/service/service-machine.ts'
import { readSourceRecords } from '../../state-machine/service/source-records.ts'
import type { SourcePage } from '../../state-machine/service/source-topics.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import type { Partition } from '../partition/partition.ts'
import { SourcePartition } from '../partition/source-partition.ts'
import { integerInRange } from '../peers/schemas.ts'
import { type LeaderRouting, PartitionLeaderQuery } from './partition-leader-query.ts'

/**
 * The inter-broker request for a page of existing records. `FOLLOW_PAGE_REQUEST` also waits for new records.
 */
const READ_PAGE_REQUEST = 'source-page'
const FOLLOW_PAGE_REQUEST = 'source-next-page'
/** How long a long poll waits for new records. Must be shorter than the inter-broker request timeout. */
const LONG_POLL_TIMEOUT_MS = 25_000
/**
 * How long a partition reader is cached after use. It may have read and decompressed more than the last page
 * needed.
 */
const CACHE_TTL_MS = 500

/** A partition reader that is cached for the next page, with its eviction timer. */
interface CachedSource {
  readonly source: SourcePartition
  readonly timer: Timer
}

/**
 * Reads pages of committed records from any partition's leader, for services that track their own read
 * position.
 */
export class SourcePageReader {
  readonly #batchThreads: BatchWorkerPool
  readonly #environment: Environment
  readonly #readQuery: PartitionLeaderQuery<number, SourcePage>
  readonly #followQuery: PartitionLeaderQuery<number, SourcePage>
  /** The idle readers, by partition. A reader is removed while it is in use. */
  readonly #cache = new Map<Partition, CachedSource>()

  constructor(
    options: LeaderRouting & { readonly batchThreads: BatchWorkerPool; readonly environment: Environment },
  ) {
    this.#batchThreads = options.batchThreads
    this.#environment = options.environment
    this.#readQuery = new PartitionLeaderQuery(
      options,
      READ_PAGE_REQUEST,
      integerInRange(0),
      (partition, offset) => this.#readLocally(partition, offset),
    )
    this.#followQuery = new PartitionLeaderQuery(
      options,
      FOLLOW_PAGE_REQUEST,
      integerInRange(0),
      (partition, offset) => this.#followLocally(partition, offset),
    )
  }

  /**
   * Reads a page of records from `offset`, or resolves to null if the partition is unavailable. The leader
   * then sleeps for as long as the read took, which leaves half of the time for other work.
   */
  read(source: PartitionId, offset: number): Promise<SourcePage | null> {
    return this.#readQuery.send(source, offset)
  }

  /**
   * Reads a page of records from `offset`, long-polling if there are none yet. Resolves to null if the
   * partition is unavailable.
   */
  follow(source: PartitionId, offset: number): Promise<SourcePage | null> {
    return this.#followQuery.send(source, offset)
  }

  async #readLocally(partition: Partition, offset: number): Promise<SourcePage | null> {
    const startMs = this.#environment.monotonicMs()
    const page = await this.#readPage(partition, offset)
    const elapsedMs = this.#environment.monotonicMs() - startMs
    await sleep(this.#environment, elapsedMs)
    return page
  }

  async #followLocally(partition: Partition, offset: number): Promise<SourcePage | null> {
    const { replica } = partition
    if (replica.lastStableOffset <= offset) await this.#waitForRecords(partition, offset)
    return replica.isActiveLeader ? this.#readPage(partition, offset) : null
  }

  /**
   * Waits until the last stable offset exceeds `offset`, this broker loses the leadership, or the long poll
   * times out.
   */
  #waitForRecords({ replica }: Partition, offset: number): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel()
        unsubscribe()
        resolve()
      }
      const timer = this.#environment.setTimer(LONG_POLL_TIMEOUT_MS, finish)
      const unsubscribe = replica.onCommit(() => {
        if (replica.lastStableOffset > offset || !replica.isActiveLeader) finish()
      })
    })
  }

  async #readPage(partition: Partition, offset: number): Promise<SourcePage | null> {
    const source = this.#acquireSource(partition)
    const { startOffset, lastStableOffset } = source
    const fromOffset = Math.max(offset, startOffset)
    if (fromOffset >= lastStableOffset) return { startOffset, endOffset: fromOffset, records: [] }
    const read = await readSourceRecords(source, fromOffset).catch(() => null)
    if (read === null) return null
    if (read.endOffset < lastStableOffset) this.#cacheSource(partition, source)
    const records = read.records.map(({ source: _, topic: _topic, ...record }) => record)
    return { startOffset, endOffset: read.endOffset, records }
  }

  #acquireSource(partition: Partition): SourcePartition {
    const cached = this.#cache.get(partition)
    if (cached === undefined) return new SourcePartition(partition, this.#batchThreads, this.#environment)
    cached.timer.cancel()
    this.#cache.delete(partition)
    return cached.source
  }

  #cacheSource(partition: Partition, source: SourcePartition): void {
    this.#cache.get(partition)?.timer.cancel()
    const timer = this.#environment.setTimer(CACHE_TTL_MS, () => void this.#cache.delete(partition))
    this.#cache.set(partition, { source, timer })
  }
}
