import { sumBy } from '../../../base/collections.ts'
import { defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import { addPartitions, deleteRecordsBefore } from '../../../kafka-client/admin/partition-admin.ts'
import { createTopic, deleteTopic } from '../../../kafka-client/admin/topic-admin.ts'
import { TOPIC_PARAMETERS } from '../../http/record-schemas.ts'
import type { AdminContext } from '../admin-route.ts'
import { positionOf, rejectUnusedFields } from './log-position.ts'
import {
  DELETED_RECORDS,
  NEW_PARTITION_COUNT,
  NEW_TOPIC,
  PARTITION_QUERY,
  RECORD_DELETION,
  TOPIC,
  TOPIC_DELETED,
  TOPIC_LIST_QUERY,
  TOPIC_PAGE,
  TOPIC_SUMMARY,
} from './topic-schemas.ts'
import { topicPage, topicView } from './topic-views.ts'

const parameters = { topic: 'orders' }
const ORDERS = { name: 'orders', internal: false, partition_count: 1, replication_factor: 1 }
const USAGE = { record_count: 42, size_bytes: 4_096 }

const topicAccess = resourceAccess('topic', 'topic', { parameters: TOPIC_PARAMETERS, isSelfAuditing: true })

/** The routes that manage topics and their partitions. */
export const TOPIC_ROUTES = {
  listTopics: defineRoute('GET', '/v1/topics', {
    summary: 'List topics',
    description:
      'Returns the topics that you may describe. With thousands of groups, `group_count` and `largest_lag` come from a cache, and are omitted until it is filled.',
    example: { response: { topics: [ORDERS], total: 1, next: null } },
    requires: 'authentication',
    query: TOPIC_LIST_QUERY,
    responseSchemas: { 200: TOPIC_PAGE },
    handle: async (request, context: AdminContext) => jsonResponse(200, await topicPage(request, context)),
  }),
  getTopic: defineRoute('GET', '/v1/topics/:topic', {
    summary: 'Describe a topic',
    description: 'Returns the leader, replicas, offsets and size of each partition.',
    example: {
      parameters,
      response: {
        ...ORDERS,
        ...USAGE,
        id: 'kF3xQ0m9TzO1b7Yw2LrVdA',
        offline_count: 0,
        under_replicated_count: 0,
        partitions: [
          { partition: 0, leader: 1, replicas: [1], in_sync: [1], start_offset: 0, end_offset: 42, ...USAGE },
        ],
        next: null,
      },
    },
    ...topicAccess('describe'),
    query: PARTITION_QUERY,
    responseSchemas: { 200: TOPIC },
    handle: async (request, context: AdminContext) => jsonResponse(200, await topicView(request, context)),
  }),
  createTopic: defineRoute('POST', '/v1/topics', {
    summary: 'Create a topic',
    description:
      'Fails with status 409 if the topic exists. Requires `create` on the topic or on the cluster. The counts in the response are -1 unless you also have `describe-configs` on the topic.',
    example: { request: { name: 'orders', configs: { 'retention.ms': '86400000' } }, response: ORDERS },
    requires: 'authentication',
    body: NEW_TOPIC,
    responseSchemas: { 201: TOPIC_SUMMARY },
    async handle({ body }, { cluster }: AdminContext) {
      const { name, partition_count = -1, replication_factor = -1, configs = {} } = body
      const created = await createTopic(cluster, {
        name,
        partitions: partition_count,
        replicationFactor: replication_factor,
        configs,
      })
      return jsonResponse(201, {
        name,
        internal: false,
        partition_count: created.partitions,
        replication_factor: created.replicationFactor,
      })
    },
  }),
  deleteTopic: defineRoute('DELETE', '/v1/topics/:topic', {
    summary: 'Delete a topic',
    description:
      'Permanently deletes the topic, its records and the offsets that groups have committed for it. Requires `delete` on the topic or on the cluster.',
    example: { parameters, response: { deleted: true } },
    requires: 'authentication',
    parameters: TOPIC_PARAMETERS,
    responseSchemas: { 200: TOPIC_DELETED },
    async handle({ parameters }, { cluster }: AdminContext) {
      await deleteTopic(cluster, parameters.topic)
      return jsonResponse(200, { deleted: true })
    },
  }),
  addPartitions: defineRoute('POST', '/v1/topics/:topic/partitions', {
    summary: 'Add partitions to a topic',
    description: 'Existing keys may then map to different partitions. You cannot reduce the partition count.',
    example: { parameters, request: { partition_count: 12 }, response: { partition_count: 12 } },
    ...topicAccess('alter'),
    body: NEW_PARTITION_COUNT,
    responseSchemas: { 200: NEW_PARTITION_COUNT },
    async handle({ parameters, body }, { cluster }: AdminContext) {
      await addPartitions(cluster, parameters.topic, body.partition_count)
      return jsonResponse(200, body)
    },
  }),
  deleteRecords: defineRoute('POST', '/v1/topics/:topic/delete-records', {
    summary: 'Delete old records',
    description:
      'Permanently deletes the records before a position, which is clamped to the range of each partition.',
    example: {
      parameters,
      request: { before: 'offset', offset: 40, dry_run: true },
      response: { record_count: 40 },
    },
    isReadOnly: ({ body }) => body.dry_run,
    ...topicAccess('delete'),
    body: RECORD_DELETION,
    responseSchemas: { 200: DELETED_RECORDS },
    async handle({ parameters, body }, { cluster }: AdminContext) {
      rejectUnusedFields(body.before, body)
      const options = { partition: body.partition, validateOnly: body.dry_run }
      const plan = await deleteRecordsBefore(
        cluster,
        parameters.topic,
        positionOf(body.before, body),
        options,
      )
      return jsonResponse(200, { record_count: sumBy(plan, ({ start, newStart }) => newStart - start) })
    },
  }),
}
