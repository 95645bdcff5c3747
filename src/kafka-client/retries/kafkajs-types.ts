/*
 * Declares the subset of kafkajs that the consumer uses, so applications without kafkajs do not need its
 * types.
 */

/** Record headers in kafkajs format, with one or more values per key. */
export type KafkajsHeaders = Record<string, Buffer | string | (Buffer | string)[] | undefined>

/**
 * The argument of the kafkajs `eachBatch` callback: records of one partition, with offset and heartbeat
 * controls.
 */
export interface KafkajsBatch {
  readonly batch: {
    readonly topic: string
    readonly partition: number
    readonly messages: readonly {
      readonly key: Buffer | null
      readonly value: Buffer | null
      readonly timestamp: string
      readonly offset: string
      readonly headers?: KafkajsHeaders
    }[]
  }
  resolveOffset(offset: string): void
  heartbeat(): Promise<void>
  commitOffsetsIfNecessary(): Promise<void>
  /** Pauses fetching from the partition, and returns a function that resumes it. */
  pause(): () => void
}

interface Connectable {
  connect(): Promise<void>
  disconnect(): Promise<void>
}

/** The subset of the kafkajs `Consumer` interface that this package uses. */
export interface KafkajsConsumer extends Connectable {
  on(
    event: 'consumer.crash',
    listener: (event: { readonly payload: { readonly error: Error; readonly restart: boolean } }) => void,
  ): unknown
  on(event: 'consumer.group_join', listener: () => void): unknown
  subscribe(subscription: { topics: string[]; fromBeginning: boolean }): Promise<void>
  run(config: {
    autoCommitInterval: number
    eachBatchAutoResolve: boolean
    partitionsConsumedConcurrently: number
    eachBatch: (batch: KafkajsBatch) => Promise<void>
  }): Promise<void>
}

/** The argument of a kafkajs partitioner: the record and the topic's partitions. */
interface KafkajsPartitionerArgs {
  readonly message: { readonly key?: Buffer | string | null; readonly partition?: number }
  readonly partitionMetadata: readonly unknown[]
}

/** The subset of the kafkajs `Kafka` class that the consumer uses. */
export interface Kafkajs {
  consumer(config: { groupId: string; maxWaitTimeInMs: number }): KafkajsConsumer
  producer(config: {
    idempotent: boolean
    allowAutoTopicCreation: boolean
    createPartitioner: () => (args: KafkajsPartitionerArgs) => number
  }): Connectable & {
    send(record: {
      topic: string
      acks: number
      messages: {
        key: Buffer | null
        value: Buffer | null
        headers: KafkajsHeaders
        partition?: number
      }[]
    }): Promise<unknown>
  }
  admin(): Connectable & {
    fetchTopicMetadata(options: { topics: string[] }): Promise<{
      topics: { partitions: unknown[] }[]
    }>
    createTopics(options: {
      topics: { topic: string; numPartitions?: number; configEntries: { name: string; value: string }[] }[]
    }): Promise<boolean>
  }
}
