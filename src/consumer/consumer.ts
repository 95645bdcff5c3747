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
import { type Duration, type GrowingDelays, retryDelays } from './retry-delays.ts'

export type { ClientSecurity, PasswordLogin, SaslOptions, TokenLogin } from '../client/client-security.ts'
export type { ConsumedRecord, RecordHeader } from '../client/record.ts'
export type { Attempt, Handler } from './handler.ts'
export type { Duration, GrowingDelays } from './retry-delays.ts'

/** Options of a consumer. `ssl` and `sasl` are for brokers that are named by their addresses. */
export interface ConsumerOptions extends ClientSecurity {
  /** `HOST:PORT`, or several with commas; or `fromKafkajs(kafka)`. */
  readonly brokers: string | OpenClient
  readonly group: string
  readonly topics: readonly string[]
  /** Called for each record. One that throws, or rejects, is called again for it. */
  readonly handler: Handler
  /** The delays before the retries; 1 s, 5 s and 30 s if not said. */
  readonly retries?: readonly Duration[] | GrowingDelays
  /**
   * `none` (if not said): a record that failed waits at the broker, and others go on. `key`: those of its key wait behind it, and with them
   * the partition, sooner or later.
   */
  readonly order?: 'none' | 'key'
  /** How many records are handled at a time; 1 if not said. */
  readonly concurrency?: number
  /** `GROUP.retry` if not said. */
  readonly retryTopic?: string
  /** `GROUP.dlq` if not said. */
  readonly deadLetterTopic?: string
  /** Is told of each failure; if none is given, nothing is said. */
  readonly logger?: Logger
}

/** The way to a client of Kafka that is not the one built in. */
export type OpenClient = (environment: Environment, logger: Logger) => Promise<GroupClient>

/** Has a consumer read and write by a `Kafka` of kafkajs: with its brokers, authentication and encryption. */
export function fromKafkajs(kafka: Kafkajs): OpenClient {
  return (environment, logger) => KafkajsClient.open(kafka, environment, logger)
}

const RETRIES_DEFAULT: readonly Duration[] = ['1s', '5s', '30s']
/** Records that just fitted into their topic have some headers more here. */
const ROOMY = { 'max.message.bytes': String(16 * 1024 * 1024) }

/**
 * A consumer in a group that tries again what fails, and keeps what fails for good in a dead-letter topic. What a record needs is done at
 * least once: its offset is committed when it was handled, or is on the disk in one of these topics. See docs/guides/dead-letters.md.
 */
export class Consumer {
  readonly #client: GroupClient
  readonly #release: () => void
  #closing: Promise<void> | null = null

  private constructor(client: GroupClient, release: () => void) {
    this.#client = client
    this.#release = release
  }

  /** Resolves when the consumer has its topics and begins to read. Rejects where one of `topics` is not there, or no broker answers. */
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
      throw new RefusedError('concurrency is a whole number of at least 1')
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

  /** Ends the handlers, which have 10 s for it, commits, and leaves the group. Rejects when no broker could be told for 30 s. */
  close(): Promise<void> {
    this.#closing ??= this.#client.close().finally(this.#release)
    return this.#closing
  }

  /** `await using consumer = await Consumer.start(…)`, where Node has it. */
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
