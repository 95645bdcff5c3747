import { defineRoute } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  enumOf,
  type JsonOf,
  nonNegativeInteger,
  nullableInteger,
  nullableString,
  object,
  string,
} from '../../../endpoint/json-schemas.ts'
import {
  type ClusterHealth,
  checkClusterHealth,
  isHealthy,
  liveBrokerCount,
} from '../../../kafka-client/admin/cluster-health.ts'
import {
  type HealthFinding,
  healthFindings,
  SEVERITIES,
} from '../../../kafka-client/admin/health-findings.ts'
import { OUTBOX } from '../../http/outbox-status-schemas.ts'
import type { AdminContext } from '../admin-route.ts'
import { describeMembers, PROBE_MS, recentPlacements } from './cluster-view.ts'
import { onCluster } from './schemas.ts'

const FINDING = object('HealthFinding', {
  properties: {
    kind: string('A stable name for scripts, such as `broker-down` or `under-replicated`.'),
    severity: enumOf(SEVERITIES, 'An `info` finding needs no repair.'),
    blocking: boolean(
      'Whether the finding makes the cluster unhealthy. If not, a rolling restart can continue.',
    ),
    message: string('What the check found.'),
    next_step: string('What an operator should do.'),
    broker: nullableInteger('The ID of the affected broker, or null if there is no single one.'),
  },
})

const TIME_ZONE_DATA = object('TimeZoneData', {
  properties: {
    broker: nonNegativeInteger('The ID of the broker.'),
    version: nullableString('The IANA release, such as `2026f`, or null if the broker does not report it.'),
  },
})

/**
 * Caches cluster health checks by the partition list that they examined, so that a check expires with that
 * cached list.
 */
const checks = new WeakMap<object, ClusterHealth>()

const getClusterHealth = defineRoute('GET', '/v1/cluster/health', {
  summary: 'Check cluster health',
  description:
    'Runs the checks of `millrace cluster health`, and returns each finding with the next step. The status is 200 even if the cluster is unhealthy. With 500 or more partitions, the result can be up to 30 s old.',
  example: {
    response: {
      healthy: false,
      brokers: 3,
      live_brokers: 2,
      topics: 12,
      partitions: 48,
      findings: [
        {
          kind: 'broker-down',
          severity: 'error',
          blocking: true,
          message: 'Broker 3 is down',
          next_step: 'Restart it, or repair the network to its peer port.',
          broker: 3,
        },
      ],
      outboxes: [],
    },
  },
  ...onCluster('describe'),
  responseSchemas: {
    200: object('ClusterHealth', {
      description: 'The result of a cluster health check.',
      properties: {
        healthy: boolean('True if the cluster has the full fault tolerance of its replication factors.'),
        brokers: nonNegativeInteger('The number of brokers, including those that are down.'),
        live_brokers: nonNegativeInteger('The number of brokers that responded.'),
        topics: nonNegativeInteger('The number of topics that you may describe, including internal topics.'),
        partitions: nonNegativeInteger('The number of partitions of those topics.'),
        findings: arrayOf(FINDING, 'The problems and the operations in progress, the most severe first.'),
        time_zone_data: arrayOf(TIME_ZONE_DATA, 'The time zone data of each broker that responded.'),
        outboxes: arrayOf(OUTBOX, 'The outboxes that you may describe. Omitted if they are unknown.'),
      },
      required: ['healthy', 'brokers', 'live_brokers', 'topics', 'partitions', 'findings'],
    }),
  },
  async handle(request, context: AdminContext) {
    const { cluster } = context
    const placements = await recentPlacements(request, context, await describeMembers(cluster))
    const health = checks.get(placements) ?? (await checkClusterHealth(cluster, placements, PROBE_MS))
    // If the caller disconnected, the check was cut short and found every broker unreachable.
    if (!request.aborted.aborted) checks.set(placements, health)
    const { brokers, topics, partitions, outboxes } = health
    return jsonResponse(200, {
      healthy: isHealthy(health, 1),
      brokers,
      live_brokers: liveBrokerCount(health),
      topics,
      partitions,
      findings: healthFindings(health).map(findingBody),
      time_zone_data: [...health.timeZoneData],
      ...(outboxes && { outboxes: [...outboxes] }),
    })
  },
})

export const HEALTH_ROUTES = { getClusterHealth }

function findingBody({ message, nextStep, brokerId, ...rest }: HealthFinding): JsonOf<typeof FINDING> {
  // An ID such as outbox-5d1f keeps its case.
  const capitalized = message.replace(/^(?!outbox-)./, (letter) => letter.toUpperCase())
  return { ...rest, message: capitalized, next_step: nextStep, broker: brokerId }
}
