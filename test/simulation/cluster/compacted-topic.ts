import type { RecordInput } from '../../../src/protocol/records.ts'
import type { ClusterClient } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { COMMITTED, readPartition } from './consumers.ts'
import { KeyHistory, tableOf } from './key-history.ts'
import { IdempotentWriter } from './producers.ts'
import { type Outcome, TransactionalProducer } from './transactional-producer.ts'

/** The compacted topic. It has one partition. */
const COMPACTED_TOPIC = 'table'
const ADDRESS = { topic: COMPACTED_TOPIC, partition: 0 }
/** Tombstones and transaction markers become removable within a few seconds, which most faults outlast. */
const CONFIGS = {
  'cleanup.policy': 'compact',
  'delete.retention.ms': '1000',
  'segment.ms': '1000',
  'min.cleanable.dirty.ratio': '0.01',
}
const PAUSE_MS_MAX = 1_200
const OPEN_MS_MAX = 1_500
const COMMIT_PROBABILITY = 0.6
const NEW_KEY_PROBABILITY = 0.45
const DELETE_PROBABILITY = 0.6

/** A plain and a transactional writer that set and delete keys in a compacted topic. */
export class CompactedTopicClients {
  readonly #simulation: ClusterSimulation
  readonly #history = new KeyHistory()
  readonly #writers: Promise<void>[] = []

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
  }

  start(): void {
    const simulation = this.#simulation
    const plain = simulation.newClient('table-plain')
    const transactional = simulation.newClient('table-transactional')
    const created = simulation.ensureTopic(plain, COMPACTED_TOPIC, CONFIGS, 1)
    const writer = new IdempotentWriter(plain)
    const producer = new TransactionalProducer(transactional, 'table', simulation.random() < 0.5 ? 1 : 2)
    const writePlain = async (record: RecordInput): Promise<Outcome> => {
      await writer.write(ADDRESS, [record])
      return 'committed'
    }
    const writeTransaction = async (record: RecordInput): Promise<Outcome> => {
      const { process } = transactional
      const writes = [{ address: ADDRESS, records: [record] }]
      const outcome = await producer.run(
        writes,
        process.random() < COMMIT_PROBABILITY,
        process.random() * OPEN_MS_MAX,
      )
      await producer.initialize()
      return outcome
    }
    this.#writers.push(
      created.then(() => this.#writeKeys(plain, 'p', writePlain)),
      created.then(() => this.#writeKeys(transactional, 't', writeTransaction)),
    )
    for (const running of this.#writers) simulation.spawn(running)
  }

  /** Waits for the writers, then checks what a consumer reads from the leader. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#writers)
    const client = this.#simulation.newClient('table-reader')
    for (;;) {
      const found = await readPartition(client, ADDRESS, COMMITTED)
      if (found !== null) return this.#history.check(COMPACTED_TOPIC, tableOf(found.records))
      await client.backOff()
    }
  }

  /**
   * Sets and deletes random keys of a compacted topic until the run ends. A deleted key is never written
   * again, so a replica that revives it stays wrong until the final check.
   */
  async #writeKeys(
    { process }: ClusterClient,
    prefix: string,
    write: (record: RecordInput) => Promise<Outcome>,
  ): Promise<void> {
    const liveKeys: string[] = []
    for (let number = 0; !this.#simulation.isFinished; number++) {
      await process.sleep(PAUSE_MS_MAX * process.random())
      const isNew = liveKeys.length === 0 || process.random() < NEW_KEY_PROBABILITY
      const key = isNew ? `${prefix}${number}` : liveKeys[Math.floor(process.random() * liveKeys.length)]!
      const value = !isNew && process.random() < DELETE_PROBABILITY ? null : `value-${number}`
      const bytes = value === null ? null : Buffer.from(value)
      const outcome = await write({ timestamp: process.wallMs(), key: Buffer.from(key), value: bytes })
      this.#history.wrote(key, value, outcome)
      if (outcome !== 'committed') continue
      if (isNew) liveKeys.push(key)
      if (value !== null) continue
      liveKeys.splice(liveKeys.indexOf(key), 1)
      this.#simulation.countEvent('a key of a compacted topic is deleted')
    }
  }
}
