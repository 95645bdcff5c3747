import { Packr } from 'msgpackr'
import { getOrCreate } from '../../base/collections.ts'
import { FORMAT_VERSION } from '../../base/format-version.ts'
import {
  booleanValue,
  boundedString,
  type Infer,
  integerInRange,
  isUuid,
  listOf,
  nullOr,
  objectOf,
  oneOf,
  optional,
  type PeerSchema,
  tupleOf,
} from '../../base/peer-schemas.ts'
import type { Uuid } from '../../base/uuid.ts'
import { isReplicaId, type ReplicaId } from '../../raft/model/replica-id.ts'
import type { EventCodec } from '../../state-machine/state-machine.ts'
import { SEED_OPTIONS } from '../options/peer-options.ts'
import type { BrokerImage } from './broker-image.ts'
import { SUPPORTED_FEATURE_RANGES, validateFeatureRanges } from './features.ts'
import { CONFIG_RESOURCES, type MetadataEvent, type TopicFields } from './metadata-event.ts'
import { MetadataRecordError, ReleaseTooOldError } from './metadata-record-error.ts'
import { createPartitionImage, NO_LEARNERS, type PartitionImage } from './partition-image.ts'

// The size of a record bounds its strings and lists.
const text = boundedString(Number.POSITIVE_INFINITY)
const list = <Type>(schema: PeerSchema<Type>) => listOf(schema, Number.POSITIVE_INFINITY)
const integer = integerInRange(Number.MIN_SAFE_INTEGER)
const integers = list(integer)
const configs = list(tupleOf(text, text))
const isReplicaTable = list(isReplicaId)

const TOPIC = { name: text, id: isUuid, internal: booleanValue, configs, hasDefaultReplication: booleanValue }
const RESOURCE = { resource: oneOf(...CONFIG_RESOURCES), name: text }
/** A partition in a checkpoint. See `packPartition`. */
const PARTITION_ROW = tupleOf(
  integers,
  nullOr(tupleOf(booleanValue, integer, integer, integer, nullOr(integers), nullOr(integers), integers)),
)
const REPORT_ROW = tupleOf(integer, integer, integer, integers, integers, integers)

/** The stored fields of each event. */
const SCHEMAS = {
  'topic-created': objectOf({ ...TOPIC, replicaIds: list(integers) }),
  'topic-deleted': objectOf({ id: isUuid, name: text }),
  'partitions-added': objectOf({ id: isUuid, from: integer, atMs: integer, replicaIds: list(integers) }),
  'replicas-changed': objectOf<
    Omit<Extract<MetadataEvent, { kind: 'replicas-changed' }>, 'kind' | 'topics'> & {
      readonly topics: readonly (readonly [Uuid, readonly (readonly [number, readonly number[]])[]])[]
    }
  >({
    generation: integer,
    isFactorExplicit: booleanValue,
    discardsRecords: optional(booleanValue),
    topics: list(tupleOf(isUuid, list(tupleOf(integer, integers)))),
  }),
  'partitions-reported': objectOf({ leader: integer, topics: list(tupleOf(isUuid, list(REPORT_ROW))) }),
  'configs-changed': objectOf({ ...RESOURCE, changes: list(tupleOf(text, nullOr(text))) }),
  'producer-ids-allocated': objectOf({ brokerId: integer, end: integer }),
  'broker-registered': objectOf({
    broker: objectOf<BrokerImage>({
      id: integer,
      incarnation: isUuid,
      epoch: integer,
      rack: nullOr(text),
      hostId: optional(text),
      httpUrl: optional(text),
      endpoints: list(objectOf({ listener: text, host: text, port: integer })),
      directoryId: isUuid,
      peerAddress: nullOr(objectOf({ host: text, port: integer })),
      isFenced: booleanValue,
      features: list(tupleOf(text, integer, integer)),
      isDiskLow: optional(booleanValue),
      seedOption: optional(oneOf(...SEED_OPTIONS)),
      replacedDirectoryIds: optional(list(isUuid)),
      lastStart: optional(objectOf({ count: integer, incarnation: isUuid })),
    }),
  }),
  'fencing-changed': objectOf({ brokerId: integer, isFenced: booleanValue }),
  'broker-unregistered': objectOf({ brokerId: integer }),
  'features-finalized': objectOf({ epoch: integer, levels: list(tupleOf(text, integer)) }),
  'topic-checkpoint': objectOf<TopicFields & { partitions: readonly PartitionRow[] }>({
    ...TOPIC,
    partitions: list(PARTITION_ROW),
    expansions: optional(list(objectOf({ from: integer, atMs: integer }))),
  }),
  'configs-checkpoint': objectOf({ ...RESOURCE, configs }),
  'deletion-checkpoint': objectOf({ id: isUuid, name: text }),
  'ids-checkpoint': objectOf({
    brokerId: integer,
    brokerEpoch: integer,
    generation: integer,
    restoredTerm: integer,
  }),
}

type Kind = MetadataEvent['kind']
type StoredEvent = { [Name in Kind]: { readonly kind: Name } & Infer<(typeof SCHEMAS)[Name]> }[Kind]
type PartitionRow = Infer<typeof PARTITION_ROW>
type IndexesOf = (ids: readonly ReplicaId[]) => readonly number[]
type IdsAt = (indexes: readonly number[]) => readonly ReplicaId[]

const hasKind = objectOf({ kind: text })
const packr = new Packr({ useRecords: false })

/**
 * Encodes each metadata event as one record without a key. The value is a MessagePack array of the format
 * version, the event and a table of its replica IDs. So that 10,000 partitions fit in one batch, each partition
 * is an array that refers to its replicas by their indexes in the table.
 *
 * An unknown kind or version is an error, because skipping a record could lose a topic.
 */
export const metadataEventCodec: EventCodec<MetadataEvent> = {
  encode(event) {
    const table = new Map<ReplicaId, number>()
    const stored = packEvent(event, (ids) => ids.map((id) => getOrCreate(table, id, () => table.size)))
    return { key: null, value: packr.pack([FORMAT_VERSION, stored, [...table.keys()]]) }
  },
  decode(_key, value) {
    const [format, stored, table] = unpackArray(value)
    if (!integer(format)) throwInvalid('format version')
    if (format !== FORMAT_VERSION) throw unsupportedRecordError(`of format version ${format}`)
    if (!hasKind(stored)) throwInvalid('event')
    const kind = stored.kind as Kind
    if (!Object.hasOwn(SCHEMAS, kind)) throw unsupportedRecordError(`of type ${kind}`)
    if (!SCHEMAS[kind](stored) || !isReplicaTable(table)) throwInvalid(`${kind} event`)
    const idsAt: IdsAt = (indexes) => indexes.map((index) => table[index] ?? throwInvalid('replica index'))
    return unpackEvent(stored as StoredEvent, idsAt)
  },
}

function packEvent(event: MetadataEvent, indexesOf: IndexesOf): StoredEvent {
  switch (event.kind) {
    case 'topic-created':
    case 'partitions-added':
      return { ...event, replicaIds: event.replicaIds.map(indexesOf) }
    case 'topic-checkpoint':
      return { ...event, partitions: event.partitions.map((each) => packPartition(each, indexesOf)) }
    case 'replicas-changed':
      return {
        ...event,
        topics: event.topics.map(({ id, partitions }) => [
          id,
          partitions.map(({ index, replicaIds }) => [index, indexesOf(replicaIds)]),
        ]),
      }
    case 'partitions-reported':
      return {
        ...event,
        topics: event.topics.map(({ id, partitions }) => [
          id,
          partitions.map(({ index, leaderEpoch, minor, isr, voters, learners }) => [
            index,
            leaderEpoch,
            minor,
            isr,
            indexesOf(voters),
            indexesOf(learners),
          ]),
        ]),
      }
    default:
      return event
  }
}

function unpackEvent(event: StoredEvent, idsAt: IdsAt): MetadataEvent {
  switch (event.kind) {
    case 'topic-created':
    case 'partitions-added':
      return { ...event, replicaIds: event.replicaIds.map(idsAt) }
    case 'topic-checkpoint':
      return {
        ...event,
        partitions: event.partitions.map((row, index) => unpackPartition(row, index, idsAt)),
      }
    case 'replicas-changed': {
      const topics = event.topics.map(([id, rows]) => ({
        id,
        partitions: rows.map(([index, replicas]) => ({ index, replicaIds: idsAt(replicas) })),
      }))
      return { ...event, topics }
    }
    case 'partitions-reported': {
      const topics = event.topics.map(([id, rows]) => ({
        id,
        partitions: rows.map(([index, leaderEpoch, minor, isr, voters, learners]) => ({
          index,
          leaderEpoch,
          minor,
          isr,
          voters: idsAt(voters),
          learners: learners.length === 0 ? NO_LEARNERS : idsAt(learners),
        })),
      }))
      return { ...event, topics }
    }
    case 'features-finalized': {
      // A release that does not support the levels may be unable to read later records.
      const error = validateFeatureRanges(new Map(event.levels), SUPPORTED_FEATURE_RANGES)
      if (error !== null) throw new ReleaseTooOldError(error)
      return event
    }
    default:
      return event
  }
}

/**
 * Returns a partition's replicas, and its state if that has changed since creation. The ISR and the voters are
 * null if they equal the assignment, so that the decoded partition shares those arrays too.
 */
function packPartition(partition: PartitionImage, indexesOf: IndexesOf): PartitionRow {
  const { replicas, replicaIds, hasInitialReplicas, leader, leaderEpoch, minor, learners } = partition
  if (hasInitialReplicas && minor === -1 && leaderEpoch === 0) return [indexesOf(replicaIds), null]
  const isr = partition.isr === replicas ? null : partition.isr
  const voters = partition.voters === replicaIds ? null : indexesOf(partition.voters)
  return [
    indexesOf(replicaIds),
    [hasInitialReplicas, leader, leaderEpoch, minor, isr, voters, indexesOf(learners)],
  ]
}

function unpackPartition([replicas, state]: PartitionRow, index: number, idsAt: IdsAt): PartitionImage {
  const created = createPartitionImage(index, idsAt(replicas))
  if (state === null) return created
  const [hasInitialReplicas, leader, leaderEpoch, minor, isr, voters, learners] = state
  return {
    ...created,
    hasInitialReplicas,
    leader,
    leaderEpoch,
    minor,
    isr: isr ?? created.replicas,
    voters: voters === null ? created.replicaIds : idsAt(voters),
    learners: learners.length === 0 ? NO_LEARNERS : idsAt(learners),
  }
}

function unpackArray(value: Buffer | null): unknown[] {
  let fields: unknown
  try {
    fields = value && packr.unpack(value)
  } catch (error) {
    throw new MetadataRecordError(`the metadata record is not valid MessagePack: ${String(error)}`)
  }
  return Array.isArray(fields) ? fields : throwInvalid('value')
}

function throwInvalid(part: string): never {
  throw new MetadataRecordError(`the metadata record has an invalid ${part}`)
}

function unsupportedRecordError(description: string): ReleaseTooOldError {
  return new ReleaseTooOldError(
    `the metadata log contains a record ${description}, which this release does not support: run the release that last used this data directory, or a newer one`,
  )
}
