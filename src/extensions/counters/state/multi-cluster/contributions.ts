/** An integer of any size: a number if it is a safe integer, otherwise a decimal string. */
type Amount = number | string

/** The sums of the positive increments and of the negative ones, as an absolute value. */
interface Totals {
  readonly up: Amount
  readonly down: Amount
}

/**
 * One cluster's increments on one timeline, as part of a multi-cluster counter (a PN-counter CRDT). The totals
 * only grow within an epoch. A restored cluster is on a new timeline, so it cannot overwrite what it has lost.
 */
export interface Contribution extends Totals {
  /** See `timelineOf`. Default: 0. */
  readonly timeline?: number | undefined
  /** Increases when the contributing cluster deletes and recreates the counter. Each epoch starts from zero. */
  readonly epoch: number
  /** The totals that a reset in any cluster has removed from the counter's value. */
  readonly cleared?: Totals | undefined
}

/** The maximum number of contributions that merges can add to one counter. */
export const CONTRIBUTIONS_MAX = 200
/** The origin under which a cluster stores the contributions of its other timelines. */
export const LOCAL_ORIGIN = ''

/** Contributions with their origins. An origin is the first cluster ID in the contributing cluster's lineage. */
export type ByOrigin = readonly (readonly [origin: string, part: Contribution])[]

/** The contributions of the local cluster and of other clusters to one counter. */
export interface Contributions {
  /** The contribution to which local increments were last added. A merge never brings one. */
  readonly own: Contribution | null
  /** At most one contribution for each origin and timeline. */
  readonly imported: ByOrigin
  /** Increases with each reset. A distinct count is merged only with one that has seen as many resets. */
  readonly resetCount?: number
}

/** Returns `a + sign * b` without loss of precision. */
function addAmounts(a: Amount, b: Amount, sign: 1 | -1 = 1): Amount {
  const sum = Number(a) + sign * Number(b)
  if (typeof a === 'number' && typeof b === 'number' && Number.isSafeInteger(sum)) return sum + 0
  const exact = BigInt(a) + BigInt(sign) * BigInt(b)
  const approximate = Number(exact)
  return Number.isSafeInteger(approximate) ? approximate : String(exact)
}

/**
 * Merges two versions of the contribution of one origin and timeline. The higher epoch wins, and within an epoch
 * the larger totals do. The merge is commutative and idempotent (Shapiro et al., A comprehensive study of convergent
 * and commutative replicated data types, 3.1.3).
 */
export function mergeContribution(a: Contribution, b: Contribution): Contribution {
  if (a.epoch !== b.epoch) return a.epoch > b.epoch ? a : b
  const cleared = a.cleared && b.cleared ? maxTotals(a.cleared, b.cleared) : (a.cleared ?? b.cleared)
  return { ...a, ...maxTotals(a, b), ...(cleared && { cleared }) }
}

function maxTotals(a: Totals, b: Totals): Totals {
  return { up: maxAmount(a.up, b.up), down: maxAmount(a.down, b.down) }
}

function maxAmount(a: Amount, b: Amount): Amount {
  return BigInt(a) > BigInt(b) ? a : b
}

function addToContribution(part: Contribution, by: Amount): Contribution {
  if (BigInt(by) >= 0n) return { ...part, up: addAmounts(part.up, by) }
  return { ...part, down: addAmounts(part.down, by, -1) }
}

function netAmount({ up, down }: Totals): Amount {
  return addAmounts(up, down, -1)
}

/** Returns all contributions to a counter. The local cluster's have the origin `LOCAL_ORIGIN`. */
export function allContributions({ own, imported }: Contributions): ByOrigin {
  return own === null ? imported : [[LOCAL_ORIGIN, own], ...imported]
}

/** Returns the value of the counter that has these contributions. */
function sumOf(parts: Contributions): Amount {
  let sum: Amount = 0
  for (const [, part] of allContributions(parts))
    sum = addAmounts(addAmounts(sum, netAmount(part)), part.cleared ? netAmount(part.cleared) : 0, -1)
  return sum
}

function isSame(a: Contribution | undefined, b: Contribution): boolean {
  const textOf = (part: Contribution) =>
    [part.epoch, part.up, part.down, part.cleared?.up, part.cleared?.down].join()
  return a !== undefined && textOf(a) === textOf(b)
}

function keyOf(origin: string, { timeline = 0 }: Contribution): string {
  return `${origin} ${timeline}`
}

/** Returns the contributions as a cluster on `timeline` sees them: an earlier timeline is like another cluster. */
function seenFrom(timeline: number, parts: Contributions): Contributions {
  if (parts.own === null || (parts.own.timeline ?? 0) === timeline) return parts
  return { ...parts, own: null, imported: allContributions(parts) }
}

/**
 * Returns the contributions with a local increment added. `empty` is the contribution with which the current
 * timeline starts.
 */
export function withIncrement(stored: Contributions, by: Amount, empty: Contribution): Contributions {
  const parts = seenFrom(empty.timeline ?? 0, stored)
  return { ...parts, own: addToContribution(parts.own ?? empty, by) }
}

/**
 * Splits the value of a counter that has not been shared yet into one contribution for each timeline.
 * @param inherited For each earlier timeline, oldest first: its empty contribution, and the value at its end.
 */
export function splitIntoContributions(
  value: Amount,
  empty: Contribution,
  inherited: readonly (readonly [empty: Contribution, value: Amount])[],
): Contributions {
  let parts: Contributions = { own: null, imported: [] }
  for (const [start, end] of [...inherited, [empty, value] as const])
    parts = withIncrement(parts, addAmounts(end, sumOf(parts), -1), start)
  return parts
}

/**
 * Merges what another cluster knows of a counter into a cluster on `timeline`. Returns the new contributions and
 * the change `by` in the counter's value. `hasChanged` is false if the merge brought no new information.
 */
export function importContributions(
  stored: Contributions,
  incoming: Omit<Contributions, 'own'>,
  timeline: number,
): { readonly parts: Contributions; readonly by: Amount; readonly hasChanged: boolean } {
  const before = seenFrom(timeline, stored)
  const imported = new Map(before.imported.map((entry) => [keyOf(...entry), entry]))
  const resetCount = Math.max(stored.resetCount ?? 0, incoming.resetCount ?? 0)
  let { own } = before
  let hasChanged = resetCount > (stored.resetCount ?? 0)
  for (const [origin, part] of incoming.imported) {
    const isOwn = origin === LOCAL_ORIGIN && (part.timeline ?? 0) === timeline
    // Only this cluster decides the epochs of its current timeline. The copy may still bring a reset.
    if (isOwn && part.epoch !== own?.epoch) continue
    const known = isOwn ? own! : imported.get(keyOf(origin, part))?.[1]
    const merged = mergeContribution(known ?? part, part)
    hasChanged ||= !isSame(known, merged)
    if (isOwn) own = merged
    else imported.set(keyOf(origin, part), [origin, merged])
  }
  const parts = { own, imported: [...imported.values()], resetCount }
  return { parts, by: addAmounts(sumOf(parts), sumOf(before), -1), hasChanged }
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

/** Returns the estimated memory in bytes of a counter's contributions and its entry in the `ChangeFeed`. */
export function contributionsBytes(parts: Contributions | undefined): number {
  return parts === undefined ? 0 : 400 + 350 * parts.imported.length
}
