import type { BrokerState } from '../../model/broker/broker-state.ts'
import { formatPartitions, type TopicPartition } from '../topic-partition.ts'
import { type ClusterHealth, liveBrokerCount } from './cluster-health.ts'
import { describeFeatureState } from './feature-admin.ts'

/** The severities of health findings, worst first. */
export const SEVERITIES = ['error', 'warning', 'info'] as const

/** A problem or an operation in progress, as the CLI, the admin API and the console show it. */
export interface HealthFinding {
  /** A stable name for scripts, such as `broker-down`. */
  readonly kind: string
  readonly severity: (typeof SEVERITIES)[number]
  /** Whether the finding makes the cluster unhealthy. */
  readonly blocking: boolean
  /** Starts in lower case, and has no final period. */
  readonly message: string
  /** The advice for an operator, in full sentences. */
  readonly nextStep: string
  readonly brokerId: number | null
}

const CHECK_NETWORK =
  'Check that the broker is running and that the other brokers can reach its peer address.'
const CATCH_UP = 'Start any broker that is down, and let the replicas catch up before you stop another one.'
const CHECK_LOG = "Check the broker's log for the cause."
const CHECK_DISK = "Check the broker's disk and log."

/**
 * The severity and suggested next step for each kind of cluster health problem. Kinds that are not listed are
 * warnings.
 */
const ADVICE: Readonly<Record<string, readonly [HealthFinding['severity'], string]>> = {
  'no-controller': ['error', 'Start a majority of the brokers. Topics and configs cannot change until then.'],
  'cluster-fenced': ['warning', 'Unfence the cluster, unless another cluster has taken over from it.'],
  'broker-unreachable': ['error', CHECK_NETWORK],
  'duplicate-address': [
    'error',
    'Give each broker its own advertised address, or decommission the old broker.',
  ],
  'disk-full': [
    'error',
    "Add disk space, delete topics, or lower their retention and restart the broker if that frees nothing within 20 seconds. 'millrace cluster logdirs' shows the largest topics.",
  ],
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
  'link-stopped': ['warning', "Check the link's status, which lists each problem with its repair."],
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
  'feature-pending': [
    'info',
    "The upgrade is not finalized. When all brokers run the new release and you need no rollback, run 'millrace cluster features --upgrade'.",
  ],
}
const STATE_MESSAGES: Readonly<Record<BrokerState, string>> = {
  maintenance: 'is in maintenance',
  draining: 'is draining',
  leaving: 'is being decommissioned',
}

/** Describes the result of a cluster health check, the most severe finding first. */
export function healthFindings(health: ClusterHealth): HealthFinding[] {
  // While a broker is down, every other broker would report that its replicas are behind.
  const problems = health.problems.filter(
    ({ kind }) => kind !== 'replica-behind' || liveBrokerCount(health) === health.brokers,
  )
  const addressConflicts = health.duplicateAddresses
    .map((ids) => ids.filter((id) => !health.fenced.includes(id)))
    .filter((ids) => ids.length > 1)
  return [
    ...(health.hasController ? [] : [finding('no-controller', 'the cluster has no active controller')]),
    ...health.fenced.map((id) => brokerDown(health, id)),
    ...health.unreachable.map((id) => finding('broker-unreachable', `broker ${id} is not responding`, id)),
    ...addressConflicts.map((ids) =>
      finding(
        'duplicate-address',
        `brokers ${ids.join(' and ')} advertise the same address, so clients can reach only one of them`,
      ),
    ),
    ...health.disks.map(({ brokerId: id, state, path }) =>
      state === 'full'
        ? finding('disk-full', `broker ${id} is out of disk space in ${path} and rejects writes`, id)
        : finding('disk-failed', `broker ${id} cannot use its data directory ${path}`, id),
    ),
    ...ofPartitions('leaderless', 'partitions without a leader', health.leaderless),
    ...ofPartitions('replica-offline', 'partitions with an offline replica', health.offline),
    ...health.isolated.map((id) =>
      finding('broker-isolated', `broker ${id} may be isolated by a network partition`, id),
    ),
    ...ofPartitions('under-replicated', 'under-replicated partitions', health.underReplicated),
    ...problems.map(({ kind, brokerId: id, message }) => finding(kind, `broker ${id}: ${message}`, id)),
    ...health.warnings.map(
      (each) => ({ ...each, severity: 'warning', blocking: false, brokerId: null }) as const,
    ),
    ...health.brokerStates.map(({ brokerId: id, state }) =>
      finding(state, `broker ${id} ${STATE_MESSAGES[state]}`, id),
    ),
    ...ofPartitions('reassigning', 'partitions being reassigned', health.reassigning),
    ...health.unfinalizedFeatures.map((each) =>
      finding(
        'feature-pending',
        `feature ${each.feature} is at level ${each.level}: ${describeFeatureState(each)}`,
      ),
    ),
  ].sort((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity))
}

function finding(kind: string, message: string, brokerId: number | null = null): HealthFinding {
  const [severity, nextStep] = ADVICE[kind] ?? ['warning', CHECK_LOG]
  return { kind, severity, blocking: severity !== 'info', message, nextStep, brokerId }
}

function ofPartitions(kind: string, label: string, partitions: readonly TopicPartition[]): HealthFinding[] {
  return partitions.length === 0 ? [] : [finding(kind, `${label}: ${formatPartitions(partitions)}`)]
}

function brokerDown({ fenced, duplicateAddresses }: ClusterHealth, id: number): HealthFinding {
  const successor = duplicateAddresses
    .find((ids) => ids.includes(id))
    ?.find((other) => !fenced.includes(other))
  const unregister = `then 'millrace broker unregister ${id}'`
  const nextStep =
    successor === undefined
      ? `Restart it, or repair the network to its peer port. If it has a new disk, run 'millrace broker replace ${id}'. If it is permanently lost, run 'millrace partition move --from ${id}', ${unregister}.`
      : `Broker ${successor} now uses its address. Run 'millrace partition move --from ${id} --to ${successor}', ${unregister}.`
  return { ...finding('broker-down', `broker ${id} is down`, id), severity: 'error', nextStep }
}
