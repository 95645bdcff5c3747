import { chunksOf } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { sleep } from '../../../base/timing.ts'
import type { Principal } from '../../../model/security/access-control.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { AcquireRequest, LockCommand, LockReply } from '../state/lock-command.ts'

const RETRY_DELAY_MS = 100
const BATCH_SIZE_MAX = 100
/** An upper bound on the duration of a failover, after which the new leader restarts every lock lease. */
const FAILOVER_MS_MAX = 30_000
/**
 * The maximum number of queued withdrawals of lock requests. Further ones are dropped: the oldest requests
 * were in flight when the outage began, and later ones were never applied.
 */
const PENDING_MAX = 10_000

type Submit = (
  command: Extract<LockCommand, { kind: 'withdraw' }>,
  principal: Principal,
) => Promise<LockReply | Rejected>

interface Withdrawal {
  readonly name: string
  readonly id: string
  /**
   * The sender of the lock request. With the same principal, a forwarded withdrawal cannot overtake the
   * request.
   */
  readonly principal: Principal
  /**
   * The monotonic time at which retries stop, because any lock granted to the request has expired by then.
   */
  readonly deadlineMs: number
}

/**
 * Cancels the lock requests of one partition whose clients received no fencing token. Such a request may
 * still be granted, for example when a full disk later accepts the queued write, and no client could release
 * that lock. Only the oldest withdrawal is retried during an outage, so retries do not grow with the number
 * of failed requests.
 */
export class LockWithdrawalQueue {
  readonly #submit: Submit
  readonly #environment: Environment
  /** The pending withdrawals by lock request ID, oldest first. */
  readonly #pending = new Map<string, Withdrawal>()
  /** The oldest pending withdrawal of each lock. */
  readonly #oldestByName = new Map<string, Withdrawal>()
  #isRunning = false

  constructor(submit: Submit, environment: Environment) {
    this.#submit = submit
    this.#environment = environment
  }

  add({ name, id, ttlMs, delayMs }: AcquireRequest, principal: Principal): void {
    if (this.#pending.size >= PENDING_MAX || this.#pending.has(id)) return
    const deadlineMs = this.#environment.monotonicMs() + FAILOVER_MS_MAX + ttlMs + delayMs
    const withdrawal = { name, id, principal, deadlineMs }
    this.#pending.set(id, withdrawal)
    if (!this.#oldestByName.has(name)) this.#oldestByName.set(name, withdrawal)
    if (!this.#isRunning) void this.#run()
  }

  /**
   * Sends a lock's oldest pending withdrawal immediately. Call before a new acquire request, so that a
   * client's retry does not find the lock held by its own failed attempt.
   */
  sendAhead(name: string): void {
    const withdrawal = this.#oldestByName.get(name)
    if (withdrawal !== undefined) void this.#send(withdrawal)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#pending.size > 0) {
      const [oldest] = this.#pending.values()
      if (this.#environment.monotonicMs() >= oldest!.deadlineMs) this.#remove(oldest!)
      else if (await this.#send(oldest!)) await this.#sendBatch()
      else await sleep(this.#environment, RETRY_DELAY_MS)
    }
    this.#isRunning = false
  }

  async #sendBatch(): Promise<void> {
    const [batch = []] = chunksOf(this.#pending.values(), BATCH_SIZE_MAX)
    await Promise.all(batch.map((withdrawal) => this.#send(withdrawal)))
  }

  async #send(withdrawal: Withdrawal): Promise<boolean> {
    const { name, id, principal } = withdrawal
    const isDone = !isRejected(await this.#submit({ kind: 'withdraw', name, id }, principal))
    if (isDone) this.#remove(withdrawal)
    return isDone
  }

  #remove(withdrawal: Withdrawal): void {
    this.#pending.delete(withdrawal.id)
    if (this.#oldestByName.get(withdrawal.name) === withdrawal) this.#oldestByName.delete(withdrawal.name)
  }
}
