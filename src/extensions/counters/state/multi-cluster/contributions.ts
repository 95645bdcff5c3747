import { sumBy } from '../../../../base/collections.ts'

/** An integer of any size: a number if it is a safe integer, otherwise a decimal string. */
type Amount = number | string

/** The sums of the positive increments and of the negative ones, as an absolute value. */
interface Totals {
  readonly up: Amount
  readonly down: Amount
}

/**
 * One cluster's contribution to a multi-cluster counter (a PN-counter CRDT). Its totals only grow within an
 * epoch.
 */
export interface Contribution extends Totals {
  /** Increases when the contributing cluster deletes and recreates the counter. Each epoch starts from zero. */
  readonly epoch: number
  /** The totals that a reset in any cluster has removed from the counter's value. */
  readonly cleared?: Totals | undefined
  /**
   * The shares of the totals that were counted after each restore or unsafe recovery, oldest first. Totals
   * move back at such an event, but each timeline's share only grows. The rest belongs to timeline 0.
   */
  readonly timelines?: readonly TimelineTotals[] | undefined
}

/** The totals that a cluster has counted on one timeline; see `timelineOf`. */
interface TimelineTotals extends Totals {
  readonly timeline: number
}

/** The maximum number of other clusters that can contribute to one counter. */
export const ORIGINS_MAX = 100
/** The maximum number of timelines that a counter can import. */
export const TIMELINES_MAX = 100
/** Later epochs in all namespaces must exceed an adopted one, so another cluster must not be able to exhaust them. */
const ADOPTED_EPOCH_MAX = 2 ** 48

/** Contributions by origin: the first cluster ID in the contributing cluster's lineage. */
export type ByOrigin = readonly (readonly [origin: string, part: Contribution])[]

/** The contributions of the local cluster and of other clusters to one counter. */
export interface Contributions {
  /** Null until the counter is first exchanged with another cluster. */
  readonly own: Contribution | null
  readonly imported: ByOrigin
  /** Increases with each reset. A distinct count is merged only with one that has seen as many resets. */
  readonly resetCount?: number
}

export const NO_CONTRIBUTIONS: Contributions = { own: null, imported: [] }

/** Returns `a + sign * b` without loss of precision. */
function addAmounts(a: Amount, b: Amount, sign: 1 | -1 = 1): Amount {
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
    const { timeline } = totals
    merged.set(timeline, { timeline, ...maxTotals(merged.get(timeline) ?? totals, totals) })
  }
  const all = [...merged.values()].sort((first, second) => first.timeline - second.timeline)
  const cleared = a.cleared && b.cleared ? maxTotals(a.cleared, b.cleared) : (a.cleared ?? b.cleared)
  return {
    epoch: a.epoch,
    up: sumOf(all, 'up'),
    down: sumOf(all, 'down'),
    ...(all.length > 1 && { timelines: all.slice(1) }),
    ...(cleared && { cleared }),
  }
}

function maxTotals(a: Totals, b: Totals): Totals {
  return { up: maxAmount(a.up, b.up), down: maxAmount(a.down, b.down) }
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

function addToTotals<Part extends Totals>(part: Part, by: Amount): Part {
  if (BigInt(by) >= 0n) return { ...part, up: addAmounts(part.up, by) }
  return { ...part, down: addAmounts(part.down, by, -1) }
}

function netAmount({ up, down }: Totals): Amount {
  return addAmounts(up, down, -1)
}

/** Returns a contribution's share of the counter's value. */
function shareOf(part: Contribution | undefined): Amount {
  if (part === undefined) return 0
  return addAmounts(netAmount(part), part.cleared ? netAmount(part.cleared) : 0, -1)
}

function isSame(a: Contribution | null | undefined, b: Contribution): boolean {
  const textOf = (part: Contribution) =>
    [part.epoch, part.up, part.down, part.cleared?.up, part.cleared?.down, latestTimeline(part)].join()
  return !!a && textOf(a) === textOf(b)
}

/**
 * Merges what another cluster knows of a counter. Returns the new contributions and the change `by` in the
 * counter's value. `hasChanged` is false if the merge brought no new information.
 * @param value The counter's value, or undefined if it does not exist.
 * @param local The local timeline, and the epoch for a new local contribution.
 */
export function importContributions(
  stored: Contributions,
  value: Amount | undefined,
  incoming: Contributions,
  local: { readonly epoch: number; readonly timeline: number },
): { readonly parts: Contributions; readonly by: Amount; readonly hasChanged: boolean } {
  const { timeline } = local
  // A later timeline belongs to a restored copy of this cluster, whose totals this one must not add to.
  const echo = incoming.own !== null && latestTimeline(incoming.own) <= timeline ? incoming.own : null
  // If a restore lost the whole counter, continue its epoch. If it was deleted here, a new epoch replaces it.
  const isLost =
    value === undefined && echo !== null && latestTimeline(echo) < timeline && echo.epoch <= ADOPTED_EPOCH_MAX
  const before = withLocalContribution(stored, value ?? 0, isLost ? echo.epoch : local.epoch)
  const own = onTimeline(
    echo?.epoch === before.own.epoch ? mergeContribution(before.own, echo) : before.own,
    timeline,
  )
  const resetCount = Math.max(stored.resetCount ?? 0, incoming.resetCount ?? 0)
  let hasChanged =
    !isSame(stored.own && onTimeline(stored.own, timeline), own) || resetCount > (stored.resetCount ?? 0)
  let by = addAmounts(shareOf(own), shareOf(before.own), -1)
  const imported = new Map(stored.imported)
  for (const [origin, part] of incoming.imported) {
    const known = imported.get(origin)
    const merged = mergeContribution(known ?? part, part)
    hasChanged ||= !isSame(known, merged)
    by = addAmounts(addAmounts(by, shareOf(merged)), shareOf(known), -1)
    imported.set(origin, merged)
  }
  const parts = { own, imported: [...imported], resetCount }
  return { parts, by, hasChanged }
}

/** Returns a counter's contributions after a reset, which clears what this cluster has seen of each of them. */
export function resetContributions({ own, imported, resetCount = 0 }: Contributions): Contributions {
  const clear = (part: Contribution) => ({ ...part, cleared: { up: part.up, down: part.down } })
  return {
    own: own && clear(own),
    imported: imported.map(([origin, part]) => [origin, clear(part)]),
    resetCount: resetCount + 1,
  }
}

/** Returns a counter's contributions with a local one. If it is new, it starts at `epoch` with all of `value`. */
export function withLocalContribution(parts: Contributions, value: Amount, epoch: number) {
  return { ...parts, own: parts.own ?? addToContribution({ epoch, up: 0, down: 0 }, value) }
}

/** Returns the estimated memory in bytes of a counter's contributions and its entry in the `ChangeFeed`. */
export function contributionsBytes(parts: Contributions | undefined): number {
  if (parts === undefined) return 0
  const bytesOf = (part: Contribution | null) => (part?.timelines?.length ?? 0) * 200
  return 400 + bytesOf(parts.own) + sumBy(parts.imported, ([, part]) => 350 + bytesOf(part))
}
