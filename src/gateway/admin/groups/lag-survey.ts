import { scanInBackground } from '../../../base/background-scan.ts'
import { getOrCreate, groupBy } from '../../../base/collections.ts'
import { withTimeout } from '../../../base/timing.ts'
import type { PartitionLag } from '../../../kafka-client/admin/group-lag.ts'
import { PartitionReader } from '../../../kafka-client/admin/partition-reader.ts'
import { totalLag, unknownLagCount } from '../../../model/broker/lag.ts'
import { BROKER_PRINCIPAL } from '../../../model/security/access-control.ts'
import type { AdminBackend, ListedGroup } from '../admin-backend.ts'
import { openCallerCluster } from '../caller-cluster.ts'
import { describeAvailableGroups, groupKey, listAvailableGroups } from './group-reader.ts'

/**
 * How long the cached lag of all consumer groups is reused, per group and offset in it. This bounds the CPU
 * share spent on recomputing it.
 */
const LIFETIME_MS_PER_ENTRY = 5
/**
 * Up to this many consumer groups and offsets, the lag of all groups is cheap enough to recompute for each
 * request.
 */
const UNCACHED_ENTRIES_MAX = 200
/**
 * How long a request waits for the lag of all consumer groups to be recomputed, if it can use older data or
 * omit the lag.
 */
export const SURVEY_WAIT_MS = 300

interface TopicLag {
  readonly groupId: string
  readonly topic: string
  readonly lag: number | null
}

type Survey = Awaited<ReturnType<typeof runSurvey>>

const surveys = new WeakMap<AdminBackend, { last?: Survey; running?: Promise<Survey> | undefined }>()

/**
 * Returns the recent lag of every group in every topic. Kafka has no request for this, so the broker reads all
 * offsets with its own permissions and shares the result. The caller must filter it with `isVisible`.
 */
export async function surveyLags(backend: AdminBackend): Promise<Survey> {
  const { environment } = backend
  const state = getOrCreate(surveys, backend, () => ({}))
  if (state.last !== undefined && environment.monotonicMs() < state.last.expiresAtMs) return state.last
  const refresh = async () => {
    const done = new AbortController()
    try {
      state.last = await runSurvey(backend, done.signal)
      return state.last
    } finally {
      done.abort()
      state.running = undefined
    }
  }
  state.running ??= refresh()
  return state.last === undefined
    ? state.running
    : withTimeout(environment, SURVEY_WAIT_MS, state.running, state.last)
}

async function runSurvey(backend: AdminBackend, aborted: AbortSignal) {
  const caller = { principal: BROKER_PRINCIPAL, clientHost: '127.0.0.1', aborted }
  const reader = new PartitionReader(await openCallerCluster(backend, caller, 'read'))
  const listed = await listAvailableGroups(reader, backend)
  const groups = new Map<string, ListedGroup & { readonly lags: readonly TopicLag[] }>()
  const byTopic = new Map<string, TopicLag[]>()
  let entryCount = listed.groups.size
  let measuredCount = 0
  const add = (
    { groupId, type, state, nodeId }: ListedGroup,
    progress: readonly Pick<PartitionLag, 'topic' | 'lag'>[],
  ) => {
    const lags: TopicLag[] = []
    for (const [topic, partitions] of groupBy(progress, (entry) => entry.topic))
      lags.push({ groupId, topic, lag: totalLag(partitions) })
    groups.set(groupKey(groupId), { groupId, type, state, nodeId, lags })
    for (const entry of lags) getOrCreate(byTopic, entry.topic, () => []).push(entry)
    entryCount += progress.length
  }
  const remote: ListedGroup[] = []
  await scanInBackground(backend.environment, listed.groups.values(), (group) => {
    const progress = group.readLags?.()
    if (progress) add(group, progress)
    else remote.push(group)
  })
  for await (const { groupId, progress } of describeAvailableGroups(reader, remote)) {
    add(listed.groups.get(groupKey(groupId))!, progress)
    if (unknownLagCount(progress) === 0) measuredCount++
  }
  const expiresAtMs =
    backend.environment.monotonicMs() + (entryCount - UNCACHED_ENTRIES_MAX) * LIFETIME_MS_PER_ENTRY
  return { groups, byTopic, isComplete: listed.isComplete && measuredCount === remote.length, expiresAtMs }
}
