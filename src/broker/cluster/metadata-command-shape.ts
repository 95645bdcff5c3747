import { isReplicaId, type ReplicaId } from '../../base/replica-id.ts'
import type { PeerAddress } from '../metadata/broker-image.ts'
import type { FeatureRange } from '../metadata/features.ts'
import type { CommandOf, MetadataCommand } from '../metadata/metadata-command.ts'
import { isUuid } from '../peers/fields.ts'
import {
  either,
  flag,
  listOf,
  nullOr,
  objectOf,
  oneOf,
  pairOf,
  type Shape,
  text,
  tripleOf,
  whole,
} from '../peers/shapes.ts'

const INT32_MAX = 2 ** 31 - 1
/** The longest string of Kafka's protocol. Whether a name is one, the machine says. */
const TEXT_LENGTH_MAX = 32_767
const HOST_LENGTH_MAX = 255
/** More than any command has: their bytes are bounded by what a request may have. */
const ITEMS_MAX = 100_000
const REPLICAS_MAX = 1000
const FEATURES_MAX = 100
const FEATURE_LENGTH_MAX = 100
/** The levels of Kafka's protocol are int16. */
const FEATURE_LEVEL_MAX = 32_767

/** The number of a broker. */
export const node = whole(0, INT32_MAX)
const index = whole(0, INT32_MAX)
const int32 = whole(-INT32_MAX - 1, INT32_MAX)
const words = text(TEXT_LENGTH_MAX)
const owner: Shape<string | undefined> = (value) => value === undefined || words(value)
const nodes = listOf(int32, REPLICAS_MAX)
export const isReplicaName: Shape<ReplicaId> = (value): value is ReplicaId =>
  typeof value === 'string' && isReplicaId(value)

/** The levels of features that a release says it has. */
export const isRanges = listOf<FeatureRange>(
  tripleOf(text(FEATURE_LENGTH_MAX), whole(0, FEATURE_LEVEL_MAX), whole(0, FEATURE_LEVEL_MAX)),
  FEATURES_MAX,
)

/** The address of a broker as others are told it. */
export const ADDRESS_FIELDS = { host: text(HOST_LENGTH_MAX), port: whole(1, 65_535) } as const

type Fields<Kind extends MetadataCommand['kind']> = Omit<CommandOf<Kind>, 'kind'>

/** The fields of each command beside its kind. */
const COMMANDS: { readonly [Kind in MetadataCommand['kind']]: Shape<Fields<Kind>> } = {
  'create-topics': objectOf<Fields<'create-topics'>>({
    topics: listOf(
      objectOf({
        name: words,
        partitionCount: int32,
        replicationFactor: int32,
        assignment: nullOr(listOf(objectOf({ index: int32, replicas: nodes }), ITEMS_MAX)),
        configs: listOf(pairOf(words, nullOr(words)), ITEMS_MAX),
        owner,
      }),
      ITEMS_MAX,
    ),
    validateOnly: flag,
    internal: flag,
  }),
  'delete-topics': objectOf<Fields<'delete-topics'>>({
    topics: listOf(either(objectOf({ name: words }), objectOf({ id: isUuid })), ITEMS_MAX),
  }),
  'create-partitions': objectOf<Fields<'create-partitions'>>({
    topics: listOf(
      objectOf({ name: words, count: int32, assignment: nullOr(listOf(nodes, ITEMS_MAX)) }),
      ITEMS_MAX,
    ),
    validateOnly: flag,
  }),
  'alter-configs': objectOf<Fields<'alter-configs'>>({
    alterations: listOf(
      objectOf({
        resource: oneOf('topic', 'broker', 'group', 'client-metrics', 'client-quota', 'access'),
        name: words,
        replace: flag,
        owner,
        changes: listOf(
          objectOf({
            name: words,
            operation: oneOf('set', 'delete', 'append', 'subtract'),
            value: nullOr(words),
          }),
          ITEMS_MAX,
        ),
        preconditions: either(
          listOf(objectOf({ user: words, mechanism: words, keys: words }), ITEMS_MAX),
          oneOf(undefined),
        ),
      }),
      ITEMS_MAX,
    ),
    validateOnly: flag,
  }),
  'allocate-producer-ids': objectOf<Fields<'allocate-producer-ids'>>({ brokerId: node }),
  'register-broker': objectOf<Fields<'register-broker'>>({
    brokerId: nullOr(node),
    directoryId: isUuid,
    incarnation: isUuid,
    rack: nullOr(words),
    endpoints: listOf(
      objectOf({ listener: words, host: text(HOST_LENGTH_MAX), port: whole(0, 65_535) }),
      100,
    ),
    peerAddress: nullOr(objectOf<PeerAddress>(ADDRESS_FIELDS)),
    isJoining: oneOf(true, false, undefined),
    features: either(isRanges, oneOf(undefined)),
    isDiskLow: oneOf(true, false, undefined),
  }),
  'fence-broker': objectOf<Fields<'fence-broker'>>({ brokerId: node, brokerEpoch: whole(-1) }),
  'unfence-broker': objectOf<Fields<'unfence-broker'>>({ brokerId: node, brokerEpoch: whole(-1) }),
  'finalise-features': objectOf<Fields<'finalise-features'>>({
    levels: listOf(pairOf(text(FEATURE_LENGTH_MAX), whole(0, FEATURE_LEVEL_MAX)), FEATURES_MAX),
    validateOnly: flag,
  }),
  'unregister-broker': objectOf<Fields<'unregister-broker'>>({ brokerId: int32 }),
  'report-partitions': objectOf<Fields<'report-partitions'>>({
    brokerId: node,
    brokerEpoch: whole(-1),
    generation: either(oneOf(undefined), whole(0)),
    partitions: listOf(
      objectOf({
        topicId: isUuid,
        partition: index,
        leaderEpoch: index,
        minor: whole(0),
        voters: listOf(isReplicaName, REPLICAS_MAX),
        learners: either(oneOf(undefined), listOf(isReplicaName, REPLICAS_MAX)),
        isr: listOf(node, REPLICAS_MAX),
      }),
      ITEMS_MAX,
    ),
  }),
  'change-replicas': objectOf<Fields<'change-replicas'>>({
    topicId: isUuid,
    partition: int32,
    replicas: nodes,
    isCalledOff: oneOf(undefined, true, false),
  }),
  'raise-replication': objectOf<Fields<'raise-replication'>>({}),
  'adopt-topics': objectOf<Fields<'adopt-topics'>>({
    brokerId: node,
    topics: listOf(objectOf({ name: words, id: isUuid, partitionCount: index }), ITEMS_MAX),
  }),
}

/** True for a command that the machine can decide. What it writes to the log must be read again by every broker. */
export function isMetadataCommand(value: unknown): value is MetadataCommand {
  if (typeof value !== 'object' || value === null || !('kind' in value)) return false
  const { kind } = value
  return (
    typeof kind === 'string' &&
    Object.hasOwn(COMMANDS, kind) &&
    COMMANDS[kind as keyof typeof COMMANDS](value)
  )
}
