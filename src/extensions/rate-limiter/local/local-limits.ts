import type { HttpRequest } from '../../../base/http-route.ts'
import { isRefused, type Refused } from '../../../machine/answers.ts'
import { MemoryPool, UNLIMITED_POOL } from '../../../machine/system/memory-account.ts'
import type { SystemPort } from '../../../machine/system/system.ts'
import { type CheckResult, TURN_WORK_MAX } from '../check-limits.ts'
import type { LimitCheck } from '../limit-check.ts'
import type { LimiterCommand, LimiterReply } from '../machine.ts'
import { refusalText } from '../problem.ts'
import { KnownDomain } from './known-domain.ts'

/** The results of checks in their order, and the time of them. */
interface Checked {
  readonly results: readonly CheckResult[]
  readonly nowMs: number
}

/** The percentage of the free cache memory that one domain may take. */
const DOMAIN_PERCENT = 50
/** Checks in others are decided by their leaders, and nothing is known of them where these can't be asked. */
const DOMAINS_MAX = 4_000

/**
 * The one whom all faces of the limiter ask. Checks of which all limits are `leased` or `eventual` it decides here, as far as it can, and
 * hands all others to the machine of the domain.
 */
export class LocalLimits {
  readonly #port: SystemPort<LimiterCommand, LimiterReply>
  readonly #domains = new Map<string, KnownDomain>()
  readonly #usageMemory: MemoryPool
  readonly #newsMemory: MemoryPool

  constructor(port: SystemPort<LimiterCommand, LimiterReply>) {
    this.#port = port
    // A full cache rejects nothing: the check goes to the leader. Each domain counts as a user.
    const limits = {
      ...UNLIMITED_POOL,
      capacityBytes: () => port.cacheBytes / 2,
      userPercent: () => DOMAIN_PERCENT,
    }
    this.#usageMemory = new MemoryPool(limits)
    this.#newsMemory = new MemoryPool(limits)
  }

  /** The results of some checks, which come of a request over HTTP, or none. Refused: none was decided. */
  async check(
    domain: string,
    checks: readonly LimitCheck[],
    request: HttpRequest | null,
  ): Promise<Checked | Refused> {
    const known = this.#known(domain)
    known?.checked()
    // The leader alone remembers what was answered to an Idempotency-Key, and who has had a lock.
    const isOwn = request?.idempotency === undefined && request?.fence === undefined
    const isForLeader = !isOwn || this.#port.leads(domain)
    if (known === null || isForLeader) return this.#ask(domain, checks, request)
    const decided: (CheckResult | null)[] = []
    let work = 0
    for (const check of checks) {
      decided.push(known.decide(check))
      work += known.takeWork()
      if (work < TURN_WORK_MAX) continue
      work = 0
      await new Promise<void>((resolve) => this.#port.environment!.afterTurn(resolve))
    }
    const left = checks.filter((_, index) => decided[index] === null)
    const reply =
      left.length === 0 ? { results: [], nowMs: known.nowMs } : await this.#ask(domain, left, request)
    if (left.length === checks.length) return reply
    const others = isRefused(reply)
      ? left.map((check) => ({ allowed: this.allowsUnasked(domain, check), error: refusalText(reply) }))
      : reply.results
    let next = 0
    const results = decided.map((result) => result ?? others[next++]!)
    return { results, nowMs: isRefused(reply) ? known.nowMs : reply.nowMs }
  }

  /** The answer to a check where the limiter can't be asked: false too for what was to be done. */
  allowsUnasked(domain: string, check: LimitCheck): boolean {
    return check.action.kind === 'check' && !this.denies(domain, check)
  }

  /** Whether a limit has a say that refuses where the limiter can't be asked, as far as this broker has heard of it. */
  denies(domain: string, { target }: LimitCheck): boolean {
    return this.#domains.get(domain)?.denies(target) ?? false
  }

  async #ask(
    domain: string,
    checks: readonly LimitCheck[],
    request: HttpRequest | null,
  ): Promise<Checked | Refused> {
    const reply = await this.#port.submit(domain, { kind: 'check', domain, checks }, request)
    return isRefused(reply) || 'results' in reply ? reply : { refused: 'unavailable' }
  }

  #known(name: string): KnownDomain | null {
    const known = this.#domains.get(name)
    if (known !== undefined) return known
    const { environment } = this.#port
    if (environment === null) return null
    if (this.#domains.size >= DOMAINS_MAX) {
      // Anybody can ask for domains in which there is nothing.
      for (const [other, domain] of this.#domains) {
        if (!domain.isIdle) continue
        domain.close()
        this.#domains.delete(other)
      }
      if (this.#domains.size >= DOMAINS_MAX) return null
    }
    const domain = new KnownDomain(name, {
      port: this.#port,
      environment,
      broker: environment.randomBytes(16).toString('hex'),
      account: this.#usageMemory.of(name),
      newsAccount: this.#newsMemory.of(name),
    })
    this.#domains.set(name, domain)
    return domain
  }
}
