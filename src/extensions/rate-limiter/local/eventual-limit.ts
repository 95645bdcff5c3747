import type { ByteAccount } from '../../../base/byte-account.ts'
import type { Environment } from '../../../base/environment.ts'
import { KEYS_DEFAULT } from '../../../base/rate/definition.ts'
import { hashSecret } from '../../../base/rate/key-hash.ts'
import { KeyedLimit } from '../../../base/rate/keyed-limit.ts'
import type { Verdict } from '../../../base/rate/meter.ts'
import type { KeyAnswer, KeyReport } from '../exchange.ts'
import { changeRule, meterOfRule, type Rule, reservedFrom, syncMsOf } from '../rule.ts'
import { countCheck, emptyTally, notableOf, type Tally } from '../tally.ts'
import type { DecidingLimit } from './known-limit.ts'

/** A key since it was last told of. */
interface News {
  readonly tally: Tally
  /** The costs that were let pass in the window that ends then. */
  used: number
  windowEndMs: number
}

/** The memory that the news of a key take beside its text, more or less. */
const NEWS_BYTES = 300
/** The most numbers in the answer to one report. */
const CELLS_MAX = 30_000

/**
 * A broker's part of an `eventual` limit: it decides by what the leader last knew of a key and what it has itself let pass since. Twice
 * in each `sync` it tells that of the keys that it was asked about, and hears what others have let pass.
 */
export class EventualLimit implements DecidingLimit {
  rule: Rule
  readonly #environment: Environment
  #keyed: KeyedLimit
  readonly #news = new Map<string, News>()
  #toldMs = 0
  readonly #account: ByteAccount
  readonly #newsAccount: ByteAccount

  /**
   * Both accounts are its own: for the numbers of keys, of which some make room for others, and for news. Where there is no room for
   * those, keys go to the leader.
   */
  constructor(rule: Rule, environment: Environment, account: ByteAccount, newsAccount: ByteAccount) {
    this.rule = rule
    this.#environment = environment
    this.#account = account
    this.#newsAccount = newsAccount
    this.#keyed = this.#emptyUsage(rule)
  }

  change(rule: Rule, nowMs: number): void {
    // The usage here is a cache of the leader's, so it can be dropped if conversions fall behind.
    if (this.#keyed.canConvert) changeRule(this.#keyed, this.rule, rule, meterOfRule(rule), nowMs)
    else this.#keyed = this.#emptyUsage(rule)
    this.rule = rule
  }

  #emptyUsage(rule: Rule): KeyedLimit {
    const account = this.#account
    account.clear()
    const secret = hashSecret(this.#environment.random())
    return new KeyedLimit(meterOfRule(rule), { keysMax: rule.keys ?? KEYS_DEFAULT, secret, account })
  }

  close(): void {
    this.#account.clear()
    this.#newsAccount.clear()
  }

  get size(): number {
    return this.#keyed.limit
  }

  get width(): number {
    return this.#keyed.width
  }

  get isQuiet(): boolean {
    return this.#news.size === 0
  }

  decides(key: string): boolean {
    if (this.#news.has(key)) return true
    const bytes = NEWS_BYTES + key.length
    if (!this.#newsAccount.fits(bytes)) return false
    this.#newsAccount.add(bytes)
    this.#news.set(key, { tally: emptyTally(), used: 0, windowEndMs: 0 })
    return true
  }

  waitMs(key: string, cost: number, priority: string | null, nowMs: number): number {
    return this.#keyed.waitMs(key, cost, reservedFrom(this.rule, this.size, priority), nowMs)
  }

  charge(key: string, cost: number, nowMs: number): null {
    this.#keyed.charge(key, cost, nowMs)
    const news = this.#news.get(key)!
    if (nowMs >= news.windowEndMs) news.used = 0
    news.windowEndMs = this.#keyed.endOf(nowMs)
    news.used += cost
    return null
  }

  verdict(key: string, waitMs: number, priority: string | null, nowMs: number): Verdict {
    return this.#keyed.verdict(key, waitMs, reservedFrom(this.rule, this.size, priority), nowMs)
  }

  count(key: string, cost: number, verdict: Verdict): void {
    const notable = notableOf(this.rule, this.size, verdict)
    countCheck(this.#news.get(key)!.tally, cost, verdict.allowed, notable)
  }

  reports(countMax: number): readonly KeyReport[] {
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - this.#toldMs < syncMsOf(this.rule) / 2) return []
    const reports: KeyReport[] = []
    const rowsMax = Math.ceil(CELLS_MAX / this.#keyed.width)
    for (const [key, { tally, used, windowEndMs }] of this.#news) {
      if (reports.length >= Math.min(countMax, rowsMax)) return reports
      this.#news.delete(key)
      this.#newsAccount.add(-NEWS_BYTES - key.length)
      reports.push({ mode: 'eventual', limit: this.rule.name, key, tally, used, windowEndMs })
    }
    this.#toldMs = nowMs
    return reports
  }

  /** Continues the conversion after a change of the rule. Returns whether there was one. */
  convertSome(nowMs: number): boolean {
    if (!this.#keyed.isConverting) return false
    this.#keyed.convertSome(nowMs)
    return true
  }

  answered({ key }: KeyReport, answer: KeyAnswer, _sentMs: number, nowMs: number): void {
    if (answer.mode !== 'eventual') return
    for (const row of answer.rows) this.#keyed.restore(row)
    const news = this.#news.get(key)
    // The leader has not heard of that yet.
    if (news !== undefined && nowMs < news.windowEndMs) this.#keyed.charge(key, news.used, nowMs)
  }
}
