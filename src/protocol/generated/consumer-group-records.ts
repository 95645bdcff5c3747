// From ../messages/consumer-group-records.ts. Written by scripts/generate-codecs.ts: change the source and run `npm run generate`.

import { ZERO_UUID } from '../../base/uuid.ts'
import type * as schema from '../messages/consumer-group-records.ts'
import { EMPTY_BYTES } from '../reader.ts'
import type { Reader } from '../reader.ts'
import type { Infer } from '../schema.ts'
import type { Writer } from '../writer.ts'

// ── ConsumerGroupCurrentMemberAssignmentValue (8) 0 ──

export interface ConsumerGroupCurrentMemberAssignmentValue extends Infer<typeof schema.ConsumerGroupCurrentMemberAssignmentValue> {}
export type ConsumerGroupCurrentMemberAssignmentValueAssignedPartition = ConsumerGroupCurrentMemberAssignmentValue['assignedPartitions'][number]

export function defaultConsumerGroupCurrentMemberAssignmentValue(): ConsumerGroupCurrentMemberAssignmentValue {
  return {
    memberEpoch: 0,
    previousMemberEpoch: 0,
    state: 0,
    assignedPartitions: [],
    partitionsPendingRevocation: [],
  }
}

export function readConsumerGroupCurrentMemberAssignmentValue(reader: Reader, version: number): ConsumerGroupCurrentMemberAssignmentValue {
  const memberEpoch = reader.int32()
  const previousMemberEpoch = reader.int32()
  const state = reader.int8()
  const assignedPartitionsCount = reader.arrayCount(true, 18)
  const assignedPartitions: ConsumerGroupCurrentMemberAssignmentValueAssignedPartition[] = []
  for (let index = 0; index < assignedPartitionsCount; index++) assignedPartitions.push(readConsumerGroupCurrentMemberAssignmentValueAssignedPartition(reader, version))
  const partitionsPendingRevocationCount = reader.arrayCount(true, 18)
  const partitionsPendingRevocation: ConsumerGroupCurrentMemberAssignmentValueAssignedPartition[] = []
  for (let index = 0; index < partitionsPendingRevocationCount; index++) partitionsPendingRevocation.push(readConsumerGroupCurrentMemberAssignmentValueAssignedPartition(reader, version))
  reader.skipTags()
  return { memberEpoch, previousMemberEpoch, state, assignedPartitions, partitionsPendingRevocation }
}

export function writeConsumerGroupCurrentMemberAssignmentValue(writer: Writer, version: number, value: ConsumerGroupCurrentMemberAssignmentValue): void {
  writer.int32(value.memberEpoch)
  writer.int32(value.previousMemberEpoch)
  writer.int8(value.state)
  writer.arrayCount(value.assignedPartitions.length, true)
  for (const element of value.assignedPartitions) writeConsumerGroupCurrentMemberAssignmentValueAssignedPartition(writer, version, element)
  writer.arrayCount(value.partitionsPendingRevocation.length, true)
  for (const element of value.partitionsPendingRevocation) writeConsumerGroupCurrentMemberAssignmentValueAssignedPartition(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultConsumerGroupCurrentMemberAssignmentValueAssignedPartition(): ConsumerGroupCurrentMemberAssignmentValueAssignedPartition {
  return {
    topicId: ZERO_UUID,
    partitions: [],
    assignmentEpochs: [],
  }
}

function readConsumerGroupCurrentMemberAssignmentValueAssignedPartition(reader: Reader, _version: number): ConsumerGroupCurrentMemberAssignmentValueAssignedPartition {
  let assignmentEpochs: number[] | null = []
  const topicId = reader.uuid()
  const partitionsCount = reader.arrayCount(true, 4)
  const partitions = reader.int32Array(partitionsCount)
  for (let count = reader.tagCount(); count > 0; count--) {
    const tag = reader.unsignedVarint()
    const end = reader.tagEnd()
    switch (tag) {
      case 0: {
        const assignmentEpochsCount = reader.nullableArrayCount(true, 4)
        assignmentEpochs = assignmentEpochsCount < 0 ? null : reader.int32Array(assignmentEpochsCount)
        break
      }
      default:
        reader.position = end
    }
    reader.leaveTag(end)
  }
  return { topicId, partitions, assignmentEpochs }
}

function writeConsumerGroupCurrentMemberAssignmentValueAssignedPartition(writer: Writer, _version: number, value: ConsumerGroupCurrentMemberAssignmentValueAssignedPartition): void {
  writer.uuid(value.topicId)
  writer.arrayCount(value.partitions.length, true)
  writer.int32Array(value.partitions)
  let tags = 0
  if (value.assignmentEpochs === null || value.assignmentEpochs.length !== 0) tags++
  writer.unsignedVarint(tags)
  if (value.assignmentEpochs === null || value.assignmentEpochs.length !== 0) {
    const mark = writer.beginTag(0)
    writer.arrayCount(value.assignmentEpochs === null ? -1 : value.assignmentEpochs.length, true)
    if (value.assignmentEpochs !== null) writer.int32Array(value.assignmentEpochs)
    writer.endTag(mark)
  }
}

// ── ConsumerGroupMemberMetadataValue (5) 0 ──

export interface ConsumerGroupMemberMetadataValue extends Infer<typeof schema.ConsumerGroupMemberMetadataValue> {}
export type ConsumerGroupMemberMetadataValueClassicMemberMetadata = NonNullable<ConsumerGroupMemberMetadataValue['classicMemberMetadata']>
export type ConsumerGroupMemberMetadataValueClassicMemberMetadataSupportedProtocol = ConsumerGroupMemberMetadataValueClassicMemberMetadata['supportedProtocols'][number]

export function defaultConsumerGroupMemberMetadataValue(): ConsumerGroupMemberMetadataValue {
  return {
    instanceId: '',
    rackId: '',
    clientId: '',
    clientHost: '',
    subscribedTopicNames: [],
    subscribedTopicRegex: '',
    rebalanceTimeoutMs: -1,
    serverAssignor: '',
    classicMemberMetadata: defaultConsumerGroupMemberMetadataValueClassicMemberMetadata(),
  }
}

export function readConsumerGroupMemberMetadataValue(reader: Reader, version: number): ConsumerGroupMemberMetadataValue {
  let classicMemberMetadata: ConsumerGroupMemberMetadataValueClassicMemberMetadata | null = defaultConsumerGroupMemberMetadataValueClassicMemberMetadata()
  const instanceId = reader.nullableString(true)
  const rackId = reader.nullableString(true)
  const clientId = reader.string(true)
  const clientHost = reader.string(true)
  const subscribedTopicNamesCount = reader.arrayCount(true, 1)
  const subscribedTopicNames = reader.stringArray(subscribedTopicNamesCount, true)
  const subscribedTopicRegex = reader.nullableString(true)
  const rebalanceTimeoutMs = reader.int32()
  const serverAssignor = reader.nullableString(true)
  for (let count = reader.tagCount(); count > 0; count--) {
    const tag = reader.unsignedVarint()
    const end = reader.tagEnd()
    switch (tag) {
      case 0: {
        classicMemberMetadata = reader.taggedPresent() ? readConsumerGroupMemberMetadataValueClassicMemberMetadata(reader, version) : null
        break
      }
      default:
        reader.position = end
    }
    reader.leaveTag(end)
  }
  return {
    instanceId,
    rackId,
    clientId,
    clientHost,
    subscribedTopicNames,
    subscribedTopicRegex,
    rebalanceTimeoutMs,
    serverAssignor,
    classicMemberMetadata,
  }
}

export function writeConsumerGroupMemberMetadataValue(writer: Writer, version: number, value: ConsumerGroupMemberMetadataValue): void {
  writer.string(value.instanceId, true)
  writer.string(value.rackId, true)
  writer.string(value.clientId, true)
  writer.string(value.clientHost, true)
  writer.arrayCount(value.subscribedTopicNames.length, true)
  writer.stringArray(value.subscribedTopicNames, true)
  writer.string(value.subscribedTopicRegex, true)
  writer.int32(value.rebalanceTimeoutMs)
  writer.string(value.serverAssignor, true)
  let tags = 0
  if (value.classicMemberMetadata === null || !isDefaultConsumerGroupMemberMetadataValueClassicMemberMetadata(value.classicMemberMetadata)) tags++
  writer.unsignedVarint(tags)
  if (value.classicMemberMetadata === null || !isDefaultConsumerGroupMemberMetadataValueClassicMemberMetadata(value.classicMemberMetadata)) {
    const mark = writer.beginTag(0)
    writer.taggedPresent(value.classicMemberMetadata !== null)
    if (value.classicMemberMetadata !== null) writeConsumerGroupMemberMetadataValueClassicMemberMetadata(writer, version, value.classicMemberMetadata)
    writer.endTag(mark)
  }
}

export function defaultConsumerGroupMemberMetadataValueClassicMemberMetadata(): ConsumerGroupMemberMetadataValueClassicMemberMetadata {
  return {
    sessionTimeoutMs: 0,
    supportedProtocols: [],
  }
}

function readConsumerGroupMemberMetadataValueClassicMemberMetadata(reader: Reader, version: number): ConsumerGroupMemberMetadataValueClassicMemberMetadata {
  const sessionTimeoutMs = reader.int32()
  const supportedProtocolsCount = reader.arrayCount(true, 3)
  const supportedProtocols: ConsumerGroupMemberMetadataValueClassicMemberMetadataSupportedProtocol[] = []
  for (let index = 0; index < supportedProtocolsCount; index++) supportedProtocols.push(readConsumerGroupMemberMetadataValueClassicMemberMetadataSupportedProtocol(reader, version))
  reader.skipTags()
  return { sessionTimeoutMs, supportedProtocols }
}

function writeConsumerGroupMemberMetadataValueClassicMemberMetadata(writer: Writer, version: number, value: ConsumerGroupMemberMetadataValueClassicMemberMetadata): void {
  writer.int32(value.sessionTimeoutMs)
  writer.arrayCount(value.supportedProtocols.length, true)
  for (const element of value.supportedProtocols) writeConsumerGroupMemberMetadataValueClassicMemberMetadataSupportedProtocol(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultConsumerGroupMemberMetadataValueClassicMemberMetadataSupportedProtocol(): ConsumerGroupMemberMetadataValueClassicMemberMetadataSupportedProtocol {
  return {
    name: '',
    metadata: EMPTY_BYTES,
  }
}

function readConsumerGroupMemberMetadataValueClassicMemberMetadataSupportedProtocol(reader: Reader, _version: number): ConsumerGroupMemberMetadataValueClassicMemberMetadataSupportedProtocol {
  const name = reader.string(true)
  const metadata = reader.bytes(true)
  reader.skipTags()
  return { name, metadata }
}

function writeConsumerGroupMemberMetadataValueClassicMemberMetadataSupportedProtocol(writer: Writer, _version: number, value: ConsumerGroupMemberMetadataValueClassicMemberMetadataSupportedProtocol): void {
  writer.string(value.name, true)
  writer.bytes(value.metadata, true)
  writer.unsignedVarint(0)
}

function isDefaultConsumerGroupMemberMetadataValueClassicMemberMetadata(value: ConsumerGroupMemberMetadataValueClassicMemberMetadata): boolean {
  return value.sessionTimeoutMs === 0 && !(value.supportedProtocols.length !== 0)
}

// ── ConsumerGroupMetadataValue (3) 0 ──

export interface ConsumerGroupMetadataValue extends Infer<typeof schema.ConsumerGroupMetadataValue> {}

export function defaultConsumerGroupMetadataValue(): ConsumerGroupMetadataValue {
  return {
    epoch: 0,
    metadataHash: 0,
  }
}

export function readConsumerGroupMetadataValue(reader: Reader, _version: number): ConsumerGroupMetadataValue {
  let metadataHash: number = 0
  const epoch = reader.int32()
  for (let count = reader.tagCount(); count > 0; count--) {
    const tag = reader.unsignedVarint()
    const end = reader.tagEnd()
    switch (tag) {
      case 0: {
        metadataHash = reader.int64()
        break
      }
      default:
        reader.position = end
    }
    reader.leaveTag(end)
  }
  return { epoch, metadataHash }
}

export function writeConsumerGroupMetadataValue(writer: Writer, _version: number, value: ConsumerGroupMetadataValue): void {
  writer.int32(value.epoch)
  let tags = 0
  if (value.metadataHash !== 0) tags++
  writer.unsignedVarint(tags)
  if (value.metadataHash !== 0) {
    writer.tag(0, 8)
    writer.int64(value.metadataHash)
  }
}

// ── ConsumerGroupPartitionMetadataValue (4) 0 ──

export interface ConsumerGroupPartitionMetadataValue extends Infer<typeof schema.ConsumerGroupPartitionMetadataValue> {}
export type ConsumerGroupPartitionMetadataValueTopic = ConsumerGroupPartitionMetadataValue['topics'][number]
export type ConsumerGroupPartitionMetadataValueTopicPartitionMetadata = ConsumerGroupPartitionMetadataValueTopic['partitionMetadata'][number]

export function defaultConsumerGroupPartitionMetadataValue(): ConsumerGroupPartitionMetadataValue {
  return {
    topics: [],
  }
}

export function readConsumerGroupPartitionMetadataValue(reader: Reader, version: number): ConsumerGroupPartitionMetadataValue {
  const topicsCount = reader.arrayCount(true, 23)
  const topics: ConsumerGroupPartitionMetadataValueTopic[] = []
  for (let index = 0; index < topicsCount; index++) topics.push(readConsumerGroupPartitionMetadataValueTopic(reader, version))
  reader.skipTags()
  return { topics }
}

export function writeConsumerGroupPartitionMetadataValue(writer: Writer, version: number, value: ConsumerGroupPartitionMetadataValue): void {
  writer.arrayCount(value.topics.length, true)
  for (const element of value.topics) writeConsumerGroupPartitionMetadataValueTopic(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultConsumerGroupPartitionMetadataValueTopic(): ConsumerGroupPartitionMetadataValueTopic {
  return {
    topicId: ZERO_UUID,
    topicName: '',
    numPartitions: 0,
    partitionMetadata: [],
  }
}

function readConsumerGroupPartitionMetadataValueTopic(reader: Reader, version: number): ConsumerGroupPartitionMetadataValueTopic {
  const topicId = reader.uuid()
  const topicName = reader.string(true)
  const numPartitions = reader.int32()
  const partitionMetadataCount = reader.arrayCount(true, 6)
  const partitionMetadata: ConsumerGroupPartitionMetadataValueTopicPartitionMetadata[] = []
  for (let index = 0; index < partitionMetadataCount; index++) partitionMetadata.push(readConsumerGroupPartitionMetadataValueTopicPartitionMetadata(reader, version))
  reader.skipTags()
  return { topicId, topicName, numPartitions, partitionMetadata }
}

function writeConsumerGroupPartitionMetadataValueTopic(writer: Writer, version: number, value: ConsumerGroupPartitionMetadataValueTopic): void {
  writer.uuid(value.topicId)
  writer.string(value.topicName, true)
  writer.int32(value.numPartitions)
  writer.arrayCount(value.partitionMetadata.length, true)
  for (const element of value.partitionMetadata) writeConsumerGroupPartitionMetadataValueTopicPartitionMetadata(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultConsumerGroupPartitionMetadataValueTopicPartitionMetadata(): ConsumerGroupPartitionMetadataValueTopicPartitionMetadata {
  return {
    partition: 0,
    racks: [],
  }
}

function readConsumerGroupPartitionMetadataValueTopicPartitionMetadata(reader: Reader, _version: number): ConsumerGroupPartitionMetadataValueTopicPartitionMetadata {
  const partition = reader.id()
  const racksCount = reader.arrayCount(true, 1)
  const racks = reader.stringArray(racksCount, true)
  reader.skipTags()
  return { partition, racks }
}

function writeConsumerGroupPartitionMetadataValueTopicPartitionMetadata(writer: Writer, _version: number, value: ConsumerGroupPartitionMetadataValueTopicPartitionMetadata): void {
  writer.int32(value.partition)
  writer.arrayCount(value.racks.length, true)
  writer.stringArray(value.racks, true)
  writer.unsignedVarint(0)
}

// ── ConsumerGroupRegularExpressionValue (16) 0 ──

export interface ConsumerGroupRegularExpressionValue extends Infer<typeof schema.ConsumerGroupRegularExpressionValue> {}

export function defaultConsumerGroupRegularExpressionValue(): ConsumerGroupRegularExpressionValue {
  return {
    topics: [],
    version: 0,
    timestamp: 0,
  }
}

export function readConsumerGroupRegularExpressionValue(reader: Reader, _version: number): ConsumerGroupRegularExpressionValue {
  const topicsCount = reader.arrayCount(true, 1)
  const topics = reader.stringArray(topicsCount, true)
  const versionField = reader.int64()
  const timestamp = reader.int64()
  reader.skipTags()
  return { topics, version: versionField, timestamp }
}

export function writeConsumerGroupRegularExpressionValue(writer: Writer, _version: number, value: ConsumerGroupRegularExpressionValue): void {
  writer.arrayCount(value.topics.length, true)
  writer.stringArray(value.topics, true)
  writer.int64(value.version)
  writer.int64(value.timestamp)
  writer.unsignedVarint(0)
}

// ── ConsumerGroupTargetAssignmentMemberValue (7) 0 ──

export interface ConsumerGroupTargetAssignmentMemberValue extends Infer<typeof schema.ConsumerGroupTargetAssignmentMemberValue> {}
export type ConsumerGroupTargetAssignmentMemberValueTopicPartition = ConsumerGroupTargetAssignmentMemberValue['topicPartitions'][number]

export function defaultConsumerGroupTargetAssignmentMemberValue(): ConsumerGroupTargetAssignmentMemberValue {
  return {
    topicPartitions: [],
  }
}

export function readConsumerGroupTargetAssignmentMemberValue(reader: Reader, version: number): ConsumerGroupTargetAssignmentMemberValue {
  const topicPartitionsCount = reader.arrayCount(true, 18)
  const topicPartitions: ConsumerGroupTargetAssignmentMemberValueTopicPartition[] = []
  for (let index = 0; index < topicPartitionsCount; index++) topicPartitions.push(readConsumerGroupTargetAssignmentMemberValueTopicPartition(reader, version))
  reader.skipTags()
  return { topicPartitions }
}

export function writeConsumerGroupTargetAssignmentMemberValue(writer: Writer, version: number, value: ConsumerGroupTargetAssignmentMemberValue): void {
  writer.arrayCount(value.topicPartitions.length, true)
  for (const element of value.topicPartitions) writeConsumerGroupTargetAssignmentMemberValueTopicPartition(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultConsumerGroupTargetAssignmentMemberValueTopicPartition(): ConsumerGroupTargetAssignmentMemberValueTopicPartition {
  return {
    topicId: ZERO_UUID,
    partitions: [],
  }
}

function readConsumerGroupTargetAssignmentMemberValueTopicPartition(reader: Reader, _version: number): ConsumerGroupTargetAssignmentMemberValueTopicPartition {
  const topicId = reader.uuid()
  const partitionsCount = reader.arrayCount(true, 4)
  const partitions = reader.int32Array(partitionsCount)
  reader.skipTags()
  return { topicId, partitions }
}

function writeConsumerGroupTargetAssignmentMemberValueTopicPartition(writer: Writer, _version: number, value: ConsumerGroupTargetAssignmentMemberValueTopicPartition): void {
  writer.uuid(value.topicId)
  writer.arrayCount(value.partitions.length, true)
  writer.int32Array(value.partitions)
  writer.unsignedVarint(0)
}

// ── ConsumerGroupTargetAssignmentMetadataValue (6) 0 ──

export interface ConsumerGroupTargetAssignmentMetadataValue extends Infer<typeof schema.ConsumerGroupTargetAssignmentMetadataValue> {}

export function defaultConsumerGroupTargetAssignmentMetadataValue(): ConsumerGroupTargetAssignmentMetadataValue {
  return {
    assignmentEpoch: 0,
    assignmentTimestamp: 0,
  }
}

export function readConsumerGroupTargetAssignmentMetadataValue(reader: Reader, _version: number): ConsumerGroupTargetAssignmentMetadataValue {
  let assignmentTimestamp: number = 0
  const assignmentEpoch = reader.int32()
  for (let count = reader.tagCount(); count > 0; count--) {
    const tag = reader.unsignedVarint()
    const end = reader.tagEnd()
    switch (tag) {
      case 0: {
        assignmentTimestamp = reader.int64()
        break
      }
      default:
        reader.position = end
    }
    reader.leaveTag(end)
  }
  return { assignmentEpoch, assignmentTimestamp }
}

export function writeConsumerGroupTargetAssignmentMetadataValue(writer: Writer, _version: number, value: ConsumerGroupTargetAssignmentMetadataValue): void {
  writer.int32(value.assignmentEpoch)
  let tags = 0
  if (value.assignmentTimestamp !== 0) tags++
  writer.unsignedVarint(tags)
  if (value.assignmentTimestamp !== 0) {
    writer.tag(0, 8)
    writer.int64(value.assignmentTimestamp)
  }
}
