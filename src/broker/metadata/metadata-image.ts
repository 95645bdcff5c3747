import { assert } from '../../base/assert.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { DynamicBrokerConfigs } from '../options/explained-option.ts'
import type { BrokerImage } from './broker-image.ts'
import type { FinalisedLevels } from './features.ts'
import type { ConfigChange, ConfigResource, GivenNumbers, MetadataEvent } from './metadata-event.ts'
import {
  changedPartition,
  createdPartition,
  type PartitionImage,
  type ReplicaAssignment,
  reportedPartition,
} from './partition-image.ts'
import { collisionKey } from './topic-name.ts'

/** A topic as the metadata knows it. Never changed: a change is a new object. */
export interface TopicImage {
  readonly name: string
  readonly id: Uuid
  readonly partitions: readonly PartitionImage[]
  /** Overrides, checked. */
  readonly configs: ReadonlyMap<string, string>
  readonly internal: boolean
  /** Nobody has chosen the number of its replicas: it gets more of them when there are more brokers. */
  readonly hasDefaultReplication: boolean
}

/** A topic, and those of its partitions that have changed. */
interface TouchedTopic {
  readonly topic: TopicImage
  readonly partitions: readonly number[]
}

/** A change of the metadata image, which already shows it. */
export type MetadataChange =
  | { readonly kind: 'topic-created'; readonly topic: TopicImage }
  | { readonly kind: 'topic-deleted'; readonly topic: TopicImage }
  | { readonly kind: 'partitions-added'; readonly topic: TopicImage; readonly from: number }
  | { readonly kind: 'topic-configs-changed'; readonly topic: TopicImage }
  /** '' is every broker. */
  | { readonly kind: 'broker-configs-changed'; readonly broker: string }
  | { readonly kind: 'group-configs-changed'; readonly group: string }
  | { readonly kind: 'client-metrics-changed'; readonly subscription: string }
  /** `entity`: the clients that have other quotas now. */
  | { readonly kind: 'client-quotas-changed'; readonly entity: string }
  | { readonly kind: 'access-changed'; readonly entry: string }
  /** They are to have other replicas. */
  | { readonly kind: 'replicas-changed'; readonly topics: readonly TouchedTopic[] }
  /** Their leaders have reported who leads, votes or is in sync. */
  | { readonly kind: 'partitions-reported'; readonly topics: readonly TouchedTopic[] }
  /** It is new, or has begun anew. */
  | { readonly kind: 'broker-registered'; readonly broker: BrokerImage }
  | { readonly kind: 'fencing-changed'; readonly broker: BrokerImage }
  | { readonly kind: 'broker-unregistered'; readonly broker: BrokerImage }
  | { readonly kind: 'features-finalised' }
  | { readonly kind: 'producer-ids-allocated' }
  /** The image skipped part of the log. Changes that were undone within that part are not reported. */
  | { readonly kind: 'snapshot-loaded' }

/** The cluster's metadata for readers: what is committed, to be looked at synchronously. */
export interface MetadataImage {
  /** The greatest numbers that were given to brokers, registrations and names of replicas. */
  readonly given: GivenNumbers
  readonly clusterId: string
  readonly nodeId: number
  readonly topics: ReadonlyMap<string, TopicImage>
  readonly topicsById: ReadonlyMap<Uuid, TopicImage>
  readonly brokers: ReadonlyMap<number, BrokerImage>
  readonly partitionCount: number
  /** The levels that are in force (`isAtLevel`), and how often they were changed. */
  readonly levels: FinalisedLevels
  readonly levelsEpoch: number
  /** Dynamic configs of a broker's number; of '' those of every broker. */
  brokerConfigs(broker: string): ReadonlyMap<string, string>
  /** The layers of dynamic configs that apply to this node. */
  readonly dynamicConfigs: DynamicBrokerConfigs
  groupConfigs(group: string): ReadonlyMap<string, string>
  /** Characters of the configs of all resources, and of the names of those but topics that have some. */
  readonly configsLength: number
  /** The groups that have configs, with what they have. */
  readonly configuredGroups: ReadonlyMap<string, ReadonlyMap<string, string>>
  /** The subscriptions to the metrics of clients, with what they have. */
  readonly clientMetrics: ReadonlyMap<string, ReadonlyMap<string, string>>
  /** The entities of clients that have quotas, with what they have. Always the same map. */
  readonly clientQuotas: ReadonlyMap<string, ReadonlyMap<string, string>>
  /** The entries of the tables of users, rules and tokens, with their texts. Always the same map. */
  readonly access: ReadonlyMap<string, ReadonlyMap<string, string>>
}

const NO_CONFIGS: ReadonlyMap<string, string> = new Map()

/** Names of replicas that are held once. More are held again, one for each event that tells them. */
const SHARED_NAMES_MAX = 10_000

/** Metadata as a fold of events: the machine keeps one that is ahead, the node one that holds what is committed. */
export class MetadataState implements MetadataImage {
  readonly clusterId: string
  readonly nodeId: number
  readonly topics = new Map<string, TopicImage>()
  readonly topicsById = new Map<Uuid, TopicImage>()
  readonly brokers = new Map<number, BrokerImage>()
  /** The first producer id that nobody was given. */
  nextProducerId = 0
  partitionCount = 0
  configsLength = 0
  levels: FinalisedLevels = new Map()
  levelsEpoch = 0
  readonly #configsOfBrokers = new Map<string, ReadonlyMap<string, string>>()
  readonly #configsOfGroups = new Map<string, ReadonlyMap<string, string>>()
  readonly clientMetrics = new Map<string, ReadonlyMap<string, string>>()
  readonly clientQuotas = new Map<string, ReadonlyMap<string, string>>()
  readonly access = new Map<string, ReadonlyMap<string, string>>()
  readonly #namesByCollisionKey = new Map<string, Set<string>>()
  readonly #replicaIds = new Map<ReplicaId, ReplicaId>()
  given: GivenNumbers = { brokerId: 0, brokerEpoch: -1, generation: 0 }

  constructor(clusterId: string, nodeId: number) {
    this.clusterId = clusterId
    this.nodeId = nodeId
  }

  brokerConfigs(broker: string): ReadonlyMap<string, string> {
    return this.#configsOfBrokers.get(broker) ?? NO_CONFIGS
  }

  get dynamicConfigs(): DynamicBrokerConfigs {
    return { broker: this.brokerConfigs(String(this.nodeId)), cluster: this.brokerConfigs('') }
  }

  groupConfigs(group: string): ReadonlyMap<string, string> {
    return this.#configsOfGroups.get(group) ?? NO_CONFIGS
  }

  get configuredGroups(): ReadonlyMap<string, ReadonlyMap<string, string>> {
    return this.#configsOfGroups
  }

  /** The brokers that have configs, with what they have; '' is every broker. */
  get configuredBrokers(): ReadonlyMap<string, ReadonlyMap<string, string>> {
    return this.#configsOfBrokers
  }

  /** A topic whose name differs from this one only in '.' and '_', or null. */
  collidingTopic(name: string): string | null {
    for (const other of this.#namesByCollisionKey.get(collisionKey(name)) ?? [])
      if (other !== name) return other
    return null
  }

  /**
   * Applies an event and returns the difference; null: nothing changed, or it is about a topic that is not known. So it
   * is in a replay from the start of a checkpoint, which comes to that topic later.
   */
  apply(event: MetadataEvent): MetadataChange | null {
    switch (event.kind) {
      case 'topic-created':
        return { kind: 'topic-created', topic: this.#create(event, this.#created(event.replicaIds, 0)) }
      case 'topic-known':
        if (this.topicsById.has(event.id)) this.#delete(event.id)
        this.#create(event, this.#known(event.partitions))
        return null
      case 'topic-deleted': {
        const topic = this.#delete(event.id)
        return topic === null ? null : { kind: 'topic-deleted', topic }
      }
      case 'deletion-known':
        return null
      case 'partitions-added': {
        const topic = this.#grow(event.id, event.from, event.replicaIds)
        return topic === null ? null : { kind: 'partitions-added', topic, from: event.from }
      }
      case 'configs-changed':
        return this.#reconfigure(event.resource, event.name, event.changes)
      case 'configs-known': {
        const { resource, name, configs } = event
        const all = resource === 'topic' ? null : this.#configsOf(resource)
        if (all !== null) this.#setNamed(all, name, new Map(configs))
        return null
      }
      case 'producer-ids-allocated':
        assert(event.end >= this.nextProducerId, 'producer ids must not decrease')
        this.nextProducerId = event.end
        return { kind: 'producer-ids-allocated' }
      case 'replicas-changed':
        this.#giveNumbers({ generation: event.generation })
        return this.#touch(
          'replicas-changed',
          event.topics,
          (partition, { replicaIds }) => changedPartition(partition, this.#shared(replicaIds)),
          event.isFactorChosen,
        )
      case 'partitions-reported':
        return this.#touch('partitions-reported', event.topics, (partition, report) =>
          reportedPartition(partition, event.leader, report, this.#shared(report.voters)),
        )
      case 'broker-registered': {
        const { broker } = event
        const isKnown = this.brokers.get(broker.id)?.epoch === broker.epoch
        this.brokers.set(broker.id, broker)
        this.#giveNumbers({ brokerId: broker.id, brokerEpoch: broker.epoch })
        return isKnown ? null : { kind: 'broker-registered', broker }
      }
      case 'fencing-changed': {
        const known = this.brokers.get(event.brokerId)
        if (known === undefined) return null
        const broker = { ...known, isFenced: event.isFenced }
        this.brokers.set(broker.id, broker)
        return { kind: 'fencing-changed', broker }
      }
      case 'broker-unregistered': {
        const broker = this.brokers.get(event.brokerId)
        this.brokers.delete(event.brokerId)
        return broker === undefined ? null : { kind: 'broker-unregistered', broker }
      }
      case 'features-finalised':
        return this.#finalise(event.epoch, new Map(event.levels))
      case 'numbers-known':
        this.#giveNumbers(event)
        return null
    }
  }

  #finalise(epoch: number, levels: FinalisedLevels): MetadataChange | null {
    const isKnown = epoch === this.levelsEpoch
    this.levels = levels
    this.levelsEpoch = epoch
    return isKnown ? null : { kind: 'features-finalised' }
  }

  /** Becomes equal to `other`; nobody is told. */
  copyFrom(other: MetadataState): void {
    for (const [mine, theirs] of [
      [this.topics, other.topics],
      [this.topicsById, other.topicsById],
      [this.brokers, other.brokers],
      [this.#configsOfBrokers, other.#configsOfBrokers],
      [this.#configsOfGroups, other.#configsOfGroups],
      [this.clientMetrics, other.clientMetrics],
      [this.clientQuotas, other.clientQuotas],
      [this.access, other.access],
    ] as [Map<unknown, unknown>, Map<unknown, unknown>][]) {
      mine.clear()
      for (const [key, value] of theirs) mine.set(key, value)
    }
    this.#namesByCollisionKey.clear()
    for (const name of this.topics.keys()) this.#remember(name)
    this.nextProducerId = other.nextProducerId
    this.partitionCount = other.partitionCount
    this.configsLength = other.configsLength
    this.given = other.given
    this.levels = other.levels
    this.levelsEpoch = other.levelsEpoch
  }

  /** The event of its levels, if any are finalised. It comes first, so that a release that can't read the rest finds out by it. */
  *finalised(): Generator<MetadataEvent, void, undefined> {
    if (this.levels.size > 0)
      yield { kind: 'features-finalised', epoch: this.levelsEpoch, levels: [...this.levels] }
  }

  /** An event for each thing that there is, with all of it. */
  *checkpoint(): Generator<MetadataEvent, void, undefined> {
    yield { kind: 'producer-ids-allocated', brokerId: this.nodeId, end: this.nextProducerId }
    yield { kind: 'numbers-known', ...this.given }
    for (const id of [...this.brokers.keys()]) {
      const broker = this.brokers.get(id)
      if (broker !== undefined) yield { kind: 'broker-registered', broker }
    }
    for (const resource of ['broker', 'group', 'client-metrics', 'client-quota', 'access'] as const) {
      const all = this.#configsOf(resource)
      for (const name of [...all.keys()])
        yield { kind: 'configs-known', resource, name, configs: [...(all.get(name) ?? [])] }
    }
    for (const id of [...this.topicsById.keys()]) {
      const topic = this.topicsById.get(id)
      if (topic === undefined) continue
      yield { kind: 'topic-known', ...topic, configs: [...topic.configs] }
    }
  }

  #create(facts: TopicFacts, partitions: readonly PartitionImage[]): TopicImage {
    assert(
      !this.topics.has(facts.name) && !this.topicsById.has(facts.id),
      `new topic ${facts.name} must not exist yet`,
    )
    const topic = topicOf(facts, partitions)
    this.#put(topic)
    this.#remember(topic.name)
    this.partitionCount += topic.partitions.length
    this.configsLength += lengthOf(topic.configs)
    return topic
  }

  #delete(id: Uuid): TopicImage | null {
    const topic = this.topicsById.get(id)
    if (topic === undefined) return null
    this.topics.delete(topic.name)
    this.topicsById.delete(id)
    this.partitionCount -= topic.partitions.length
    this.configsLength -= lengthOf(topic.configs)
    const key = collisionKey(topic.name)
    const names = this.#namesByCollisionKey.get(key)
    names?.delete(topic.name)
    if (names?.size === 0) this.#namesByCollisionKey.delete(key)
    return topic
  }

  #grow(id: Uuid, from: number, replicaIds: ReplicaAssignment): TopicImage | null {
    const topic = this.topicsById.get(id)
    if (topic === undefined) return null
    assert(
      topic.partitions.length === from,
      `new partitions of topic ${topic.name} must be numbered consecutively`,
    )
    const grown = { ...topic, partitions: [...topic.partitions, ...this.#created(replicaIds, from)] }
    this.#put(grown)
    this.partitionCount += replicaIds.length
    return grown
  }

  /** Changes partitions of topics that are known; null: of none. */
  #touch<Kind extends 'replicas-changed' | 'partitions-reported', Change extends { readonly index: number }>(
    kind: Kind,
    changes: readonly { readonly id: Uuid; readonly partitions: readonly Change[] }[],
    changed: (partition: PartitionImage, change: Change) => PartitionImage,
    isFactorChosen = false,
  ): { readonly kind: Kind; readonly topics: readonly TouchedTopic[] } | null {
    const topics: TouchedTopic[] = []
    for (const { id, partitions: changesOfTopic } of changes) {
      const known = this.topicsById.get(id)
      if (known === undefined) continue
      const partitions = [...known.partitions]
      for (const change of changesOfTopic) {
        const partition = partitions[change.index]
        assert(partition !== undefined, `topic ${known.name} must have partition ${change.index}`)
        partitions[change.index] = changed(partition, change)
      }
      const hasDefaultReplication = known.hasDefaultReplication && !isFactorChosen
      const topic = { ...known, partitions, hasDefaultReplication }
      this.#put(topic)
      topics.push({ topic, partitions: changesOfTopic.map(({ index }) => index) })
    }
    return topics.length === 0 ? null : { kind, topics }
  }

  #giveNumbers({ brokerId = 0, brokerEpoch = -1, generation = 0 }: Partial<GivenNumbers>): void {
    const { given } = this
    this.given = {
      brokerId: Math.max(given.brokerId, brokerId),
      brokerEpoch: Math.max(given.brokerEpoch, brokerEpoch),
      generation: Math.max(given.generation, generation),
    }
  }

  #created(replicaIds: ReplicaAssignment, from: number): PartitionImage[] {
    return replicaIds.map((ids, position) => createdPartition(from + position, this.#shared(ids)))
  }

  #known(partitions: readonly PartitionImage[]): PartitionImage[] {
    return partitions.map((partition) => {
      const replicaIds = this.#shared(partition.replicaIds)
      const isAsWanted = partition.voters === partition.replicaIds
      return { ...partition, replicaIds, voters: isAsWanted ? replicaIds : this.#shared(partition.voters) }
    })
  }

  /** The same names, of which the state holds each once: a cluster of 10,000 partitions has few. */
  #shared(ids: readonly ReplicaId[]): readonly ReplicaId[] {
    return ids.map((id) => {
      const known = this.#replicaIds.get(id)
      if (known !== undefined) return known
      if (this.#replicaIds.size >= SHARED_NAMES_MAX) this.#replicaIds.clear()
      this.#replicaIds.set(id, id)
      return id
    })
  }

  #reconfigure(
    resource: ConfigResource,
    name: string,
    changes: readonly ConfigChange[],
  ): MetadataChange | null {
    if (resource === 'topic') {
      const topic = this.topics.get(name)
      if (topic === undefined) return null
      const changed = { ...topic, configs: changedConfigs(topic.configs, changes) }
      this.configsLength += lengthOf(changed.configs) - lengthOf(topic.configs)
      this.#put(changed)
      return { kind: 'topic-configs-changed', topic: changed }
    }
    const all = this.#configsOf(resource)
    this.#setNamed(all, name, changedConfigs(all.get(name) ?? NO_CONFIGS, changes))
    switch (resource) {
      case 'broker':
        return { kind: 'broker-configs-changed', broker: name }
      case 'group':
        return { kind: 'group-configs-changed', group: name }
      case 'client-metrics':
        return { kind: 'client-metrics-changed', subscription: name }
      case 'client-quota':
        return { kind: 'client-quotas-changed', entity: name }
      case 'access':
        return { kind: 'access-changed', entry: name }
    }
  }

  #configsOf(resource: Exclude<ConfigResource, 'topic'>): Map<string, ReadonlyMap<string, string>> {
    switch (resource) {
      case 'broker':
        return this.#configsOfBrokers
      case 'group':
        return this.#configsOfGroups
      case 'client-metrics':
        return this.clientMetrics
      case 'client-quota':
        return this.clientQuotas
      case 'access':
        return this.access
    }
  }

  #setNamed(
    all: Map<string, ReadonlyMap<string, string>>,
    name: string,
    configs: ReadonlyMap<string, string>,
  ): void {
    const present = all.get(name) ?? NO_CONFIGS
    this.configsLength += namedLengthOf(name, configs) - namedLengthOf(name, present)
    if (configs.size === 0) all.delete(name)
    else all.set(name, configs)
  }

  #put(topic: TopicImage): void {
    this.topics.set(topic.name, topic)
    this.topicsById.set(topic.id, topic)
  }

  #remember(name: string): void {
    const key = collisionKey(name)
    const names = this.#namesByCollisionKey.get(key)
    if (names === undefined) this.#namesByCollisionKey.set(key, new Set([name]))
    else names.add(name)
  }
}

/** A topic as an event tells it, but for its partitions. */
type TopicFacts = Omit<TopicImage, 'partitions' | 'configs'> & {
  readonly configs: readonly (readonly [name: string, value: string])[]
}

/** The topic that its creation makes. */
export function createdTopic(event: TopicFacts & { readonly replicaIds: ReplicaAssignment }): TopicImage {
  const partitions = event.replicaIds.map((ids, index) => createdPartition(index, ids))
  return topicOf(event, partitions)
}

function topicOf(facts: TopicFacts, partitions: readonly PartitionImage[]): TopicImage {
  const { name, id, internal, hasDefaultReplication } = facts
  return { name, id, partitions, configs: new Map(facts.configs), internal, hasDefaultReplication }
}

/** Characters of the names and values of configs. */
export function lengthOf(configs: ReadonlyMap<string, string>): number {
  let length = 0
  for (const [name, value] of configs) length += name.length + value.length
  return length
}

/** Characters of configs with the name of their resource, where that is known by its configs alone. */
function namedLengthOf(resource: string, configs: ReadonlyMap<string, string>): number {
  return configs.size === 0 ? 0 : resource.length + lengthOf(configs)
}

/** Configs after changes were made to them. */
export function changedConfigs(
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
