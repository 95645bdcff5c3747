import { sumBy } from '../../../../base/collections.ts'

/** An integer of any size: a number if it is a safe integer, otherwise a decimal string. */
type Amount = number | string

/**
 * One cluster's contribution to a multi-cluster counter (a PN-counter CRDT), called a "part" in the HTTP API.
 * The totals of increments (`up`) and decrements (`down`) only grow within an epoch.
 */
export interface Contribution {
  /** Increases when the contributing cluster resets the counter. Each epoch starts from zero. */
  readonly epoch: number
  readonly up: Amount
  readonly down: Amount
  /**
   * The shares of the totals that were counted after each restore or unsafe recovery, oldest first. Totals
   * move back at such an event, but each timeline's share only grows. The rest belongs to timeline 0.
   */
  readonly timelines?: readonly TimelineTotals[]
}

/** The totals that a cluster has counted on one timeline; see `timelineOf`. */
interface TimelineTotals {
  readonly timeline: number
  readonly up: Amount
  readonly down: Amount
}

/** The maximum number of timelines that a counter can import. */
export const TIMELINES_MAX = 100

/** A contribution to a counter that was merged from another cluster. */
interface ImportedContribution extends Contribution {
  /**
   * The other cluster's net total for this counter when the counter was last reset locally. Only the change
   * since then counts.
   */
  readonly base: Amount
}

/** The contributions of the local cluster and of other clusters to one counter. */
export interface Contributions {
  /**
   * The local cluster's increment and decrement totals for a multi-cluster counter, or null until a client
   * first requests them.
   */
  readonly own: Contribution | null
  readonly imported: readonly (readonly [origin: string, part: ImportedContribution])[]
}

export const NO_CONTRIBUTIONS: Contributions = { own: null, imported: [] }

/** Returns `a + sign * b` without loss of precision. */
export function addAmounts(a: Amount, b: Amount, sign: 1 | -1 = 1): Amount {
  const sum = Number(a) + sign * Number(b)
  if (typeof a === 'number' && typeof b === 'number' && Number.isSafeInteger(sum)) return sum + 0
  const exact = BigInt(a) + BigInt(sign) * BigInt(b)
  const approximate = Number(exact)
  return Number.isSafeInteger(approximate) ? approximate : String(exact)
}

/**
 * Merges two versions of one cluster's contribution to a counter. Within an epoch, the larger totals of each
 * timeline win. Otherwise the later timeline wins, and then the higher epoch. The merge is commutative and
 * idempotent (Shapiro et al., A comprehensive study of convergent and commutative replicated data types,
 * 3.1.3).
 */
export function mergeContribution(a: Contribution, b: Contribution): Contribution {
  if (a.epoch !== b.epoch) return (latestTimeline(a) - latestTimeline(b) || a.epoch - b.epoch) > 0 ? a : b
  const merged = new Map<number, TimelineTotals>()
  for (const totals of [...splitByTimeline(a), ...splitByTimeline(b)]) {
    const { timeline, up, down } = merged.get(totals.timeline) ?? totals
    merged.set(timeline, { timeline, up: maxAmount(up, totals.up), down: maxAmount(down, totals.down) })
  }
  const all = [...merged.values()].sort((first, second) => first.timeline - second.timeline)
  return {
    epoch: a.epoch,
    up: sumOf(all, 'up'),
    down: sumOf(all, 'down'),
    ...(all.length > 1 && { timelines: all.slice(1) }),
  }
}

function latestTimeline({ timelines }: Contribution): number {
  return timelines?.at(-1)?.timeline ?? 0
}

function splitByTimeline(part: Contribution): readonly TimelineTotals[] {
  const { timelines = [] } = part
  const restOf = (total: 'up' | 'down') => addAmounts(part[total], sumOf(timelines, total), -1)
  return [{ timeline: 0, up: restOf('up'), down: restOf('down') }, ...timelines]
}

function sumOf(timelines: readonly TimelineTotals[], total: 'up' | 'down'): Amount {
  return timelines.reduce<Amount>((sum, totals) => addAmounts(sum, totals[total]), 0)
}

/** Returns the local contribution with `timeline` as its latest, to which further increments belong. */
export function onTimeline(part: Contribution, timeline: number): Contribution {
  if (timeline <= latestTimeline(part)) return part
  return { ...part, timelines: [...(part.timelines ?? []), { timeline, up: 0, down: 0 }] }
}

function maxAmount(a: Amount, b: Amount): Amount {
  return BigInt(a) > BigInt(b) ? a : b
}

/** Returns a copy of a cluster's contribution with `by` added to its increment or decrement total. */
export function addToContribution(part: Contribution, by: Amount): Contribution {
  const { timelines } = part
  if (timelines === undefined) return addToTotals(part, by)
  return {
    ...addToTotals(part, by),
    timelines: [...timelines.slice(0, -1), addToTotals(timelines.at(-1)!, by)],
  }
}

function addToTotals<Totals extends Pick<Contribution, 'up' | 'down'>>(part: Totals, by: Amount): Totals {
  if (BigInt(by) >= 0n) return { ...part, up: addAmounts(part.up, by) }
  return { ...part, down: addAmounts(part.down, by, -1) }
}

function netAmount({ up, down }: Contribution): Amount {
  return addAmounts(up, down, -1)
}

/** Returns how much of a counter's current value comes from other clusters. */
function importedTotal({ imported }: Contributions): Amount {
  return imported.reduce<Amount>((sum, [, part]) => addAmounts(sum, netSinceReset(part)), 0)
}

function netSinceReset(part: ImportedContribution): Amount {
  return addAmounts(netAmount(part), part.base, -1)
}

/**
 * Merges the contribution of cluster `origin` into a counter's contributions. Returns the new contributions
 * and the change `by` in the counter's value. `hasChanged` is false if the merge brought no new information.
 */
export function importContribution(
  parts: Contributions,
  origin: string,
  incoming: Contribution,
): { readonly parts: Contributions; readonly by: Amount; readonly hasChanged: boolean } {
  const stored = parts.imported.find(([name]) => name === origin)?.[1]
  const others = parts.imported.filter(([name]) => name !== origin)
  const next = stored === undefined ? incoming : mergeContribution(stored, incoming)
  const part = { ...next, base: stored?.epoch === next.epoch ? stored.base : 0 }
  const by = addAmounts(netSinceReset(part), stored === undefined ? 0 : netSinceReset(stored), -1)
  const { epoch, up, down } = stored ?? { epoch: next.epoch, up: 0, down: 0 }
  const hasChanged = epoch !== next.epoch || up !== next.up || down !== next.down
  return { parts: { ...parts, imported: [...others, [origin, part]] }, by, hasChanged }
}

/**
 * Returns a counter's contributions after a local reset. Amounts imported earlier do not count again if a
 * merge repeats them. `epoch` is the minimum new epoch of the local contribution.
 */
export function resetContributions({ own, imported }: Contributions, epoch: number): Contributions {
  return {
    own: own === null ? null : { epoch: Math.max(epoch, own.epoch + 1), up: 0, down: 0 },
    imported: imported.map(([origin, part]) => [origin, { ...part, base: netAmount(part) }]),
  }
}

/**
 * Returns a counter's contributions with the local one initialized to the share of `value` that did not come
 * from other clusters.
 */
export function withLocalContribution(parts: Contributions, value: Amount, epoch: number): Contributions {
  return {
    ...parts,
    own: addToContribution({ epoch, up: 0, down: 0 }, addAmounts(value, importedTotal(parts), -1)),
  }
}

/** Returns the estimated memory of a counter's per-cluster contributions in bytes. */
export function contributionsBytes(parts: Contributions | undefined): number {
  if (parts === undefined) return 0
  const bytesOf = (part: Contribution | null) => (part?.timelines?.length ?? 0) * 200
  return 200 + bytesOf(parts.own) + sumBy(parts.imported, ([, part]) => 250 + bytesOf(part))
}
