import { ERROR_CODES } from '../../../../src/protocol/error-codes.ts'
import { type ClusterClient, nullIfNoResponse } from '../cluster-client.ts'
import { ensureTopic } from '../cluster-state.ts'
import { COMMITTED, readPartition } from '../consumers.ts'
import { IdempotentWriter, recordOf } from '../producers.ts'
import { Violation } from '../violation.ts'
import { ModelShareConsumer, type ShareGroup } from './share-consumer.ts'
import { type Delivery, ShareHistory } from './share-history.ts'
import { type GroupWorkload, LOCK_MS, type WorkloadContext } from './workload.ts'

const PARTITIONS = [0, 1]
const CONSUMERS = 4
const BATCH_RECORDS_MAX = 5
const GROUP_RESOURCE = 32
const RELEASE_PROBABILITY = 0.1
/** Out of this many offsets, consumers reject one. With a dead-letter topic, they always release another. */
const FAILURE_PERIOD = 11
const POLL_MS = 500
/** How long a dead letter may take to appear after the group's lag has reached zero. */
const DEAD_LETTER_MS_MAX = 20_000

/** Producers and consumers of a share group (KIP-932), optionally with a dead-letter topic (KIP-1191). */
export class ShareGroupWorkload implements GroupWorkload, ShareGroup {
  completed = 0
  status = 'producing the last records of a share group'
  readonly name: string
  readonly history: ShareHistory
  readonly #context: WorkloadContext
  readonly #admin: ClusterClient
  readonly #deadLetterTopic: string | null
  readonly #producers: readonly Promise<void>[]
  #phase: 'producing' | 'draining' | 'finished' = 'producing'

  constructor(context: WorkloadContext, { hasDeadLetters }: { readonly hasDeadLetters: boolean }) {
    this.name = hasDeadLetters ? 'jobs' : 'tasks'
    this.#context = context
    this.#admin = context.newClient(this.name)
    this.#deadLetterTopic = hasDeadLetters ? `dlq.${this.name}` : null
    // Without a dead letter, a record whose last delivery never reached its consumer would appear lost.
    const deliveriesMax = hasDeadLetters ? 3 : 10
    this.history = new ShareHistory(this.name, deliveriesMax)
    const ready = this.#createTopics().then(() => this.#configure(deliveriesMax))
    this.#producers = PARTITIONS.map((partition) => this.#produce(partition, ready))
    for (const producer of this.#producers) context.spawn(producer)
    for (let index = 0; index < CONSUMERS; index++) context.spawn(this.#consume(index, ready))
  }

  decide(offset: number, draw: number): ReturnType<ShareGroup['decide']> {
    const isPoison = this.#deadLetterTopic !== null && offset % FAILURE_PERIOD === 7
    if (isPoison || draw < RELEASE_PROBABILITY) return 'release'
    return offset % FAILURE_PERIOD === 3 ? 'reject' : 'accept'
  }

  onConfirmed({ outcome }: Delivery): void {
    this.completed++
    this.#context.countEvent(`a share consumer ${outcome}s a record`)
  }

  async finish(): Promise<void> {
    const { process } = this.#admin
    this.#phase = 'draining'
    await Promise.all(this.#producers)
    do {
      this.history.checkDeliveries()
      await process.sleep(POLL_MS)
    } while (await this.#hasLag())
    // A late duplicate can follow when a forgotten lock expires.
    await process.sleep(LOCK_MS)
    this.#phase = 'finished'
    this.history.checkDeliveries()
    this.status = `reading the dead letters of ${this.name}`
    const endMs = process.monotonicMs() + DEAD_LETTER_MS_MAX
    for (;;) {
      const deadLetters = await this.#readDeadLetters()
      const unfinished = this.history.findUnfinished(deadLetters)
      if (unfinished === null) {
        for (const _ of deadLetters ?? []) this.#context.countEvent('a share group writes a dead letter')
        return
      }
      if (deadLetters === null || process.monotonicMs() > endMs)
        throw new Violation(`a share group lost a record: ${unfinished}`)
      await process.sleep(POLL_MS)
    }
  }

  async #createTopics(): Promise<void> {
    const { replicas } = this.#context
    const configs = { 'retention.ms': '-1' }
    await ensureTopic(this.#admin, this.name, { partitions: PARTITIONS.length, replicas, configs })
    if (this.#deadLetterTopic === null) return
    const enabled = { ...configs, 'errors.deadletterqueue.group.enable': 'true' }
    await ensureTopic(this.#admin, this.#deadLetterTopic, { partitions: 1, replicas, configs: enabled })
  }

  async #configure(deliveriesMax: number): Promise<void> {
    const configs = Object.entries({
      'share.auto.offset.reset': 'earliest',
      'share.delivery.count.limit': `${deliveriesMax}`,
      ...(this.#deadLetterTopic !== null && {
        'errors.deadletterqueue.topic.name': this.#deadLetterTopic,
        'errors.deadletterqueue.copy.record.enable': 'true',
        'share.redelivery.backoff.ms': '50',
      }),
    }).map(([name, value]) => ({ name, value, configOperation: 0 }))
    const resources = [{ resourceType: GROUP_RESOURCE, resourceName: this.name, configs }]
    for (;;) {
      const response = await this.#admin
        .callAny('IncrementalAlterConfigs', 1, { resources, validateOnly: false })
        .catch(nullIfNoResponse)
      const { errorCode, errorMessage } = response?.responses[0] ?? {}
      if (errorCode === 0) return
      if (errorCode === ERROR_CODES.INVALID_CONFIG)
        throw new Violation(`failed to configure ${this.name}: ${errorMessage}`)
      await this.#admin.backOff()
    }
  }

  async #produce(partition: number, ready: Promise<void>): Promise<void> {
    const client = this.#context.newClient(`${this.name}-p${partition}`)
    const writer = new IdempotentWriter(client)
    await ready
    let sequence = 0
    do {
      const length = 1 + Math.floor(client.process.random() * BATCH_RECORDS_MAX)
      const values = Array.from({ length }, () => `${partition}:${sequence++}`)
      const records = values.map((value) => recordOf(client, value))
      const baseOffset = await writer.write({ topic: this.name, partition }, records)
      for (const [index, value] of values.entries())
        this.history.written(partition, baseOffset + index, value)
      await client.process.sleep(4 * this.#context.pauseMs * client.process.random())
    } while (this.#phase === 'producing')
  }

  async #consume(index: number, ready: Promise<void>): Promise<void> {
    const consumer = new ModelShareConsumer(this.#context, this, `${this.name}-c${index}`, index === 0)
    await ready
    while (this.#phase !== 'finished') await consumer.poll()
  }

  async #hasLag(): Promise<boolean> {
    const groups = [{ groupId: this.name, topics: [{ topicName: this.name, partitions: PARTITIONS }] }]
    const response = await this.#admin
      .callCoordinator(this.name, 0, 'DescribeShareGroupOffsets', 1, { groups })
      .catch(nullIfNoResponse)
    const group = response?.groups[0]
    this.#admin.handleCoordinatorError(this.name, group?.errorCode ?? 0)
    const lags = group?.topics[0]?.partitions.map(({ lag }) => lag)
    this.status = `draining the share group ${this.name} (lag ${lags ?? 'unknown'})`
    return lags?.some((lag) => lag !== 0) ?? true
  }

  async #readDeadLetters(): Promise<readonly string[] | null> {
    if (this.#deadLetterTopic === null) return null
    for (;;) {
      const found = await readPartition(
        this.#admin,
        { topic: this.#deadLetterTopic, partition: 0 },
        COMMITTED,
      )
      if (found !== null) return found.records.map(({ value }) => value)
      await this.#admin.backOff()
    }
  }
}
