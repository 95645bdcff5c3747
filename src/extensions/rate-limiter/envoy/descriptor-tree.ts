import { compileWildcardPattern } from '../rules/descriptor-matcher.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import { compositeKey, type DescriptorStep } from './imported-rule.ts'
import type { RlsEntry } from './rls-messages.ts'

interface TreeNode<Limit> {
  /** Child nodes by `compositeKey`. */
  readonly children: Map<string, TreeNode<Limit>>
  readonly wildcards: Wildcard<Limit>[]
  limit: Limit | null
}

interface Wildcard<Limit> {
  readonly order: number
  readonly node: TreeNode<Limit>
  /** The text that stands for every matching entry in a counter's key; null if each has its own counter. */
  readonly sharedKey: string | null
  matches(entry: string): boolean
}

/**
 * The imported limits of a domain, matched as envoyproxy/ratelimit matches them. At each level, an entry
 * selects its exact value, else the first matching wildcard, else its key alone. There is no backtracking,
 * and a limit applies only at the descriptor's last entry.
 */
export class DescriptorTree<Limit extends { readonly rule: LimitRule }> {
  readonly #root = emptyNode<Limit>()
  readonly hasReplaces: boolean = false

  constructor(limits: Iterable<readonly [string, Limit]>) {
    const unsorted = new Set<TreeNode<Limit>>()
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
  match(entries: readonly RlsEntry[]): { readonly limit: Limit; readonly key: string } | null {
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
export function descriptorEntryKey({ key, value }: RlsEntry): string {
  return `${key}_${value}`
}

function emptyNode<Limit>(): TreeNode<Limit> {
  return { children: new Map(), wildcards: [], limit: null }
}

/** Returns the child for a step, and adds it if it is missing. */
function getOrCreateChild<Limit>(parent: TreeNode<Limit>, step: DescriptorStep): TreeNode<Limit> {
  const text = compositeKey(step)
  const existing = parent.children.get(text)
  if (existing !== undefined) return existing
  const node = emptyNode<Limit>()
  parent.children.set(text, node)
  if (step.wildcard === undefined) return node
  const { order, anywhere, shared } = step.wildcard
  const [pattern, prefix] = [compileWildcardPattern(text), text.slice(0, -1)]
  const matches = (entry: string) => (anywhere === true ? pattern(entry) !== null : entry.startsWith(prefix))
  parent.wildcards.push({ order, node, sharedKey: shared === true ? text : null, matches })
  return node
}
