// From ../messages/group-records.ts. Written by scripts/generate-codecs.ts: change the source and run `npm run generate`.

import type { Uuid } from '../../base/uuid.ts'
import { ZERO_UUID } from '../../base/uuid.ts'
import type * as schema from '../messages/group-records.ts'
import { EMPTY_BYTES } from '../reader.ts'
import type { Reader } from '../reader.ts'
import type { Infer } from '../schema.ts'
import type { Writer } from '../writer.ts'

// ── GroupMetadataKey (2) 0 ──

export const GROUP_METADATA_KEY_TYPE = 2

export interface GroupMetadataKey extends Infer<typeof schema.GroupMetadataKey> {}

export function defaultGroupMetadataKey(): GroupMetadataKey {
  return {
    group: '',
  }
}

export function readGroupMetadataKey(reader: Reader, _version: number): GroupMetadataKey {
  const group = reader.string(false)
  return { group }
}

export function writeGroupMetadataKey(writer: Writer, _version: number, value: GroupMetadataKey): void {
  writer.string(value.group, false)
}

// ── GroupMetadataValue (2) 0-4 ──

export interface GroupMetadataValue extends Infer<typeof schema.GroupMetadataValue> {}
export type GroupMetadataValueMember = GroupMetadataValue['members'][number]

export function defaultGroupMetadataValue(): GroupMetadataValue {
  return {
    protocolType: '',
    generation: 0,
    protocol: '',
    leader: '',
    currentStateTimestamp: -1,
    members: [],
  }
}

export function readGroupMetadataValue(reader: Reader, version: number): GroupMetadataValue {
  const flexible = version >= 4
  const protocolType = reader.string(flexible)
  const generation = reader.int32()
  const protocol = reader.nullableString(flexible)
  const leader = reader.nullableString(flexible)
  const currentStateTimestamp = version >= 2 ? reader.int64() : -1
  const membersCount = reader.arrayCount(flexible, 15)
  const members: GroupMetadataValueMember[] = []
  for (let index = 0; index < membersCount; index++) members.push(readGroupMetadataValueMember(reader, version))
  if (flexible) reader.skipTags()
  return { protocolType, generation, protocol, leader, currentStateTimestamp, members }
}

export function writeGroupMetadataValue(writer: Writer, version: number, value: GroupMetadataValue): void {
  const flexible = version >= 4
  writer.string(value.protocolType, flexible)
  writer.int32(value.generation)
  writer.string(value.protocol, flexible)
  writer.string(value.leader, flexible)
  if (version >= 2) writer.int64(value.currentStateTimestamp)
  writer.arrayCount(value.members.length, flexible)
  for (const element of value.members) writeGroupMetadataValueMember(writer, version, element)
  if (flexible) writer.unsignedVarint(0)
}

export function defaultGroupMetadataValueMember(): GroupMetadataValueMember {
  return {
    memberId: '',
    groupInstanceId: null,
    clientId: '',
    clientHost: '',
    rebalanceTimeout: -1,
    sessionTimeout: 0,
    subscription: EMPTY_BYTES,
    assignment: EMPTY_BYTES,
  }
}

function readGroupMetadataValueMember(reader: Reader, version: number): GroupMetadataValueMember {
  const flexible = version >= 4
  const memberId = reader.string(flexible)
  const groupInstanceId = version >= 3 ? reader.nullableString(flexible) : null
  const clientId = reader.string(flexible)
  const clientHost = reader.string(flexible)
  const rebalanceTimeout = version >= 1 ? reader.int32() : -1
  const sessionTimeout = reader.int32()
  const subscription = reader.bytes(flexible)
  const assignment = reader.bytes(flexible)
  if (flexible) reader.skipTags()
  return {
    memberId,
    groupInstanceId,
    clientId,
    clientHost,
    rebalanceTimeout,
    sessionTimeout,
    subscription,
    assignment,
  }
}

function writeGroupMetadataValueMember(writer: Writer, version: number, value: GroupMetadataValueMember): void {
  const flexible = version >= 4
  writer.string(value.memberId, flexible)
  if (version >= 3) writer.string(value.groupInstanceId, flexible)
  writer.string(value.clientId, flexible)
  writer.string(value.clientHost, flexible)
  if (version >= 1) writer.int32(value.rebalanceTimeout)
  writer.int32(value.sessionTimeout)
  writer.bytes(value.subscription, flexible)
  writer.bytes(value.assignment, flexible)
  if (flexible) writer.unsignedVarint(0)
}

// ── OffsetCommitKey (1) 0 ──

export const OFFSET_COMMIT_KEY_TYPE = 1

export interface OffsetCommitKey extends Infer<typeof schema.OffsetCommitKey> {}

export function defaultOffsetCommitKey(): OffsetCommitKey {
  return {
    group: '',
    topic: '',
    partition: 0,
  }
}

export function readOffsetCommitKey(reader: Reader, _version: number): OffsetCommitKey {
  const group = reader.string(false)
  const topic = reader.string(false)
  const partition = reader.id()
  return { group, topic, partition }
}

export function writeOffsetCommitKey(writer: Writer, _version: number, value: OffsetCommitKey): void {
  writer.string(value.group, false)
  writer.string(value.topic, false)
  writer.int32(value.partition)
}

// ── OffsetCommitValue (1) 0-4 ──

export interface OffsetCommitValue extends Infer<typeof schema.OffsetCommitValue> {}

export function defaultOffsetCommitValue(): OffsetCommitValue {
  return {
    offset: 0,
    leaderEpoch: -1,
    metadata: '',
    commitTimestamp: 0,
    expireTimestamp: -1,
    topicId: ZERO_UUID,
  }
}

export function readOffsetCommitValue(reader: Reader, version: number): OffsetCommitValue {
  const flexible = version >= 4
  let topicId: Uuid = ZERO_UUID
  const offset = reader.int64()
  const leaderEpoch = version >= 3 ? reader.int32() : -1
  const metadata = reader.string(flexible)
  const commitTimestamp = reader.int64()
  const expireTimestamp = version === 1 ? reader.int64() : -1
  if (flexible) {
    for (let count = reader.tagCount(); count > 0; count--) {
      const tag = reader.unsignedVarint()
      const end = reader.tagEnd()
      switch (tag) {
        case 0: {
          topicId = reader.uuid()
          break
        }
        default:
          reader.position = end
      }
      reader.leaveTag(end)
    }
  }
  return { offset, leaderEpoch, metadata, commitTimestamp, expireTimestamp, topicId }
}

export function writeOffsetCommitValue(writer: Writer, version: number, value: OffsetCommitValue): void {
  const flexible = version >= 4
  writer.int64(value.offset)
  if (version >= 3) writer.int32(value.leaderEpoch)
  writer.string(value.metadata, flexible)
  writer.int64(value.commitTimestamp)
  if (version === 1) writer.int64(value.expireTimestamp)
  if (flexible) {
    let tags = 0
    if (value.topicId !== ZERO_UUID) tags++
    writer.unsignedVarint(tags)
    if (value.topicId !== ZERO_UUID) {
      writer.tag(0, 16)
      writer.uuid(value.topicId)
    }
  }
}
