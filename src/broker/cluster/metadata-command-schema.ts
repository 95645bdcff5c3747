import {
  booleanValue,
  boundedString,
  either,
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
import type { MirrorSource } from '../../model/broker/link.ts'
import { isReplicaId } from '../../raft/model/replica-id.ts'
import type { PeerAddress } from '../metadata/broker-image.ts'
import type { FeatureRange } from '../metadata/features.ts'
import type { CommandOf, MetadataCommand } from '../metadata/metadata-command.ts'
import { CONFIG_RESOURCES } from '../metadata/metadata-event.ts'
import { SEED_OPTIONS } from '../options/peer-options.ts'

const INT32_MAX = 2 ** 31 - 1
/** The maximum string length in the Kafka protocol. The metadata state machine validates names further. */
const TEXT_LENGTH_MAX = 32_767
const HOST_LENGTH_MAX = 255
/** A list length that no valid command reaches. The request size limit bounds the total bytes. */
const ITEMS_MAX = 100_000
const REPLICAS_MAX = 1000
const FEATURES_MAX = 100
const FEATURE_LENGTH_MAX = 100
/** Feature levels are int16 in the Kafka protocol. */
const FEATURE_LEVEL_MAX = 32_767

/** Validates a broker id. */
export const isNodeId = integerInRange(0, INT32_MAX)
const isIndex = integerInRange(0, INT32_MAX)
const isInt32 = integerInRange(-INT32_MAX - 1, INT32_MAX)
export const isKafkaString = boundedString(TEXT_LENGTH_MAX)
const isOwner = optional(isKafkaString)
const isMirrorSource = objectOf<MirrorSource>({
  link: isKafkaString,
  topic: isKafkaString,
  topicId: isKafkaString,
  phase: oneOf('mirroring', 'sealing'),
})
const isFeatureName = boundedString(FEATURE_LENGTH_MAX)
const isFeatureLevel = integerInRange(0, FEATURE_LEVEL_MAX)
const BROKER_FIELDS = { brokerId: isNodeId, brokerEpoch: integerInRange(-1) }
const isNodeList = listOf(isInt32, REPLICAS_MAX)

/** Validates the feature level ranges that a broker claims to support. */
export const isFeatureRangeList = listOf<FeatureRange>(
  tupleOf(isFeatureName, isFeatureLevel, isFeatureLevel),
  FEATURES_MAX,
)

/** The field schemas of an advertised peer address. */
export const ADDRESS_FIELDS = {
  host: boundedString(HOST_LENGTH_MAX),
  port: integerInRange(1, 65_535),
} as const

/** The field schemas that identify a broker process and the state of its data directory. */
export const PROCESS_FIELDS = {
  nodeId: isNodeId,
  directoryId: isUuid,
  incarnation: isUuid,
  startCount: optional(integerInRange(0)),
} as const

type Fields<Kind extends MetadataCommand['kind']> = Omit<CommandOf<Kind>, 'kind'>

/** The schema of each metadata command's fields, excluding `kind`. */
const COMMAND_SCHEMAS: { readonly [Kind in MetadataCommand['kind']]: PeerSchema<Fields<Kind>> } = {
  'create-topics': objectOf<Fields<'create-topics'>>({
    topics: listOf(
      objectOf({
        name: isKafkaString,
        partitionCount: isInt32,
        replicationFactor: isInt32,
        assignment: nullOr(listOf(objectOf({ index: isInt32, replicas: isNodeList }), ITEMS_MAX)),
        configs: listOf(tupleOf(isKafkaString, nullOr(isKafkaString)), ITEMS_MAX),
        owner: isOwner,
        mirror: optional(isMirrorSource),
        isAutomatic: optional(booleanValue),
      }),
      ITEMS_MAX,
    ),
    validateOnly: booleanValue,
    internal: booleanValue,
  }),
  'delete-topics': objectOf<Fields<'delete-topics'>>({
    topics: listOf(either(objectOf({ name: isKafkaString }), objectOf({ id: isUuid })), ITEMS_MAX),
  }),
  'create-partitions': objectOf<Fields<'create-partitions'>>({
    topics: listOf(
      objectOf({
        name: isKafkaString,
        count: isInt32,
        assignment: nullOr(listOf(isNodeList, ITEMS_MAX)),
        link: optional(isKafkaString),
      }),
      ITEMS_MAX,
    ),
    validateOnly: booleanValue,
  }),
  'alter-configs': objectOf<Fields<'alter-configs'>>({
    alterations: listOf(
      objectOf({
        resource: oneOf(...CONFIG_RESOURCES),
        name: isKafkaString,
        replace: booleanValue,
        owner: isOwner,
        changes: listOf(
          objectOf({
            name: isKafkaString,
            operation: oneOf('set', 'delete', 'append', 'subtract'),
            value: nullOr(isKafkaString),
            expected: optional(nullOr(isKafkaString)),
          }),
          ITEMS_MAX,
        ),
        mirror: optional(objectOf({ from: nullOr(isMirrorSource), to: nullOr(isMirrorSource) })),
        bypassesFence: optional(booleanValue),
        preconditions: optional(
          listOf(
            objectOf({ user: isKafkaString, keys: isKafkaString, sessionId: optional(isKafkaString) }),
            ITEMS_MAX,
          ),
        ),
      }),
      ITEMS_MAX,
    ),
    validateOnly: booleanValue,
  }),
  'allocate-producer-ids': objectOf<Fields<'allocate-producer-ids'>>({ brokerId: isNodeId }),
  'register-broker': objectOf<Fields<'register-broker'>>({
    brokerId: nullOr(isNodeId),
    directoryId: isUuid,
    incarnation: isUuid,
    rack: nullOr(isKafkaString),
    hostId: optional(isKafkaString),
    httpUrl: optional(isKafkaString),
    servicePartitions: optional(listOf(tupleOf(isKafkaString, integerInRange(1)), 100)),
    endpoints: listOf(
      objectOf({ listener: isKafkaString, host: ADDRESS_FIELDS.host, port: integerInRange(0, 65_535) }),
      100,
    ),
    peerAddress: nullOr(objectOf<PeerAddress>(ADDRESS_FIELDS)),
    isJoining: optional(booleanValue),
    features: isFeatureRangeList,
    storedLevel: optional(integerInRange(1)),
    isDiskLow: optional(booleanValue),
    seedOption: optional(oneOf(...SEED_OPTIONS)),
    startCount: optional(integerInRange(0)),
  }),
  'fence-broker': objectOf<Fields<'fence-broker'>>(BROKER_FIELDS),
  'unfence-broker': objectOf<Fields<'unfence-broker'>>(BROKER_FIELDS),
  'mark-drained': objectOf<Fields<'mark-drained'>>({
    topicId: isUuid,
    removal: objectOf({ name: boundedString(TEXT_LENGTH_MAX), sequence: integerInRange(1) }),
  }),
  'finalize-features': objectOf<Fields<'finalize-features'>>({
    levels: listOf(tupleOf(isFeatureName, isFeatureLevel), FEATURES_MAX),
    validateOnly: booleanValue,
  }),
  'unregister-broker': objectOf<Fields<'unregister-broker'>>({ brokerId: isInt32 }),
  'report-partitions': objectOf<Fields<'report-partitions'>>({
    ...BROKER_FIELDS,
    generation: optional(integerInRange(0)),
    partitions: listOf(
      objectOf({
        topicId: isUuid,
        partition: isIndex,
        leaderEpoch: isIndex,
        minor: integerInRange(0),
        voters: listOf(isReplicaId, REPLICAS_MAX),
        learners: optional(listOf(isReplicaId, REPLICAS_MAX)),
        isr: listOf(isNodeId, REPLICAS_MAX),
      }),
      ITEMS_MAX,
    ),
  }),
  'change-replicas': objectOf<Fields<'change-replicas'>>({
    topicId: isUuid,
    partition: isInt32,
    replicas: isNodeList,
    isCancellation: optional(booleanValue),
  }),
  'reset-mirror': objectOf<Fields<'reset-mirror'>>({ topicId: isUuid, partition: isInt32 }),
  'reconcile-replicas': objectOf<Fields<'reconcile-replicas'>>({}),
  'adopt-topics': objectOf<Fields<'adopt-topics'>>({
    brokerId: isNodeId,
    topics: listOf(objectOf({ name: isKafkaString, id: isUuid, partitionCount: isIndex }), ITEMS_MAX),
  }),
}

/**
 * Validates a metadata command received from a peer. Its fields end up in the metadata log, which every
 * broker must be able to decode.
 */
export function isMetadataCommand(value: unknown): value is MetadataCommand {
  if (typeof value !== 'object' || value === null || !('kind' in value)) return false
  const { kind } = value
  return (
    typeof kind === 'string' &&
    Object.hasOwn(COMMAND_SCHEMAS, kind) &&
    COMMAND_SCHEMAS[kind as keyof typeof COMMAND_SCHEMAS](value)
  )
}
