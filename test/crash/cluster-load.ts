import type { Kafka } from 'kafkajs'
import { ClientError } from '../../src/client/client-error.ts'
import type { Cluster } from '../../src/client/cluster.ts'
import { listTopics } from '../../src/client/topic-admin.ts'
import type { BrokerCluster } from '../support/broker-cluster.ts'
import { openKafkajs } from '../support/client-security.ts'
import { openCluster } from '../support/open-cluster.ts'
import { CREATION_MS_MAX } from '../support/topics.ts'
import { sleep } from '../support/turns.ts'
import { checkHistory } from './checker.ts'
import { readFinalLog } from './harness.ts'
import type { CrashEvent } from './history.ts'
import { ProduceGaps } from './produce-gaps.ts'
import { RecordedHistory } from './recorded-history.ts'
import type { Violation } from './violations.ts'
import {
  committingConsumer,
  kafkajsProducer,
  librdkafkaConsumer,
  librdkafkaProducer,
  ownProducer,
  readCommitted,
  type Target,
  type Workload,
} from './workload.ts'

interface LoadOptions {
  readonly cluster: BrokerCluster
  readonly topic: string
  readonly partitions: number
  /** Where clients of librdkafka write what they do. */
  readonly directory: string
  /** A Python with confluent_kafka, or null: other clients take the place of its. */
  readonly python: string | null
  /** See Target. */
  readonly recordsPerTick?: number
}

/** The report of a load. */
export interface LoadReport {
  readonly acknowledged: number
  readonly consumed: number
  readonly commits: number
  /** Milliseconds without an acknowledged record, for each partition and each time that was watched. */
  readonly gapsMs: readonly number[]
  readonly violations: readonly Violation[]
}

const IN_SYNC_MS = 60_000
const POLL_MS = 100
const STEP_MS_MAX = 120_000

/** Idempotent producers and a group that commits, on one topic of a cluster of which each broker has a replica. */
export class ClusterLoad {
  readonly gaps = new ProduceGaps()
  /** Hears of acknowledged records beside `gaps`. */
  watcher: ProduceGaps | null = null
  readonly #options: LoadOptions
  readonly #group: string
  readonly #history = new RecordedHistory()
  #producers: readonly Workload[] = []
  #consumer: Workload | null = null
  /** All that lies in the topic, once the clients have ended. */
  #finalLog: Awaited<ReturnType<typeof readFinalLog>> | null = null

  constructor(options: LoadOptions) {
    this.#options = options
    this.#group = `${options.topic}-group`
  }

  readonly #record = (event: CrashEvent): void => {
    if (event.kind === 'acked')
      for (const gaps of [this.gaps, this.watcher]) gaps?.acknowledged(event.partition, performance.now())
    this.#history.record(event)
  }

  get acknowledged(): number {
    return this.#history.count('acked')
  }

  /** Makes the topic, and has all clients begin. Resolves when every broker has every record. */
  async start(): Promise<void> {
    const { cluster, topic, partitions, python, directory, recordsPerTick } = this.#options
    const { bootstrap } = cluster
    const topics = [{ topic, numPartitions: partitions, replicationFactor: cluster.ids.length }]
    await this.asAdmin((admin) =>
      admin.createTopics({ waitForLeaders: true, timeout: CREATION_MS_MAX, topics }),
    )
    const place = { bootstrap, topic, partitions, logs: directory }
    const rate = recordsPerTick === undefined ? {} : { recordsPerTick }
    const target: Target = { ...place, ...rate, record: this.#record }
    this.#producers = [
      await ownProducer(target),
      await kafkajsProducer(target),
      ...(python === null ? [] : [librdkafkaProducer(target, python)]),
    ]
    this.#consumer = await (python === null
      ? committingConsumer(target, this.#group)
      : librdkafkaConsumer(target, this.#group, python))
    await this.#history.progress(this.#producers)
    await this.inSync()
  }

  /** Looks at the offsets that the group has committed, which may not have gone back. */
  async checkCommits(): Promise<void> {
    const { cluster, topic } = this.#options
    const askedAt = this.#history.events.length
    const committed = readCommitted(cluster.bootstrap, this.#group, topic)
    for (const [partition, offset] of await within('the offsets of the group are read', committed))
      this.#history.record({ kind: 'commit-read', partition, offset, askedAt })
  }

  /** Resolves when every client has got something new done; to the one that was last. */
  progress(): Promise<string> {
    return this.#history.progress(this.#producers)
  }

  /** Lets the clients end. */
  async settle(): Promise<void> {
    const { cluster, topic } = this.#options
    await within(
      'everything that was sent is acknowledged',
      Promise.all(this.#producers.map((producer) => producer.stop())),
    )
    const finalLog = await within('the log is read', readFinalLog(cluster.bootstrap, topic))
    await this.#history.consumedUpTo(finalLog)
    await within('the consumer has stopped', this.#consumer!.stop())
    this.#finalLog = finalLog
  }

  /** Lets the clients end, if they have not, and then the brokers, and compares what everybody was told with what is there. */
  async end(): Promise<LoadReport> {
    const { cluster } = this.#options
    if (this.#finalLog === null) await this.settle()
    await this.inSync()
    for (const id of cluster.ids) await cluster.stop(id)
    return {
      acknowledged: this.acknowledged,
      consumed: this.#history.count('consumed'),
      commits: this.#history.count('commit-acked'),
      gapsMs: this.gaps.found,
      violations: checkHistory(this.#history.events, this.#finalLog!),
    }
  }

  /** The leader of each partition. */
  async leaders(): Promise<Map<number, number>> {
    return new Map((await this.#describe()).map(({ partitionId, leader }) => [partitionId, leader]))
  }

  /** Resolves when every broker has every record of the topic, and every replica all of any other topic. */
  async inSync(): Promise<void> {
    const endMs = performance.now() + IN_SYNC_MS
    while (!(await this.#isWhole())) {
      if (performance.now() > endMs) throw new Error(`not all brokers are in sync after ${IN_SYNC_MS} ms`)
      await sleep(POLL_MS)
    }
  }

  async #isWhole(): Promise<boolean> {
    const { topic, cluster } = this.#options
    let client: Cluster | undefined
    try {
      // kafkajs cannot list all topics while some are being deleted.
      client = await openCluster(cluster.bootstrap)
      return (await listTopics(client)).every(({ name, partitions }) =>
        partitions.every(
          ({ leaderId, inSync, replicas }) =>
            leaderId >= 0 && inSync.length >= (name === topic ? cluster.ids.length : replicas.length),
        ),
      )
    } catch (error) {
      if (error instanceof ClientError && error.retriable) return false
      throw error
    } finally {
      client?.close()
    }
  }

  async #describe() {
    const { topic } = this.#options
    const { topics } = await this.asAdmin((admin) => admin.fetchTopicMetadata({ topics: [topic] }))
    return topics[0]!.partitions
  }

  async asAdmin<T>(ask: (admin: ReturnType<Kafka['admin']>) => Promise<T>): Promise<T> {
    const retry = { initialRetryTime: 50, maxRetryTime: 300, retries: 200 }
    const brokers = this.#options.cluster.bootstrap.split(',')
    const admin = openKafkajs({ brokers, retry }).admin()
    await admin.connect()
    try {
      return await ask(admin)
    } finally {
      await admin.disconnect()
    }
  }
}

/** Rejects where a step takes longer than two minutes. */
export async function within<T>(what: string, step: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`not within ${STEP_MS_MAX} ms: ${what}`)), STEP_MS_MAX)
  })
  return await Promise.race([step, late]).finally(() => clearTimeout(timer))
}
