import {
  booleanValue,
  boundedString,
  integerInRange,
  isUuid,
  listOf,
  nullOr,
  objectOf,
  oneOf,
  onePerItem,
  type PeerSchema,
  tupleOf,
} from '../../base/peer-schemas.ts'
import type {
  MetadataCommand,
  MetadataOutcome,
  SingleItemCommandKind,
  TopicOutcome,
} from '../metadata/metadata-command.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { PartitionImage } from '../metadata/partition-image.ts'
import { isNodeId } from './metadata-command-schema.ts'

/** A number of partitions, replicas or configs that no topic reaches. */
const ITEMS_MAX = 1_000_000

/**
 * The wire format of a topic in a command outcome. It carries only the first partition, since the caller
 * needs just the partition count and replication factor.
 */
interface WireTopic extends Omit<TopicImage, 'configs' | 'partitions'> {
  readonly configs: readonly (readonly [string, string])[]
  readonly partitionCount: number
  readonly partition: PartitionImage
}

type WireTopicOutcome = Omit<TopicOutcome, 'topic'> & { readonly topic: WireTopic | null }

const isText = boundedString(Number.POSITIVE_INFINITY)
const ITEM_FIELDS = { errorCode: integerInRange(-1), message: nullOr(isText) }
const isItemOutcome = objectOf(ITEM_FIELDS)
const isTopicOutcome = objectOf({
  ...ITEM_FIELDS,
  topic: nullOr(
    objectOf({
      id: isUuid,
      name: isText,
      configs: listOf(tupleOf(isText, isText), ITEMS_MAX),
      partitionCount: integerInRange(1, ITEMS_MAX),
      partition: objectOf({ replicas: listOf(isNodeId, ITEMS_MAX) }),
    }),
  ),
})

/** Returns whether the controller's response is a well-formed outcome of `command`, in the wire format. */
export function isOutcomeOf(command: MetadataCommand, value: unknown): value is MetadataOutcome {
  return objectOf({ kind: oneOf(command.kind) })(value) && outcomeSchema(command)(value)
}

function outcomeSchema(command: MetadataCommand): PeerSchema<object> {
  switch (command.kind) {
    case 'create-topics':
    case 'delete-topics':
    case 'create-partitions':
      return objectOf({ topics: onePerItem(isTopicOutcome, command.topics) })
    case 'adopt-topics':
      return objectOf({ topics: onePerItem(oneOf('known', 'adopted', 'conflict'), command.topics) })
    case 'alter-configs':
      return objectOf({ alterations: onePerItem(isItemOutcome, command.alterations) })
    case 'allocate-producer-ids':
      return objectOf({ block: objectOf({ first: integerInRange(0), count: integerInRange(1) }) })
    case 'register-broker':
      return objectOf({ ...ITEM_FIELDS, brokerId: integerInRange(-1), epoch: integerInRange(-1) })
    case 'reconcile-replicas':
      return objectOf({ changedCount: integerInRange(0), hasMore: booleanValue })
    default:
      command.kind satisfies SingleItemCommandKind
      return isItemOutcome
  }
}

/** Converts the outcome of a metadata command to its wire format. */
export function encodeOutcome(outcome: MetadataOutcome): unknown {
  if (!('topics' in outcome) || outcome.kind === 'adopt-topics') return outcome
  const topics = outcome.topics.map(({ topic, ...rest }): WireTopicOutcome => {
    if (topic === null) return { ...rest, topic }
    const { partitions, configs, ...fields } = topic
    const encoded = { ...fields, configs: [...configs], partitionCount: partitions.length }
    return { ...rest, topic: { ...encoded, partition: partitions[0]! } }
  })
  return { ...outcome, topics }
}

/** Reverses `encodeOutcome`. The argument must have passed `isOutcomeOf`. */
export function decodeOutcome(outcome: MetadataOutcome): MetadataOutcome {
  if (!('topics' in outcome) || outcome.kind === 'adopt-topics') return outcome
  const encoded = outcome.topics as unknown as readonly WireTopicOutcome[]
  const topics = encoded.map(({ topic, ...rest }): TopicOutcome => {
    if (topic === null) return { ...rest, topic }
    const { configs, partitionCount, partition, ...fields } = topic
    const partitions = Array.from({ length: partitionCount }, (_, index) => ({ ...partition, index }))
    return { ...rest, topic: { ...fields, configs: new Map(configs), partitions } }
  })
  return { ...outcome, topics }
}
