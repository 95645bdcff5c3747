import type { ByteAccount } from '../../../base/byte-account.ts'
import type { Environment } from '../../../base/environment.ts'
import type { Verdict } from '../../../base/rate/meter.ts'
import type { KeyAnswer, KeyReport } from '../exchange.ts'
import { meterOfRule, type Rule, reservedFrom, syncMsOf } from '../rule.ts'
import { sliceMaxOf } from '../slices.ts'
import { countCheck, emptyTally, notableOf, type Tally } from '../tally.ts'
import type { DecidingLimit } from './known-limit.ts'

/** A slice that this broker has. */
interface OwnSlice {
  readonly id: number
  left: number
  used: number
  /** Nothing of it may be used from then on; monotonic. */
  readonly endsMs: number
}

/** One key of a leased limit, as this broker knows it; its times are monotonic. */
interface LeasedKey {
  /** The oldest first. */
  slices: OwnSlice[]
  /** Slices that are over, and have not been told of. */
  over: { readonly id: number; readonly used: number }[]
  tally: Tally
  /** The checks since the last report, half of one before, and the sum of the costs. */
  askedCount: number
  askedCost: number
  toldMs: number
  /** The size of the latest slice: below half of it another is asked for. */
  amount: number
  /** Until then nothing is left for anybody, as the leader has said. */
  refusedUntilMs: number
  /** No slice is asked for before that. */
  asksAgainMs: number
  /** How the key stood when the leader last told, and when that was. */
  verdict: Verdict
  verdictMs: number
}

/** The memory that a key takes beside its text, more or less. */
const KEY_BYTES = 600

/**
 * A broker's part of a `leased` limit: it lets pass what it has slices for, and refuses where the leader has just said that nothing is
 * left. A key that is asked about only now and then has no slice, and nor has one of which a slice would be too large a part: those
 * checks go to the leader.
 */
export class LeasedLimit implements DecidingLimit {
  rule: Rule
  size: number
  readonly width = 1
  readonly #environment: Environment
  readonly #hurry: () => void
  readonly #keys = new Map<string, LeasedKey>()
  /** The keys that need a slice at once. */
  readonly #hungry = new Set<string>()
  #toldMs = 0
  readonly #account: ByteAccount

  /** `hurry` is called where a slice is needed at once. Where there is no room in `account`, which is its own, keys go to the leader. */
  constructor(rule: Rule, environment: Environment, account: ByteAccount, hurry: () => void) {
    this.#account = account
    this.rule = rule
    this.size = meterOfRule(rule).limit
    this.#environment = environment
    this.#hurry = hurry
  }

  change(rule: Rule): void {
    this.rule = rule
    this.size = meterOfRule(rule).limit
  }

  close(): void {
    this.#keys.clear()
    this.#account.clear()
  }

  get isQuiet(): boolean {
    return this.#keys.size === 0
  }

  decides(key: string, cost: number, priority: string | null): boolean {
    // Only the leader knows how much is left in all.
    if (cost === 0 || reservedFrom(this.rule, this.size, priority) > 0) return false
    const nowMs = this.#environment.monotonicMs()
    let known = this.#keys.get(key)
    if (known === undefined) {
      const bytes = KEY_BYTES + key.length
      if (!this.#account.fits(bytes)) return false
      this.#account.add(bytes)
      known = unknownKey(nowMs)
      this.#keys.set(key, known)
    }
    known.askedCount++
    known.askedCost += cost
    endSlices(known, nowMs)
    const left = leftOf(known)
    const isLow = left - cost < known.amount / 2 && nowMs >= known.asksAgainMs
    if (isLow && known.askedCount > 1 && sliceMaxOf(this.size) > 0) {
      this.#hungry.add(key)
      this.#hurry()
    }
    return left >= cost || nowMs < known.refusedUntilMs
  }

  waitMs(key: string, cost: number): number {
    const known = this.#keys.get(key)!
    if (leftOf(known) >= cost) return 0
    if (cost > this.size) return Number.POSITIVE_INFINITY
    const nowMs = this.#environment.monotonicMs()
    return Math.max(1, known.refusedUntilMs - nowMs, known.verdictMs + known.verdict.retryAfterMs - nowMs)
  }

  charge(key: string, cost: number): null {
    const known = this.#keys.get(key)!
    let left = cost
    for (const slice of known.slices) {
      const part = Math.min(left, slice.left)
      slice.left -= part
      slice.used += part
      left -= part
    }
    return null
  }

  verdict(key: string, waitMs: number): Verdict {
    const known = this.#keys.get(key)!
    const passedMs = this.#environment.monotonicMs() - known.verdictMs
    return {
      allowed: waitMs === 0,
      remaining: known.verdict.remaining + leftOf(known),
      resetMs: Math.max(1, Math.ceil(known.verdict.resetMs - passedMs)),
      retryAfterMs: Math.ceil(waitMs),
    }
  }

  count(key: string, cost: number, verdict: Verdict): void {
    const notable = notableOf(this.rule, this.size, verdict)
    countCheck(this.#keys.get(key)!.tally, cost, verdict.allowed, notable)
  }

  reports(countMax: number): readonly KeyReport[] {
    const nowMs = this.#environment.monotonicMs()
    const isBeat = nowMs - this.#toldMs >= syncMsOf(this.rule) / 2
    const reports: KeyReport[] = []
    for (const key of isBeat ? this.#keys.keys() : this.#hungry) {
      if (reports.length === countMax) break
      const known = this.#keys.get(key)
      const report = known === undefined ? null : this.#report(key, known, nowMs)
      if (report !== null) reports.push(report)
    }
    if (isBeat && reports.length < countMax) this.#toldMs = nowMs
    this.#hungry.clear()
    for (const { key } of reports) {
      // Whoever has been told of is the last in the next turn.
      const known = this.#keys.get(key)!
      this.#keys.delete(key)
      this.#keys.set(key, known)
    }
    return reports
  }

  /** null: there is nothing to tell. A key of which nothing is known any more either is forgotten. */
  #report(key: string, known: LeasedKey, nowMs: number): KeyReport | null {
    endSlices(known, nowMs)
    const { tally, over, askedCount, askedCost } = known
    const syncMs = syncMsOf(this.rule)
    const isRefused = nowMs < known.refusedUntilMs
    const holds = leftOf(known)
    const demand = Math.ceil((askedCost * syncMs) / Math.max(nowMs - known.toldMs, syncMs / 2))
    const wants = askedCount > 1 && !isRefused ? Math.max(0, demand - holds) : 0
    known.askedCount = askedCount > 1 ? 1 : 0
    known.askedCost = 0
    known.toldMs = nowMs
    if (wants === 0 && over.length === 0 && tally.usedCost + tally.rejectedCost === 0) {
      if (askedCount === 0 && holds === 0 && !isRefused) {
        this.#keys.delete(key)
        this.#account.add(-KEY_BYTES - key.length)
      }
      return null
    }
    known.tally = emptyTally()
    known.over = []
    return { mode: 'leased', limit: this.rule.name, key, tally, over, holds, wants }
  }

  answered({ key }: KeyReport, answer: KeyAnswer, sentMs: number): void {
    const known = this.#keys.get(key)
    if (answer.mode !== 'leased' || known === undefined) return
    const { slice, verdict } = answer
    const nowMs = this.#environment.monotonicMs()
    const syncMs = syncMsOf(this.rule)
    known.verdict = verdict
    known.verdictMs = nowMs
    if (slice !== null) {
      // Counted from before it was given, so that it ends here before the leader's window does.
      known.slices.push({ id: slice.id, left: slice.amount, used: 0, endsMs: sentMs + slice.lifeMs })
      known.amount = slice.amount
    } else known.asksAgainMs = nowMs + syncMs / 4
    if (!verdict.allowed)
      known.refusedUntilMs = nowMs + Math.min(syncMs, Math.max(syncMs / 4, verdict.retryAfterMs))
  }
}

const NOTHING_KNOWN: Verdict = { allowed: true, remaining: 0, resetMs: 0, retryAfterMs: 0 }

function unknownKey(nowMs: number): LeasedKey {
  return {
    slices: [],
    over: [],
    tally: emptyTally(),
    askedCount: 0,
    askedCost: 0,
    toldMs: nowMs,
    amount: 0,
    refusedUntilMs: 0,
    asksAgainMs: 0,
    verdict: NOTHING_KNOWN,
    verdictMs: 0,
  }
}

function leftOf({ slices }: LeasedKey): number {
  return slices.reduce((sum, { left }) => sum + left, 0)
}

/** Ends slices that are used up or too old. */
function endSlices(known: LeasedKey, nowMs: number): void {
  const isOver = ({ left, endsMs }: OwnSlice) => left === 0 || nowMs >= endsMs
  if (!known.slices.some(isOver)) return
  for (const { id, used } of known.slices.filter(isOver)) known.over.push({ id, used })
  known.slices = known.slices.filter((slice) => !isOver(slice))
}
