import { readByteSource } from '../../../../src/base/byte-source.ts'
import { alterConfigs } from '../../../../src/kafka-client/admin/config-admin.ts'
import { ERROR_CODES } from '../../../../src/protocol/error-codes.ts'
import { decodeRecords, encodeBatch, type RecordInput } from '../../../../src/protocol/records.ts'
import { nullIfNoResponse, type PartitionAddress } from '../../cluster/cluster-client.ts'
import { isRetriable, sendBatch, sequenceKey } from '../../cluster/producers.ts'
import { TransactionalProducer } from '../../cluster/transactional-producer.ts'
import { Violation } from '../../cluster/violation.ts'
import { type Entry, entryOf } from './model.ts'
import type { Pair } from './pair.ts'

export const KEYS = ['ann', 'bob', 'eve', 'joe', 'kim', 'lee']
const PRODUCERS_MAX = 3
const HOUR_MS = 3_600_000

/** An idempotent producer. It is never restarted, so it takes its ID and its sequence numbers to the next cluster. */
interface Producer {
  id: number | null
  readonly sequences: Map<string, number>
}

/** The applications. They use whichever cluster is the source, as after a change of a DNS name. */
export class Clients {
  readonly #pair: Pair
  readonly #idle: Producer[] = []
  /** The writes and transactions in progress. */
  readonly #running = new Set<Promise<unknown>>()
  readonly #transactional = new Map<string, TransactionalProducer>()
  readonly #busyIds = new Set<string>()
  #recordCount = 0
  /** The mean pause between the writes of the background load, or null for no load. */
  loadPauseMs: number | null = null

  constructor(pair: Pair) {
    this.#pair = pair
    void this.#load()
  }

  /** Stops the load, and waits for all writes and transactions. Returns a function that continues the load. */
  async stop(): Promise<() => void> {
    const { loadPauseMs } = this
    this.loadPauseMs = null
    while (this.#running.size > 0) await Promise.all(this.#running)
    return () => {
      this.loadPauseMs = loadPauseMs
    }
  }

  async #load(): Promise<void> {
    const pair = this.#pair
    for (;;) {
      await pair.sleep(2 * pair.simulation.random() * (this.loadPauseMs ?? 1_000))
      if (this.loadPauseMs !== null && pair.topics.size > 0) await this.write(pair.pick(pair.addresses))
    }
  }

  /** Requests the metadata of every topic from the mirror, as a consumer does that may create topics. */
  async createTopicsAutomatically(): Promise<void> {
    const pair = this.#pair
    for (; ; await pair.sleep(700)) {
      const topics = Array.from(pair.topics.keys(), (name) => ({ name, topicId: '' as never }))
      if (!pair.isLinked) continue
      const flags = { includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false }
      const request = { topics, allowAutoTopicCreation: true, ...flags }
      await pair.mirror.client.callAny('Metadata', 8, request).catch(nullIfNoResponse)
    }
  }

  #track<Result>(work: Promise<Result>): Promise<Result> {
    const tracked = work.finally(() => this.#running.delete(tracked))
    this.#running.add(tracked)
    return tracked
  }

  /** Returns a record with a unique value, or a tombstone. The background load has keys of its own, so it hides no fault. */
  newRecord(keys: readonly string[] = KEYS): RecordInput {
    const pair = this.#pair
    const value = keys === KEYS && pair.chance(0.3) ? null : Buffer.from(`<v${this.#recordCount++}>`)
    return { timestamp: pair.source.client.process.wallMs(), key: Buffer.from(pair.pick(keys)), value }
  }

  /** Writes one record. A producer that gets an error starts over with a new ID. */
  write(address: PartitionAddress, record = this.newRecord(['load'])): Promise<void> {
    return this.#track(this.#write(address, record))
  }

  async #write(address: PartitionAddress, record: RecordInput): Promise<void> {
    const pair = this.#pair
    const isNew = this.#idle.length === 0 || (this.#idle.length < PRODUCERS_MAX && pair.chance(0.1))
    const producer: Producer = isNew ? { id: null, sequences: new Map() } : this.#idle.shift()!
    const request = { transactionalId: null, transactionTimeoutMs: 0, producerId: -1, producerEpoch: -1 }
    const baseSequence = producer.sequences.get(sequenceKey(address)) ?? 0
    for (let attempt = 0; attempt < 100; attempt++) {
      const { source } = pair
      if (attempt > 0) await source.client.backOff()
      if (producer.id === null) {
        const response = await source.client.callAny('InitProducerId', 4, request).catch(nullIfNoResponse)
        if (response?.errorCode !== 0) continue
        producer.id = response.producerId
      }
      const batch = encodeBatch({
        records: [record],
        producerId: producer.id,
        producerEpoch: 0,
        baseSequence,
      })
      const response = await sendBatch(source.client, address, batch)
      if (response === null || isRetriable(response.errorCode))
        source.client.invalidateMetadata(address.topic)
      else if (response.errorCode !== 0) return
      else {
        producer.sequences.set(sequenceKey(address), baseSequence + 1)
        this.#idle.push(producer)
        if (source !== pair.source) return
        pair.acknowledged.push({ ...address, offset: response.baseOffset, atMs: pair.nowMs })
        this.#remember(address, response.baseOffset, record)
        return this.#checkStored(address, response.baseOffset, record)
      }
    }
  }

  #remember(address: PartitionAddress, offset: number, record: RecordInput): Entry {
    const entry = entryOf(address, { ...record, offset })
    this.#pair.modelOf(address).written.set(offset, entry)
    return entry
  }

  async #checkStored({ topic, partition }: PartitionAddress, offset: number, { value }: RecordInput) {
    const leader = this.#pair.source.leader(topic, partition)
    const read = await leader?.read(offset, 1, 'uncommitted', true)
    const bytes = read && (await readByteSource(read.source))
    const stored = bytes?.length ? decodeRecords(bytes).find((one) => one.offset === offset) : undefined
    if (stored !== undefined && String(stored.value) !== String(value))
      throw new Violation(
        `${value} was acknowledged at offset ${offset} of ${topic}-${partition}, which has ${stored.value}`,
      )
  }

  /** Starts a transaction, unless both transactional IDs are in use. Resolves when it has ended. */
  async transact(addresses: readonly PartitionAddress[], isCommit: boolean, openMs: number): Promise<void> {
    const pair = this.#pair
    const { source } = pair
    const version = ([1, 2] as const).find((one) => !this.#busyIds.has(`${source.hosts[0]!.name} ${one}`))
    if (version === undefined) return
    const key = `${source.hosts[0]!.name} ${version}`
    const producer =
      this.#transactional.get(key) ?? new TransactionalProducer(source.client, `t${version}`, version)
    this.#transactional.set(key, producer)
    this.#busyIds.add(key)
    const written: (PartitionAddress & { offset: number })[] = []
    const entries: Entry[] = []
    const writes = addresses.map((address) => {
      const record = this.newRecord()
      const onAcknowledged = (offset: number) => {
        written.push({ ...address, offset })
        if (source !== pair.source) return
        entries.push(Object.assign(this.#remember(address, offset, record), { isAborted: !isCommit }))
      }
      return { address, records: [record], onAcknowledged }
    })
    const run = async () => {
      const outcome = await producer.run(writes, isCommit, openMs)
      for (const entry of entries) entry.isAborted = outcome === 'aborted'
      if (outcome === 'committed' && source === pair.source)
        pair.acknowledged.push(...written.map((one) => ({ ...one, atMs: pair.nowMs })))
      await producer.initialize()
      this.#busyIds.delete(key)
    }
    await this.#track(run())
  }

  /** Raises a limit of a topic, uses it at once, and may lower it again. */
  async useRaisedLimit(address: PartitionAddress): Promise<void> {
    const pair = this.#pair
    const record = this.newRecord()
    // A large batch would be validated by a worker thread, in real time.
    const name = 'message.timestamp.after.max.ms'
    const value = `${3 * HOUR_MS}`
    const unusual = { ...record, timestamp: record.timestamp! + 2 * HOUR_MS }
    const set = (to: string | null) =>
      pair.kafka(pair.source, `set ${name} of ${address.topic} to ${to}`, (cluster) =>
        alterConfigs(cluster, { kind: 'topic', name: address.topic }, new Map([[name, to]])),
      )
    await set(value)
    await pair.sleep(100)
    const response = await this.#track(
      sendBatch(pair.source.client, address, encodeBatch({ records: [unusual] })),
    )
    if (response?.errorCode !== ERROR_CODES.NONE) return
    this.#remember(address, response.baseOffset, unusual)
    if (pair.chance(0.5)) await set(null)
  }
}
