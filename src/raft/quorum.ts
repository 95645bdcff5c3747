import { comparePositions, type LogPosition } from '../base/log-position.ts'
import type { ReplicaId } from '../base/replica-id.ts'

/** The voters of a group: one set, or two while a change from `old` to `current` is under way (joint consensus, Raft §6). */
export interface Voters {
  readonly current: readonly ReplicaId[]
  readonly old: readonly ReplicaId[] | null
}

/** Both sets in one, each replica once. */
export function allVoters({ current, old }: Voters): readonly ReplicaId[] {
  return old === null ? current : [...new Set([...current, ...old])]
}

/**
 * The voters who elect a leader: of two of which one is gone for good the other alone, since it has whatever both had to agree to. Of more
 * a majority is always needed.
 */
export function electorsOf({ current, old }: Voters, isGone: (voter: ReplicaId) => boolean): Voters {
  const left = (set: readonly ReplicaId[]): readonly ReplicaId[] => {
    const there = set.length === 2 ? set.filter((voter) => !isGone(voter)) : set
    return there.length === 0 ? set : there
  }
  return { current: left(current), old: old === null ? null : left(old) }
}

/**
 * Whether nothing is committed without `voter` from a mark with these voters on: of two both are needed, also for the first mark of a change.
 * Where that mark itself begins a change they are the new ones, who are needed until the next one begins.
 */
export function isNeeded(voters: readonly ReplicaId[], voter: ReplicaId): boolean {
  return voters.length <= 2 && voters.includes(voter)
}

/** Whether those for whom `agrees` holds are a majority of every set. An empty set never agrees. */
export function isQuorum(voters: Voters, agrees: (voter: ReplicaId) => boolean): boolean {
  return isMajority(voters.current, agrees) && (voters.old === null || isMajority(voters.old, agrees))
}

/**
 * Whether no set has a majority without one of those for whom `agrees` holds, so that one of them had a part in each commit. Of an even
 * number half suffice (Howard et al., Flexible Paxos, 2016).
 */
export function meetsEveryMajority({ current, old }: Voters, agrees: (voter: ReplicaId) => boolean): boolean {
  const isOther = (voter: ReplicaId): boolean => !agrees(voter)
  return !isMajority(current, isOther) && (old === null || !isMajority(old, isOther))
}

/** How many of a set of voters are more than half of it. */
export function majorityOf(set: readonly ReplicaId[]): number {
  return Math.floor(set.length / 2) + 1
}

function isMajority(set: readonly ReplicaId[], agrees: (voter: ReplicaId) => boolean): boolean {
  let count = 0
  for (const voter of set) if (agrees(voter)) count++
  return count * 2 > set.length
}

/**
 * The largest position that a quorum holds durably, or null where a majority has reported nothing. Of a joint
 * configuration it is the smaller of the two sets' answers.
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
  const known: LogPosition[] = []
  for (const voter of set) {
    const position = durableOf(voter)
    if (position !== undefined) known.push(position)
  }
  const needed = majorityOf(set)
  if (known.length < needed) return null
  known.sort((a, b) => comparePositions(b, a))
  return known[needed - 1]!
}
