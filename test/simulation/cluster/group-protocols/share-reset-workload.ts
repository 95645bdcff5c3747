import type { Uuid } from '../../../../src/base/uuid.ts'
import { type ClusterClient, nullIfNoResponse } from '../cluster-client.ts'
import { ensureTopic } from '../cluster-state.ts'
import { IdempotentWriter, recordOf } from '../producers.ts'
import { Violation } from '../violation.ts'
import type { GroupWorkload, WorkloadContext } from './workload.ts'

const TOPIC = 'resets'
const RECORD_COUNT = 20
const PAUSE_MS_MAX = 1_500
/** Several groups, so that some have their coordinator on another broker than the partition's leader. */
const GROUP_COUNT = 3

/** Resets share groups again and again. After each acknowledged reset, delivery must start at the new offset. */
export class ShareResetWorkload implements GroupWorkload {
  completed = 0
  readonly status = 'resetting a share group'
  readonly #context: WorkloadContext
  readonly #client: ClusterClient
  readonly #running: Promise<void>
  #isFinished = false

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#client = context.newClient(TOPIC)
    this.#running = this.#run()
    context.spawn(this.#running)
  }

  finish(): Promise<void> {
    this.#isFinished = true
    return this.#running
  }

  async #run(): Promise<void> {
    const client = this.#client
    const { process } = client
    await ensureTopic(client, TOPIC, {
      partitions: 1,
      replicas: this.#context.replicas,
      configs: { 'retention.ms': '-1' },
    })
    const records = Array.from({ length: RECORD_COUNT }, (_, index) => recordOf(client, `${index}`))
    await new IdempotentWriter(client).write({ topic: TOPIC, partition: 0 }, records)
    const groupIds = Array.from({ length: GROUP_COUNT }, (_, index) => `${TOPIC}-${index}`)
    for (let round = GROUP_COUNT; !this.#isFinished; round++) {
      await process.sleep(PAUSE_MS_MAX * process.random())
      const result = await this.#check(groupIds[round % GROUP_COUNT]!, `member-${round}`).catch(
        nullIfNoResponse,
      )
      if (result !== null) continue
      // A request without a response can still change its group.
      groupIds[round % GROUP_COUNT] = `${TOPIC}-${round}`
      client.invalidateMetadata(TOPIC)
    }
  }

  async #check(groupId: string, memberId: string): Promise<void> {
    const client = this.#client
    const startOffset = Math.floor(client.process.random() * RECORD_COUNT)
    const topics = [{ topicName: TOPIC, partitions: [{ partitionIndex: 0, startOffset }] }]
    const response = await client.callCoordinator(groupId, 0, 'AlterShareGroupOffsets', 0, {
      groupId,
      topics,
    })
    client.handleCoordinatorError(groupId, response?.errorCode ?? 0)
    const reset = response?.responses[0]
    if (reset?.partitions[0]?.errorCode !== 0) return
    const offset = await this.#firstDelivered(groupId, memberId, reset.topicId)
    if (offset === undefined) return client.invalidateMetadata(TOPIC)
    if (offset !== startOffset)
      throw new Violation(`${groupId} was reset to offset ${startOffset}, but received offset ${offset}`)
    this.completed++
    this.#context.countEvent('a share group resumes after a reset')
  }

  async #firstDelivered(groupId: string, memberId: string, topicId: Uuid): Promise<number | undefined> {
    const client = this.#client
    const host = await client.leaderOf(TOPIC, 0)
    if (host === null) return undefined
    const session = { groupId, memberId, isRenewAck: false }
    const { responses } = await client.call(host, 'ShareFetch', 2, {
      ...session,
      shareSessionEpoch: 0,
      shareAcquireMode: 1,
      forgottenTopicsData: [],
      maxWaitMs: 0,
      minBytes: 1,
      maxBytes: 64 * 1024,
      maxRecords: 1,
      batchSize: 1,
      topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }],
    })
    await client.call(host, 'ShareAcknowledge', 2, { ...session, shareSessionEpoch: -1, topics: [] })
    return responses[0]?.partitions[0]?.acquiredRecords[0]?.firstOffset
  }
}
