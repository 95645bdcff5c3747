import { filterInBackground, scanInBackground } from '../../base/background-scan.ts'
import { isSameSet, sumBy } from '../../base/collections.ts'
import { calendarMs } from '../../base/environment.ts'
import { anyValue, printablePeerMessage } from '../../base/peer-schemas.ts'
import { oldTimeZoneDataWarnings, timeZoneDataVersion } from '../../base/time-zone-data.ts'
import { type BackupStatus, mainBackup } from '../../model/broker/backup-status.ts'
import type {
  Capacity,
  HealthProblem,
  HealthReport,
  HealthVisibility,
  HealthWarning,
} from '../../model/broker/health-report.ts'
import { onePerHost } from '../../model/broker/host.ts'
import { type OutboxJson, outboxJson } from '../../model/broker/outbox-health.ts'
import { nodeOfReplica, type ReplicaId } from '../../raft/model/replica-id.ts'
import { hostOfBroker } from '../metadata/broker-image.ts'
import { invalidEntryNames } from '../metadata/cluster-entry-types.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import { invalidLinkNames } from '../metadata/links.ts'
import { brokerStatesOf, isBeingDrained, placeableHostCount } from '../metadata/planning/broker-states.ts'
import { targetReplicationFactor } from '../metadata/planning/replica-changes.ts'
import { retentionHoldWarnings } from '../metadata/retention-hold.ts'
import { writeFenceOf } from '../metadata/write-fence.ts'
import type { Partition } from '../partition/partition.ts'
import type { ServiceHooks } from '../partition/service-hooks.ts'
import { tryRequest } from '../peers/peer-network.ts'
import type { ClusterClock } from './cluster-clock.ts'
import type { ClusterContext } from './cluster-context.ts'
import type { ClusterMember } from './cluster-member.ts'
import { type ConfigComparison, serveConfigComparison } from './config-comparison.ts'
import { HangingTransactions, type TransactionTracker } from './hanging-transactions.ts'
import {
  brokerWarnings,
  capacityWarnings,
  clusterWarnings,
  configWarnings,
  listing,
  resourceWarnings,
} from './health-warnings.ts'
import { type AddressClaimReceiver, describeAddressConflict } from './membership/peer-address-conflicts.ts'
import { countUnreadyReplicas, isCorrupt, laggingReplicas, missingReplicas } from './replica-health.ts'

/** A report is one string of the Kafka protocol, which has at most 32,767 bytes. */
const REPORT_BYTES_MAX = 32_000
const jsonBytes = (value: unknown) => Buffer.byteLength(JSON.stringify(value))

/** A majority of this many replicas survives the loss of one. */
const REPLICAS_MIN = 3
const UNREADY_REQUEST = 'unready-replicas'
const UNREADY_REQUEST_MS_MAX = 500

interface BrokerHealthDependencies extends Omit<ClusterContext, 'peers' | 'logger'> {
  readonly clock: ClusterClock
  readonly transactions: TransactionTracker
  /** This broker's connection to its cluster, or null if it has no inter-broker listener. */
  readonly member: ClusterMember | null
  readonly claims: AddressClaimReceiver | null
  readonly services: ServiceHooks
  /** Returns the partitions that keep expired records for a built-in service. */
  readonly heldPartitions: () => readonly Partition[]
  readonly links: { healthProblems(): Promise<HealthProblem[]> }
  readonly archive: { readonly loaded: { readonly problem: string | null } | null }
  readonly security: { readonly logins: { readonly recentFailureCount: number } }
  readonly secretsKey: { readonly problem: string | null }
  readonly backups: () => readonly BackupStatus[]
  readonly capacities: () => Iterable<Capacity>
  readonly tlsByListener: ReadonlyMap<string, { readonly certificateExpiresMs: number | null }>
  readonly httpServer: { readonly metrics: { readonly unscrapedMs: number } } | null
}

/**
 * Builds this broker's report for `millrace cluster health`, on request only. If no broker reports a problem,
 * the cluster can lose any one host and still provide the availability that each replication factor
 * promises.
 */
export class BrokerHealth {
  readonly capacities: BrokerHealthDependencies['capacities']
  readonly #dependencies: BrokerHealthDependencies
  readonly #hanging: HangingTransactions
  readonly #compareConfigs: () => Promise<ConfigComparison>

  constructor(dependencies: BrokerHealthDependencies) {
    this.#dependencies = dependencies
    this.capacities = dependencies.capacities
    this.#hanging = new HangingTransactions({ ...dependencies, peers: dependencies.member?.peers ?? null })
    const { member, metadata, options } = dependencies
    this.#compareConfigs = serveConfigComparison(options, metadata, member?.peers ?? null)
    member?.peers.serve(UNREADY_REQUEST, anyValue, async () => this.#countOwnUnready())
  }

  /**
   * Returns the number of replicas that `/health/caught-up` is still waiting for. It covers all brokers of this
   * host, because they restart together and share one probe. A broker that does not respond counts as one replica.
   */
  async countUnready(): Promise<number> {
    const { metadata, member } = this.#dependencies
    const { brokers, nodeId } = metadata.image
    const isSibling = (id: number): boolean =>
      id !== nodeId &&
      hostOfBroker(id, brokers) === hostOfBroker(nodeId, brokers) &&
      !isBeingDrained(brokerStatesOf(metadata.image), id)
    const counts = await Promise.all(
      [...brokers.keys()]
        .filter(isSibling)
        .map((id) => member && tryRequest(member.peers, id, UNREADY_REQUEST, null, UNREADY_REQUEST_MS_MAX)),
    )
    const siblingCount = sumBy(counts, (count) => (typeof count === 'number' ? count : 1))
    return this.#countOwnUnready() + siblingCount
  }

  /**
   * Without a direct connection to each running broker, at least the metadata replica is not ready. It can catch up
   * through a relay, but a rolling restart may stop that relay next.
   */
  #countOwnUnready(): number {
    const { registry, metadata } = this.#dependencies
    const count = countUnreadyReplicas(registry, metadata.image)
    return this.#disconnectedBrokers().length > 0 ? Math.max(1, count) : count
  }

  get #isController(): boolean {
    return this.#dependencies.registry.privatePartition(METADATA_TOPIC)!.replica.isReadyLeader
  }

  /** Compares the configs of all brokers. Resolves to null unless this broker is the controller, so that only one does. */
  async compareConfigs(): Promise<ConfigComparison | null> {
    return this.#isController ? this.#compareConfigs() : null
  }

  /** Runs all health checks. Takes up to a second if a replica is behind or a broker does not respond. */
  async report(isVisible: HealthVisibility): Promise<HealthReport> {
    const { registry, metadata, environment, claims, clock } = this.#dependencies
    const hanging = await this.#hanging.find()
    const [lagging, configs] = await Promise.all([
      laggingReplicas(registry, environment),
      this.compareConfigs(),
    ])
    const missing = await missingReplicas(registry, metadata.image, environment)
    const corrupt = (await filterInBackground(environment, registry.partitions(), isCorrupt)).map(nameOf)
    // A broker that has just become the controller has not compared the configs.
    const isController = configs !== null && this.#isController
    const conflict = claims?.conflict ?? null
    const behind = lagging.map(nameOf)
    const fence = isController ? writeFenceOf(metadata.image) : null
    const problems = [
      ...problemIfAny('cluster-fenced', fence && `the cluster is fenced and rejects writes: ${fence.reason}`),
      ...problemListing(
        'metadata-invalid',
        "invalid entries in the cluster metadata (see 'millrace cluster discard-entry --help')",
        invalidEntryNames(metadata.image).map(printablePeerMessage),
      ),
      ...problemListing(
        'metadata-invalid',
        'invalid links, which copy nothing until you replace them with all settings, fail them over or remove them',
        invalidLinkNames(metadata.image).map(printablePeerMessage),
      ),
      ...problemListing('disconnected', 'no direct connection to brokers', this.#disconnectedBrokers()),
      ...problemListing('replica-missing', 'replicas that are not open', missing),
      ...problemListing('replica-corrupt', 'replicas that are corrupt or being repaired', corrupt),
      ...problemListing('replica-behind', 'partitions with a replica that has not caught up', behind),
      ...problemListing(
        'transaction-hanging',
        "hanging transactions that block read_committed consumers (see 'millrace transaction abort')",
        hanging.map(({ partition, firstOffset }) => `${nameOf(partition)} at offset ${firstOffset}`),
      ),
      ...(await this.#diskSpaceProblems()),
      ...(await this.#archiveProblems()),
      ...this.#dependencies.services.healthProblems(),
      ...(await this.#dependencies.links.healthProblems()),
      ...problemIfAny('clock', clock.problem),
      ...problemIfAny('secrets-key', this.#dependencies.secretsKey.problem),
      ...problemIfAny('address-conflict', conflict && describeAddressConflict(conflict)),
      ...(isController ? [...(await this.#placementProblems()), ...this.#quorumProblems()] : []),
    ]
    const backup = mainBackup(this.#dependencies.backups())
    const report = {
      isController,
      problems,
      brokerWarnings: [
        ...this.#brokerWarnings(),
        ...capacityWarnings(this.capacities()),
        ...oldTimeZoneDataWarnings(calendarMs(environment)),
        ...(await resourceWarnings(environment, this.#dependencies.services.healthWarnings(), isVisible)),
      ],
      clusterWarnings: isController
        ? [
            ...retentionHoldWarnings(metadata.image),
            ...configWarnings(configs),
            ...(await this.#clusterWarnings(backup)),
          ]
        : [],
      backup,
      timeZoneData: timeZoneDataVersion(),
      failedLoginCount: this.#dependencies.security.logins.recentFailureCount,
    }
    return {
      ...report,
      outboxes: await this.#outboxes(
        (id) => isVisible('transactional-id', id),
        REPORT_BYTES_MAX - jsonBytes(report),
      ),
    }
  }

  #brokerWarnings(): HealthWarning[] {
    const { options, metadata, environment, tlsByListener, httpServer } = this.#dependencies
    return brokerWarnings({
      options,
      dynamicConfigs: metadata.image.dynamicConfigs,
      certificates: [...tlsByListener].flatMap(([listener, { certificateExpiresMs: expiresMs }]) =>
        expiresMs === null ? [] : { listener, remainingMs: expiresMs - calendarMs(environment) },
      ),
      unscrapedMs: httpServer?.metrics.unscrapedMs ?? null,
    })
  }

  async #clusterWarnings(backup: BackupStatus | null): Promise<HealthWarning[]> {
    const { options, metadata, environment } = this.#dependencies
    const hostCount = placeableHostCount(metadata.image)
    const possibleCount = Math.min(REPLICAS_MIN, hostCount)
    const thin = await filterInBackground(
      environment,
      metadata.image.topics.values(),
      (topic) =>
        targetReplicationFactor(topic, options, hostCount) < possibleCount &&
        topic.partitions.some(({ replicas }) => replicas.length < possibleCount),
    )
    const brokers = [...metadata.image.brokers.values()]
    return clusterWarnings({ options, backup, brokers, thinTopics: thin.map(({ name }) => name) })
  }

  /** Returns as many outboxes as fit into `freeBytes`, starting with those that have warnings. */
  async #outboxes(isVisible: (id: string) => boolean, freeBytes: number): Promise<HealthReport['outboxes']> {
    const all = await this.#dependencies.services.localOutboxes()
    if (!all) return all
    const allowed = all.filter(({ id }) => isVisible(id)).map(outboxJson)
    const warned = allowed.filter(({ warnings }) => warnings.length > 0)
    const fitting = new Set<OutboxJson>()
    for (const outbox of new Set([...warned, ...allowed])) {
      freeBytes -= jsonBytes(outbox) + 1
      if (freeBytes < 0) break
      fitting.add(outbox)
    }
    return {
      visible: allowed.filter((outbox) => fitting.has(outbox)),
      hiddenCount: all.length - allowed.length,
      omittedWarnedCount: Math.max(0, warned.length - fitting.size),
    }
  }

  async #archiveProblems(): Promise<HealthProblem[]> {
    const { registry, environment } = this.#dependencies
    const errorOf = (partition?: Partition) => partition?.archive?.error ?? null
    const failing = await filterInBackground(
      environment,
      registry.partitions(),
      (one) => errorOf(one) !== null,
    )
    const label = `partitions that cannot be archived (${errorOf(failing[0])})`
    const problem = this.#dependencies.archive.loaded?.problem ?? null
    return [
      ...problemIfAny(
        'archive-failing',
        problem && `cannot use the archive, and keeps its local records: ${problem}`,
      ),
      ...problemListing('archive-failing', label, failing.map(nameOf)),
    ]
  }

  /** Reports what keeps retention from freeing a full disk. */
  async #diskSpaceProblems(): Promise<HealthProblem[]> {
    const { registry, environment, heldPartitions } = this.#dependencies
    const isBlocked = ({ log, replica: { consensus } }: Partition): boolean =>
      log.isLowOnSpace && log.replica.isRejecting && (consensus.leaderCommit?.term ?? -1) < consensus.term
    const blocked = await filterInBackground(environment, registry.partitions(), isBlocked)
    const held = heldPartitions().filter(({ log }) => log.isLowOnSpace)
    return [
      ...problemListing(
        'failover-blocked',
        'failovers that wait for disk space (add space or delete a topic)',
        blocked.map(nameOf),
      ),
      ...problemListing(
        'retention-held',
        "partitions that keep expired records for a built-in service (see 'millrace records delete')",
        held.map(nameOf),
      ),
    ]
  }

  /**
   * Returns the unfenced brokers without a direct connection. A relayed connection does not count, because it
   * is lost with the relay.
   */
  #disconnectedBrokers(): string[] {
    const { metadata, member } = this.#dependencies
    const { brokers, nodeId } = metadata.image
    const isDirect = (id: number): boolean =>
      member?.peers.isConnected(id) === true && !member.peers.isRelayed(id)
    return [...brokers.values()]
      .filter(({ id, isFenced }) => id !== nodeId && !isFenced && !isDirect(id))
      .map(({ id }) => String(id))
  }

  /**
   * Reports partitions with too few replicas, including replicas that the controller has yet to assign to
   * newly joined brokers, and partitions with several replicas on one host.
   */
  async #placementProblems(): Promise<HealthProblem[]> {
    const { metadata, options, environment } = this.#dependencies
    const hostCount = placeableHostCount(metadata.image)
    const hostOfNode = (node: number) => hostOfBroker(node, metadata.image.brokers)
    const pending: string[] = []
    const colocated: string[] = []
    await scanInBackground(environment, metadata.image.topics.values(), (topic) => {
      const factor = targetReplicationFactor(topic, options, hostCount)
      for (const { index, replicas, voters } of topic.partitions) {
        if (voters.length < Math.max(factor, replicas.length)) pending.push(`${topic.name} [${index}]`)
        if (onePerHost(replicas, hostOfNode) !== replicas) colocated.push(`${topic.name} [${index}]`)
      }
    })
    return [
      ...problemListing('replicas-pending', 'partitions that do not have all their replicas yet', pending),
      ...problemListing(
        'replicas-share-host',
        "partitions with several replicas on one host (see 'millrace partition move')",
        colocated,
      ),
    ]
  }

  /**
   * Reports a metadata quorum that differs from the desired voters. The desired voters are spread over racks
   * and hosts, so this also checks their placement.
   */
  #quorumProblems(): HealthProblem[] {
    const { registry, member } = this.#dependencies
    const desired = member?.desiredMetadataVoters ?? null
    const { voters, oldVoters } = registry.privatePartition(METADATA_TOPIC)!.replica.consensus.committedMark
    const current = oldVoters ?? voters
    if (desired === null || isSameSet(current, desired)) return []
    const formatNodeIds = (ids: readonly ReplicaId[]): string => ids.map(nodeOfReplica).join(', ')
    const message = `the metadata quorum is still changing from brokers ${formatNodeIds(current)} to brokers ${formatNodeIds(desired)}`
    return [{ kind: 'quorum-incomplete', message }]
  }
}

function nameOf({ topic, index }: Partition): string {
  return `${topic} [${index}]`
}

function problemIfAny(kind: string, message: string | null): HealthProblem[] {
  return message === null ? [] : [{ kind, message }]
}

function problemListing(kind: string, label: string, items: readonly string[]): HealthProblem[] {
  return problemIfAny(kind, listing(label, items))
}
