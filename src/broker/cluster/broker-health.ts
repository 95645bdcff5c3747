import type { Environment } from '../../base/environment.ts'
import type { HealthProblem, HealthReport } from '../../base/health-report.ts'
import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import { placeableBrokers } from '../metadata/broker-duty.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { isSameSet } from '../metadata/partition-image.ts'
import { replicationFactorOf } from '../metadata/replica-plans.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { type ClaimReceiver, describeConflict } from './address-claims.ts'
import type { ClusterClock } from './cluster-clock.ts'
import type { ClusterMember } from './cluster-member.ts'
import { HangingTransactions, type TransactionTracker } from './hanging-transactions.ts'
import { countUnreadyReplicas, isCorrupt, laggingReplicas, missingReplicas } from './replica-health.ts'

/** The most items that one message lists. */
const LISTED_MAX = 5

interface HealthParts {
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly clock: ClusterClock
  readonly registry: PartitionRegistry
  readonly metadata: MetadataNode
  readonly transactions: TransactionTracker
  /** Null on a broker without a peer listener. */
  readonly member: ClusterMember | null
  readonly claims: ClaimReceiver | null
  readonly secretsKey: { readonly problem: string | null }
}

/**
 * The one place that decides what a broker reports to `millrace cluster health`. If no broker reports a problem, the
 * loss of any one broker stops nothing that the replication factor promises. Runs only on request.
 */
export class BrokerHealth {
  /** Set once the built-in services are open. */
  serviceProblems: () => readonly HealthProblem[] = () => []
  readonly #parts: HealthParts
  readonly #hanging: HangingTransactions

  constructor(parts: HealthParts) {
    this.#parts = parts
    this.#hanging = new HangingTransactions({ ...parts, peers: parts.member?.peers ?? null })
  }

  /** The number of replicas that `/health/caught-up` waits for. */
  countUnready(): number {
    return countUnreadyReplicas(this.#parts.registry, this.#parts.metadata.image)
  }

  /** Takes up to a second if a replica is behind. */
  async report(): Promise<HealthReport> {
    const { registry, metadata, environment, claims, clock } = this.#parts
    const [lagging, hanging] = await Promise.all([
      laggingReplicas(registry, environment),
      this.#hanging.find(),
    ])
    const isController = registry.ownPartition(METADATA_TOPIC)!.replica.isLed
    const clockProblem = clock.problem
    const keyProblem = this.#parts.secretsKey.problem
    const conflict = claims?.conflict ?? null
    const problems = [
      ...listed('disconnected', 'no direct connection to brokers', this.#disconnected()),
      ...listed('replica-missing', 'replicas that are not open', missingReplicas(registry, metadata.image)),
      ...listed(
        'replica-corrupt',
        'replicas that are corrupt or being repaired',
        [...registry.partitions()].filter(isCorrupt).map(nameOf),
      ),
      ...listed('replica-behind', 'partitions with a replica that has not caught up', lagging.map(nameOf)),
      ...listed(
        'transaction-hanging',
        "hanging transactions that block read_committed consumers (see 'millrace transaction abort')",
        hanging.map(({ partition, firstOffset }) => `${nameOf(partition)} at offset ${firstOffset}`),
      ),
      ...this.serviceProblems(),
      ...(clockProblem === null ? [] : [{ kind: 'clock', message: clockProblem }]),
      ...(keyProblem === null ? [] : [{ kind: 'secrets-key', message: keyProblem }]),
      ...(conflict === null ? [] : [{ kind: 'address-conflict', message: describeConflict(conflict) }]),
      ...(isController ? [...this.#replicaCounts(), ...this.#quorum()] : []),
    ]
    return { isController, problems }
  }

  /** A relayed connection does not count, because it is lost with the relay. */
  #disconnected(): string[] {
    const { metadata, member } = this.#parts
    const { brokers, nodeId } = metadata.image
    const isDirect = (id: number): boolean =>
      member?.peers.isConnected(id) === true && !member.peers.isRelayed(id)
    return [...brokers.values()]
      .filter(({ id, isFenced }) => id !== nodeId && !isFenced && !isDirect(id))
      .map(({ id }) => String(id))
  }

  /** Includes replicas that the controller has yet to assign after brokers have joined. */
  #replicaCounts(): HealthProblem[] {
    const { metadata, options } = this.#parts
    const brokerCount = placeableBrokers(metadata.image).filter(({ isFenced }) => !isFenced).length
    const short: string[] = []
    for (const topic of metadata.image.topics.values()) {
      const factor = replicationFactorOf(topic, options, brokerCount)
      for (const { index, replicas, voters } of topic.partitions)
        if (voters.length < Math.max(factor, replicas.length)) short.push(`${topic.name} [${index}]`)
    }
    return listed('replicas-pending', 'partitions that do not have all their replicas yet', short)
  }

  /** The target voters are spread over racks, so this also covers racks. */
  #quorum(): HealthProblem[] {
    const { registry, member } = this.#parts
    const wanted = member?.wantedMetadataVoters ?? null
    const { voters, oldVoters } = registry.ownPartition(METADATA_TOPIC)!.replica.consensus.committedMark
    const current = oldVoters ?? voters
    if (wanted === null || isSameSet(current, wanted)) return []
    const nodes = (ids: readonly ReplicaId[]): string => ids.map(nodeOfReplica).join(', ')
    const message = `the metadata quorum is still changing from brokers ${nodes(current)} to brokers ${nodes(wanted)}`
    return [{ kind: 'quorum-incomplete', message }]
  }
}

function nameOf({ topic, index }: Partition): string {
  return `${topic} [${index}]`
}

function listed(kind: string, label: string, items: readonly string[]): HealthProblem[] {
  if (items.length === 0) return []
  const more = items.length > LISTED_MAX ? `, and ${items.length - LISTED_MAX} more` : ''
  return [{ kind, message: `${label}: ${items.slice(0, LISTED_MAX).join(', ')}${more}` }]
}
