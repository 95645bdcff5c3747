import { AssertionError } from '../../base/assert.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import type { Uuid } from '../../base/uuid.ts'
import { nodeOfReplica, type ReplicaId } from '../../raft/model/replica-id.ts'
import { isResourceExhaustion } from '../../storage/files/storage-error.ts'
import type { Log } from '../../storage/log/log.ts'
import { isInCurrentDirectory } from '../metadata/broker-image.ts'
import type { MetadataChange, TopicImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { type PartitionImage, retainedReplicas } from '../metadata/partition-image.ts'
import { isReported } from '../metadata/planning/replica-changes.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type {
  PartitionRegistry,
  PartitionTaskContext,
  ReplicaToOpen,
  TopicToOpen,
} from './partition-registry.ts'
import { type KnownLeader, LEADERLESS_MS_MAX } from './replica.ts'

const RETRY_MS = 1000

/**
 * Reconciles this broker's partitions with the cluster metadata by opening, configuring and deleting them.
 * Changes to one topic name are applied in order, so that a re-created topic is deleted before it is opened
 * again.
 */
export class LocalTopics {
  readonly #registry: PartitionRegistry
  readonly #metadata: MetadataNode
  readonly #logger: Logger
  readonly #tasksByName = new Map<string, Promise<boolean>>()
  readonly #opening = new Map<Uuid, Promise<boolean>>()
  /** The topics that are queued to be opened. */
  readonly #queuedOpens = new Set<Uuid>()
  readonly #environment: Environment
  #retryTimer: Timer | null = null
  /** The topics that are waiting for disk space or file descriptors. */
  readonly #awaitingResources = new Set<string>()
  /** By topic ID, the monotonic time at which this broker learned of the topic's newest partitions. */
  readonly #grownMs = new Map<Uuid, number>()
  readonly #leaderlessMsMax: number
  #isClosed = false

  constructor(
    options: PartitionTaskContext & { readonly metadata: MetadataNode; readonly options: BrokerOptions },
  ) {
    this.#leaderlessMsMax = options.options.outlastingElection(LEADERLESS_MS_MAX)
    this.#registry = options.registry
    this.#metadata = options.metadata
    this.#environment = options.environment
    this.#logger = options.logger
  }

  /**
   * Opens all assigned partitions and starts following metadata changes. Topics that fail for want of disk
   * space or file descriptors are retried later. First deletes the logs of reassigned partitions and of
   * deleted topics, whose names may have been reused.
   * @param clusterTopicIds The topics that the cluster has or once had. The logs of any other topic are kept.
   * @throws StorageError if opening fails for any other reason.
   */
  async start(clusterTopicIds: ReadonlySet<Uuid>): Promise<void> {
    const topics = [...this.#metadata.image.topics.values()]
    // Opening takes a while. Changes that arrive meanwhile are applied afterwards, in order.
    let bufferedChanges: MetadataChange[] | null = []
    this.#metadata.subscribe((change) =>
      bufferedChanges === null ? this.#onMetadataChange(change) : bufferedChanges.push(change),
    )
    const isDeleted = ({ topicId }: Log) =>
      clusterTopicIds.has(topicId) && !this.#metadata.image.topicsById.has(topicId)
    await this.#registry.deleteLeftoverLogs((log) => isDeleted(log) || this.#isReassigned(log))
    try {
      await this.#registry.open(topics.map((topic) => this.#topicToOpen(topic)))
    } catch (error) {
      if (!isResourceExhaustion(error)) throw error
      const names = topics.filter((topic) => !this.#isOpen(topic)).map(({ name }) => name)
      for (const name of names) this.#awaitingResources.add(name)
      this.#logger.error('failed to open topics', { topics: names.join(', '), reason: error.message })
      this.#scheduleOpenRetry()
    }
    for (const change of bufferedChanges) this.#onMetadataChange(change)
    bufferedChanges = null
  }

  /** Returns whether the log's partition has been reassigned away from this broker. */
  #isReassigned({ topicId, partition, replica }: Log): boolean {
    const metadata = this.#metadata.image.topicsById.get(topicId)?.partitions[partition]
    return metadata !== undefined && replica.id !== '' && this.#replicaToOpen(metadata).length === 0
  }

  close(): void {
    this.#isClosed = true
    this.#retryTimer?.cancel()
    this.#retryTimer = null
  }

  /** Schedules another attempt to open the topics that are still closed. */
  #scheduleOpenRetry(): void {
    this.#retryTimer ??= this.#environment.setTimer(RETRY_MS, () => {
      this.#retryTimer = null
      for (const topic of this.#metadata.image.topics.values()) if (!this.#isOpen(topic)) this.#open(topic)
    })
  }

  #isOpen(topic: TopicImage): boolean {
    return this.#registry.isOpen(this.#topicToOpen(topic))
  }

  /** Returns whether the open local replica of a partition, or its absence, matches the assignment. */
  #isPartitionOpen({ id, partitions }: TopicImage, index: number): boolean {
    const desired = this.#replicaToOpen(partitions[index]!)[0]?.self
    return this.#registry.getById(id, index)?.replica.consensus.self === desired
  }

  /**
   * Resolves to true when the topic's local partitions are open, or to false if opening failed or the topic
   * was deleted. Never rejects.
   */
  whenOpen(topicId: Uuid): Promise<boolean> {
    return this.#opening.get(topicId) ?? Promise.resolve(this.#metadata.image.topicsById.has(topicId))
  }

  /** Returns a partition's leader according to the local replica, or null if there is none. See `Replica.recentLeader`. */
  recentLeaderOf(topicId: Uuid, index: number): KnownLeader | null {
    return this.#registry.getById(topicId, index)?.replica.recentLeader(this.#leaderlessMsMax) ?? null
  }

  /**
   * Returns the time since a topic was created or got more partitions. Infinite if that was before this broker started,
   * or if opening the topic has failed.
   */
  ageMsOf(topicId: Uuid): number {
    return this.#environment.monotonicMs() - (this.#grownMs.get(topicId) ?? Number.NEGATIVE_INFINITY)
  }

  /** Returns whether the local log of a partition has corrupt or missing records. */
  isDamaged(topicId: Uuid, index: number): boolean {
    const partition = this.#registry.getById(topicId, index)
    return partition !== undefined && partition.log.damage !== null
  }

  #onMetadataChange(change: MetadataChange): void {
    switch (change.kind) {
      case 'topic-created':
      case 'partitions-added':
        this.#grownMs.set(change.topic.id, this.#environment.monotonicMs())
        this.#open(change.topic)
        return
      case 'replicas-changed':
      case 'partitions-reported':
        for (const { topic, partitions } of change.topics) {
          // A mirror partition that was reset is new again.
          if (partitions.some((index) => !isReported(topic.partitions[index]!)))
            this.#grownMs.set(topic.id, this.#environment.monotonicMs())
          // An open that is already in progress uses the assignment from when it started.
          if (
            this.#opening.has(topic.id) ||
            !partitions.every((index) => this.#isPartitionOpen(topic, index))
          )
            this.#open(topic)
        }
        return
      case 'topic-deleted':
        this.#grownMs.delete(change.topic.id)
        this.#registry.markDeleted(change.topic.id)
        void this.#enqueue(change.topic.name, () => this.#registry.delete(change.topic.id))
        return
      case 'topic-configs-changed':
        this.#configure(change.topic)
        return
      case 'broker-configs-changed':
        void this.#configureAll()
        return
      default:
        return
    }
  }

  /** Applies the current config to every topic, yielding to the event loop between time slices. */
  async #configureAll(): Promise<void> {
    const timeSlice = new TimeSlice(this.#environment)
    for (const name of [...this.#metadata.image.topics.keys()]) {
      const topic = this.#metadata.image.topics.get(name)
      if (topic !== undefined) this.#configure(topic)
      if (timeSlice.isExpired) await timeSlice.next()
    }
  }

  #configure(topic: TopicImage): void {
    this.#registry.configure(topic.name, this.#metadata.topicConfig(topic))
  }

  #open(topic: TopicImage): void {
    // The queued task reads the latest metadata when it starts.
    if (this.#queuedOpens.has(topic.id)) return
    this.#queuedOpens.add(topic.id)
    const opened = this.#enqueue(topic.name, async () => {
      this.#queuedOpens.delete(topic.id)
      // If the topic was deleted meanwhile, the deletion found no files, so none may be created now.
      const current = this.#metadata.image.topicsById.get(topic.id)
      if (current === undefined) return
      const toOpen = this.#topicToOpen(current)
      await this.#registry.deleteUnassignedReplicas(toOpen)
      const latest = this.#metadata.image.topicsById.get(topic.id) ?? current
      await this.#registry.open([{ ...toOpen, config: this.#metadata.topicConfig(latest) }])
    })
    const settled = opened.then((isOpen) => isOpen && this.#metadata.image.topicsById.has(topic.id))
    this.#opening.set(topic.id, settled)
    void settled.then((isOpen) => {
      if (!isOpen) this.#grownMs.delete(topic.id)
      if (this.#opening.get(topic.id) === settled) this.#opening.delete(topic.id)
    })
  }

  /**
   * Runs a task after the earlier tasks for the same topic name, ignoring case as some file systems do. Resolves
   * to whether it succeeded.
   */
  #enqueue(name: string, task: () => Promise<void>): Promise<boolean> {
    const key = name.toLowerCase()
    const settled = (this.#tasksByName.get(key) ?? Promise.resolve(true)).then(task).then(
      () => {
        if (this.#awaitingResources.delete(name))
          this.#logger.info('opened a topic that was waiting for disk space or file descriptors', {
            topic: name,
          })
        return true
      },
      (error: unknown) => {
        if (error instanceof AssertionError) throw error
        const isLogSuppressed = this.#awaitingResources.has(name) || this.#isClosed
        if (isResourceExhaustion(error)) {
          this.#awaitingResources.add(name)
          if (!this.#isClosed) this.#scheduleOpenRetry()
        }
        if (!isLogSuppressed)
          this.#logger.error('failed to open or delete a topic', { topic: name, reason: String(error) })
        return false
      },
    )
    this.#tasksByName.set(key, settled)
    void settled.then(() => {
      if (this.#tasksByName.get(key) === settled) this.#tasksByName.delete(key)
    })
    return settled
  }

  /**
   * Returns the replica of a partition that this broker must host, or an empty array. Includes a replica that
   * is being removed but still is, or may become, a voter.
   */
  #replicaToOpen(partition: PartitionImage): ReplicaToOpen[] {
    const { index, replicaIds, hasInitialReplicas } = partition
    const { nodeId } = this.#registry
    const broker = this.#metadata.image.brokers.get(nodeId)
    const isLocal = (id: ReplicaId): boolean =>
      nodeOfReplica(id) === nodeId && (broker === undefined || isInCurrentDirectory(broker, id))
    const self = retainedReplicas(partition).find(isLocal)
    const termMin = partition.minor === -1 ? partition.leaderEpoch : 0
    return self === undefined
      ? []
      : [
          {
            index,
            self,
            termMin,
            voters: hasInitialReplicas ? replicaIds : null,
            isPreferred: replicaIds[0] === self,
          },
        ]
  }

  #topicToOpen(topic: TopicImage): TopicToOpen {
    return {
      name: topic.name,
      id: topic.id,
      replicas: topic.partitions.flatMap((partition) => this.#replicaToOpen(partition)),
      internal: topic.internal,
      config: this.#metadata.topicConfig(topic),
    }
  }
}
