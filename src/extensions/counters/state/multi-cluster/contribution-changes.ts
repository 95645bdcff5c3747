import type { Int64 } from '../../../../base/int64.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { NamespaceState } from '../namespace-state.ts'
import { StagedMap } from '../staged-map.ts'
import {
  type Contributions,
  contributionsBytes,
  importContributions,
  resetContributions,
  withIncrement,
} from './contributions.ts'
import type { LocalEpochs } from './local-epochs.ts'

/** Merges what another cluster knows of a counter. Repeated or late merges are harmless. */
export interface ContributionMerge {
  readonly kind: 'merge'
  readonly name: string
  /** The other cluster's copies of the local cluster's contributions have the origin `LOCAL_ORIGIN`. */
  readonly parts: Omit<Contributions, 'own'>
  /** The other cluster's distinct count, as a valid serialized HyperLogLog. */
  readonly uniques?: Buffer
}

/** The staged per-cluster contributions of one counter. */
interface StagedContributions {
  readonly parts: Contributions
  /**
   * Whether this batch replaces the per-cluster totals of a multi-cluster counter. If so, all of them are
   * written to the log, rather than only the local cluster's.
   */
  readonly isReplaced: boolean
}

/** Stages the updates to per-cluster contributions for one batch of counter operations. */
export class ContributionChanges {
  readonly #epochs: LocalEpochs
  /** The staged contributions by namespace and counter name. Null marks a counter that starts again, unshared. */
  readonly #staged = new StagedMap<StagedContributions | null>()

  constructor(epochs: LocalEpochs) {
    this.#epochs = epochs
  }

  /** Returns whether any counter in the namespace may have per-cluster contributions or inherited values. */
  isTracked(namespace: string, stored: NamespaceState | undefined): boolean {
    return (
      (stored !== undefined && stored.parts.size + stored.inherited.length > 0) || this.#staged.has(namespace)
    )
  }

  /** Adds an increment to the local cluster's contribution, if that is tracked for the counter. */
  add(namespace: string, stored: NamespaceState | undefined, name: string, by: Int64): void {
    const staged = this.#find(namespace, stored, name)
    if (staged === null) return
    const parts = withIncrement(staged.parts, by, this.#epochs.emptyContribution())
    const isReplaced = staged.isReplaced || parts.imported !== staged.parts.imported
    this.#staged.in(namespace).set(name, { parts, isReplaced })
  }

  /**
   * Computes the result of merging another cluster's contribution, without staging it; call `set` to do so.
   * `growthBytes` is the extra memory needed. See `importContributions`.
   */
  previewMerge(
    namespace: string,
    stored: NamespaceState | undefined,
    change: ContributionMerge,
    value?: Int64,
  ) {
    const before = this.#find(namespace, stored, change.name)?.parts
    const isCleared = this.#staged.in(namespace).has(change.name)
    const start =
      before ?? this.#epochs.firstContributions(isCleared ? undefined : stored, change.name, value ?? 0)
    const merged = importContributions(start, change.parts, this.#epochs.timeline)
    return {
      ...merged,
      hasChanged: merged.hasChanged || before === undefined,
      growthBytes: contributionsBytes(merged.parts) - contributionsBytes(before),
      /** Positive if the other cluster has seen more resets, and negative if it has seen fewer. */
      resetLead: (change.parts.resetCount ?? 0) - (before?.resetCount ?? 0),
    }
  }

  set(namespace: string, name: string, parts: Contributions): void {
    this.#staged.in(namespace).set(name, { parts, isReplaced: true })
  }

  /** Resets the per-cluster contributions of a counter that was reset to 0. */
  reset(namespace: string, stored: NamespaceState | undefined, name: string): void {
    const staged = this.#find(namespace, stored, name)
    if (staged === null) this.delete(namespace, stored, name)
    else this.set(namespace, name, resetContributions(staged.parts))
  }

  delete(namespace: string, _stored: NamespaceState | undefined, name: string): void {
    this.#staged.in(namespace).set(name, null)
  }

  #find(namespace: string, stored: NamespaceState | undefined, name: string): StagedContributions | null {
    const staged = this.#staged.in(namespace).get(name)
    if (staged !== undefined) return staged
    const parts = stored?.parts.get(name)
    return parts === undefined ? null : { parts, isReplaced: false }
  }

  /**
   * Yields the log events for the staged per-cluster totals of multi-cluster counters. They must follow the
   * events for the counter values.
   */
  *events(): Generator<CounterEvent, void, undefined> {
    for (const [namespace, byName] of this.#staged)
      for (const [name, staged] of byName) {
        if (staged === null) continue
        const { parts, isReplaced } = staged
        if (isReplaced) yield { kind: 'parts', namespace, name, parts }
        else if (parts.own !== null) yield { kind: 'own-part', namespace, name, part: parts.own }
      }
  }
}
