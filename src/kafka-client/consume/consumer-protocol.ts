import { TOPIC_NAME_LENGTH_MAX } from '../../model/formats/topic-name.ts'
import {
  defaultConsumerProtocolAssignment,
  defaultConsumerProtocolSubscription,
  readConsumerProtocolAssignment,
  readConsumerProtocolSubscription,
  writeConsumerProtocolAssignment,
  writeConsumerProtocolSubscription,
} from '../../protocol/generated/consumer-protocol.ts'
import { MalformedError, Reader } from '../../protocol/reader.ts'
import { encodeVersioned, readVersionPrefix } from '../../protocol/version-prefix.ts'
import { InvalidResponseError } from '../client-error.ts'
import { flattenTopics, indexesByTopic, type TopicPartition } from '../topic-partition.ts'

/** The JoinGroup protocol type of consumer groups. */
export const CONSUMER_PROTOCOL = 'consumer'
export const RANGE_ASSIGNOR = 'range'

const ENCODE_VERSION = 1
/**
 * The consumer protocol version used for decoding. It has every field that this client needs, and later
 * versions only append fields.
 */
const DECODE_VERSION = 0
/** The most topics and partitions that are decoded for one group. Any member can supply the bytes. */
const GROUP_ELEMENTS_MAX = 100_000

/** Encodes a member's topic subscription for a JoinGroup request. */
export function encodeSubscription(topics: readonly string[]): Buffer {
  const subscription = { ...defaultConsumerProtocolSubscription(), topics: [...topics] }
  return encodeVersioned(writeConsumerProtocolSubscription, ENCODE_VERSION, subscription)
}

/**
 * Decodes the topics of a member's subscription. Ignores the declared version, because some clients omit the
 * fields that it adds.
 * @throws InvalidResponseError if the bytes are malformed
 */
export function decodeSubscription(bytes: Buffer): string[] {
  return decode(readConsumerProtocolSubscription, bytes, 'subscription', groupBudget()).topics
}

/** Encodes a member's partition assignment for the group leader's SyncGroup request. */
export function encodeAssignment(partitions: readonly TopicPartition[]): Buffer {
  const assignedPartitions = indexesByTopic(partitions)
  const assignment = { ...defaultConsumerProtocolAssignment(), assignedPartitions }
  return encodeVersioned(writeConsumerProtocolAssignment, ENCODE_VERSION, assignment)
}

/** Returns a budget to share between the `decodeAssignment` calls for the members of one group. */
export function groupBudget(): { elementsLeft: number } {
  return { elementsLeft: GROUP_ELEMENTS_MAX }
}

/**
 * Decodes a member's assigned partitions, without names too long for a topic. An empty buffer is an empty assignment.
 * @throws InvalidResponseError if the bytes are malformed or exceed the budget
 */
export function decodeAssignment(bytes: Buffer, budget = groupBudget()): TopicPartition[] {
  if (bytes.length === 0) return []
  const { assignedPartitions } = decode(readConsumerProtocolAssignment, bytes, 'assignment', budget)
  return flattenTopics(assignedPartitions.filter(({ topic }) => topic.length <= TOPIC_NAME_LENGTH_MAX))
}

function decode<Value>(
  read: (reader: Reader, version: number) => Value,
  bytes: Buffer,
  label: string,
  budget: { elementsLeft: number },
): Value {
  const reader = new Reader(bytes, 2).limit(budget.elementsLeft, 0)
  try {
    readVersionPrefix(bytes)
    return read(reader, DECODE_VERSION)
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error
    throw new InvalidResponseError(`the ${label} of a group member is malformed: ${error.message}`)
  } finally {
    budget.elementsLeft = reader.elementsLeft
  }
}
