import type { Principal } from '../../base/access.ts'
import type { Environment } from '../../base/environment.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import type { Ask, LockCommand, LockReply } from './lock-command.ts'

const RETRY_MS = 100
const SENT_AT_ONCE = 100
/** Longer than a failover, after which the new leader restarts every lease. */
const FAILOVER_MS_MAX = 30_000
/** Beyond this, the oldest are kept: they were in flight when the outage began, and later requests were never applied. */
const PENDING_MAX = 10_000

type Submit = (
  command: Extract<LockCommand, { kind: 'leave' }>,
  principal: Principal,
) => Promise<LockReply | Refused>

interface Withdrawal {
  readonly name: string
  readonly id: string
  /** The sender of the request. With the same principal, a forwarded withdrawal cannot overtake the request. */
  readonly principal: Principal
  /** When a lock granted to the request has expired anyway; monotonic. */
  readonly untilMs: number
}

/**
 * Withdraws the lock requests of one shard whose client got no token. Such a request may still be granted, for example
 * when a full disk accepts the queued write, and no client could release that lock. Only the oldest withdrawal is
 * retried during an outage, so the retries do not grow with the number of failed requests.
 */
export class Withdrawals {
  readonly #submit: Submit
  readonly #environment: Environment
  /** By request id, oldest first. */
  readonly #pending = new Map<string, Withdrawal>()
  /** The oldest pending withdrawal of each lock. */
  readonly #oldestByName = new Map<string, Withdrawal>()
  #isRunning = false

  constructor(submit: Submit, environment: Environment) {
    this.#submit = submit
    this.#environment = environment
  }

  add({ name, id, ttlMs, delayMs }: Ask, principal: Principal): void {
    if (this.#pending.size >= PENDING_MAX || this.#pending.has(id)) return
    const withdrawal = {
      name,
      id,
      principal,
      untilMs: this.#environment.monotonicMs() + FAILOVER_MS_MAX + ttlMs + delayMs,
    }
    this.#pending.set(id, withdrawal)
    if (!this.#oldestByName.has(name)) this.#oldestByName.set(name, withdrawal)
    if (!this.#isRunning) void this.#run()
  }

  /** Call before a new request for a lock, so that a client's retry does not find the lock held by its failed attempt. */
  sendAhead(name: string): void {
    const withdrawal = this.#oldestByName.get(name)
    if (withdrawal !== undefined) void this.#send(withdrawal)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#pending.size > 0) {
      const [oldest] = this.#pending.values()
      if (this.#environment.monotonicMs() >= oldest!.untilMs) this.#remove(oldest!)
      else if (await this.#send(oldest!)) await this.#sendSome()
      else await new Promise<void>((resolve) => this.#environment.setTimer(RETRY_MS, resolve))
    }
    this.#isRunning = false
  }

  async #sendSome(): Promise<void> {
    const sent: Promise<boolean>[] = []
    for (const withdrawal of this.#pending.values())
      if (sent.push(this.#send(withdrawal)) === SENT_AT_ONCE) break
    await Promise.all(sent)
  }

  async #send(withdrawal: Withdrawal): Promise<boolean> {
    const { name, id, principal } = withdrawal
    const isDone = !isRefused(await this.#submit({ kind: 'leave', name, id }, principal))
    if (isDone) this.#remove(withdrawal)
    return isDone
  }

  #remove(withdrawal: Withdrawal): void {
    this.#pending.delete(withdrawal.id)
    if (this.#oldestByName.get(withdrawal.name) === withdrawal) this.#oldestByName.delete(withdrawal.name)
  }
}
