import { PeriodicTask } from '../../base/timing.ts'
import { nodeOfReplica, type ReplicaId } from '../../raft/model/replica-id.ts'
import type { Mark } from '../../raft/model/term-marks.ts'
import type { MetadataChange, TopicImage } from '../metadata/metadata-image.ts'
import type { Partition } from '../partition/partition.ts'
import { LEADERLESS_MS_MAX } from '../partition/replica.ts'
import type { ClusterContext } from './cluster-context.ts'
import { PartitionReporter } from './partition-reporter.ts'
import { VoterReconciler } from './voter-reconciler.ts'

const CHECK_INTERVAL_MS = 500

interface ReportedState {
  readonly leaderEpoch: number
  readonly mark: Mark
  readonly inSync: readonly ReplicaId[]
  readonly followers: readonly ReplicaId[]
}

/**
 * Reconciles the Raft voters of the partitions that this broker leads with their assigned replicas, and
 * reports leader and ISR changes to the controller.
 */
export class PartitionReconciler {
  readonly #context: ClusterContext
  readonly #voterReconciler = new VoterReconciler()
  readonly #reporter: PartitionReporter
  /**
   * The last reported state of each partition that this broker leads. Empty in a single-broker cluster, which
   * needs no reports.
   */
  readonly #reported = new Map<Partition, ReportedState>()
  /** The partitions led by this broker whose voters may differ from their assigned replicas. */
  readonly #reassigning = new Set<Partition>()
  /**
   * Partitions that this broker recently stopped leading, with the time and the leader epoch. They are
   * reported as leaderless unless the metadata shows a new leader.
   */
  readonly #resigned = new Map<Partition, { readonly sinceMs: number; readonly leaderEpoch: number }>()
  readonly #unsubscribe: (() => void)[]
  readonly #task: PeriodicTask

  constructor(context: ClusterContext) {
    const { registry, metadata, environment } = context
    this.#context = context
    this.#reporter = new PartitionReporter(metadata, environment)
    this.#unsubscribe = [
      registry.onLeadership((partition, isLeader) => {
        if (isLeader) this.#onLeadershipGained(partition)
        else this.#onLeadershipLost(partition)
      }),
      metadata.subscribe((change) => this.#onMetadataChange(change)),
    ]
    this.#trackAllLeaders()
    this.#check()
    this.#task = new PeriodicTask(environment, CHECK_INTERVAL_MS, () => this.#check()).start()
  }

  #trackAllLeaders(): void {
    for (const partition of this.#context.registry.partitions())
      if (partition.replica.isReadyLeader && !this.#reported.has(partition))
        this.#onLeadershipGained(partition)
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe()
    this.#task.close()
    this.#reporter.close()
  }

  #onLeadershipGained(partition: Partition): void {
    this.#resigned.delete(partition)
    const { brokers, topicsById } = this.#context.metadata.image
    if (brokers.size === 1 || !topicsById.has(partition.topicId)) return
    this.#reassigning.add(partition)
    this.#report(partition)
  }

  #report(partition: Partition): void {
    const { leaderEpoch, inSync, consensus } = partition.replica
    const { committedMark: mark, followers } = consensus
    this.#reported.set(partition, { leaderEpoch, mark, inSync, followers })
    this.#reporter.add(partition)
  }

  #onLeadershipLost(partition: Partition): void {
    this.#reassigning.delete(partition)
    const leaderEpoch = this.#reported.get(partition)?.leaderEpoch
    this.#reported.delete(partition)
    if (leaderEpoch !== undefined)
      this.#resigned.set(partition, { sinceMs: this.#context.environment.monotonicMs(), leaderEpoch })
  }

  /**
   * Reports partitions that got no new leader after this broker stepped down, as happens when a majority of
   * replicas is down. Otherwise the metadata would direct clients to this broker forever.
   */
  #reportLeaderless(): void {
    const nowMs = this.#context.environment.monotonicMs()
    const delayMs = this.#context.options.outlastingElection(LEADERLESS_MS_MAX)
    for (const [partition, { sinceMs, leaderEpoch }] of this.#resigned) {
      if (nowMs - sinceMs < delayMs) continue
      const { image } = this.#context.metadata
      const isNamed =
        image.topicsById.get(partition.topicId)?.partitions[partition.index]?.leader === image.nodeId
      // There is a successor, and only its report is late.
      if (isNamed && partition.replica.consensus.leader !== null) continue
      this.#resigned.delete(partition)
      this.#reporter.add(partition, leaderEpoch)
    }
  }

  #onMetadataChange(change: MetadataChange): void {
    if (change.kind === 'replicas-changed')
      for (const { topic, partitions } of change.topics)
        for (const index of partitions) this.#startReassignment(topic, index)
    // A single broker sends no reports, so they start when another broker registers.
    if (change.kind === 'broker-registered') this.#trackAllLeaders()
  }

  #startReassignment(topic: TopicImage, index: number): void {
    const partition = this.#context.registry.getById(topic.id, index)
    if (partition?.replica.isReadyLeader) this.#reassigning.add(partition)
  }

  #check(): void {
    const { brokers } = this.#context.metadata.image
    const lagMsMax = this.#context.options.get('replica.lag.time.max.ms')
    const isLost = (replica: ReplicaId): boolean => brokers.get(nodeOfReplica(replica))?.isFenced !== false
    for (const partition of this.#reassigning) this.#reconcile(partition)
    for (const [partition, { mark, inSync, followers }] of this.#reported) {
      const { replica } = partition
      replica.updateInSync(lagMsMax, isLost)
      const { consensus } = replica
      if (consensus.committedMark !== mark || replica.inSync !== inSync || consensus.followers !== followers)
        this.#report(partition)
    }
    this.#reportLeaderless()
  }

  #reconcile(partition: Partition): void {
    const { topicId, index, replica } = partition
    const image = this.#context.metadata.image.topicsById.get(topicId)?.partitions[index]
    if (image === undefined) {
      this.#reassigning.delete(partition)
      return
    }
    // An image that shows this leader's report also shows every reassignment that an earlier leader carried
    // out.
    const isCurrent = image.leaderEpoch === replica.leaderEpoch
    // Promote only learners that the metadata lists. Any other replica may already have been unassigned and
    // deleted by its broker (ADR 32).
    const canVote = (id: ReplicaId): boolean => image.learners.includes(id)
    const isDone = this.#voterReconciler.reconcile(replica.consensus, image.replicaIds, {
      canVote,
      isCurrent,
    })
    // Keep reporting until the metadata drops the unassigned learner. A report does not drop it if any
    // reassignment happened in the meantime.
    if (image.learners.some((id) => !image.replicaIds.includes(id))) this.#report(partition)
    else if (isDone) this.#reassigning.delete(partition)
  }
}
