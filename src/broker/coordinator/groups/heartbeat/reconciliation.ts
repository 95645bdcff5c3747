import type { CurrentAssignment } from './member.ts'
import {
  hasPartition,
  isSamePartitions,
  NO_PARTITIONS,
  type OwnedPartitions,
  type Partitions,
  somePartition,
} from './partitions.ts'

interface ReconciliationInput {
  readonly target: Partitions
  readonly targetEpoch: number
  /** The partitions that the heartbeat reports as owned, or null if it has no list. */
  readonly reported: Partitions | null
  readonly isSubscriptionChanged: boolean
  isSubscribed(key: string): boolean
  /** Returns whether no other member prevents this member from taking the partition. */
  isFree(key: string, partition: number): boolean
}

/**
 * Moves one member towards its target (KIP-848). A member revokes partitions before it gets the target's epoch
 * or new partitions. Returns `current` itself if nothing changes.
 */
export function reconcile(current: CurrentAssignment, input: ReconciliationInput): CurrentAssignment {
  const canAdvance =
    current.state === 'unrevoked'
      ? !mayOwnAny(current.revoking, input.reported)
      : current.state === 'unreleased' || current.epoch !== input.targetEpoch
  if (!canAdvance) return input.isSubscriptionChanged ? revokeUnsubscribed(current, input) : current
  const next = advance(current, input)
  const isSame =
    next.epoch === current.epoch &&
    next.previousEpoch === current.previousEpoch &&
    next.state === current.state &&
    isSamePartitions(next.assigned, current.assigned)
  return isSame ? current : next
}

function advance(
  { epoch, assigned: previous }: CurrentAssignment,
  input: ReconciliationInput,
): CurrentAssignment {
  const { targetEpoch } = input
  const target = new Map(input.target)
  for (const key of target.keys()) if (!input.isSubscribed(key)) target.delete(key)
  const [assigned, revoking] = split(previous, (key, partition) => hasPartition(target, key, partition))
  if (mayOwnAny(revoking, input.reported))
    return { epoch, previousEpoch: epoch, state: 'unrevoked', assigned, revoking }
  let state: CurrentAssignment['state'] = 'stable'
  for (const [key, partitions] of target) {
    const kept = assigned.get(key)
    if (kept?.size === partitions.size) continue
    const epochs = new Map(kept)
    for (const partition of partitions.keys()) {
      if (epochs.has(partition)) continue
      if (input.isFree(key, partition)) epochs.set(partition, targetEpoch)
      else state = 'unreleased'
    }
    if (epochs.size > 0) assigned.set(key, epochs)
  }
  return { epoch: targetEpoch, previousEpoch: epoch, state, assigned, revoking: NO_PARTITIONS }
}

function revokeUnsubscribed(current: CurrentAssignment, input: ReconciliationInput): CurrentAssignment {
  const [assigned, revoking] = split(current.assigned, input.isSubscribed)
  if (revoking.size === 0) return current
  for (const [key, epochs] of current.revoking)
    revoking.set(key, new Map([...epochs, ...(revoking.get(key) ?? [])]))
  const next = { ...current, previousEpoch: current.epoch, assigned }
  return mayOwnAny(revoking, input.reported) ? { ...next, state: 'unrevoked', revoking } : next
}

function mayOwnAny(partitions: Partitions, reported: Partitions | null): boolean {
  return somePartition(
    partitions,
    (key, partition) => reported === null || hasPartition(reported, key, partition),
  )
}

/** Returns the kept and the dropped partitions. A key that is not divided shares its map with `owned`. */
function split(owned: OwnedPartitions, isKept: (key: string, partition: number) => boolean) {
  const kept = new Map<string, ReadonlyMap<number, number>>()
  const dropped: typeof kept = new Map()
  for (const [key, epochs] of owned) {
    let keptCount = 0
    for (const partition of epochs.keys()) if (isKept(key, partition)) keptCount++
    if (keptCount === 0) dropped.set(key, epochs)
    else if (keptCount === epochs.size) kept.set(key, epochs)
    else {
      const parts = { kept: new Map<number, number>(), dropped: new Map<number, number>() }
      for (const partition of epochs.keys())
        parts[isKept(key, partition) ? 'kept' : 'dropped'].set(partition, epochs.get(partition)!)
      kept.set(key, parts.kept)
      dropped.set(key, parts.dropped)
    }
  }
  return [kept, dropped] as const
}
