import { fixedLimits, MemoryPool } from '../../../base/memory-pool.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { ServicePort } from '../../../state-machine/service/define-service.ts'
import { CHECK_WORK_PER_ITERATION_MAX, type CheckResult } from '../checks/evaluate-check.ts'
import type { LimitCheck } from '../checks/limit-check.ts'
import { limiterUnavailableMessage } from '../http/problems.ts'
import type { LimiterCommand, LimiterReply } from '../state/limiter-machine.ts'
import { CachedDomain } from './cached-domain.ts'

/** The results of a batch of rate limit checks in request order, and the time of evaluation. */
interface CheckBatchResult {
  readonly results: readonly CheckResult[]
  readonly nowMs: number
}

/** The percentage of the free cache memory that one domain may take. */
const DOMAIN_PERCENT = 50
/**
 * Maximum cached domains. Checks in further domains go to the leader, and their `on_error` settings are
 * unknown if the leader is unavailable.
 */
const DOMAINS_MAX = 4_000

/**
 * Entry point for rate limit checks from HTTP, gRPC and RESP. Decides a check locally if it can and all its
 * limits are `leased` or `eventual`. Forwards other checks to the domain's leader.
 */
export class LimitChecker {
  readonly #port: ServicePort<LimiterCommand, LimiterReply>
  readonly #domains = new Map<string, CachedDomain>()
  readonly #usageMemory: MemoryPool
  readonly #reportMemory: MemoryPool

  constructor(port: ServicePort<LimiterCommand, LimiterReply>) {
    this.#port = port
    // A full cache rejects nothing: the check goes to the leader. Each domain counts as a user.
    const limits = { ...fixedLimits(0, () => DOMAIN_PERCENT), capacityBytes: () => port.cacheBytes / 2 }
    this.#usageMemory = new MemoryPool(limits)
    this.#reportMemory = new MemoryPool(limits)
  }

  /**
   * Evaluates a batch of checks. `request` is null if they did not arrive over HTTP. Returns a rejection only
   * if none of the checks could be decided.
   */
  async check(
    domain: string,
    checks: readonly LimitCheck[],
    request: HttpRequest | null,
  ): Promise<CheckBatchResult | Rejected> {
    const cached = this.#getOrCreateDomain(domain)
    cached?.markActive()
    // Only the leader stores the responses for an Idempotency-Key and the fencing tokens of locks.
    const canDecideLocally = request?.idempotency === undefined && request?.fence === undefined
    const mustUseLeader = !canDecideLocally || this.#port.isLeaderFor(domain)
    if (cached === null || mustUseLeader) return this.#forwardToLeader(domain, checks, request)
    const decided: (CheckResult | null)[] = []
    let work = 0
    for (const check of checks) {
      decided.push(cached.decide(check))
      work += cached.takeWork()
      if (work < CHECK_WORK_PER_ITERATION_MAX) continue
      work = 0
      await new Promise<void>((resolve) => this.#port.environment!.defer(resolve))
    }
    const undecided = checks.filter((_, index) => decided[index] === null)
    const reply =
      undecided.length === 0
        ? { results: [], nowMs: cached.nowMs }
        : await this.#forwardToLeader(domain, undecided, request)
    if (undecided.length === checks.length) return reply
    const forwardedResults = isRejected(reply)
      ? undecided.map((check) => ({
          allowed: this.allowsOnError(domain, check),
          error: limiterUnavailableMessage(reply),
        }))
      : reply.results
    let next = 0
    const results = decided.map((result) => result ?? forwardedResults[next++]!)
    return { results, nowMs: isRejected(reply) ? cached.nowMs : reply.nowMs }
  }

  /**
   * Returns whether to allow a check while the rate limiter is unavailable. Always false for other actions,
   * such as a refund, because they were not applied.
   */
  allowsOnError(domain: string, check: LimitCheck): boolean {
    return check.action.kind === 'check' && !this.deniesOnError(domain, check)
  }

  /** Returns whether any limit of the check has `on_error: deny`, according to this broker's cached rules. */
  deniesOnError(domain: string, { target }: LimitCheck): boolean {
    return this.#domains.get(domain)?.deniesOnError(target) ?? false
  }

  async #forwardToLeader(
    domain: string,
    checks: readonly LimitCheck[],
    request: HttpRequest | null,
  ): Promise<CheckBatchResult | Rejected> {
    const reply = await this.#port.submit(domain, { kind: 'check', domain, checks }, request)
    return isRejected(reply) || 'results' in reply ? reply : { rejected: 'unavailable' }
  }

  #getOrCreateDomain(name: string): CachedDomain | null {
    const cached = this.#domains.get(name)
    if (cached !== undefined) return cached
    const { environment } = this.#port
    if (environment === null) return null
    if (this.#domains.size >= DOMAINS_MAX) {
      // Clients can fill the cache by naming empty domains, so evict the idle entries.
      for (const [cachedName, domain] of this.#domains) {
        if (!domain.isIdle) continue
        domain.close()
        this.#domains.delete(cachedName)
      }
      if (this.#domains.size >= DOMAINS_MAX) return null
    }
    const domain = new CachedDomain(name, {
      port: this.#port,
      environment,
      sessionId: environment.randomBytes(16).toString('hex'),
      account: this.#usageMemory.of(name),
      reportAccount: this.#reportMemory.of(name),
    })
    this.#domains.set(name, domain)
    return domain
  }
}
