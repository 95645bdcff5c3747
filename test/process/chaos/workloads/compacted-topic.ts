import { createTopic } from '../../../../src/kafka-client/admin/topic-admin.ts'
import { topicEnds } from '../../crash/committed-records.ts'
import { TransactionalWriter } from '../../crash/exactly-once/transactional-writer.ts'
import { describe, type ReplicaLocation, readReplica, replicasOf } from './replica-reader.ts'
import { eventually, type Workload, type WorkloadContext } from './workload.ts'

const TABLE_TOPIC = 'chaos-table'
const PARTITIONS = 2
const CONFIGS = {
  'cleanup.policy': 'compact',
  'delete.retention.ms': '1000',
  'min.cleanable.dirty.ratio': '0.01',
  'segment.ms': '1000',
}
const TRANSACTION_TIMEOUT_MS = 20_000
const LIVE_KEYS_MAX = 30
const ABORT_PROBABILITY = 0.3
const CATCH_UP_MS = 60_000

interface Change {
  readonly key: number
  /** null is a tombstone. */
  readonly value: string | null
}

/**
 * Inserts and deletes keys of a compacted topic in transactions, and aborts some of them. No key is reused,
 * so a tombstone or an abort marker that a replica misses leaves a visible record for good.
 */
export class CompactedTable implements Workload {
  readonly name = 'compacted table'
  readonly #context: WorkloadContext
  /** The values that each key may have: two if the outcome of a commit is unknown. null means absent. */
  readonly #allowed = new Map<number, Set<string | null>>()
  /** Keys that are certain to be present, oldest first. */
  readonly #liveKeys: number[] = []
  #nextKey = 0
  #writer: TransactionalWriter | null = null

  constructor(context: WorkloadContext) {
    this.#context = context
  }

  async prepare(): Promise<void> {
    const topic = { name: TABLE_TOPIC, partitions: PARTITIONS, replicationFactor: 3, configs: CONFIGS }
    await createTopic(this.#context.client, topic)
  }

  async step(): Promise<void> {
    const writer = this.#writer ?? (await this.#openWriter())
    // If this step fails, the next one opens a new writer, which aborts the open transaction.
    this.#writer = null
    const isCommit = this.#context.random() > ABORT_PROBABILITY
    const inserted = Array.from({ length: PARTITIONS }, () => this.#nextKey++)
    const deleted = this.#liveKeys.slice(0, this.#liveKeys.length > LIVE_KEYS_MAX ? PARTITIONS : 0)
    const changes: Change[] = [
      ...inserted.map((key) => ({ key, value: `value-${key}` })),
      ...deleted.map((key) => ({ key, value: null })),
    ]
    for (const key of inserted) this.#allowed.set(key, new Set([null]))
    for (const { key, value } of changes)
      await writer.write(TABLE_TOPIC, key % PARTITIONS, [{ timestamp: Date.now(), key: `${key}`, value }])
    if (isCommit) {
      this.#liveKeys.splice(0, deleted.length)
      for (const { key, value } of changes) this.#allowed.get(key)!.add(value)
    }
    await writer.end(isCommit)
    if (isCommit) {
      this.#liveKeys.push(...inserted)
      for (const { key, value } of changes) this.#allowed.set(key, new Set([value]))
    }
    this.#writer = writer
  }

  async verify(): Promise<void> {
    const { client, report } = this.#context
    this.#writer ??= await this.#openWriter()
    const ends = await topicEnds(client, TABLE_TOPIC, 0)
    for (const replica of await replicasOf(client, TABLE_TOPIC)) {
      const failure = await eventually(() => this.#check(replica, ends.get(replica.partition)!), CATCH_UP_MS)
      if (failure !== null) report('replica-unreadable', failure)
    }
  }

  /**
   * Returns an error message if the replica does not serve the log up to `endOffset` yet. Reports wrong
   * values.
   */
  async #check(replica: ReplicaLocation, endOffset: number): Promise<string | null> {
    const read = await readReplica(this.#context.client, replica)
    const table = new Map(read.records.map(({ key, value }) => [Number(key), value?.toString() ?? null]))
    if (read.endOffset < endOffset)
      return `${describe(replica)} serves read_committed up to ${read.endOffset} of ${endOffset}`
    for (const [key, allowed] of this.#allowed) {
      const value = table.get(key) ?? null
      if (key % PARTITIONS !== replica.partition || allowed.has(value)) continue
      const rule = value === null ? 'committed-key-lost' : 'deleted-or-aborted-key-visible'
      this.#context.report(rule, `${describe(replica)}, key ${key}`)
    }
    return null
  }

  #openWriter(): Promise<TransactionalWriter> {
    return TransactionalWriter.open(this.#context.client, TABLE_TOPIC, TRANSACTION_TIMEOUT_MS)
  }
}
