import { type Environment, holdProcess, systemEnvironment } from '../base/environment.ts'
import { type Logger, silentLogger } from '../base/logger.ts'
import { RefusedError } from '../client/client-error.ts'
import type { ClientSecurity } from '../client/client-security.ts'
import { deadLetterOf } from './dead-letter.ts'
import { DeliveryWork, type Refuge } from './delivery-work.ts'
import type { GroupClient } from './group-client.ts'
import type { Handler } from './handler.ts'
import type { Kafkajs } from './kafkajs.ts'
import { KafkajsClient } from './kafkajs-client.ts'
import { OwnClient } from './own-client.ts'
import { reasonOf, retriedRecord } from './retried-record.ts'
import { type Duration, type ExponentialBackoff, retryDelays } from './retry-delays.ts'

export type { ClientSecurity, PasswordLogin, SaslOptions, TokenLogin } from '../client/client-security.ts'
export type { ConsumedRecord, RecordHeader } from '../client/record.ts'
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
/** Records that just fitted into their topic have some headers more here. */
const ROOMY = { 'max.message.bytes': String(16 * 1024 * 1024) }

/**
 * A group consumer with retries and a dead-letter topic. Each record is handled at least once: its offset is
 * committed only after the handler succeeds, or the record is stored in the delay topic or dead-letter
 * topic. See docs/guides/dead-letters.md.
 */
export class Consumer {
  readonly #client: GroupClient
  readonly #release: () => void
  #closing: Promise<void> | null = null

  private constructor(client: GroupClient, release: () => void) {
    this.#client = client
    this.#release = release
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
      throw new RefusedError(`consumer concurrency must be an integer of at least 1; got ${concurrency}`)
    const delays = retryDelays(options.retries ?? RETRIES_DEFAULT)
    // Else a program that does nothing else would end, as if all were well, where its brokers are away for a moment.
    const release = holdProcess()
    let client: GroupClient | null = null
    try {
      client =
        typeof brokers === 'string'
          ? await OwnClient.open({ brokers, ...securityOf(options) }, environment, logger)
          : await brokers(environment, logger)
      const retryTopic = options.retryTopic ?? `${group}.retry`
      const refuge = await makeRefuge(client, options, retryTopic)
      const work = new DeliveryWork({
        handler,
        delays,
        order,
        concurrency,
        refuge,
        retryTopic,
        environment,
        logger,
      })
      await client.read({
        group,
        topics: [...topics, retryTopic],
        work: (delivery) => work.run(delivery),
      })
      return new Consumer(client, release)
    } catch (error) {
      await client?.close()
      release()
      throw error
    }
  }

  /**
   * Waits up to 10 seconds for running handlers, commits offsets and leaves the group. Rejects if no broker
   * is reachable for 30 seconds.
   */
  close(): Promise<void> {
    this.#closing ??= this.#client.close().finally(this.#release)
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

/** Creates the topics of a group for what fails, where they are not there yet. */
async function makeRefuge(
  client: GroupClient,
  { group, topics, order, deadLetterTopic = `${group}.dlq` }: ConsumerOptions,
  retryTopic: string,
): Promise<Refuge> {
  const counts = await Promise.all(topics.map((topic) => client.partitionCount(topic)))
  const partitions = Math.max(...counts)
  const waitingRoom = `${retryTopic}.delay`
  await client.ensureTopic({ name: retryTopic, partitions, configs: ROOMY })
  if (order !== 'key')
    await client.ensureTopic({
      name: waitingRoom,
      partitions,
      configs: { ...ROOMY, 'delayed.target': retryTopic },
    })
  // Nobody looks at them within a week.
  await client.ensureTopic({ name: deadLetterTopic, configs: { ...ROOMY, 'retention.ms': '-1' } })
  const roomCount = order === 'key' ? 0 : await client.partitionCount(waitingRoom)
  return {
    retryLater: (found, error, delayMs) =>
      client.write(waitingRoom, {
        ...retriedRecord(found.record, found, reasonOf(error), delayMs),
        partition: found.record.partition % roomCount,
      }),
    bury: (found, error) =>
      client.write(deadLetterTopic, deadLetterOf({ ...found, error, group, retryTopic })),
  }
}
