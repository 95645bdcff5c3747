import type { Environment } from '../../base/environment.ts'
import { compareStrings, type PageRequest } from '../../base/page-collector.ts'
import { sleep } from '../../base/timing.ts'
import { ProblemError, recheckAccess } from '../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import type { LockTokenRange } from '../../model/broker/fencing-token.ts'
import type { Principal } from '../../model/security/access-control.ts'
import { isRejected, type Rejected } from '../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../state-machine/service/define-service.ts'
import type { CommandOrigin } from '../../state-machine/service/service-port.ts'
import type { AcquireRequest, LockCommand, LockQuery, LockReply, LockState } from './state/lock-command.ts'
import { LockWithdrawalQueue } from './worker/abandoned-request-queue.ts'

/** The delay before a lock request is retried while its state machine is unavailable. */
const RETRY_DELAY_MS = 100
const ID_BYTES = 12

type LockResult = LockReply | Rejected

/**
 * The entry point for lock operations from HTTP and Redis clients. Routes each operation to the state machine
 * that owns the lock.
 */
export class LockRouter {
  readonly #port: RoutePort<LockCommand, LockReply, LockQuery>
  /** The random prefix of the request IDs that this instance generates. Empty until the first request. */
  #idPrefix = ''
  #nextSequence = 0
  /** The queues of lock requests to cancel, indexed by partition. */
  readonly #withdrawals: LockWithdrawalQueue[] = []

  constructor(port: RoutePort<LockCommand, LockReply, LockQuery>) {
    this.#port = port
  }

  submit(command: LockCommand & { readonly name: string }, request: CommandOrigin): Promise<LockResult> {
    return this.#port.submit(command.name, command, request)
  }

  /** Acquires a lock without waiting. */
  tryAcquire(options: Omit<AcquireRequest, 'id'>, principal: Principal): Promise<LockResult> {
    if (this.#port.environment === null) return Promise.resolve({ rejected: 'loading' })
    const lockRequest = this.#withNewId(options)
    return this.#sendOrWithdraw(lockRequest, principal, () => this.#send(lockRequest, 0, { principal }))
  }

  /**
   * Acquires a lock for an HTTP request, waiting up to `waitMs`. If the client disconnects while waiting, the
   * request is withdrawn, unless it has an Idempotency-Key.
   * @throws ProblemError with status 403 if the client lost its permission or login while it waited
   */
  async acquire(
    options: Omit<AcquireRequest, 'id'>,
    waitMs: number,
    request: HttpRequest,
  ): Promise<LockResult> {
    if (this.#port.environment === null) return { rejected: 'loading' }
    const lockRequest = this.#withNewId(options)
    if (request.idempotency !== undefined) return this.#acquireIdempotent(lockRequest, waitMs, request)
    if (waitMs === 0)
      return this.#sendOrWithdraw(lockRequest, request.principal, () => this.#send(lockRequest, 0, request))
    const { aborted } = request
    const withdraw = () => this.#withdrawalsOf(lockRequest.name).add(lockRequest, request.principal)
    aborted.addEventListener('abort', withdraw)
    try {
      return await this.#sendOrWithdraw(lockRequest, request.principal, () =>
        this.#pollUntilAcquired(lockRequest, waitMs, request),
      )
    } finally {
      aborted.removeEventListener('abort', withdraw)
    }
  }

  /**
   * Sends a request for a lock, and withdraws it if its outcome is unknown. Every request without an
   * Idempotency-Key needs this.
   */
  async #sendOrWithdraw(
    lockRequest: AcquireRequest,
    principal: Principal,
    send: () => Promise<LockResult>,
  ): Promise<LockResult> {
    const withdrawals = this.#withdrawalsOf(lockRequest.name)
    withdrawals.sendAhead(lockRequest.name)
    const reply = await send()
    if (isRejected(reply)) withdrawals.add(lockRequest, principal)
    return reply
  }

  /**
   * The broker's clock and random source. Must not be read before the broker has started, while
   * `port.environment` is null.
   */
  get #environment(): Environment {
    return this.#port.environment!
  }

  #send(request: AcquireRequest, waitMs: number, origin: CommandOrigin): Promise<LockResult> {
    return this.#port.submit(request.name, { kind: 'acquire', request, waitMs }, origin)
  }

  /** Gives a lock request an ID that is unique across all brokers. */
  #withNewId(options: Omit<AcquireRequest, 'id'>): AcquireRequest {
    this.#idPrefix ||= this.#environment.randomBytes(ID_BYTES).toString('base64url')
    return { id: `${this.#idPrefix}.${(this.#nextSequence++).toString(36)}`, ...options }
  }

  #withdrawalsOf(name: string): LockWithdrawalQueue {
    const shard = this.#port.partitionOf(name)
    this.#withdrawals[shard] ??= new LockWithdrawalQueue(
      (command, principal) => this.#port.submit(command.name, command, { principal }),
      this.#environment,
    )
    return this.#withdrawals[shard]
  }

  /**
   * Resubmits a lock request until it is granted, fails or times out. Polling is needed because requests
   * between brokers time out, and a new leader has no wait queue.
   */
  async #pollUntilAcquired(
    lockRequest: AcquireRequest,
    waitMs: number,
    request: HttpRequest,
  ): Promise<LockResult> {
    const deadlineMs = this.#environment.monotonicMs() + waitMs
    for (let attempt = 0; !request.aborted.aborted; attempt++) {
      const remainingMs = Math.max(0, deadlineMs - this.#environment.monotonicMs())
      const reply = await this.#send({ ...lockRequest, attempt }, remainingMs, request)
      this.#withdrawIfRevoked(lockRequest, request)
      const isFinal = isRejected(reply)
        ? remainingMs === 0 || this.#port.isIsolated
        : reply.kind !== 'waiting'
      if (isFinal) return reply
      if (isRejected(reply)) await sleep(this.#environment, Math.min(RETRY_DELAY_MS, remainingMs))
    }
    return { rejected: 'unavailable' }
  }

  /**
   * Acquires a lock for a request with an Idempotency-Key. A retry gets the stored response, so a grant is
   * never withdrawn. See `LockWaiter.mustConfirm`.
   */
  async #acquireIdempotent(
    lockRequest: AcquireRequest,
    waitMs: number,
    request: HttpRequest,
  ): Promise<LockResult> {
    const deadlineMs = this.#environment.monotonicMs() + waitMs
    let remainingMs = waitMs
    for (;;) {
      const reply = await this.#send(lockRequest, remainingMs, request)
      if (isRejected(reply) || reply.kind !== 'waiting') return reply
      this.#withdrawIfRevoked(lockRequest, request)
      remainingMs = Math.max(0, deadlineMs - this.#environment.monotonicMs())
    }
  }

  #withdrawIfRevoked(lockRequest: AcquireRequest, request: HttpRequest): void {
    const denial = recheckAccess(request, { operation: 'write', type: 'lock', name: lockRequest.name })
    if (denial === null) return
    this.#withdrawalsOf(lockRequest.name).add(lockRequest, request.principal)
    throw new ProblemError(denial)
  }

  async get(name: string): Promise<LockState | Rejected> {
    if (await this.#port.isUnused()) return { name, holders: [], waiting: 0 }
    const reply = await this.#port.query(name, { kind: 'get', name })
    return isRejected(reply) ? reply : (reply as Extract<LockReply, { kind: 'lock' }>).lock
  }

  /**
   * Returns a lock's state once its holders differ from `lastHoldersKey`, or after a timeout of several
   * seconds.
   */
  async waitForChange(name: string, lastHoldersKey: string): Promise<LockState | Rejected> {
    const reply = await this.#port.submit(name, { kind: 'watch', name, lastHoldersKey }, null)
    return isRejected(reply) ? reply : (reply as Extract<LockReply, { kind: 'lock' }>).lock
  }

  /** Returns the range of a lock's valid fencing tokens, or null if the lock service is unavailable. */
  async tokens(name: string): Promise<LockTokenRange | null> {
    // If the service has never been used, a no-op command starts the state machine so that it can be queried.
    if (await this.#port.isUnused()) await this.#port.submit(name, { kind: 'withdraw', name, id: '' }, null)
    const reply = await this.#port.query(name, { kind: 'tokens', name })
    return isRejected(reply) ? null : (reply as Extract<LockReply, { kind: 'tokens' }>).tokens
  }

  /** Lists a page of the currently held locks across all partitions. */
  async list(page: PageRequest, request: HttpRequest): Promise<readonly LockState[] | Rejected> {
    if (await this.#port.isUnused()) return []
    const replies = await Promise.all(
      this.#port.allPartitions.map((partition) =>
        this.#port.query(partition, { kind: 'list', page }, request),
      ),
    )
    const rejection = replies.find(isRejected)
    if (rejection !== undefined) return rejection
    const locks = replies.flatMap((reply) => (reply as Extract<LockReply, { kind: 'locks' }>).locks)
    return locks.sort((a, b) => compareStrings(a.name, b.name)).slice(0, page.limit)
  }
}
