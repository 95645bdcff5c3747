import { LogThrottle } from '../../../base/log-throttle.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { CommandOrigin } from '../../../state-machine/service/service-port.ts'
import type { Partition } from '../../partition/partition.ts'
import { DeadLetterRetention } from './dead-letter-retention.ts'
import { DeadLetterRouter } from './dead-letter-router.ts'
import {
  NO_START_OFFSET,
  type ShareStateCommand,
  type ShareStateFailure,
  type ShareStateQuery,
  type ShareStateReply,
  type ShareStateResults,
} from './share-state-command.ts'
import type { ShareStateDependencies, ShareStateLinks } from './share-state-dependencies.ts'
import type {
  LoadedShareState,
  SharePartitionId,
  ShareStateWrite,
  ShareWriteResult,
} from './share-state-store.ts'

type ResultOf<Request extends ShareStateCommand | ShareStateQuery> =
  | ShareStateResults[Request['kind']]
  | ShareStateFailure

/** Reads and writes the durable state of share groups, on whichever broker leads it. */
export class ShareStateClient {
  readonly links: ShareStateLinks
  readonly retention: DeadLetterRetention
  readonly #dependencies: ShareStateDependencies
  readonly #deadLetters: DeadLetterRouter
  readonly #log: LogThrottle

  constructor(dependencies: ShareStateDependencies, links: ShareStateLinks) {
    this.links = links
    this.retention = new DeadLetterRetention(dependencies, links)
    this.#dependencies = dependencies
    this.#log = new LogThrottle(dependencies.logger, dependencies.environment)
    this.#deadLetters = new DeadLetterRouter(dependencies)
  }

  /** Runs a command and resolves when it is committed. A new group is charged to the user of `origin`. */
  async submit<Command extends ShareStateCommand>(
    command: Command,
    origin: CommandOrigin | null = null,
  ): Promise<ResultOf<Command>> {
    return this.#resultOf(command, await this.links.port.submit(command.groupId, command, origin))
  }

  /** Runs a linearizable read. Fails as `uninitialized` if no share group has ever stored state. */
  async query<Query extends ShareStateQuery>(query: Query): Promise<ResultOf<Query>> {
    if (await this.links.port.isUnused()) return { error: 'uninitialized' }
    return this.#resultOf(query, await this.links.port.query(query.groupId, query))
  }

  #resultOf<Request extends ShareStateCommand | ShareStateQuery>(
    { groupId }: Request,
    reply: ShareStateReply | Rejected,
  ): ResultOf<Request> {
    if (isRejected(reply))
      return { error: reply.rejected === 'write-fenced' ? reply.rejected : 'unavailable' }
    if ('message' in reply)
      this.#log.log('warn', 'failed to store share group state', { groupId, reason: reply.message })
    return reply as ResultOf<Request>
  }

  /**
   * Loads the state for a partition that this broker leads, and fences all earlier loads. State beyond the
   * end of the log is discarded. Resolves to `uninitialized` if the group does not consume the partition.
   * @param chooseStartOffset Called only if no start offset is stored, after a metadata read barrier. The
   * result is durable before the load resolves. Null makes the load `unavailable`.
   */
  async load(
    groupId: string,
    { topicId, index: partition, log, replica }: Partition,
    chooseStartOffset: () => Promise<number | null>,
  ): Promise<LoadedShareState | 'uninitialized' | 'fenced' | 'unavailable'> {
    const id = { groupId, topicId, partition }
    const { leaderEpoch } = replica
    const stored = await this.query({ kind: 'header', ...id })
    if ('error' in stored) return stored.error === 'uninitialized' ? stored.error : 'unavailable'
    let startOffset: number | null = stored.startOffset
    if (startOffset === NO_START_OFFSET)
      startOffset = (await this.#dependencies.metadata.barrier.pass()) ? await chooseStartOffset() : null
    if (startOffset === null) return 'unavailable'
    if (!replica.isReadyLeader || replica.leaderEpoch !== leaderEpoch) return 'fenced'
    // If the log lost its tail, later epochs have reused offsets that the state calls finished (KIP-320).
    const endOffset =
      stored.leaderEpoch < 0 ? log.endOffset : log.endOffsetForEpoch(stored.leaderEpoch).endOffset
    const { stateEpoch } = stored
    const loaded = await this.submit({ kind: 'load', ...id, stateEpoch, leaderEpoch, startOffset, endOffset })
    if (!('error' in loaded)) return loaded
    return loaded.error === 'fenced' ? loaded.error : 'unavailable'
  }

  /**
   * Stores a change. Several writes may be in flight if they change different offsets. Concurrent writes
   * share one fsync.
   */
  async write(id: SharePartitionId, write: ShareStateWrite): Promise<ShareWriteResult> {
    const { groupId, topicId, partition } = id
    const { stateEpoch, startOffset, runs } = write
    const deadLetters = write.deadLetters?.length
      ? await this.#deadLetters.route(id, write.deadLetters)
      : null
    if (typeof deadLetters === 'string') return this.#blocked(groupId, deadLetters)
    const reply = await this.submit({
      kind: 'write',
      groupId,
      topicId,
      partition,
      stateEpoch,
      startOffset,
      runs,
      deadLetters,
      ...(write.isReopening && { isReopening: true }),
    })
    if (!('error' in reply)) return 'stored'
    if (reply.error === 'blocked')
      return this.#blocked(groupId, `topic ${deadLetters?.topic} is unavailable or too slow`)
    return reply.error === 'fenced' ? reply.error : 'unavailable'
  }

  /** Resolves to whether the configs and permissions allow a share-partition's dead letters. Logs why not. */
  async canRouteDeadLetters(id: SharePartitionId): Promise<boolean> {
    const route = await this.#deadLetters.route(id, [])
    if (typeof route === 'string') this.#blocked(id.groupId, route)
    return typeof route !== 'string'
  }

  #blocked(groupId: string, reason: string): 'blocked' {
    this.#log.log('warn', 'failed to write dead letters of a share group; retrying', { groupId, reason })
    return 'blocked'
  }

  /**
   * Registers a callback that runs on a partition's leader after its share state was reset or deleted. If the
   * notification is lost, `SharePartitionCache.validate` detects the change.
   */
  onInvalidated(callback: (id: SharePartitionId) => void): void {
    this.links.invalidationCallbacks.push(callback)
  }
}
