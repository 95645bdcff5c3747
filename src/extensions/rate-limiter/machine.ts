import type { Owner } from '../../base/owner.ts'
import type { KeptRow } from '../../base/rate/keyed-limit.ts'
import { SteadyClock } from '../../base/rate/steady-clock.ts'
import { type VersionCondition, versionFault } from '../../base/version-condition.ts'
import type { TimerChange } from '../../machine/machine.ts'
import { StateMap } from '../../machine/state-map.ts'
import { MemoryPool } from '../../machine/system/memory-account.ts'
import type { DefinitionStatus, Denials } from '../../machine/system/service-access.ts'
import type { SystemDecision, SystemMachine, SystemNow } from '../../machine/system/system-machine.ts'
import type { SystemSample } from '../../machine/system/system-metric.ts'
import type { CheckResult } from './check-limits.ts'
import { type CheckProgress, checkSome } from './check-turn.ts'
import { ImportedLimits } from './envoy/imported-limits.ts'
import { type Exchange, type Exchanged, Exchanges } from './exchange.ts'
import type { KeyUse } from './frequent-keys.ts'
import { HeldLimit, type LimitCounts, type Tell } from './held-limit.ts'
import type { LimitCheck } from './limit-check.ts'
import { LimitEvents } from './limit-events.ts'
import { LimitMemory } from './limit-memory.ts'
import { countOf } from './limit-metrics.ts'
import { type Rule, rightsOfRule } from './rule.ts'
import { versionOf } from './rule-version.ts'
import { fromStoredRule, type StoredRule, toStoredRule } from './stored-rule.ts'
import { keepsThrottles, THROTTLE_RULE, type Throttle, type Throttled, throttleAll } from './throttle.ts'
import type { TopList } from './top-keys.ts'
import { UsedKeys } from './used-keys.ts'

/** A command about the limits of a domain. */
export type LimiterCommand = { readonly domain: string } & (
  | {
      readonly kind: 'set'
      readonly rule: Rule
      readonly owner?: Owner | undefined
      readonly condition?: VersionCondition
    }
  | { readonly kind: 'delete'; readonly name: string; readonly condition?: VersionCondition }
  /** null: all of them. */
  | { readonly kind: 'list'; readonly name: string | null }
  | { readonly kind: 'top'; readonly name: string; readonly by: keyof KeyUse }
  /** All limits, as they are in a second. `asked`: the ticket to answer, when it is over. */
  | { readonly kind: 'watch'; readonly asked?: number }
  | CheckCommand
  | ThrottleCommand
  /** The news of a broker that decides by itself. */
  | ({ readonly kind: 'exchange' } & Exchange)
  /** Has what was used written down. */
  | { readonly kind: 'sync' }
  /** Has the topics told that limits name. */
  | { readonly kind: 'tell' }
)

interface CheckCommand {
  readonly kind: 'check'
  readonly checks: readonly LimitCheck[]
  /** The results by now, the ticket to answer, and what is to be written down with that, where it took more than one turn. */
  readonly begun?: CheckProgress
}

/** Checks that bring their limits along. */
interface ThrottleCommand {
  readonly kind: 'throttle'
  readonly asked: readonly Throttle[]
  /** The ticket to answer, where the limit that keeps their use had to be made. */
  readonly ticket?: number
}

/** The events of the limiter: each sets a whole value. */
export type LimiterEvent = { readonly domain: string; readonly name: string } & (
  | {
      readonly kind: 'rule'
      readonly rule: StoredRule
      readonly secret: number
      /** The time at which usage is converted to the new rule. If absent, usage that needs a conversion is dropped. */
      readonly atMs?: number
      /** In checkpoints: see HeldLimit.slotCount. */
      readonly slotCount?: number
      readonly owner?: Owner | undefined
    }
  | { readonly kind: 'deleted' }
  /** The use of some keys, as it was at the time of the event. `bytes`: see `LimitMemory.restoredBytes`. */
  | { readonly kind: 'use'; readonly rows: readonly KeptRow[]; readonly bytes?: number }
)

/** A limit, and what is counted about it. */
export interface LimitState {
  readonly rule: Rule
  readonly counts: LimitCounts
  readonly owner?: Owner | undefined
  /** Why the limit writes no events. */
  readonly denial?: string | undefined
}

export type LimiterReply =
  /** To `set`, `delete`, `list` and `watch`: the limits that it was about, as they were before; `set` is answered with none where it was new. */
  | { readonly limits: readonly LimitState[] }
  /** `nowMs`: the time of the checks. */
  | { readonly results: readonly CheckResult[]; readonly nowMs: number }
  | { readonly tooMany: string }
  /** To `set`: the limit cannot be changed now, but can be in a few seconds. */
  | { readonly busy: string }
  /** To `throttle`. */
  | { readonly throttled: readonly Throttled[] }
  | Exchanged
  /** To `set` and `delete`: their condition does not hold. */
  | { readonly changed: string }
  /** To `top`; null: there is no such limit. */
  | { readonly top: TopList | null }

type Limit = HeldLimit<LimitMemory>
type Decision = SystemDecision<LimiterCommand, LimiterEvent, LimiterReply>

/** The time after which use is on the disk: a crash forgets no more than that. */
const SYNC_MS = 1_000
/** The time of which an event tells. */
const TELL_MS = 1_000
/** The time between two looks at all limits. */
const WATCH_MS = 1_000
/** The pause between two writes, where one was not enough for all that has changed. */
const SYNC_MORE_MS = 5
/** Some milliseconds of work. */
const SYNC_BYTES_MAX = 128 * 1024
const EVENT_BYTES_MAX = 64 * 1024
/** The work of looking at a key while the log begins anew, beside its numbers, and the most between two pauses. */
const ROW_WORK = 16
const PORTION_WORK_MAX = 32_000
/** The most limits of one domain, because a descriptor is matched against all of them. */
const LIMITS_MAX = 1_000

/**
 * The limits of some domains. Which limits there are is in the log before it is answered. What was used of them is counted in memory, so
 * that a check costs no disk, and written down once in a second.
 */
export class LimiterMachine implements SystemMachine<LimiterCommand, LimiterEvent, LimiterReply> {
  readonly #domains = new StateMap<string, StateMap<string, Limit>>()
  /** By domain. Built for the first check after a change. */
  readonly #imported = new Map<string, ImportedLimits>()
  readonly #memory: MemoryPool
  readonly #clock = new SteadyClock()
  #nowMs = 0
  /** Whether the timer is set by which use is written down. */
  #isSyncing = false
  readonly #events = new LimitEvents()
  /** Whether the timer is set by which topics are told. */
  #isTelling = false
  /** Counts the limits whose use was written down. */
  #syncFrom = 0
  readonly #exchanges = new Exchanges()
  /** Tells this life of the machine from others, and counts the changes of limits in it. */
  #life: string | null = null
  #changeCount = 0

  constructor(memory = new MemoryPool()) {
    this.#memory = memory
  }

  decide(command: LimiterCommand, ticket: number, now: SystemNow): Decision {
    this.#nowMs = this.#clock.read(now.wallMs, now.monotonicMs)
    const { domain } = command
    const changed = this.#versionFault(command)
    if (changed !== null) return { events: [], replies: [{ ticket, reply: { changed } }] }
    switch (command.kind) {
      case 'check':
        return this.#check(domain, command, ticket, now)
      case 'throttle':
        return this.#throttle(domain, command, ticket, now)
      case 'exchange':
        return this.#exchange(command, ticket, now)
      case 'sync':
        return this.#sync()
      case 'tell':
        this.#isTelling = false
        return { events: [], effects: this.#events.take(now) }
      case 'list':
        return {
          events: [],
          replies: [{ ticket, reply: { limits: this.#states(domain, command.name, now) } }],
        }
      case 'watch': {
        const { asked } = command
        if (asked !== undefined)
          return {
            events: [],
            replies: [{ ticket: asked, reply: { limits: this.#states(domain, null, now) } }],
          }
        const again: LimiterCommand = { ...command, asked: ticket }
        return { events: [], timers: [{ key: `watch ${ticket}`, delayMs: WATCH_MS, command: again }] }
      }
      case 'top': {
        const limit = this.#domains.get(domain)?.get(command.name)
        const top = limit?.topKeys.list(command.by, this.#nowMs) ?? null
        return { events: [], replies: [{ ticket, reply: { top } }] }
      }
      case 'delete': {
        const { name } = command
        const limits = this.#states(domain, name, now)
        return {
          events: limits.length === 0 ? [] : [{ kind: 'deleted', domain, name }],
          replies: [{ ticket, reply: { limits } }],
        }
      }
      case 'set': {
        const { rule, owner } = command
        const limits = this.#states(domain, rule.name, now)
        const tooMany = this.#rejection(domain, rule, owner)
        if (tooMany !== null) return { events: [], replies: [{ ticket, reply: { tooMany } }] }
        const before = this.#domains.get(domain)?.get(rule.name)
        const isConverted = before?.needsConversion(rule) === true
        if (isConverted && !before.keyed.canConvert)
          return { events: [], replies: [{ ticket, reply: STILL_CONVERTING }] }
        const stored = {
          rule: toStoredRule(rule),
          secret: now.random(),
          ...(before && { atMs: this.#nowMs }),
        }
        return {
          events: [{ kind: 'rule', domain, name: rule.name, owner, ...stored }],
          replies: [{ ticket, reply: { limits } }],
          timers: isConverted ? this.#timersOfUse(domain) : [],
        }
      }
    }
  }

  /** The log may begin anew before anybody asks: what was used is to be said as it is now. */
  resume(now: SystemNow): Decision {
    this.#nowMs = this.#clock.read(now.wallMs, now.monotonicMs)
    const isConverting = this.#all().some(({ keyed }) => keyed.isConverting)
    return { events: [], timers: isConverting ? this.#timersOfUse('') : [] }
  }

  /** Returns why a limit cannot be saved, or null if it is within all limits. */
  #rejection(domain: string, rule: Rule, owner: Owner | undefined): string | null {
    const limits = this.#domains.get(domain) ?? NO_LIMITS
    const known = limits.get(rule.name)?.memory
    const reason =
      known === undefined && limits.size >= LIMITS_MAX
        ? `domain ${domain} has the maximum of ${LIMITS_MAX} rate limits`
        : (known ?? new LimitMemory(this.#memory, domain, rule.name)).rejection(rule, owner)
    return reason === null ? null : `cannot save the rate limit: ${reason}: delete unused limits`
  }

  #versionFault(command: LimiterCommand): string | null {
    if ((command.kind !== 'set' && command.kind !== 'delete') || command.condition === undefined) return null
    const name = command.kind === 'set' ? command.rule.name : command.name
    const limit = this.#domains.get(command.domain)?.get(name)
    return versionFault(command.condition, limit === undefined ? null : versionOf(limit.rule))
  }

  apply(event: LimiterEvent): void {
    const { domain, name } = event
    const limits = this.#domains.get(domain)
    const limit = limits?.get(name)
    if (event.kind !== 'use') {
      this.#changeCount++
      this.#imported.delete(domain)
    }
    switch (event.kind) {
      case 'use':
        if (limit === undefined) return
        limit.memory.restoredBytes = event.bytes
        for (const row of event.rows) limit.keyed.restore(row)
        limit.memory.restoredBytes = undefined
        return
      case 'deleted':
        if (limit === undefined) return
        limit.close()
        limits!.delete(name)
        if (limits!.size === 0) this.#domains.delete(domain)
        return
      case 'rule': {
        const rule = fromStoredRule(event.rule)
        const { secret, atMs, slotCount } = event
        if (limit !== undefined && (atMs !== undefined || !limit.needsConversion(rule))) {
          limit.change(rule, atMs ?? 0, slotCount)
          limit.owner = event.owner
          limit.memory.define(rule, event.owner)
          return
        }
        const others = limits ?? new StateMap<string, Limit>()
        if (limits === undefined) this.#domains.set(domain, others)
        limit?.close()
        const tell: Tell = (topic, key, notable, count) =>
          this.#events.add({ topic, owner: held.owner, domain, limit: name, key }, notable, count)
        const memory = new LimitMemory(this.#memory, domain, name)
        memory.define(rule, event.owner)
        memory.isConverting = () => held.keyed.isConverting
        const held = new HeldLimit(rule, secret, memory, tell, this.#changeCount, slotCount)
        held.owner = event.owner
        others.set(name, held)
      }
    }
  }

  *checkpoint(): Generator<LimiterEvent | null, void, undefined> {
    for (const [domain, limits] of this.#domains.entriesOfNow())
      for (const [name, limit] of limits.entriesOfNow()) {
        const { rule, secret, slotCount, owner } = limit
        yield {
          kind: 'rule',
          domain,
          name,
          rule: toStoredRule(rule),
          secret,
          ...(slotCount > 0 && { slotCount }),
          owner,
        }
        // Another limit may take its name meanwhile.
        for (const rows of this.#portions(limit, () => limits.get(name) === limit))
          yield rows === null ? null : { kind: 'use', domain, name, rows, bytes: limit.memory.usedBytes }
      }
  }

  /** All that is used of a limit while it `isThere`, in portions that are of one moment each. null: nothing was found for a while. */
  *#portions(
    { keyed }: HeldLimit,
    isThere: () => boolean,
  ): Generator<readonly KeptRow[] | null, void, undefined> {
    let rows: KeptRow[] = []
    let byteLength = 0
    let work = 0
    for (const row of keyed.rows(() => this.#nowMs)) {
      if (!isThere()) return
      if (row !== null) {
        rows.push(row)
        byteLength += bytesOf(row)
      }
      work += ROW_WORK + keyed.width
      if (byteLength < EVENT_BYTES_MAX && work < PORTION_WORK_MAX) continue
      if (rows.length > 0) yield rows
      if (byteLength < EVENT_BYTES_MAX) yield null
      rows = []
      byteLength = 0
      work = 0
    }
    if (rows.length > 0) yield rows
  }

  *statuses({ denialOf }: Denials): Iterable<DefinitionStatus> {
    for (const [domain, limits] of this.#domains.entries())
      for (const [name, { owner, rule }] of limits.entries())
        yield [`${domain}/${name}`, denialOf(owner, rule, () => rightsOfRule(domain, rule))]
  }

  *samples(metric: string): Generator<SystemSample, void, undefined> {
    const count = countOf(metric)
    for (const [domain, limits] of this.#domains.entries())
      for (const [limit, { counts }] of limits.entries())
        yield { labels: { domain, limit }, value: counts[count] }
  }

  #states(domain: string, name: string | null, now: SystemNow): readonly LimitState[] {
    const limits = this.#domains.get(domain)
    if (limits === undefined) return []
    const one = name === null ? undefined : limits.get(name)
    const all =
      name === null ? [...limits.entries()].map(([, limit]) => limit) : one === undefined ? [] : [one]
    return all.map(({ rule, counts, owner }) => ({
      rule,
      counts,
      owner,
      denial: now.denialOf(owner, rule, () => rightsOfRule(domain, rule)) ?? undefined,
    }))
  }

  /** Answers many checks over several turns, so that nobody else waits for long. */
  #check(domain: string, { checks, begun }: CheckCommand, ticket: number, now: SystemNow): Decision {
    const limits = this.#domains.get(domain) ?? NO_LIMITS
    const progress = begun ?? {
      results: [],
      asked: ticket,
      used: now.isKept(ticket) ? new UsedKeys() : null,
      replaced: { names: new Set<string>(), checkCount: 0 },
    }
    const { results, asked, used } = progress
    const imported = this.#imported.get(domain) ?? ImportedLimits.of(limits)
    if (imported !== null) this.#imported.set(domain, imported)
    checkSome(limits, imported, checks, progress, this.#nowMs)
    const timers = this.#timersOfUse(domain)
    if (results.length === checks.length) {
      const reply = { results, nowMs: this.#nowMs }
      const events = used === null ? [] : this.#eventsOf(domain, used)
      return { events, replies: [{ ticket: asked, reply, isVolatile: true }], timers }
    }
    const command: LimiterCommand = { kind: 'check', domain, checks, begun: progress }
    return { events: [], timers: [...timers, { key: `check ${asked}`, delayMs: 0, command, queue: domain }] }
  }

  #eventsOf(domain: string, used: UsedKeys): readonly LimiterEvent[] {
    const limits = this.#domains.get(domain) ?? NO_LIMITS
    return Array.from(used.rows(limits, this.#nowMs, bytesOf), (use) => ({ kind: 'use', domain, ...use }))
  }

  /** The first of these commands makes the limit that keeps their use. */
  #throttle(domain: string, command: ThrottleCommand, ownTicket: number, now: SystemNow): Decision {
    const { asked, ticket = ownTicket } = command
    const limit = this.#domains.get(domain)?.get(THROTTLE_RULE.name)
    if (limit === undefined || !keepsThrottles(limit)) {
      const tooMany = limit === undefined ? this.#rejection(domain, THROTTLE_RULE, undefined) : null
      if (tooMany !== null) return { events: [], replies: [{ ticket, reply: { tooMany } }] }
      const rule = { kind: 'rule', rule: THROTTLE_RULE, secret: now.random() } as const
      return {
        events: [{ ...rule, domain, name: THROTTLE_RULE.name }],
        timers: [{ key: `throttle ${ticket}`, delayMs: 0, command: { ...command, domain, ticket } }],
      }
    }
    const throttled = throttleAll(limit, asked, this.#nowMs)
    const replies = [{ ticket, reply: { throttled }, isVolatile: true }]
    return { events: [], replies, timers: this.#timersOfUse(domain) }
  }

  #exchange(command: Exchange & { readonly domain: string }, ticket: number, now: SystemNow): Decision {
    const { domain, version: known } = command
    const limits = this.#domains.get(domain) ?? NO_LIMITS
    const nowMs = this.#nowMs
    this.#life ??= now.uniqueId()
    const version = `${this.#life} ${this.#changeCount}`
    const rules = version === known ? null : Array.from(limits.entries(), ([, { rule }]) => rule)
    const [life, changeCount] = known?.split(' ') ?? []
    // What another leader knew is in the log.
    const knownCount = life === this.#life ? Number(changeCount) : Number.POSITIVE_INFINITY
    const answers = this.#exchanges.take(limits, command, knownCount, nowMs, now.random)
    return {
      events: [],
      replies: [{ ticket, reply: { nowMs, version, rules, answers }, isVolatile: true }],
      timers: command.keys.length === 0 ? [] : this.#timersOfUse(domain),
    }
  }

  /** The timers that are missing now that something was used. */
  #timersOfUse(domain: string): readonly TimerChange<LimiterCommand>[] {
    const timers: TimerChange<LimiterCommand>[] = this.#isSyncing ? [] : [syncAfter(SYNC_MS)]
    this.#isSyncing = true
    if (!this.#isTelling && !this.#events.isEmpty) {
      this.#isTelling = true
      timers.push({ key: 'tell', delayMs: TELL_MS, command: { kind: 'tell', domain } })
    }
    return timers
  }

  /** Writes down what was used since the last time; where that is too much for once, the next time begins behind it. */
  #sync(): Decision {
    const events: LimiterEvent[] = []
    const all = this.#all()
    const converting = all.filter(({ keyed }) => keyed.isConverting)
    converting[this.#syncFrom % converting.length]?.keyed.convertSome(this.#nowMs)
    let left = SYNC_BYTES_MAX
    let isAll = true
    for (let count = 0; count < all.length && isAll; count++) {
      const { domain, name, keyed, memory } = all[this.#syncFrom++ % all.length]!
      const rows: KeptRow[] = []
      isAll = keyed.takeChanged((row) => {
        rows.push(row)
        // Whether they are written or not, all numbers are looked at.
        left -= bytesOf(row) + keyed.width
        return left > 0 ? 'more' : 'enough'
      }, this.#nowMs)
      if (rows.length > 0) events.push({ kind: 'use', domain, name, rows, bytes: memory.usedBytes })
    }
    this.#isSyncing = !isAll || converting.some(({ keyed }) => keyed.isConverting)
    return { events, timers: this.#isSyncing ? [syncAfter(SYNC_MORE_MS)] : [] }
  }

  #all() {
    return [...this.#domains.entries()].flatMap(([domain, limits]) =>
      [...limits.entries()].map(([name, { keyed, memory }]) => ({ domain, name, keyed, memory })),
    )
  }
}

const STILL_CONVERTING = {
  busy: 'cannot change the rate limit yet: its recorded usage is still being converted after earlier changes',
}

const NO_LIMITS = new StateMap<string, Limit>()

function syncAfter(delayMs: number) {
  return { key: 'sync', delayMs, command: { kind: 'sync', domain: '' } } as const
}

/** Bytes of a row in the log, no less than it comes to. */
function bytesOf({ key, cells }: KeptRow): number {
  return 32 + 3 * key.length + 9 * cells.length
}
