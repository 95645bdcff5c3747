import { assert } from '../../base/assert.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { TokensOf } from '../../base/fence.ts'
import type { Logger } from '../../base/logger.ts'
import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import { isLack, type StorageError } from '../../storage/files/storage-error.ts'
import type { Log, LogHooks } from '../../storage/log/log.ts'
import type { ProducerStates } from '../../storage/producers/producer-state.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import type { ReplicaNetwork } from './consensus.ts'
import { DamageReports } from './damage-reports.ts'
import { logConfigOf } from './log-config-of.ts'
import { nameLoneVoter } from './lone-voter.ts'
import { Partition } from './partition.ts'
import { producerHooks } from './producer-hooks.ts'
import type { Replica } from './replica.ts'

export interface CurrentLeader {
  readonly leaderId: number
  readonly leaderEpoch: number
}

export const NO_LEADER: CurrentLeader = { leaderId: -1, leaderEpoch: -1 }

/** A replica of a partition that this broker is to have. */
export interface ReplicaToOpen {
  readonly index: number
  readonly self: ReplicaId
  /** The voters by the first mark, if its log is made now; null: it begins blank, and a leader fills it. */
  readonly voters: readonly ReplicaId[] | null
  /** Whether it is to lead where nobody does yet. */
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

interface OpenTopic {
  readonly name: string
  readonly id: Uuid
  readonly internal: boolean
  readonly partitions: (Partition | undefined)[]
  config: TopicConfig
  deleted: boolean
}

interface Opened {
  readonly topic: OpenTopic
  readonly partition: Partition
}

const WAITERS_CHECK_MS = 100
/** Partitions that are opened or deleted together: what comes of it is done in one turn of the event loop. */
const OPENED_AT_ONCE = 250

/**
 * The registry of the partitions that this broker holds. It opens, leads, closes and deletes them as the metadata says;
 * the data plane asks it for nothing but `get`.
 */
export class PartitionRegistry {
  readonly nodeId: number
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #network: ReplicaNetwork
  readonly #topics = new Map<string, OpenTopic>()
  readonly #topicsById = new Map<Uuid, OpenTopic>()
  /** Forgotten by the data plane, their files not yet deleted. */
  readonly #forgotten = new Map<Uuid, OpenTopic>()
  readonly #producers = new Map<string, ProducerStates>()
  /** Replicas that somebody waits for, and some that nobody does any more. */
  readonly #awaited = new Set<Replica>()
  readonly #leadershipListeners = new Set<(partition: Partition, isLeading: boolean) => void>()
  /** Logs of the broker itself, which no client reaches by name. */
  readonly #private: Partition[] = []
  #directory: DataDirectory | null = null
  image: MetadataImage | null = null
  #draining = false
  #waitersTimer: Timer | null = null
  readonly damageReports = new DamageReports()
  /** Is asked about the locks that records name. Until somebody knows them nobody can say. */
  tokensOf: TokensOf = async () => null
  /** Is told of what a client wants deleted, before it is. Resolves to whether everybody has forgotten it who may have a copy. */
  forgetBefore: (partition: Partition, offset: number) => Promise<boolean> = async () => true

  constructor(options: {
    nodeId: number
    environment: Environment
    logger: Logger
    network: ReplicaNetwork
  }) {
    this.#network = options.network
    this.nodeId = options.nodeId
    this.#environment = options.environment
    this.#logger = options.logger
  }

  /** The hooks that the data directory wants for each log it opens; the registry keeps the state behind them. */
  hooksOf(topic: string, index: number): LogHooks {
    const { producers, hooks } = producerHooks()
    this.#producers.set(logKey(topic, index), producers)
    return hooks
  }

  /** Takes the opened directory. Called once, before anything else. */
  attach(directory: DataDirectory): void {
    this.#directory = directory
    this.#watchWaiters()
  }

  get(topic: string, index: number): Partition | undefined {
    return this.#topics.get(topic)?.partitions[index]
  }

  getById(topicId: Uuid, index: number): Partition | undefined {
    return this.#topicsById.get(topicId)?.partitions[index]
  }

  /** Whether the replicas of a topic here are those that are to be here. */
  isOpen({ id, replicas }: TopicToOpen): boolean {
    const partitions = this.#topicsById.get(id)?.partitions ?? []
    let count = 0
    for (const partition of partitions) if (partition !== undefined) count++
    return (
      count === replicas.length &&
      replicas.every(({ index, self }) => partitions[index]?.replica.consensus.self === self)
    )
  }

  /** Deletes the replicas of a topic that are not to be here any more. @throws StorageError */
  async dropOthers({ id, replicas }: TopicToOpen): Promise<void> {
    const topic = this.#topicsById.get(id)
    for (const partition of topic?.partitions ?? []) {
      if (partition === undefined) continue
      const { index, log, replica } = partition
      const { self } = replica.consensus
      if (replicas.some((kept) => kept.index === index && kept.self === self)) continue
      this.#logger.info('removing a replica that is no longer assigned to this broker', {
        topic: partition.topic,
        partition: index,
      })
      replica.resign()
      delete topic!.partitions[index]
      this.#network.end(replica.consensus)
      this.#producers.delete(logKey(partition.topic, index))
      await this.#directory!.deletePartition(log)
    }
  }

  /** Calls back whenever this broker begins to lead a partition, or does so no longer. Returns the way to unsubscribe. */
  onLeadership(listener: (partition: Partition, isLeading: boolean) => void): () => void {
    this.#leadershipListeners.add(listener)
    return () => void this.#leadershipListeners.delete(listener)
  }

  topicName(topicId: Uuid): string | undefined {
    return (this.#topicsById.get(topicId) ?? this.image?.topicsById.get(topicId))?.name
  }

  /** Takes the metadata of the cluster: of partitions that are elsewhere it knows by them. */
  know(image: MetadataImage): void {
    this.image = image
  }

  /** The broker that leads a partition, as far as is known here; null: nobody is known to. */
  leaderNode(topic: string, index: number): number | null {
    const leader = this.get(topic, index)?.replica.consensus.leader ?? null
    if (leader !== null) return nodeOfReplica(leader)
    const known = this.image?.topics.get(topic)?.partitions[index]?.leader ?? -1
    return known === -1 ? null : known
  }

  /** The error for whoever asks for a partition that is not here: other brokers have it, or nobody. */
  absence(topic: string, index: number): number {
    const count = this.image?.topics.get(topic)?.partitions.length ?? 0
    return index >= 0 && index < count
      ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER
      : ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
  }

  isInternal(topic: string): boolean {
    return this.#topics.get(topic)?.internal ?? false
  }

  /** The leader of a partition and its epoch, as far as is known here: the replica here knows it first, then the metadata. */
  currentLeader(topic: string, index: number): CurrentLeader {
    const here = this.get(topic, index)?.replica
    const known = this.image?.topics.get(topic)?.partitions[index]
    if (here !== undefined && here.leaderEpoch >= (known?.leaderEpoch ?? 0)) {
      const { leader, term } = here.consensus
      const leaderId = leader !== null ? nodeOfReplica(leader) : here.isRemnant ? this.nodeId : -1
      return { leaderId, leaderEpoch: term }
    }
    if (known === undefined) return NO_LEADER
    const isHeard = this.image!.brokers.get(known.leader)?.isFenced === false
    return { leaderId: isHeard ? known.leader : -1, leaderEpoch: known.leaderEpoch }
  }

  /** See ReplicaNetwork.whenSure. */
  whenSure(): Promise<void> | null {
    return this.#network.whenSure()
  }

  /** The broker is about to stop: nothing is taken any more and nobody is made to wait. */
  get isDraining(): boolean {
    return this.#draining
  }

  *partitions(): Iterable<Partition> {
    yield* this.#private
    for (const topic of this.#topics.values())
      for (const partition of topic.partitions) if (partition !== undefined) yield partition
  }

  /**
   * Opens what is missing of the topics, and resolves when every partition that is nowhere else may be read and written:
   * of others the replicas decide who leads. Many topics at once share their syncs. Where the disk has no room for one of them the others are opened all
   * the same, and what is missing is tried again by the next call.
   * @throws StorageError the first
   */
  async open(topics: readonly TopicToOpen[]): Promise<void> {
    let opening: Promise<Opened>[] = []
    let failure: StorageError | null = null
    for (const topic of topics) {
      const open = this.#topicOf(topic)
      for (const replica of topic.replicas) {
        if (open.partitions[replica.index] !== undefined) continue
        opening.push(this.#openPartition(open, replica))
        if (opening.length < OPENED_AT_ONCE) continue
        failure = (await this.#leadOpened(opening)) ?? failure
        opening = []
      }
    }
    failure = (await this.#leadOpened(opening)) ?? failure
    if (failure !== null) throw failure
  }

  /** Leads what could be opened; resolves to why something could not. @throws what is not a lack of room */
  async #leadOpened(opening: readonly Promise<Opened>[]): Promise<StorageError | null> {
    const opened: Opened[] = []
    let failure: StorageError | null = null
    for (const result of await Promise.allSettled(opening)) {
      if (result.status === 'fulfilled') opened.push(result.value)
      else if (isLack(result.reason)) failure ??= result.reason
      else throw result.reason
    }
    await this.#lead(opened)
    return failure
  }

  /** Opens a log of the broker itself, as `open` does: it has one partition and is found by no name. @throws StorageError */
  async openPrivate(topic: TopicToOpen): Promise<Partition> {
    const open = newTopic(topic)
    const opened = await this.#openPartition(open, topic.replicas[0]!)
    this.#private.push(opened.partition)
    await this.#lead([opened])
    return opened.partition
  }

  /** The log of the broker itself that was opened under this name. */
  ownPartition(name: string): Partition | undefined {
    return this.#private.find(({ topic }) => topic === name)
  }

  /** The replica of a partition, also of the broker's own logs: for other brokers. */
  replicaOf(topicId: Uuid, index: number): Partition | undefined {
    return (
      this.getById(topicId, index) ??
      this.#private.find((own) => own.topicId === topicId && own.index === index)
    )
  }

  /** Applies a topic's configuration to its partitions and their logs, from the next append on. */
  configure(topic: string, config: TopicConfig): void {
    const open = this.#topics.get(topic)
    if (open === undefined) return
    open.config = config
    for (const partition of open.partitions) partition?.configure(config)
  }

  /** Takes a topic out: no request finds it from now on, and whoever waits on it is told (C15). `delete` comes later. */
  forget(topicId: Uuid): void {
    const topic = this.#topicsById.get(topicId)
    if (topic === undefined) return
    topic.deleted = true
    this.#topicsById.delete(topicId)
    if (this.#topics.get(topic.name) === topic) this.#topics.delete(topic.name)
    this.#forgotten.set(topicId, topic)
    for (const partition of topic.partitions) {
      if (partition === undefined) continue
      partition.replica.markDeleted()
      this.#network.end(partition.replica.consensus)
    }
  }

  /** Deletes leftover logs of the previous process. Resolves when their names are free. @throws StorageError */
  async deleteLeft(isLeft: (log: Log) => boolean): Promise<void> {
    const left = [...this.#directory!.logs.values()].filter(isLeft)
    for (let from = 0; from < left.length; from += OPENED_AT_ONCE) {
      const some = left.slice(from, from + OPENED_AT_ONCE)
      for (const { topic, partition, topicId } of some) {
        this.#logger.info('deleting the log of a partition no longer assigned here', { topic, partition })
        assert(!this.#topicsById.has(topicId), 'the logs of an open topic must not be deleted as leftovers')
        this.#producers.delete(logKey(topic, partition))
      }
      await Promise.all(some.map((log) => this.#directory!.deletePartition(log)))
    }
  }

  /** Deletes the files of a forgotten topic. Resolves when its name is free again. @throws StorageError */
  async delete(topicId: Uuid): Promise<void> {
    const topic = this.#forgotten.get(topicId)
    if (topic === undefined) return
    this.#forgotten.delete(topicId)
    const logs = topic.partitions.flatMap((partition) => partition?.log ?? [])
    for (let from = 0; from < logs.length; from += OPENED_AT_ONCE) {
      const together = logs.slice(from, from + OPENED_AT_ONCE)
      for (const log of together) this.#producers.delete(logKey(log.topic, log.partition))
      await Promise.all(together.map((log) => this.#directory!.deletePartition(log)))
    }
  }

  /** Takes no more batches and wakes every parked fetch; what was appended is still committed and acknowledged. */
  drain(): void {
    this.#draining = true
    for (const partition of this.partitions()) partition.drain()
  }

  /** Stops watching the clock. The logs are closed by their directory. */
  close(): void {
    this.#waitersTimer?.cancel()
    for (const partition of this.partitions()) {
      partition.replica.resign()
      this.#network.end(partition.replica.consensus)
    }
  }

  #topicOf(topic: TopicToOpen): OpenTopic {
    let open = this.#topicsById.get(topic.id)
    if (open === undefined) {
      open = newTopic(topic)
      this.#topicsById.set(topic.id, open)
      this.#topics.set(topic.name, open)
    }
    return open
  }

  async #openPartition(
    topic: OpenTopic,
    { index, self, voters, isPreferred }: ReplicaToOpen,
  ): Promise<Opened> {
    const directory = this.#directory!
    const logConfig = logConfigOf(topic.config)
    const log =
      (await this.#existingLog(topic, index, self)) ??
      (await directory.createPartition({
        topic: topic.name,
        topicId: topic.id,
        partition: index,
        replicaId: self,
        voters,
        config: logConfig,
      }))
    log.config = logConfig
    nameLoneVoter(log, self)
    const partition = this.#partitionOf(topic, self, log)
    this.#network.begin(partition.replica.consensus, isPreferred)
    return { topic, partition }
  }

  #partitionOf(topic: OpenTopic, self: ReplicaId, log: Log): Partition {
    const index = log.partition
    const partition: Partition = new Partition({
      topic: topic.name,
      topicId: topic.id,
      index,
      log,
      journal: this.#directory!.journal,
      self,
      network: this.#network,
      producers: this.#producers.get(logKey(topic.name, index))!,
      config: topic.config,
      environment: this.#environment,
      logger: this.#logger,
      awaited: this.#awaited,
      damaged: (path) => this.damageReports.report(partition, path),
      rebuild: () => this.renew(partition),
      tokensOf: (lock) => this.tokensOf(lock),
      leadershipChanged: (isLeading) => {
        // Before it can be asked for nobody is told.
        if (topic.partitions[index] === partition) this.#tellLeadership(partition, isLeading)
      },
    })
    return partition
  }

  /**
   * Discards a follower's log, which is corrupt or has missed purged tombstones, so that the leader replicates it again.
   * With `repair`, the log is reopened instead, after that function has repaired its files. Either way the partition
   * gets a new replica. Resolves to false if that is not possible now. @throws StorageError
   */
  async renew(partition: Partition, repair?: () => Promise<void>): Promise<boolean> {
    const { index, log, replica } = partition
    const { consensus } = replica
    const topic = this.#topicsById.get(partition.topicId)
    // The metadata replica cannot be replaced while the broker runs. The next start repairs its log.
    if (log.damage !== null && this.#private.includes(partition)) log.batches.context.health.fail(log.damage)
    const mayBeginAnew = (): boolean =>
      topic?.partitions[index] === partition &&
      (log.refusal() === null || log.refusal() === 'damaged') &&
      !(topic.deleted || consensus.isLeading || log.replica.isCutting)
    // The caller may be inside a call into the Raft group.
    await Promise.resolve()
    if (!mayBeginAnew()) return false
    replica.resign()
    this.#network.end(consensus)
    log.onProgress = null
    if (repair === undefined) await log.replica.drop()
    const next = repair === undefined ? log : await this.#directory!.reopenPartition(log, repair)
    if (topic!.deleted || topic!.partitions[index] !== partition) return true
    const renewed = this.#partitionOf(topic!, consensus.self, next)
    renewed.configure(topic!.config)
    topic!.partitions[index] = renewed
    this.#network.begin(renewed.replica.consensus, false)
    return true
  }

  /** The log of this replica, if it has one. That of another one, which was here before, goes. */
  async #existingLog(topic: OpenTopic, index: number, self: ReplicaId): Promise<Log | null> {
    const directory = this.#directory!
    const log = directory.logs.get(logKey(topic.name, index))
    if (log === undefined || log.topicId !== topic.id) return null
    if (log.replica.id === '' || log.replica.id === self) return log
    this.#logger.info('partition was reassigned to this broker as a new replica; deleting the old log', {
      topic: topic.name,
      partition: index,
    })
    this.#producers.delete(logKey(topic.name, index))
    await directory.deletePartition(log)
    return null
  }

  /** Has all stand at once: one sync for the votes, one for the marks that begin the terms. */
  async #lead(opened: readonly Opened[]): Promise<void> {
    if (opened.length === 0) return
    const { journal } = this.#directory!
    // Whoever has lost records must not decide what the log is: a damaged one is not led, and gets no mark.
    const whole = opened.filter(({ partition }) => partition.log.damage === null)
    for (const { partition } of whole) if (partition.replica.isLone) partition.replica.consensus.stand()
    await journal.durable(journal.lastLsn)
    await journal.durable(journal.lastLsn)
    for (const { topic, partition } of opened) {
      topic.partitions[partition.index] = partition
      partition.configure(topic.config)
      if (topic.deleted) partition.replica.markDeleted()
      else if (partition.replica.isLed) this.#tellLeadership(partition, true)
    }
    this.#logger.debug('started leading partitions', { count: whole.length })
  }

  #tellLeadership(partition: Partition, isLeading: boolean): void {
    for (const listener of this.#leadershipListeners) listener(partition, isLeading)
  }

  #watchWaiters(): void {
    this.#waitersTimer = this.#environment.setTimer(WAITERS_CHECK_MS, () => {
      const nowMs = this.#environment.monotonicMs()
      for (const replica of this.#awaited) if (!replica.expireWaiters(nowMs)) this.#awaited.delete(replica)
      this.#watchWaiters()
    })
  }
}

function newTopic({ name, id, internal, config }: TopicToOpen): OpenTopic {
  return { name, id, internal, config, partitions: [], deleted: false }
}

function logKey(topic: string, index: number): string {
  return `${topic}-${index}`
}
