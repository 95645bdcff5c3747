import { getOrCreate } from '../../../base/collections.ts'
import { MemoryPool } from '../../../base/memory-pool.ts'
import {
  NO_CHANGE,
  replyWith,
  type ServiceContext,
  type ServiceDecision,
  type ServiceMachine,
  type StatusCapability,
  timerOnly,
} from '../../../state-machine/service/service-machine.ts'
import type { ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import type { RequestReply, TimerChange } from '../../../state-machine/state-machine.ts'
import { LOCK_METRICS } from '../lock-metrics.ts'
import {
  type AcquireRequest,
  type ActiveGrant,
  holdersKey,
  isSameAcquisition,
  type LockCommand,
  type LockGrant,
  type LockQuery,
  type LockReply,
  type LockState,
  lockRequestBytes,
} from './lock-command.ts'
import { type LockEvent, LockGrantStore } from './lock-holder-store.ts'
import { type LockWaiter, LockWaitQueues } from './wait-queues.ts'

/** The maximum number of requests that can wait for one lock. The queue is searched linearly. */
export const LOCK_WAITERS_MAX = 1_000
const LISTED_WAITERS_MAX = 100
/**
 * The longest that an acquire or watch request waits for a reply. Bounded because requests forwarded between
 * brokers time out.
 */
export const LOCK_POLL_TIMEOUT_MS = 10_000
/**
 * How long a lock request keeps its queue position while the state machine waits for it to be resubmitted.
 */
const RESUBMIT_GRACE_MS = 5_000
/**
 * The ID of a grant that was returned to several HTTP requests. No withdrawal matches it, because the client
 * may have received any of the responses.
 */
const SHARED_GRANT_ID = 'shared'

type Decision = ServiceDecision<LockCommand, LockEvent, LockReply>

/**
 * The events, replies and timers collected so far for a command on one lock. `holders` lists the lock's
 * holders after those events, if they change.
 */
interface DraftDecision {
  readonly name: string
  readonly holders?: readonly LockGrant[]
  readonly events?: readonly LockEvent[]
  readonly replies?: readonly RequestReply<LockReply>[]
  readonly timers?: readonly TimerChange<LockCommand>[]
  /** The ID of the acquire request that is being processed, if any. */
  readonly arrivedId?: string
}

/**
 * The state machine for one partition of the distributed lock service. A grant is committed to the log before
 * any client sees it. Only the leader tracks lease deadlines, on its monotonic clock. A new leader restarts
 * every lease, so none expires early. Wait queues are in memory only.
 */
export class LockMachine implements ServiceMachine<LockCommand, LockEvent, LockReply, LockQuery> {
  readonly status: StatusCapability = this
  readonly #grants: LockGrantStore
  readonly #waitQueues: LockWaitQueues
  readonly #memory: MemoryPool
  /** The monotonic time at which each grant is removed unless renewed, by fencing token. */
  readonly #deadlinesMs = new Map<number, number>()
  /** The request IDs of pending watch requests, by lock name. */
  readonly #watchers = new Map<string, Set<number>>()
  readonly #counts = { grants: 0, expired: 0 }

  constructor(tokenMin = 0, memory = new MemoryPool()) {
    this.#memory = memory
    this.#grants = new LockGrantStore(memory)
    this.#waitQueues = new LockWaitQueues(memory)
    this.#grants.apply({ kind: 'last-token', token: tokenMin })
  }

  decide(command: LockCommand, requestId: number, context: ServiceContext): Decision {
    switch (command.kind) {
      case 'acquire': {
        const { principal: user } = context
        // V8 takes four times as long to add a field after a spread as before it.
        const request = user === null ? command.request : { user, ...command.request }
        return this.#acquire(request, command.waitMs, requestId, context)
      }
      case 'renew':
      case 'release': {
        const grant = this.#grants.get(command.name, command.token)
        if (grant === undefined) return this.#replyAfterCommit(requestId, { kind: 'lost' })
        if (command.kind === 'renew') return this.#renew(grant, requestId, context)
        return this.#release(grant, requestId, context)
      }
      case 'withdraw':
        return this.#withdraw(command, requestId, context)
      case 'expire':
        return this.#expire(command.name, command.token, context)
      case 'wait-timeout':
        return this.#onWaitTimeout(command.name, command.id, context)
      case 'watch':
        return this.#watch(command.name, command.lastHoldersKey, requestId, context)
      case 'watch-timeout': {
        const { name, replyTo } = command
        const watchers = this.#watchers.get(name)!
        watchers.delete(replyTo)
        if (watchers.size === 0) this.#watchers.delete(name)
        return replyWith(replyTo, { kind: 'lock', lock: this.#state(name, context) })
      }
    }
  }

  /** Restarts every lock lease with its full duration when this broker becomes the leader. */
  resume(context: ServiceContext): Decision {
    return { events: [], timers: Array.from(this.#grants.all(), (grant) => this.#startLease(grant, context)) }
  }

  query(query: LockQuery, context: ServiceContext): LockReply {
    const state = (name: string) => this.#state(name, context)
    if (query.kind === 'get') {
      const first = this.#waitQueues.waitersOf(query.name).slice(0, LISTED_WAITERS_MAX)
      const waiters = first.map(({ request: { owner, data } }) => ({ owner, data }))
      return { kind: 'lock', lock: { ...state(query.name), ...(waiters.length > 0 && { waiters }) } }
    }
    if (query.kind === 'tokens') {
      const holders = this.#grants.holdersOf(query.name)
      const newest = holders.at(-1)?.token ?? this.#grants.lastToken
      return { kind: 'tokens', tokens: { oldest: holders[0]?.token ?? newest + 1, newest } }
    }
    return { kind: 'locks', locks: this.#grants.names(query.page).map(state) }
  }

  apply(event: LockEvent): void {
    this.#grants.apply(event)
    if (event.kind === 'removed') this.#deadlinesMs.delete(event.token)
  }

  checkpoint(): Iterator<LockEvent, void> {
    return this.#grants.checkpoint()
  }

  *samples(metric: string): Generator<ServiceSample, void, undefined> {
    const counts = { ...this.#counts, held: this.#grants.count, waiting: this.#waitQueues.count }
    yield { labels: {}, value: counts[LOCK_METRICS.find(({ name }) => name === metric)!.field] }
  }

  #acquire(request: AcquireRequest, waitMs: number, requestId: number, context: ServiceContext): Decision {
    const { name, id } = request
    const holders = this.#grants.holdersOf(name)
    const existing = holders.find((grant) => isSameAcquisition(grant, request))
    if (existing !== undefined) {
      const grant = existing.id === id ? existing : { ...existing, id: SHARED_GRANT_ID }
      return this.#renew(withLatestAttempt(grant, request), requestId, context)
    }
    const waiter = this.#waitQueues.waitersOf(name).find((other) => isSameAcquisition(other.request, request))
    if (waiter === undefined) {
      const isFree =
        this.#waitQueues.waitersOf(name).length === 0 &&
        holders.length < Math.min(request.limit, holderLimit(holders))
      if (!isFree && waitMs === 0)
        return this.#replyAfterCommit(requestId, { kind: 'busy', lock: this.#state(name, context) })
      const detail = this.#waitQueues.hasSlotFor(request, LOCK_WAITERS_MAX)
        ? this.#memory.of(request.user).rejection(lockRequestBytes(request))
        : `your share of the maximum of ${LOCK_WAITERS_MAX} requests is already waiting for it`
      if (detail !== null) return replyWith(requestId, { kind: 'too-many', detail })
    }
    this.#waitQueues.put({
      request: waiter?.request.id === id ? withLatestAttempt(request, waiter.request) : request,
      requestId,
      deadlineMs: context.monotonicMs + waitMs,
      mustConfirm: context.storesReply(requestId),
    })
    const supersededIds = waiter === undefined || waiter.requestId === null ? [] : [waiter.requestId]
    const replies = supersededIds.map((replyTo) => this.#endPoll(request, replyTo, context))
    const decision = this.#grantToWaiters({ name, replies, arrivedId: id }, context)
    if (this.#waitQueues.find(name, id) === undefined) return decision
    return { ...decision, timers: [waitTimer(request, Math.min(waitMs, LOCK_POLL_TIMEOUT_MS))] }
  }

  /**
   * Returns an event that changes no state. The accompanying reply is sent only after the event commits, so a
   * deposed leader cannot send a stale reply.
   */
  #noOpEvent(): LockEvent {
    return { kind: 'last-token', token: this.#grants.lastToken }
  }

  #replyAfterCommit(requestId: number, reply: LockReply): Decision {
    return { events: [this.#noOpEvent()], replies: [{ requestId, reply }] }
  }

  /**
   * Restarts a lock lease. The grant is logged again, so that a later leader cannot start timing the lease
   * before this renewal.
   */
  #renew(grant: LockGrant, requestId: number, context: ServiceContext): Decision {
    const timers = [this.#startLease(grant, context)]
    return { timers, ...replyWith(requestId, this.#heldReply(grant, context), [{ kind: 'granted', grant }]) }
  }

  #heldReply(grant: LockGrant, context: ServiceContext): LockReply {
    return { kind: 'held', grant: this.#withRemainingTime(grant, context) }
  }

  #release(grant: LockGrant, requestId: number, context: ServiceContext): Decision {
    const replies = [{ requestId, reply: { kind: 'released' } as const }]
    return this.#grantToWaiters(this.#draftRemoval(grant, replies), context)
  }

  #draftRemoval(grant: LockGrant, replies: readonly RequestReply<LockReply>[] = []): DraftDecision {
    return {
      name: grant.name,
      replies,
      holders: this.#grants.holdersOf(grant.name).filter(({ token }) => token !== grant.token),
      events: [{ kind: 'removed', token: grant.token }],
      timers: [{ key: expiryKey(grant), delayMs: null }],
    }
  }

  #withdraw(
    command: Extract<LockCommand, { kind: 'withdraw' }>,
    requestId: number,
    context: ServiceContext,
  ): Decision {
    const { name, id, attempt = Number.POSITIVE_INFINITY } = command
    const isTarget = (request: AcquireRequest): boolean =>
      request.id === id && (request.attempt ?? 0) <= attempt
    const grant = this.#grants.holdersOf(name).find(isTarget)
    if (grant !== undefined) return this.#release(grant, requestId, context)
    const waiter = this.#waitQueues.find(name, id)
    if (waiter === undefined || !isTarget(waiter.request))
      return this.#replyAfterCommit(requestId, { kind: 'released' })
    return this.#removeWaiter(waiter, { kind: 'released' }, context, [
      { requestId, reply: { kind: 'released' } },
    ])
  }

  #expire(name: string, token: number, context: ServiceContext): Decision {
    const grant = this.#grants.get(name, token)
    if (grant === undefined || context.monotonicMs < this.#deadlinesMs.get(token)!) return NO_CHANGE
    this.#counts.expired++
    return this.#grantToWaiters(this.#draftRemoval(grant), context)
  }

  #onWaitTimeout(name: string, id: string, context: ServiceContext): Decision {
    const waiter = this.#waitQueues.find(name, id)
    if (waiter === undefined) return NO_CHANGE
    const { request, requestId, deadlineMs } = waiter
    if (requestId === null || deadlineMs <= context.monotonicMs) {
      const lock = this.#state(name, context)
      const { events, ...decision } = this.#removeWaiter(waiter, { kind: 'busy', lock }, context)
      return { ...decision, events: [...events, this.#noOpEvent()] }
    }
    this.#waitQueues.put({ ...waiter, requestId: null })
    // A broker always resubmits a request, but a client does not after its deadline.
    const remainingMs =
      request.clientRequestId === undefined ? RESUBMIT_GRACE_MS : deadlineMs - context.monotonicMs
    return {
      events: [],
      replies: [this.#endPoll(request, requestId, context)],
      timers: [waitTimer(request, Math.min(RESUBMIT_GRACE_MS, remainingMs))],
    }
  }

  /** Replies to a request that stays queued. With a `request_id` the client resubmits it, otherwise its broker. */
  #endPoll(request: AcquireRequest, requestId: number, context: ServiceContext): RequestReply<LockReply> {
    if (request.clientRequestId === undefined) return resubmitReply(requestId)
    return { requestId, reply: { kind: 'busy', lock: this.#state(request.name, context) } }
  }

  /** Removes a request from a lock's wait queue, and grants the lock to any requests that it was blocking. */
  #removeWaiter(
    waiter: LockWaiter,
    reply: LockReply,
    context: ServiceContext,
    replies: readonly RequestReply<LockReply>[] = [],
  ): Decision {
    const { requestId } = waiter
    const { name } = waiter.request
    this.#waitQueues.remove(waiter)
    const allReplies = requestId === null ? replies : [...replies, { requestId, reply }]
    const timers = [{ key: waitKey(waiter.request), delayMs: null }]
    return this.#grantToWaiters({ name, replies: allReplies, timers }, context)
  }

  #watch(name: string, lastHoldersKey: string, requestId: number, context: ServiceContext): Decision {
    const holders = this.#grants.holdersOf(name)
    if (holdersKey(holders) !== lastHoldersKey)
      return replyWith(requestId, { kind: 'lock', lock: this.#state(name, context) })
    getOrCreate(this.#watchers, name, () => new Set()).add(requestId)
    const command: LockCommand = { kind: 'watch-timeout', name, replyTo: requestId }
    return timerOnly({ key: `watch ${requestId}`, delayMs: LOCK_POLL_TIMEOUT_MS, command })
  }

  /**
   * Grants the lock to waiting requests in FIFO order up to the holder limit, and notifies watchers of any
   * change.
   */
  #grantToWaiters(draft: DraftDecision, context: ServiceContext): Decision {
    const { name, events = [], replies = [], timers = [], arrivedId } = draft
    const newHolders = [...(draft.holders ?? this.#grants.holdersOf(name))]
    const decision = { events: [...events], replies: [...replies], timers: [...timers] }
    let limit = holderLimit(newHolders)
    while (this.#waitQueues.waitersOf(name).length > 0) {
      const first = this.#waitQueues.waitersOf(name)[0]!
      const { request, requestId } = first
      limit = Math.min(limit, request.limit)
      if (newHolders.length >= limit) break
      // A client that is between two polls may never return.
      if (requestId === null && request.clientRequestId !== undefined) break
      if (first.mustConfirm && request.id !== arrivedId) {
        if (requestId === null) break
        this.#waitQueues.put({ ...first, requestId: null })
        decision.replies.push(resubmitReply(requestId))
        decision.timers.push(waitTimer(request, RESUBMIT_GRACE_MS))
        break
      }
      this.#waitQueues.remove(first)
      const token = Math.max(this.#grants.lastToken, newHolders.at(-1)?.token ?? 0) + 1
      const grant: LockGrant = { token, ...request }
      newHolders.push(grant)
      this.#counts.grants++
      decision.events.push({ kind: 'granted', grant })
      decision.timers.push(this.#startLease(grant, context), { key: waitKey(request), delayMs: null })
      if (requestId !== null) decision.replies.push({ requestId, reply: this.#heldReply(grant, context) })
    }
    if (decision.events.length === 0) return decision
    const watchers = this.#watchers.get(name)
    if (watchers === undefined) return decision
    this.#watchers.delete(name)
    const reply: LockReply = { kind: 'lock', lock: this.#state(name, context, newHolders) }
    for (const requestId of watchers) {
      decision.replies.push({ requestId, reply })
      decision.timers.push({ key: `watch ${requestId}`, delayMs: null })
    }
    return decision
  }

  /** Starts or restarts a lock lease with its full duration, and returns its expiry timer. */
  #startLease(grant: LockGrant, context: ServiceContext): TimerChange<LockCommand> {
    const { name, token, ttlMs, delayMs } = grant
    this.#deadlinesMs.set(token, context.monotonicMs + ttlMs + delayMs)
    return { key: expiryKey(grant), delayMs: ttlMs + delayMs, command: { kind: 'expire', name, token } }
  }

  #withRemainingTime(grant: LockGrant, context: ServiceContext): ActiveGrant {
    const remainingMs = this.#deadlinesMs.get(grant.token)! - grant.delayMs - context.monotonicMs
    return { expiresInMs: Math.max(0, Math.floor(remainingMs)), ...grant }
  }

  #state(name: string, context: ServiceContext, holders = this.#grants.holdersOf(name)): LockState {
    return {
      name,
      holders: holders.map((grant) => this.#withRemainingTime(grant, context)),
      waiting: this.#waitQueues.waitersOf(name).length,
    }
  }
}

function resubmitReply(requestId: number): RequestReply<LockReply> {
  return { requestId, reply: { kind: 'waiting' }, isInterim: true }
}

/**
 * Returns the lock request or grant with the higher of the two attempt numbers, because attempts can arrive
 * out of order.
 */
function withLatestAttempt<T extends AcquireRequest>(request: T, { attempt = 0 }: AcquireRequest): T {
  return attempt > (request.attempt ?? 0) ? { ...request, attempt } : request
}

/**
 * Returns the strictest limit on concurrent holders among a lock's current holders, or Infinity if there are
 * none.
 */
function holderLimit(holders: readonly LockGrant[]): number {
  return holders.reduce((lowest, { limit }) => Math.min(lowest, limit), Number.POSITIVE_INFINITY)
}

function expiryKey({ token }: LockGrant): string {
  return `expire ${token}`
}

function waitKey({ id }: AcquireRequest): string {
  return `wait ${id}`
}

/** Returns the timeout timer for a request in a lock's wait queue. */
function waitTimer(request: AcquireRequest, delayMs: number): TimerChange<LockCommand> {
  const { name, id } = request
  return { key: waitKey(request), delayMs, command: { kind: 'wait-timeout', name, id } }
}
