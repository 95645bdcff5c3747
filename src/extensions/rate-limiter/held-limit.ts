import type { ByteAccount } from '../../base/byte-account.ts'
import type { Owner } from '../../base/owner.ts'
import { KEYS_DEFAULT } from '../../base/rate/definition.ts'
import { hashSecret } from '../../base/rate/key-hash.ts'
import { KeyedLimit } from '../../base/rate/keyed-limit.ts'
import type { Verdict } from '../../base/rate/meter.ts'
import type { AskedLimit } from './check-limits.ts'
import type { Action } from './limit-check.ts'
import type { Notable } from './limit-events.ts'
import { Matcher } from './pattern.ts'
import { changeRule, keepsRows, meterOfRule, type Rule, reservedFrom, syncMsOf } from './rule.ts'
import { Slices, sliceMaxOf } from './slices.ts'
import { notableOf, type Tally } from './tally.ts'
import { TopKeys } from './top-keys.ts'

/** The counts of a limit since its machine began: of checks, each by what came of it. */
export interface LimitCounts {
  readonly allowed: number
  /** Of the allowed: those after which less than a fifth of the limit was left. */
  readonly near: number
  readonly rejected: number
  /** Checks that a limit in the shadow would have rejected. */
  readonly shadow: number
  /** Keys whose use is kept, and those that had to make room for others. */
  readonly keys: number
  readonly evicted: number
}

/** Tells a topic of so many checks for a key. */
export type Tell = (topic: string, key: string, notable: Notable, count: number) => void

/** A slice as the broker that has it knows it. */
export interface GivenSlice {
  readonly id: number
  readonly amount: number
  /** Time from now on after which nothing of it may be used any more. */
  readonly lifeMs: number
}

/** The time that a broker has to say what became of a slice, once that is over. */
const TELL_MS = 1_000

/** A limit as its machine holds it, and what is counted about it. */
export class HeldLimit<Memory extends ByteAccount = ByteAccount> implements AskedLimit {
  rule: Rule
  owner: Owner | undefined
  readonly secret: number
  /** The number of the change by which it came, in its machine. */
  readonly since: number
  /** For `concurrency`: the highest limit so far, so that lowering the limit drops no lease. */
  slotCount: number
  readonly keyed: KeyedLimit
  readonly topKeys: TopKeys
  readonly memory: Memory
  readonly #tell: Tell
  #matcher: Matcher
  /** null: no broker has had one. */
  #slices: Slices | null = null
  readonly #counts = { allowed: 0, near: 0, rejected: 0, shadow: 0 }

  constructor(rule: Rule, secret: number, memory: Memory, tell: Tell, since = 0, slotCount = 0) {
    this.rule = rule
    this.since = since
    this.slotCount = slotCountOf(rule, slotCount)
    this.#tell = tell
    this.secret = secret
    this.memory = memory
    const room = { keysMax: rule.keys ?? KEYS_DEFAULT, secret: hashSecret(secret), account: memory }
    this.keyed = new KeyedLimit(meterOfRule(rule, this.slotCount), room)
    this.topKeys = new TopKeys(memory)
    this.#matcher = new Matcher(rule.match)
  }

  /** Whether changing to `rule` requires converting the recorded usage. */
  needsConversion(rule: Rule): boolean {
    return !keepsRows(this.keyed, this.rule, rule, meterOfRule(rule, slotCountOf(rule, this.slotCount)))
  }

  /** Replaces the rule. The units that each key has used at `nowMs` still count. */
  change(rule: Rule, nowMs: number, slotCount = 0): void {
    this.slotCount = slotCountOf(rule, Math.max(slotCount, this.slotCount))
    changeRule(this.keyed, this.rule, rule, meterOfRule(rule, this.slotCount), nowMs)
    this.rule = rule
    this.#matcher = new Matcher(rule.match)
  }

  /** Gives back its memory. */
  close(): void {
    this.memory.clear()
  }

  get size(): number {
    return this.keyed.limit
  }

  get width(): number {
    return this.keyed.width
  }

  keyOf(descriptor: Readonly<Record<string, string>>): string | null {
    return this.#matcher.keyOf(descriptor)
  }

  waitMs(key: string, cost: number, priority: string | null, nowMs: number): number {
    const reserved = reservedFrom(this.rule, this.size, priority)
    if (this.#slices === null) return this.keyed.waitMs(key, cost, reserved, nowMs)
    this.#chargeDue(nowMs)
    const waitMs = this.keyed.waitMs(key, cost, reserved + this.#slices.reserved(key), nowMs)
    if (waitMs < Number.POSITIVE_INFINITY) return waitMs
    // What brokers have of it is used or comes back soon.
    return Math.max(syncMsOf(this.rule), this.keyed.waitMs(key, cost, reserved, nowMs))
  }

  charge(key: string, cost: number, nowMs: number): number | null {
    this.keyed.charge(key, cost, nowMs)
    return this.keyed.leaseOf(key)
  }

  verdict(key: string, waitMs: number, priority: string | null, nowMs: number): Verdict {
    const reserved = reservedFrom(this.rule, this.size, priority) + (this.#slices?.reserved(key) ?? 0)
    return this.keyed.verdict(key, waitMs, reserved, nowMs)
  }

  count(key: string, cost: number, verdict: Verdict, nowMs: number, size = this.size): void {
    const { allowed } = verdict
    this.topKeys.add(key, cost, allowed, nowMs)
    if (allowed) this.#counts.allowed++
    const notable = notableOf(this.rule, size, verdict)
    if (notable !== null) this.#notable(key, notable, 1)
  }

  /** Does to a key's use what is no check. */
  act(key: string, action: Action, cost: number, nowMs: number): void {
    switch (action.kind) {
      case 'refund':
        this.keyed.charge(key, -cost, nowMs)
        break
      case 'penalty':
        this.keyed.charge(key, cost, nowMs)
        break
      case 'reset':
        this.keyed.reset(key)
        break
      case 'block':
        this.keyed.block(key, action.forMs, nowMs)
        break
      case 'release':
        for (const { name, lease } of action.leases)
          if (name === this.rule.name) this.keyed.release(key, lease, nowMs)
    }
  }

  /** Counts checks that were decided elsewhere. */
  countAll(key: string, tally: Tally, nowMs: number): void {
    const { usedCost, rejectedCost } = tally
    if (usedCost > 0) this.topKeys.add(key, usedCost, true, nowMs)
    if (rejectedCost > 0) this.topKeys.add(key, rejectedCost, false, nowMs)
    this.#counts.allowed += tally.allowed
    for (const notable of NOTABLE) if (tally[notable] > 0) this.#notable(key, notable, tally[notable])
  }

  #notable(key: string, notable: Notable, count: number): void {
    this.#counts[notable] += count
    if (this.rule.events !== undefined) this.#tell(this.rule.events, key, notable, count)
  }

  /**
   * Gives a broker that `holds` so much already up to `wanted` more of a key: nobody else can use it until the broker has said what it
   * has used, which is charged then. null: there is nothing to give, or too little.
   */
  give(id: number, key: string, wanted: number, holds: number, nowMs: number): GivenSlice | null {
    this.#slices ??= new Slices(this.memory)
    if (this.waitMs(key, 1, null, nowMs) > 0 || this.#slices.isFull(key)) return null
    const { remaining } = this.verdict(key, 0, null, nowMs)
    const amount = Math.min(wanted, remaining, sliceMaxOf(this.size) - holds)
    if (amount <= 0) return null
    const windowEndMs = this.keyed.endOf(nowMs)
    const lifeMs = Math.min(syncMsOf(this.rule), windowEndMs - nowMs)
    this.#slices.add(id, { key, amount, windowEndMs, givenMs: nowMs, dueMs: nowMs + lifeMs + TELL_MS })
    return { id, amount, lifeMs }
  }

  /** Takes back a slice of which a broker has used so much. One that nobody knows was given by another leader. */
  takeBack(id: number, key: string, used: number, nowMs: number): void {
    const windowEndMs = this.#slices?.end(id)?.windowEndMs ?? Number.POSITIVE_INFINITY
    if (nowMs < windowEndMs) this.keyed.charge(key, used, nowMs)
  }

  /** Charges slices whose brokers have not told of them: they may have used all. */
  #chargeDue(nowMs: number): void {
    for (let slice = this.#slices!.endDue(nowMs); slice !== null; slice = this.#slices!.endDue(nowMs))
      if (nowMs < slice.windowEndMs) this.keyed.charge(slice.key, slice.amount, nowMs)
  }

  get counts(): LimitCounts {
    return { ...this.#counts, keys: this.keyed.keyCount, evicted: this.keyed.evictionCount }
  }
}

function slotCountOf({ algorithm, limit }: Rule, before: number): number {
  return algorithm === 'concurrency' ? Math.max(limit, before) : 0
}

const NOTABLE = ['near', 'rejected', 'shadow'] as const
