import { errorFields, type Logger } from '../../base/logger.ts'
import { sleep } from '../../base/timing.ts'
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { GroupConsumer } from '../consume/group-consumer.ts'
import type { ConsumedRecord } from '../record.ts'
import { type PartitionOffset, partitionKey } from '../topic-partition.ts'
import type { Delivery } from './delivery-processor.ts'

/** The timeout of each poll, which bounds how long `close` waits for the poll loop. */
const POLL_TIMEOUT_MS = 200
const ERROR_BACKOFF_MS = 1_000
/** The interval between checks for newly added partitions. */
const METADATA_REFRESH_MS = 60_000

/** A batch of records that is being processed. */
interface ActiveDelivery {
  readonly stopController: AbortController
  readonly finished: Promise<void>
}

/** The consumer group, topics and record callback of a `DeliveryLoop`. */
interface GroupSubscription {
  readonly group: string
  /** The topics to consume. Partitions without a committed offset start at the beginning. */
  readonly topics: readonly string[]
  /** Processes a batch of records. Resolves when it is finished or stopped, and never rejects. */
  readonly onDelivery: (delivery: Delivery) => Promise<void>
}

/**
 * Polls as a member of a consumer group. Delivers one batch per partition at a time, and waits for active
 * batches before a rebalance.
 */
export class DeliveryLoop {
  readonly #cluster: Cluster
  readonly #subscription: GroupSubscription
  readonly #logger: Logger
  readonly #consumer: GroupConsumer
  readonly #deliveries = new Map<string, ActiveDelivery>()
  readonly #unprocessedOffsets = new Map<string, PartitionOffset>()
  #pollLoop: Promise<void> = Promise.resolve()
  #isClosed = false

  constructor(cluster: Cluster, subscription: GroupSubscription, logger: Logger) {
    this.#cluster = cluster
    this.#subscription = subscription
    this.#logger = logger
    this.#consumer = new GroupConsumer(cluster, {
      groupId: subscription.group,
      topics: subscription.topics,
      start: { kind: 'earliest' },
      unprocessedOffsets: () => this.#unprocessedOffsets.values(),
      onRebalance: () => this.#stopDeliveries(),
      onAssigned: () => this.#unprocessedOffsets.clear(),
    })
  }

  /** Joins the group and consumes in the background until `close`. */
  async start(): Promise<void> {
    this.#pollLoop = this.#runPollLoop(await this.#fetchPartitionCounts())
  }

  /** Stops active deliveries and waits for them, then commits offsets and leaves the group. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#stopDeliveries()
    // Wait for the poll loop first, so that the final commit excludes records that were polled but not
    // started.
    await this.#pollLoop
    await this.#consumer.close()
  }

  async #runPollLoop(initialCounts: string): Promise<void> {
    const { environment } = this.#cluster
    let lastCounts = initialCounts
    let lastRefreshMs = environment.monotonicMs()
    while (!this.#isClosed)
      try {
        if (environment.monotonicMs() - lastRefreshMs >= METADATA_REFRESH_MS) {
          lastRefreshMs = environment.monotonicMs()
          const partitions = await this.#fetchPartitionCounts()
          if (partitions !== lastCounts) this.#consumer.rejoin()
          lastCounts = partitions
        }
        const records = await this.#consumer.poll(POLL_TIMEOUT_MS)
        if (records.length > 0) this.#startDelivery(records)
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        if (this.#isClosed) return
        this.#logger.warn('consumer failed to read records; retrying', errorFields(error))
        await sleep(environment, ERROR_BACKOFF_MS)
      }
  }

  /** Returns the topics' partition counts as one string, for change detection. */
  async #fetchPartitionCounts(): Promise<string> {
    const metadata = await this.#cluster.describeTopics([...this.#subscription.topics].sort())
    return metadata.map(({ name, partitions }) => `${name} ${partitions.length}`).join()
  }

  #startDelivery(records: readonly ConsumedRecord[]): void {
    const { onDelivery } = this.#subscription
    const { topic, partition, offset } = records[0]!
    const key = partitionKey(topic, partition)
    const stopController = new AbortController()
    const markProcessed = (next: number): void => {
      if (this.#deliveries.get(key)?.stopController === stopController)
        this.#unprocessedOffsets.set(key, { topic, partition, offset: next })
    }
    this.#unprocessedOffsets.set(key, { topic, partition, offset })
    if (this.#isClosed) return
    this.#consumer.pause({ topic, partition })
    const finished = onDelivery({ records, stopSignal: stopController.signal, markProcessed }).then(() => {
      this.#deliveries.delete(key)
      // Keep the offset of a stopped delivery, so that only its processed records are committed.
      if (stopController.signal.aborted) return
      this.#unprocessedOffsets.delete(key)
      this.#consumer.resume({ topic, partition })
    })
    this.#deliveries.set(key, { stopController, finished })
  }

  async #stopDeliveries(): Promise<void> {
    const deliveries = [...this.#deliveries.values()]
    for (const { stopController } of deliveries) stopController.abort()
    await Promise.all(deliveries.map(({ finished }) => finished))
  }
}
