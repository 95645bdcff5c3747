import { type Uuid, ZERO_UUID } from '../../../../src/base/uuid.ts'
import type { IncomingResponseOf } from '../../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../../src/protocol/error-codes.ts'
import { type ClusterClient, nullIfNoResponse } from '../cluster-client.ts'
import { fetchedRecords } from '../fetched-records.ts'
import type { Delivery, ShareHistory } from './share-history.ts'
import {
  checkRetriable,
  type ErrorNames,
  HEARTBEAT_ERRORS,
  LOCK_MS,
  type WorkloadContext,
} from './workload.ts'

const ACKNOWLEDGE_TYPES = { accept: 1, release: 2, reject: 3, renew: 4 } as const
const SESSION_ERRORS: ErrorNames = [
  'SHARE_SESSION_NOT_FOUND',
  'INVALID_SHARE_SESSION_EPOCH',
  'SHARE_SESSION_LIMIT_REACHED',
]
/** The partition errors of a ShareFetch that the Java client does not throw to the application. */
const PARTITION_ERRORS: ErrorNames = [
  'UNKNOWN_TOPIC_OR_PARTITION',
  'UNKNOWN_TOPIC_ID',
  'NOT_LEADER_OR_FOLLOWER',
  'REPLICA_NOT_AVAILABLE',
  'KAFKA_STORAGE_ERROR',
  'FENCED_LEADER_EPOCH',
  'UNKNOWN_LEADER_EPOCH',
  'OFFSET_NOT_AVAILABLE',
]
const CLOSE_EPOCH = -1
const RECORDS_MAX = 20
const STALE_MS = 30_000
/** Slow processing can outlast a lock or a failover. It takes up half of the processing time. */
const SLOW_PROCESSING_MS_MAX = 1.5 * LOCK_MS
const HEARTBEAT_MS = 1_000
/** The chance of each unusual action: renewing locks, letting them expire, or closing the session. */
const UNUSUAL_PROBABILITY = 0.04

type AcknowledgeType = keyof typeof ACKNOWLEDGE_TYPES
type FetchedPartition = IncomingResponseOf<'ShareFetch'>['responses'][number]['partitions'][number]

/** A share group that consumes the topic of the same name. */
export interface ShareGroup {
  readonly name: string
  readonly history: ShareHistory
  /** Chooses the acknowledgement for a record. `draw` is random, from 0 to 1. */
  decide(offset: number, draw: number): Exclude<AcknowledgeType, 'renew'>
  /** Called for each accepted or rejected record that the broker confirms. */
  onConfirmed(delivery: Delivery): void
}

/** A model share consumer (KIP-932). It has a session on each leader, and uses one at a time. */
export class ModelShareConsumer {
  readonly #context: WorkloadContext
  readonly #client: ClusterClient
  readonly #group: ShareGroup
  readonly #ids: { readonly groupId: string; readonly memberId: string }
  /** The next epoch of each open session, and the partitions to remove from it, by broker. */
  readonly #sessions = new Map<string, { readonly epoch: number; readonly failed: number[] }>()
  readonly #pinnedLeaders: Map<number, { readonly host: string; readonly untilMs: number }> | null
  #memberEpoch = 0
  #heartbeatDueMs = 0
  #topicId: Uuid = ZERO_UUID
  #assigned: readonly number[] = []

  /** A consumer with `hasStaleMetadata` keeps retrying an unresponsive leader, which may have been deposed. */
  constructor(context: WorkloadContext, group: ShareGroup, memberId: string, hasStaleMetadata: boolean) {
    this.#pinnedLeaders = hasStaleMetadata ? new Map() : null
    this.#context = context
    this.#client = context.newClient(memberId)
    this.#group = group
    this.#ids = { groupId: group.name, memberId }
  }

  /** Fetches from the leader of one assigned partition, and processes the records. @throws Violation */
  async poll(): Promise<void> {
    const { process } = this.#client
    await process.sleep(0.5 * this.#context.pauseMs * process.random())
    if (process.monotonicMs() >= this.#heartbeatDueMs) await this.#heartbeat()
    const partition = this.#assigned[Math.floor(process.random() * this.#assigned.length)]
    if (partition === undefined) return
    const host = await this.#leaderOf(partition)
    if (host === null) return
    let held = await this.#fetch(host, [partition], [])
    while (held.length > 0) held = await this.#process(host, held)
  }

  async #leaderOf(partition: number): Promise<string | null> {
    const nowMs = this.#client.process.monotonicMs()
    const pinned = this.#pinnedLeaders?.get(partition)
    if (pinned !== undefined && nowMs < pinned.untilMs) return pinned.host
    const host = await this.#client.leaderOf(this.#group.name, partition).catch(nullIfNoResponse)
    if (host !== null) this.#pinnedLeaders?.set(partition, { host, untilMs: nowMs + STALE_MS })
    return host
  }

  /** Holds records for a while and acknowledges them. Returns the records that this acquired in turn. */
  async #process(host: string, held: readonly Delivery[]): Promise<readonly Delivery[]> {
    const { process } = this.#client
    const isUnusual = (): boolean => process.random() < UNUSUAL_PROBABILITY
    const { pauseMs } = this.#context
    const isSlow = process.random() < pauseMs / SLOW_PROCESSING_MS_MAX
    await process.sleep((isSlow ? SLOW_PROCESSING_MS_MAX : pauseMs) * process.random())
    if (isUnusual()) await this.#acknowledge(host, held, 'renew')
    for (const delivery of held) delivery.returnedMs = process.monotonicMs()
    if (!this.#sessions.has(host) || isUnusual()) return []
    for (const delivery of held) {
      const type = this.#group.decide(delivery.offset, process.random())
      if (type !== 'release') delivery.outcome = type
    }
    if (process.random() < 0.5) return await this.#fetch(host, [], held)
    if (isUnusual())
      await this.#acknowledge(
        host,
        held.filter(({ outcome }) => outcome !== undefined),
        'close',
      )
    else await this.#acknowledge(host, held, 'continue')
    return []
  }

  async #heartbeat(): Promise<void> {
    const { name } = this.#group
    const request = {
      ...this.#ids,
      memberEpoch: this.#memberEpoch,
      rackId: null,
      subscribedTopicNames: [name],
    }
    const response = await this.#client
      .callCoordinator(name, 0, 'ShareGroupHeartbeat', 1, request)
      .catch(nullIfNoResponse)
    this.#heartbeatDueMs = this.#client.process.monotonicMs() + HEARTBEAT_MS
    if (response === null || this.#client.handleCoordinatorError(name, response.errorCode)) return
    checkRetriable('ShareGroupHeartbeat', response.errorCode, HEARTBEAT_ERRORS)
    const topic = response.assignment?.topicPartitions[0]
    this.#memberEpoch = response.errorCode === 0 ? response.memberEpoch : 0
    this.#topicId = topic?.topicId ?? this.#topicId
    this.#assigned = topic?.partitions ?? []
  }

  async #fetch(
    host: string,
    added: readonly number[],
    held: readonly Delivery[],
  ): Promise<readonly Delivery[]> {
    const { process } = this.#client
    const { epoch = 0, failed = [] } = this.#sessions.get(host) ?? {}
    const forgotten = failed.filter((partition) => !added.includes(partition))
    const batchSize = 1 + Math.floor(process.random() * RECORDS_MAX)
    const requestedMs = process.monotonicMs()
    const request = {
      ...this.#ids,
      shareSessionEpoch: epoch,
      isRenewAck: false,
      maxRecords: batchSize,
      batchSize,
      maxWaitMs: Math.ceil(this.#context.pauseMs),
      minBytes: 1,
      maxBytes: 64 * 1024,
      shareAcquireMode: Math.round(process.random()),
      topics: this.#topicsOf(added, held, 'release'),
      forgottenTopicsData: forgotten.length === 0 ? [] : [{ topicId: this.#topicId, partitions: forgotten }],
    }
    const response = await this.#client.call(host, 'ShareFetch', 2, request).catch(nullIfNoResponse)
    if (!this.#advanceSession(host, epoch, response?.errorCode)) return []
    return (response!.responses[0]?.partitions ?? []).flatMap((result) => {
      this.#onAcknowledged(host, held, result.partitionIndex, result.acknowledgeErrorCode)
      checkRetriable('ShareFetch', result.errorCode, PARTITION_ERRORS)
      if (result.errorCode === 0) return this.#deliveriesOf(host, requestedMs, result)
      this.#sessions.get(host)!.failed.push(result.partitionIndex)
      this.#pinnedLeaders?.delete(result.partitionIndex)
      this.#onFailure(host, false)
      return []
    })
  }

  #deliveriesOf(host: string, requestedMs: number, result: FetchedPartition): Delivery[] {
    const { records } = fetchedRecords(result.records as Buffer, 0)
    const missing = this.#context.hasDiskDamage ? null : '(not in the response)'
    const common = {
      partition: result.partitionIndex,
      memberId: this.#ids.memberId,
      host,
      requestedMs,
      receivedMs: this.#client.process.monotonicMs(),
      lockEndMs: requestedMs + LOCK_MS,
    }
    const deliveries: Delivery[] = []
    for (const { firstOffset, lastOffset, deliveryCount: count } of result.acquiredRecords)
      for (let offset = firstOffset; offset <= lastOffset; offset++) {
        const value = records.find((record) => record.offset === offset)?.value ?? missing
        deliveries.push({ ...common, offset, count, value })
      }
    for (const delivery of deliveries) this.#group.history.delivered(delivery)
    return deliveries
  }

  async #acknowledge(
    host: string,
    held: readonly Delivery[],
    mode: 'continue' | 'close' | 'renew',
  ): Promise<void> {
    const shareSessionEpoch = mode === 'close' ? CLOSE_EPOCH : this.#sessions.get(host)!.epoch
    const isRenewAck = mode === 'renew'
    const topics = this.#topicsOf([], held, isRenewAck ? 'renew' : 'release')
    const request = { ...this.#ids, shareSessionEpoch, isRenewAck, topics }
    const response = await this.#client.call(host, 'ShareAcknowledge', 2, request).catch(nullIfNoResponse)
    if (!this.#advanceSession(host, shareSessionEpoch, response?.errorCode)) return
    for (const { partitionIndex, errorCode } of response!.responses[0]?.partitions ?? [])
      this.#onAcknowledged(host, held, partitionIndex, errorCode)
  }

  #topicsOf(added: readonly number[], held: readonly Delivery[], defaultType: AcknowledgeType) {
    const indexes = new Set([...added, ...held.map(({ partition }) => partition)])
    const partitions = [...indexes].map((partitionIndex) => ({
      partitionIndex,
      acknowledgementBatches: held
        .filter(({ partition }) => partition === partitionIndex)
        .map(({ offset, outcome }) => ({
          firstOffset: offset,
          lastOffset: offset,
          acknowledgeTypes: [ACKNOWLEDGE_TYPES[outcome ?? defaultType]],
        })),
    }))
    return [{ topicId: this.#topicId, partitions }]
  }

  /** Returns whether the session served the request. `errorCode` is undefined if no response arrived. */
  #advanceSession(host: string, epoch: number, errorCode: number | undefined): boolean {
    checkRetriable('a share session', errorCode ?? 0, SESSION_ERRORS)
    this.#sessions.delete(host)
    if (errorCode !== 0) this.#onFailure(host, true)
    else if (epoch !== CLOSE_EPOCH) this.#sessions.set(host, { epoch: epoch + 1, failed: [] })
    return errorCode === 0
  }

  #onAcknowledged(host: string, held: readonly Delivery[], partition: number, errorCode: number): void {
    checkRetriable('an acknowledgement', errorCode, [...PARTITION_ERRORS, 'INVALID_RECORD_STATE'])
    const isLockLost = errorCode === ERROR_CODES.INVALID_RECORD_STATE
    if (errorCode !== 0 && !isLockLost) this.#onFailure(host, false)
    for (const delivery of held) {
      if (delivery.partition !== partition || delivery.outcome === undefined) continue
      if (isLockLost) delivery.outcome = undefined
      if (errorCode !== 0) continue
      delivery.confirmedMs = this.#client.process.monotonicMs()
      this.#group.onConfirmed(delivery)
    }
  }

  #onFailure(host: string, isSessionLost: boolean): void {
    this.#group.history.failures.push({ host, atMs: this.#client.process.monotonicMs(), isSessionLost })
    this.#client.invalidateMetadata(this.#group.name)
  }
}
