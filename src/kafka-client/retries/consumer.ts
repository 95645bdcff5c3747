import { type Environment, keepProcessAlive, systemEnvironment } from '../../base/environment.ts'
import { type Logger, silentLogger } from '../../base/logger.ts'
import { ensureTopic, findTopic } from '../admin/topic-admin.ts'
import { InvalidOperationError } from '../client-error.ts'
import { Cluster } from '../cluster.ts'
import { parseBootstrap } from '../connection/address.ts'
import type { ClientSecurity } from '../connection/client-security.ts'
import { Producer } from '../produce/producer.ts'
import { toDeadLetterRecord } from './dead-letter.ts'
import { DeliveryLoop } from './delivery-loop.ts'
import { DeliveryProcessor, type FailureSink } from './delivery-processor.ts'
import type { Handler } from './handler.ts'
import { type Duration, type ExponentialBackoff, parseRetryDelays } from './retry-delays.ts'
import { toRetryRecord, truncatedErrorMessage } from './retry-record.ts'

export type { ClientSecurity, PasswordLogin, SaslOptions, TokenLogin } from '../connection/client-security.ts'
export type { ConsumedRecord, RecordHeader } from '../record.ts'
export type { Attempt, Handler } from './handler.ts'
export type { Duration, ExponentialBackoff } from './retry-delays.ts'

/** Options for `Consumer.start`. */
export interface ConsumerOptions extends ClientSecurity {
  /** A comma-separated list of `HOST:PORT` addresses. */
  readonly brokers: string
  /** The consumer group ID. */
  readonly group: string
  /** The topics to consume. A group with no committed offsets starts at the beginning. */
  readonly topics: readonly string[]
  /** Called for each record. If it throws or rejects, the record is retried. */
  readonly handler: Handler
  /** The delay before each retry, or an exponential backoff. Default: `['1s', '5s', '30s']`. */
  readonly retries?: readonly Duration[] | ExponentialBackoff
  /**
   * The processing order.
   *
   * - `'none'` (default): a failed record waits in a delay topic while later records continue.
   * - `'key'`: later records with the same key wait for the failed record, which can block the partition.
   */
  readonly order?: 'none' | 'key'
  /** The maximum number of records handled at the same time. Default: 1. */
  readonly concurrency?: number
  /** The topic that retried and redriven records are read from. Default: `<group>.retry`. */
  readonly retryTopic?: string
  /** The topic for records whose last attempt failed. Default: `<group>.dlq`. */
  readonly deadLetterTopic?: string
  /** Receives a log message for each failure. Default: no logging. */
  readonly logger?: Logger
}

const KAFKA_PORT = 9092
const RETRIES_DEFAULT: readonly Duration[] = ['1s', '5s', '30s']
/**
 * Raises the size limit of the retry, delay and dead-letter topics, because added headers can push a record
 * over its original topic's limit.
 */
const LARGE_RECORD_CONFIGS = { 'max.message.bytes': String(16 * 1024 * 1024) }

/**
 * A group consumer with retries and a dead-letter topic. Each record is handled at least once: its offset is
 * committed only after the handler succeeds, or the record is stored in the delay topic or dead-letter
 * topic. See docs/guides/dead-letters.md.
 */
export class Consumer {
  readonly #stop: () => Promise<void>
  #closing: Promise<void> | null = null

  private constructor(stop: () => Promise<void>) {
    this.#stop = stop
  }

  /**
   * Creates the retry, delay and dead-letter topics if needed, and starts consuming. Rejects if one of
   * `topics` does not exist or no broker is reachable.
   */
  static async start(
    options: ConsumerOptions,
    environment: Environment = systemEnvironment,
  ): Promise<Consumer> {
    const {
      brokers,
      group,
      topics,
      handler,
      order = 'none',
      concurrency = 1,
      logger = silentLogger,
    } = options
    if (!Number.isSafeInteger(concurrency) || concurrency < 1)
      throw new InvalidOperationError(
        `consumer concurrency must be an integer of at least 1; got ${concurrency}`,
      )
    const delays = parseRetryDelays(options.retries ?? RETRIES_DEFAULT)
    const bootstrap = parseBootstrap(brokers, KAFKA_PORT)
    if (bootstrap === null)
      throw new InvalidOperationError(
        `invalid broker address '${brokers}': use HOST:PORT, with commas between several brokers`,
      )
    // Keep the event loop alive. Otherwise the process could exit with success during a brief broker outage.
    const releaseProcess = keepProcessAlive()
    let cluster: Cluster | undefined
    const disconnect = (): void => {
      cluster?.close()
      releaseProcess()
    }
    try {
      cluster = await Cluster.open({ bootstrap, environment, ...securityOf(options) })
      const producer = new Producer(cluster, { idempotent: true })
      const retryTopic = options.retryTopic ?? `${group}.retry`
      const failureSink = await createFailureSink(cluster, producer, options, retryTopic)
      const processor = new DeliveryProcessor({
        handler,
        delays,
        order,
        concurrency,
        failureSink,
        retryTopic,
        environment,
        logger,
      })
      const loop = new DeliveryLoop(
        cluster,
        { group, topics: [...topics, retryTopic], onDelivery: (delivery) => processor.run(delivery) },
        logger,
      )
      await loop.start()
      return new Consumer(() =>
        loop
          .close()
          .then(() => producer.close())
          .finally(disconnect),
      )
    } catch (error) {
      disconnect()
      throw error
    }
  }

  /**
   * Waits up to 10 seconds for running handlers, commits offsets and leaves the group. Rejects if no broker
   * is reachable for 30 seconds.
   */
  close(): Promise<void> {
    this.#closing ??= this.#stop()
    return this.#closing
  }

  /** Closes the consumer at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }
}

function securityOf({ ssl, sasl }: ClientSecurity): ClientSecurity {
  return { ...(ssl === undefined ? {} : { ssl }), ...(sasl === undefined ? {} : { sasl }) }
}

/**
 * Creates the group's retry, delay and dead-letter topics if needed, and returns a sink that writes failed
 * records to them.
 */
async function createFailureSink(
  cluster: Cluster,
  producer: Producer,
  { group, topics, order, deadLetterTopic = `${group}.dlq` }: ConsumerOptions,
  retryTopic: string,
): Promise<FailureSink> {
  const partitionCount = async (topic: string) => (await findTopic(cluster, topic)).partitions.length
  const counts = await Promise.all(topics.map(partitionCount))
  const partitions = Math.max(...counts)
  const delayTopic = `${retryTopic}.delay`
  await ensureTopic(cluster, { name: retryTopic, partitions, configs: LARGE_RECORD_CONFIGS })
  if (order !== 'key')
    await ensureTopic(
      cluster,
      { name: delayTopic, partitions, configs: LARGE_RECORD_CONFIGS },
      { 'delayed.target': retryTopic },
    )
  // Retain dead letters forever, because they may not be inspected within the default retention of one week.
  await ensureTopic(cluster, {
    name: deadLetterTopic,
    configs: { ...LARGE_RECORD_CONFIGS, 'retention.ms': '-1' },
  })
  const delayPartitionCount = order === 'key' ? 0 : await partitionCount(delayTopic)
  return {
    retryLater: (failed, error, delayMs) =>
      producer.send(delayTopic, {
        ...toRetryRecord(failed.record, failed, truncatedErrorMessage(error), delayMs),
        partition: failed.record.partition % delayPartitionCount,
      }),
    deadLetter: (failed, error) =>
      producer.send(deadLetterTopic, toDeadLetterRecord({ ...failed, error, group, retryTopic })),
  }
}
