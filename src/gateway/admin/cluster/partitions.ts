import { filterInBackground } from '../../../base/background-scan.ts'
import { partitionPoint } from '../../../base/collections.ts'
import { compareStrings } from '../../../base/page-collector.ts'
import { defineRoute, type QueryOf } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  CURSOR_SCHEMA,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableInteger,
  nullableNumber,
  object,
  pageLimit,
  string,
} from '../../../endpoint/json-schemas.ts'
import { type Placement, scanPlacements } from '../../../kafka-client/reassignment/partition-placement.ts'
import {
  fetchReassignmentProgress,
  listOngoingReassignments,
} from '../../../kafka-client/reassignment/reassignments.ts'
import type { TopicPartition } from '../../../kafka-client/topic-partition.ts'
import type { AdminContext } from '../admin-route.ts'
import { describeMembers, ifAvailable, recentPlacements } from './cluster-view.ts'
import { brokerId, brokerIds, onCluster, PARTITION } from './schemas.ts'

const PAGE_QUERY = {
  broker: brokerId('Return only partitions with a replica on this broker.'),
  cursor: { ...CURSOR_SCHEMA, pattern: '^([^:]{1,249}:[0-9]{1,10})?$' },
  limit: pageLimit('The maximum number of partitions per page.'),
}
const REPLICAS = {
  ...PARTITION,
  replicas: brokerIds(
    'The brokers with a replica, the preferred leader first. Includes `adding` and `removing`.',
  ),
  adding: brokerIds('The brokers to which a reassignment is copying the partition.'),
  removing: brokerIds('The brokers that lose their replica when the reassignment completes.'),
}
const EXAMPLE = { topic: 'orders', partition: 0, replicas: [1, 2, 4, 3], adding: [4], removing: [3] }

const PLACEMENT = object('PartitionPlacement', {
  properties: {
    ...REPLICAS,
    leader: nullableInteger('The ID of the leader, or null if there is none.'),
    in_sync: brokerIds('The brokers whose replica is in sync.'),
    offline: brokerIds('The brokers that are down or cannot use their replica.'),
  },
})

const listPlacements = defineRoute('GET', '/v1/cluster/partitions', {
  summary: 'List leaders and replicas',
  description:
    'Returns the brokers that hold each partition of the topics that you may describe. With 500 or more partitions, a partition can take up to 30 s to enter or leave the list.',
  example: {
    response: { partitions: [{ ...EXAMPLE, leader: 1, in_sync: [1, 2, 3], offline: [] }], next: null },
  },
  ...onCluster('describe'),
  query: {
    prefix: string('Return only topics whose names start with this prefix.', { default: '' }),
    internal: boolean('Include internal topics.', { default: false }),
    unhealthy: boolean('Return only partitions that have no leader or a replica that is out of sync.', {
      default: false,
    }),
    ...PAGE_QUERY,
  },
  responseSchemas: {
    200: object('PartitionPlacements', {
      description: 'One page of partitions.',
      properties: {
        partitions: arrayOf(PLACEMENT, 'The partitions, sorted by topic and number.'),
        next: NEXT_PAGE_SCHEMA,
      },
    }),
  },
  async handle(request, context: AdminContext) {
    const { cluster } = context
    const { query } = request
    const matches = ({ topic, internal, leaderId, inSync, replicas }: Placement): boolean =>
      topic.startsWith(query.prefix) &&
      (query.internal || !internal) &&
      (!query.unhealthy || leaderId < 0 || inSync.length < replicas.length)
    const all = await recentPlacements(request, context, await describeMembers(cluster))
    const { page, next } = pageOf(await filterInBackground(cluster.environment, all, matches), query)
    const [current, moves] = await Promise.all([
      scanPlacements(cluster, [...new Set(page.map(({ topic }) => topic))]),
      listOngoingReassignments(cluster, page),
    ])
    const names = new Set(page.map(nameOf))
    const movesByName = new Map(moves.map((move) => [nameOf(move), move]))
    const partitions = current
      .filter((each) => names.has(nameOf(each)))
      .map(({ topic, partition, leaderId, replicas, inSync, offline }) => {
        const { adding = [], removing = [] } = movesByName.get(nameOf({ topic, partition })) ?? {}
        return {
          topic,
          partition,
          leader: leaderId < 0 ? null : leaderId,
          replicas,
          in_sync: inSync,
          offline,
          adding,
          removing,
        }
      })
    return jsonResponse(200, { partitions, next })
  },
})

const REASSIGNMENT = object('Reassignment', {
  properties: {
    ...REPLICAS,
    progress: nullableNumber(
      'The copied fraction of the slowest new replica, from 0 to 1. Null if a broker did not respond in time.',
    ),
  },
})

const listReassignments = defineRoute('GET', '/v1/cluster/reassignments', {
  summary: 'List reassignments',
  description: 'Returns the partition reassignments that are in progress, including those of a drain.',
  example: { response: { reassignments: [{ ...EXAMPLE, progress: 0.4 }], total: 1, next: null } },
  ...onCluster('describe'),
  query: PAGE_QUERY,
  responseSchemas: {
    200: object('Reassignments', {
      description: 'One page of reassignments.',
      properties: {
        reassignments: arrayOf(REASSIGNMENT, 'The reassignments, sorted by topic and partition.'),
        total: nonNegativeInteger('The number of reassignments on all pages.'),
        next: NEXT_PAGE_SCHEMA,
      },
    }),
  },
  async handle({ query }, { cluster }: AdminContext) {
    const { page, next, total } = pageOf((await listOngoingReassignments(cluster)).sort(compare), query)
    const fractions = await ifAvailable(cluster, fetchReassignmentProgress(cluster, page))
    const reassignments = page.map((move, index) => ({ ...move, progress: fractions?.[index] ?? null }))
    return jsonResponse(200, { reassignments, total, next })
  },
})

export const PARTITION_ROUTES = { listPlacements, listReassignments }

function nameOf({ topic, partition }: TopicPartition): string {
  return `${topic}:${partition}`
}

function compare(a: TopicPartition, b: TopicPartition): number {
  return compareStrings(a.topic, b.topic) || a.partition - b.partition
}

/** Selects one page of a sorted list. A cursor names the first partition of its page. */
function pageOf<Entry extends Pick<Placement, 'topic' | 'partition' | 'replicas'>>(
  sorted: readonly Entry[],
  { broker, cursor, limit }: QueryOf<typeof PAGE_QUERY>,
) {
  const entries = sorted.filter(({ replicas }) => broker === undefined || replicas.includes(broker))
  const [topic = '', partition] = cursor.split(':')
  const start = partitionPoint(
    entries,
    (entry) => compare(entry, { topic, partition: Number(partition) }) < 0,
  )
  const following = entries[start + limit]
  return {
    page: entries.slice(start, start + limit),
    next: following ? nameOf(following) : null,
    total: entries.length,
  }
}
