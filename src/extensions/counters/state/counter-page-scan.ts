import { PageCollector, type PageRequest } from '../../../base/page-collector.ts'
import type { Steps } from '../../../base/time-slice.ts'
import type { CounterEntry } from './counter-event.ts'
import type { NamespaceState } from './namespace-state.ts'

/** The number of counter names scanned in one step, which takes 1 to 2 ms. */
export const NAMES_PER_STEP = 4_000

/**
 * Builds one page of counters in name order by scanning a namespace in small steps. Counters created or
 * deleted during the scan may or may not be included.
 */
export function* scanCounterPage(
  stored: NamespaceState | undefined,
  page: PageRequest,
): Steps<CounterEntry[]> {
  if (stored === undefined) return []
  const names = new PageCollector(page)
  let scannedCount = 0
  for (const [name] of stored.counts.checkpointEntries()) {
    names.add(name)
    if (++scannedCount % NAMES_PER_STEP === 0) yield
  }
  const existing = names.sortedNames().filter((name) => stored.counts.has(name))
  return existing.map((name) => [name, stored.counts.get(name)!])
}
