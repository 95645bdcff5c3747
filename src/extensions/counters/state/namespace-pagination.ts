import { PageCollector, type PageRequest } from '../../../base/page-collector.ts'
import type { StateMap } from '../../../state-machine/state-map.ts'
import type { NamespaceState } from './namespace-state.ts'
import type { NamespaceSettings } from './settings/namespace-settings.ts'

/** One entry in a listing of counter namespaces. */
export interface NamespaceSummary {
  readonly name: string
  /** The number of counters in the namespace. */
  readonly count: number
  /** The namespace's settings, or null if it has none. */
  readonly settings: NamespaceSettings | null
}

/**
 * Returns a page of the counter namespaces on one partition. The memory limit keeps them few enough to scan
 * in one step.
 */
export function namespacePage(
  namespaces: StateMap<string, NamespaceState>,
  page: PageRequest,
): readonly NamespaceSummary[] {
  const names = new PageCollector(page)
  for (const [name] of namespaces.entries()) names.add(name)
  return names.sortedNames().map((name) => {
    const { counts, settings } = namespaces.get(name)!
    return { name, count: counts.size, settings: settings?.config ?? null }
  })
}

/**
 * Merges the namespace pages of all partitions into one page, and sums their numbers of counters. Settings
 * come from the first partition, which is authoritative.
 */
export function mergeNamespacePages(
  pages: readonly (readonly NamespaceSummary[])[],
  page: PageRequest,
): readonly NamespaceSummary[] {
  const merged = new Map<string, NamespaceSummary>()
  const names = new PageCollector(page)
  for (const [machine, summaries] of pages.entries())
    for (const summary of summaries) {
      const existing = merged.get(summary.name)
      if (existing === undefined) {
        names.add(summary.name)
        merged.set(summary.name, machine === 0 ? summary : { ...summary, settings: null })
      } else merged.set(summary.name, { ...existing, count: existing.count + summary.count })
    }
  return names.sortedNames().map((name) => merged.get(name)!)
}
