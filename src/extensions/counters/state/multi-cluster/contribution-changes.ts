import type { Int64 } from '../../../../base/int64.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { NamespaceState } from '../namespace-state.ts'
import { StagedMap } from '../staged-map.ts'
import {
  addToContribution,
  type Contributions,
  contributionsBytes,
  importContributions,
  NO_CONTRIBUTIONS,
  onTimeline,
  resetContributions,
} from './contributions.ts'

/** Merges what another cluster knows of a counter. Repeated or late merges are harmless. */
export interface ContributionMerge {
  readonly kind: 'merge'
  readonly name: string
  /** `own` is the other cluster's copy of the local cluster's contribution. */
  readonly parts: Contributions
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
  /**
   * The epoch for this cluster's contributions to multi-cluster counters, if they start in
   * this batch.
   */
  readonly #epoch: number
  readonly #timeline: number
  /** The staged contributions by namespace and counter name. Null marks a deleted counter. */
  readonly #staged = new StagedMap<StagedContributions | null>()

  constructor(epoch: number, timeline: number) {
    this.#timeline = timeline
    this.#epoch = epoch
  }

  /** Returns whether any counter in the namespace may have per-cluster contributions. */
  isTracked(namespace: string, stored: NamespaceState | undefined): boolean {
    return (stored !== undefined && stored.parts.size > 0) || this.#staged.has(namespace)
  }

  /** Adds an increment to the local cluster's contribution, if that is tracked for the counter. */
  add(namespace: string, stored: NamespaceState | undefined, name: string, by: Int64): void {
    const staged = this.#find(namespace, stored, name)
    if (staged === null || staged.parts.own === null) return
    const own = addToContribution(onTimeline(staged.parts.own, this.#timeline), by)
    this.#staged.in(namespace).set(name, { parts: { ...staged.parts, own }, isReplaced: staged.isReplaced })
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
    const local = { epoch: this.#epoch, timeline: this.#timeline }
    const merged = importContributions(before ?? NO_CONTRIBUTIONS, value, change.parts, local)
    return {
      ...merged,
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
    if (staged !== null) this.set(namespace, name, resetContributions(staged.parts))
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
