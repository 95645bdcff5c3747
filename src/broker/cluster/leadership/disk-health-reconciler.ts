import { anyValue } from '../../../base/peer-schemas.ts'
import { PeriodicTask } from '../../../base/timing.ts'
import { nodeOfReplica, type ReplicaId } from '../../../raft/model/replica-id.ts'
import type { DirectoryHealth } from '../../../storage/files/directory-health.ts'
import type { Partition } from '../../partition/partition.ts'
import { type PeerNetwork, tryRequest } from '../../peers/peer-network.ts'
import type { ClusterContext } from '../cluster-context.ts'
import { handOverLeaderships } from './leadership-handover.ts'

const REQUEST = 'disk-health'
const REQUEST_MS_MAX = 500
const POLL_INTERVAL_MS = 500
const REPORT_INTERVAL_MS = 1000
/**
 * The number of consecutive checks that must find the disk full. A shortage that retention resolves at once
 * does not move leaderships.
 */
const FULL_CHECKS_MIN = 3
/**
 * How long a disk counts as unhealthy after it was slow. It may only seem fast because it is idle, and slow
 * down again once the broker leads.
 */
const SLOW_COOLDOWN_MS = 30_000
/**
 * The time for a successor to replicate the rest of the log. It is short, because the records arrive either
 * at once or not at all.
 */
const HANDOVER_TIMEOUT_MS = 1000
/**
 * After this long without a leader, a replica campaigns even though it is short of disk space. It may have
 * the only complete log.
 */
const LEADERLESS_MS = 3000

/**
 * Moves partition leadership to brokers with healthy disks while the local disk is slow or nearly full. A
 * hung disk therefore blocks clients no longer than an election would. Does nothing if no other disk is
 * healthy, or if the data directory has failed, in which case each replica resigns by itself.
 */
export class DiskHealthReconciler {
  readonly #health: DirectoryHealth
  readonly #context: ClusterContext
  readonly #task: PeriodicTask
  #fullCheckCount = 0
  #slowUntilMs = Number.NEGATIVE_INFINITY
  /**
   * The local replicas that do not campaign for leadership, each with the monotonic time at which it last had
   * a leader.
   */
  #yielding = new Map<Partition, number>()
  #wasDegraded = false
  #wasOutOfSpace = false

  constructor(context: ClusterContext, health: DirectoryHealth) {
    this.#context = context
    this.#health = health
    context.peers.serve(REQUEST, anyValue, async () => this.#isHealthy)
    this.#task = new PeriodicTask(context.environment, POLL_INTERVAL_MS, () => this.#check()).start()
  }

  close(): void {
    this.#task.close()
  }

  /** Whether the local disk is healthy enough for this broker to take over leaderships. */
  get #isHealthy(): boolean {
    const isCooldownOver = this.#context.environment.monotonicMs() >= this.#slowUntilMs
    return isCooldownOver && !this.#isDegraded && this.#health.failure === null
  }

  get #isDegraded(): boolean {
    return (
      this.#health.isSlow || this.#health.spaceLevel === 'critical' || this.#fullCheckCount >= FULL_CHECKS_MIN
    )
  }

  async #check(): Promise<void> {
    this.#fullCheckCount = this.#health.isFull ? this.#fullCheckCount + 1 : 0
    if (this.#health.isSlow) this.#slowUntilMs = this.#context.environment.monotonicMs() + SLOW_COOLDOWN_MS
    if (this.#health.failure !== null) return
    // The leaders do not know that this broker dropped their appends while its disk was degraded.
    if ((this.#wasDegraded && !this.#isDegraded) || (this.#wasOutOfSpace && !this.#health.isOutOfSpace))
      for (const { replica } of this.#context.registry.partitions()) replica.consensus.onLogProgress()
    this.#wasDegraded = this.#isDegraded
    this.#wasOutOfSpace = this.#health.isOutOfSpace
    const healthy = this.#isDegraded ? await this.#healthyPeers() : new Set<number>()
    const isHealthy = (voter: ReplicaId): boolean => healthy.has(nodeOfReplica(voter))
    const yielding = new Set<Partition>()
    if (healthy.size > 0)
      for (const partition of this.#context.registry.partitions()) {
        const { self, voters } = partition.replica.consensus
        if (voters.current.some((voter) => voter !== self && isHealthy(voter))) yielding.add(partition)
      }
    this.#setYielding(yielding)
    if (yielding.size > 0) await this.#resignLeaderships(yielding, healthy)
  }

  /** Returns the other brokers that are voters of any local partition and have a healthy disk. */
  #healthyPeers(): Promise<Set<number>> {
    const nodes = new Set<number>()
    for (const { replica } of this.#context.registry.partitions())
      for (const voter of replica.consensus.voters.current) nodes.add(nodeOfReplica(voter))
    nodes.delete(this.#context.registry.nodeId)
    return brokersWithHealthyDisk(this.#context.peers, nodes)
  }

  #setYielding(yielding: Set<Partition>): void {
    const { logger } = this.#context
    if (yielding.size > 0 && this.#yielding.size === 0)
      logger.warn("handing partition leadership to other brokers until this broker's disk recovers", {
        partitions: yielding.size,
      })
    if (yielding.size === 0 && this.#yielding.size > 0)
      logger.info('disk recovered; this broker can lead partitions again', {})
    for (const { log } of this.#yielding.keys()) log.replica.isYieldingLeadership = false
    const nowMs = this.#context.environment.monotonicMs()
    const leaderSeenMs = new Map<Partition, number>()
    for (const partition of yielding) {
      const hasLeader = partition.replica.consensus.leader !== null
      // A slow disk would only disturb an election. It stops being slow when it has nothing to write.
      const sinceMs = hasLeader || this.#health.isSlow ? nowMs : (this.#yielding.get(partition) ?? nowMs)
      leaderSeenMs.set(partition, sinceMs)
      partition.log.replica.isYieldingLeadership =
        nowMs - sinceMs < this.#context.options.outlastingElection(LEADERLESS_MS)
    }
    this.#yielding = leaderSeenMs
  }

  /**
   * Transfers leaderships, and steps down if a transfer fails. A leader stays while every healthy replica is
   * missing committed records, because none of them could be elected. A leader whose disk has stalled always
   * steps down.
   */
  async #resignLeaderships(yielding: ReadonlySet<Partition>, healthy: ReadonlySet<number>): Promise<void> {
    const partitions = [...yielding].filter(({ replica: { consensus } }) => {
      const successor = consensus.bestSuccessor((voter) => healthy.has(nodeOfReplica(voter)))
      const isElectable =
        successor !== null && consensus.matchOf(successor)!.offset >= consensus.commit.offset
      return isElectable || this.#health.isStalled
    })
    const { environment } = this.#context
    await handOverLeaderships(partitions, environment, HANDOVER_TIMEOUT_MS, (node) => healthy.has(node))
    for (const { replica } of partitions) if (replica.consensus.isRaftLeader) replica.resignOnDiskFailure()
  }
}

/** Queries the disk health of the given brokers, and returns those that report a healthy disk. */
export async function brokersWithHealthyDisk(
  peers: PeerNetwork,
  nodes: Iterable<number>,
): Promise<Set<number>> {
  const ids = [...nodes]
  const responses = await Promise.all(ids.map((id) => tryRequest(peers, id, REQUEST, null, REQUEST_MS_MAX)))
  return new Set(ids.filter((_, index) => responses[index] === true))
}

/**
 * Reports to the controller when local disk space becomes low and when it recovers. New replicas are placed
 * on other brokers in between.
 */
export function startDiskSpaceReporter(context: ClusterContext, health: DirectoryHealth): PeriodicTask {
  const { metadata, environment } = context
  return new PeriodicTask(environment, REPORT_INTERVAL_MS, async () => {
    const { brokers, nodeId } = metadata.image
    const isDiskLow = health.spaceLevel !== 'normal'
    const isReported = (brokers.get(nodeId)?.isDiskLow ?? false) === isDiskLow
    if (!isReported && brokers.size > 1) await metadata.reportDiskSpace(isDiskLow)
  }).start()
}
