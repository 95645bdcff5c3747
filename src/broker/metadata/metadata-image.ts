import { assert } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import type { Uuid } from '../../base/uuid.ts'
import { collisionKey } from '../../model/formats/topic-name.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { DynamicBrokerConfigs } from '../options/resolved-option.ts'
import type { BrokerImage } from './broker-image.ts'
import type { FinalizedLevels } from './features.ts'
import {
  type ConfigChange,
  type IssuedIds,
  type MetadataEvent,
  NON_TOPIC_RESOURCES,
  type NonTopicResource,
  type TopicFields,
} from './metadata-event.ts'
import {
  applyPartitionReport,
  applyReassignment,
  applyReset,
  createPartitionImage,
  type PartitionImage,
  type ReplicaAssignment,
} from './partition-image.ts'
import { recentExpansions } from './topic-expansions.ts'

/** A topic in the metadata image. Immutable. */
export interface TopicImage extends Omit<TopicFields, 'configs'> {
  readonly partitions: readonly PartitionImage[]
  /** The topic's validated config overrides. */
  readonly configs: ReadonlyMap<string, string>
}

/** A topic and the indexes of its changed partitions. */
interface ChangedTopic {
  readonly topic: TopicImage
  readonly partitions: readonly number[]
}

/** A notification to subscribers about a change that the metadata image has already applied. */
export type MetadataChange =
  | { readonly kind: 'topic-created'; readonly topic: TopicImage }
  | { readonly kind: 'topic-deleted'; readonly topic: TopicImage }
  | { readonly kind: 'partitions-added'; readonly topic: TopicImage; readonly from: number }
  | { readonly kind: 'topic-configs-changed'; readonly topic: TopicImage }
  /**
   * The configs of a resource other than a topic changed. `name` is the resource name, such as a broker id,
   * or '' for the cluster-wide broker default.
   */
  | { readonly kind: `${NonTopicResource}-configs-changed`; readonly name: string }
  /** The partitions have new target replicas. */
  | { readonly kind: 'replicas-changed'; readonly topics: readonly ChangedTopic[] }
  /** The partitions' leaders reported a change of leader, voters or ISR. */
  | { readonly kind: 'partitions-reported'; readonly topics: readonly ChangedTopic[] }
  /** A broker registered for the first time, or with a new broker epoch. */
  | { readonly kind: 'broker-registered'; readonly broker: BrokerImage }
  | { readonly kind: 'fencing-changed'; readonly broker: BrokerImage }
  | { readonly kind: 'broker-unregistered'; readonly broker: BrokerImage }
  | { readonly kind: 'features-finalized' }
  | { readonly kind: 'producer-ids-allocated' }
  /** The image skipped part of the log. Changes that were undone within that part are not reported. */
  | { readonly kind: 'snapshot-loaded' }

/** A synchronous, read-only view of the committed cluster metadata. */
export interface MetadataImage {
  /** The highest broker id, broker epoch and replica generation issued so far. */
  readonly lastIssued: IssuedIds
  readonly clusterId: string
  readonly nodeId: number
  readonly topics: ReadonlyMap<string, TopicImage>
  readonly topicsById: ReadonlyMap<Uuid, TopicImage>
  readonly brokers: ReadonlyMap<number, BrokerImage>
  readonly partitionCount: number
  /** The finalized feature levels (see `releaseLevelOf`). `levelsEpoch` increases with each change to them. */
  readonly levels: FinalizedLevels
  readonly levelsEpoch: number
  /** Returns the dynamic configs of a broker id, or the cluster-wide defaults for ''. */
  brokerConfigs(broker: string): ReadonlyMap<string, string>
  /** The per-broker and cluster-wide dynamic configs that apply to this broker. */
  readonly dynamicConfigs: DynamicBrokerConfigs
  groupConfigs(group: string): ReadonlyMap<string, string>
  /**
   * The total characters in the configs of all resources, plus the names of the non-topic resources that have
   * configs.
   */
  readonly configsLength: number
  /** The configs of each group that has any, by group id. */
  readonly configuredGroups: ReadonlyMap<string, ReadonlyMap<string, string>>
  /** The configs of each client metrics subscription, by name. */
  readonly clientMetrics: ReadonlyMap<string, ReadonlyMap<string, string>>
  /** The quotas of each quota entity. The map is updated in place, so callers can keep a reference. */
  readonly clientQuotas: ReadonlyMap<string, ReadonlyMap<string, string>>
  /**
   * The entries of the user, ACL and token tables, with their values. The map is updated in place, so callers
   * can keep a reference.
   */
  readonly access: ReadonlyMap<string, ReadonlyMap<string, string>>
  /** State of the whole cluster that clients cannot alter as a config, such as the services' partition counts. */
  readonly clusterState: ReadonlyMap<string, ReadonlyMap<string, string>>
  /** Changes whenever `clusterState` does. It is local to this image. */
  readonly clusterStateVersion: number
  /** The stored links to other clusters, by name. Read them with `linkOf`. */
  readonly links: ReadonlyMap<string, ReadonlyMap<string, string>>
}

const NO_CONFIGS: ReadonlyMap<string, string> = new Map()

/** The maximum number of interned replica id strings. The intern table is cleared when it is full. */
const INTERNED_IDS_MAX = 10_000

/**
 * The mutable cluster metadata, built by applying events. The instance in `MetadataMachine` includes
 * uncommitted events, and the instance in `MetadataNode` only committed ones.
 */
export class MetadataState implements MetadataImage {
  readonly clusterId: string
  readonly nodeId: number
  readonly topics = new Map<string, TopicImage>()
  readonly topicsById = new Map<Uuid, TopicImage>()
  readonly brokers = new Map<number, BrokerImage>()
  /** The lowest producer id that has not been allocated. */
  nextProducerId = 0
  partitionCount = 0
  configsLength = 0
  levels: FinalizedLevels = new Map()
  levelsEpoch = 0
  /** The configs of each resource other than a topic, by resource name. */
  readonly configs: Readonly<Record<NonTopicResource, Map<string, ReadonlyMap<string, string>>>> = {
    broker: new Map(),
    group: new Map(),
    'client-metrics': new Map(),
    'client-quota': new Map(),
    access: new Map(),
    cluster: new Map(),
    link: new Map(),
  }
  readonly configuredGroups = this.configs.group
  readonly clientMetrics = this.configs['client-metrics']
  readonly clientQuotas = this.configs['client-quota']
  readonly access = this.configs.access
  readonly clusterState = this.configs.cluster
  clusterStateVersion = 0
  readonly links = this.configs.link
  readonly #namesByCollisionKey = new Map<string, Set<string>>()
  readonly #internedIds = new Map<ReplicaId, ReplicaId>()
  /** Cached, because the services read their limits for every command. Null after a config change. */
  #dynamicConfigs: DynamicBrokerConfigs | null = null
  lastIssued: IssuedIds = { brokerId: 0, brokerEpoch: -1, generation: 0, restoredTerm: 0 }

  constructor(clusterId: string, nodeId: number) {
    this.clusterId = clusterId
    this.nodeId = nodeId
  }

  brokerConfigs(broker: string): ReadonlyMap<string, string> {
    return this.configsOf('broker', broker)
  }

  get dynamicConfigs(): DynamicBrokerConfigs {
    this.#dynamicConfigs ??= {
      broker: this.brokerConfigs(String(this.nodeId)),
      cluster: this.brokerConfigs(''),
    }
    return this.#dynamicConfigs
  }

  groupConfigs(group: string): ReadonlyMap<string, string> {
    return this.configsOf('group', group)
  }

  configsOf(resource: NonTopicResource, name: string): ReadonlyMap<string, string> {
    return this.configs[resource].get(name) ?? NO_CONFIGS
  }

  /** Returns another existing topic with the `collisionKey` of `name`, or null if there is none. */
  collidingTopic(name: string, ignoresCase: boolean): string | null {
    const key = collisionKey(name, ignoresCase)
    for (const other of this.#namesByCollisionKey.get(collisionKey(name, true)) ?? [])
      if (other !== name && collisionKey(other, ignoresCase) === key) return other
    return null
  }

  /**
   * Applies an event and returns the change, or null if nothing changed or the topic is unknown. Unknown
   * topics occur when a replay starts at a checkpoint that restores the topic later.
   */
  apply(event: MetadataEvent): MetadataChange | null {
    switch (event.kind) {
      case 'topic-created':
        return {
          kind: 'topic-created',
          topic: this.#createTopic(event, this.#createPartitions(event.replicaIds, 0)),
        }
      case 'topic-checkpoint':
        if (this.topicsById.has(event.id)) this.#deleteTopic(event.id)
        this.#createTopic(event, this.#restorePartitions(event.partitions))
        return null
      case 'topic-deleted': {
        const topic = this.#deleteTopic(event.id)
        return topic === null ? null : { kind: 'topic-deleted', topic }
      }
      case 'deletion-checkpoint':
        return null
      case 'partitions-added': {
        const topic = this.#addPartitions(event)
        return topic === null ? null : { kind: 'partitions-added', topic, from: event.from }
      }
      case 'configs-changed':
        return this.#reconfigure(event)
      case 'configs-checkpoint':
        if (event.resource !== 'topic') this.#setConfigs(event.resource, event.name, new Map(event.configs))
        return null
      case 'producer-ids-allocated':
        assert(event.end >= this.nextProducerId, 'producer ids must not decrease')
        this.nextProducerId = event.end
        return { kind: 'producer-ids-allocated' }
      case 'replicas-changed':
        this.#recordIssued({ generation: event.generation })
        return this.#updatePartitions(
          'replicas-changed',
          event.topics,
          (partition, { replicaIds }) =>
            (event.discardsRecords ? applyReset : applyReassignment)(partition, this.#intern(replicaIds)),
          event.isFactorExplicit,
        )
      case 'partitions-reported':
        return this.#updatePartitions('partitions-reported', event.topics, (partition, report) =>
          applyPartitionReport(partition, event.leader, report, this.#intern(report.voters)),
        )
      case 'broker-registered':
        return this.#registerBroker(event.broker)
      case 'fencing-changed': {
        const existing = this.brokers.get(event.brokerId)
        if (existing === undefined) return null
        const broker = { ...existing, isFenced: event.isFenced }
        this.brokers.set(broker.id, broker)
        return { kind: 'fencing-changed', broker }
      }
      case 'broker-unregistered': {
        const broker = this.brokers.get(event.brokerId)
        this.brokers.delete(event.brokerId)
        return broker === undefined ? null : { kind: 'broker-unregistered', broker }
      }
      case 'features-finalized':
        return this.#setLevels(event.epoch, new Map(event.levels))
      case 'ids-checkpoint':
        this.#recordIssued(event)
        return null
    }
  }

  #registerBroker(broker: BrokerImage): MetadataChange | null {
    const isUnchanged = this.brokers.get(broker.id)?.epoch === broker.epoch
    this.brokers.set(broker.id, broker)
    this.#recordIssued({ brokerId: broker.id, brokerEpoch: broker.epoch })
    return isUnchanged ? null : { kind: 'broker-registered', broker }
  }

  #setLevels(epoch: number, levels: FinalizedLevels): MetadataChange | null {
    const isUnchanged = epoch === this.levelsEpoch
    this.levels = levels
    this.levelsEpoch = epoch
    return isUnchanged ? null : { kind: 'features-finalized' }
  }

  /** Replaces this state with a copy of `other`, without producing change notifications. */
  copyFrom(other: MetadataState): void {
    for (const [target, source] of [
      [this.topics, other.topics],
      [this.topicsById, other.topicsById],
      [this.brokers, other.brokers],
      ...NON_TOPIC_RESOURCES.map((resource) => [this.configs[resource], other.configs[resource]]),
    ] as [Map<unknown, unknown>, Map<unknown, unknown>][]) {
      target.clear()
      for (const [key, value] of source) target.set(key, value)
    }
    this.#dynamicConfigs = null
    this.#namesByCollisionKey.clear()
    for (const name of this.topics.keys()) this.#indexTopicName(name)
    this.nextProducerId = other.nextProducerId
    this.partitionCount = other.partitionCount
    this.configsLength = other.configsLength
    this.lastIssued = other.lastIssued
    this.levels = other.levels
    this.levelsEpoch = other.levelsEpoch
  }

  /**
   * Yields the finalized feature levels, if any. This event starts a checkpoint, so that an older release
   * detects that it cannot read the rest.
   */
  *checkpointFeatures(): Generator<MetadataEvent, void, undefined> {
    if (this.levels.size > 0)
      yield { kind: 'features-finalized', epoch: this.levelsEpoch, levels: [...this.levels] }
  }

  /** Yields the events that restore all issued ids, brokers, configs and topics. */
  *checkpoint(): Generator<MetadataEvent, void, undefined> {
    yield { kind: 'producer-ids-allocated', brokerId: this.nodeId, end: this.nextProducerId }
    yield { kind: 'ids-checkpoint', ...this.lastIssued }
    for (const id of [...this.brokers.keys()]) {
      const broker = this.brokers.get(id)
      if (broker !== undefined) yield { kind: 'broker-registered', broker }
    }
    for (const resource of NON_TOPIC_RESOURCES)
      for (const name of [...this.configs[resource].keys()])
        yield { kind: 'configs-checkpoint', resource, name, configs: [...this.configsOf(resource, name)] }
    for (const id of [...this.topicsById.keys()]) {
      const topic = this.topicsById.get(id)
      if (topic === undefined) continue
      yield { kind: 'topic-checkpoint', ...topic, configs: [...topic.configs] }
    }
  }

  #createTopic(fields: TopicFields, partitions: readonly PartitionImage[]): TopicImage {
    assert(
      !this.topics.has(fields.name) && !this.topicsById.has(fields.id),
      `new topic ${fields.name} must not exist yet`,
    )
    const topic = topicOf(fields, partitions)
    this.#putTopic(topic)
    this.#indexTopicName(topic.name)
    this.partitionCount += topic.partitions.length
    this.configsLength += configsLengthOf(topic.configs)
    return topic
  }

  #deleteTopic(id: Uuid): TopicImage | null {
    const topic = this.topicsById.get(id)
    if (topic === undefined) return null
    this.topics.delete(topic.name)
    this.topicsById.delete(id)
    this.partitionCount -= topic.partitions.length
    this.configsLength -= configsLengthOf(topic.configs)
    const key = collisionKey(topic.name, true)
    const names = this.#namesByCollisionKey.get(key)
    names?.delete(topic.name)
    if (names?.size === 0) this.#namesByCollisionKey.delete(key)
    return topic
  }

  #addPartitions({
    id,
    from,
    atMs,
    replicaIds,
  }: MetadataEvent & { kind: 'partitions-added' }): TopicImage | null {
    const topic = this.topicsById.get(id)
    if (topic === undefined) return null
    assert(
      topic.partitions.length === from,
      `new partitions of topic ${topic.name} must be numbered consecutively`,
    )
    const extended = {
      ...topic,
      partitions: [...topic.partitions, ...this.#createPartitions(replicaIds, from)],
      expansions: [...recentExpansions(topic.expansions, atMs), { from, atMs }],
    }
    this.#putTopic(extended)
    this.partitionCount += replicaIds.length
    return extended
  }

  /** Updates partitions, skipping unknown topics. Returns the change, or null if all topics are unknown. */
  #updatePartitions<Change extends { readonly index: number }>(
    kind: 'replicas-changed' | 'partitions-reported',
    changes: readonly { readonly id: Uuid; readonly partitions: readonly Change[] }[],
    update: (partition: PartitionImage, change: Change) => PartitionImage,
    isFactorExplicit = false,
  ): MetadataChange | null {
    const topics: ChangedTopic[] = []
    for (const { id, partitions: topicChanges } of changes) {
      const existing = this.topicsById.get(id)
      if (existing === undefined) continue
      const partitions = [...existing.partitions]
      for (const change of topicChanges) {
        const partition = partitions[change.index]
        assert(partition !== undefined, `topic ${existing.name} must have partition ${change.index}`)
        partitions[change.index] = update(partition, change)
      }
      const hasDefaultReplication = existing.hasDefaultReplication && !isFactorExplicit
      const topic = { ...existing, partitions, hasDefaultReplication }
      this.#putTopic(topic)
      topics.push({ topic, partitions: topicChanges.map(({ index }) => index) })
    }
    return topics.length === 0 ? null : { kind, topics }
  }

  #recordIssued({
    brokerId = 0,
    brokerEpoch = -1,
    generation = 0,
    restoredTerm = 0,
  }: Partial<IssuedIds>): void {
    const { lastIssued } = this
    this.lastIssued = {
      brokerId: Math.max(lastIssued.brokerId, brokerId),
      brokerEpoch: Math.max(lastIssued.brokerEpoch, brokerEpoch),
      generation: Math.max(lastIssued.generation, generation),
      restoredTerm: Math.max(lastIssued.restoredTerm, restoredTerm),
    }
  }

  #createPartitions(replicaIds: ReplicaAssignment, from: number): PartitionImage[] {
    return replicaIds.map((ids, position) => createPartitionImage(from + position, this.#intern(ids)))
  }

  #restorePartitions(partitions: readonly PartitionImage[]): PartitionImage[] {
    return partitions.map((partition) => {
      const replicaIds = this.#intern(partition.replicaIds)
      const voters = partition.voters === partition.replicaIds ? replicaIds : this.#intern(partition.voters)
      return { ...partition, replicaIds, voters }
    })
  }

  /**
   * Interns replica id strings to save memory. Even a cluster with 10,000 partitions has few distinct ids.
   */
  #intern(ids: readonly ReplicaId[]): readonly ReplicaId[] {
    if (this.#internedIds.size >= INTERNED_IDS_MAX) this.#internedIds.clear()
    return ids.map((id) => getOrCreate(this.#internedIds, id, () => id))
  }

  #reconfigure(event: MetadataEvent & { kind: 'configs-changed' }): MetadataChange | null {
    const { resource, name, changes } = event
    if (resource === 'topic') {
      const topic = this.topics.get(name)
      if (topic === undefined) return null
      const changed = { ...topic, configs: applyConfigChanges(topic.configs, changes) }
      this.configsLength += configsLengthOf(changed.configs) - configsLengthOf(topic.configs)
      this.#putTopic(changed)
      return { kind: 'topic-configs-changed', topic: changed }
    }
    this.#setConfigs(resource, name, applyConfigChanges(this.configsOf(resource, name), changes))
    return { kind: `${resource}-configs-changed`, name }
  }

  #setConfigs(resource: NonTopicResource, name: string, configs: ReadonlyMap<string, string>): void {
    const current = this.configsOf(resource, name)
    this.configsLength += resourceLengthOf(name, configs) - resourceLengthOf(name, current)
    if (configs.size === 0) this.configs[resource].delete(name)
    else this.configs[resource].set(name, configs)
    if (resource === 'cluster') this.clusterStateVersion++
    this.#dynamicConfigs = null
  }

  #putTopic(topic: TopicImage): void {
    this.topics.set(topic.name, topic)
    this.topicsById.set(topic.id, topic)
  }

  #indexTopicName(name: string): void {
    getOrCreate(this.#namesByCollisionKey, collisionKey(name, true), () => new Set()).add(name)
  }
}

/** Builds the image of a new topic from its creation event. */
export function createTopicImage(
  event: TopicFields & { readonly replicaIds: ReplicaAssignment },
): TopicImage {
  const partitions = event.replicaIds.map((ids, index) => createPartitionImage(index, ids))
  return topicOf(event, partitions)
}

function topicOf(fields: TopicFields, partitions: readonly PartitionImage[]): TopicImage {
  const { name, id, internal, hasDefaultReplication, expansions } = fields
  const topic = { name, id, partitions, configs: new Map(fields.configs), internal, hasDefaultReplication }
  return expansions === undefined ? topic : { ...topic, expansions }
}

/** Returns the total characters in the config names and values. */
export function configsLengthOf(configs: ReadonlyMap<string, string>): number {
  let length = 0
  for (const [name, value] of configs) length += name.length + value.length
  return length
}

/**
 * Returns the characters in a resource's name and configs, or 0 without configs. For resources that exist
 * only through their configs.
 */
function resourceLengthOf(resource: string, configs: ReadonlyMap<string, string>): number {
  return configs.size === 0 ? 0 : resource.length + configsLengthOf(configs)
}

/** Returns a copy of `configs` with the changes applied. */
export function applyConfigChanges(
  configs: ReadonlyMap<string, string>,
  changes: readonly ConfigChange[],
): ReadonlyMap<string, string> {
  const changed = new Map(configs)
  for (const [name, value] of changes) {
    if (value === null) changed.delete(name)
    else changed.set(name, value)
  }
  return changed
}
