import { PageCollector, type PageRequest } from '../../../base/page-collector.ts'
import type { CounterEntry } from './counter-event.ts'
import type { NamespaceState } from './namespace-state.ts'

/** The number of counter names scanned in one step, which takes 1 to 2 ms. */
export const NAMES_PER_STEP = 4_000

/**
 * Builds one page of counters in name order by scanning a namespace in small steps. Counters created or
 * deleted during the scan may or may not be included.
 */
export class CounterPageScan {
  readonly #namespace: NamespaceState
  readonly #entries: Generator<CounterEntry, void, undefined>
  readonly #names: PageCollector

  constructor(namespace: NamespaceState, page: PageRequest) {
    this.#namespace = namespace
    this.#names = new PageCollector(page)
    this.#entries = namespace.counts.checkpointEntries()
  }

  /** Scans the next group of counter names. Returns the page if the scan is complete, otherwise null. */
  step(): readonly CounterEntry[] | null {
    for (let remaining = NAMES_PER_STEP; remaining > 0; remaining--) {
      const next = this.#entries.next()
      if (next.done === true) return this.#buildPage()
      this.#names.add(next.value[0])
    }
    return null
  }

  #buildPage(): readonly CounterEntry[] {
    const counts: CounterEntry[] = []
    for (const name of this.#names.sortedNames()) {
      const value = this.#namespace.counts.get(name)
      if (value !== undefined) counts.push([name, value])
    }
    return counts
  }
}
