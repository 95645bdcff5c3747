import { partitionPoint, sumBy } from '../../../base/collections.ts'
import type { NoParameters, RequestOf } from '../../../endpoint/define-route.ts'
import { describeGroup } from '../../../kafka-client/admin/group-admin.ts'
import type { GroupDescription, PartitionLag } from '../../../kafka-client/admin/group-lag.ts'
import type { MemberDescription } from '../../../kafka-client/admin/group-membership.ts'
import { PartitionReader } from '../../../kafka-client/admin/partition-reader.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { indexesByTopic, partitionKey } from '../../../kafka-client/topic-partition.ts'
import { totalLag, unknownLagCount } from '../../../model/broker/lag.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { PermissionCheck } from '../../../model/security/permissions.ts'
import type { AdminBackend, ListedGroup } from '../admin-backend.ts'
import type { AdminContext } from '../admin-route.ts'
import { selectPage } from '../name-page.ts'
import { describeAvailableGroups, groupKey, listAvailableGroups, measureLagAges } from './group-reader.ts'
import { type GROUP_LIST_QUERY, PARTITIONS_MAX, TOPICS_MAX } from './group-schemas.ts'
import { surveyLags } from './lag-survey.ts'

type ListRequest = RequestOf<NoParameters, typeof GROUP_LIST_QUERY>
type Ages = ReadonlyMap<PartitionLag, number>

/** Returns one page of groups. Only the groups on the page are described. */
export async function groupPage(request: ListRequest, { cluster, backend }: AdminContext) {
  const { query, isVisible } = request
  const reader = new PartitionReader(cluster)
  const needsSurvey = query.topic !== undefined || query.sort === 'lag'
  const { items, ...page } = await (needsSurvey
    ? selectSurveyed(request, backend)
    : selectListed(request, reader, backend))
  const wanted = items.filter(({ groupId }) => query.details && isVisible('describe', 'group', groupId))
  const described = new Map<string, { summary: ReturnType<typeof summaryOf>; progress: PartitionLag[] }>()
  for await (const group of describeAvailableGroups(reader, wanted)) {
    const progress = group.progress.filter(
      ({ topic }) => topic === (query.topic ?? topic) && isVisible('describe', 'topic', topic),
    )
    // The members of a whole page may not fit in memory.
    described.set(group.groupId, { summary: summaryOf({ ...group, progress }), progress })
  }
  const partitions = Array.from(described.values(), ({ progress }) => progress)
  const ages = await measureLagAges(reader, partitions, (topic) => isVisible('read', 'topic', topic))
  const groups = items.map((item) => {
    const group = described.get(item.groupId)
    return group === undefined ? identityOf(item) : { ...group.summary, ...lagOf(group.progress, ages) }
  })
  return { groups, ...page }
}

async function selectListed(
  { query, isVisible }: ListRequest,
  reader: PartitionReader,
  backend: AdminBackend,
) {
  const { groups, isComplete } = await listAvailableGroups(reader, backend)
  // The same rule as for ListGroups.
  const seesAll = isVisible('describe', 'cluster', CLUSTER_RESOURCE_NAME)
  const page = await selectPage(
    backend.environment,
    groups,
    query,
    ({ groupId, type }) =>
      type === (query.type ?? type) && (seesAll || isVisible('describe', 'group', groupId)),
  )
  return { ...page, complete: isComplete }
}

async function selectSurveyed({ query, isVisible }: ListRequest, backend: AdminBackend) {
  const { groups, isComplete } = await surveyLags(backend)
  const largest: (ListedGroup & { readonly lag: number })[] = []
  const page = await selectPage(backend.environment, groups, query, (group) => {
    if (group.type !== (query.type ?? group.type)) return false
    const lags = group.lags.filter(
      ({ topic }) => topic === (query.topic ?? topic) && isVisible('describe', 'topic', topic),
    )
    if (lags.length === 0 || !isVisible('describe', 'group', group.groupId)) return false
    if (query.sort === 'name') return true
    const lag = totalLag(lags) ?? 0
    const rank = partitionPoint(largest, (other) => other.lag >= lag)
    if (lag > 0 && rank < query.limit) largest.splice(rank, 0, { ...group, lag })
    if (largest.length > query.limit) largest.pop()
    return lag > 0
  })
  return { ...page, ...(query.sort === 'lag' && { items: largest, next: null }), complete: isComplete }
}

/** Returns a group's members and lag. Does not wait for open transactions or unavailable partitions. */
export async function groupView(cluster: Cluster, groupId: string, isVisible: PermissionCheck) {
  const reader = new PartitionReader(cluster)
  const group = await describeGroup(cluster, groupId, reader)
  const progress = group.progress.filter(({ topic }) => isVisible('describe', 'topic', topic))
  const ages = await measureLagAges(reader, [progress], (topic) => isVisible('read', 'topic', topic))
  const lags = new Map(progress.map((entry) => [partitionKey(entry.topic, entry.partition), entry]))
  const shown =
    progress.length > PARTITIONS_MAX ? progress.toSorted((a, b) => (b.lag ?? 0) - (a.lag ?? 0)) : progress
  return {
    ...summaryOf({ ...group, progress }),
    ...lagOf(progress, ages),
    assignor: group.assignor,
    epoch: group.epoch,
    assignment_epoch: group.assignmentEpoch,
    topology: group.topology?.map(({ repartitionSinks, ...part }) => ({
      ...part,
      repartition_sinks: repartitionSinks,
    })),
    members: group.members.map((member) => memberView(member, lags)),
    partitions: shown.slice(0, PARTITIONS_MAX).map((entry) => ({
      topic: entry.topic,
      partition: entry.partition,
      committed_offset: entry.committed ?? undefined,
      end_offset: entry.end ?? undefined,
      member_id: entry.memberId ?? undefined,
      ...lagOf([entry], ages),
    })),
  }
}

function memberView(member: MemberDescription, lags: ReadonlyMap<string, PartitionLag>) {
  const assigned = member.assignment.flatMap(
    ({ topic, partition }) => lags.get(partitionKey(topic, partition)) ?? [],
  )
  return {
    id: member.memberId,
    instance_id: member.instanceId,
    client_id: member.clientId,
    host: member.clientHost.replace(/^\//, ''),
    assignment: indexesByTopic(member.assignment),
    lag: member.assignment.length === 0 ? 0 : (totalLag(assigned) ?? undefined),
    epoch: member.epoch,
    target_assignment: member.targetAssignment && indexesByTopic(member.targetAssignment),
    subscribed_regex: member.subscribedRegex,
    classic: member.isClassic,
    process_id: member.processId,
    tasks: member.tasks,
    target_tasks: member.targetTasks,
  }
}

function identityOf({ groupId, type, state }: Omit<ListedGroup, 'nodeId'>) {
  return { id: groupId, key: groupKey(groupId), type, state }
}

function summaryOf(group: GroupDescription) {
  const { members, progress } = group
  return {
    ...identityOf(group),
    member_count: members.length,
    partition_count: progress.length,
    unknown_lag_count: unknownLagCount(progress) || undefined,
    topics: [...new Set(progress.map(({ topic }) => topic))].slice(0, TOPICS_MAX),
  }
}

function lagOf(partitions: readonly PartitionLag[], ages: Ages) {
  const lag = totalLag(partitions) ?? undefined
  const measured = partitions.flatMap((entry) => ages.get(entry) ?? [])
  return {
    lag,
    lag_ms: lag === 0 || measured.length > 0 ? Math.max(0, ...measured) : undefined,
    lost: sumBy(partitions, ({ lost = 0 }) => lost) || undefined,
  }
}
