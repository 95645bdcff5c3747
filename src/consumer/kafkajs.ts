/* The part of kafkajs that is used here, so that programs without it can do without its types too. */

/** The headers of a record: a value each, or several. */
export type KafkajsHeaders = Record<string, Buffer | string | (Buffer | string)[] | undefined>

/** Records of one partition as kafkajs hands them over, and what it can be told of them. */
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
  /** Fetches nothing more of the partition until what it returns is called. */
  pause(): () => void
}

interface Connected {
  connect(): Promise<void>
  disconnect(): Promise<void>
}

/** A consumer of kafkajs. */
export interface KafkajsConsumer extends Connected {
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

/** The record for which kafkajs wants a partition, and those that there are. */
interface KafkajsChoice {
  readonly message: { readonly key?: Buffer | string | null; readonly partition?: number }
  readonly partitionMetadata: readonly unknown[]
}

/** The subset of the kafkajs `Kafka` class that the consumer uses. */
export interface Kafkajs {
  consumer(config: { groupId: string; maxWaitTimeInMs: number }): KafkajsConsumer
  producer(config: {
    idempotent: boolean
    allowAutoTopicCreation: boolean
    createPartitioner: () => (choice: KafkajsChoice) => number
  }): Connected & {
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
  admin(): Connected & {
    fetchTopicMetadata(options: { topics: string[] }): Promise<{
      topics: { partitions: unknown[] }[]
    }>
    createTopics(options: {
      topics: { topic: string; numPartitions?: number; configEntries: { name: string; value: string }[] }[]
    }): Promise<boolean>
  }
}
