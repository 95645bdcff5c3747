import { getOrCreate, groupBy } from '../../base/collections.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { WRITE_FENCED_MESSAGE } from '../../model/broker/write-fence.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { type ApiError, apiError, ERROR_CODES } from '../../protocol/error-codes.ts'
import type { CommonFetchOptions } from '../fetch/fetch-flow.ts'
import { leaderEndpoints } from '../fetch/leader-endpoints.ts'
import type { RequestContext } from '../net/handler.ts'
import type { GroupSettingsLookup } from '../options/group-settings.ts'
import type { Partition } from '../partition/partition.ts'
import type { CurrentLeader } from '../partition/partition-registry.ts'
import { NO_EPOCH } from '../partition/replica.ts'
import { type AcknowledgementBatch, validateAcknowledgements } from './acknowledgements.ts'
import type { ShareCounters } from './share-counters.ts'
import type { SharePartitionCache } from './share-partition-cache.ts'
import { partitionKey, type ShareSession, type ShareTarget } from './share-sessions.ts'

/** The broker-wide state that ShareFetch and ShareAcknowledge use. */
export interface ShareRequestState {
  readonly partitions: SharePartitionCache
  readonly settingsOf: GroupSettingsLookup
  readonly counters: ShareCounters
}

/** A partition that a ShareFetch or ShareAcknowledge names, with its acknowledgements. */
export interface NamedPartition {
  readonly target: ShareTarget
  readonly batches: AcknowledgementBatch[]
}

/** The result of the acknowledgements for one partition. */
export interface AcknowledgeResult extends ApiError {
  readonly target: ShareTarget
}

export const SUCCESS = outcomeOf(ERROR_CODES.NONE)
/** The value of CurrentLeader in a share response if the leader has not changed. */
const UNCHANGED_LEADER: CurrentLeader = { leaderId: 0, leaderEpoch: 0 }
const NOT_LOADED = apiError('UNKNOWN_TOPIC_OR_PARTITION', 'This broker holds no locks for the partition')

export function outcomeOf(errorCode: number): ApiError {
  return { errorCode, errorMessage: null }
}

/** Returns the distinct partitions of a request. The acknowledgements of duplicates are concatenated. */
export function namedPartitionsOf({
  topics,
}: Pick<RequestOf<'ShareAcknowledge'>, 'topics'>): NamedPartition[] {
  const named = new Map<string, NamedPartition>()
  for (const { topicId, partitions } of topics)
    for (const { partitionIndex: index, acknowledgementBatches } of partitions) {
      const key = partitionKey(topicId, index)
      const { batches } = getOrCreate(named, key, () => ({
        target: { key, topicId, index, mustReport: true },
        batches: [],
      }))
      for (const batch of acknowledgementBatches) batches.push(batch)
    }
  return [...named.values()]
}

/** One request in a share session, with the steps that ShareFetch and ShareAcknowledge have in common. */
export class ShareRequest {
  readonly options: CommonFetchOptions
  readonly state: ShareRequestState
  readonly session: ShareSession
  readonly context: RequestContext
  timeSlice: TimeSlice
  readonly #canReadTopic = new Map<string, boolean>()
  readonly #changedLeaders: CurrentLeader[] = []

  constructor(
    options: CommonFetchOptions,
    state: ShareRequestState,
    session: ShareSession,
    context: RequestContext,
  ) {
    this.options = options
    this.state = state
    this.session = session
    this.context = context
    this.timeSlice = new TimeSlice(options.environment)
  }

  get settings() {
    return this.state.settingsOf(this.session.groupId).share
  }

  /** Continues after a wait, in which ACLs may have changed. Returns whether the group is still readable. */
  resume(): boolean {
    const { authorizer, environment } = this.options
    this.timeSlice = new TimeSlice(environment)
    this.#canReadTopic.clear()
    return authorizer?.allows(this.context.connection, 'read', 'group', this.session.groupId) ?? true
  }

  /** Returns the partition if this broker leads it and the client may read it, and otherwise an error code. */
  resolve({ topicId, index }: ShareTarget): Partition | number {
    const { registry, authorizer } = this.options
    const partition = registry.getById(topicId, index)
    const topic = partition?.topic ?? registry.topicName(topicId)
    if (topic === undefined) return ERROR_CODES.UNKNOWN_TOPIC_ID
    const canRead =
      authorizer === null ||
      getOrCreate(this.#canReadTopic, topic, () =>
        authorizer.allows(this.context.connection, 'read', 'topic', topic),
      )
    if (!canRead) return ERROR_CODES.TOPIC_AUTHORIZATION_FAILED
    if (partition === undefined) return registry.missingPartitionError(topic, index)
    return partition.replica.checkLeader(NO_EPOCH) || partition
  }

  /** Resolves when the acknowledgements are applied in memory. `stored` resolves when they are durable. */
  async acknowledge(named: readonly NamedPartition[], isRenewAck: boolean) {
    const results: Promise<AcknowledgeResult>[] = []
    for (const partition of named) {
      if (this.timeSlice.isExpired) await this.timeSlice.next()
      const { target } = partition
      results.push(
        this.#acknowledge(partition, isRenewAck).then((error) => ({ target, ...(error ?? SUCCESS) })),
      )
    }
    return { stored: Promise.all(results) }
  }

  /** Returns the CurrentLeader field for a partition with these errors (KIP-951). */
  currentLeader({ topicId, index }: ShareTarget, ...errorCodes: number[]): CurrentLeader {
    if (!errorCodes.includes(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)) return UNCHANGED_LEADER
    const { registry } = this.options
    const leader = registry.currentLeader(registry.topicName(topicId) ?? '', index)
    this.#changedLeaders.push(leader)
    return leader
  }

  /** Builds a successful response that has one partition for each result. */
  respond<Result extends { readonly target: ShareTarget }, Fields>(
    results: Iterable<Result>,
    fieldsOf: (result: Result) => Fields,
    throttleTimeMs = 0,
  ) {
    const byTopic = groupBy(results, ({ target }) => target.topicId)
    const responses = Array.from(byTopic, ([topicId, topic]) => ({
      topicId,
      partitions: topic.map(fieldsOf),
    }))
    return {
      throttleTimeMs,
      errorCode: ERROR_CODES.NONE,
      errorMessage: null,
      acquisitionLockTimeoutMs: this.settings.lockDurationMs,
      responses,
      nodeEndpoints: leaderEndpoints(this.#changedLeaders, this.options.brokersFor, this.context.connection),
    }
  }

  async #acknowledge({ target, batches }: NamedPartition, isRenewAck: boolean): Promise<ApiError | null> {
    const malformed = validateAcknowledgements(batches, isRenewAck)
    if (malformed !== null) return malformed
    const partition = this.resolve(target)
    if (typeof partition === 'number') return outcomeOf(partition)
    if (batches.length === 0) return null
    if (partition.isWriteFenced()) return apiError('POLICY_VIOLATION', WRITE_FENCED_MESSAGE)
    const { groupId, owner, targets } = this.session
    const share = this.state.partitions.get(groupId, target.key)
    return share?.acknowledge(owner, batches, targets.get(target.key)?.lastDeliveredOffset) ?? NOT_LOADED
  }
}

/** Returns a ShareFetch or ShareAcknowledge response with a top-level error. */
export function failedResponse(error: ApiError) {
  return { throttleTimeMs: 0, ...error, acquisitionLockTimeoutMs: 0, responses: [], nodeEndpoints: [] }
}
