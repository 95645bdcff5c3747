import { comparePositions, type LogPosition } from './model/log-position.ts'
import type { ReplicaId } from './model/replica-id.ts'

/**
 * The voters of a Raft group: one set, or two during a change from `old` to `current` (joint consensus, Raft
 * §6).
 */
export interface Voters {
  readonly current: readonly ReplicaId[]
  readonly old: readonly ReplicaId[] | null
}

/** Returns the union of the current and the old voters. */
export function allVoters({ current, old }: Voters): readonly ReplicaId[] {
  return old === null ? current : [...new Set([...current, ...old])]
}

/**
 * Returns the voters that count in an election. If one of exactly two voters is permanently removed, the
 * other counts alone, because it took part in every commit. Larger sets always need a majority.
 */
export function electionVotersOf(
  { current, old }: Voters,
  isPermanentlyRemoved: (voter: ReplicaId) => boolean,
): Voters {
  const withoutRemoved = (set: readonly ReplicaId[]): readonly ReplicaId[] => {
    const remaining = set.length === 2 ? set.filter((voter) => !isPermanentlyRemoved(voter)) : set
    return remaining.length === 0 ? set : remaining
  }
  return { current: withoutRemoved(current), old: old === null ? null : withoutRemoved(old) }
}

/**
 * Returns whether every commit under this configuration needs `voter`, which is the case with one or two
 * voters. That includes committing the start of the next membership change. For a joint configuration, pass
 * the new voters, which are needed until the next change starts.
 */
export function isInEveryQuorum(voters: readonly ReplicaId[], voter: ReplicaId): boolean {
  return voters.length <= 2 && voters.includes(voter)
}

/**
 * Returns whether the voters that satisfy `agrees` are a majority of each voter set. An empty set has no
 * majority.
 */
export function isQuorum(voters: Voters, agrees: (voter: ReplicaId) => boolean): boolean {
  return isMajority(voters.current, agrees) && (voters.old === null || isMajority(voters.old, agrees))
}

/**
 * Returns whether every majority of each voter set includes a voter that satisfies `agrees`, so that one of
 * them took part in each commit. Half of an even-sized set is enough (Howard et al., Flexible Paxos, 2016).
 */
export function intersectsEveryMajority(
  { current, old }: Voters,
  agrees: (voter: ReplicaId) => boolean,
): boolean {
  const disagrees = (voter: ReplicaId): boolean => !agrees(voter)
  return !isMajority(current, disagrees) && (old === null || !isMajority(old, disagrees))
}

/** Returns the smallest number of voters that is a majority of `set`. */
export function majoritySize(set: readonly ReplicaId[]): number {
  return Math.floor(set.length / 2) + 1
}

function isMajority(set: readonly ReplicaId[], agrees: (voter: ReplicaId) => boolean): boolean {
  let count = 0
  for (const voter of set) if (agrees(voter)) count++
  return count * 2 > set.length
}

/**
 * Returns the highest position that is durable on a quorum, or null if too few voters have reported one. In a
 * joint configuration, it is the lower of the two sets' positions.
 */
export function quorumPosition(
  voters: Voters,
  durableOf: (voter: ReplicaId) => LogPosition | undefined,
): LogPosition | null {
  const current = majorityPosition(voters.current, durableOf)
  if (voters.old === null || current === null) return current
  const old = majorityPosition(voters.old, durableOf)
  if (old === null) return null
  return comparePositions(current, old) <= 0 ? current : old
}

function majorityPosition(
  set: readonly ReplicaId[],
  durableOf: (voter: ReplicaId) => LogPosition | undefined,
): LogPosition | null {
  if (set.length === 1) return durableOf(set[0]!) ?? null
  const positions: LogPosition[] = []
  for (const voter of set) {
    const position = durableOf(voter)
    if (position !== undefined) positions.push(position)
  }
  const majority = majoritySize(set)
  if (positions.length < majority) return null
  positions.sort((a, b) => comparePositions(b, a))
  return positions[majority - 1]!
}

/** Returns the voter with the highest match position, the first one on a tie, or null if none is known. */
export function mostUpToDate(
  voters: readonly ReplicaId[],
  matchOf: (voter: ReplicaId) => LogPosition | null,
): ReplicaId | null {
  let best: ReplicaId | null = null
  let bestMatch: LogPosition | null = null
  for (const voter of voters) {
    const match = matchOf(voter)
    if (match === null || (bestMatch !== null && comparePositions(match, bestMatch) <= 0)) continue
    best = voter
    bestMatch = match
  }
  return best
}
