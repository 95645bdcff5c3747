import type { ClusterClient } from './cluster-client.ts'
import { COMMITTED, readWhole } from './consumers.ts'
import { IdempotentWriter } from './producers.ts'
import { Violation } from './violation.ts'
import { PARTITIONS, type World } from './world.ts'

const TARGET = 'due'
const ROOM = 'waiting'
/** So that what waits long has to be copied. */
const ROOM_CONFIGS = { 'delayed.target': TARGET, 'retention.ms': '5000', 'segment.ms': '2000' }
const RECORDS_MAX = 4
/** Some are due at once, and some long after the leaders have changed. */
const AFTER_MS_MAX = 30_000
const LOOK_AGAIN_MS = 2_000
/** The time for whoever would bring something twice. */
const LATE_MS = 5_000

/** Clients that write what is to be delivered later: in the end each record is in the target once, in the partition of its waiting room. */
export class DelayedClients {
  readonly #world: World
  readonly #lives: Promise<void>[] = []
  /** The values that were written, by partition. */
  readonly #written: string[][] = Array.from({ length: PARTITIONS }, () => [])

  constructor(world: World) {
    this.#world = world
  }

  begin(isOver: () => boolean): void {
    const admin = this.#world.newClient('rooms')
    const topics = this.#world
      .makeTopic(admin, TARGET, {})
      .then(() => this.#world.makeTopic(admin, ROOM, ROOM_CONFIGS))
    for (const partition of this.#written.keys())
      this.#lives.push(this.#write(this.#world.newClient(`d${partition}`), topics, partition, isOver))
    for (const life of this.#lives) this.#world.begin(life)
  }

  /** Writes to one partition, each batch until it is acknowledged. */
  async #write(
    client: ClusterClient,
    topics: Promise<void>,
    partition: number,
    isOver: () => boolean,
  ): Promise<void> {
    const { process } = client
    await topics
    const writer = new IdempotentWriter(client)
    for (let sequence = 0; !isOver(); ) {
      await process.sleep(this.#world.habits.pauseMs * process.random())
      const count = 1 + Math.floor(process.random() * RECORDS_MAX)
      const values = Array.from({ length: count }, (_, index) => `${partition}:${sequence + index}`)
      const timestamp = process.wallMs()
      const records = values.map((value) => {
        const after = String(Math.floor(process.random() ** 3 * AFTER_MS_MAX))
        const headers = [{ key: 'deliver-after', value: Buffer.from(after) }]
        return { timestamp, key: null, value: Buffer.from(value), headers }
      })
      await writer.write({ topic: ROOM, partition }, records)
      this.#written[partition]!.push(...values)
      sequence += count
    }
  }

  /** Waits until all is delivered, and looks whether anything is there twice. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#lives)
    const client = this.#world.newClient('receiver')
    for (const [partition, written] of this.#written.entries())
      while ((await this.#delivered(client, partition)).length < written.length)
        await client.process.sleep(LOOK_AGAIN_MS)
    await client.process.sleep(LATE_MS)
    for (const [partition, written] of this.#written.entries()) {
      const delivered = await this.#delivered(client, partition)
      const missing = written.filter((value) => !delivered.includes(value))
      if (missing.length > 0 || delivered.length !== written.length)
        throw new Violation(
          `delayed: ${written.length} records were written to partition ${partition}, ${delivered.length} are delivered, without ${missing.slice(0, 5)}`,
        )
      for (const _ of delivered) this.#world.counted('a delayed record is delivered')
    }
  }

  async #delivered(client: ClusterClient, partition: number): Promise<readonly string[]> {
    const target = { topic: TARGET, partition }
    for (;;) {
      const found = await readWhole(client, target, COMMITTED)
      if (found !== null) return found.records.map(({ value }) => value)
      await client.pause()
    }
  }
}
