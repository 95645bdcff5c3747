import { AssertionError } from '../../base/assert.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import { Turn } from '../../base/turn.ts'
import type { Uuid } from '../../base/uuid.ts'
import { isLack } from '../../storage/files/storage-error.ts'
import type { Log } from '../../storage/log/log.ts'
import { hasReplica } from '../metadata/broker-image.ts'
import type { MetadataChange, TopicImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { keptReplicas, type PartitionImage } from '../metadata/partition-image.ts'
import type { PartitionRegistry, ReplicaToOpen, TopicToOpen } from './registry.ts'

const RETRY_MS = 1000

/**
 * Makes the topics of this broker what the metadata says: opened, led, configured, deleted. The work on one name is done
 * in the order of the changes, so that a topic which is deleted and created again is first gone, then new.
 */
export class LocalTopics {
  readonly #registry: PartitionRegistry
  readonly #metadata: MetadataNode
  readonly #logger: Logger
  readonly #work = new Map<string, Promise<boolean>>()
  readonly #opening = new Map<Uuid, Promise<boolean>>()
  /** Topics whose opening is asked for and has not begun. */
  readonly #toBegin = new Set<Uuid>()
  readonly #environment: Environment
  #retry: Timer | null = null
  /** Topics that wait for room. */
  readonly #waiting = new Set<string>()
  #isClosed = false

  constructor(options: {
    registry: PartitionRegistry
    metadata: MetadataNode
    environment: Environment
    logger: Logger
  }) {
    this.#registry = options.registry
    this.#metadata = options.metadata
    this.#environment = options.environment
    this.#logger = options.logger
  }

  /**
   * Opens everything that is there, but for what the disk has no room for, and later does what changes. First of all what is
   * left of deleted topics goes, whose names others may have by now, and of partitions that moved elsewhere meanwhile.
   * `owned` lists the topics that the cluster has or once had. The logs of any other topic are kept.
   * @throws StorageError when the first opening fails otherwise
   */
  async start(owned: ReadonlySet<Uuid>): Promise<void> {
    const topics = [...this.#metadata.image.topics.values()]
    // Opening takes a while. Changes that arrive meanwhile are applied afterwards, in order.
    let missed: MetadataChange[] | null = []
    this.#metadata.subscribe((change) => (missed === null ? this.#changed(change) : missed.push(change)))
    const isDeleted = ({ topicId }: Log) =>
      owned.has(topicId) && !this.#metadata.image.topicsById.has(topicId)
    await this.#registry.deleteLeft((log) => isDeleted(log) || this.#hasMoved(log))
    try {
      await this.#registry.open(topics.map((topic) => this.#toOpen(topic)))
    } catch (error) {
      if (!isLack(error)) throw error
      const names = topics.filter((topic) => !this.#isOpen(topic)).map(({ name }) => name)
      for (const name of names) this.#waiting.add(name)
      this.#logger.error('failed to open topics', { topics: names.join(', '), reason: error.message })
      this.#openLater()
    }
    for (const change of missed) this.#changed(change)
    missed = null
  }

  /** Whether other brokers have the partition of a log by now, and this one is to have no replica of it. */
  #hasMoved({ topicId, partition, replica }: Log): boolean {
    const known = this.#metadata.image.topicsById.get(topicId)?.partitions[partition]
    return known !== undefined && replica.id !== '' && this.#replicaToOpen(known).length === 0
  }

  close(): void {
    this.#isClosed = true
    this.#retry?.cancel()
    this.#retry = null
  }

  /** Looks from time to time whether there is room for the files of what is still closed. */
  #openLater(): void {
    this.#retry ??= this.#environment.setTimer(RETRY_MS, () => {
      this.#retry = null
      for (const topic of this.#metadata.image.topics.values()) if (!this.#isOpen(topic)) this.#open(topic)
    })
  }

  #isOpen(topic: TopicImage): boolean {
    return this.#registry.isOpen(this.#toOpen(topic))
  }

  /** Whether the replica of a partition that is to be here is, and no other. */
  #isPartitionOpen({ id, partitions }: TopicImage, index: number): boolean {
    const wanted = this.#replicaToOpen(partitions[index]!)[0]?.self
    return this.#registry.getById(id, index)?.replica.consensus.self === wanted
  }

  /** Resolves true when every partition of the topic is led here, false when that can't be. Never rejects. */
  ready(topicId: Uuid): Promise<boolean> {
    return this.#opening.get(topicId) ?? Promise.resolve(this.#metadata.image.topicsById.has(topicId))
  }

  /** The epoch in which this broker leads the partition; null when it does not, or not yet. */
  leaderEpochOf(topicId: Uuid, index: number): number | null {
    const partition = this.#registry.getById(topicId, index)
    if (partition === undefined) return null
    const { isRemnant, consensus } = partition.replica
    return isRemnant || consensus.isLeading ? consensus.term : null
  }

  /** Records of the log here are broken or missing. */
  isDamaged(topicId: Uuid, index: number): boolean {
    const partition = this.#registry.getById(topicId, index)
    return partition !== undefined && partition.log.damage !== null
  }

  #changed(change: MetadataChange): void {
    switch (change.kind) {
      case 'topic-created':
      case 'partitions-added':
        this.#open(change.topic)
        return
      case 'replicas-changed':
      case 'partitions-reported':
        // An opening that is under way goes by what was wanted when it began.
        for (const { topic, partitions } of change.topics)
          if (
            this.#opening.has(topic.id) ||
            !partitions.every((index) => this.#isPartitionOpen(topic, index))
          )
            this.#open(topic)
        return
      case 'topic-deleted':
        this.#registry.forget(change.topic.id)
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

  /** Configures all topics in turns: each gets what is in force when it is its turn. */
  async #configureAll(): Promise<void> {
    const turn = new Turn(this.#environment)
    for (const name of [...this.#metadata.image.topics.keys()]) {
      const topic = this.#metadata.image.topics.get(name)
      if (topic !== undefined) this.#configure(topic)
      if (turn.isOver) await turn.next()
    }
  }

  #configure(topic: TopicImage): void {
    this.#registry.configure(topic.name, this.#metadata.topicConfig(topic))
  }

  #open(topic: TopicImage): void {
    // Whatever has changed until that begins is seen by it.
    if (this.#toBegin.has(topic.id)) return
    this.#toBegin.add(topic.id)
    const opened = this.#enqueue(topic.name, async () => {
      this.#toBegin.delete(topic.id)
      // Deleted meanwhile: its deletion found nothing, so nothing may be made.
      const current = this.#metadata.image.topicsById.get(topic.id)
      if (current === undefined) return
      const toOpen = this.#toOpen(current)
      await this.#registry.dropOthers(toOpen)
      const latest = this.#metadata.image.topicsById.get(topic.id) ?? current
      await this.#registry.open([{ ...toOpen, config: this.#metadata.topicConfig(latest) }])
    })
    const settled = opened.then((isOpen) => isOpen && this.#metadata.image.topicsById.has(topic.id))
    this.#opening.set(topic.id, settled)
    void settled.then(() => {
      if (this.#opening.get(topic.id) === settled) this.#opening.delete(topic.id)
    })
  }

  /** Resolves to whether the work was done. */
  #enqueue(name: string, work: () => Promise<void>): Promise<boolean> {
    const settled = (this.#work.get(name) ?? Promise.resolve(true)).then(work).then(
      () => {
        if (this.#waiting.delete(name))
          this.#logger.info('opened a topic that was waiting for disk space or file descriptors', {
            topic: name,
          })
        return true
      },
      (error: unknown) => {
        if (error instanceof AssertionError) throw error
        const isSaid = this.#waiting.has(name) || this.#isClosed
        if (isLack(error)) {
          this.#waiting.add(name)
          if (!this.#isClosed) this.#openLater()
        }
        if (!isSaid)
          this.#logger.error('failed to open or delete a topic', { topic: name, reason: String(error) })
        return false
      },
    )
    this.#work.set(name, settled)
    void settled.then(() => {
      if (this.#work.get(name) === settled) this.#work.delete(name)
    })
    return settled
  }

  /** The replica of a partition that is to be here, if one is: also one that votes or may come to, and is to go when that is over. */
  #replicaToOpen(partition: PartitionImage): ReplicaToOpen[] {
    const { index, replicaIds, isOriginal } = partition
    const { nodeId } = this.#registry
    const broker = this.#metadata.image.brokers.get(nodeId)
    const isHere = (id: ReplicaId): boolean =>
      nodeOfReplica(id) === nodeId && (broker === undefined || hasReplica(broker, id))
    const self = keptReplicas(partition).find(isHere)
    return self === undefined
      ? []
      : [{ index, self, voters: isOriginal ? replicaIds : null, isPreferred: replicaIds[0] === self }]
  }

  #toOpen(topic: TopicImage): TopicToOpen {
    return {
      name: topic.name,
      id: topic.id,
      replicas: topic.partitions.flatMap((partition) => this.#replicaToOpen(partition)),
      internal: topic.internal,
      config: this.#metadata.topicConfig(topic),
    }
  }
}
