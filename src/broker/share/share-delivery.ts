import { sumBy } from '../../base/collections.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import type { Uuid } from '../../base/uuid.ts'
import { RecentRedeliveries, type Redelivery, type RedeliveryResult } from '../../model/broker/redrive.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { type ApiError, ERROR_CODES, invalidRequest } from '../../protocol/error-codes.ts'
import { type CommonFetchOptions, FetchFlow } from '../fetch/fetch-flow.ts'
import type { HandlerResult, RequestContext } from '../net/handler.ts'
import type { Partition } from '../partition/partition.ts'
import { ACKNOWLEDGE_TYPE } from './acknowledgements.ts'
import { ACQUIRE_MODE, PendingShareFetch } from './share-fetch.ts'
import { SharePartitionCache, type SharePartitionCacheOptions } from './share-partition-cache.ts'
import {
  failedResponse,
  type NamedPartition,
  namedPartitionsOf,
  ShareRequest,
  type ShareRequestState,
} from './share-request.ts'
import {
  CLOSING_EPOCH,
  OPENING_EPOCH,
  partitionKey,
  SESSION_PARTITIONS_MAX,
  type ShareSession,
  ShareSessions,
  WRONG_SESSION_EPOCH,
} from './share-sessions.ts'
import { SHARE_GROUP_ID_LENGTH_MAX, type WaitingShareGroup } from './state/lazy-share-state.ts'

type FetchBody = RequestOf<'ShareFetch'>
type AcknowledgeBody = RequestOf<'ShareAcknowledge'>

const MEMBER_ID_LENGTH_MAX = 36
/** The longest delay of SHARE_SESSION_LIMIT_REACHED. */
const LIMIT_DELAY_MS_MAX = 5000

const TOO_MANY_PARTITIONS = invalidRequest(`A request can name at most ${SESSION_PARTITIONS_MAX} partitions`)

/**
 * Handles ShareFetch and ShareAcknowledge for the partitions that this broker leads (KIP-932). As in Kafka,
 * the leader checks ACLs, but neither group membership nor the assignment.
 */
export class ShareDelivery {
  readonly #state: ShareRequestState
  readonly #sessions: ShareSessions
  readonly #redelivered = new RecentRedeliveries()

  constructor(options: SharePartitionCacheOptions & { readonly sessionsMax: number }) {
    this.#state = { ...options, partitions: new SharePartitionCache(options) }
    // One connection can end thousands of sessions at once, so their releases share a time slice.
    const releases = new SerialQueue()
    const timeSlice = new TimeSlice(options.environment)
    this.#sessions = new ShareSessions(options, (session) => {
      void releases.run(() => this.#releaseLocks(session, timeSlice))
    })
  }

  async fetch(
    options: CommonFetchOptions,
    body: FetchBody,
    context: RequestContext,
  ): Promise<HandlerResult<'ShareFetch'>> {
    const session = validateMember(body) ?? validateFetch(body) ?? this.#useSession(options, body, context)
    if ('errorCode' in session) return rejectFetch(session, options, body.maxWaitMs, context)
    const named = namedPartitionsOf(body)
    const added = named.map(({ target }) => target)
    const error = session.isClosed ? null : this.#sessions.update(session, added, forgottenKeysOf(body))
    if (error !== null) return rejectFetch(error, options, body.maxWaitMs, context)
    const request = new ShareRequest(options, this.#state, session, context)
    const fetch = new PendingShareFetch(request, body)
    const { stored } = await this.#acknowledge(request, body, named)
    // Released records have the lowest offsets, but are deliverable only once the release is durable.
    if (named.some(hasRelease)) await stored
    return fetch.run(stored)
  }

  async acknowledge(
    options: CommonFetchOptions,
    body: AcknowledgeBody,
    context: RequestContext,
  ): Promise<HandlerResult<'ShareAcknowledge'>> {
    const isOpening = body.shareSessionEpoch === OPENING_EPOCH
    const session =
      validateMember(body) ?? (isOpening ? WRONG_SESSION_EPOCH : this.#useSession(options, body, context))
    if ('errorCode' in session) return failedResponse(session)
    const request = new ShareRequest(options, this.#state, session, context)
    const { stored } = await this.#acknowledge(request, body, namedPartitionsOf(body))
    return request.respond(await stored, ({ target, errorCode, errorMessage }) => ({
      partitionIndex: target.index,
      errorCode,
      errorMessage,
      currentLeader: request.currentLeader(target, errorCode),
    }))
  }

  /** Loads a share-partition at `stateEpoch` or later, so that it writes its waiting dead letters. */
  async ensureLoaded({ groupId, stateEpoch, user }: WaitingShareGroup, partition: Partition): Promise<void> {
    const { partitions } = this.#state
    const share = partitions.get(groupId, partitionKey(partition.topicId, partition.index))
    if (share !== null && share.stateEpoch >= stateEpoch) return
    share?.close()
    await partitions.load(groupId, partition, user)
  }

  /** Makes the records of dead letters available again to the group that failed, at their original offsets. */
  async redeliver(
    { name: groupId, topic, deadLetterPartition, letters }: Redelivery,
    partition: Partition,
    deadLetterTopicId: Uuid,
    user: string | null,
  ): Promise<RedeliveryResult> {
    const { partitions } = this.#state
    const { replica } = partition
    if (!replica.isHighWatermarkCurrent) return 'unavailable'
    if (partition.isWriteFenced()) return { reason: 'the cluster is fenced and accepts no writes' }
    const key = partitionKey(partition.topicId, partition.index)
    const error =
      partitions.get(groupId, key) === null ? await partitions.load(groupId, partition, user) : null
    if (error?.errorCode === ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
      return { reason: `share group ${groupId} does not consume topic ${topic}` }
    if (
      letters.some(
        ({ sourceOffset }) => sourceOffset < partition.startOffset || sourceOffset >= replica.highWatermark,
      )
    )
      return { reason: `a record was deleted from ${topic} during the redrive: run it again` }
    const keyOf = ({ offset, sourceOffset }: Redelivery['letters'][number]) =>
      `${deadLetterTopicId} ${deadLetterPartition} ${offset} ${key} ${sourceOffset} ${groupId}`
    const fresh = letters.filter((letter) => !this.#redelivered.has(keyOf(letter)))
    const result = await partitions.get(groupId, key)?.reopen(fresh.map(({ sourceOffset }) => sourceOffset))
    if (result === 'full')
      return { reason: `share group ${groupId} has too many unfinished records: run the redrive again later` }
    if (result !== 'reopened') return 'unavailable'
    for (const letter of fresh) this.#redelivered.add(keyOf(letter))
    return 'accepted'
  }

  close(): void {
    this.#state.partitions.close()
  }

  #useSession(
    { authorizer }: CommonFetchOptions,
    body: AcknowledgeBody,
    { connection }: RequestContext,
  ): ShareSession | ApiError {
    if (hasTooManyPartitions(body.topics)) return TOO_MANY_PARTITIONS
    const user = authorizer === null ? null : connection.principal.name
    return this.#sessions.use(body.groupId!, body.memberId!, body.shareSessionEpoch, connection, user)
  }

  /** Applies acknowledgements. If the request closes its session, releases the remaining locks afterwards. */
  async #acknowledge(request: ShareRequest, body: AcknowledgeBody, named: readonly NamedPartition[]) {
    const applied = await request.acknowledge(hasAcknowledgements(body) ? named : [], body.isRenewAck)
    if (body.shareSessionEpoch === CLOSING_EPOCH)
      await Promise.all([applied.stored, ...(await this.#releaseLocks(request.session, request.timeSlice))])
    return applied
  }

  /** Releases a member's locks in the partitions of its session. Resolves to the writes in flight. */
  async #releaseLocks({ groupId, owner, targets }: ShareSession, timeSlice: TimeSlice) {
    const writes = []
    for (const key of targets.keys()) {
      writes.push(this.#state.partitions.get(groupId, key)?.releaseAll(owner))
      if (timeSlice.isExpired) await timeSlice.next()
    }
    return writes
  }
}

function validateMember({ groupId, memberId }: AcknowledgeBody): ApiError | null {
  if (groupId === null) return invalidRequest('The group ID must not be null')
  if (groupId.length > SHARE_GROUP_ID_LENGTH_MAX)
    return invalidRequest(`The group ID can have at most ${SHARE_GROUP_ID_LENGTH_MAX} characters`)
  if (memberId !== null && memberId !== '' && memberId.length <= MEMBER_ID_LENGTH_MAX) return null
  return invalidRequest(`The member ID must have 1 to ${MEMBER_ID_LENGTH_MAX} characters`)
}

function validateFetch(body: FetchBody): ApiError | null {
  const { shareAcquireMode: mode, maxWaitMs, minBytes, maxBytes, maxRecords } = body
  if (mode !== ACQUIRE_MODE.batchOptimized && mode !== ACQUIRE_MODE.recordLimit)
    return invalidRequest(`The acquire mode ${mode} is unknown`)
  if (body.isRenewAck && [maxWaitMs, minBytes, maxBytes, maxRecords].some((limit) => limit !== 0))
    return invalidRequest('With IsRenewAck, MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be 0')
  if (body.shareSessionEpoch === OPENING_EPOCH && hasAcknowledgements(body))
    return invalidRequest('A request that opens a share session cannot acknowledge records')
  return hasTooManyPartitions(body.forgottenTopicsData) ? TOO_MANY_PARTITIONS : null
}

/** Returns a top-level error. Delays SHARE_SESSION_LIMIT_REACHED, because clients retry it immediately. */
async function rejectFetch(
  error: ApiError,
  options: CommonFetchOptions,
  waitMs: number,
  context: RequestContext,
) {
  if (error.errorCode === ERROR_CODES.SHARE_SESSION_LIMIT_REACHED) {
    const maxWaitMs = Math.min(waitMs, LIMIT_DELAY_MS_MAX)
    const flow = new FetchFlow(options, { maxWaitMs, minBytes: 0, maxBytes: 0 }, context)
    if (flow.reserveWaitMemory(0)) await flow.park([], 1)
    else flow.throttle()
  }
  return failedResponse(error)
}

function forgottenKeysOf({ forgottenTopicsData }: FetchBody): string[] {
  return forgottenTopicsData.flatMap(({ topicId, partitions }) =>
    partitions.map((index) => partitionKey(topicId, index)),
  )
}

function hasTooManyPartitions(topics: readonly { readonly partitions: readonly unknown[] }[]): boolean {
  return sumBy(topics, ({ partitions }) => partitions.length) > SESSION_PARTITIONS_MAX
}

function hasAcknowledgements({ topics }: AcknowledgeBody): boolean {
  return topics.some(({ partitions }) => partitions.some((named) => named.acknowledgementBatches.length > 0))
}

function hasRelease({ batches }: NamedPartition): boolean {
  return batches.some(({ acknowledgeTypes }) => acknowledgeTypes.includes(ACKNOWLEDGE_TYPE.release))
}
