import { filterInBackground, scanInBackground, sortInBackground } from '../../../base/background-scan.ts'
import { withTimeout } from '../../../base/timing.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { visibleBrokerStates } from '../../../kafka-client/admin/broker-state-admin.ts'
import { describeBrokers } from '../../../kafka-client/admin/cluster-admin.ts'
import { ignoreClientError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { Placement } from '../../../kafka-client/reassignment/partition-placement.ts'
import type { Caller } from '../../../model/security/access-control.ts'
import { httpProblemError } from '../../http/problem.ts'
import type { AdminContext } from '../admin-route.ts'

/** The time after which a read leaves out a broker that has not responded. */
export const PROBE_MS = 2_000
const CACHED_PARTITIONS_MIN = 500
const CACHE_MS_PER_PARTITION = 3
const CACHE_MS_MAX = 30_000
const CACHED_LISTS_MAX = 8

interface CachedList {
  /** The cache key of a partition list: the caller's name and host, and the brokers with their states. */
  readonly key: string
  readonly scope: Caller['principal']['scope']
  readonly placements: readonly Placement[]
  readonly expiresMs: number
}

const caches = new WeakMap<AdminContext['backend'], readonly CachedList[]>()

export type Members = Awaited<ReturnType<typeof describeMembers>>

/** Returns the brokers, including those that are down, and their administrative states. */
export async function describeMembers(cluster: Cluster) {
  const [description, states] = await Promise.all([describeBrokers(cluster), visibleBrokerStates(cluster)])
  return { ...description, states }
}

/** Returns the broker with this ID, or fails the request with 404. */
export function findBroker({ brokers }: Members, id: number) {
  const broker = brokers.find(({ brokerId }) => brokerId === id)
  if (broker !== undefined) return broker
  const ids = brokers.map(({ brokerId }) => brokerId).join(', ')
  throw httpProblemError('not-found', `broker ${id} does not exist (broker IDs in this cluster: ${ids})`)
}

/**
 * Returns the partitions that the caller may describe, for requests that are polled. A large list is reused for
 * a time in proportion to its size, or until a broker's state changes. Do not base a change on it.
 */
export async function recentPlacements(
  { principal: { name, scope }, clientHost, isVisible }: Caller & Pick<HttpRequest, 'isVisible'>,
  { cluster, backend }: AdminContext,
  { brokers, states }: Members,
): Promise<readonly Placement[]> {
  const key = JSON.stringify([name, clientHost, brokers, [...states]])
  const nowMs = cluster.environment.monotonicMs()
  const validLists = () => caches.get(backend)?.filter(({ expiresMs }) => nowMs < expiresMs) ?? []
  const cached = validLists().find((each) => each.key === key && each.scope === scope)
  if (cached !== undefined) return cached.placements
  // Each page of DescribeTopicPartitions would sort and authorize all remaining topics again.
  const { environment, topics } = backend
  const visible = await filterInBackground(environment, topics.keys(), (topic) =>
    isVisible('describe', 'topic', topic),
  )
  const placements: Placement[] = []
  const names = await sortInBackground(environment, visible)
  await scanInBackground(environment, backend.placementsOf(names), (placement) => placements.push(placement))
  const expiresMs = nowMs + Math.min(placements.length * CACHE_MS_PER_PARTITION, CACHE_MS_MAX)
  if (placements.length >= CACHED_PARTITIONS_MIN)
    caches.set(backend, [{ key, scope, placements, expiresMs }, ...validLists()].slice(0, CACHED_LISTS_MAX))
  return placements
}

/** Resolves to the result of a request, or to null if it fails or takes longer than `PROBE_MS`. */
export function ifAvailable<Result>(cluster: Cluster, request: Promise<Result>): Promise<Result | null> {
  return withTimeout(cluster.environment, PROBE_MS, request.catch(ignoreClientError), null)
}
