import { Packr } from 'msgpackr'
import { FIRST_GENERATION, nodeOfReplica, type ReplicaId, replicaIdOf } from '../../base/replica-id.ts'
import { type Uuid, uuidToString } from '../../base/uuid.ts'
import type { EventCodec } from '../../machine/machine.ts'
import type { BrokerImage } from './broker-image.ts'
import { OWN_RANGES, releaseFault } from './features.ts'
import {
  createdPartition,
  NO_LEARNERS,
  type PartitionImage,
  type PartitionReport,
  type ReplicaAssignment,
} from './partition-image.ts'
import {
  asArray,
  asText,
  asUuid,
  asWhole,
  asWholes,
  Fields,
  MetadataRecordError,
  ReplicaTable,
} from './record-fields.ts'
import { ReleaseTooOldError } from './release-too-old-error.ts'

/**
 * The kinds of resources that have configs: 'client-metrics' is a subscription to the metrics of clients (KIP-714),
 * 'client-quota' are clients that have quotas (KIP-546), 'access' is an entry of the tables of users, rules and tokens.
 */
const CONFIG_RESOURCES = ['topic', 'broker', 'group', 'client-metrics', 'client-quota', 'access'] as const
export type ConfigResource = (typeof CONFIG_RESOURCES)[number]

/** The change of one config: a new value, or null to have none. */
export type ConfigChange = readonly [name: string, value: string | null]

type Configs = readonly (readonly [name: string, value: string])[]

/** New names for the replicas of one partition. */
export interface ReplicaChange {
  readonly index: number
  readonly replicaIds: readonly ReplicaId[]
}

/** Changes of some partitions of one topic. */
interface TopicChange<Change> {
  readonly id: Uuid
  readonly partitions: readonly Change[]
}

/** The facts that the cluster's metadata is made of. */
export type MetadataEvent =
  | {
      readonly kind: 'topic-created'
      readonly name: string
      readonly id: Uuid
      readonly internal: boolean
      readonly replicaIds: ReplicaAssignment
      readonly configs: Configs
      /** See TopicImage. */
      readonly hasDefaultReplication: boolean
    }
  /** name: null in records of 0.1.0. */
  | { readonly kind: 'topic-deleted'; readonly id: Uuid; readonly name: string | null }
  | {
      readonly kind: 'partitions-added'
      readonly id: Uuid
      readonly from: number
      readonly replicaIds: ReplicaAssignment
    }
  /** The replicas that partitions are to have from now on. */
  | {
      readonly kind: 'replicas-changed'
      /** The one of the names that are new. */
      readonly generation: number
      /** Whether somebody has chosen how many there are: from then on the topics do not get more with the brokers. */
      readonly isFactorChosen: boolean
      readonly topics: readonly TopicChange<ReplicaChange>[]
    }
  /** A broker's reports of the partitions that it leads. */
  | {
      readonly kind: 'partitions-reported'
      readonly leader: number
      readonly topics: readonly TopicChange<PartitionReport>[]
    }
  | {
      readonly kind: 'configs-changed'
      readonly resource: ConfigResource
      /** The name of a topic, group or subscription; of a broker its number, or '' for every broker; of clients their entity as a text. */
      readonly name: string
      readonly changes: readonly ConfigChange[]
    }
  | { readonly kind: 'producer-ids-allocated'; readonly brokerId: number; readonly end: number }
  | { readonly kind: 'broker-registered'; readonly broker: BrokerImage }
  | { readonly kind: 'fencing-changed'; readonly brokerId: number; readonly isFenced: boolean }
  | { readonly kind: 'broker-unregistered'; readonly brokerId: number }
  /** All levels that are in force from now on. */
  | {
      readonly kind: 'features-finalised'
      /** Counts how often they were changed. */
      readonly epoch: number
      readonly levels: readonly (readonly [feature: string, level: number])[]
    }
  /** The next four say again what is known (MetadataMachine.checkpoint), as a registration does for a broker: a topic, as it is */
  | {
      readonly kind: 'topic-known'
      readonly name: string
      readonly id: Uuid
      readonly internal: boolean
      readonly partitions: readonly PartitionImage[]
      readonly configs: Configs
      readonly hasDefaultReplication: boolean
    }
  /** all configs of something else than a topic */
  | {
      readonly kind: 'configs-known'
      readonly resource: ConfigResource
      readonly name: string
      readonly configs: Configs
    }
  /** a topic that was there once */
  | { readonly kind: 'deletion-known'; readonly id: Uuid; readonly name: string }
  /** and the greatest numbers that were given, which never come again. */
  | ({ readonly kind: 'numbers-known' } & GivenNumbers)

/** The greatest number of each kind that was ever given. */
export interface GivenNumbers {
  readonly brokerId: number
  readonly brokerEpoch: number
  /** Of the names of replicas. */
  readonly generation: number
}

const VERSION = 1

const packr = new Packr({ useRecords: false })

/**
 * The format of the metadata log: one record an event, no key; the value is a MessagePack array: the version (1), the
 * kind, then the kind's fields in the order below. Ids are in their printed form. Nothing may be skipped here: a kind or
 * version that is not known is an error, since going on without it would lose a topic. Fields that came later stand behind
 * the others, and may be absent.
 */
export const metadataEventCodec: EventCodec<MetadataEvent> = {
  encode: (event) => ({ key: null, value: packr.pack([VERSION, event.kind, ...fieldsOf(event)]) }),
  decode(_key, value) {
    if (value === null) throw new MetadataRecordError('the metadata record has no value')
    const fields = unpacked(value)
    if (fields[0] !== VERSION) throw unknown(`of version ${String(fields[0])}`)
    return eventOf(String(fields[1]), new Fields(fields.slice(2)))
  },
}

function fieldsOf(event: MetadataEvent): unknown[] {
  const table = new ReplicaTable()
  switch (event.kind) {
    case 'topic-created': {
      const { name, id, internal, replicaIds, configs, hasDefaultReplication } = event
      const places = replicaIds.map((ids) => table.placesOf(ids))
      const nodes = nodesOf(replicaIds)
      return [name, uuidToString(id), internal, nodes, configs, hasDefaultReplication, table.names, places]
    }
    case 'topic-known': {
      const { name, id, internal, partitions, configs, hasDefaultReplication } = event
      const states = partitions.map((partition) => stateFieldsOf(partition, table))
      const nodes = partitions.map(({ replicas }) => replicas)
      return [name, uuidToString(id), internal, nodes, configs, hasDefaultReplication, table.names, states]
    }
    case 'configs-known':
      return [event.resource, event.name, event.configs]
    case 'deletion-known':
      return [uuidToString(event.id), event.name]
    case 'topic-deleted':
      return [uuidToString(event.id), event.name]
    case 'partitions-added': {
      const places = event.replicaIds.map((ids) => table.placesOf(ids))
      return [uuidToString(event.id), event.from, nodesOf(event.replicaIds), table.names, places]
    }
    case 'replicas-changed': {
      const topics = event.topics.map(({ id, partitions }) => [
        uuidToString(id),
        partitions.map(({ index, replicaIds }) => [index, table.placesOf(replicaIds)]),
      ])
      return [event.generation, event.isFactorChosen, table.names, topics]
    }
    case 'partitions-reported': {
      const topics = event.topics.map(({ id, partitions }) => [
        uuidToString(id),
        partitions.map(({ index, leaderEpoch, minor, isr, voters, learners }) => [
          index,
          leaderEpoch,
          minor,
          isr,
          table.placesOf(voters),
          ...learnerFieldsOf(learners, table),
        ]),
      ])
      return [event.leader, table.names, topics]
    }
    case 'configs-changed':
      return [event.resource, event.name, event.changes]
    case 'producer-ids-allocated':
      return [event.brokerId, event.end]
    case 'broker-registered':
      return brokerFieldsOf(event.broker)
    case 'fencing-changed':
      return [event.brokerId, event.isFenced]
    case 'broker-unregistered':
      return [event.brokerId]
    case 'features-finalised':
      return [event.epoch, event.levels]
    case 'numbers-known':
      return [event.brokerId, event.brokerEpoch, event.generation]
  }
}

function eventOf(kind: string, fields: Fields): MetadataEvent {
  switch (kind) {
    case 'topic-created':
    case 'topic-known':
      return topicEventOf(kind, fields)
    case 'configs-known':
      return { kind, resource: asResource(fields.text()), name: fields.text(), configs: fields.configs() }
    case 'deletion-known':
      return { kind, id: fields.uuid(), name: fields.text() }
    case 'topic-deleted':
      return { kind, id: fields.uuid(), name: fields.textOrNull() }
    case 'partitions-added': {
      const id = fields.uuid()
      const from = fields.whole()
      return { kind, id, from, replicaIds: assignmentOf(fields, fields.nodes()) }
    }
    case 'replicas-changed': {
      const generation = fields.whole()
      const isFactorChosen = fields.flag()
      fields.replicaTable()
      const topics = fields.list(([id, partitions]) => ({
        id: asUuid(id),
        partitions: asArray(partitions)
          .map(asArray)
          .map(([index, places]) => ({ index: asWhole(index), replicaIds: fields.replicaIds(places) })),
      }))
      return { kind, generation, isFactorChosen, topics }
    }
    case 'partitions-reported': {
      const leader = fields.whole()
      fields.replicaTable()
      const topics = fields.list(([id, partitions]) => ({
        id: asUuid(id),
        partitions: asArray(partitions).map((partition) => reportOf(asArray(partition), fields)),
      }))
      return { kind, leader, topics }
    }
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
      return { kind, brokerId: fields.whole(), end: fields.whole() }
    case 'broker-registered':
      return { kind, broker: brokerOf(fields) }
    case 'fencing-changed':
      return { kind, brokerId: fields.whole(), isFenced: fields.flag() }
    case 'broker-unregistered':
      return { kind, brokerId: fields.whole() }
    case 'features-finalised':
      return finalisationOf(fields)
    case 'numbers-known':
      return { kind, brokerId: fields.whole(), brokerEpoch: fields.whole(), generation: fields.whole() }
    default:
      throw unknown(`of type ${kind}`)
  }
}

function unknown(what: string): ReleaseTooOldError {
  return new ReleaseTooOldError(
    `the metadata log contains a record ${what}, which this release does not support: run the release that last used this data directory, or a newer one`,
  )
}

/** Throws a ReleaseTooOldError where this release cannot read what may follow. */
function finalisationOf(fields: Fields): MetadataEvent {
  const epoch = fields.whole()
  const levels = fields.list(([name, level]) => [asText(name), asWhole(level)] as const)
  const fault = releaseFault(new Map(levels), OWN_RANGES)
  if (fault !== null) throw new ReleaseTooOldError(fault)
  return { kind: 'features-finalised', epoch, levels }
}

function topicEventOf(kind: 'topic-created' | 'topic-known', fields: Fields): MetadataEvent {
  const topic = { name: fields.text(), id: fields.uuid(), internal: fields.flag() }
  const nodes = fields.nodes()
  const configs = fields.configs()
  // Of before clusters: no creator could have more than one replica, so that none has chosen it.
  const hasDefaultReplication = fields.isAtEnd || fields.flag()
  if (kind === 'topic-created') {
    const replicaIds = assignmentOf(fields, nodes)
    return { kind, ...topic, replicaIds, configs, hasDefaultReplication }
  }
  const partitions = fields.isAtEnd
    ? assignmentOf(fields, nodes).map((replicaIds, index) => createdPartition(index, replicaIds))
    : partitionsOf(fields)
  return { kind, ...topic, partitions, configs, hasDefaultReplication }
}

function nodesOf(replicaIds: ReplicaAssignment): number[][] {
  return replicaIds.map((ids) => ids.map(nodeOfReplica))
}

/** The names of replicas, which a record of before clusters does not have: there they follow from the brokers. */
function assignmentOf(fields: Fields, nodes: readonly (readonly number[])[]): ReplicaAssignment {
  if (fields.isAtEnd) return nodes.map((node) => node.map((id) => replicaIdOf(id, null, FIRST_GENERATION)))
  fields.replicaTable()
  return fields.rows().map((places) => fields.replicaIds(places))
}

/** A partition in a checkpoint: the places of its replicas' names, and unless it is as created what has become of it. */
function stateFieldsOf(partition: PartitionImage, table: ReplicaTable): unknown[] {
  const { replicas, replicaIds, isOriginal, isr, leader, leaderEpoch, minor, voters, learners } = partition
  const places = table.placesOf(replicaIds)
  if (isOriginal && minor === -1) return [places]
  const others = [isr === replicas ? null : isr, voters === replicaIds ? null : table.placesOf(voters)]
  return [places, isOriginal, leader, leaderEpoch, minor, ...others, ...learnerFieldsOf(learners, table)]
}

/** The last field of a partition, which is left out where it is empty. */
function learnerFieldsOf(learners: readonly ReplicaId[], table: ReplicaTable): unknown[] {
  return learners.length === 0 ? [] : [table.placesOf(learners)]
}

function partitionsOf(fields: Fields): PartitionImage[] {
  fields.replicaTable()
  return fields.rows().map((row, index): PartitionImage => {
    const [places, isOriginal, leader, leaderEpoch, minor, isr, voters, learners] = row
    const created = createdPartition(index, fields.replicaIds(places))
    if (isOriginal === undefined) return created
    return {
      ...created,
      isOriginal: isOriginal === true,
      leader: asWhole(leader),
      leaderEpoch: asWhole(leaderEpoch),
      minor: asWhole(minor),
      isr: isr === null ? created.replicas : asWholes(isr),
      voters: voters === null ? created.replicaIds : fields.replicaIds(voters),
      learners: learners === undefined ? NO_LEARNERS : fields.replicaIds(learners),
    }
  })
}

function reportOf(row: unknown[], fields: Fields): PartitionReport {
  const [index, leaderEpoch, minor, isr, voters, learners] = row
  return {
    index: asWhole(index),
    leaderEpoch: asWhole(leaderEpoch),
    minor: asWhole(minor),
    isr: asWholes(isr),
    voters: fields.replicaIds(voters),
    learners: learners === undefined ? NO_LEARNERS : fields.replicaIds(learners),
  }
}

function brokerFieldsOf(broker: BrokerImage): unknown[] {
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

function brokerOf(fields: Fields): BrokerImage {
  return {
    id: fields.whole(),
    incarnation: fields.uuid(),
    epoch: fields.whole(),
    rack: fields.textOrNull(),
    endpoints: fields.list(([listener, host, port]) => ({
      listener: asText(listener),
      host: asText(host),
      port: asWhole(port),
    })),
    directoryId: fields.uuidOrNull(),
    firstDirectoryId: fields.uuidOrNull(),
    peerAddress: fields.optional(([host, port]) => ({ host: asText(host), port: asWhole(port) })),
    isFenced: !fields.isAtEnd && fields.flag(),
    features: fields.isAtEnd
      ? []
      : fields.list(([name, min, max]) => [asText(name), asWhole(min), asWhole(max)] as const),
    isDiskLow: (!fields.isAtEnd && fields.flag()) || undefined,
  }
}

function unpacked(value: Buffer): unknown[] {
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
