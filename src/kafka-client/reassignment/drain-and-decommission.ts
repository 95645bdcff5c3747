import type { BrokerState } from '../../model/broker/broker-state.ts'
import { hostOf } from '../../model/broker/host.ts'
import { alterBrokerState } from '../admin/broker-state-admin.ts'
import { type BrokerDescription, describeLogDirectories } from '../admin/cluster-admin.ts'
import { electLeaders } from '../admin/election-admin.ts'
import { ignoreClientError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { partitionKey } from '../topic-partition.ts'
import type { Placement } from './partition-placement.ts'
import { listOngoingReassignments, reassign } from './reassignments.ts'

/** Racks needed to survive the loss of one rack. With fewer, one rack holds a majority of the replicas. */
const RACKS_MIN = 3

/** Returns the IDs of the active brokers that can take over from broker `id`. */
export function successorsOf(
  id: number,
  brokers: readonly BrokerDescription[],
  states: ReadonlyMap<number, BrokerState>,
): number[] {
  return brokers
    .filter(({ brokerId, fenced }) => brokerId !== id && !fenced && !states.has(brokerId))
    .map(({ brokerId }) => brokerId)
}

/**
 * Returns those of a broker's `partitions` that make a drain impossible. The `leaderless` ones cannot be copied
 * while the broker is down. The `stuck` ones already have another replica on the host of every successor.
 */
export async function findDrainObstacles(
  cluster: Cluster,
  { brokerId, fenced }: BrokerDescription,
  brokers: readonly BrokerDescription[],
  successors: readonly number[],
  partitions: readonly Placement[],
): Promise<Record<'leaderless' | 'stuck', Placement[]>> {
  const moves = await listOngoingReassignments(cluster)
  const removals = new Map(moves.map((move) => [partitionKey(move.topic, move.partition), move.removing]))
  const hosts = new Map(brokers.map(({ brokerId: id, hostId }) => [id, hostOf({ id, hostId })]))
  return {
    leaderless: fenced ? partitions.filter(({ leaderId }) => leaderId < 0) : [],
    stuck: partitions.filter(({ topic, partition, replicas }) => {
      const removing = removals.get(partitionKey(topic, partition))
      const assigned = replicas.filter((id) => !removing?.includes(id))
      const usedHosts = assigned.filter((id) => id !== brokerId).map((id) => hosts.get(id))
      return assigned.includes(brokerId) && successors.every((id) => usedHosts.includes(hosts.get(id)))
    }),
  }
}

/**
 * Returns why a broker must not leave the cluster yet, or null. A lower `--processes` drops only the last processes, so any
 * other would delay every start of its host. Process N has its data in `processes/N`.
 */
export async function processOrderObstacle(
  cluster: Cluster,
  { brokerId, hostId }: BrokerDescription,
  brokers: readonly BrokerDescription[],
  states: ReadonlyMap<number, BrokerState>,
): Promise<string | null> {
  if (hostId === undefined) return null
  const staying = brokers.filter(
    (other) =>
      other.hostId === hostId && other.brokerId !== brokerId && states.get(other.brokerId) !== 'leaving',
  )
  for (const other of staying.filter(({ fenced }) => !fenced)) {
    const [directory] = await describeLogDirectories(cluster, other.brokerId, [])
    const index = Number(/\/processes\/(\d+)$/.exec(directory?.path ?? '')?.[1] ?? 0)
    if (index >= staying.length)
      return `broker ${brokerId} is not the last process of its host, so a lower --processes would not remove it: decommission broker ${other.brokerId} (process ${index}) first, or instead`
  }
  return null
}

/** Returns a warning if removing a broker leaves too few racks to survive a rack failure, or else null. */
export function rackWarning(id: number, brokers: readonly BrokerDescription[]): string | null {
  const racksOf = (subset: readonly BrokerDescription[]) => new Set(subset.flatMap(({ rack }) => rack ?? []))
  const remaining = racksOf(brokers.filter(({ brokerId }) => brokerId !== id))
  return racksOf(brokers).size >= RACKS_MIN && remaining.size < RACKS_MIN
    ? `without broker ${id}, only racks ${[...remaining].join(' and ')} remain, and the loss of one rack can stop the cluster`
    : null
}

/**
 * Makes broker `id` active. The elections and reassignments that follow need `alter` on the cluster, so a user who
 * lacks it is denied before the state changes.
 * @throws KafkaError if a request fails
 */
export async function activateBroker(cluster: Cluster, id: number): Promise<void> {
  await listOngoingReassignments(cluster, [])
  await reassign(cluster, [])
  await alterBrokerState(cluster, id, null)
}

/**
 * Returns broker `id` to service, and cancels the reassignments that remove a replica from it. The state changes
 * first, because the controller would otherwise restart them.
 */
export async function cancelDrain(cluster: Cluster, id: number): Promise<void> {
  await activateBroker(cluster, id)
  const cancellations = (await listOngoingReassignments(cluster))
    .filter(({ removing }) => removing.includes(id))
    .map((move) => ({ ...move, replicas: null }))
  if (cancellations.length > 0) await reassign(cluster, cancellations)
}

/**
 * Runs a preferred leader election for the partitions that prefer broker `id`. Failures are ignored, because
 * automatic leader rebalancing retries later.
 */
export async function restoreLeadership(
  cluster: Cluster,
  id: number,
  placements: readonly Placement[],
): Promise<void> {
  const partitions = placements.filter(({ replicas, leaderId }) => replicas[0] === id && leaderId !== id)
  if (partitions.length > 0) await electLeaders(cluster, partitions, 'preferred').catch(ignoreClientError)
}
