import type { AskedLimit } from '../check-limits.ts'
import type { KeyAnswer, KeyReport } from '../exchange.ts'
import { Matcher } from '../pattern.ts'
import type { Rule } from '../rule.ts'

/** A limit that this broker decides about by itself, as far as it can, and what it tells the leader of it. */
export interface DecidingLimit extends AskedLimit {
  /** Whether the broker can decide about this check. To be asked before anything else is. */
  decides(key: string, cost: number, priority: string | null): boolean
  /** Replaces the rule with another of the same mode, and keeps the usage. `nowMs` is the leader's time. */
  change(rule: Rule, nowMs: number): void
  /** Whether there is nothing to tell, and nothing to give back. */
  readonly isQuiet: boolean
  /** Hands over the news that are due, at most so many; each is answered, or told again. */
  reports(countMax: number): readonly KeyReport[]
  /** Takes the answer to a report that was sent at `sentMs`, by the monotonic clock. */
  answered(report: KeyReport, answer: KeyAnswer, sentMs: number, nowMs: number): void
  /** Gives back its memory. */
  close(): void
}

/** A limit that a broker has heard of. */
export class KnownLimit {
  readonly rule: Rule
  /** null: its leader decides. */
  readonly deciding: DecidingLimit | null
  readonly #matcher: Matcher

  constructor(rule: Rule, deciding: DecidingLimit | null) {
    this.rule = rule
    this.deciding = deciding
    this.#matcher = new Matcher(rule.match)
  }

  /** See AskedLimit. */
  get width(): number {
    return this.deciding?.width ?? 0
  }

  /** The key under which it counts these descriptors; null: they do not concern it. */
  keyOf(descriptor: Readonly<Record<string, string>>): string | null {
    return this.#matcher.keyOf(descriptor)
  }
}
