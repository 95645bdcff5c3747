import { createMeter } from '../../../base/rate/limit-definition.ts'
import type { LimitResult, Meter } from '../../../base/rate/meter.ts'
import { compileWildcardPattern } from '../../../base/wildcard-pattern.ts'
import type { CheckableLimit, LimitLevel, ReadonlyLimits } from '../checks/evaluate-check.ts'
import type { LimitAction, LimitCheck, LimitCheckTarget } from '../checks/limit-check.ts'
import { LIMIT_KEY_LENGTH_MAX, type LimitRule, stableHashHex } from '../rules/limit-rule.ts'
import type { LeaderLimit } from '../state/leader-limit-state.ts'
import { compositeKey, type DescriptorStep, ENVOY_COUNTERS_NAME } from './imported-rule.ts'
import type { RlsEntry } from './rls-messages.ts'

/**
 * The names of the imported limits that an Envoy request skips because of `replaces`. They are collected
 * from the request's checks among the first `checkCount` of the batch.
 */
export interface ReplacedLimits {
  readonly names: Set<string>
  checkCount: number
}

/**
 * The leader's index of the limits that were imported into a domain from an Envoy configuration. Valid until
 * a limit of the domain changes.
 */
export class ImportedLimits {
  readonly #tree: DescriptorTree
  readonly #counters: LeaderLimit

  /** Builds the index, or returns null if nothing was imported into the domain. */
  static of(limits: ReadonlyLimits<LeaderLimit>): ImportedLimits | null {
    const counters = limits.get(ENVOY_COUNTERS_NAME)
    return counters?.rule.envoy === undefined ? null : new ImportedLimits(limits, counters)
  }

  private constructor(limits: ReadonlyLimits<LeaderLimit>, counters: LeaderLimit) {
    this.#tree = new DescriptorTree(limits.entries())
    this.#counters = counters
  }

  /**
   * Adds to `replaced` the rate limits that an Envoy request's next check disables through `replaces`. Call
   * this until it returns false before calling `resolveLevel` for the check at `index`. The checks of an HTTP
   * batch are independent and replace nothing.
   */
  collectReplaced(checks: readonly LimitCheck[], index: number, replaced: ReplacedLimits): boolean {
    if (!this.#tree.hasReplaces) return false
    const isNextRequest = replaced.checkCount <= index
    if (isNextRequest) {
      replaced.names.clear()
      replaced.checkCount = index
    }
    const target = checks[replaced.checkCount]?.target
    if (target?.kind !== 'descriptor' || target.envoy === undefined) return false
    if (target.envoy.position === 0 && !isNextRequest) return false
    replaced.checkCount++
    const match = target.envoy.override === null ? this.#tree.match(target.envoy.entries) : null
    for (const name of match?.limit.rule.envoy?.replaces ?? []) replaced.names.add(name)
    return true
  }

  /**
   * Returns the rate limit imported from an Envoy configuration that applies to a check's descriptor, with
   * its key, or null.
   */
  resolveLevel(target: LimitCheckTarget, replaced: ReplacedLimits): LimitLevel<ImportedLimit> | null {
    if (target.kind !== 'descriptor') return null
    const entries =
      target.envoy?.entries ?? Object.entries(target.descriptor).map(([key, value]) => ({ key, value }))
    const override = target.envoy?.override ?? null
    if (override !== null) {
      const rule = { ...this.#counters.rule, ...override }
      return this.#createLevel(rule, this.#counters, entries.map(descriptorEntryKey).join('_'))
    }
    const match = this.#tree.match(entries)
    if (match === null) return null
    const { name, unlimited } = match.limit.rule.envoy!
    if (unlimited === true || (name !== undefined && replaced.names.has(name))) return null
    return this.#createLevel(match.limit.rule, match.limit, match.key)
  }

  #createLevel(rule: LimitRule, statistics: LeaderLimit, descriptor: string): LimitLevel<ImportedLimit> {
    const fullKey = `${rule.window} ${descriptor}`
    const key =
      fullKey.length <= LIMIT_KEY_LENGTH_MAX ? fullKey : `${fullKey.slice(0, 200)}#${stableHashHex(fullKey)}`
    return { limit: new ImportedLimit(rule, statistics, this.#counters), key }
  }
}

/**
 * A rate limit imported from Envoy, or an Envoy request's limit override, during one check. It applies its
 * own size and window to the domain's shared usage counters.
 */
class ImportedLimit implements CheckableLimit {
  readonly rule: LimitRule
  readonly size: number
  readonly width: number
  readonly counters: LeaderLimit
  readonly #statistics: LeaderLimit
  readonly #meter: Meter

  constructor(rule: LimitRule, statistics: LeaderLimit, counters: LeaderLimit) {
    this.rule = rule
    this.size = rule.limit
    this.width = counters.width
    this.counters = counters
    this.#statistics = statistics
    this.#meter = statistics === counters ? createMeter(rule) : statistics.usage.meter
  }

  waitMs(key: string, cost: number, _priority: string | null, nowMs: number): number {
    return this.counters.usage.withMeter(this.#meter, (usage) => usage.waitMs(key, cost, 0, nowMs))
  }

  charge(key: string, cost: number, nowMs: number): null {
    this.counters.usage.withMeter(this.#meter, (usage) => usage.charge(key, cost, nowMs))
    return null
  }

  status(key: string, waitMs: number, _priority: string | null, nowMs: number): LimitResult {
    const status = this.counters.usage.withMeter(this.#meter, (usage) => usage.result(key, waitMs, 0, nowMs))
    return { ...status, resetMs: this.#meter.windowEndMs!(nowMs) - nowMs }
  }

  recordCheck(key: string, cost: number, status: LimitResult, nowMs: number): void {
    this.#statistics.recordCheck(key, cost, status, nowMs, this.size)
  }

  applyAction(key: string, action: LimitAction, cost: number, nowMs: number): void {
    this.counters.usage.withMeter(this.#meter, () => this.counters.applyAction(key, action, cost, nowMs))
  }
}

interface TreeNode {
  /** Child nodes by `compositeKey`. */
  readonly children: Map<string, TreeNode>
  readonly wildcards: Wildcard[]
  limit: LeaderLimit | null
}

interface Wildcard {
  readonly order: number
  readonly node: TreeNode
  /**
   * The text that replaces every Envoy descriptor entry matching this wildcard in a rate limit counter's key.
   * Null if each entry has its own counter.
   */
  readonly sharedKey: string | null
  matches(entry: string): boolean
}

/**
 * The imported limits of a domain, matched as envoyproxy/ratelimit matches them. At each level, an entry
 * selects its exact value, else the first matching wildcard, else its key alone. There is no backtracking,
 * and a limit applies only at the descriptor's last entry.
 */
class DescriptorTree {
  readonly #root = emptyNode()
  readonly hasReplaces: boolean = false

  constructor(limits: Iterable<readonly [string, LeaderLimit]>) {
    const unsorted = new Set<TreeNode>()
    for (const [, limit] of limits) {
      const { path = [], replaces } = limit.rule.envoy ?? {}
      if (path.length === 0) continue
      if (replaces !== undefined) this.hasReplaces = true
      let node = this.#root
      for (const step of path) {
        if (step.wildcard !== undefined) unsorted.add(node)
        node = getOrCreateChild(node, step)
      }
      node.limit = limit
    }
    for (const { wildcards } of unsorted) wildcards.sort((a, b) => a.order - b.order)
  }

  /** Returns the limit of a descriptor and the key of its counter, or null if no limit applies. */
  match(entries: readonly RlsEntry[]): LimitLevel<LeaderLimit> | null {
    let node = this.#root
    const parts: string[] = []
    for (const entry of entries) {
      const text = descriptorEntryKey(entry)
      const exact = node.children.get(text)
      const wildcard = exact === undefined ? node.wildcards.find(({ matches }) => matches(text)) : undefined
      const next = exact ?? wildcard?.node ?? node.children.get(entry.key)
      if (next === undefined) return null
      const shared = wildcard?.sharedKey ?? null
      const prefix = `${entry.key}_`
      parts.push(shared === null ? text : shared.startsWith(prefix) ? shared : prefix + shared)
      node = next
    }
    return node.limit === null ? null : { limit: node.limit, key: parts.join('_') }
  }
}

/** Returns the `key_value` string by which envoyproxy/ratelimit matches and counts a descriptor entry. */
function descriptorEntryKey({ key, value }: RlsEntry): string {
  return `${key}_${value}`
}

function emptyNode(): TreeNode {
  return { children: new Map(), wildcards: [], limit: null }
}

/** Returns the child node for one level of an Envoy rate limit descriptor, and adds it if it is missing. */
function getOrCreateChild(parent: TreeNode, step: DescriptorStep): TreeNode {
  const text = compositeKey(step)
  const existing = parent.children.get(text)
  if (existing !== undefined) return existing
  const node = emptyNode()
  parent.children.set(text, node)
  if (step.wildcard === undefined) return node
  const { order, anywhere, shared } = step.wildcard
  const pattern = compileWildcardPattern(text)
  const prefix = text.slice(0, -1)
  const matches = (entry: string) => (anywhere === true ? pattern(entry) !== null : entry.startsWith(prefix))
  parent.wildcards.push({ order, node, sharedKey: shared === true ? text : null, matches })
  return node
}
