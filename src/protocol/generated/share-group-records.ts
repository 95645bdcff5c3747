// From ../messages/share-group-records.ts. Written by scripts/generate-codecs.ts: change the source and run `npm run generate`.

import { ZERO_UUID } from '../../base/uuid.ts'
import type * as schema from '../messages/share-group-records.ts'
import type { Reader } from '../reader.ts'
import type { Infer } from '../schema.ts'
import type { Writer } from '../writer.ts'

// ── ShareGroupCurrentMemberAssignmentValue (14) 0 ──

export interface ShareGroupCurrentMemberAssignmentValue extends Infer<typeof schema.ShareGroupCurrentMemberAssignmentValue> {}
export type ShareGroupCurrentMemberAssignmentValueAssignedPartition = ShareGroupCurrentMemberAssignmentValue['assignedPartitions'][number]

export function defaultShareGroupCurrentMemberAssignmentValue(): ShareGroupCurrentMemberAssignmentValue {
  return {
    memberEpoch: 0,
    previousMemberEpoch: 0,
    state: 0,
    assignedPartitions: [],
  }
}

export function readShareGroupCurrentMemberAssignmentValue(reader: Reader, version: number): ShareGroupCurrentMemberAssignmentValue {
  const memberEpoch = reader.int32()
  const previousMemberEpoch = reader.int32()
  const state = reader.int8()
  const assignedPartitionsCount = reader.arrayCount(true, 18)
  const assignedPartitions: ShareGroupCurrentMemberAssignmentValueAssignedPartition[] = []
  for (let index = 0; index < assignedPartitionsCount; index++) assignedPartitions.push(readShareGroupCurrentMemberAssignmentValueAssignedPartition(reader, version))
  reader.skipTags()
  return { memberEpoch, previousMemberEpoch, state, assignedPartitions }
}

export function writeShareGroupCurrentMemberAssignmentValue(writer: Writer, version: number, value: ShareGroupCurrentMemberAssignmentValue): void {
  writer.int32(value.memberEpoch)
  writer.int32(value.previousMemberEpoch)
  writer.int8(value.state)
  writer.arrayCount(value.assignedPartitions.length, true)
  for (const element of value.assignedPartitions) writeShareGroupCurrentMemberAssignmentValueAssignedPartition(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultShareGroupCurrentMemberAssignmentValueAssignedPartition(): ShareGroupCurrentMemberAssignmentValueAssignedPartition {
  return {
    topicId: ZERO_UUID,
    partitions: [],
  }
}

function readShareGroupCurrentMemberAssignmentValueAssignedPartition(reader: Reader, _version: number): ShareGroupCurrentMemberAssignmentValueAssignedPartition {
  const topicId = reader.uuid()
  const partitionsCount = reader.arrayCount(true, 4)
  const partitions = reader.int32Array(partitionsCount)
  reader.skipTags()
  return { topicId, partitions }
}

function writeShareGroupCurrentMemberAssignmentValueAssignedPartition(writer: Writer, _version: number, value: ShareGroupCurrentMemberAssignmentValueAssignedPartition): void {
  writer.uuid(value.topicId)
  writer.arrayCount(value.partitions.length, true)
  writer.int32Array(value.partitions)
  writer.unsignedVarint(0)
}

// ── ShareGroupMemberMetadataValue (10) 0 ──

export interface ShareGroupMemberMetadataValue extends Infer<typeof schema.ShareGroupMemberMetadataValue> {}

export function defaultShareGroupMemberMetadataValue(): ShareGroupMemberMetadataValue {
  return {
    rackId: '',
    clientId: '',
    clientHost: '',
    subscribedTopicNames: [],
  }
}

export function readShareGroupMemberMetadataValue(reader: Reader, _version: number): ShareGroupMemberMetadataValue {
  const rackId = reader.nullableString(true)
  const clientId = reader.string(true)
  const clientHost = reader.string(true)
  const subscribedTopicNamesCount = reader.arrayCount(true, 1)
  const subscribedTopicNames = reader.stringArray(subscribedTopicNamesCount, true)
  reader.skipTags()
  return { rackId, clientId, clientHost, subscribedTopicNames }
}

export function writeShareGroupMemberMetadataValue(writer: Writer, _version: number, value: ShareGroupMemberMetadataValue): void {
  writer.string(value.rackId, true)
  writer.string(value.clientId, true)
  writer.string(value.clientHost, true)
  writer.arrayCount(value.subscribedTopicNames.length, true)
  writer.stringArray(value.subscribedTopicNames, true)
  writer.unsignedVarint(0)
}

// ── ShareGroupMetadataValue (11) 0 ──

export interface ShareGroupMetadataValue extends Infer<typeof schema.ShareGroupMetadataValue> {}

export function defaultShareGroupMetadataValue(): ShareGroupMetadataValue {
  return {
    epoch: 0,
    metadataHash: 0,
  }
}

export function readShareGroupMetadataValue(reader: Reader, _version: number): ShareGroupMetadataValue {
  const epoch = reader.int32()
  const metadataHash = reader.int64()
  reader.skipTags()
  return { epoch, metadataHash }
}

export function writeShareGroupMetadataValue(writer: Writer, _version: number, value: ShareGroupMetadataValue): void {
  writer.int32(value.epoch)
  writer.int64(value.metadataHash)
  writer.unsignedVarint(0)
}

// ── ShareGroupTargetAssignmentMemberValue (13) 0 ──

export interface ShareGroupTargetAssignmentMemberValue extends Infer<typeof schema.ShareGroupTargetAssignmentMemberValue> {}
export type ShareGroupTargetAssignmentMemberValueTopicPartition = ShareGroupTargetAssignmentMemberValue['topicPartitions'][number]

export function defaultShareGroupTargetAssignmentMemberValue(): ShareGroupTargetAssignmentMemberValue {
  return {
    topicPartitions: [],
  }
}

export function readShareGroupTargetAssignmentMemberValue(reader: Reader, version: number): ShareGroupTargetAssignmentMemberValue {
  const topicPartitionsCount = reader.arrayCount(true, 18)
  const topicPartitions: ShareGroupTargetAssignmentMemberValueTopicPartition[] = []
  for (let index = 0; index < topicPartitionsCount; index++) topicPartitions.push(readShareGroupTargetAssignmentMemberValueTopicPartition(reader, version))
  reader.skipTags()
  return { topicPartitions }
}

export function writeShareGroupTargetAssignmentMemberValue(writer: Writer, version: number, value: ShareGroupTargetAssignmentMemberValue): void {
  writer.arrayCount(value.topicPartitions.length, true)
  for (const element of value.topicPartitions) writeShareGroupTargetAssignmentMemberValueTopicPartition(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultShareGroupTargetAssignmentMemberValueTopicPartition(): ShareGroupTargetAssignmentMemberValueTopicPartition {
  return {
    topicId: ZERO_UUID,
    partitions: [],
  }
}

function readShareGroupTargetAssignmentMemberValueTopicPartition(reader: Reader, _version: number): ShareGroupTargetAssignmentMemberValueTopicPartition {
  const topicId = reader.uuid()
  const partitionsCount = reader.arrayCount(true, 4)
  const partitions = reader.int32Array(partitionsCount)
  reader.skipTags()
  return { topicId, partitions }
}

function writeShareGroupTargetAssignmentMemberValueTopicPartition(writer: Writer, _version: number, value: ShareGroupTargetAssignmentMemberValueTopicPartition): void {
  writer.uuid(value.topicId)
  writer.arrayCount(value.partitions.length, true)
  writer.int32Array(value.partitions)
  writer.unsignedVarint(0)
}

// ── ShareGroupTargetAssignmentMetadataValue (12) 0 ──

export interface ShareGroupTargetAssignmentMetadataValue extends Infer<typeof schema.ShareGroupTargetAssignmentMetadataValue> {}

export function defaultShareGroupTargetAssignmentMetadataValue(): ShareGroupTargetAssignmentMetadataValue {
  return {
    assignmentEpoch: 0,
    assignmentTimestamp: 0,
  }
}

export function readShareGroupTargetAssignmentMetadataValue(reader: Reader, _version: number): ShareGroupTargetAssignmentMetadataValue {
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

export function writeShareGroupTargetAssignmentMetadataValue(writer: Writer, _version: number, value: ShareGroupTargetAssignmentMetadataValue): void {
  writer.int32(value.assignmentEpoch)
  let tags = 0
  if (value.assignmentTimestamp !== 0) tags++
  writer.unsignedVarint(tags)
  if (value.assignmentTimestamp !== 0) {
    writer.tag(0, 8)
    writer.int64(value.assignmentTimestamp)
  }
}
