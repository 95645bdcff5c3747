import { isDeepStrictEqual } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import type { BackupManifest } from '../../../src/backup/repository/manifest.ts'
import { verifyRepository } from '../../../src/backup/verify-repository.ts'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import {
  batchBytes,
  batchIsControl,
  batchNextOffset,
  batchProducerId,
} from '../../../src/protocol/record-batch.ts'
import { decodeRecords, encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { createTopics, fetchOne, offsetAt, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { MemoryStandby, restoredLogs } from '../../support/fixtures/memory-standby.ts'
import { sized } from '../../support/runtime/test-size.ts'
import { advanceUntilSettled } from '../../support/runtime/wait.ts'

const SEED = Number(process.env['MILLRACE_SEED'] ?? 1)
const RUNS = 2
const BACKUPS = 12
const STEPS_PER_BACKUP = 15
const TOPICS = ['a', 'b']
const SETTINGS = {
  'log.cleaner.backoff.ms': '100',
  'log.retention.check.interval.ms': '500',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}
const CONFIGS = {
  'cleanup.policy': ['compact', 'compact,delete', 'delete'],
  'delete.retention.ms': ['0', '86400000'],
  'retention.ms': ['5000', '-1'],
}

/** Returns the offsets of a topic, and each record in its batches with its transaction's outcome. */
async function readTopic(wire: WireClient, topic: string) {
  const { offset: start } = await offsetAt(wire, topic, -2)
  const { offset: end } = await offsetAt(wire, topic, -1)
  const records: string[] = []
  for (let fetchOffset = start; fetchOffset < end; ) {
    const fetched = await fetchOne(wire, topic, { fetchOffset, partitionMaxBytes: 1 }, { isolationLevel: 1 })
    const bytes = fetched.records
    if (!bytes?.length) break
    for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) {
      for (const { offset, timestamp, key, value } of decodeRecords(bytes, at)) {
        const isAborted =
          !batchIsControl(bytes, at) &&
          fetched.abortedTransactions?.some(
            ({ producerId, firstOffset }) =>
              producerId === batchProducerId(bytes, at) && firstOffset <= offset,
          )
        records.push(`${offset} ${timestamp} ${key} ${value} ${isAborted ? 'aborted' : ''}`)
      }
      fetchOffset = batchNextOffset(bytes, at)
    }
  }
  return { start, end, records }
}

const readTopics = (wire: WireClient) => Promise.all(TOPICS.map((topic) => readTopic(wire, topic)))
const valuesIn = (text: string) => [...(text.match(/<value \d+>/g) ?? [])].sort()

/** Changes the topics of a broker at random. */
class Workload {
  readonly #environment: ManualEnvironment
  readonly #random: () => number
  #valueCount = 0

  constructor(environment: ManualEnvironment, seed: number) {
    this.#environment = environment
    this.#random = seededRandom(seed)
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[Math.floor(this.#random() * items.length)]!
  }

  #batch(producer = {}): Buffer {
    const records = Array.from({ length: this.#pick([1, 2, 4]) }, () => ({
      timestamp: this.#environment.wallMs(),
      key: Buffer.from(this.#pick([...'uvwxyz'])),
      value: this.#random() < 0.3 ? null : Buffer.from(`<value ${this.#valueCount++}>`),
    }))
    return encodeBatch({ records, ...producer })
  }

  async create(wire: WireClient, topic: string): Promise<void> {
    const configs = Object.fromEntries(
      Object.entries(CONFIGS).map(([name, values]) => [name, this.#pick(values)]),
    )
    expect(
      await createTopics(wire, [topic], {
        ...configs,
        'segment.ms': '100',
        'min.cleanable.dirty.ratio': '0',
      }),
    ).toBe(0)
  }

  async step(wire: WireClient): Promise<unknown> {
    this.#environment.advance(this.#pick([0, 200]))
    const topic = this.#pick(TOPICS)
    const choice = this.#random()
    if (choice < 0.6) return produce(wire, topic, this.#batch())
    if (choice < 0.8) return this.#transact(wire, topic)
    if (choice < 0.94) {
      const [name, values] = this.#pick(Object.entries(CONFIGS))
      const configs = [{ name, configOperation: 0, value: this.#pick(values) }]
      const resources = [{ resourceType: 2, resourceName: topic, configs }]
      return wire.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false })
    }
    if (choice < 0.98) {
      const offset = Math.ceil(this.#random() * (await offsetAt(wire, topic, -1)).offset)
      const topics = [{ name: topic, partitions: [{ partitionIndex: 0, offset }] }]
      return wire.call('DeleteRecords', 2, { topics, timeoutMs: 60_000 })
    }
    await wire.call('DeleteTopics', 4, { topicNames: [topic], topics: [], timeoutMs: 60_000 })
    return this.create(wire, topic)
  }

  async #transact(wire: WireClient, topic: string): Promise<void> {
    const client = new TransactionalClient(wire, 'writer')
    await client.findCoordinators('group')
    await client.init()
    await client.addPartitions({ [topic]: [0] })
    const batch = this.#batch({ ...client.producer, baseSequence: 0, isTransactional: true })
    expect(await produce(wire, topic, batch, { transactionalId: 'writer' })).toMatchObject({ errorCode: 0 })
    await client.end(this.#random() < 0.5)
    await client.settled()
  }
}

/** Takes backups until the cleaner has left the topics alone during one. Returns it and their content. */
async function backUp(backups: MemoryBackups, broker: MemoryBroker, wire: WireClient) {
  for (;;) {
    const content = await readTopics(wire)
    const backup = await backups.takeFrom(broker)
    if (isDeepStrictEqual(await readTopics(wire), content)) return { backup, content }
  }
}

async function storedText({ store }: MemoryBackups, { packs }: BackupManifest): Promise<string> {
  return (
    await Promise.all(packs.map(({ name, byteLength }) => store.get(`packs/${name}`, 0, byteLength)))
  ).join()
}

it.each(Array.from({ length: sized(1, RUNS) }, (_, run) => SEED * RUNS + run))(
  'each incremental backup, its restore and a promoted standby have exactly what the cluster had (seed %i)',
  async (seed) => {
    const environment = new ManualEnvironment()
    const done = <Result>(work: Promise<Result>) => advanceUntilSettled(environment, work)
    const broker = await done(MemoryBroker.start(SETTINGS, { environment }))
    onTestFinished(() => done(broker.stop()))
    const workload = new Workload(environment, seed)
    const backups = new MemoryBackups()
    const standby = new MemoryStandby(backups.repository)
    const random = seededRandom(seed)
    const taken = []
    let wire = await broker.connect()
    for (const topic of TOPICS) await workload.create(wire, topic)
    while (taken.length < BACKUPS) {
      for (let step = 0; step < STEPS_PER_BACKUP; step++) await workload.step(wire)
      if (taken.length % 4 === 3) {
        await done(broker.restart())
        wire = await broker.connect()
      }
      const { backup, content } = await backUp(backups, broker, wire)
      // The standby misses some backups, and loses power while it applies others.
      if (taken.length === 0 || random() < 0.4) await standby.catchUp()
      else if (random() < 0.7)
        await standby.crashDuring(() => standby.catchUp(), Math.floor(random() * 300), random)
      const promoted = await standby.copy()
      await promoted.promote(true)
      taken.push({ backup, content, promoted: promoted.disk })
    }
    expect((await backups.takeFrom(broker)).newBytes).toBe(0)
    expect((await verifyRepository(backups.repository, false)).errors).toEqual([])
    for (const { backup, content, promoted } of taken) {
      expect(valuesIn(await storedText(backups, backup))).toEqual(valuesIn(JSON.stringify(content)))
      const ordinary = await backups.restore(backup)
      expect(await restoredLogs(promoted)).toEqual(await restoredLogs(ordinary))
      for (const fileSystem of [ordinary, promoted]) {
        // The clock stands still, so that neither retention nor the cleaner runs.
        const restored = await MemoryBroker.start({}, { fileSystem, environment })
        const restoredContent = await readTopics(await restored.connect())
        await done(restored.stop())
        expect(restoredContent).toEqual(content)
      }
    }
  },
  60_000,
)
