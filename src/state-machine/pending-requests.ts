import { assert } from '../base/assert.ts'
import { addTo } from '../base/collections.ts'
import type { Environment, Timer } from '../base/environment.ts'
import { type PoolLimits, SlotPool } from '../base/memory-pool.ts'
import type { MachineLog } from './machine-log.ts'
import type { Rejection } from './state-machine.ts'

/**
 * The result of a state machine request that got no reply. Either the command did not run, or its reply was
 * lost and the command may have taken effect.
 */
export interface Rejected {
  readonly rejected: Rejection
}

export function isRejected(result: unknown): result is Rejected {
  return typeof result === 'object' && result !== null && 'rejected' in result
}

/** Counts the state machine requests that were rejected as 'overloaded', by cause. */
export interface OverloadCounts {
  /** Requests rejected because the limit on all pending requests was reached. */
  queue: number
  /** Requests rejected because one client or user had used its share of the pending requests. */
  share: number
}

interface PendingRequestsOptions {
  readonly environment: Environment
  readonly log: Pick<MachineLog, 'endOffset' | 'highWatermark' | 'confirmLeadership'>
  readonly commitTimeoutMs: number
  readonly pendingMax: number
  readonly userPercent?: PoolLimits['userPercent'] | undefined
  readonly overloads: OverloadCounts
}

type Respond<Reply> = (result: Reply | Rejected) => void

/** A request that was accepted and whose caller has not received a result yet. */
interface PendingRequest<Reply> {
  readonly respond: Respond<Reply>
  readonly client: object | null
  readonly chargedUser: string | undefined
  /**
   * The log end offset when the request was accepted. A commit beyond this offset proves that no other broker
   * was the leader at that time.
   */
  readonly acceptedAtOffset: number
  /**
   * Resolves to whether this broker was still the leader when the reply was produced. Null if no check is
   * needed.
   */
  leadershipCheck: Promise<boolean> | null
  /** Called just before the caller receives the result. */
  onComplete: (() => void) | null
  reply: Reply | null
  /** The offset that the high watermark must reach before the reply is sent. */
  endOffset: number
  /** The monotonic time at which the state machine produced the reply. */
  repliedAtMs: number
}

/** The fraction of the pending request limit that one client may use. */
const CLIENT_SHARE_MAX = 1 / 8
/** The fraction of the limit that is charged to no user, so that ordinary load needs no accounting. */
const UNCHARGED_SHARE = 1 / 100
/** Completed requests are trimmed from the front of the commit queue once this many have accumulated. */
const TRIM_COUNT_MIN = 1_024

/**
 * Tracks the in-flight requests of a state machine, like Kafka's purgatory. A request waits first for its
 * reply, and then until the state that the reply reflects is committed. If the commit takes longer than
 * `commitTimeoutMs`, the request is rejected as 'unavailable'.
 *
 * A leader may have been deposed without knowing it. A request that wrote nothing, such as a read or a no-op
 * update, therefore also waits until a quorum confirms the leadership (Raft's ReadIndex, Ongaro 2014, section
 * 6.4). That wait needs no timeout, because a leader without a quorum steps down within an election timeout.
 */
export class PendingRequests<Reply> {
  readonly #options: PendingRequestsOptions
  #nextRequestId = 0
  readonly #awaitingReply = new Map<number, PendingRequest<Reply>>()
  /**
   * Requests whose replies wait for a commit, ordered by end offset. Entries before `#commitHead` have been
   * released.
   */
  #awaitingCommit: PendingRequest<Reply>[] = []
  #commitHead = 0
  /** Requests whose replies are committed and wait for a quorum to confirm the leadership. */
  readonly #awaitingLeadership = new Set<PendingRequest<Reply>>()
  readonly #countByClient = new Map<object, number>()
  #userSlots: SlotPool | null = null
  /** Fires when the oldest uncommitted reply times out. */
  #commitTimer: Timer | null = null

  constructor(options: PendingRequestsOptions) {
    this.#options = options
  }

  /** The number of requests that wait for a reply, a commit or a leadership confirmation. */
  get count(): number {
    const uncommittedCount = this.#awaitingCommit.length - this.#commitHead
    return this.#awaitingReply.size + this.#awaitingLeadership.size + uncommittedCount
  }

  /**
   * Registers a request and returns its ID, or null if the limit on pending requests, or the client's or user's
   * share of it, is reached.
   */
  register(respond: Respond<Reply>, client: object | null, user?: string): number | null {
    const { pendingMax, overloads } = this.#options
    if (this.count >= pendingMax) {
      overloads.queue++
      return null
    }
    const chargedUser = this.count < pendingMax * UNCHARGED_SHARE ? undefined : user
    if (!this.#hasShareFor(client, chargedUser)) {
      overloads.share++
      return null
    }
    this.#charge(client, chargedUser, 1)
    const requestId = this.#nextRequestId++
    this.#awaitingReply.set(requestId, {
      respond,
      client,
      chargedUser,
      acceptedAtOffset: this.#options.log.endOffset,
      leadershipCheck: null,
      onComplete: null,
      reply: null,
      endOffset: 0,
      repliedAtMs: 0,
    })
    return requestId
  }

  #hasShareFor(client: object | null, user: string | undefined): boolean {
    const { pendingMax, userPercent } = this.#options
    if (client !== null && (this.#countByClient.get(client) ?? 0) >= pendingMax * CLIENT_SHARE_MAX)
      return false
    if (user === undefined) return true
    this.#userSlots ??= new SlotPool(pendingMax * (1 - UNCHARGED_SHARE), userPercent)
    return this.#userSlots.hasSlotFor(user)
  }

  #charge(client: object | null, user: string | undefined, count: 1 | -1): void {
    if (client !== null) addTo(this.#countByClient, client, count)
    if (user !== undefined) this.#userSlots!.of(user).add(count)
  }

  /** Returns true if the state machine has not replied to the request yet. */
  isAwaitingReply(requestId: number): boolean {
    return this.#awaitingReply.has(requestId)
  }

  /** Sets a callback that runs when the request completes. The request must still be awaiting its reply. */
  onComplete(requestId: number, onComplete: () => void): void {
    this.#awaitingReply.get(requestId)!.onComplete = onComplete
  }

  /**
   * Records the state machine's reply. The caller receives the reply when the high watermark reaches
   * `endOffset`, or immediately if `endOffset` is null.
   */
  reply(requestId: number, reply: Reply, endOffset: number | null): void {
    const request = this.#awaitingReply.get(requestId)
    assert(request !== undefined, 'a pending request must get only one response')
    this.#awaitingReply.delete(requestId)
    request.reply = reply
    if (endOffset !== null && endOffset <= request.acceptedAtOffset)
      request.leadershipCheck = this.#options.log.confirmLeadership()
    if (
      endOffset === null ||
      (this.#commitHead === this.#awaitingCommit.length && endOffset <= this.#options.log.highWatermark)
    ) {
      this.#sendReply(request)
      return
    }
    request.endOffset = endOffset
    request.repliedAtMs = this.#options.environment.monotonicMs()
    this.#awaitingCommit.push(request)
    this.#scheduleCommitTimeout()
  }

  /** Releases the replies that the high watermark now covers. */
  onCommitted(highWatermark: number): void {
    this.#releaseWhile((request) => request.endOffset <= highWatermark, null)
  }

  /** Rejects all pending requests, starting with those that already have a reply. */
  rejectAll(rejection: Rejection): void {
    this.#commitTimer?.cancel()
    const requests = [
      ...this.#awaitingLeadership,
      ...this.#awaitingCommit.slice(this.#commitHead),
      ...this.#awaitingReply.values(),
    ]
    this.#awaitingCommit = []
    this.#commitHead = 0
    this.#awaitingReply.clear()
    this.#awaitingLeadership.clear()
    for (const request of requests) this.#complete(request, { rejected: rejection })
  }

  #sendReply(request: PendingRequest<Reply>): void {
    const { leadershipCheck, reply } = request
    if (leadershipCheck === null) {
      this.#complete(request, reply!)
      return
    }
    this.#awaitingLeadership.add(request)
    void leadershipCheck.then((isLeader) => {
      if (this.#awaitingLeadership.delete(request))
        this.#complete(request, isLeader ? reply! : { rejected: 'not-leader' })
    })
  }

  #complete(request: PendingRequest<Reply>, result: Reply | Rejected): void {
    this.#charge(request.client, request.chargedUser, -1)
    request.onComplete?.()
    request.respond(result)
  }

  #scheduleCommitTimeout(): void {
    const oldest = this.#awaitingCommit[this.#commitHead]
    if (this.#commitTimer !== null || oldest === undefined) return
    const { environment, commitTimeoutMs } = this.#options
    const delayMs = oldest.repliedAtMs + commitTimeoutMs - environment.monotonicMs()
    this.#commitTimer = environment.setTimer(delayMs, () => {
      this.#commitTimer = null
      const nowMs = environment.monotonicMs()
      // Use the same sum as for the delay. A rounding difference would make the timer fire in a busy loop.
      this.#releaseWhile((request) => request.repliedAtMs + commitTimeoutMs <= nowMs, 'unavailable')
      this.#scheduleCommitTimeout()
    })
  }

  /**
   * Dequeues requests that await a commit, oldest first, while `predicate` is true. Sends their replies, or
   * rejects them if `rejection` is set.
   */
  #releaseWhile(predicate: (request: PendingRequest<Reply>) => boolean, rejection: Rejection | null): void {
    while (
      this.#commitHead < this.#awaitingCommit.length &&
      predicate(this.#awaitingCommit[this.#commitHead]!)
    ) {
      const request = this.#awaitingCommit[this.#commitHead++]!
      if (rejection === null) this.#sendReply(request)
      else this.#complete(request, { rejected: rejection })
    }
    if (this.#commitHead === 0) return
    if (this.#commitHead === this.#awaitingCommit.length || this.#commitHead >= TRIM_COUNT_MIN) {
      this.#awaitingCommit = this.#awaitingCommit.slice(this.#commitHead)
      this.#commitHead = 0
    }
  }
}
