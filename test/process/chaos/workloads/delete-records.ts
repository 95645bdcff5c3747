import { deleteRecords } from '../../../../src/kafka-client/admin/partition-admin.ts'
import { createTopic } from '../../../../src/kafka-client/admin/topic-admin.ts'
import { resolveOffsets } from '../../../../src/kafka-client/consume/offset-lookup.ts'
import { Producer } from '../../../../src/kafka-client/produce/producer.ts'
import { partitionKey } from '../../../../src/kafka-client/topic-partition.ts'
import { errorName } from '../../../../src/protocol/error-codes.ts'
import {
  describe,
  fetchFrom,
  firstServedOffset,
  type ReplicaLocation,
  readReplica,
  replicasOf,
} from './replica-reader.ts'
import { eventually, WAIT_MS_MAX, type Workload, type WorkloadContext } from './workload.ts'

const TRIMMED_TOPIC = 'chaos-trimmed'
/** The partition count of the test topic: enough for each of five brokers to lead one. */
const PARTITIONS = 5
const KEPT_RECORDS = 10
const CATCH_UP_MS = 60_000

interface PartitionState {
  readonly partition: number
  /**
   * The log start is at least the last acknowledged DeleteRecords offset, and at most the last requested one.
   */
  acknowledgedStart: number
  requestedStart: number
  /** The offset after the last acknowledged record. */
  endOffset: number
}

/**
 * Writes one record to every partition of a topic, then deletes the older records of one partition. A step
 * needs a leader for every partition, so it also shows progress during a fault.
 */
export class TrimmedLog implements Workload {
  readonly name = 'trimmed log'
  readonly #context: WorkloadContext
  readonly #producer: Producer
  readonly #states: PartitionState[] = Array.from({ length: PARTITIONS }, (_, partition) => ({
    partition,
    acknowledgedStart: 0,
    requestedStart: 0,
    endOffset: 0,
  }))

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#producer = new Producer(context.client, { requestTimeoutMs: 3_000, deliveryTimeoutMs: WAIT_MS_MAX })
  }

  async prepare(): Promise<void> {
    const configs = { 'segment.ms': '2000', ...this.#context.tieredConfigs }
    const topic = { name: TRIMMED_TOPIC, partitions: PARTITIONS, replicationFactor: 3, configs }
    await createTopic(this.#context.client, topic)
  }

  async step(): Promise<void> {
    await Promise.all(
      this.#states.map(async (state) => {
        const record = { partition: state.partition, value: Buffer.from('record') }
        state.endOffset = (await this.#producer.send(TRIMMED_TOPIC, record)).offset + 1
      }),
    )
    await this.#checkStarts()
    const state = this.#states[Math.floor(this.#context.random() * PARTITIONS)]!
    const offset = Math.max(state.requestedStart, state.endOffset - KEPT_RECORDS)
    state.requestedStart = offset
    await deleteRecords(this.#context.client, [{ topic: TRIMMED_TOPIC, partition: state.partition, offset }])
    state.acknowledgedStart = offset
  }

  async verify(): Promise<void> {
    await this.#checkStarts()
    for (const replica of await replicasOf(this.#context.client, TRIMMED_TOPIC)) {
      const failure = await eventually(() => this.#check(replica), CATCH_UP_MS)
      if (failure !== null) this.#context.report('replica-range-wrong', failure)
    }
  }

  async #checkStarts(): Promise<void> {
    const start = { kind: 'earliest' } as const
    const queries = this.#states.map(({ partition }) => ({ topic: TRIMMED_TOPIC, partition, start }))
    const starts = await resolveOffsets(this.#context.client, queries)
    for (const { partition, acknowledgedStart, requestedStart } of this.#states) {
      const offset = starts.get(partitionKey(TRIMMED_TOPIC, partition))!
      const detail = `${TRIMMED_TOPIC}-${partition} starts at ${offset}, expected ${acknowledgedStart} to ${requestedStart}`
      if (offset < acknowledgedStart) this.#context.report('deleted-records-visible', detail)
      if (offset > requestedStart) this.#context.report('fresh-records-deleted', detail)
    }
  }

  async #check(replica: ReplicaLocation): Promise<string | null> {
    const { client, tieredConfigs } = this.#context
    const { acknowledgedStart, requestedStart, endOffset } = this.#states[replica.partition]!
    const isTiered = 'remote.storage.enable' in tieredConfigs
    const startOffset = await firstServedOffset(client, replica, requestedStart, isTiered)
    const { records } = await readReplica(client, replica, startOffset)
    if (records.length < endOffset - startOffset)
      return `${describe(replica)} has ${records.length} records from ${startOffset} to ${endOffset}`
    if (acknowledgedStart === 0 || (isTiered && !replica.isLeader)) return null
    const error = errorName((await fetchFrom(client, replica, acknowledgedStart - 1)).errorCode)
    return error === 'OFFSET_OUT_OF_RANGE'
      ? null
      : `${describe(replica)} returns ${error} for a deleted offset`
  }
}
