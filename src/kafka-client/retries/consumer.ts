import { type Environment, keepProcessAlive, systemEnvironment } from '../../base/environment.ts'
import { type Logger, silentLogger } from '../../base/logger.ts'
import { InvalidOperationError } from '../client-error.ts'
import type { ClientSecurity } from '../connection/client-security.ts'
import { BuiltInClient } from './built-in-client.ts'
import { toDeadLetterRecord } from './dead-letter.ts'
import { DeliveryProcessor, type FailureSink } from './delivery-processor.ts'
import type { GroupClient } from './group-client.ts'
import type { Handler } from './handler.ts'
import { KafkajsClient } from './kafkajs-client.ts'
import type { Kafkajs } from './kafkajs-types.ts'
import { type Duration, type ExponentialBackoff, parseRetryDelays } from './retry-delays.ts'
import { toRetryRecord, truncatedErrorMessage } from './retry-record.ts'

export type { ClientSecurity, PasswordLogin, SaslOptions, TokenLogin } from '../connection/client-security.ts'
export type { ConsumedRecord, RecordHeader } from '../record.ts'
export type { Attempt, Handler } from './handler.ts'
export type { Duration, ExponentialBackoff } from './retry-delays.ts'

/** Options for `Consumer.start`. `ssl` and `sasl` apply only if `brokers` is a string. */
export interface ConsumerOptions extends ClientSecurity {
  /** A comma-separated list of `HOST:PORT` addresses, or the result of `fromKafkajs(kafka)`. */
  readonly brokers: string | ClientFactory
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

/** Opens a Kafka client to use instead of the built-in one. See `fromKafkajs`. */
export type ClientFactory = (environment: Environment, logger: Logger) => Promise<GroupClient>

/** Makes a consumer use your kafkajs client, with its brokers, TLS and SASL settings. */
export function fromKafkajs(kafka: Kafkajs): ClientFactory {
  return (environment, logger) => KafkajsClient.open(kafka, environment, logger)
}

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
  readonly #client: GroupClient
  readonly #releaseProcess: () => void
  #closing: Promise<void> | null = null

  private constructor(client: GroupClient, releaseProcess: () => void) {
    this.#client = client
    this.#releaseProcess = releaseProcess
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
    // Keep the event loop alive. Otherwise the process could exit with success during a brief broker outage.
    const releaseProcess = keepProcessAlive()
    let client: GroupClient | null = null
    try {
      client =
        typeof brokers === 'string'
          ? await BuiltInClient.open({ brokers, ...securityOf(options) }, environment, logger)
          : await brokers(environment, logger)
      const retryTopic = options.retryTopic ?? `${group}.retry`
      const failureSink = await createFailureSink(client, options, retryTopic)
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
      await client.subscribe({
        group,
        topics: [...topics, retryTopic],
        onDelivery: (delivery) => processor.run(delivery),
      })
      return new Consumer(client, releaseProcess)
    } catch (error) {
      await client?.close()
      releaseProcess()
      throw error
    }
  }

  /**
   * Waits up to 10 seconds for running handlers, commits offsets and leaves the group. Rejects if no broker
   * is reachable for 30 seconds.
   */
  close(): Promise<void> {
    this.#closing ??= this.#client.close().finally(this.#releaseProcess)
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
  client: GroupClient,
  { group, topics, order, deadLetterTopic = `${group}.dlq` }: ConsumerOptions,
  retryTopic: string,
): Promise<FailureSink> {
  const counts = await Promise.all(topics.map((topic) => client.partitionCount(topic)))
  const partitions = Math.max(...counts)
  const delayTopic = `${retryTopic}.delay`
  await client.ensureTopic({ name: retryTopic, partitions, configs: LARGE_RECORD_CONFIGS })
  if (order !== 'key')
    await client.ensureTopic({
      name: delayTopic,
      partitions,
      configs: { ...LARGE_RECORD_CONFIGS, 'delayed.target': retryTopic },
    })
  // Retain dead letters forever, because they may not be inspected within the default retention of one week.
  await client.ensureTopic({
    name: deadLetterTopic,
    configs: { ...LARGE_RECORD_CONFIGS, 'retention.ms': '-1' },
  })
  const delayPartitionCount = order === 'key' ? 0 : await client.partitionCount(delayTopic)
  return {
    retryLater: (failed, error, delayMs) =>
      client.produce(delayTopic, {
        ...toRetryRecord(failed.record, failed, truncatedErrorMessage(error), delayMs),
        partition: failed.record.partition % delayPartitionCount,
      }),
    deadLetter: (failed, error) =>
      client.produce(deadLetterTopic, toDeadLetterRecord({ ...failed, error, group, retryTopic })),
  }
}
