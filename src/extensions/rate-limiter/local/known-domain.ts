import { ByteAccount } from '../../../base/byte-account.ts'
import type { Environment, Timer } from '../../../base/environment.ts'
import { isRefused } from '../../../machine/answers.ts'
import type { SystemPort } from '../../../machine/system/system.ts'
import { type CheckResult, checkLevels, levelsFor, levelsOf, workOf } from '../check-limits.ts'
import { COUNTERS_NAME } from '../envoy/imported-rule.ts'
import type { Exchanged, KeyReport } from '../exchange.ts'
import type { LimitCheck, Target } from '../limit-check.ts'
import type { LimiterCommand, LimiterReply } from '../machine.ts'
import { type Rule, syncMsOf } from '../rule.ts'
import { EventualLimit } from './eventual-limit.ts'
import { type DecidingLimit, KnownLimit } from './known-limit.ts'
import { LeasedLimit } from './leased-limit.ts'

/** The surroundings of the domains that a broker knows. */
interface DomainOptions {
  readonly port: SystemPort<LimiterCommand, LimiterReply>
  readonly environment: Environment
  /** See Exchange. */
  readonly broker: string
  /** The domain's share of the memory: for the numbers of keys, and for news. */
  readonly account: ByteAccount
  readonly newsAccount: ByteAccount
}

/** The time after which the rules are asked for again, while there are checks. */
const RULES_MS = 500
/** The time for which rules count that nobody has asked for again. */
const KNOWN_MS = 1_000
/** The time after which a leader is asked again that could not be asked. */
const RETRY_MS = 100
/** The most keys of which the leader is told at a time: some milliseconds of its work. */
const REPORTS_MAX = 1_000
/** News that could not be told are kept for so long after the last check. */
const KEPT_MS = 60_000

/** The limits of a domain as a broker knows them that does not lead it, and its exchanges with the leader: one at a time. */
export class KnownDomain {
  readonly #name: string
  readonly #options: DomainOptions
  #limits: ReadonlyMap<string, KnownLimit> = new Map()
  /** The limits about which this broker decides. */
  #deciding: readonly DecidingLimit[] = []
  /** The time between two looks for news. */
  #beatMs = RULES_MS
  #version: string | null = null
  /** The leader's clock less the monotonic one here. */
  #aheadMs = 0
  #sequence = 0
  /** The news that were sent and not answered: they are sent again as they were. */
  #unanswered: readonly KeyReport[] | null = null
  /** Counts the limits whose news were told. */
  #newsFrom = 0
  #isAsking = false
  /** Whether a slice is needed at once, and whether the leader is asked for it at the end of this turn. */
  #isHurried = false
  #isDue = false
  #timer: Timer | null = null
  #checkedMs = 0
  #beatenMs = Number.NEGATIVE_INFINITY
  /** The time at which the leader was asked last. */
  #askedMs = Number.NEGATIVE_INFINITY
  #answeredMs = Number.NEGATIVE_INFINITY
  #work = 0
  /** Whether the leader could not be asked the last time. */
  #hasFailed = false

  constructor(name: string, options: DomainOptions) {
    this.#name = name
    this.#options = options
  }

  /** Whether it can be forgotten: there are no limits, or nobody has asked about them for long and all is told. */
  get isIdle(): boolean {
    if (this.#limits.size === 0) return true
    const isBusy = this.#isAsking || this.#timer !== null
    return !isBusy && this.#options.environment.monotonicMs() - this.#checkedMs >= KEPT_MS
  }

  /** Gives back its memory. */
  close(): void {
    for (const limit of this.#deciding) limit.close()
  }

  /** The time by which the leader counts, as far as it is known. */
  get nowMs(): number {
    // Never behind what the leader has told, by a rounding.
    return Math.round(this.#options.environment.monotonicMs() + this.#aheadMs)
  }

  /** There are checks: what is known is kept new. */
  checked(): void {
    const nowMs = this.#options.environment.monotonicMs()
    this.#checkedMs = nowMs
    if (this.#isAsking || this.#timer !== null) return
    const delayMs = this.#beatenMs + this.#beatMs - nowMs
    if (delayMs <= 0) void this.#exchange()
    else this.#wait(delayMs)
  }

  /** The work that was done to decide since this was last asked. */
  takeWork(): number {
    const work = this.#work
    this.#work = 0
    return work
  }

  /** Decides a check; null: that is for the leader. */
  decide(check: LimitCheck): CheckResult | null {
    const result = check.action.kind === 'check' && this.#isNew() ? this.#decide(check) : null
    if (this.#isHurried && !this.#isAsking && !this.#isDue) {
      // With all that this turn brings.
      this.#isDue = true
      this.#options.environment.afterTurn(() => {
        this.#isDue = false
        void this.#exchange()
      })
    }
    return result
  }

  /** Whether what is known is of this second, or there is nobody who knows better. */
  #isNew(): boolean {
    const nowMs = this.#options.environment.monotonicMs()
    if (nowMs - this.#answeredMs < KNOWN_MS) return true
    const askedAgoMs = nowMs - this.#askedMs
    return (this.#hasFailed && askedAgoMs < KNOWN_MS) || (this.#isAsking && askedAgoMs > RULES_MS)
  }

  #decide(check: LimitCheck): CheckResult | null {
    // Only the leader evaluates imported limits, and it needs all descriptors of a request.
    if (check.target.kind === 'descriptor' && this.#limits.has(COUNTERS_NAME)) return null
    const found = levelsOf(this.#limits, check.target)
    this.#work += workOf(check.target, typeof found === 'string' ? [] : found, this.#limits.size)
    if (typeof found === 'string' || found.length === 0) return null
    const levels: { readonly limit: DecidingLimit; readonly key: string }[] = []
    for (const { limit, key } of found) {
      if (limit.deciding === null) return null
      levels.push({ limit: limit.deciding, key })
    }
    // All of them are to hear of it.
    const undecided = levels.filter(({ limit, key }) => !limit.decides(key, check.cost, check.priority))
    return undecided.length > 0 ? null : checkLevels(levels, check, this.nowMs)
  }

  /** Whether a limit that refuses where the leader can't be asked has a say. */
  denies(target: Target): boolean {
    // A limit that is not there keeps no other from having a say.
    const found =
      target.kind === 'levels'
        ? target.levels.map(({ name }) => this.#limits.get(name))
        : [
            ...levelsFor(this.#limits, target.descriptor).map(({ limit }) => limit),
            this.#limits.get(COUNTERS_NAME),
          ]
    return found.some((limit) => limit?.rule.on_error === 'deny')
  }

  #wait(delayMs: number): void {
    this.#timer = this.#options.environment.setTimer(delayMs, () => {
      this.#timer = null
      void this.#exchange()
    })
  }

  async #exchange(): Promise<void> {
    if (this.#isAsking) return
    const { port, environment, broker } = this.#options
    this.#timer?.cancel()
    this.#timer = null
    this.#isHurried = false
    const sentMs = environment.monotonicMs()
    this.#beatenMs = sentMs
    if (this.#unanswered === null) {
      const news = this.#news()
      if (news.length === 0 && sentMs - this.#askedMs < RULES_MS) {
        this.#goOn()
        return
      }
      this.#unanswered = news
      this.#sequence++
    }
    const keys = this.#unanswered
    this.#askedMs = sentMs
    this.#isAsking = true
    const reply = await port.submit(this.#name, {
      kind: 'exchange',
      domain: this.#name,
      broker,
      sequence: this.#sequence,
      version: this.#version,
      keys,
    })
    this.#isAsking = false
    const nowMs = environment.monotonicMs()
    if (isRefused(reply) || !('answers' in reply)) {
      this.#hasFailed = true
      if (keys.length > 0 && nowMs - this.#checkedMs < KEPT_MS) this.#wait(RETRY_MS)
      else this.#unanswered = null
      return
    }
    this.#hasFailed = false
    this.#answeredMs = nowMs
    this.#unanswered = null
    this.#take(reply, keys, sentMs)
    if (this.#isHurried || keys.length === REPORTS_MAX) void this.#exchange()
    else this.#goOn()
  }

  /** The news of all limits; where these are too many, the next time begins behind them. */
  #news(): readonly KeyReport[] {
    const news: KeyReport[] = []
    for (let left = this.#deciding.length; left > 0 && news.length < REPORTS_MAX; left--) {
      const limit = this.#deciding[this.#newsFrom++ % this.#deciding.length]!
      news.push(...limit.reports(REPORTS_MAX - news.length))
    }
    return news
  }

  /** Waits for the next beat, where there may be news by then. */
  #goOn(): void {
    if (!this.#deciding.every(({ isQuiet }) => isQuiet)) this.#wait(this.#beatMs)
  }

  #take({ nowMs, version, rules, answers }: Exchanged, keys: readonly KeyReport[], sentMs: number): void {
    this.#aheadMs = nowMs - this.#options.environment.monotonicMs()
    // The rules come first, because the answers hold rows in their layout.
    if (rules !== null) this.#takeRules(version, rules)
    this.#deciding.some((limit) => limit instanceof EventualLimit && limit.convertSome(nowMs))
    for (const [index, report] of keys.entries()) {
      const answer = answers[index]
      if (answer !== null && answer !== undefined)
        this.#limits.get(report.limit)?.deciding?.answered(report, answer, sentMs, nowMs)
    }
  }

  #takeRules(version: string, rules: readonly Rule[]): void {
    this.#version = version
    const before = this.#limits
    this.#limits = new Map(rules.map((rule) => [rule.name, this.#known(rule, before.get(rule.name))]))
    const deciding = new Set([...this.#limits.values()].flatMap((limit) => limit.deciding ?? []))
    for (const limit of this.#deciding) if (!deciding.has(limit)) limit.close()
    this.#deciding = [...deciding]
    this.#beatMs = Math.min(RULES_MS, ...this.#deciding.map(({ rule }) => syncMsOf(rule) / 2))
  }

  /** A limit by the rule that it has now; what is known of its keys still counts if the mode is the same. */
  #known(rule: Rule, before: KnownLimit | undefined): KnownLimit {
    const { environment } = this.#options
    const account = new ByteAccount(Number.POSITIVE_INFINITY, this.#options.account)
    const newsAccount = new ByteAccount(Number.POSITIVE_INFINITY, this.#options.newsAccount)
    const { mode = 'strict' } = rule
    const hurry = () => {
      this.#isHurried = true
    }
    if (before !== undefined && before.rule.mode === mode && before.deciding !== null) {
      before.deciding.change(rule, this.nowMs)
      return new KnownLimit(rule, before.deciding)
    }
    switch (mode) {
      case 'strict':
        return new KnownLimit(rule, null)
      case 'leased':
        return new KnownLimit(rule, new LeasedLimit(rule, environment, newsAccount, hurry))
      case 'eventual':
        return new KnownLimit(rule, new EventualLimit(rule, environment, account, newsAccount))
    }
  }
}
