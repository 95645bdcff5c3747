import { FirstNames, type Page } from '../../../base/first-names.ts'
import type { StateMap } from '../../../machine/state-map.ts'
import type { Namespace } from '../namespace.ts'
import type { Settings } from '../settings/settings.ts'

/** A namespace as a list has it. */
export interface ListedNamespace {
  readonly name: string
  /** The number of its counters. */
  readonly count: number
  /** null: it has none. */
  readonly settings: Settings | null
}

/** A page of the namespaces that one machine has counters or settings of. The memory budget keeps them few enough to scan at once. */
export function namespacePage(
  namespaces: StateMap<string, Namespace>,
  page: Page,
): readonly ListedNamespace[] {
  const names = new FirstNames(page)
  for (const [name] of namespaces.entries()) names.add(name)
  return names.inOrder().map((name) => {
    const { counts, settings } = namespaces.get(name)!
    return { name, count: counts.size, settings: settings?.given ?? null }
  })
}

/** A page of all namespaces, made of the same page of each machine. The first of these decides about settings. */
export function joinedPage(
  pages: readonly (readonly ListedNamespace[])[],
  page: Page,
): readonly ListedNamespace[] {
  const all = new Map<string, ListedNamespace>()
  const names = new FirstNames(page)
  for (const [machine, own] of pages.entries())
    for (const one of own) {
      const known = all.get(one.name)
      if (known === undefined) {
        names.add(one.name)
        all.set(one.name, machine === 0 ? one : { ...one, settings: null })
      } else all.set(one.name, { ...known, count: known.count + one.count })
    }
  return names.inOrder().map((name) => all.get(name)!)
}
