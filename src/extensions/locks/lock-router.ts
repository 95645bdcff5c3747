import type { Environment } from '../../base/environment.ts'
import { PageCollector, type PageRequest } from '../../base/page-collector.ts'
import type { LockTokenRange } from '../../broker/model/fencing-token.ts'
import type { Principal } from '../../security/model/access-control.ts'
import { partitionOfKey } from '../../state-machine/partition-of-key.ts'
import { isRejected, type Rejected } from '../../state-machine/pending-requests.ts'
import type { CommandOrigin, RoutePort } from '../../state-machine/service/define-service.ts'
import { ProblemError, recheckAccess } from '../api/http-problem.ts'
import type { HttpRequest } from '../api/http-route.ts'
import { lockManifest } from './manifest.ts'
import type { AcquireRequest, LockCommand, LockQuery, LockReply, LockState } from './state/lock-command.ts'
import { LockWithdrawalQueue } from './worker/withdrawal-queue.ts'

/**
 * The number of partitions, each with one state machine, across which locks are sharded. Must never change,
 * or existing locks would map to other partitions.
 */
export const LOCK_PARTITION_COUNT = lockManifest.partitionCount
/** One routing key for each partition of the lock service, for queries that span all partitions. */
const MACHINE_KEYS: readonly string[] = ['0', '1', '2', '3']

/** The delay before a lock request is retried while its state machine is unavailable. */
const RETRY_DELAY_MS = 100
const ID_BYTES = 12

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

  submit(
    command: LockCommand & { readonly name: string },
    request: CommandOrigin,
  ): Promise<LockReply | Rejected> {
    return this.#port.submit(command.name, command, request)
  }

  /** Acquires a lock without waiting. */
  async tryAcquire(options: Omit<AcquireRequest, 'id'>, principal: Principal): Promise<LockReply | Rejected> {
    const { environment } = this.#port
    if (environment === null) return { rejected: 'loading' }
    const lockRequest: AcquireRequest = { ...options, id: this.#newId(environment) }
    return this.#sendOrWithdraw(lockRequest, principal, environment, () =>
      this.#port.submit(
        lockRequest.name,
        { kind: 'acquire', request: lockRequest, waitMs: 0 },
        { principal },
      ),
    )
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
  ): Promise<LockReply | Rejected> {
    const { environment } = this.#port
    if (environment === null) return { rejected: 'loading' }
    const lockRequest: AcquireRequest = { ...options, id: this.#newId(environment) }
    if (request.idempotency !== undefined)
      return this.#acquireIdempotent(lockRequest, waitMs, environment, request)
    if (waitMs === 0)
      return this.#sendOrWithdraw(lockRequest, request.principal, environment, () =>
        this.#port.submit(lockRequest.name, { kind: 'acquire', request: lockRequest, waitMs }, request),
      )
    const { aborted } = request
    const withdraw = () =>
      this.#withdrawalsOf(lockRequest.name, environment).add(lockRequest, request.principal)
    aborted.addEventListener('abort', withdraw)
    try {
      return await this.#sendOrWithdraw(lockRequest, request.principal, environment, () =>
        this.#pollUntilAcquired(lockRequest, waitMs, environment, request),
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
    environment: Environment,
    send: () => Promise<LockReply | Rejected>,
  ): Promise<LockReply | Rejected> {
    const withdrawals = this.#withdrawalsOf(lockRequest.name, environment)
    withdrawals.sendAhead(lockRequest.name)
    const reply = await send()
    if (isRejected(reply)) withdrawals.add(lockRequest, principal)
    return reply
  }

  #withdrawalsOf(name: string, environment: Environment): LockWithdrawalQueue {
    const shard = partitionOfKey(name, LOCK_PARTITION_COUNT)
    this.#withdrawals[shard] ??= new LockWithdrawalQueue(
      (command, principal) => this.#port.submit(command.name, command, { principal }),
      environment,
    )
    return this.#withdrawals[shard]
  }

  /** Returns a lock request ID that is unique across all brokers. */
  #newId(environment: Environment): string {
    if (this.#idPrefix === '') this.#idPrefix = environment.randomBytes(ID_BYTES).toString('base64url')
    return `${this.#idPrefix}.${(this.#nextSequence++).toString(36)}`
  }

  /**
   * Resubmits a lock request until it is granted, fails or times out. Polling is needed because requests
   * between brokers time out, and a new leader has no wait queue.
   */
  async #pollUntilAcquired(
    lockRequest: AcquireRequest,
    waitMs: number,
    environment: Environment,
    request: HttpRequest,
  ): Promise<LockReply | Rejected> {
    const deadlineMs = environment.monotonicMs() + waitMs
    for (let attempt = 0; !request.aborted.aborted; attempt++) {
      const remainingMs = Math.max(0, deadlineMs - environment.monotonicMs())
      const reply = await this.#port.submit(
        lockRequest.name,
        { kind: 'acquire', request: { ...lockRequest, attempt }, waitMs: remainingMs },
        request,
      )
      this.#withdrawIfRevoked(lockRequest, environment, request)
      const isFinal = isRejected(reply) ? remainingMs === 0 : reply.kind !== 'waiting'
      if (isFinal) return reply
      if (isRejected(reply)) await sleep(environment, Math.min(RETRY_DELAY_MS, remainingMs))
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
    environment: Environment,
    request: HttpRequest,
  ): Promise<LockReply | Rejected> {
    const deadlineMs = environment.monotonicMs() + waitMs
    for (let remainingMs = waitMs; ; remainingMs = Math.max(0, deadlineMs - environment.monotonicMs())) {
      const reply = await this.#port.submit(
        lockRequest.name,
        { kind: 'acquire', request: lockRequest, waitMs: remainingMs },
        request,
      )
      if (isRejected(reply) || reply.kind !== 'waiting') return reply
      this.#withdrawIfRevoked(lockRequest, environment, request)
    }
  }

  #withdrawIfRevoked(lockRequest: AcquireRequest, environment: Environment, request: HttpRequest): void {
    const denial = recheckAccess(request, { operation: 'write', type: 'lock', name: lockRequest.name })
    if (denial === null) return
    this.#withdrawalsOf(lockRequest.name, environment).add(lockRequest, request.principal)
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
      MACHINE_KEYS.map((key) => this.#port.query(key, { kind: 'list', page }, request)),
    )
    const found = new Map<string, LockState>()
    const names = new PageCollector(page)
    for (const reply of replies) {
      if (isRejected(reply)) return reply
      for (const lock of (reply as Extract<LockReply, { kind: 'locks' }>).locks) {
        found.set(lock.name, lock)
        names.add(lock.name)
      }
    }
    return names.sortedNames().map((name) => found.get(name)!)
  }
}

function sleep(environment: Environment, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    environment.setTimer(delayMs, resolve)
  })
}
