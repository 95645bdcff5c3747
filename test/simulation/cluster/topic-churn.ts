import { type Uuid, ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { type ClusterClient, nullIfNoResponse, type PartitionAddress } from './cluster-client.ts'
import { type ClusterSimulation, PARTITIONS } from './cluster-simulation.ts'
import { createTopic, metadataOf } from './cluster-state.ts'
import { COMMITTED, readPartition } from './consumers.ts'
import { committedOffset, tryCommitOffset } from './offset-commits.ts'
import { IdempotentWriter, recordOf } from './producers.ts'
import { submitToScheduler } from './schedule-workload.ts'
import { TransactionalProducer } from './transactional-producer.ts'
import { Violation } from './violation.ts'

const PAUSE_MS_MAX = 4_000
const POLL_MS = 500
const DELAY_MS_MAX = 1_500
const SCHEDULE_MS_MAX = 3_000
const UNUSED_PROBABILITY = 0.2
const COMMIT_PROBABILITY = 0.8
/** The start of the run ID in each record of a schedule. */
const SCHEDULE_PREFIX = 'schedule'

/** The records that one generation of the topic must and may contain. */
interface Expected {
  readonly required: string[]
  readonly optional: string[]
  /** The ID of the schedule that writes to the topic, and its number of runs. */
  schedule: { readonly id: string; readonly runs: number } | null
}

/**
 * Creates a topic, uses it, deletes it and creates it again under the same name, while faults continue. Each
 * generation must receive exactly its own records, including those from transactions, delayed records and
 * schedules. Requests name the topic by ID where the protocol allows it, so a late request cannot affect the
 * next generation.
 */
export class TopicChurn {
  readonly #simulation: ClusterSimulation
  readonly #name: string
  readonly #client: ClusterClient
  readonly #writer: IdempotentWriter
  readonly #producer: TransactionalProducer
  /** The IDs of earlier generations, and whether a broker acknowledged the deletion. */
  readonly #deleted = new Map<Uuid, boolean>()
  /** Offsets of unanswered commits, which a coordinator may still apply to a later generation. */
  readonly #lateOffsets = new Set<number>()
  #running: Promise<void> = Promise.resolve()
  #generation = 0
  /** The current step of the workload, for the report of a run that stalls. */
  status = ''

  constructor(simulation: ClusterSimulation, name: string) {
    this.#simulation = simulation
    this.#name = name
    this.#client = simulation.newClient(name)
    this.#writer = new IdempotentWriter(this.#client)
    this.#producer = new TransactionalProducer(this.#client, name, 2)
  }

  start(): void {
    this.#running = this.#run()
    this.#simulation.spawn(this.#running)
  }

  /** Waits until the last generation is verified and no broker lists a deleted one. */
  async finish(): Promise<void> {
    await this.#running
    for (const { name } of this.#simulation.hosts) {
      this.#step(`waiting for ${name} to drop the deleted generations`)
      for (;;) {
        const metadata = await metadataOf(this.#client, name)
        if (metadata?.topics.every(({ topicId }) => !this.#deleted.has(topicId))) break
        await this.#client.process.sleep(POLL_MS)
      }
    }
  }

  async #run(): Promise<void> {
    const { process } = this.#client
    for (; ; this.#generation++) {
      const topicId = await this.#create()
      if (process.random() >= UNUSED_PROBABILITY) await this.#use(topicId)
      await process.sleep(PAUSE_MS_MAX * process.random())
      if (this.#simulation.isFinished) return
      await this.#delete(topicId)
      await process.sleep(PAUSE_MS_MAX * process.random() ** 3)
    }
  }

  #step(status: string): void {
    this.status = `${this.#name}, generation ${this.#generation}: ${status}`
    this.#simulation.events.add('churn', this.status)
  }

  async #create(): Promise<Uuid> {
    this.#step('creating the topic')
    for (;;) {
      const result = await createTopic(this.#client, this.#name, { partitions: PARTITIONS })
      if (result?.errorCode === 0) return result.topicId
      if (result?.errorCode === ERROR_CODES.TOPIC_ALREADY_EXISTS) {
        const metadata = await metadataOf(this.#client)
        const topicId = metadata?.topics.find(({ name }) => name === this.#name)?.topicId ?? ZERO_UUID
        if (topicId !== ZERO_UUID && !this.#deleted.has(topicId)) return topicId
        if (this.#deleted.get(topicId) === false) await this.#delete(topicId)
      }
      await this.#client.backOff()
    }
  }

  async #delete(topicId: Uuid): Promise<void> {
    this.#step('deleting the topic')
    const request = { timeoutMs: 2_000, topicNames: [], topics: [{ name: null, topicId }] }
    for (;;) {
      const response = await this.#client.callAny('DeleteTopics', 6, request).catch(nullIfNoResponse)
      const errorCode = response?.responses[0]?.errorCode
      if (errorCode === 0 || errorCode === ERROR_CODES.UNKNOWN_TOPIC_ID) {
        this.#deleted.set(topicId, errorCode === 0)
        return this.#simulation.countEvent('a topic is deleted')
      }
      await this.#client.backOff()
    }
  }

  async #use(topicId: Uuid): Promise<void> {
    const client = this.#client
    const { hosts } = this.#simulation.scenario
    const addresses = Array.from({ length: PARTITIONS }, (_, partition) => ({
      topic: this.#name,
      topicId,
      partition,
    }))
    const expected: Expected = { required: [], optional: [], schedule: null }
    await this.#writeTransaction(addresses, expected)
    if (hosts === 'delayed') await this.#writeDelayed(expected)
    if (hosts === 'schedules') await this.#runSchedule(expected)
    this.#step('producing')
    expected.required.push(`plain:${this.#generation}`)
    await this.#writer.write(addresses[0]!, [recordOf(client, `plain:${this.#generation}`)])
    await this.#replaceOffset()
    this.#step(`waiting to read ${expected.required} and ${expected.schedule?.runs ?? 0} runs of a schedule`)
    while (!(await this.#isComplete(addresses, expected))) await client.process.sleep(POLL_MS)
    if (expected.schedule !== null)
      await submitToScheduler(this.#simulation, client, { kind: 'delete', id: expected.schedule.id })
  }

  async #writeTransaction(addresses: readonly PartitionAddress[], expected: Expected): Promise<void> {
    this.#step('writing a transaction')
    const values = addresses.map(({ partition }) => `transaction-${partition}:${this.#generation}`)
    const writes = addresses.map((address, index) => ({
      address,
      records: [recordOf(this.#client, values[index]!)],
    }))
    const outcome = await this.#producer.run(writes, this.#client.process.random() < COMMIT_PROBABILITY)
    await this.#producer.initialize()
    if (outcome === 'committed') expected.required.push(...values)
    if (outcome === 'unknown') expected.optional.push(...values)
  }

  async #writeDelayed(expected: Expected): Promise<void> {
    this.#step('writing a delayed record')
    const client = this.#client
    const topic = `${this.#name}.delay`
    await this.#simulation.ensureTopic(client, topic, { 'delayed.target': this.#name }, 1)
    const value = `delayed:${this.#generation}`
    const delayMs = Math.floor(client.process.random() * DELAY_MS_MAX)
    const headers = [{ key: 'deliver-after', value: Buffer.from(String(delayMs)) }]
    await this.#writer.write({ topic, partition: 0 }, [{ ...recordOf(client, value), headers }])
    expected.required.push(value)
  }

  async #runSchedule(expected: Expected): Promise<void> {
    this.#step('running a schedule')
    const client = this.#client
    const id = `${SCHEDULE_PREFIX}-${this.#name}-${this.#generation}-runs`
    const schedules = [
      { id, definition: { pattern: '@every 1s', target: { topic: this.#name } }, endMs: null },
    ]
    while ((await submitToScheduler(this.#simulation, client, { kind: 'put', schedules })).kind !== 'put')
      await client.backOff()
    await client.process.sleep(SCHEDULE_MS_MAX * client.process.random())
    const paused = await submitToScheduler(this.#simulation, client, { kind: 'pause', id })
    if (paused.kind !== 'schedule') throw new Violation(`${this.status}: the schedule is missing`)
    expected.schedule = { id, runs: paused.state.schedule.progress.runs }
  }

  /**
   * Waits until the group has lost the offset of the previous generation, then commits one for this
   * generation.
   */
  async #replaceOffset(): Promise<void> {
    this.#step('waiting for the committed offset of the previous generation to be removed')
    const client = this.#client
    for (;;) {
      const offset = await committedOffset(client, this.#name, this.#name)
      if (offset !== null && (offset === -1 || this.#lateOffsets.has(offset))) break
      await client.process.sleep(POLL_MS)
    }
    if ((await tryCommitOffset(client, this.#name, this.#name, this.#generation)) === null)
      this.#lateOffsets.add(this.#generation)
  }

  /**
   * Returns whether all required records are readable. @throws Violation for a duplicate or unexpected record
   */
  async #isComplete(addresses: readonly PartitionAddress[], expected: Expected): Promise<boolean> {
    const { required, optional, schedule } = expected
    const values: string[] = []
    for (const address of addresses) {
      const found = await readPartition(this.#client, address, COMMITTED)
      if (found === null) return false
      values.push(...found.records.map(({ value }) => value))
    }
    for (const [index, value] of values.entries()) {
      if (values.indexOf(value) !== index) throw new Violation(`${this.status}: found ${value} twice`)
      // An unanswered request can restart the schedule of an earlier generation.
      if (!required.includes(value) && !optional.includes(value) && !value.startsWith(SCHEDULE_PREFIX))
        throw new Violation(
          `${this.status}: found ${value}, which was aborted or belongs to another generation`,
        )
    }
    const hasRuns =
      schedule === null || values.filter((value) => value.startsWith(schedule.id)).length >= schedule.runs
    return hasRuns && required.every((value) => values.includes(value))
  }
}
