import type { Int64 } from '../../../../base/int64.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { NamespaceState } from '../namespace-state.ts'
import { type Contribution, type Contributions, splitIntoContributions } from './contributions.ts'
import { inheritedValuesOf } from './inherited-values.ts'

/**
 * Starts the contributions of the local cluster in one partition. Each timeline issues every second epoch. An
 * inherited value gets the one in between, so it replaces the copies that other clusters got before the backup,
 * and the copies that they got afterwards replace it.
 */
export class LocalEpochs {
  readonly timeline: number
  /** The highest epoch that each timeline has issued, according to this log. */
  readonly #lastEpochs = new Map<number, number>()

  constructor(timeline: number) {
    this.timeline = timeline
  }

  /** Returns a new contribution of `timeline`, with nothing counted. */
  emptyContribution(timeline = this.timeline): Contribution {
    const epoch = (this.#lastEpochs.get(timeline) ?? 0) + (timeline === this.timeline ? 2 : 1)
    return { ...(timeline > 0 && { timeline }), epoch, up: 0, down: 0 }
  }

  /** Returns the contributions with which a counter starts to be shared. Pass no `stored` if it was just cleared. */
  firstContributions(stored: NamespaceState | undefined, name: string, value: Int64): Contributions {
    const inherited = inheritedValuesOf(stored, name).map(
      ([timeline, end]) => [this.emptyContribution(timeline), end] as const,
    )
    return splitIntoContributions(value, this.emptyContribution(), inherited)
  }

  /** Records an epoch that the log contains. */
  observe({ timeline = 0, epoch }: Pick<Contribution, 'timeline' | 'epoch'>): void {
    this.#lastEpochs.set(timeline, Math.max(this.#lastEpochs.get(timeline) ?? 0, epoch))
  }

  /** Yields the events that preserve the epochs of deleted counters. */
  *checkpoint(): Generator<CounterEvent, void, undefined> {
    for (const [timeline, epoch] of this.#lastEpochs) yield { kind: 'epoch', namespace: '', timeline, epoch }
  }
}
