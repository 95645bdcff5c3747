import { textBytes } from '../../base/byte-account.ts'
import { getOrCreate } from '../../base/collections.ts'
import type { MemoryAccount, MemoryPool } from '../../base/memory-pool.ts'
import type { Uuid } from '../../base/uuid.ts'
import { type ApiError, apiError } from '../../protocol/error-codes.ts'
import type { ConnectionInfo } from '../net/handler.ts'
import { FetchPurgatory } from '../partition/purgatory.ts'
import type { ShareCounters } from './share-counters.ts'

/** The share session epoch of a request that opens a session. */
export const OPENING_EPOCH = 0
/** The share session epoch of a request that closes a session. */
export const CLOSING_EPOCH = -1
/** The maximum number of partitions in one share session. */
export const SESSION_PARTITIONS_MAX = 5000

const EPOCH_MAX = 2 ** 31 - 1
const SESSION_BYTES = 1024
const TARGET_BYTES = 256

const SESSION_NOT_FOUND = apiError(
  'SHARE_SESSION_NOT_FOUND',
  'The member has no share session on this broker',
)
export const WRONG_SESSION_EPOCH = apiError(
  'INVALID_SHARE_SESSION_EPOCH',
  'The share session expects another epoch',
)
const LIMIT_ERRORS = {
  sessions: apiError('SHARE_SESSION_LIMIT_REACHED', 'The broker has reached group.share.max.share.sessions'),
  memory: apiError(
    'SHARE_SESSION_LIMIT_REACHED',
    'The user or broker has reached its part of group.share.memory.max.bytes',
  ),
  partitions: apiError(
    'SHARE_SESSION_LIMIT_REACHED',
    `A share session can have at most ${SESSION_PARTITIONS_MAX} partitions`,
  ),
}

/** A partition in a share session or in one of its requests. */
export interface ShareTarget {
  /** The result of `partitionKey`. */
  readonly key: string
  readonly topicId: Uuid
  readonly index: number
  /** Whether the next response lists the partition even without records: it is new, or has had an error. */
  mustReport: boolean
  /** The highest offset of the partition that this session has received. */
  lastDeliveredOffset?: number
}

/** The partitions that one member of a share group fetches from this broker (KIP-932). */
export interface ShareSession {
  readonly groupId: string
  /**
   * Identifies the holder of locks within the group, also across sessions. It includes the principal, because
   * member IDs are not secret.
   */
  readonly owner: string
  /** The user that is charged for the session, or null if the broker has no authorizer. */
  readonly user: string | null
  readonly memory: MemoryAccount
  readonly targets: Map<string, ShareTarget>
  /** The waiting fetches, which are woken when the session closes. */
  readonly waiters: FetchPurgatory
  nextEpoch: number
  isClosed: boolean
  readonly unwatchConnection: () => void
}

interface ShareSessionsOptions {
  readonly sessionsMax: number
  readonly memory: MemoryPool
  readonly counters: ShareCounters
}

type Client = Pick<ConnectionInfo, 'principal' | 'onClose'>

export function partitionKey(topicId: Uuid, index: number): string {
  return `${topicId}:${index}`
}

/** The share sessions of a broker. A session ends with the connection that opened it. */
export class ShareSessions {
  readonly #options: ShareSessionsOptions
  readonly #onAbandoned: (session: ShareSession) => void
  readonly #sessions = new Map<string, ShareSession>()
  readonly #sessionsByUser = new Map<string | null, Set<ShareSession>>()

  /** Creates an empty table. `onAbandoned` must release the locks of a session that the broker has closed. */
  constructor(options: ShareSessionsOptions, onAbandoned: (session: ShareSession) => void) {
    this.#options = options
    this.#onAbandoned = onAbandoned
  }

  /** Opens a session, or checks and uses up the epoch of an existing one. An error changes nothing. */
  use(
    groupId: string,
    memberId: string,
    epoch: number,
    client: Client,
    user: string | null = null,
  ): ShareSession | ApiError {
    const owner = JSON.stringify([client.principal.name, memberId])
    const session = this.#sessions.get(owner + groupId)
    if (epoch === OPENING_EPOCH) return this.#open(groupId, owner, user, client, session)
    if (session === undefined) return SESSION_NOT_FOUND
    if (epoch === CLOSING_EPOCH) this.#close(session)
    else if (epoch === session.nextEpoch) session.nextEpoch = (epoch % EPOCH_MAX) + 1
    else return WRONG_SESSION_EPOCH
    return session
  }

  /** Adds and then removes partitions. If that exceeds a limit, closes the session and returns the error. */
  update(
    session: ShareSession,
    added: Iterable<ShareTarget>,
    forgottenKeys: Iterable<string>,
  ): ApiError | null {
    const { targets, memory } = session
    const previousCount = targets.size
    for (const target of added) if (!targets.has(target.key)) targets.set(target.key, target)
    for (const key of forgottenKeys) targets.delete(key)
    const addedBytes = (targets.size - previousCount) * TARGET_BYTES
    const fits = memory.fits(addedBytes)
    memory.add(addedBytes)
    if (fits && targets.size <= SESSION_PARTITIONS_MAX) return null
    this.#abandon(session)
    return fits ? LIMIT_ERRORS.partitions : LIMIT_ERRORS.memory
  }

  #open(
    groupId: string,
    owner: string,
    user: string | null,
    client: Client,
    replaced: ShareSession | undefined,
  ) {
    const { sessionsMax, counters } = this.#options
    const memory = this.#options.memory.of(user)
    const bytes = sessionBytes(groupId, owner)
    if (replaced !== undefined) this.#close(replaced)
    else if (!memory.fits(bytes)) return LIMIT_ERRORS.memory
    else if (this.#sessions.size >= sessionsMax && !this.#evictFor(user)) return LIMIT_ERRORS.sessions
    const session: ShareSession = {
      groupId,
      owner,
      user,
      memory,
      targets: new Map(),
      waiters: new FetchPurgatory(),
      nextEpoch: 1,
      isClosed: false,
      unwatchConnection: client.onClose(() => this.#abandon(session)),
    }
    this.#sessions.set(owner + groupId, session)
    getOrCreate(this.#sessionsByUser, user, () => new Set()).add(session)
    memory.add(bytes)
    counters.sessions++
    return session
  }

  /** Ends a session of the user that has the most, unless that user would then have fewer than `user`. */
  #evictFor(user: string | null): boolean {
    const largest = [...this.#sessionsByUser.values()].reduce((a, b) => (b.size > a.size ? b : a), new Set())
    if (largest.size <= (this.#sessionsByUser.get(user)?.size ?? 0) + 1) return false
    const [oldest] = largest
    this.#abandon(oldest!)
    return true
  }

  #abandon(session: ShareSession): void {
    this.#close(session)
    this.#onAbandoned(session)
  }

  #close(session: ShareSession): void {
    const { groupId, owner, user, memory, targets } = session
    session.isClosed = true
    session.unwatchConnection()
    session.waiters.wakeAll()
    this.#sessions.delete(owner + groupId)
    const ofUser = this.#sessionsByUser.get(user)!
    ofUser.delete(session)
    if (ofUser.size === 0) this.#sessionsByUser.delete(user)
    memory.add(-sessionBytes(groupId, owner) - targets.size * TARGET_BYTES)
    this.#options.counters.sessions--
  }
}

function sessionBytes(groupId: string, owner: string): number {
  return SESSION_BYTES + 2 * (textBytes(groupId) + textBytes(owner))
}
