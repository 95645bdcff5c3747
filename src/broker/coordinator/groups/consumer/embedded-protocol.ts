/** The subscriptions and assignments that classic consumers embed as bytes in JoinGroup and SyncGroup. */

import { unpooledCopy } from '../../../../base/bytes.ts'
import * as codecs from '../../../../protocol/generated/consumer-protocol.ts'
import { MalformedError, Reader } from '../../../../protocol/reader.ts'
import { encodeVersioned } from '../../../../protocol/version-prefix.ts'
import type { TopicCatalog } from '../../known-topics.ts'
import type { Assignment } from '../assignors/assignor.ts'
import type { MemberClient } from '../classic/member.ts'
import { distinctProtocols } from '../group.ts'
import type { JoinCommand, TopicVisibility } from '../group-types.ts'
import { fromTopicList, NO_PARTITIONS, type Partitions, toTopicList } from '../heartbeat/partitions.ts'
import { normalizeTopicNames } from '../heartbeat/subscribing-group.ts'
import type { ConsumerMetadata } from './consumer-records.ts'

const VERSION_MAX = 3
const ELEMENTS_MAX = 30_000

/**
 * Returns a classic consumer's member metadata and the partitions that it reports as owned, or null if its
 * subscription is malformed. Omits topics that the client may not describe.
 */
export function decodeSubscription(
  client: MemberClient & Pick<JoinCommand, 'protocols'>,
  bytes: Buffer,
  catalog: TopicCatalog,
): { metadata: ConsumerMetadata; owned: Assignment } | null {
  const read = codecs.readConsumerProtocolSubscription
  // Some clients declare a later version but omit its fields.
  const subscription = tryRead(read, bytes, versionOf(bytes)) ?? tryRead(read, bytes, 0)
  if (subscription === null) return null
  const {
    instanceId,
    clientId,
    clientHost,
    sessionTimeoutMs,
    rebalanceTimeoutMs,
    canDescribe = () => true,
  } = client
  const metadata = {
    instanceId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    rackId: subscription.rackId || null,
    subscribedTopicNames: normalizeTopicNames(subscription.topics).filter(canDescribe),
    subscribedTopicRegex: '',
    serverAssignor: null,
    classicMemberMetadata: { sessionTimeoutMs, supportedProtocols: [...distinctProtocols(client.protocols)] },
  }
  return { metadata, owned: existingPartitions(subscription.ownedPartitions, catalog, canDescribe) }
}

/** Returns the partitions of a classic assignment, or null if it is malformed or has an assignor's user data. */
export function decodeAssignment(
  bytes: Buffer,
  protocol: string | null,
  catalog: TopicCatalog,
  canDescribe: TopicVisibility,
): Assignment | null {
  if (bytes.length === 0) return NO_PARTITIONS
  const assignment = tryRead(codecs.readConsumerProtocolAssignment, bytes, versionOf(bytes))
  // librdkafka copies this assignor's subscription user data into the assignment. Dropping it loses nothing.
  if (assignment === null || (assignment.userData?.length && protocol !== 'cooperative-sticky')) return null
  return existingPartitions(assignment.assignedPartitions, catalog, canDescribe)
}

/** Encodes a classic assignment in the version of the member's subscription. Omits deleted and hidden topics. */
export function encodeAssignment(
  assigned: Partitions,
  subscription: Buffer,
  catalog: TopicCatalog,
  canDescribe?: TopicVisibility,
): Buffer {
  const assignedPartitions = toTopicList(assigned).flatMap(({ topicId, partitions }) => {
    const topic = catalog.byId.get(topicId)?.name
    return topic === undefined || canDescribe?.(topic) === false ? [] : [{ topic, partitions }]
  })
  const value = { assignedPartitions, userData: null }
  return unpooledCopy(encodeVersioned(codecs.writeConsumerProtocolAssignment, versionOf(subscription), value))
}

/** A hidden topic counts as missing, so that the result does not reveal whether it exists. */
function existingPartitions(
  topics: codecs.ConsumerProtocolAssignment['assignedPartitions'],
  { byName }: TopicCatalog,
  canDescribe: TopicVisibility,
): Assignment {
  return fromTopicList(
    topics.flatMap(({ topic: name, partitions }) => {
      const topic = byName.get(name)
      if (canDescribe?.(name) === false || topic === undefined) return []
      return {
        topicId: topic.id,
        partitions: partitions.filter((index) => index >= 0 && index < topic.partitions.length),
      }
    }),
  )
}

function versionOf(bytes: Buffer): number {
  return bytes.length < 2 ? 0 : Math.max(0, Math.min(VERSION_MAX, bytes.readInt16BE()))
}

function tryRead<Value>(
  read: (reader: Reader, version: number) => Value,
  bytes: Buffer,
  version: number,
): Value | null {
  try {
    const reader = new Reader(bytes).limit(ELEMENTS_MAX, 0)
    reader.int16()
    return read(reader, version)
  } catch (error) {
    if (error instanceof MalformedError) return null
    throw error
  }
}
