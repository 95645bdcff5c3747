import type { PageRequest } from '../../../base/page-collector.ts'
import type { SortedStateMap } from '../../../state-machine/sorted-state-map.ts'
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

/** Returns a page of the counter namespaces on one partition. */
export function namespacePage(
  namespaces: SortedStateMap<NamespaceState>,
  page: PageRequest,
): readonly NamespaceSummary[] {
  return namespaces
    .page(page)
    .map(([name, { counts, settings }]) => ({ name, count: counts.size, settings: settings?.config ?? null }))
}

/**
 * Merges the namespace pages of all partitions into one page, and sums their numbers of counters. Settings
 * come from the first partition, which is authoritative.
 */
export function mergeNamespacePages(
  pages: readonly { readonly namespaces: readonly NamespaceSummary[] }[],
  page: PageRequest,
): readonly NamespaceSummary[] {
  const settings = new Map(pages[0]!.namespaces.map((summary) => [summary.name, summary.settings]))
  const counts = new Map<string, number>()
  for (const { namespaces } of pages)
    for (const { name, count } of namespaces) counts.set(name, (counts.get(name) ?? 0) + count)
  const names = [...counts.keys()].sort().slice(0, page.limit)
  return names.map((name) => ({ name, count: counts.get(name)!, settings: settings.get(name) ?? null }))
}
