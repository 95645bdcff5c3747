import { assert } from '../../base/assert.ts'
import { chunksOf } from '../../base/collections.ts'
import { type Environment, expiryMs } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { METADATA_TOPIC } from '../../base/metadata-topic.ts'
import { SliceQueue } from '../../base/time-slice.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { Uuid } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { nodeOfReplica, type ReplicaId } from '../../raft/model/replica-id.ts'
import { TERMS_SKIPPED } from '../../raft/model/unsafe-recovery-term-gap.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import { hasInternalTopicPrefix, partitionName } from '../../storage/files/file-names.ts'
import { isResourceExhaustion, type StorageError } from '../../storage/files/storage-error.ts'
import type { Log, LogHooks } from '../../storage/log/log.ts'
import type { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'
import { releaseLevelOf } from '../metadata/features.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import { isRetentionHeld } from '../metadata/retention-hold.ts'
import { isFullyFenced, isWriteFenced } from '../metadata/write-fence.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import type { ArchiveTier } from './archive-tier.ts'
import type { ReplicaNetwork } from './consensus.ts'
import { DamageReports } from './damage-reports.ts'
import { LogTrimmer } from './log-trimmer.ts'
import { Partition } from './partition.ts'
import { createProducerHooks } from './producer-state-log-hooks.ts'
import type { Replica } from './replica.ts'
import type { ServiceHooks } from './service-hooks.ts'
import { logConfigOf } from './topic-to-log-config.ts'

export interface CurrentLeader {
  readonly leaderId: number
  readonly leaderEpoch: number
}

export const NO_LEADER: CurrentLeader = { leaderId: -1, leaderEpoch: -1 }

/** The dependencies of a background task that works on all partitions of this broker. */
export interface PartitionTaskContext {
  readonly environment: Environment
  readonly logger: Logger
  readonly registry: PartitionRegistry
}

/** A partition replica that is assigned to this broker. */
export interface ReplicaToOpen {
  readonly index: number
  readonly self: ReplicaId
  /**
   * The initial Raft voters, used if the log has to be created. If null, the replica starts empty and is
   * filled by a leader.
   */
  readonly voters: readonly ReplicaId[] | null
  /** The lowest Raft term in which the replica may vote. It is above 0 if the partition was reset and has no leader yet. */
  readonly termMin?: number
  /** Whether this replica should become the leader if the partition has none yet. */
  readonly isPreferred: boolean
}

/** The facts about a topic that the registry needs to open its partitions. */
export interface TopicToOpen {
  readonly name: string
  readonly id: Uuid
  readonly replicas: readonly ReplicaToOpen[]
  readonly internal: boolean
  readonly config: TopicConfig
}

interface OpenTopic extends Omit<TopicToOpen, 'replicas'> {
  readonly partitions: (Partition | undefined)[]
  config: TopicConfig
  isDeleted: boolean
}

interface OpenedPartition {
  readonly topic: OpenTopic
  readonly partition: Partition
}

const WAITERS_CHECK_MS = 100
/**
 * The number of partitions opened or deleted concurrently. Their results are processed in one event loop
 * iteration.
 */
const PARTITION_BATCH_SIZE = 250

/**
 * Holds this broker's partition replicas, and opens, closes and deletes them according to the cluster
 * metadata. Request handlers look partitions up with `get`.
 */
export class PartitionRegistry {
  readonly nodeId: number
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #network: ReplicaNetwork
  readonly #topics = new Map<string, OpenTopic>()
  readonly #topicsById = new Map<Uuid, OpenTopic>()
  /** Deleted topics that requests can no longer find, but whose files still exist. */
  readonly #pendingDeletion = new Map<Uuid, OpenTopic>()
  readonly #producers = new Map<string, ProducerStateManager>()
  /** The replicas that may have waiting requests to time out. Idle replicas are removed lazily. */
  readonly #replicasWithWaiters = new Set<Replica>()
  readonly #leadershipListeners = new Set<(partition: Partition, isLeader: boolean) => void>()
  /** The broker's own logs, such as the metadata log, which clients cannot access by name. */
  readonly #privatePartitions: Partition[] = []
  #directory: DataDirectory | null = null
  /** The cluster metadata, used to look up partitions on other brokers. Null until it is loaded. */
  image: MetadataImage | null = null
  /** Null unless the broker has loaded tiered storage. */
  createArchiveTier: ((partition: Partition) => ArchiveTier) | null = null
  #isDraining = false
  readonly #waiterExpiry: PeriodicTask
  readonly damageReports = new DamageReports()
  readonly trimmer: LogTrimmer
  readonly replaySlices: SliceQueue
  /** Returns the finalized level of `millrace.version` in this broker's metadata, or 1 until that is loaded. */
  readonly featureLevel = (): number => (this.image === null ? 1 : releaseLevelOf(this.image))
  /** Returns whether the cluster is fenced, according to this broker's metadata. */
  readonly isWriteFenced = (): boolean => this.image !== null && isWriteFenced(this.image)
  readonly #isFullyFenced = (): boolean => this.image !== null && isFullyFenced(this.image)
  readonly #isRetentionHeld = (): boolean => this.image !== null && isRetentionHeld(this.image)
  readonly #services: () => ServiceHooks | null

  constructor(options: {
    nodeId: number
    environment: Environment
    logger: Logger
    network: ReplicaNetwork
    /**
     * Returns the built-in services, which start after the registry. Null until then, or if there are none.
     */
    services?: () => ServiceHooks | null
  }) {
    this.#services = options.services ?? (() => null)
    this.#network = options.network
    this.nodeId = options.nodeId
    this.#environment = options.environment
    this.#logger = options.logger
    this.trimmer = new LogTrimmer(options.environment, options.logger)
    this.replaySlices = new SliceQueue(options.environment)
    this.#waiterExpiry = new PeriodicTask(options.environment, WAITERS_CHECK_MS, () => {
      const nowMs = this.#environment.monotonicMs()
      for (const replica of this.#replicasWithWaiters)
        if (!replica.expireWaiters(nowMs)) this.#replicasWithWaiters.delete(replica)
    })
  }

  /**
   * Creates the producer state for a log that the data directory is opening, and returns the hooks that
   * restore and snapshot it.
   */
  hooksOf(topic: string, index: number): LogHooks {
    const { producers, hooks } = createProducerHooks(() => expiryMs(this.#environment))
    this.#producers.set(partitionName(topic, index), producers)
    return hooks
  }

  /** Sets the opened data directory. Must be called once, before the registry is used. */
  attach(directory: DataDirectory): void {
    this.#directory = directory
    this.#waiterExpiry.start()
  }

  /** Resolves to whether the built-in services allow DeleteRecords to remove the records below `offset`. */
  beforeDeleteRecords(partition: Partition, offset: number): Promise<boolean> {
    return this.#services()?.beforeDeleteRecords(partition, offset) ?? Promise.resolve(true)
  }

  get(topic: string, index: number): Partition | undefined {
    return this.#topics.get(topic)?.partitions[index]
  }

  getById(topicId: Uuid, index: number): Partition | undefined {
    return this.#topicsById.get(topicId)?.partitions[index]
  }

  /** Returns whether the topic's open replicas are exactly those assigned to this broker. */
  isOpen({ id, replicas }: TopicToOpen): boolean {
    const partitions = this.#topicsById.get(id)?.partitions ?? []
    const count = partitions.filter((partition) => partition !== undefined).length
    return (
      count === replicas.length &&
      replicas.every(({ index, self }) => partitions[index]?.replica.consensus.self === self)
    )
  }

  /**
   * Deletes the replicas of a topic that are no longer assigned to this broker.
   * @throws StorageError
   */
  async deleteUnassignedReplicas({ id, replicas }: TopicToOpen): Promise<void> {
    const topic = this.#topicsById.get(id)
    for (const partition of topic?.partitions ?? []) {
      if (partition === undefined) continue
      const { index, log, replica } = partition
      const { self } = replica.consensus
      if (replicas.some((assigned) => assigned.index === index && assigned.self === self)) continue
      this.#logger.info('removing a replica that is no longer assigned to this broker', {
        topic: partition.topic,
        partition: index,
      })
      replica.resign()
      delete topic!.partitions[index]
      this.#network.unregister(replica.consensus)
      await this.#deleteLog(log)
    }
  }

  /**
   * Calls `listener` whenever this broker gains or loses the leadership of a partition. Returns a function
   * that unsubscribes.
   */
  onLeadership(listener: (partition: Partition, isLeader: boolean) => void): () => void {
    this.#leadershipListeners.add(listener)
    return () => void this.#leadershipListeners.delete(listener)
  }

  topicName(topicId: Uuid): string | undefined {
    return (this.#topicsById.get(topicId) ?? this.image?.topicsById.get(topicId))?.name
  }

  /** Returns the node ID of a partition's leader, or null if this broker knows of no leader. */
  leaderNode(topic: string, index: number): number | null {
    const leader = this.get(topic, index)?.replica.consensus.leader ?? null
    if (leader !== null) return nodeOfReplica(leader)
    const metadataLeader = this.image?.topics.get(topic)?.partitions[index]?.leader ?? -1
    return metadataLeader === -1 ? null : metadataLeader
  }

  /**
   * Returns the error code for a partition that this broker does not host: NOT_LEADER_OR_FOLLOWER if it
   * exists, otherwise UNKNOWN_TOPIC_OR_PARTITION.
   */
  missingPartitionError(topic: string, index: number): number {
    const count = this.image?.topics.get(topic)?.partitions.length ?? 0
    return index >= 0 && index < count
      ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER
      : ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
  }

  isInternal(topic: string): boolean {
    return this.#topics.get(topic)?.internal ?? false
  }

  /**
   * Returns the leader hint for a client (KIP-951): from the local replica if it is up to date, otherwise from
   * the cluster metadata.
   *
   * Returns `NO_LEADER`, which is not encoded, during an election. A hint with an epoch but no leader makes
   * librdkafka 2.16 read uninitialized memory, which can stall any partition of the topic permanently.
   */
  currentLeader(topic: string, index: number): CurrentLeader {
    const leaderEpoch = this.latestLeaderEpoch(topic, index)
    const localReplica = this.get(topic, index)?.replica
    if (localReplica?.leaderEpoch === leaderEpoch) {
      const { leader } = localReplica.consensus
      if (leader !== null) return { leaderId: nodeOfReplica(leader), leaderEpoch }
      return localReplica.isDamagedSoleReplica ? { leaderId: this.nodeId, leaderEpoch } : NO_LEADER
    }
    const leaderId = this.image?.topics.get(topic)?.partitions[index]?.leader ?? -1
    return this.image?.brokers.get(leaderId)?.isFenced === false ? { leaderId, leaderEpoch } : NO_LEADER
  }

  /** Returns the highest leader epoch of a partition that this broker has seen, or -1 if it has seen none. */
  latestLeaderEpoch(topic: string, index: number): number {
    return Math.max(
      this.get(topic, index)?.replica.leaderEpoch ?? -1,
      this.image?.topics.get(topic)?.partitions[index]?.leaderEpoch ?? -1,
    )
  }

  /**
   * Returns null unless the process was recently paused. Otherwise resolves once this broker knows which
   * partitions it still leads.
   */
  whenLeadershipFresh(): Promise<void> | null {
    return this.#network.whenLeadershipFresh()
  }

  /** Whether the broker is shutting down, so that appends are rejected and fetches are not delayed. */
  get isDraining(): boolean {
    return this.#isDraining
  }

  *partitions(): Iterable<Partition> {
    yield* this.#privatePartitions
    for (const topic of this.#topics.values())
      for (const partition of topic.partitions) if (partition !== undefined) yield partition
  }

  /**
   * Opens the topics' partitions that are not open yet, sharing fsyncs between them. Resolves when
   * single-replica partitions can be read and written; the others elect their leaders later. If disk space
   * runs out for one partition, the rest are still opened, and the next call retries it.
   * @throws StorageError if any partition failed to open.
   */
  async open(topics: readonly TopicToOpen[]): Promise<void> {
    let opening: Promise<OpenedPartition>[] = []
    let failure: StorageError | null = null
    for (const topic of topics) {
      const openTopic = this.#getOrCreateTopic(topic)
      for (const replica of topic.replicas) {
        if (openTopic.partitions[replica.index] !== undefined) continue
        opening.push(this.#openPartition(openTopic, replica))
        if (opening.length < PARTITION_BATCH_SIZE) continue
        failure = (await this.#activateOpened(opening)) ?? failure
        opening = []
      }
    }
    failure = (await this.#activateOpened(opening)) ?? failure
    if (failure !== null) throw failure
  }

  /**
   * Activates the partitions that opened successfully. Resolves to the first resource exhaustion error (disk
   * space, file descriptors), or null. Throws any other error.
   */
  async #activateOpened(opening: readonly Promise<OpenedPartition>[]): Promise<StorageError | null> {
    const opened: OpenedPartition[] = []
    let failure: StorageError | null = null
    for (const result of await Promise.allSettled(opening)) {
      if (result.status === 'fulfilled') opened.push(result.value)
      else if (isResourceExhaustion(result.reason)) failure ??= result.reason
      else throw result.reason
    }
    await this.#activate(opened)
    return failure
  }

  /**
   * Opens one of the broker's own single-partition logs, which clients cannot access by name.
   * @throws StorageError
   */
  async openPrivate(topic: TopicToOpen): Promise<Partition> {
    const openTopic = newTopic(topic)
    const opened = await this.#openPartition(openTopic, topic.replicas[0]!)
    this.#privatePartitions.push(opened.partition)
    await this.#activate([opened])
    return opened.partition
  }

  /** Returns the broker's own log that `openPrivate` opened under this name. */
  privatePartition(name: string): Partition | undefined {
    return this.#privatePartitions.find(({ topic }) => topic === name)
  }

  /**
   * Looks up a partition for an inter-broker request. Unlike `getById`, also finds the broker's private logs.
   */
  replicaOf(topicId: Uuid, index: number): Partition | undefined {
    return (
      this.getById(topicId, index) ??
      this.#privatePartitions.find((partition) => partition.topicId === topicId && partition.index === index)
    )
  }

  /** Applies a topic's configuration to its partitions and their logs, from the next append on. */
  configure(topic: string, config: TopicConfig): void {
    const openTopic = this.#topics.get(topic)
    if (openTopic === undefined) return
    openTopic.config = config
    for (const partition of openTopic.partitions) partition?.configure(config)
  }

  /**
   * Hides a deleted topic from new requests and fails its waiting requests (C15). Call `delete` afterwards to
   * remove its files.
   */
  markDeleted(topicId: Uuid): void {
    const topic = this.#topicsById.get(topicId)
    if (topic === undefined) return
    topic.isDeleted = true
    this.#topicsById.delete(topicId)
    if (this.#topics.get(topic.name) === topic) this.#topics.delete(topic.name)
    this.#pendingDeletion.set(topicId, topic)
    for (const partition of topic.partitions) {
      if (partition === undefined) continue
      partition.replica.markDeleted()
      this.#network.unregister(partition.replica.consensus)
    }
  }

  /**
   * Deletes leftover logs of the previous process. Resolves when their names are free. @throws StorageError
   */
  async deleteLeftoverLogs(isLeftover: (log: Log) => boolean): Promise<void> {
    const leftovers = [...this.#directory!.logs.values()].filter(isLeftover)
    for (const chunk of chunksOf(leftovers, PARTITION_BATCH_SIZE)) {
      for (const { topic, partition, topicId } of chunk) {
        this.#logger.info('deleting the log of a partition no longer assigned here', { topic, partition })
        assert(!this.#topicsById.has(topicId), 'the logs of an open topic must not be deleted as leftovers')
      }
      await Promise.all(chunk.map((log) => this.#deleteLog(log)))
    }
  }

  /**
   * Deletes the files of a topic after `markDeleted`. Resolves when the topic's name can be reused.
   * @throws StorageError
   */
  async delete(topicId: Uuid): Promise<void> {
    const topic = this.#pendingDeletion.get(topicId)
    if (topic === undefined) return
    this.#pendingDeletion.delete(topicId)
    const logs = topic.partitions.flatMap((partition) => partition?.log ?? [])
    for (const chunk of chunksOf(logs, PARTITION_BATCH_SIZE))
      await Promise.all(chunk.map((log) => this.#deleteLog(log)))
  }

  #deleteLog(log: Log): Promise<void> {
    this.#producers.delete(partitionName(log.topic, log.partition))
    return this.#directory!.deletePartition(log)
  }

  /**
   * Stops accepting batches and wakes all delayed fetches. Batches already appended are still committed and
   * acknowledged.
   */
  drain(): void {
    this.#isDraining = true
    for (const partition of this.partitions()) partition.drain()
  }

  /** Stops the timeout checks, and makes every replica step down. The data directory closes the logs. */
  close(): void {
    this.#waiterExpiry.close()
    this.trimmer.close()
    for (const partition of this.partitions()) {
      partition.replica.resign()
      this.#network.unregister(partition.replica.consensus)
    }
  }

  #getOrCreateTopic(topic: TopicToOpen): OpenTopic {
    let openTopic = this.#topicsById.get(topic.id)
    if (openTopic === undefined) {
      openTopic = newTopic(topic)
      this.#topicsById.set(topic.id, openTopic)
      this.#topics.set(topic.name, openTopic)
    }
    return openTopic
  }

  /**
   * Returns the metadata log's term if a repair has skipped terms, and otherwise 0. A new log of a service may replace a
   * lost one, whose fencing tokens must not repeat (ADR 33).
   */
  #termAfterLoss(): number {
    const term = this.#directory!.get(METADATA_TOPIC, 0)?.replica.hardState.term ?? 0
    return term >= TERMS_SKIPPED ? term : 0
  }

  async #openPartition(
    topic: OpenTopic,
    { index, self, voters, termMin = 0, isPreferred }: ReplicaToOpen,
  ): Promise<OpenedPartition> {
    const directory = this.#directory!
    const logConfig = logConfigOf(topic.config)
    const existing = await this.#existingLog(topic, index, self)
    const log =
      existing ??
      (await directory.createPartition({
        topic: topic.name,
        topicId: topic.id,
        partition: index,
        replicaId: self,
        voters,
        config: logConfig,
      }))
    log.config = logConfig
    const isNewInternal = existing === null && voters?.length === 1 && hasInternalTopicPrefix(topic.name)
    const term = Math.max(termMin, isNewInternal ? this.#termAfterLoss() : 0)
    if (log.replica.hardState.term < term) log.replica.setHardState({ term, votedFor: null })
    assignSoleVoter(log, self)
    const partition = this.#createPartition(topic, self, log)
    this.#network.register(partition.replica.consensus, isPreferred)
    return { topic, partition }
  }

  #createPartition(topic: OpenTopic, self: ReplicaId, log: Log): Partition {
    const index = log.partition
    const partition: Partition = new Partition({
      topic: topic.name,
      topicId: topic.id,
      index,
      log,
      journal: this.#directory!.journal,
      self,
      network: this.#network,
      producers: this.#producers.get(partitionName(topic.name, index))!,
      config: topic.config,
      environment: this.#environment,
      logger: this.#logger,
      replicasWithWaiters: this.#replicasWithWaiters,
      onDamage: (path) => this.damageReports.report(partition, path),
      rebuild: () => this.rebuildReplica(partition),
      tokensOf: (lock) => this.#services()?.tokensOf(lock) ?? Promise.resolve(null),
      isWriteFenced: this.isWriteFenced,
      isFullyFenced: this.#isFullyFenced,
      isRetentionHeld: this.#isRetentionHeld,
      createArchiveTier: (created) => (topic.internal ? null : (this.createArchiveTier?.(created) ?? null)),
      onLeadershipChanged: (isLeader) => {
        // Listeners are notified only once the partition can be looked up.
        if (topic.partitions[index] === partition) this.#notifyLeadership(partition, isLeader)
      },
    })
    return partition
  }

  /**
   * Discards a follower's log, which is corrupt or has missed purged tombstones, so that the leader
   * replicates it again. With `repair`, the log is reopened instead, after that function has repaired its
   * files. Either way the partition gets a new replica. Resolves to false if that is not possible now.
   * @throws StorageError
   */
  async rebuildReplica(partition: Partition, repair?: () => Promise<void>): Promise<boolean> {
    const { index, log, replica } = partition
    const { consensus } = replica
    const topic = this.#topicsById.get(partition.topicId)
    // The metadata replica cannot be replaced while the broker runs. The next start repairs its log.
    if (log.damage !== null && this.#privatePartitions.includes(partition))
      log.batches.context.health.fail(log.damage)
    const canRebuild = (): boolean =>
      topic?.partitions[index] === partition &&
      (log.appendRejection() === null || log.appendRejection() === 'damaged') &&
      !(topic.isDeleted || consensus.isRaftLeader || log.replica.isTruncating)
    // The caller may be inside a call into the Raft group.
    await Promise.resolve()
    if (!canRebuild()) return false
    this.detach(partition)
    if (repair === undefined) await log.replica.discardForResync()
    const newLog = repair === undefined ? log : await this.#directory!.reopenPartition(log, repair)
    if (topic!.isDeleted || topic!.partitions[index] !== partition) return true
    const rebuilt = this.#createPartition(topic!, consensus.self, newLog)
    rebuilt.configure(topic!.config)
    topic!.partitions[index] = rebuilt
    this.#network.register(rebuilt.replica.consensus, false)
    return true
  }

  /** Permanently disconnects a replica from its Raft group, so that its files can be changed. */
  detach({ log, replica }: Partition): void {
    replica.resign()
    this.#network.unregister(replica.consensus)
    log.onProgress = null
  }

  /**
   * Returns the existing log of this replica, or null. Deletes a log left by an earlier replica of the same
   * partition.
   */
  async #existingLog(topic: OpenTopic, index: number, self: ReplicaId): Promise<Log | null> {
    const directory = this.#directory!
    const log = directory.logs.get(partitionName(topic.name, index))
    if (log === undefined || log.topicId !== topic.id) return null
    if (log.replica.id === '' || log.replica.id === self) return log
    this.#logger.info('partition was reassigned to this broker as a new replica; deleting the old log', {
      topic: topic.name,
      partition: index,
    })
    await this.#deleteLog(log)
    return null
  }

  /**
   * Registers opened partitions and elects those with a single voter. All elections share two fsyncs: one for
   * the votes, and one for the entries that start the terms.
   */
  async #activate(opened: readonly OpenedPartition[]): Promise<void> {
    if (opened.length === 0) return
    const { journal } = this.#directory!
    // A replica that has lost records must not become the leader, so a damaged log starts no new term.
    const intact = opened.filter(({ partition }) => partition.log.damage === null)
    for (const { partition } of intact)
      if (partition.replica.isSoleVoter) partition.replica.consensus.campaign()
    await journal.durable(journal.lastLsn)
    await journal.durable(journal.lastLsn)
    for (const { topic, partition } of opened) {
      topic.partitions[partition.index] = partition
      partition.configure(topic.config)
      if (topic.isDeleted) partition.replica.markDeleted()
      else if (partition.replica.isReadyLeader) this.#notifyLeadership(partition, true)
    }
    this.#logger.debug('opened partitions', { count: intact.length })
  }

  #notifyLeadership(partition: Partition, isLeader: boolean): void {
    for (const listener of this.#leadershipListeners) listener(partition, isLeader)
  }
}

function newTopic({ name, id, internal, config }: TopicToOpen): OpenTopic {
  return { name, id, internal, config, partitions: [], isDeleted: false }
}

/**
 * Gives an imported log its replica ID, and makes that replica the only voter. Other logs are not changed.
 */
function assignSoleVoter({ replica }: Log, self: ReplicaId): void {
  const last = replica.marks.last()
  if (last.voters.length === 0 && last.term >= 0 && replica.damage === null)
    replica.appendMark({ ...last, minor: last.minor + 1, startOffset: replica.endOffset, voters: [self] })
  if (replica.id === '' && replica.marks.last().voters.includes(self)) replica.assignId(self)
}

/**
 * Returns whether a partition's leadership is moving or has moved to another broker, while the metadata still
 * directs clients to this one.
 */
export function isLeadershipMoving(registry: PartitionRegistry, topic: string, index: number): boolean {
  const localReplica = registry.get(topic, index)?.replica
  const metadata = registry.image?.topics.get(topic)?.partitions[index]
  if (localReplica === undefined || metadata === undefined || metadata.leader !== registry.nodeId)
    return false
  const { leader, self } = localReplica.consensus
  return localReplica.isResigning || (leader !== null && leader !== self)
}
