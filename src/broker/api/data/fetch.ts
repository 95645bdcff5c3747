import { type ByteSource, EMPTY_SOURCE, releaseSource } from '../../../base/byte-source.ts'
import { sumBy } from '../../../base/collections.ts'
import type { Mutable } from '../../../base/mutable.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { BACKUP_REPLICA_ID } from '../../../model/broker/cluster-snapshot.ts'
import { type Authorizer, CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { type CommonFetchOptions, FetchFlow } from '../../fetch/fetch-flow.ts'
import { leaderEndpoints } from '../../fetch/leader-endpoints.ts'
import { METADATA_TOPIC, METADATA_TOPIC_ID } from '../../metadata/internal-topics.ts'
import { CLOSE_CONNECTION, type Handler, type RequestContext } from '../../net/handler.ts'
import { failedRead, type Partition } from '../../partition/partition.ts'
import type { PartitionRead } from '../../partition/partition-read.ts'
import { type CurrentLeader, NO_LEADER } from '../../partition/partition-registry.ts'
import type { FetchPurgatory } from '../../partition/purgatory.ts'
import { type Isolation, NO_EPOCH } from '../../partition/replica.ts'
import { fillTailGap } from '../../partition/tail-gap.ts'
import {
  type FetchPlan,
  type FetchSession,
  FetchSessions,
  type FetchTarget,
  TOPIC_IDS_SINCE,
} from './fetch-sessions.ts'
import { needsAbortedOrder, orderAbortedTransactions } from './order-aborted-transactions.ts'
import { readMetadataLog } from './read-metadata-log.ts'
import { DEBUGGING_REPLICA_ID, type ReplicaSelector } from './replica-selector.ts'

type FetchRequest = RequestOf<'Fetch'>
type FetchResponse = ResponseOf<'Fetch'>
type TopicResponse = FetchResponse['responses'][number]
type PartitionResponse = Mutable<TopicResponse['partitions'][number]>
type Plan = Extract<FetchPlan, { errorCode: 0 }>

/** The dependencies and limits of the Fetch handler. */
export interface FetchOptions extends CommonFetchOptions {
  readonly sessions: FetchSessions
  /** Selects a consumer's preferred read replica (KIP-392). If null, consumers read from leaders. */
  readonly replicaSelector: ReplicaSelector | null
}

const READ_COMMITTED = 1
/** A fetch with more partitions than this may be spread over several event loop iterations. */
const LARGE_PARTITIONS_MIN = 500
/**
 * A session with this many partitions reads the idle ones only at this interval, and when its wait ends. That finds the changes
 * that wake no fetch, such as a new log start offset or ACL.
 */
const SKIPPING_PARTITIONS_MIN = 16
const FULL_PASS_INTERVAL_MS = 100
const ITEMS_PER_CLOCK_CHECK = 64
/** Some clients of older Fetch versions, such as kafkajs, ignore batches that have no records. */
const EMPTY_BATCHES_SINCE = 12
const CURRENT_LEADER_SINCE = 16
/** The error codes that indicate that the client's leader metadata is stale. */
const STALE_LEADER_ERRORS: ReadonlySet<number> = new Set([
  ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
  ERROR_CODES.FENCED_LEADER_EPOCH,
])
const NO_DIVERGENCE = { epoch: -1, endOffset: -1 }
const NO_SNAPSHOT = { endOffset: -1, epoch: -1 }

/**
 * Handles Fetch for consumers. Followers replicate through the peer listener and are not served here.
 *
 * - A fetch with less than `minBytes` waits for the high watermark to advance or a transaction to end (E1,
 *   E2). If there is no memory to keep it waiting, it returns immediately and the client is throttled
 *   (KIP-219).
 * - A partition whose records are being downloaded from the archive is empty in the response, and delays no other.
 *   If the whole response to a fetch without `maxWaitMs` would be empty, that partition has a retriable error.
 * - The first batch is always returned in full. Later batches are subject to the size limits (E3, E4, E5).
 * - The response lists partitions in the order in which they were read, even if that repeats a topic. The
 *   Java consumer derives the order of its next request from it (KIP-74).
 * - A fetch session caches the requested partitions, and its responses contain only changes (E8).
 * - A consumer that sends its rack may read from followers and may be redirected to a replica in that rack
 *   (KIP-392). Unlike in Kafka, other consumers must use the leader, so that they never read from a lagging
 *   follower unknowingly.
 * - A read_committed consumer gets records up to the first open transaction, and a list of aborted
 *   transactions (E11).
 * - ACLs are checked on every read, so a change also applies to sessions and waiting fetches.
 * - A fetch can wait for weeks, so it ends when its SASL session expires, and returns no records once the
 *   session is revoked.
 * - A client that has exceeded its consumer_byte_rate gets an empty response immediately.
 *
 * Versions:
 * - 12: reports the epoch and offset at which the log diverges from what the client has read (E10).
 * - 13: uses topic IDs instead of names (E9).
 * - 16: returns the current leader to a client with stale metadata (C17).
 */
export function fetchHandler(options: FetchOptions): Handler<'Fetch'> {
  const { quotas, sessions } = options
  return (request, context) => {
    const debtMs = quotas?.isActive === true ? quotas.fetchThrottleMs(context) : 0
    if (debtMs > 0) return throttledResponse(sessions, request, context, debtMs)
    const plan = sessions.plan(request, context.apiVersion, context.connection.principal.name)
    if (plan.errorCode !== 0) return emptyResponse(plan.errorCode)
    return new PendingFetch(options, request, context, plan as Plan).run()
  }
}

/**
 * Returns an empty response for a consumer that has exceeded its quota. An existing fetch session continues.
 * No new session is opened, so the client requests one again.
 */
function throttledResponse(
  sessions: FetchSessions,
  request: FetchRequest,
  context: RequestContext,
  throttleTimeMs: number,
): FetchResponse {
  context.muteAfterResponse(throttleTimeMs)
  if (FetchSessions.isInitialRequest(request)) return emptyResponse(ERROR_CODES.NONE, throttleTimeMs)
  const plan = sessions.plan(request, context.apiVersion, context.connection.principal.name)
  if (plan.errorCode !== 0) return emptyResponse(plan.errorCode, throttleTimeMs)
  return emptyResponse(ERROR_CODES.NONE, throttleTimeMs, (plan as Plan).session?.id)
}

function emptyResponse(errorCode: number, throttleTimeMs = 0, sessionId = 0): FetchResponse {
  return { throttleTimeMs, errorCode, sessionId, responses: [], nodeEndpoints: [] }
}

/** The result for one partition in one read pass of a fetch. */
interface ReadResult {
  readonly target: FetchTarget
  readonly partition: Partition | undefined
  readonly response: PartitionResponse
  /** The offset after the last record in the response. */
  endOffset: number
  /** Set if the partition's next records are being downloaded from the archive. */
  download?: Promise<void> | undefined
}

/**
 * A Fetch request in progress. It alternates between reading and waiting until it has enough data or times
 * out.
 */
class PendingFetch {
  readonly #options: FetchOptions
  readonly #flow: FetchFlow
  readonly #context: RequestContext
  readonly #plan: Plan
  readonly #isolation: Isolation
  readonly #isFollower: boolean
  readonly #isBackup: boolean
  /** The consumer's rack for follower fetching, or an empty string if the consumer sent none. */
  readonly #rack: string
  readonly #canReadFromFollower: boolean
  /**
   * The topic of the most recent ACL check. The result is cached, because a topic's partitions are usually
   * adjacent.
   */
  #lastCheckedTopic: string | null = null
  #canReadLastTopic = false
  /**
   * The time slice of a large fetch, or null if the fetch is too small to need to yield to the event loop.
   */
  readonly #timeSlice: TimeSlice | null
  /** The purgatories of the idle partitions that the last pass skipped, and the sum of their revisions. */
  #skipped: FetchPurgatory[] = []
  #skippedRevisions = 0

  constructor(options: FetchOptions, request: FetchRequest, context: RequestContext, plan: Plan) {
    this.#options = options
    this.#timeSlice = plan.targets.size > LARGE_PARTITIONS_MIN ? new TimeSlice(options.environment) : null
    this.#flow = new FetchFlow(options, request, context)
    this.#context = context
    this.#plan = plan
    this.#isolation = request.isolationLevel === READ_COMMITTED ? 'committed' : 'uncommitted'
    this.#isFollower = request.replicaId >= 0 || request.replicaState.replicaId >= 0
    this.#isBackup = request.replicaState.replicaId === BACKUP_REPLICA_ID
    this.#rack = request.rackId
    this.#canReadFromFollower =
      request.rackId !== '' ||
      request.replicaId === DEBUGGING_REPLICA_ID ||
      request.replicaState.replicaId === DEBUGGING_REPLICA_ID
  }

  /**
   * Returns whether the ACLs allow the client to read the topic. An undefined `topic` is an unknown topic ID,
   * which may be reported to any consumer. Followers need CLUSTER_ACTION on the cluster instead
   * (CVE-2018-1288).
   */
  #canRead(authorizer: Authorizer, topic: string | undefined): boolean {
    const { connection } = this.#context
    if (this.#isFollower)
      return authorizer.allows(connection, 'cluster-action', 'cluster', CLUSTER_RESOURCE_NAME)
    if (topic === undefined) return true
    if (topic !== this.#lastCheckedTopic) {
      this.#lastCheckedTopic = topic
      this.#canReadLastTopic = authorizer.allows(connection, 'read', 'topic', topic)
    }
    return this.#canReadLastTopic
  }

  async run(): Promise<FetchResponse | typeof CLOSE_CONNECTION> {
    const flow = this.#flow
    for (;;) {
      const leadershipCheck = this.#options.registry.whenLeadershipFresh()
      if (leadershipCheck !== null) await leadershipCheck
      const results: ReadResult[] = []
      const bytes = await this.#read(results)
      if (flow.isClientGone) {
        releaseRecords(results)
        return CLOSE_CONNECTION
      }
      const isDownloading = bytes === 0 && results.some(({ download }) => download !== undefined)
      if (isDownloading) flow.allowDownloadWait()
      const minBytes = Math.max(flow.minBytes, isDownloading ? 1 : 0)
      if (bytes >= minBytes || !this.#canWait(results)) return this.#respond(results, bytes, 0)
      if (!flow.reserveWaitMemory(this.#plan.targets.size))
        return this.#respond(results, bytes, flow.throttle())
      releaseRecords(results)
      if (this.#hasChangedSinceRead(results)) continue
      const purgatories = results.map(({ partition }) => partition!.replica.fetchPurgatory(this.#isolation))
      await flow.park(purgatories.concat(this.#skipped), minBytes - bytes, results)
    }
  }

  /** Returns whether the fetch has partitions to wait for, no result that the client needs now, and time left. */
  #canWait(results: readonly ReadResult[]): boolean {
    const hasPartitions = results.length + this.#skipped.length > 0
    return hasPartitions && !results.some(needsImmediateResponse) && this.#flow.waitMs > 0
  }

  /** Ends the fetch with the results of its last pass, and charges their `bytes` to the client's quota. */
  #respond(results: readonly ReadResult[], bytes: number, throttleMsMin: number): FetchResponse {
    // A client that does not wait could take an empty response for the end of the records.
    if (bytes === 0 && this.#flow.isImmediate)
      for (const { response, download } of results)
        if (download !== undefined) fillResponse(response, failedRead(ERROR_CODES.OFFSET_NOT_AVAILABLE))
    return this.#buildResponse(results, Math.max(throttleMsMin, this.#flow.chargeQuota(bytes)))
  }

  /**
   * Reads each partition once, in order, and appends to `results`. Resolves to the total bytes of records
   * read. The awaits stay in this loop, because an async function per partition would allocate a promise for each.
   */
  async #read(results: ReadResult[]): Promise<number> {
    let remainingBytes = this.#flow.maxBytes
    this.#lastCheckedTopic = null
    const needsRecords = this.#context.apiVersion < EMPTY_BATCHES_SINCE
    let bytes = 0
    const skipsIdle = this.#startPass()
    for (const target of this.#plan.targets.values()) {
      if (skipsIdle && this.#skipIfIdle(target)) continue
      target.idleIn = null
      if (this.#shouldYield(results.length)) await this.#timeSlice!.next()
      const result = this.#resolveTarget(target)
      results.push(result)
      const { partition, response } = result
      if (partition === undefined || response.errorCode !== 0) continue
      if (this.#checkDivergence(partition, target, response)) {
        await this.#confirmDivergence(partition, response)
        continue
      }
      if (this.#redirectToPreferredReplica(partition, target, response)) continue
      const bytesMax = Math.min(target.maxBytes, remainingBytes)
      const pending = this.#readRecords(partition, target.fetchOffset, bytesMax, bytes === 0)
      let read = fillTailGap(
        pending instanceof Promise ? await pending : pending,
        target.fetchOffset,
        this.#isolation,
        partition.log.marks,
        needsRecords,
      )
      if (needsRecords && needsAbortedOrder(partition, target.fetchOffset, read))
        read = await orderAbortedTransactions(read, target.fetchOffset)
      fillResponse(response, read)
      if (isBeyondLogEnd(partition, target.fetchOffset, read))
        response.errorCode = await this.#confirmOutOfRange(partition)
      result.endOffset = read.endOffset
      result.download = read.download
      const readBytes = read.source.byteLength
      bytes += readBytes
      remainingBytes = Math.max(0, remainingBytes - readBytes)
      if (read === pending) this.#markIfIdle(partition, result)
    }
    return bytes
  }

  #readRecords(
    partition: Partition,
    offset: number,
    bytesMax: number,
    atLeastOne: boolean,
  ): PartitionRead | Promise<PartitionRead> {
    if (partition.topic === METADATA_TOPIC) return readMetadataLog(partition, offset, bytesMax, atLeastOne)
    const { connection } = this.#context
    return partition.read(
      offset,
      bytesMax,
      this.#isolation,
      atLeastOne,
      undefined,
      connection,
      this.#isBackup,
    )
  }

  /** Returns whether a large fetch must yield to the event loop after a pass has read `readCount` partitions. */
  #shouldYield(readCount: number): boolean {
    return readCount % ITEMS_PER_CLOCK_CHECK === 0 && this.#timeSlice?.isExpired === true
  }

  /** Returns whether the pass may skip idle partitions. */
  #startPass(): boolean {
    const { session, isIncremental, targets } = this.#plan
    this.#skipped = []
    this.#skippedRevisions = 0
    if (session === null || !isIncremental || targets.size < SKIPPING_PARTITIONS_MIN) return false
    const atMs = this.#options.environment.monotonicMs()
    const isolation = this.#isolation
    const isRecent =
      session.fullPass?.isolation === isolation && atMs - session.fullPass.atMs < FULL_PASS_INTERVAL_MS
    if (isRecent && this.#flow.waitMs > 0) return true
    session.fullPass = { atMs, isolation }
    return false
  }

  /** Returns whether a partition is unchanged since `#markIfIdle`. If so, adds it to the skipped partitions. */
  #skipIfIdle({ idleIn, idleRevision }: FetchTarget): boolean {
    if (idleIn?.revision !== idleRevision) return false
    this.#skipped.push(idleIn)
    this.#skippedRevisions += idleRevision
    return true
  }

  /** Call it in the same tick as the read, so that the revision belongs to the result. */
  #markIfIdle({ replica }: Partition, result: ReadResult): void {
    const { target } = result
    if (hasNews(result) || target.fetchOffset !== replica.readEnd(this.#isolation)) return
    target.idleIn = replica.fetchPurgatory(this.#isolation)
    target.idleRevision = target.idleIn.revision
  }

  /**
   * Resolves to the error code for a fetch beyond the log end. A consumer resets its position on
   * OFFSET_OUT_OF_RANGE, so a leader returns that code only after a quorum confirms its leadership.
   */
  async #confirmOutOfRange(partition: Partition): Promise<number> {
    const isLeader = await partition.replica.confirmLeadership()
    return isLeader === false ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER : ERROR_CODES.OFFSET_OUT_OF_RANGE
  }

  /**
   * Replaces a reported divergence with NOT_LEADER_OR_FOLLOWER if this leader was deposed. A consumer rewinds
   * on divergence, so the report must not come from an outdated log.
   */
  async #confirmDivergence({ replica }: Partition, response: PartitionResponse): Promise<void> {
    if (!replica.consensus.isRaftLeader || (await replica.confirmLeadership()) !== false) return
    response.errorCode = ERROR_CODES.NOT_LEADER_OR_FOLLOWER
    response.divergingEpoch = NO_DIVERGENCE
  }

  #resolveTarget(target: FetchTarget): ReadResult {
    const { registry, authorizer } = this.#options
    const usesTopicIds = this.#context.apiVersion >= TOPIC_IDS_SINCE
    const found = usesTopicIds
      ? registry.getById(target.topicId, target.index)
      : registry.get(target.topic, target.index)
    const metadataPartition = found === undefined ? this.#metadataPartitionFor(target) : undefined
    const partition = found ?? metadataPartition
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
    const topic = partition?.topic ?? (usesTopicIds ? registry.topicName(target.topicId) : target.topic)
    if (authorizer !== null && metadataPartition === undefined && !this.#canRead(authorizer, topic)) {
      response.errorCode = ERROR_CODES.TOPIC_AUTHORIZATION_FAILED
      return { target, partition: undefined, response, endOffset: target.fetchOffset }
    }
    if (partition === undefined) {
      response.errorCode =
        topic === undefined
          ? ERROR_CODES.UNKNOWN_TOPIC_ID
          : registry.missingPartitionError(topic, target.index)
    } else response.errorCode = this.#checkReplica(partition, target.currentLeaderEpoch)
    if (STALE_LEADER_ERRORS.has(response.errorCode) && this.#context.apiVersion >= CURRENT_LEADER_SINCE)
      response.currentLeader = registry.currentLeader(topic ?? target.topic, target.index)
    return { target, partition, response, endOffset: target.fetchOffset }
  }

  /**
   * Returns the metadata log's partition if the target refers to it and the client has CLUSTER_ACTION, as
   * backups do. For other clients, the partition does not exist.
   */
  #metadataPartitionFor({ topic, topicId, index }: FetchTarget): Partition | undefined {
    if (index !== 0 || (topic !== METADATA_TOPIC && topicId !== METADATA_TOPIC_ID)) return undefined
    const { registry, authorizer } = this.#options
    const silentAuthorizer = authorizer?.unaudited ?? authorizer
    const isAllowed =
      silentAuthorizer === null ||
      silentAuthorizer.allows(this.#context.connection, 'cluster-action', 'cluster', CLUSTER_RESOURCE_NAME)
    return isAllowed ? registry.privatePartition(METADATA_TOPIC) : undefined
  }

  #checkReplica({ replica }: Partition, epoch: number): number {
    if (this.#isFollower) return ERROR_CODES.NOT_LEADER_OR_FOLLOWER
    return this.#canReadFromFollower ? replica.checkReader(epoch) : replica.checkLeader(epoch)
  }

  /**
   * Sets the preferred read replica in `response` if another replica is closer to the consumer. Returns true
   * in that case, and no records must be read.
   */
  #redirectToPreferredReplica(
    partition: Partition,
    { fetchOffset }: FetchTarget,
    response: PartitionResponse,
  ): boolean {
    const { replicaSelector } = this.#options
    const { replica } = partition
    if (
      replicaSelector === null ||
      this.#rack === '' ||
      !replica.isReadyLeader ||
      !partition.isLocal(fetchOffset)
    )
      return false
    const preferred = replicaSelector.select(partition, fetchOffset, this.#rack)
    if (preferred === null) return false
    response.preferredReadReplica = preferred
    response.highWatermark = replica.highWatermark
    response.lastStableOffset = replica.lastStableOffset
    response.logStartOffset = partition.reportedStartOffset
    return true
  }

  /**
   * Returns whether the client's last fetched record is no longer in the log. If so, sets the divergence
   * point or an error in `response` (E10).
   */
  #checkDivergence(partition: Partition, target: FetchTarget, response: PartitionResponse): boolean {
    if (target.lastFetchedEpoch < 0) return false
    // A follower that has not reached this offset yet is lagging, not diverging.
    if (!partition.replica.isLeaderForClients && target.fetchOffset > partition.replica.highWatermark)
      return false
    const { epoch, endOffset } = partition.replica.endOfEpoch(target.lastFetchedEpoch)
    if (epoch === target.lastFetchedEpoch && endOffset >= target.fetchOffset) return false
    if (epoch < 0) {
      response.errorCode = ERROR_CODES.OFFSET_OUT_OF_RANGE
      return true
    }
    response.divergingEpoch = { epoch, endOffset }
    response.highWatermark = partition.replica.highWatermark
    response.lastStableOffset = partition.replica.lastStableOffset
    response.logStartOffset = partition.reportedStartOffset
    return true
  }

  /**
   * Returns whether a high watermark or a leader changed during the read pass. A fetch that started waiting
   * now would miss that change.
   */
  #hasChangedSinceRead(results: readonly ReadResult[]): boolean {
    for (const { partition, response } of results) {
      if (partition === undefined) continue
      if (
        partition.replica.highWatermark !== response.highWatermark ||
        this.#checkReplica(partition, NO_EPOCH) !== 0
      )
        return true
    }
    return sumBy(this.#skipped, ({ revision }) => revision) !== this.#skippedRevisions
  }

  #buildResponse(results: readonly ReadResult[], throttleTimeMs: number): FetchResponse {
    const { session, isIncremental } = this.#plan
    const responses: TopicResponse[] = []
    const leaders: CurrentLeader[] = []
    let topic: TopicResponse | undefined
    for (const result of results) {
      const { target, partition, response, endOffset } = result
      const byteLength = response.records?.byteLength ?? 0
      // The console reads records to measure lag, which must not appear as consumer traffic.
      if (byteLength > 0 && this.#context.connection.originListener === undefined)
        partition!.traffic.recordFetch(byteLength, target.fetchOffset, endOffset)
      if (session !== null && !updateSessionTarget(session, result) && isIncremental) continue
      if (topic?.topicId !== target.topicId || topic.topic !== target.topic) {
        topic = { topic: target.topic, topicId: target.topicId, partitions: [] }
        responses.push(topic)
      }
      topic.partitions.push(response)
      if (response.currentLeader !== NO_LEADER) leaders.push(response.currentLeader)
    }
    const nodeEndpoints = leaderEndpoints(leaders, this.#options.brokersFor, this.#context.connection)
    return { throttleTimeMs, errorCode: 0, sessionId: session?.id ?? 0, responses, nodeEndpoints }
  }
}

/**
 * Records a partition's response offsets in the fetch session. Returns whether an incremental response must
 * include the partition.
 */
function updateSessionTarget(session: FetchSession, result: ReadResult): boolean {
  const { target, response } = result
  const hasChanged = hasNews(result)
  if ((response.records?.byteLength ?? 0) > 0) FetchSessions.moveToBack(session, target)
  target.sentHighWatermark = response.errorCode === 0 ? response.highWatermark : -1
  target.sentLogStartOffset = response.logStartOffset
  return hasChanged
}

/** Returns whether a partition's response differs from the previous one in its session. */
function hasNews(result: ReadResult): boolean {
  const { target, response } = result
  return (
    (response.records?.byteLength ?? 0) > 0 ||
    needsImmediateResponse(result) ||
    target.sentHighWatermark !== response.highWatermark ||
    target.sentLogStartOffset !== response.logStartOffset
  )
}

function isBeyondLogEnd({ log }: Partition, offset: number, read: PartitionRead): boolean {
  return read.errorCode === ERROR_CODES.OFFSET_OUT_OF_RANGE && offset > log.endOffset
}

function fillResponse(response: PartitionResponse, read: PartitionRead): void {
  response.errorCode = read.errorCode
  response.highWatermark = read.highWatermark
  response.lastStableOffset = read.lastStableOffset
  response.logStartOffset = read.logStartOffset
  response.records = read.source
  if (read.abortedTransactions !== null) response.abortedTransactions = [...read.abortedTransactions]
}

/**
 * Returns whether a partition has an error, a divergence or a preferred read replica. Its fetch never
 * waits (E1).
 */
function needsImmediateResponse({ response }: ReadResult): boolean {
  return (
    response.errorCode !== 0 ||
    response.divergingEpoch !== NO_DIVERGENCE ||
    response.preferredReadReplica !== -1
  )
}

/** Releases the records that were read, so that a waiting fetch keeps no segment files open. */
function releaseRecords(results: readonly ReadResult[]): void {
  for (const { response } of results) {
    releaseSource(response.records as ByteSource)
    response.records = EMPTY_SOURCE
  }
}
