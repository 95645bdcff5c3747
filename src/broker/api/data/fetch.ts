import { type Authorizer, CLUSTER_NAME } from '../../../base/access.ts'
import { type ByteSource, EMPTY_SOURCE, releaseSource } from '../../../base/byte-source.ts'
import type { Environment } from '../../../base/environment.ts'
import type { Mutable } from '../../../base/mutable.ts'
import { Turn } from '../../../base/turn.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { METADATA_TOPIC, METADATA_TOPIC_ID } from '../../metadata/internal-topics.ts'
import { CLOSE_CONNECTION, type Handler, type RequestContext } from '../../net/handler.ts'
import type { ClientQuotas } from '../../net/quotas/client-quotas.ts'
import type { Partition } from '../../partition/partition.ts'
import type { PartitionRead } from '../../partition/partition-read.ts'
import { type CurrentLeader, NO_LEADER, type PartitionRegistry } from '../../partition/registry.ts'
import { type Isolation, NO_EPOCH } from '../../partition/replica.ts'
import { FetchWatch } from '../../partition/waiters.ts'
import {
  type AskedTargets,
  askedInTurns,
  type FetchPlan,
  type FetchSession,
  FetchSessions,
  type FetchTarget,
} from './fetch-sessions.ts'
import { type BrokersFor, leaderEndpoints } from './leader-hints.ts'
import { readMetadata } from './read-metadata.ts'
import { DEBUGGING_REPLICA_ID, type ReadReplicas } from './read-replicas.ts'

type FetchRequest = RequestOf<'Fetch'>
type FetchResponse = ResponseOf<'Fetch'>
type TopicResponse = FetchResponse['responses'][number]
type PartitionResponse = Mutable<TopicResponse['partitions'][number]>
type Plan = Extract<FetchPlan, { errorCode: 0 }>

export interface FetchOptions {
  readonly registry: PartitionRegistry
  readonly sessions: FetchSessions
  readonly environment: Environment
  /** `fetch.max.bytes` of the broker: no answer holds more, but for one batch that is larger by itself. */
  readonly responseBytesMax: number
  readonly brokersFor: BrokersFor
  /** null: consumers read from leaders. */
  readonly readReplicas: ReadReplicas | null
  /** null: nobody is held to any. */
  readonly quotas: ClientQuotas | null
  /** null: everybody may read everything. */
  readonly authorizer: Authorizer | null
}

const READ_COMMITTED = 1
/** Bytes that a parked fetch keeps: by itself, and for each partition that it looks at again when it wakes. */
const PARKED_BYTES = 1024
const PARKED_TARGET_BYTES = 512
/** How long at most a client is made to wait before it asks again, where its fetch could not wait. */
const THROTTLE_MS_MAX = 500
/** Smallest number of partitions of a fetch that takes more than one turn of the event loop where it needs to. */
const LARGE_PARTITIONS_MIN = 500
const LOOK_AT_CLOCK_EVERY = 64
const CURRENT_LEADER_SINCE = 16
/** The errors of a client that does not know who leads. */
const STALE_LEADER: ReadonlySet<number> = new Set([
  ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
  ERROR_CODES.FENCED_LEADER_EPOCH,
])
const NO_DIVERGENCE = { epoch: -1, endOffset: -1 }
const NO_SNAPSHOT = { endOffset: -1, epoch: -1 }

/**
 * Fetch: reads for consumers, now or when there is enough. Followers have their own port: none is served here.
 *
 * - What has less than its minimum of bytes waits for the high watermark to move, or for a transaction to end (E1, E2).
 *   Where the connection may not keep it waiting it is answered at once, and its client made to pause (KIP-219).
 * - The first batch comes whole, those behind it as the limits allow (E3, E4, E5).
 * - A session remembers what was asked for, and is told what has changed (E8).
 * - A consumer that names its rack may be sent to a replica there, and reads from followers (KIP-392). Others are sent to the leader,
 *   also where Kafka lets them read: a follower that has fallen behind is no place for who does not know that it is one.
 * - A reader of committed records gets none behind an open transaction, and a list of the aborted ones (E11).
 * - Whether the client may read a topic is looked at in each pass, so that a changed rule holds for sessions and for what waits.
 * - A fetch can wait for weeks, so it ends when its SASL session expires, and returns no records after that is revoked.
 * - Who owes for more than its consumer_byte_rate is answered at once, with nothing.
 *
 * Versions:
 * - 12: a log that has parted from the client's is told where (E10).
 * - 13: topics have ids instead of names (E9).
 * - 16: who does not know who leads is told (C17).
 */
export function fetchHandler(options: FetchOptions): Handler<'Fetch'> {
  const { environment, quotas, sessions } = options
  const begin = (request: FetchRequest, context: RequestContext, turn: Turn | null, plan: FetchPlan) => {
    if (plan.errorCode !== 0) return emptyAnswer(plan.errorCode)
    return new PendingFetch(options, request, context, plan as Plan, turn).run()
  }
  const beginLarge = async (request: FetchRequest, context: RequestContext) => {
    const turn = new Turn(environment)
    const asked = await askedInTurns(request.topics, turn)
    if (context.connection.closed) return CLOSE_CONNECTION
    return begin(request, context, turn, planOf(sessions, request, context, asked))
  }
  return (request, context) => {
    const debtMs = quotas?.isActive === true ? quotas.fetchDebtMs(context) : 0
    if (debtMs > 0) return heldBack(sessions, request, context, debtMs)
    return isLarge(request)
      ? beginLarge(request, context)
      : begin(request, context, null, planOf(sessions, request, context))
  }
}

function planOf(
  sessions: FetchSessions,
  request: FetchRequest,
  { apiVersion, connection }: RequestContext,
  asked: AskedTargets | null = null,
): FetchPlan {
  return sessions.plan(request, apiVersion, asked, connection.principal.name)
}

/** The answer to a consumer that owes for what it has had. Its session goes on; one that was to begin is asked for again. */
function heldBack(
  sessions: FetchSessions,
  request: FetchRequest,
  context: RequestContext,
  throttleTimeMs: number,
): FetchResponse {
  context.muteAfterAnswer(throttleTimeMs)
  if (FetchSessions.begins(request)) return emptyAnswer(ERROR_CODES.NONE, throttleTimeMs)
  const plan = planOf(sessions, request, context)
  if (plan.errorCode !== 0) return emptyAnswer(plan.errorCode, throttleTimeMs)
  return emptyAnswer(ERROR_CODES.NONE, throttleTimeMs, (plan as Plan).session?.id)
}

function emptyAnswer(errorCode: number, throttleTimeMs = 0, sessionId = 0): FetchResponse {
  return { throttleTimeMs, errorCode, sessionId, responses: [], nodeEndpoints: [] }
}

function isLarge(request: FetchRequest): boolean {
  let count = 0
  for (const { partitions } of request.topics) count += partitions.length
  return count > LARGE_PARTITIONS_MIN
}

/** The result of one pass over the partitions of a fetch. */
interface Reading {
  readonly target: FetchTarget
  readonly partition: Partition | undefined
  readonly response: PartitionResponse
  /** The offset behind the last record of the answer. */
  endOffset: number
}

class PendingFetch {
  readonly #options: FetchOptions
  /** The request's minimum of bytes: the request itself is not kept. */
  readonly #minBytes: number
  readonly #maxBytes: number
  readonly #context: RequestContext
  readonly #plan: Plan
  readonly #isolation: Isolation
  readonly #isFollower: boolean
  /** The rack of a consumer that takes the nearest replica; else ''. */
  readonly #rack: string
  readonly #mayReadFollower: boolean
  readonly #deadlineMs: number
  /** The topic that was looked at last, and whether the client may read it: partitions of one topic mostly stand together. */
  #judgedTopic: string | null = null
  #mayReadIt = false
  /** null: there are few partitions, which take no time to speak of. */
  readonly #turn: Turn | null

  constructor(
    options: FetchOptions,
    request: FetchRequest,
    context: RequestContext,
    plan: Plan,
    turn: Turn | null,
  ) {
    this.#options = options
    this.#turn = turn ?? (plan.targets.size > LARGE_PARTITIONS_MIN ? new Turn(options.environment) : null)
    const { quotas, responseBytesMax } = options
    const quotaBytes = quotas?.isActive === true ? quotas.fetchBytesMax(context) : Number.POSITIVE_INFINITY
    this.#maxBytes = Math.min(request.maxBytes, responseBytesMax, quotaBytes)
    this.#minBytes = Math.min(request.minBytes, quotaBytes)
    this.#context = context
    this.#plan = plan
    this.#isolation = request.isolationLevel === READ_COMMITTED ? 'committed' : 'uncommitted'
    this.#isFollower = request.replicaId >= 0 || request.replicaState.replicaId >= 0
    this.#rack = request.rackId
    this.#mayReadFollower =
      request.rackId !== '' ||
      request.replicaId === DEBUGGING_REPLICA_ID ||
      request.replicaState.replicaId === DEBUGGING_REPLICA_ID
    const sessionEndsMs = context.connection.session?.endsMs ?? Number.POSITIVE_INFINITY
    this.#deadlineMs = Math.min(options.environment.monotonicMs() + request.maxWaitMs, sessionEndsMs)
  }

  /** Whether the client may read the topic; undefined: an id that no topic has, of which it may hear. Followers need the right to the cluster instead (CVE-2018-1288). */
  #mayRead(authorizer: Authorizer, topic: string | undefined): boolean {
    const { connection } = this.#context
    if (this.#isFollower) return authorizer.allows(connection, 'cluster-action', 'cluster', CLUSTER_NAME)
    if (topic === undefined) return true
    if (topic !== this.#judgedTopic) {
      this.#judgedTopic = topic
      this.#mayReadIt = authorizer.allows(connection, 'read', 'topic', topic)
    }
    return this.#mayReadIt
  }

  async run(): Promise<FetchResponse | typeof CLOSE_CONNECTION> {
    for (;;) {
      const sure = this.#options.registry.whenSure()
      if (sure !== null) await sure
      const readings: Reading[] = []
      const bytes = await this.#read(readings)
      const { closed, session } = this.#context.connection
      if (closed || session?.isRevoked?.() === true) {
        release(readings)
        return CLOSE_CONNECTION
      }
      const waitMs = this.#deadlineMs - this.#options.environment.monotonicMs()
      const isEnough = bytes >= this.#minBytes || readings.length === 0 || hasNews(readings)
      const isOver = isEnough || waitMs <= 0 || this.#options.registry.isDraining
      if (isOver || !this.#mayWait()) {
        if (this.#turn?.isOver === true) await this.#turn.next()
        return this.#answer(readings, Math.max(isOver ? 0 : this.#throttle(waitMs), this.#charge(bytes)))
      }
      release(readings)
      if (!this.#hasMoved(readings)) await this.#park(readings, this.#minBytes - bytes, waitMs)
    }
  }

  /** One pass over the partitions in order; resolves to the bytes of records found. */
  async #read(readings: Reading[]): Promise<number> {
    let budget = this.#maxBytes
    this.#judgedTopic = null
    let bytes = 0
    let count = 0
    for (const target of this.#plan.targets.values()) {
      if (count++ % LOOK_AT_CLOCK_EVERY === 0 && this.#turn?.isOver === true) await this.#turn.next()
      const reading = this.#begin(target)
      readings.push(reading)
      const { partition, response } = reading
      if (partition === undefined || response.errorCode !== 0) continue
      if (this.#diverges(partition, target, response)) {
        await this.#confirmDivergence(partition, response)
        continue
      }
      if (this.#isSentElsewhere(partition, target, response)) continue
      const bytesMax = Math.min(target.maxBytes, budget)
      const pending =
        partition.topic === METADATA_TOPIC
          ? readMetadata(partition, target.fetchOffset, bytesMax, bytes === 0)
          : partition.read(target.fetchOffset, bytesMax, this.#isolation, bytes === 0)
      const read = pending instanceof Promise ? await pending : pending
      fill(response, read)
      if (read.errorCode === ERROR_CODES.OFFSET_OUT_OF_RANGE && target.fetchOffset > partition.log.endOffset)
        response.errorCode = await this.#beyondTheEnd(partition)
      reading.endOffset = read.endOffset
      const found = read.source.byteLength
      bytes += found
      budget = Math.max(0, budget - found)
    }
    return bytes
  }

  /** A consumer starts anew where there is no such offset, so it is only told so when others still follow this leader. */
  async #beyondTheEnd(partition: Partition): Promise<number> {
    const isLed = await partition.replica.confirmLeadership()
    return isLed === false ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER : ERROR_CODES.OFFSET_OUT_OF_RANGE
  }

  /** A consumer rewinds when its log diverges, so a deposed leader must not report that from an outdated log. */
  async #confirmDivergence({ replica }: Partition, response: PartitionResponse): Promise<void> {
    if (!replica.consensus.isLeading || (await replica.confirmLeadership()) !== false) return
    response.errorCode = ERROR_CODES.NOT_LEADER_OR_FOLLOWER
    response.divergingEpoch = NO_DIVERGENCE
  }

  #begin(target: FetchTarget): Reading {
    const { registry, authorizer } = this.#options
    const byId = target.topicId !== ZERO_UUID
    const found = byId
      ? registry.getById(target.topicId, target.index)
      : registry.get(target.topic, target.index)
    const ownLog = found === undefined ? this.#ownLog(target) : undefined
    const partition = found ?? ownLog
    const response: PartitionResponse = {
      partitionIndex: target.index,
      errorCode: 0,
      highWatermark: -1,
      lastStableOffset: -1,
      logStartOffset: -1,
      divergingEpoch: NO_DIVERGENCE,
      currentLeader: NO_LEADER,
      snapshotId: NO_SNAPSHOT,
      abortedTransactions: this.#isolation === 'committed' ? [] : null,
      preferredReadReplica: -1,
      records: EMPTY_SOURCE,
    }
    const topic = partition?.topic ?? (byId ? registry.topicName(target.topicId) : target.topic)
    if (authorizer !== null && ownLog === undefined && !this.#mayRead(authorizer, topic)) {
      response.errorCode = ERROR_CODES.TOPIC_AUTHORIZATION_FAILED
      return { target, partition: undefined, response, endOffset: target.fetchOffset }
    }
    if (partition === undefined) {
      response.errorCode =
        topic === undefined ? ERROR_CODES.UNKNOWN_TOPIC_ID : registry.absence(topic, target.index)
    } else response.errorCode = this.#refusalOf(partition, target.currentLeaderEpoch)
    if (STALE_LEADER.has(response.errorCode) && this.#context.apiVersion >= CURRENT_LEADER_SINCE)
      response.currentLeader = registry.currentLeader(
        partition?.topic ?? registry.topicName(target.topicId) ?? target.topic,
        target.index,
      )
    return { target, partition, response, endOffset: target.fetchOffset }
  }

  /** The metadata log, which is there for whoever may do what a broker does (backups), and for nobody else. */
  #ownLog({ topic, topicId, index }: FetchTarget): Partition | undefined {
    if (index !== 0 || (topic !== METADATA_TOPIC && topicId !== METADATA_TOPIC_ID)) return undefined
    const { registry, authorizer } = this.#options
    const rules = authorizer?.silent ?? authorizer
    const isAllowed =
      rules === null || rules.allows(this.#context.connection, 'cluster-action', 'cluster', CLUSTER_NAME)
    return isAllowed ? registry.ownPartition(METADATA_TOPIC) : undefined
  }

  #refusalOf({ replica }: Partition, epoch: number): number {
    if (this.#isFollower) return ERROR_CODES.NOT_LEADER_OR_FOLLOWER
    return this.#mayReadFollower ? replica.checkReader(epoch) : replica.checkLeader(epoch)
  }

  /** Whether a replica is nearer to the consumer: it is told which, and gets nothing from here. */
  #isSentElsewhere(partition: Partition, { fetchOffset }: FetchTarget, response: PartitionResponse): boolean {
    const { readReplicas } = this.#options
    const { replica, log } = partition
    if (readReplicas === null || this.#rack === '' || !replica.isLed || fetchOffset < log.startOffset)
      return false
    const preferred = readReplicas.preferredFor(partition, fetchOffset, this.#rack)
    if (preferred === null) return false
    response.preferredReadReplica = preferred
    response.highWatermark = replica.highWatermark
    response.lastStableOffset = replica.lastStableOffset
    response.logStartOffset = replica.reportedStartOffset
    return true
  }

  /** Whether the client's last read is no longer part of the log; if so it is told where the two part (E10). */
  #diverges(partition: Partition, target: FetchTarget, response: PartitionResponse): boolean {
    if (target.lastFetchedEpoch < 0) return false
    // A follower has not parted from what it is still to get.
    if (!partition.replica.answersAsLeader && target.fetchOffset > partition.replica.highWatermark)
      return false
    const { epoch, endOffset } = partition.log.endOffsetForEpoch(target.lastFetchedEpoch)
    if (epoch === target.lastFetchedEpoch && endOffset >= target.fetchOffset) return false
    if (epoch < 0) {
      response.errorCode = ERROR_CODES.OFFSET_OUT_OF_RANGE
      return true
    }
    response.divergingEpoch = { epoch, endOffset }
    response.highWatermark = partition.replica.highWatermark
    response.lastStableOffset = partition.replica.lastStableOffset
    response.logStartOffset = partition.replica.reportedStartOffset
    return true
  }

  #mayWait(): boolean {
    return this.#context.waits(PARKED_BYTES + this.#plan.targets.size * PARKED_TARGET_BYTES)
  }

  /** A client whose fetch could not wait is not to ask again at once (KIP-219). */
  #throttle(waitMs: number): number {
    const throttleMs = Math.ceil(Math.min(waitMs, THROTTLE_MS_MAX))
    this.#context.muteAfterAnswer(throttleMs)
    return throttleMs
  }

  /** Charges the consumer for what it gets; returns for how long it owes, ms. */
  #charge(bytes: number): number {
    const { quotas } = this.#options
    if (quotas?.isActive !== true || bytes === 0) return 0
    const throttleMs = quotas.fetched(this.#context, bytes)
    this.#context.muteAfterAnswer(throttleMs)
    return throttleMs
  }

  /** Whether more became readable while the pass read from the disk: then waiting for it would wait too long. */
  #hasMoved(readings: readonly Reading[]): boolean {
    for (const { partition, response } of readings) {
      if (partition === undefined) continue
      if (
        partition.replica.highWatermark !== response.highWatermark ||
        this.#refusalOf(partition, NO_EPOCH) !== 0
      )
        return true
    }
    return false
  }

  async #park(readings: readonly Reading[], neededBytes: number, waitMs: number): Promise<void> {
    const { environment } = this.#options
    let unsubscribe = (): void => {}
    await new Promise<void>((resolve) => {
      const watch = new FetchWatch(neededBytes, resolve)
      for (const { partition } of readings)
        if (partition !== undefined) watch.watch(partition.replica.watchers(this.#isolation))
      watch.start(environment, waitMs)
      unsubscribe = this.#context.connection.onClose(() => watch.wake())
    })
    unsubscribe()
  }

  #answer(readings: readonly Reading[], throttleTimeMs: number): FetchResponse {
    const { session, incremental } = this.#plan
    const responses: TopicResponse[] = []
    const leaders: CurrentLeader[] = []
    const topics = new Map<string, TopicResponse>()
    for (const { target, partition, response, endOffset } of readings) {
      const byteLength = response.records?.byteLength ?? 0
      if (byteLength > 0) partition!.traffic.fetched(byteLength, target.fetchOffset, endOffset)
      if (session !== null && !isToldOf(session, target, response) && incremental) continue
      const key = target.topicId === ZERO_UUID ? target.topic : target.topicId
      let topic = topics.get(key)
      if (topic === undefined) {
        topic = { topic: target.topic, topicId: target.topicId, partitions: [] }
        topics.set(key, topic)
        responses.push(topic)
      }
      topic.partitions.push(response)
      if (response.currentLeader !== NO_LEADER) leaders.push(response.currentLeader)
    }
    const endpoints = leaderEndpoints(leaders, this.#options.brokersFor, this.#context.connection)
    const nodeEndpoints = [...endpoints]
    return { throttleTimeMs, errorCode: 0, sessionId: session?.id ?? 0, responses, nodeEndpoints }
  }
}

/** Whether a partition belongs into an incremental answer; remembers what this answer says of it. */
function isToldOf(session: FetchSession, target: FetchTarget, response: PartitionResponse): boolean {
  const hasRecords = (response.records?.byteLength ?? 0) > 0
  const isNews =
    hasRecords ||
    response.errorCode !== 0 ||
    response.divergingEpoch !== NO_DIVERGENCE ||
    response.preferredReadReplica !== -1 ||
    target.toldHighWatermark !== response.highWatermark ||
    target.toldLogStart !== response.logStartOffset
  if (hasRecords) FetchSessions.served(session, target)
  target.toldHighWatermark = response.errorCode === 0 ? response.highWatermark : -1
  target.toldLogStart = response.logStartOffset
  return isNews
}

function fill(response: PartitionResponse, read: PartitionRead): void {
  response.errorCode = read.errorCode
  response.highWatermark = read.highWatermark
  response.lastStableOffset = read.lastStableOffset
  response.logStartOffset = read.logStartOffset
  response.records = read.source
  if (read.abortedTransactions !== null)
    response.abortedTransactions = read.abortedTransactions.map(({ producerId, firstOffset }) => ({
      producerId,
      firstOffset,
    }))
}

/** An error, a divergence or a nearer replica is never made to wait (E1). */
function hasNews(readings: readonly Reading[]): boolean {
  for (const { response } of readings)
    if (
      response.errorCode !== 0 ||
      response.divergingEpoch !== NO_DIVERGENCE ||
      response.preferredReadReplica !== -1
    )
      return true
  return false
}

/** A parked fetch holds no files. */
function release(readings: readonly Reading[]): void {
  for (const { response } of readings) {
    releaseSource(response.records as ByteSource)
    response.records = EMPTY_SOURCE
  }
}
