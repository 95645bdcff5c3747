import { getOrCreate } from '../../../../base/collections.ts'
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
  const target = new Map([...input.target].filter(([key]) => input.isSubscribed(key)))
  const [assigned, revoking] = split(previous, (key, partition) => hasPartition(target, key, partition))
  if (mayOwnAny(revoking, input.reported))
    return { epoch, previousEpoch: epoch, state: 'unrevoked', assigned, revoking }
  let state: CurrentAssignment['state'] = 'stable'
  for (const [key, partitions] of target)
    for (const partition of partitions.keys()) {
      if (hasPartition(assigned, key, partition)) continue
      if (input.isFree(key, partition))
        getOrCreate(assigned, key, () => new Map()).set(partition, targetEpoch)
      else state = 'unreleased'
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

function split(owned: OwnedPartitions, isKept: (key: string, partition: number) => boolean) {
  const kept = new Map<string, Map<number, number>>()
  const dropped: typeof kept = new Map()
  for (const [key, epochs] of owned)
    for (const [partition, epoch] of epochs)
      getOrCreate(isKept(key, partition) ? kept : dropped, key, () => new Map()).set(partition, epoch)
  return [kept, dropped] as const
}
