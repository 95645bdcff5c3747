import { defineRoute } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  enumOf,
  type JsonOf,
  nonNegativeInteger,
  nullableInteger,
  object,
  string,
} from '../../../endpoint/json-schemas.ts'
import {
  type ClusterHealth,
  checkClusterHealth,
  isHealthy,
  liveBrokerCount,
} from '../../../kafka-client/admin/cluster-health.ts'
import { describeFeatureState } from '../../../kafka-client/admin/feature-admin.ts'
import { formatPartitions, type TopicPartition } from '../../../kafka-client/topic-partition.ts'
import type { AdminContext } from '../admin-route.ts'
import { describeMembers, PROBE_MS, recentPlacements } from './cluster-view.ts'
import { onCluster } from './schemas.ts'

const FINDING = object('HealthFinding', {
  properties: {
    kind: string('A stable name for scripts, such as `broker-down` or `under-replicated`.'),
    severity: enumOf(['error', 'warning', 'info'], 'An `info` finding does not make the cluster unhealthy.'),
    message: string('What the check found.'),
    next_step: string('What an operator should do.'),
    broker: nullableInteger('The ID of the affected broker, or null if there is no single one.'),
  },
})
type Finding = JsonOf<typeof FINDING>

const CHECK_NETWORK =
  'Check that the broker is running and that the other brokers can reach its peer address.'
const CATCH_UP = 'Start any broker that is down, and let the replicas catch up before you stop another one.'
const CHECK_LOG = "Check the broker's log for the cause."
const CHECK_DISK = "Check the broker's disk and log."

/**
 * The severity and suggested next step for each kind of cluster health problem. Kinds that are not listed are
 * warnings.
 */
const ADVICE: Readonly<Record<string, readonly [Finding['severity'], string]>> = {
  'no-controller': ['error', 'Start a majority of the brokers. Topics and configs cannot change until then.'],
  'cluster-fenced': ['warning', 'Unfence the cluster, unless another cluster has taken over from it.'],
  'broker-down': ['error', 'Restart the broker. If it is permanently lost, replace or decommission it.'],
  'broker-unreachable': ['error', CHECK_NETWORK],
  'duplicate-address': [
    'error',
    'Give each broker its own advertised address, or decommission the old broker.',
  ],
  'disk-full': ['error', 'Add disk space, delete topics or lower their retention.'],
  'disk-failed': ['error', CHECK_DISK],
  leaderless: ['error', 'Start the brokers that hold their replicas. Clients cannot use them until then.'],
  'replica-offline': ['error', CHECK_DISK],
  'broker-isolated': ['warning', CHECK_NETWORK],
  disconnected: ['warning', CHECK_NETWORK],
  'under-replicated': ['warning', CATCH_UP],
  'replica-behind': ['warning', CATCH_UP],
  'replicas-pending': ['warning', CATCH_UP],
  'replicas-share-host': [
    'warning',
    'Move the replicas to different hosts, or lower the replication factor.',
  ],
  'quorum-incomplete': ['warning', CATCH_UP],
  'replica-corrupt': ['warning', CHECK_DISK],
  'metadata-invalid': ['error', 'Run the release that wrote the entries, or discard them.'],
  'failover-blocked': ['error', 'Add disk space, or delete a topic.'],
  'retention-held': ['warning', 'Restore the service, add disk space, or delete the records.'],
  'archive-failing': ['warning', 'Restore access to the archive. The local disks fill until then.'],
  'link-stopped': ['warning', "Open the link's status, which lists each problem with its repair."],
  'transaction-hanging': ['warning', 'Abort each hanging transaction by its partition and offset.'],
  clock: ['warning', 'Synchronize the clocks of the brokers with NTP.'],
  unchecked: [
    'warning',
    'Check that the broker responds, and that you have describe-configs on the cluster.',
  ],
  maintenance: ['info', 'Return the broker to service when you have finished.'],
  draining: ['info', 'When the broker has no replicas left, decommission it or return it to service.'],
  leaving: ['info', 'Stop the broker when it has no replicas left and is no longer a voter.'],
  reassigning: ['info', 'No action is needed. Partitions stay available while they move.'],
  'feature-pending': ['info', 'Upgrade all brokers, then finalize the feature levels.'],
}
const STATE_MESSAGES = {
  maintenance: 'is in maintenance',
  draining: 'is draining',
  leaving: 'is being decommissioned',
}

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
      findings: [finding('broker-down', 'Broker 3 is down', 3)],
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
      },
    }),
  },
  async handle(request, context: AdminContext) {
    const { cluster } = context
    const placements = await recentPlacements(request, context, await describeMembers(cluster))
    const health = checks.get(placements) ?? (await checkClusterHealth(cluster, placements, PROBE_MS))
    // If the caller disconnected, the check was cut short and found every broker unreachable.
    if (!request.aborted.aborted) checks.set(placements, health)
    const { brokers, topics, partitions } = health
    return jsonResponse(200, {
      healthy: isHealthy(health, 1),
      brokers,
      live_brokers: liveBrokerCount(health),
      topics,
      partitions,
      findings: findingsOf(health),
    })
  },
})

export const HEALTH_ROUTES = { getClusterHealth }

function finding(kind: string, message: string, broker: number | null = null): Finding {
  const [severity, nextStep] = ADVICE[kind] ?? ['warning', CHECK_LOG]
  return { kind, severity, message, next_step: nextStep, broker }
}

function findingsOf(health: ClusterHealth): Finding[] {
  const ofBroker = (kind: string, id: number, text: string) => finding(kind, `Broker ${id} ${text}`, id)
  const ofPartitions = (kind: string, label: string, partitions: readonly TopicPartition[]) =>
    partitions.length === 0 ? [] : [finding(kind, `${label}: ${formatPartitions(partitions)}`)]
  // While a broker is down, every other broker would report that its replicas are behind.
  const problems = health.problems.filter(
    ({ kind }) => kind !== 'replica-behind' || liveBrokerCount(health) === health.brokers,
  )
  return [
    ...(health.hasController ? [] : [finding('no-controller', 'The cluster has no active controller')]),
    ...health.fenced.map((id) => ofBroker('broker-down', id, 'is down')),
    ...health.unreachable.map((id) => ofBroker('broker-unreachable', id, 'is not responding')),
    ...health.duplicateAddresses.map((ids) =>
      finding('duplicate-address', `Brokers ${ids.join(' and ')} advertise the same address`),
    ),
    ...health.disks.map(({ brokerId, state, path }) =>
      ofBroker(`disk-${state}`, brokerId, `has a ${state} disk at ${path} and rejects writes`),
    ),
    ...ofPartitions('leaderless', 'Partitions without a leader', health.leaderless),
    ...ofPartitions('replica-offline', 'Partitions with an offline replica', health.offline),
    ...health.isolated.map((id) => ofBroker('broker-isolated', id, 'may be isolated by a network partition')),
    ...ofPartitions('under-replicated', 'Under-replicated partitions', health.underReplicated),
    ...problems.map(({ kind, brokerId, message }) =>
      finding(kind, `Broker ${brokerId}: ${message}`, brokerId),
    ),
    ...health.brokerStates.map(({ brokerId, state }) => ofBroker(state, brokerId, STATE_MESSAGES[state])),
    ...ofPartitions('reassigning', 'Partitions that are moving', health.reassigning),
    ...health.unfinalizedFeatures.map((each) =>
      finding('feature-pending', `Feature ${each.feature}: ${describeFeatureState(each)}`),
    ),
  ]
}
