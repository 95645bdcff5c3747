import { chunksOf } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { sleep, withTimeout } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { WRITE_FENCED_MESSAGE } from '../../../model/broker/write-fence.ts'
import { type ApiError, apiError } from '../../../protocol/error-codes.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import type { CommandOrigin } from '../../../state-machine/service/service-port.ts'
import type { ShareStateClient } from './share-state-client.ts'
import {
  type LogRange,
  NO_START_OFFSET,
  type ShareGroupSummary,
  type ShareStateCommand,
  type ShareStateFailure,
} from './share-state-command.ts'

/** The maximum number of topics or partitions in one command or query. */
const CHUNK_SIZE = 100
/** How long a request waits for a leader, so that clients rarely see the election of a new topic. */
const LEADER_WAIT_MS = 2_000
/** Shorter than the admin API's timeout, so that a hung leader hides only the lag of its own partitions. */
const LEADER_QUERY_MS_MAX = 1_000
const RETRY_MS = 50
const UNKNOWN_RANGE: LogRange = { leaderEpoch: -1, startOffset: -1, endOffset: -1 }
const UNAVAILABLE: ShareStateFailure = { error: 'unavailable' }

/** The position of a share group in one partition. Each value is -1 if it is unknown. */
interface ShareOffset {
  readonly startOffset: number
  readonly leaderEpoch: number
  readonly lag: number
}

/**
 * The group coordinator's operations on the durable state of one share group. Every failure is an error that
 * clients retry.
 */
export class ShareOffsetAdmin {
  readonly #client: ShareStateClient
  readonly #environment: Environment
  readonly #groupId: string
  readonly #timeSlice: TimeSlice

  constructor(client: ShareStateClient, environment: Environment, groupId: string) {
    this.#client = client
    this.#environment = environment
    this.#groupId = groupId
    this.#timeSlice = new TimeSlice(environment)
  }

  /** Lets the group consume topics, and fences any reset or deletion that is in flight. */
  async subscribe(
    all: ShareStateCommand<'subscribe'>['topics'],
    isCurrent: boolean,
    origin: CommandOrigin,
  ): Promise<ApiError | null> {
    for (const topics of chunksOf(all, CHUNK_SIZE)) {
      const command = { kind: 'subscribe', groupId: this.#groupId, topics, isCurrent } as const
      const reply = await this.#withRetries(() => this.#client.submit(command, origin))
      if ('error' in reply) return toApiError(reply)
    }
    return null
  }

  /** Lists the group's topics. To change them, read this first and then check that the group is empty. */
  async summary(): Promise<ShareGroupSummary | ApiError> {
    const reply = await this.#withRetries(() => this.#client.query({ kind: 'group', groupId: this.#groupId }))
    if (!('error' in reply)) return reply
    return reply.error === 'uninitialized' ? { version: 0, topics: [] } : toApiError(reply)
  }

  /** Resolves to the offsets of the partitions, in order. A partition without a leader has no lag. */
  async describe(ids: readonly PartitionId[]): Promise<ShareOffset[] | ApiError> {
    const offsets: ShareOffset[] = []
    for (const chunk of chunksOf(ids, CHUNK_SIZE)) {
      const partitions = await this.#logRangesOf(chunk)
      const reply = await this.#client.query({ kind: 'lag', groupId: this.#groupId, partitions })
      if ('error' in reply) return toApiError(reply)
      for (const [index, offset] of reply.partitions.entries())
        offsets.push({ ...offset, leaderEpoch: partitions[index]!.leaderEpoch })
    }
    return offsets
  }

  /** Discards the state of partitions and sets their start offsets, each within the range of its log. */
  async reset(
    { version }: ShareGroupSummary,
    offsets: readonly (PartitionId & { readonly startOffset: number })[],
    origin: CommandOrigin,
  ): Promise<ApiError | null> {
    for (const chunk of chunksOf(offsets, CHUNK_SIZE)) {
      const reply = await this.#withRetries(async () => {
        const ranges = await this.#logRangesOf(chunk)
        if (ranges.some(({ endOffset }) => endOffset < 0)) return UNAVAILABLE
        const partitions = ranges.map(({ startOffset, endOffset, ...id }, index) => {
          const requested = chunk[index]!.startOffset
          const clamped = Math.min(Math.max(requested, startOffset), endOffset)
          return { ...id, startOffset: requested === NO_START_OFFSET ? requested : clamped }
        })
        return this.#client.submit({ kind: 'reset', groupId: this.#groupId, version, partitions }, origin)
      })
      if ('error' in reply) return toApiError(reply)
      version = reply.version
      await this.#invalidate(chunk)
    }
    return null
  }

  /** Deletes the state of some of the group's topics, or of the whole group if `topicIds` is null. */
  async delete(
    { version, topics }: ShareGroupSummary,
    topicIds: ReadonlySet<Uuid> | null,
  ): Promise<ApiError | null> {
    if (version === 0 || topicIds?.size === 0) return null
    const reply = await this.#client.submit({
      kind: 'delete',
      groupId: this.#groupId,
      version,
      topicIds: topicIds && [...topicIds],
    })
    if ('error' in reply) return toApiError(reply)
    const deleted = topics.filter(({ topicId }) => topicIds?.has(topicId) ?? true)
    await this.#invalidate(
      deleted.flatMap(({ topicId, partitions }) => partitions.map((partition) => ({ topicId, partition }))),
    )
    return null
  }

  async #logRangesOf(ids: readonly PartitionId[]): Promise<(PartitionId & LogRange)[]> {
    const ranges = await this.#queryLeaders(ids, (id) => this.#client.links.logRangeOf(id, null))
    return ids.map(({ topicId, partition }, index) => ({
      topicId,
      partition,
      ...(ranges[index] ?? UNKNOWN_RANGE),
    }))
  }

  async #invalidate(ids: readonly PartitionId[]): Promise<void> {
    for (const chunk of chunksOf(ids, CHUNK_SIZE))
      await this.#queryLeaders(chunk, (id) => this.#client.links.invalidate(id, this.#groupId))
  }

  async #queryLeaders<Result>(
    ids: readonly PartitionId[],
    query: (id: PartitionId) => Promise<Result | null>,
  ): Promise<(Result | null)[]> {
    if (this.#timeSlice.isExpired) await this.#timeSlice.next()
    return Promise.all(ids.map((id) => withTimeout(this.#environment, LEADER_QUERY_MS_MAX, query(id), null)))
  }

  async #withRetries<Reply extends object>(attempt: () => Promise<Reply>): Promise<Reply> {
    const deadlineMs = this.#environment.monotonicMs() + LEADER_WAIT_MS
    for (let isFirst = true; ; isFirst = false) {
      const reply = await attempt()
      const isTransient = 'error' in reply && reply.error === 'unavailable' && !('message' in reply)
      if (!isTransient || (!isFirst && this.#environment.monotonicMs() >= deadlineMs)) return reply
      await sleep(this.#environment, RETRY_MS)
    }
  }
}

/** The retriable error for a reset or deletion that raced with another change of the same share group. */
export const CONCURRENT_CHANGE = apiError(
  'COORDINATOR_LOAD_IN_PROGRESS',
  'The share group changed during the request. Try again.',
)

function toApiError({ error, message }: ShareStateFailure): ApiError {
  if (error === 'fenced') return CONCURRENT_CHANGE
  if (error === 'write-fenced') return apiError('POLICY_VIOLATION', WRITE_FENCED_MESSAGE)
  return apiError(
    'COORDINATOR_NOT_AVAILABLE',
    message ?? 'The share group state or a partition leader is unavailable. Try again.',
  )
}
