import type { Principal } from '../../base/access.ts'
import type { Environment } from '../../base/environment.ts'
import type { LockTokens } from '../../base/fence.ts'
import { FirstNames, type Page } from '../../base/first-names.ts'
import { ProblemError, revokedAccess } from '../../base/http-problem.ts'
import type { HttpRequest } from '../../base/http-route.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import { partitionOfKey } from '../../machine/partition-of-key.ts'
import type { CommandOrigin, RoutePort } from '../../machine/system/system.ts'
import type { Ask, LockCommand, LockQuery, LockReply, LockState } from './lock-command.ts'
import { Withdrawals } from './withdrawals.ts'

/** The number of machines that share the locks, for good: with another number locks would change theirs. */
export const MACHINE_COUNT = 4
/** A key of each machine, for what is about all of them. */
const EVERY_MACHINE: readonly string[] = ['0', '1', '2', '3']

/** The pause before a machine is asked again that could not be. */
const AGAIN_MS = 100
const ID_BYTES = 12

/** Locks as the faces of the system ask for them. */
export class Locks {
  readonly #port: RoutePort<LockCommand, LockReply, LockQuery>
  /** The beginning of the ids of all requests that this broker has had since it started; '' before the first one. */
  #idsOfThis = ''
  #asked = 0
  /** By shard. */
  readonly #withdrawals: Withdrawals[] = []

  constructor(port: RoutePort<LockCommand, LockReply, LockQuery>) {
    this.#port = port
  }

  submit(
    command: LockCommand & { readonly name: string },
    request: CommandOrigin,
  ): Promise<LockReply | Refused> {
    return this.#port.submit(command.name, command, request)
  }

  /** Acquires a lock without waiting. */
  async tryAcquire(asked: Omit<Ask, 'id'>, principal: Principal): Promise<LockReply | Refused> {
    const { environment } = this.#port
    if (environment === null) return { refused: 'loading' }
    const ask: Ask = { ...asked, id: this.#newId(environment) }
    return this.#orWithdraw(ask, principal, environment, () =>
      this.#port.submit(ask.name, { kind: 'acquire', ask, waitMs: 0 }, { principal }),
    )
  }

  /**
   * Asks for a lock, and waits for it. Where the client goes meanwhile, nothing is left of its request. Who waits does so by an HTTP
   * request.
   * @throws ProblemError with status 403 if the client lost its permission or login while it waited
   */
  async acquire(asked: Omit<Ask, 'id'>, waitMs: number, request: HttpRequest): Promise<LockReply | Refused> {
    const { environment } = this.#port
    if (environment === null) return { refused: 'loading' }
    const ask: Ask = { ...asked, id: this.#newId(environment) }
    if (request.idempotency !== undefined) return this.#acquireOnce(ask, waitMs, environment, request)
    if (waitMs === 0)
      return this.#orWithdraw(ask, request.principal, environment, () =>
        this.#port.submit(ask.name, { kind: 'acquire', ask, waitMs }, request),
      )
    const { aborted } = request
    const leave = () => this.#withdrawalsOf(ask.name, environment).add(ask, request.principal)
    aborted.addEventListener('abort', leave)
    try {
      return await this.#orWithdraw(ask, request.principal, environment, () =>
        this.#wait(ask, waitMs, environment, request),
      )
    } finally {
      aborted.removeEventListener('abort', leave)
    }
  }

  /** Sends a request for a lock, and withdraws it if its outcome is unknown. Every request without an Idempotency-Key needs this. */
  async #orWithdraw(
    ask: Ask,
    principal: Principal,
    environment: Environment,
    send: () => Promise<LockReply | Refused>,
  ): Promise<LockReply | Refused> {
    const withdrawals = this.#withdrawalsOf(ask.name, environment)
    withdrawals.sendAhead(ask.name)
    const reply = await send()
    if (isRefused(reply)) withdrawals.add(ask, principal)
    return reply
  }

  #withdrawalsOf(name: string, environment: Environment): Withdrawals {
    const shard = partitionOfKey(name, MACHINE_COUNT)
    this.#withdrawals[shard] ??= new Withdrawals(
      (command, principal) => this.#port.submit(command.name, command, { principal }),
      environment,
    )
    return this.#withdrawals[shard]
  }

  /** An id that no other request has, of whatever broker. */
  #newId(environment: Environment): string {
    if (this.#idsOfThis === '') this.#idsOfThis = environment.randomBytes(ID_BYTES).toString('base64url')
    return `${this.#idsOfThis}.${(this.#asked++).toString(36)}`
  }

  /** Asks again and again, since no broker waits for another for long, and a new leader knows nobody who waits. */
  async #wait(
    ask: Ask,
    waitMs: number,
    environment: Environment,
    request: HttpRequest,
  ): Promise<LockReply | Refused> {
    const endMs = environment.monotonicMs() + waitMs
    for (let attempt = 0; !request.aborted.aborted; attempt++) {
      const leftMs = Math.max(0, endMs - environment.monotonicMs())
      const reply = await this.#port.submit(
        ask.name,
        { kind: 'acquire', ask: { ...ask, attempt }, waitMs: leftMs },
        request,
      )
      this.#withdrawIfRevoked(ask, environment, request)
      const isOver = isRefused(reply) ? leftMs === 0 : reply.kind !== 'waiting'
      if (isOver) return reply
      if (isRefused(reply)) await passed(environment, Math.min(AGAIN_MS, leftMs))
    }
    return { refused: 'unavailable' }
  }

  /** A retry with the same Idempotency-Key gets the stored response, so a grant is never withdrawn. See `Waiter.mustConfirm`. */
  async #acquireOnce(
    ask: Ask,
    waitMs: number,
    environment: Environment,
    request: HttpRequest,
  ): Promise<LockReply | Refused> {
    const endMs = environment.monotonicMs() + waitMs
    for (let leftMs = waitMs; ; leftMs = Math.max(0, endMs - environment.monotonicMs())) {
      const reply = await this.#port.submit(ask.name, { kind: 'acquire', ask, waitMs: leftMs }, request)
      if (isRefused(reply) || reply.kind !== 'waiting') return reply
      this.#withdrawIfRevoked(ask, environment, request)
    }
  }

  #withdrawIfRevoked(ask: Ask, environment: Environment, request: HttpRequest): void {
    const denial = revokedAccess(request, { operation: 'write', type: 'lock', name: ask.name })
    if (denial === null) return
    this.#withdrawalsOf(ask.name, environment).add(ask, request.principal)
    throw new ProblemError(denial)
  }

  async show(name: string): Promise<LockState | Refused> {
    if (await this.#port.isUnused()) return { name, holders: [], waiting: 0 }
    const reply = await this.#port.query(name, { kind: 'show', name })
    return isRefused(reply) ? reply : (reply as Extract<LockReply, { kind: 'lock' }>).lock
  }

  /** The lock, as soon as others hold it than those of `known`, and after some seconds all the same. */
  async change(name: string, known: string): Promise<LockState | Refused> {
    const reply = await this.#port.submit(name, { kind: 'watch', name, known }, null)
    return isRefused(reply) ? reply : (reply as Extract<LockReply, { kind: 'lock' }>).lock
  }

  /** The tokens of a lock that count; null: nobody can say at the moment. */
  async tokens(name: string): Promise<LockTokens | null> {
    // This makes sure that there is a machine to ask.
    if (await this.#port.isUnused()) await this.#port.submit(name, { kind: 'leave', name, id: '' }, null)
    const reply = await this.#port.query(name, { kind: 'tokens', name })
    return isRefused(reply) ? null : (reply as Extract<LockReply, { kind: 'tokens' }>).tokens
  }

  /** The locks of all machines that are held. */
  async list(page: Page, request: HttpRequest): Promise<readonly LockState[] | Refused> {
    if (await this.#port.isUnused()) return []
    const replies = await Promise.all(
      EVERY_MACHINE.map((key) => this.#port.query(key, { kind: 'list', page }, request)),
    )
    const found = new Map<string, LockState>()
    const names = new FirstNames(page)
    for (const reply of replies) {
      if (isRefused(reply)) return reply
      for (const lock of (reply as Extract<LockReply, { kind: 'locks' }>).locks) {
        found.set(lock.name, lock)
        names.add(lock.name)
      }
    }
    return names.inOrder().map((name) => found.get(name)!)
  }
}

function passed(environment: Environment, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    environment.setTimer(delayMs, resolve)
  })
}
