import type { Environment, Timer } from '../../base/environment.ts'
import type { Mark } from '../../base/marks.ts'
import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import type { MetadataChange, TopicImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { PartitionReports } from './partition-reports.ts'
import { WantedVoters } from './wanted-voters.ts'

const CHECK_MS = 500
/** A partition that was led here, and that nobody else leads by then, is told to be without a leader: longer than elections take. */
const ORPHANED_MS = 3000

interface Reported {
  readonly leaderEpoch: number
  readonly mark: Mark
  readonly inSync: readonly ReplicaId[]
  readonly followers: readonly ReplicaId[]
}

/** Does what this broker owes the partitions that it leads: gives them the replicas that the metadata want, and reports who follows. */
export class PartitionDuties {
  readonly #registry: PartitionRegistry
  readonly #metadata: MetadataNode
  readonly #environment: Environment
  readonly #lagMsMax: number
  readonly #voters = new WantedVoters()
  readonly #reports: PartitionReports
  /** Led partitions, with what was reported of them last. A broker that is alone has nobody to report to. */
  readonly #reported = new Map<Partition, Reported>()
  /** Led partitions whose voters are not the wanted ones. */
  readonly #moving = new Set<Partition>()
  /** Partitions that were led here, with when that ended and in which epoch, as long as the metadata name no other leader. */
  readonly #given = new Map<Partition, { readonly sinceMs: number; readonly leaderEpoch: number }>()
  readonly #unsubscribe: (() => void)[]
  #timer: Timer | null = null

  constructor(options: {
    readonly registry: PartitionRegistry
    readonly metadata: MetadataNode
    readonly environment: Environment
    /** Kafka's replica.lag.time.max.ms. */
    readonly lagMsMax: number
  }) {
    const { registry, metadata, environment } = options
    this.#lagMsMax = options.lagMsMax
    this.#registry = registry
    this.#metadata = metadata
    this.#environment = environment
    this.#reports = new PartitionReports(metadata, environment)
    this.#unsubscribe = [
      registry.onLeadership((partition, isLed) => {
        if (isLed) this.#took(partition)
        else this.#lost(partition)
      }),
      metadata.subscribe((change) => this.#changed(change)),
    ]
    this.#takeAll()
    this.#check()
  }

  #takeAll(): void {
    for (const partition of this.#registry.partitions())
      if (partition.replica.isLed && !this.#reported.has(partition)) this.#took(partition)
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe()
    this.#timer?.cancel()
    this.#reports.close()
  }

  #took(partition: Partition): void {
    this.#given.delete(partition)
    const { brokers, topicsById } = this.#metadata.image
    if (brokers.size === 1 || !topicsById.has(partition.topicId)) return
    this.#moving.add(partition)
    this.#report(partition)
  }

  #report(partition: Partition): void {
    this.#reported.set(partition, {
      leaderEpoch: partition.replica.leaderEpoch,
      mark: partition.replica.consensus.committedMark,
      inSync: partition.replica.inSync,
      followers: partition.replica.consensus.followers,
    })
    this.#reports.add(partition)
  }

  #lost(partition: Partition): void {
    this.#moving.delete(partition)
    const leaderEpoch = this.#reported.get(partition)?.leaderEpoch
    this.#reported.delete(partition)
    if (leaderEpoch !== undefined)
      this.#given.set(partition, { sinceMs: this.#environment.monotonicMs(), leaderEpoch })
  }

  /** Where most replicas are lost nobody follows a leader that has given up: the metadata would name it, and clients come here, for ever. */
  #tellOrphans(): void {
    const nowMs = this.#environment.monotonicMs()
    for (const [partition, { sinceMs, leaderEpoch }] of this.#given) {
      if (nowMs - sinceMs < ORPHANED_MS) continue
      this.#given.delete(partition)
      this.#reports.add(partition, leaderEpoch)
    }
  }

  #changed(change: MetadataChange): void {
    if (change.kind === 'replicas-changed')
      for (const { topic, partitions } of change.topics)
        for (const index of partitions) this.#move(topic, index)
    // Until now nobody else had to know.
    if (change.kind === 'broker-registered') this.#takeAll()
  }

  #move(topic: TopicImage, index: number): void {
    const partition = this.#registry.getById(topic.id, index)
    if (partition?.replica.isLed) this.#moving.add(partition)
  }

  #check(): void {
    const { brokers } = this.#metadata.image
    const isLost = (replica: ReplicaId): boolean => brokers.get(nodeOfReplica(replica))?.isFenced !== false
    for (const partition of this.#moving) this.#pursue(partition)
    for (const [partition, { mark, inSync, followers }] of this.#reported) {
      const { replica } = partition
      replica.updateInSync(this.#lagMsMax, isLost)
      const { consensus } = replica
      if (consensus.committedMark !== mark || replica.inSync !== inSync || consensus.followers !== followers)
        this.#report(partition)
    }
    this.#tellOrphans()
    this.#timer = this.#environment.setTimer(CHECK_MS, () => this.#check())
  }

  #pursue(partition: Partition): void {
    const { topicId, index, replica } = partition
    const known = this.#metadata.image.topicsById.get(topicId)?.partitions[index]
    if (known === undefined) {
      this.#moving.delete(partition)
      return
    }
    // An image that shows this leader's report also shows every reassignment that an earlier leader carried out.
    const isCurrent = known.leaderEpoch === replica.leaderEpoch
    // Else its broker may have heard already that it is wanted no more, and have deleted it (ADR 32).
    const mayVote = (id: ReplicaId): boolean => known.learners.includes(id)
    const isDone = this.#voters.pursue(replica.consensus, known.replicaIds, { mayVote, isCurrent })
    // Until the metadata have let go of it: a report does not count for that where other replicas were changed meanwhile.
    if (known.learners.some((id) => !known.replicaIds.includes(id))) this.#report(partition)
    else if (isDone) this.#moving.delete(partition)
  }
}
