import { filterInBackground, scanInBackground } from '../../base/background-scan.ts'
import { countBy, groupBy, sumBy } from '../../base/collections.ts'
import { withTimeout } from '../../base/timing.ts'
import { type BackupStatus, mainBackup } from '../../model/broker/backup-status.ts'
import type { BrokerState } from '../../model/broker/broker-state.ts'
import {
  FAILED_LOGIN_MINUTES,
  HEALTH_CONFIG,
  type HealthProblem,
  type HealthReport,
  type HealthWarning,
} from '../../model/broker/health-report.ts'
import type { OutboxJson } from '../../model/broker/outbox-health.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { ClientError, ignoreClientError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { formatAddress } from '../connection/address.ts'
import { type Placement, scanPlacements } from '../reassignment/partition-placement.ts'
import { listOngoingReassignments } from '../reassignment/reassignments.ts'
import { partitionKey, type TopicPartition } from '../topic-partition.ts'
import { visibleBrokerStates } from './broker-state-admin.ts'
import { type BrokerDescription, describeBrokers } from './cluster-admin.ts'
import { describeConfigs } from './config-admin.ts'
import { describeFeatures, type FeatureDescription } from './feature-admin.ts'

/** More failed logins than this cause a warning. The alert `MillraceLoginsFailing` has the same threshold. */
const FAILED_LOGINS_MAX = 10

/** A log directory that cannot accept records, because its disk is full or has failed. */
interface UnwritableDisk {
  readonly brokerId: number
  readonly path: string
  readonly state: 'full' | 'failed'
}

/** The result of a cluster health check: the problems found, and operations in progress. */
export interface ClusterHealth {
  readonly brokers: number
  readonly topics: number
  readonly partitions: number
  readonly hasController: boolean
  /** The IDs of brokers that the cluster has lost contact with. */
  readonly fenced: readonly number[]
  /**
   * Groups of broker IDs that advertise the same address. Clients can reach only one broker of each group.
   */
  readonly duplicateAddresses: readonly (readonly number[])[]
  /**
   * The IDs of responding brokers whose broker list differs from the most common one. They are partitioned
   * from the cluster or have stale metadata.
   */
  readonly isolated: readonly number[]
  /** The IDs of unfenced brokers that did not respond to this client. */
  readonly unreachable: readonly number[]
  readonly disks: readonly UnwritableDisk[]
  readonly leaderless: readonly TopicPartition[]
  /** Partitions with an offline replica on a responding broker, caused by a corrupt log or a failed disk. */
  readonly offline: readonly TopicPartition[]
  /**
   * Partitions with out-of-sync replicas. Excludes partitions listed in `offline`, and replicas that a
   * reassignment is still adding.
   */
  readonly underReplicated: readonly TopicPartition[]
  /** The problems that brokers report about their own state, and brokers whose report could not be read. */
  readonly problems: readonly (HealthProblem & { readonly brokerId: number })[]
  readonly warnings: readonly HealthWarning[]
  /** The release of each reporting broker's time zone data, or null if the broker uses that of Node.js. */
  readonly timeZoneData: readonly { readonly broker: number; readonly version: string | null }[]
  /** The last backup, or null if no responding broker knows one. */
  readonly backup: BackupStatus | null
  /** The outboxes that this client may describe, or null if they are unknown. */
  readonly outboxes: readonly OutboxJson[] | null
  /** Partitions that are being reassigned. Informational only. */
  readonly reassigning: readonly TopicPartition[]
  /** Brokers that are in maintenance, draining or leaving. Informational only. */
  readonly brokerStates: readonly { readonly brokerId: number; readonly state: BrokerState }[]
  /** Features for which a broker supports a higher level than the finalized one. Informational only. */
  readonly unfinalizedFeatures: readonly FeatureDescription[]
}

/**
 * Checks the replication of `partitions`, and that each unfenced broker responds and has writable disks.
 * @param probeMs the time after which a broker counts as unreachable. Default: the client's timeouts.
 */
export async function checkClusterHealth(
  cluster: Cluster,
  partitions: readonly Placement[],
  probeMs?: number,
): Promise<ClusterHealth> {
  const { brokers } = await describeBrokers(cluster)
  const unfenced = brokers.filter(({ fenced }) => !fenced).map(({ brokerId }) => brokerId)
  const views = new Map<number, string>()
  await Promise.all(
    unfenced.map(async (brokerId) => {
      const probe = fetchMembershipView(cluster, brokerId)
      const view = await (probeMs === undefined
        ? probe
        : withTimeout(cluster.environment, probeMs, probe, null))
      if (view !== null) views.set(brokerId, view)
    }),
  )
  const [reassignments, brokerStates] = await Promise.all([
    // A missing controller is reported separately.
    listOngoingReassignments(cluster)
      .catch(ignoreClientError)
      .then((ongoing) => ongoing ?? []),
    visibleBrokerStates(cluster),
  ])
  const addingCounts = new Map(
    reassignments.map(({ topic, partition, adding }) => [partitionKey(topic, partition), adding.length]),
  )
  const disks = await Promise.all([...views.keys()].map((brokerId) => findUnwritableDisks(cluster, brokerId)))
  const responding = unfenced.filter((brokerId) => views.has(brokerId))
  const reports = await Promise.all(responding.map((brokerId) => fetchHealthReport(cluster, brokerId)))
  const live = brokers.filter(({ brokerId }) => views.has(brokerId))
  const features = await describeFeatures(cluster, live)
  const hasOfflineReplica = ({ offline }: Placement): boolean => offline.some((id) => views.has(id))
  const select = (accepts: (entry: Placement) => boolean) =>
    filterInBackground(cluster.environment, partitions, accepts)
  const degraded = await select(isDegraded)
  const hasController =
    brokers.some(({ controller }) => controller) && reports.some((report) => report?.isController !== false)
  const isCurrent = hasController && responding.length === unfenced.length
  const leaderless = isCurrent
    ? degraded.filter(({ leaderId }) => leaderId < 0)
    : await findLeaderless(cluster, partitions, responding)
  return {
    brokers: brokers.length,
    topics: (await select(({ partition }) => partition === 0)).length,
    partitions: partitions.length,
    hasController,
    fenced: brokers.filter(({ fenced }) => fenced).map(({ brokerId }) => brokerId),
    duplicateAddresses: findDuplicateAddresses(brokers),
    isolated: findDivergentBrokers(views),
    unreachable: unfenced.filter((brokerId) => !views.has(brokerId)),
    disks: disks.flat(),
    leaderless: leaderless.map(toTopicPartition),
    offline: degraded.filter(hasOfflineReplica).map(toTopicPartition),
    underReplicated: degraded
      .filter((entry) => {
        const missing = entry.replicas.length - entry.inSync.length
        if (missing <= 0 || hasOfflineReplica(entry)) return false
        return missing > (addingCounts.get(partitionKey(entry.topic, entry.partition)) ?? 0)
      })
      .map(toTopicPartition),
    problems: responding.flatMap((brokerId, index) =>
      (reports[index]?.problems ?? []).map((problem) => ({ brokerId, ...problem })),
    ),
    ...checkWarnings(reports, responding),
    reassigning: reassignments.map(toTopicPartition),
    unfinalizedFeatures: features.filter((feature) => feature.brokers.some(({ max }) => max > feature.level)),
    brokerStates: [...brokerStates].map(([brokerId, state]) => ({ brokerId, state })),
  }
}

/** Adds the backup and all other warnings to the result of `checkOutboxes`. `brokerIds` has the sender of each report. */
function checkWarnings(reports: readonly (Partial<HealthReport> | null)[], brokerIds: readonly number[]) {
  const { outboxes, warnings } = checkOutboxes(reports)
  const count = sumBy(reports, (report) => report?.failedLoginCount ?? 0)
  const message = `${count} failed logins in the last ${FAILED_LOGIN_MINUTES} minutes`
  const nextStep =
    "A client has an old credential, or is guessing passwords. To find its address, run 'millrace audit --denied'."
  const logins = count > FAILED_LOGINS_MAX ? [{ kind: 'logins-failing', message, nextStep }] : []
  const ofCluster = reports.find((report) => report?.isController)?.clusterWarnings ?? []
  const ofBrokers = reports.flatMap((report, index) =>
    (report?.brokerWarnings ?? []).map((warning) => ({ warning, id: brokerIds[index] })),
  )
  const merged = [...groupBy(ofBrokers, ({ warning }) => warning.message).values()].map((group) => {
    const { warning } = group[0]!
    return { ...warning, message: `${formatBrokers(group.map(({ id }) => id!))}: ${warning.message}` }
  })
  const backup = mainBackup(reports.flatMap((report) => report?.backup ?? []))
  const timeZoneData = reports.flatMap((report, index) =>
    report?.isController === undefined
      ? []
      : { broker: brokerIds[index]!, version: report.timeZoneData ?? null },
  )
  if (timeZoneData.some(({ version }) => version !== timeZoneData[0]!.version))
    merged.push({
      kind: 'time-zone-data-differs',
      message: `the brokers differ in their time zone data: ${formatTimeZoneData(timeZoneData)}`,
      nextStep: 'Give all brokers the same release of Millrace and the same data in time.zone.data.dir.',
    })
  return { outboxes, backup, timeZoneData, warnings: [...logins, ...warnings, ...ofCluster, ...merged] }
}

/** Formats the versions such as `2026f (brokers 1, 2), unknown (broker 3)`. */
export function formatTimeZoneData(versions: ClusterHealth['timeZoneData']): string {
  return Array.from(
    groupBy(versions, ({ version }) => version ?? 'unknown'),
    ([version, group]) => {
      return `${version} (${formatBrokers(group.map(({ broker }) => broker))})`
    },
  ).join(', ')
}

const formatBrokers = (ids: readonly number[]) =>
  `${ids.length === 1 ? 'broker' : 'brokers'} ${ids.join(', ')}`

/** Takes the outboxes from the report of the broker that leads the relay service. */
function checkOutboxes(
  reports: readonly (Partial<HealthReport> | null)[],
): Pick<ClusterHealth, 'outboxes' | 'warnings'> {
  const found = reports.find((report) => report?.outboxes)?.outboxes
  const unknown = (message: string, nextStep: string) => ({ kind: 'outboxes-unknown', message, nextStep })
  if (found) {
    const { visible, hiddenCount, omittedWarnedCount: omitted } = found
    const warnings = visible.flatMap((outbox) =>
      outbox.warnings.map(({ next_step: nextStep, ...rest }) => ({ ...rest, nextStep })),
    )
    if (omitted > 0)
      warnings.push(
        unknown(`further outboxes with warnings: ${omitted}`, "To see all, run 'millrace outbox list'."),
      )
    if (hiddenCount === 0) return { outboxes: visible, warnings }
    const hidden = unknown(
      `outboxes that you may not describe: ${hiddenCount}`,
      'To check them, you need describe on the transactional IDs with the prefix outbox-.',
    )
    return { outboxes: visible.length > 0 ? visible : null, warnings: [...warnings, hidden] }
  }
  if (reports.some((report) => report?.outboxes === null)) {
    const nextStep = 'Check that the topic __millrace_relay has a leader, and try again.'
    return { outboxes: null, warnings: [unknown('the state of the outboxes is unknown', nextStep)] }
  }
  // A report that could not be read is a problem of its own.
  const isUnused = reports.some((report) => report === null || report.isController !== undefined)
  return { outboxes: isUnused ? [] : null, warnings: [] }
}

/**
 * Returns the partitions that none of the `responding` brokers leads. Without a controller, the metadata keeps
 * naming leaders that have stopped or resigned, but each broker still knows what it leads itself.
 */
async function findLeaderless(
  cluster: Cluster,
  partitions: readonly Placement[],
  responding: readonly number[],
): Promise<readonly Placement[]> {
  const { environment } = cluster
  const led = new Set<string>()
  for (const brokerId of responding) {
    const view = await scanPlacements(cluster, undefined, brokerId).catch(ignoreClientError)
    await scanInBackground(environment, view ?? partitions, ({ topic, partition, leaderId }) => {
      if (leaderId === brokerId) led.add(partitionKey(topic, partition))
    })
  }
  return filterInBackground(
    environment,
    partitions,
    ({ topic, partition }) => !led.has(partitionKey(topic, partition)),
  )
}

/**
 * Fetches a broker's health report, or returns null if the broker has none, as with Apache Kafka. A failed
 * request is reported as an `unchecked` problem.
 */
async function fetchHealthReport(cluster: Cluster, brokerId: number): Promise<Partial<HealthReport> | null> {
  try {
    const [entry] = await describeConfigs(cluster, { kind: 'broker', name: String(brokerId) }, [
      HEALTH_CONFIG,
    ])
    return entry?.value == null ? null : (JSON.parse(entry.value) as HealthReport)
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    return {
      problems: [{ kind: 'unchecked', message: `its replicas could not be checked: ${error.message}` }],
    }
  }
}

function toTopicPartition({ topic, partition }: TopicPartition): TopicPartition {
  return { topic, partition }
}

function isDegraded({ leaderId, replicas, inSync, offline }: Placement): boolean {
  return leaderId < 0 || offline.length > 0 || inSync.length < replicas.length
}

function findDuplicateAddresses(brokers: readonly BrokerDescription[]): number[][] {
  const groups = [...groupBy(brokers, formatAddress).values()]
  return groups.filter((group) => group.length > 1).map((group) => group.map(({ brokerId }) => brokerId))
}

/** Returns a broker's full or failed log directories, or an empty list if the request fails. */
async function findUnwritableDisks(cluster: Cluster, brokerId: number): Promise<UnwritableDisk[]> {
  const response = await cluster
    .sendToNode(brokerId, 'DescribeLogDirs', { topics: [] })
    .catch(ignoreClientError)
  return (response?.results ?? []).flatMap(({ errorCode, logDir, usableBytes }): UnwritableDisk[] => {
    if (errorCode === ERROR_CODES.KAFKA_STORAGE_ERROR) return [{ brokerId, path: logDir, state: 'failed' }]
    return errorCode === 0 && usableBytes === 0 ? [{ brokerId, path: logDir, state: 'full' }] : []
  })
}

/**
 * Returns the broker IDs in one broker's metadata as a sorted, comma-separated string, or null if the request
 * fails.
 */
async function fetchMembershipView(cluster: Cluster, brokerId: number): Promise<string | null> {
  const response = await cluster.sendToNode(brokerId, 'Metadata', { topics: [] }).catch(ignoreClientError)
  const ids = response?.brokers.map(({ nodeId }) => nodeId)
  return ids?.sort((a, b) => a - b).join() ?? null
}

/** Returns the IDs of brokers whose view of the cluster membership differs from the most common view. */
function findDivergentBrokers(views: ReadonlyMap<number, string>): number[] {
  const counts = countBy(views.values())
  const [commonView] = [...counts].sort(([, a], [, b]) => b - a)[0] ?? []
  return [...views].filter(([, view]) => view !== commonView).map(([brokerId]) => brokerId)
}

/**
 * Returns whether the cluster has a controller, at least `brokersMin` live brokers and no broker, disk or
 * replication issue. It then has the full fault tolerance of its replication factors.
 */
export function isHealthy(health: ClusterHealth, brokersMin: number): boolean {
  const { unreachable, fenced, duplicateAddresses, isolated, disks, problems } = health
  const brokerIssues = [unreachable, fenced, duplicateAddresses, isolated, disks, problems]
  const partitionIssues = [health.leaderless, health.offline, health.underReplicated]
  const isComplete = health.hasController && liveBrokerCount(health) >= brokersMin
  return isComplete && [...brokerIssues, ...partitionIssues].every((issues) => issues.length === 0)
}

export function liveBrokerCount({ brokers, fenced, unreachable }: ClusterHealth): number {
  return brokers - fenced.length - unreachable.length
}
