import { Packr } from 'msgpackr'
import { FORMAT_VERSION, unsupportedFormatMessage } from '../../base/format-version.ts'
import { type Uuid, uuidToString } from '../../base/uuid.ts'
import { nodeOfReplica, type ReplicaId } from '../../raft/model/replica-id.ts'
import type { EventCodec } from '../../state-machine/state-machine.ts'
import type { BrokerImage } from './broker-image.ts'
import { SUPPORTED_FEATURE_RANGES, validateFeatureRanges } from './features.ts'
import {
  asArray,
  asInteger,
  asIntegers,
  asText,
  asUuid,
  MetadataFieldReader,
  MetadataRecordError,
  ReplicaTable,
} from './metadata-field-reader.ts'
import {
  createPartitionImage,
  NO_LEARNERS,
  type PartitionImage,
  type PartitionReport,
  type ReplicaAssignment,
} from './partition-image.ts'
import { ReleaseTooOldError } from './release-too-old-error.ts'

/**
 * The resource types that have configs. `client-metrics` is a client metrics subscription (KIP-714),
 * `client-quota` is a quota entity (KIP-546), and `access` is an entry in the user, ACL and token tables.
 */
export type ConfigResource = 'topic' | NonTopicResource

/** A resource type whose configs are stored by name. Topic configs are part of the topic instead. */
export type NonTopicResource = (typeof NON_TOPIC_RESOURCES)[number]
export const NON_TOPIC_RESOURCES = ['broker', 'group', 'client-metrics', 'client-quota', 'access'] as const
export const CONFIG_RESOURCES = ['topic', ...NON_TOPIC_RESOURCES] as const

/** A change to one config: the new value, or null to delete the config. */
export type ConfigChange = readonly [name: string, value: string | null]

type Configs = readonly (readonly [name: string, value: string])[]

/** The new replica ids of one partition. */
export interface ReplicaChange {
  readonly index: number
  readonly replicaIds: readonly ReplicaId[]
}

/** Changes to some partitions of one topic. */
interface TopicChange<Change> {
  readonly id: Uuid
  readonly partitions: readonly Change[]
}

/** The fields of a topic in a metadata event, excluding its partitions. */
export interface TopicFields {
  readonly name: string
  readonly id: Uuid
  readonly internal: boolean
  readonly configs: Configs
  /**
   * Whether the replication factor was left to the default, so that the topic gains replicas as brokers
   * join.
   */
  readonly hasDefaultReplication: boolean
}

/** A record in the metadata log. Applying the events in order yields the metadata image. */
export type MetadataEvent =
  | ({ readonly kind: 'topic-created'; readonly replicaIds: ReplicaAssignment } & TopicFields)
  | { readonly kind: 'topic-deleted'; readonly id: Uuid; readonly name: string }
  | {
      readonly kind: 'partitions-added'
      readonly id: Uuid
      readonly from: number
      readonly replicaIds: ReplicaAssignment
    }
  /** Sets the target replicas of partitions. */
  | {
      readonly kind: 'replicas-changed'
      /** The sequence number of this reassignment, which is part of the replica ids that it creates. */
      readonly generation: number
      /**
       * Whether a client explicitly changed the replication factor. If so, the topics no longer gain replicas
       * as brokers join.
       */
      readonly isFactorExplicit: boolean
      readonly topics: readonly TopicChange<ReplicaChange>[]
    }
  /** A broker's reports on the partitions that it leads. */
  | {
      readonly kind: 'partitions-reported'
      readonly leader: number
      readonly topics: readonly TopicChange<PartitionReport>[]
    }
  | {
      readonly kind: 'configs-changed'
      readonly resource: ConfigResource
      /**
       * The resource name: a topic, group or subscription name, a broker id, an encoded quota entity, or ''
       * for the cluster-wide broker default.
       */
      readonly name: string
      readonly changes: readonly ConfigChange[]
    }
  | { readonly kind: 'producer-ids-allocated'; readonly brokerId: number; readonly end: number }
  | { readonly kind: 'broker-registered'; readonly broker: BrokerImage }
  | { readonly kind: 'fencing-changed'; readonly brokerId: number; readonly isFenced: boolean }
  | { readonly kind: 'broker-unregistered'; readonly brokerId: number }
  /** Replaces the complete set of finalized feature levels. */
  | {
      readonly kind: 'features-finalized'
      /** Increases with each change to the finalized levels. */
      readonly epoch: number
      readonly levels: readonly (readonly [feature: string, level: number])[]
    }
  /**
   * Checkpoint record with the complete state of one topic (see `MetadataMachine.checkpoint`). Brokers are
   * checkpointed as `broker-registered` events.
   */
  | ({ readonly kind: 'topic-checkpoint'; readonly partitions: readonly PartitionImage[] } & TopicFields)
  /** Checkpoint record with all configs of one resource other than a topic. */
  | {
      readonly kind: 'configs-checkpoint'
      readonly resource: ConfigResource
      readonly name: string
      readonly configs: Configs
    }
  /** Checkpoint record for a deleted topic. */
  | { readonly kind: 'deletion-checkpoint'; readonly id: Uuid; readonly name: string }
  /** Checkpoint record with the highest issued ids, so that they are never reused. */
  | ({ readonly kind: 'ids-checkpoint' } & IssuedIds)

/** The highest broker id, broker epoch and replica generation that the controller has ever issued. */
export interface IssuedIds {
  readonly brokerId: number
  readonly brokerEpoch: number
  /** The highest generation in any replica id. Increases with each reassignment. */
  readonly generation: number
}

const packr = new Packr({ useRecords: false })

/**
 * Encodes each metadata event as one record without a key. The value is a MessagePack array of the version
 * (2), the kind and the kind's fields. UUIDs are stored as strings. Fields added in later releases come last
 * and may be absent.
 *
 * An unknown kind or version is an error, because skipping a record could lose a topic.
 */
export const metadataEventCodec: EventCodec<MetadataEvent> = {
  encode: (event) => ({ key: null, value: packr.pack([FORMAT_VERSION, event.kind, ...encodeEvent(event)]) }),
  decode(_key, value) {
    if (value === null) throw new MetadataRecordError('the metadata record has no value')
    const fields = decodeMessagePack(value)
    if (fields[0] === 1)
      throw new MetadataRecordError(unsupportedFormatMessage('the metadata log', 1, 'run that version'))
    if (fields[0] !== FORMAT_VERSION) throw unsupportedRecordError(`of version ${String(fields[0])}`)
    return decodeEvent(String(fields[1]), new MetadataFieldReader(fields.slice(2)))
  },
}

function encodeEvent(event: MetadataEvent): unknown[] {
  const table = new ReplicaTable()
  switch (event.kind) {
    case 'topic-created': {
      const tableIndexes = event.replicaIds.map((ids) => table.indexesOf(ids))
      return [...encodeTopic(event, nodesOf(event.replicaIds)), table.ids, tableIndexes]
    }
    case 'topic-checkpoint': {
      const states = event.partitions.map((partition) => encodePartition(partition, table))
      const nodes = event.partitions.map(({ replicas }) => replicas)
      return [...encodeTopic(event, nodes), table.ids, states]
    }
    case 'configs-checkpoint':
      return [event.resource, event.name, event.configs]
    case 'deletion-checkpoint':
    case 'topic-deleted':
      return [uuidToString(event.id), event.name]
    case 'partitions-added': {
      const tableIndexes = event.replicaIds.map((ids) => table.indexesOf(ids))
      return [uuidToString(event.id), event.from, nodesOf(event.replicaIds), table.ids, tableIndexes]
    }
    case 'replicas-changed': {
      const topics = event.topics.map(({ id, partitions }) => [
        uuidToString(id),
        partitions.map(({ index, replicaIds }) => [index, table.indexesOf(replicaIds)]),
      ])
      return [event.generation, event.isFactorExplicit, table.ids, topics]
    }
    case 'partitions-reported': {
      const topics = event.topics.map(({ id, partitions }) => [
        uuidToString(id),
        partitions.map(({ index, leaderEpoch, minor, isr, voters, learners }) => [
          index,
          leaderEpoch,
          minor,
          isr,
          table.indexesOf(voters),
          ...encodeLearners(learners, table),
        ]),
      ])
      return [event.leader, table.ids, topics]
    }
    case 'configs-changed':
      return [event.resource, event.name, event.changes]
    case 'producer-ids-allocated':
      return [event.brokerId, event.end]
    case 'broker-registered':
      return encodeBroker(event.broker)
    case 'fencing-changed':
      return [event.brokerId, event.isFenced]
    case 'broker-unregistered':
      return [event.brokerId]
    case 'features-finalized':
      return [event.epoch, event.levels]
    case 'ids-checkpoint':
      return [event.brokerId, event.brokerEpoch, event.generation]
  }
}

function decodeEvent(kind: string, fields: MetadataFieldReader): MetadataEvent {
  switch (kind) {
    case 'topic-created':
      return { kind, ...decodeTopic(fields), replicaIds: decodeAssignment(fields) }
    case 'topic-checkpoint':
      return { kind, ...decodeTopic(fields), partitions: decodePartitions(fields) }
    case 'configs-checkpoint':
      return { kind, resource: asResource(fields.text()), name: fields.text(), configs: fields.configs() }
    case 'deletion-checkpoint':
    case 'topic-deleted':
      return { kind, id: fields.uuid(), name: fields.text() }
    case 'partitions-added': {
      const id = fields.uuid()
      const from = fields.integer()
      fields.skipNodes()
      return { kind, id, from, replicaIds: decodeAssignment(fields) }
    }
    case 'replicas-changed': {
      const generation = fields.integer()
      const isFactorExplicit = fields.flag()
      return { kind, generation, isFactorExplicit, topics: decodeTopicChanges(fields, decodeReplicaChange) }
    }
    case 'partitions-reported':
      return { kind, leader: fields.integer(), topics: decodeTopicChanges(fields, decodeReport) }
    case 'configs-changed':
      return {
        kind,
        resource: asResource(fields.text()),
        name: fields.text(),
        changes: fields.list(
          ([name, value]) => [asText(name), value === null ? null : asText(value)] as const,
        ),
      }
    case 'producer-ids-allocated':
      return { kind, brokerId: fields.integer(), end: fields.integer() }
    case 'broker-registered':
      return { kind, broker: decodeBroker(fields) }
    case 'fencing-changed':
      return { kind, brokerId: fields.integer(), isFenced: fields.flag() }
    case 'broker-unregistered':
      return { kind, brokerId: fields.integer() }
    case 'features-finalized':
      return decodeFinalizedFeatures(fields)
    case 'ids-checkpoint':
      return { kind, brokerId: fields.integer(), brokerEpoch: fields.integer(), generation: fields.integer() }
    default:
      throw unsupportedRecordError(`of type ${kind}`)
  }
}

function unsupportedRecordError(description: string): ReleaseTooOldError {
  return new ReleaseTooOldError(
    `the metadata log contains a record ${description}, which this release does not support: run the release that last used this data directory, or a newer one`,
  )
}

/**
 * Decodes the finalized feature levels.
 * @throws ReleaseTooOldError if this release does not support them, and so may be unable to read later
 * records
 */
function decodeFinalizedFeatures(fields: MetadataFieldReader): MetadataEvent {
  const epoch = fields.integer()
  const levels = fields.list(([name, level]) => [asText(name), asInteger(level)] as const)
  const error = validateFeatureRanges(new Map(levels), SUPPORTED_FEATURE_RANGES)
  if (error !== null) throw new ReleaseTooOldError(error)
  return { kind: 'features-finalized', epoch, levels }
}

function encodeTopic(topic: TopicFields, nodes: readonly (readonly number[])[]): unknown[] {
  const { name, id, internal, configs, hasDefaultReplication } = topic
  return [name, uuidToString(id), internal, nodes, configs, hasDefaultReplication]
}

function decodeTopic(fields: MetadataFieldReader): TopicFields {
  const topic = { name: fields.text(), id: fields.uuid(), internal: fields.flag() }
  fields.skipNodes()
  return { ...topic, configs: fields.configs(), hasDefaultReplication: fields.flag() }
}

function decodeTopicChanges<Change>(
  fields: MetadataFieldReader,
  decodeChange: (row: unknown[], fields: MetadataFieldReader) => Change,
): TopicChange<Change>[] {
  fields.readReplicaTable()
  return fields.list(([id, rows]) => ({
    id: asUuid(id),
    partitions: asArray(rows).map((row) => decodeChange(asArray(row), fields)),
  }))
}

function decodeReplicaChange([index, tableIndexes]: unknown[], fields: MetadataFieldReader): ReplicaChange {
  return { index: asInteger(index), replicaIds: fields.replicaIds(tableIndexes) }
}

function nodesOf(replicaIds: ReplicaAssignment): number[][] {
  return replicaIds.map((ids) => ids.map(nodeOfReplica))
}

function decodeAssignment(fields: MetadataFieldReader): ReplicaAssignment {
  fields.readReplicaTable()
  return fields.list((tableIndexes) => fields.replicaIds(tableIndexes))
}

/**
 * Encodes a partition for a checkpoint: the replica table indexes of its replicas, followed by its state if
 * that has changed since creation.
 */
function encodePartition(partition: PartitionImage, table: ReplicaTable): unknown[] {
  const { replicas, replicaIds, hasInitialReplicas, isr, leader, leaderEpoch, minor, voters, learners } =
    partition
  const tableIndexes = table.indexesOf(replicaIds)
  if (hasInitialReplicas && minor === -1) return [tableIndexes]
  const replicaSets = [isr === replicas ? null : isr, voters === replicaIds ? null : table.indexesOf(voters)]
  return [
    tableIndexes,
    hasInitialReplicas,
    leader,
    leaderEpoch,
    minor,
    ...replicaSets,
    ...encodeLearners(learners, table),
  ]
}

/** Encodes the learners as a partition's last field, which is omitted if there are none. */
function encodeLearners(learners: readonly ReplicaId[], table: ReplicaTable): unknown[] {
  return learners.length === 0 ? [] : [table.indexesOf(learners)]
}

function decodePartitions(fields: MetadataFieldReader): PartitionImage[] {
  fields.readReplicaTable()
  return fields.list((row, index): PartitionImage => {
    const [tableIndexes, isOriginal, leader, leaderEpoch, minor, isr, voters, learners] = row
    const created = createPartitionImage(index, fields.replicaIds(tableIndexes))
    if (isOriginal === undefined) return created
    return {
      ...created,
      hasInitialReplicas: isOriginal === true,
      leader: asInteger(leader),
      leaderEpoch: asInteger(leaderEpoch),
      minor: asInteger(minor),
      isr: isr === null ? created.replicas : asIntegers(isr),
      voters: voters === null ? created.replicaIds : fields.replicaIds(voters),
      learners: learners === undefined ? NO_LEARNERS : fields.replicaIds(learners),
    }
  })
}

function decodeReport(row: unknown[], fields: MetadataFieldReader): PartitionReport {
  const [index, leaderEpoch, minor, isr, voters, learners] = row
  return {
    index: asInteger(index),
    leaderEpoch: asInteger(leaderEpoch),
    minor: asInteger(minor),
    isr: asIntegers(isr),
    voters: fields.replicaIds(voters),
    learners: learners === undefined ? NO_LEARNERS : fields.replicaIds(learners),
  }
}

function encodeBroker(broker: BrokerImage): unknown[] {
  const { id, incarnation, epoch, rack, endpoints, directoryId, firstDirectoryId, peerAddress } = broker
  return [
    id,
    uuidToString(incarnation),
    epoch,
    rack,
    endpoints.map(({ listener, host, port }) => [listener, host, port]),
    directoryId === null ? null : uuidToString(directoryId),
    firstDirectoryId === null ? null : uuidToString(firstDirectoryId),
    peerAddress === null ? null : [peerAddress.host, peerAddress.port],
    broker.isFenced,
    broker.features,
    broker.isDiskLow === true,
  ]
}

function decodeBroker(fields: MetadataFieldReader): BrokerImage {
  return {
    id: fields.integer(),
    incarnation: fields.uuid(),
    epoch: fields.integer(),
    rack: fields.textOrNull(),
    endpoints: fields.list(([listener, host, port]) => ({
      listener: asText(listener),
      host: asText(host),
      port: asInteger(port),
    })),
    directoryId: fields.uuidOrNull(),
    firstDirectoryId: fields.uuidOrNull(),
    peerAddress: fields.optional(([host, port]) => ({ host: asText(host), port: asInteger(port) })),
    isFenced: fields.flag(),
    features: fields.list(([name, min, max]) => [asText(name), asInteger(min), asInteger(max)] as const),
    isDiskLow: fields.flag() || undefined,
  }
}

function decodeMessagePack(value: Buffer): unknown[] {
  try {
    return asArray(packr.unpack(value))
  } catch (error) {
    if (error instanceof MetadataRecordError) throw error
    throw new MetadataRecordError(`the metadata record is not valid MessagePack: ${String(error)}`)
  }
}

function asResource(field: string): ConfigResource {
  const resource = CONFIG_RESOURCES.find((name) => name === field)
  if (resource !== undefined) return resource
  throw new MetadataRecordError(`the metadata record changes configs of unknown resource type ${field}`)
}
