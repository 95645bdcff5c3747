import type { ClusterClient } from './cluster-client.ts'
import { type ClusterSimulation, PARTITIONS } from './cluster-simulation.ts'
import { COMMITTED, readPartition } from './consumers.ts'
import { IdempotentWriter } from './producers.ts'
import { Violation } from './violation.ts'

const TARGET = 'due'
const DELAY_TOPIC = 'waiting'
/** The short retention forces the broker to rewrite records with long delays. */
const DELAY_TOPIC_CONFIGS = { 'delayed.target': TARGET, 'retention.ms': '5000', 'segment.ms': '2000' }
const RECORDS_MAX = 4
/**
 * The longest delivery delay of a test record. Some records are due immediately, and others only after
 * several failovers.
 */
const DELAY_MS_MAX = 30_000
const POLL_MS = 2_000
/** How long to wait for late duplicates. */
const DUPLICATE_WAIT_MS = 5_000

/**
 * The delayed delivery workload. Each record must reach the same partition of the target topic exactly once.
 */
export class DelayedClients {
  readonly #simulation: ClusterSimulation
  readonly #tasks: Promise<void>[] = []
  /** The values that were written, by partition. */
  readonly #written: string[][] = Array.from({ length: PARTITIONS }, () => [])

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
  }

  start(isFinished: () => boolean): void {
    const admin = this.#simulation.newClient('rooms')
    const topics = this.#simulation
      .ensureTopic(admin, TARGET, {})
      .then(() => this.#simulation.ensureTopic(admin, DELAY_TOPIC, DELAY_TOPIC_CONFIGS))
    for (const partition of this.#written.keys())
      this.#tasks.push(
        this.#write(this.#simulation.newClient(`d${partition}`), topics, partition, isFinished),
      )
    for (const task of this.#tasks) this.#simulation.spawn(task)
  }

  /** Produces to one partition, retrying each batch until it is acknowledged. */
  async #write(
    client: ClusterClient,
    topics: Promise<void>,
    partition: number,
    isFinished: () => boolean,
  ): Promise<void> {
    const { process } = client
    await topics
    const writer = new IdempotentWriter(client)
    for (let sequence = 0; !isFinished(); ) {
      await process.sleep(this.#simulation.profile.pauseMs * process.random())
      const count = 1 + Math.floor(process.random() * RECORDS_MAX)
      const values = Array.from({ length: count }, (_, index) => `${partition}:${sequence + index}`)
      const timestamp = process.wallMs()
      const records = values.map((value) => {
        const after = String(Math.floor(process.random() ** 3 * DELAY_MS_MAX))
        const headers = [{ key: 'deliver-after', value: Buffer.from(after) }]
        return { timestamp, key: null, value: Buffer.from(value), headers }
      })
      await writer.write({ topic: DELAY_TOPIC, partition }, records)
      this.#written[partition]!.push(...values)
      sequence += count
    }
  }

  /** Waits until all records are delivered, then checks for duplicates. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#tasks)
    const client = this.#simulation.newClient('receiver')
    for (const [partition, written] of this.#written.entries())
      while ((await this.#readDelivered(client, partition)).length < written.length)
        await client.process.sleep(POLL_MS)
    await client.process.sleep(DUPLICATE_WAIT_MS)
    for (const [partition, written] of this.#written.entries()) {
      const delivered = await this.#readDelivered(client, partition)
      const missing = written.filter((value) => !delivered.includes(value))
      if (missing.length > 0 || delivered.length !== written.length)
        throw new Violation(
          `delayed: ${written.length} records were written to partition ${partition}, ${delivered.length} were delivered, missing: ${missing.slice(0, 5)}`,
        )
      for (const _ of delivered) this.#simulation.countEvent('a delayed record is delivered')
    }
  }

  async #readDelivered(client: ClusterClient, partition: number): Promise<readonly string[]> {
    const target = { topic: TARGET, partition }
    for (;;) {
      const found = await readPartition(client, target, COMMITTED)
      if (found !== null) return found.records.map(({ value }) => value)
      await client.backOff()
    }
  }
}
