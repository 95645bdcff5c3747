import type { Environment } from '../../../base/environment.ts'
import { fixedLimits, MemoryPool, type PoolLimits } from '../../../base/memory-pool.ts'
import { type Uuid, ZERO_UUID } from '../../../base/uuid.ts'
import { TOPIC_NAME_LENGTH_MAX } from '../../../model/formats/topic-name.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { FetchPurgatory } from '../../partition/purgatory.ts'
import type { Isolation } from '../../partition/replica.ts'

/**
 * One partition of a fetch: the consumer's latest request parameters, and the offsets last sent to the
 * consumer.
 */
export interface FetchTarget {
  /** The topic name, or an empty string if the request uses topic IDs. */
  readonly topic: string
  readonly topicId: Uuid
  readonly index: number
  fetchOffset: number
  currentLeaderEpoch: number
  lastFetchedEpoch: number
  maxBytes: number
  /**
   * The high watermark in the previous response. Initially -1, so that the first response includes the
   * partition.
   */
  sentHighWatermark: number
  sentLogStartOffset: number
  /** Set if the last read found nothing to send. That holds while this purgatory's revision is `idleRevision`. */
  idleIn: FetchPurgatory | null
  idleRevision: number
}

/**
 * An incremental fetch session (KIP-227): a consumer's partitions, cached between fetches in the order in
 * which they are served.
 */
export interface FetchSession {
  readonly id: number
  /** The name of the user who opened the session. Other users get FETCH_SESSION_ID_NOT_FOUND. */
  readonly user: string
  epoch: number
  readonly usesTopicIds: boolean
  readonly targets: Map<string, FetchTarget>
  lastUsedMs: number
  /** The last read pass that included the idle partitions. */
  fullPass?: { readonly atMs: number; readonly isolation: Isolation }
  /** The session's estimated memory use, which counts toward the limit for all fetch sessions. */
  memoryBytes: number
}

/** The partitions that a fetch reads once the request is merged with its session, or a session error. */
export type FetchPlan =
  | { readonly errorCode: number }
  | {
      readonly errorCode: 0
      readonly targets: Map<string, FetchTarget>
      /** The fetch session, or null for a full fetch without a session. */
      readonly session: FetchSession | null
      /** Whether the response omits unchanged partitions. */
      readonly isIncremental: boolean
    }

type FetchRequest = RequestOf<'Fetch'>
type FetchTopics = FetchRequest['topics']

export const TOPIC_IDS_SINCE = 13
const FINAL_EPOCH = -1
const INITIAL_EPOCH = 0
const EPOCH_MAX = 0x7fffffff
const SESSION_PARTITIONS_MAX = 100_000
/** The memory limit for all fetch sessions together, enough for about 200,000 partitions. */
const MEMORY_BYTES_MAX = 64 * 1024 * 1024
/** The estimated memory use of a fetch session without its partitions. */
const SESSION_BYTES = 512
/** The estimated memory use of one partition of a fetch session, without the topic name. */
const TARGET_BYTES = 320

interface SessionLimits {
  readonly evictionMs?: number
  readonly memoryBytesMax?: number
  readonly userPercent?: PoolLimits['userPercent']
}

/**
 * The broker's cache of incremental fetch sessions, bounded by count (`slotsMax`) and by memory.
 *
 * A new session evicts the least recently used sessions that have been idle for at least `evictionMs`. If it
 * still does not fit, the response has session ID 0, which all clients treat as "no session" (E8). A session
 * that grows beyond the memory limit is closed with FETCH_SESSION_ID_NOT_FOUND, so the client restarts with a
 * full fetch.
 */
export class FetchSessions {
  readonly #sessions = new Map<number, FetchSession>()
  readonly #environment: Environment
  readonly #slots: MemoryPool
  readonly #evictionMs: number
  readonly #memory: MemoryPool

  constructor(
    environment: Environment,
    slotsMax = 1000,
    { evictionMs = 120_000, memoryBytesMax = MEMORY_BYTES_MAX, userPercent }: SessionLimits = {},
  ) {
    this.#environment = environment
    this.#memory = new MemoryPool(fixedLimits(memoryBytesMax, userPercent))
    this.#slots = new MemoryPool(fixedLimits(slotsMax, userPercent))
    this.#evictionMs = evictionMs
  }

  get count(): number {
    return this.#sessions.size
  }

  get memoryBytes(): number {
    return this.#memory.usedBytes
  }

  /** Opens, updates or closes the request's session, and returns the partitions to read. */
  plan(request: FetchRequest, apiVersion: number, user: string = ANONYMOUS.name): FetchPlan {
    const usesTopicIds = apiVersion >= TOPIC_IDS_SINCE
    const existing = this.#sessions.get(request.sessionId)
    const session = existing?.user === user ? existing : undefined
    if (request.sessionEpoch === FINAL_EPOCH || request.sessionEpoch === INITIAL_EPOCH) {
      this.#close(session)
      const targets = new Map<string, FetchTarget>()
      const memoryBytes = SESSION_BYTES + mergeTopics(targets, request.topics)
      const canOpen = request.sessionEpoch === INITIAL_EPOCH && targets.size <= SESSION_PARTITIONS_MAX
      const opened = canOpen ? this.#open(user, targets, usesTopicIds, memoryBytes) : null
      return { errorCode: 0, targets, session: opened, isIncremental: false }
    }
    if (session === undefined) return { errorCode: ERROR_CODES.FETCH_SESSION_ID_NOT_FOUND }
    if (session.usesTopicIds !== usesTopicIds) return { errorCode: ERROR_CODES.FETCH_SESSION_TOPIC_ID_ERROR }
    if (session.epoch !== request.sessionEpoch) return { errorCode: ERROR_CODES.INVALID_FETCH_SESSION_EPOCH }
    session.epoch = session.epoch === EPOCH_MAX ? 1 : session.epoch + 1
    session.lastUsedMs = this.#environment.monotonicMs()
    const forgottenBytes = removeForgottenTargets(session.targets, request)
    const growthBytes = mergeTopics(session.targets, request.topics) - forgottenBytes
    if (!this.#memory.of(user).fits(growthBytes)) {
      this.#close(session)
      return { errorCode: ERROR_CODES.FETCH_SESSION_ID_NOT_FOUND }
    }
    session.memoryBytes += growthBytes
    this.#memory.of(user).add(growthBytes)
    if (session.targets.size > 0)
      return { errorCode: 0, targets: session.targets, session, isIncremental: true }
    this.#close(session)
    return { errorCode: 0, targets: session.targets, session: null, isIncremental: false }
  }

  /** Returns whether the request opens a new fetch session. */
  static isInitialRequest({ sessionEpoch }: FetchRequest): boolean {
    return sessionEpoch === INITIAL_EPOCH
  }

  /**
   * Moves a partition that returned records to the end of the session's order, so that a busy partition
   * cannot starve the others.
   */
  static moveToBack(session: FetchSession, target: FetchTarget): void {
    const key = targetKey(target.topic, target.topicId, target.index)
    if (session.targets.get(key) !== target) return
    session.targets.delete(key)
    session.targets.set(key, target)
  }

  #open(
    user: string,
    targets: Map<string, FetchTarget>,
    usesTopicIds: boolean,
    memoryBytes: number,
  ): FetchSession | null {
    const nowMs = this.#environment.monotonicMs()
    if (!this.#evictToFit(user, memoryBytes, nowMs)) return null
    let id = 0
    while (id === 0 || this.#sessions.has(id))
      id = 1 + Math.floor(this.#environment.random() * (EPOCH_MAX - 1))
    const session = { id, user, epoch: 1, usesTopicIds, targets, lastUsedMs: nowMs, memoryBytes }
    this.#sessions.set(id, session)
    this.#slots.of(user).add(1)
    this.#memory.of(user).add(memoryBytes)
    return session
  }

  #close(session: FetchSession | undefined): void {
    if (session === undefined || !this.#sessions.delete(session.id)) return
    this.#slots.of(session.user).add(-1)
    this.#memory.of(session.user).add(-session.memoryBytes)
  }

  #evictToFit(user: string, memoryBytes: number, nowMs: number): boolean {
    if (this.#hasCapacity(user, memoryBytes)) return true
    const longestIdleFirst = [...this.#sessions.values()].sort((a, b) => a.lastUsedMs - b.lastUsedMs)
    for (const session of longestIdleFirst) {
      if (nowMs - session.lastUsedMs < this.#evictionMs) return false
      this.#close(session)
      if (this.#hasCapacity(user, memoryBytes)) return true
    }
    return false
  }

  #hasCapacity(user: string, memoryBytes: number): boolean {
    return this.#slots.of(user).fits(1) && this.#memory.of(user).fits(memoryBytes)
  }
}

/** Returns a topic's map key. An overlong name is shortened, because it is looked up for each partition. */
function topicKey(topic: string, topicId: Uuid): string {
  return topicId === ZERO_UUID ? topic.slice(0, TOPIC_NAME_LENGTH_MAX + 1) : topicId
}

function targetKey(topic: string, topicId: Uuid, index: number): string {
  return `${topicKey(topic, topicId)}:${index}`
}

/**
 * Removes the partitions in the request's `forgottenTopicsData` from `targets`. Returns the memory freed, in
 * bytes.
 */
function removeForgottenTargets(targets: Map<string, FetchTarget>, request: FetchRequest): number {
  let bytes = 0
  for (const { topic, topicId, partitions } of request.forgottenTopicsData)
    for (const index of partitions) {
      const key = targetKey(topic, topicId, index)
      // Names of different lengths can share a key, so the stored name determines the size.
      const target = targets.get(key)
      if (target !== undefined) bytes += targetBytes(target.topic)
      targets.delete(key)
    }
  return bytes
}

function targetBytes(topic: string): number {
  return TARGET_BYTES + 2 * topic.length
}

/**
 * Adds or updates a fetch session's partitions from the topics of a Fetch request. Returns the additional
 * memory used, in bytes.
 */
function mergeTopics(targets: Map<string, FetchTarget>, topics: FetchTopics): number {
  let bytes = 0
  for (const topic of topics) {
    for (const requested of topic.partitions) {
      const key = targetKey(topic.topic, topic.topicId, requested.partition)
      const existing = targets.get(key)
      if (existing !== undefined) {
        existing.fetchOffset = requested.fetchOffset
        existing.currentLeaderEpoch = requested.currentLeaderEpoch
        existing.lastFetchedEpoch = requested.lastFetchedEpoch
        existing.maxBytes = requested.partitionMaxBytes
        existing.idleIn = null
        continue
      }
      bytes += targetBytes(topic.topic)
      targets.set(key, {
        topic: topic.topic,
        topicId: topic.topicId,
        index: requested.partition,
        fetchOffset: requested.fetchOffset,
        currentLeaderEpoch: requested.currentLeaderEpoch,
        lastFetchedEpoch: requested.lastFetchedEpoch,
        maxBytes: requested.partitionMaxBytes,
        sentHighWatermark: -1,
        sentLogStartOffset: -1,
        idleIn: null,
        idleRevision: 0,
      })
    }
  }
  return bytes
}
