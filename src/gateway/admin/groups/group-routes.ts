import { defineRoute } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import type { Validated } from '../../../endpoint/json-schemas.ts'
import { deleteGroup, deleteGroupOffsets } from '../../../kafka-client/admin/group-admin.ts'
import { describeMembership } from '../../../kafka-client/admin/group-membership.ts'
import {
  applyOffsetReset,
  expandSelections,
  planOffsetReset,
  type ResetTarget,
} from '../../../kafka-client/admin/offset-reset.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { TopicSelection } from '../../../kafka-client/topic-partition.ts'
import { httpProblemError } from '../../http/problem.ts'
import type { AdminContext } from '../admin-route.ts'
import { positionOf, rejectUnusedFields, requireField } from '../topics/log-position.ts'
import { resolveGroupKey } from './group-reader.ts'
import {
  GROUP,
  GROUP_DELETED,
  GROUP_LIST_QUERY,
  GROUP_PAGE,
  GROUP_PARAMETERS,
  OFFSET_DELETION,
  OFFSET_RESET,
  OFFSET_RESET_PLAN,
  OFFSETS_DELETED,
} from './group-schemas.ts'
import { groupPage, groupView } from './group-views.ts'

type ResetBody = Validated<typeof OFFSET_RESET>

const parameters = { group: 'billing' }
const LAG = { lag: 2, lag_ms: 1_500 }
const BILLING = {
  id: 'billing',
  key: 'billing',
  type: 'classic',
  state: 'Empty',
  member_count: 0,
  partition_count: 1,
  topics: ['orders'],
  ...LAG,
}
const PARTITION = { topic: 'orders', partition: 0, committed_offset: 40 }

/**
 * The options shared by the routes for one consumer group. The path may hold a shortened, hashed group ID, so
 * only the Kafka requests can check permissions.
 */
const OF_GROUP = { requires: 'authentication', parameters: GROUP_PARAMETERS } as const

/** The routes that manage consumer groups and their offsets. */
export const GROUP_ROUTES = {
  listGroups: defineRoute('GET', '/v1/groups', {
    summary: 'List consumer groups',
    description:
      'Returns the groups that you may describe. With `topic` or `sort=lag`, the selection comes from a cache that lasts about 5 s per 1,000 groups and offsets. The details are always current.',
    example: {
      parameters: { details: true },
      response: { groups: [BILLING], complete: true, total: 1, next: null },
    },
    requires: 'authentication',
    query: GROUP_LIST_QUERY,
    responseSchemas: { 200: GROUP_PAGE },
    handle: async (request, context: AdminContext) => jsonResponse(200, await groupPage(request, context)),
  }),
  getGroup: defineRoute('GET', '/v1/groups/:group', {
    summary: 'Describe a consumer group',
    description:
      'Returns the members, and the lag in the topics that you may describe. Requires `describe` on the group.',
    example: {
      parameters,
      response: {
        ...BILLING,
        assignor: '',
        members: [],
        partitions: [{ ...PARTITION, end_offset: 42, ...LAG }],
      },
    },
    ...OF_GROUP,
    responseSchemas: { 200: GROUP },
    async handle({ parameters, isVisible }, { cluster }: AdminContext) {
      const groupId = await resolveGroupKey(cluster, parameters.group)
      return jsonResponse(200, await groupView(cluster, groupId, isVisible))
    },
  }),
  resetOffsets: defineRoute('POST', '/v1/groups/:group/reset-offsets', {
    summary: 'Reset the offsets of a group',
    description:
      'Commits new offsets, clamped to the range of each partition. For a share group, sets the start offsets and discards acknowledgements and delivery counts. Fails with status 409 if the group has members. Creates a missing group if the request selects partitions. Requires `read` on the group and its topics, or `describe` for a dry run.',
    example: {
      parameters,
      request: { to: 'latest', dry_run: true },
      response: {
        member_count: 0,
        partitions: [{ ...PARTITION, new_offset: 42, lag: 0, skipped: 2 }],
        warnings: [],
      },
    },
    isReadOnly: ({ body }) => body.dry_run,
    ...OF_GROUP,
    body: OFFSET_RESET,
    responseSchemas: { 200: OFFSET_RESET_PLAN },
    async handle(request, { cluster, backend }: AdminContext) {
      const groupId = await resolveGroupKey(cluster, request.parameters.group)
      const result = await resetOffsets(cluster, groupId, request.body, () => {
        // Without this permission, the commit changes nothing and its denial is audited.
        if (request.isVisible('read', 'group', groupId))
          backend.recordChange(request, 'ResetOffsets', [groupId])
      })
      return jsonResponse(200, result)
    },
  }),
  deleteOffsets: defineRoute('POST', '/v1/groups/:group/delete-offsets', {
    summary: 'Delete committed offsets',
    description:
      'Fails with status 409 if a member subscribes to one of the topics. A share group must be empty, and you must select whole topics. Requires `delete` on the group and `read` on the topics.',
    example: { parameters, request: { topics: [{ topic: 'orders' }] }, response: { partition_count: 1 } },
    ...OF_GROUP,
    body: OFFSET_DELETION,
    responseSchemas: { 200: OFFSETS_DELETED },
    async handle({ parameters, body }, { cluster }: AdminContext) {
      const groupId = await resolveGroupKey(cluster, parameters.group)
      const partitions = await expandSelections(cluster, body.topics.map(toSelection))
      await deleteGroupOffsets(cluster, await describeMembership(cluster, groupId), partitions)
      return jsonResponse(200, { partition_count: partitions.length })
    },
  }),
  deleteGroup: defineRoute('DELETE', '/v1/groups/:group', {
    summary: 'Delete a consumer group',
    description:
      'Deletes the group and its committed offsets. Fails with status 409 if it has members. Requires `delete` on the group.',
    example: { parameters, response: { deleted: true } },
    ...OF_GROUP,
    responseSchemas: { 200: GROUP_DELETED },
    async handle({ parameters }, { cluster }: AdminContext) {
      await deleteGroup(cluster, await resolveGroupKey(cluster, parameters.group))
      return jsonResponse(200, { deleted: true })
    },
  }),
}

async function resetOffsets(cluster: Cluster, groupId: string, body: ResetBody, beforeCommit: () => void) {
  const reset = { groupId, target: targetOf(body), selections: body.topics?.map(toSelection) ?? null }
  const plan = await planOffsetReset(cluster, { ...reset, share: body.share })
  const { memberCount, resets } = plan
  if (!body.dry_run) {
    if (memberCount > 0)
      throw httpProblemError(
        'conflict',
        'cannot reset offsets while the group has active members: stop its consumers first',
      )
    if (resets.length === 0)
      throw httpProblemError(
        'conflict',
        'found no committed offsets to reset or copy: select other topics or another position',
      )
    // Unlike an offset commit, AlterShareGroupOffsets is audited itself.
    if (plan.type !== 'share') beforeCommit()
    await applyOffsetReset(cluster, plan)
  }
  const partitions = resets.map(({ topic, partition, before, after, end, skipped }) => ({
    topic,
    partition,
    committed_offset: before ?? undefined,
    new_offset: after,
    lag: end - after,
    skipped,
  }))
  return { member_count: memberCount, partitions, warnings: plan.warnings }
}

function targetOf(body: ResetBody): ResetTarget {
  const kind = body.to
  rejectUnusedFields(kind, body)
  if (kind === 'committed') return { kind, shift: requireField(body, 'shift') }
  if (kind === 'group') return { kind, groupId: requireField(body, 'group') }
  if (kind === 'offsets') return { kind, offsets: requireField(body, 'offsets') }
  return positionOf(kind, body)
}

function toSelection({ topic, partitions }: NonNullable<ResetBody['topics']>[number]): TopicSelection {
  return { topic, partitions: partitions ?? null }
}
