// From ../messages/links.ts. Written by scripts/generate-codecs.ts: change the source and run `npm run generate`.

import type * as schema from '../messages/links.ts'
import { EMPTY_BYTES } from '../reader.ts'
import type { Reader } from '../reader.ts'
import type { Infer } from '../schema.ts'
import type { Writer } from '../writer.ts'

// ── DescribeLinkErasureRequest (1001) 0 ──

export interface DescribeLinkErasureRequest extends Infer<typeof schema.DescribeLinkErasureRequest> {}
export type DescribeLinkErasureRequestTopic = DescribeLinkErasureRequest['topics'][number]

export function defaultDescribeLinkErasureRequest(): DescribeLinkErasureRequest {
  return {
    id: '',
    topics: [],
  }
}

export function readDescribeLinkErasureRequest(reader: Reader, version: number): DescribeLinkErasureRequest {
  const id = reader.string(true)
  const topicsCount = reader.arrayCount(true, 3)
  const topics: DescribeLinkErasureRequestTopic[] = []
  for (let index = 0; index < topicsCount; index++) topics.push(readDescribeLinkErasureRequestTopic(reader, version))
  reader.skipTags()
  return { id, topics }
}

export function writeDescribeLinkErasureRequest(writer: Writer, version: number, value: DescribeLinkErasureRequest): void {
  writer.string(value.id, true)
  writer.arrayCount(value.topics.length, true)
  for (const element of value.topics) writeDescribeLinkErasureRequestTopic(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultDescribeLinkErasureRequestTopic(): DescribeLinkErasureRequestTopic {
  return {
    name: '',
    topicId: '',
  }
}

function readDescribeLinkErasureRequestTopic(reader: Reader, _version: number): DescribeLinkErasureRequestTopic {
  const name = reader.string(true)
  const topicId = reader.string(true)
  reader.skipTags()
  return { name, topicId }
}

function writeDescribeLinkErasureRequestTopic(writer: Writer, _version: number, value: DescribeLinkErasureRequestTopic): void {
  writer.string(value.name, true)
  writer.string(value.topicId, true)
  writer.unsignedVarint(0)
}

// ── DescribeLinkErasureResponse (1001) 0 ──

export interface DescribeLinkErasureResponse extends Infer<typeof schema.DescribeLinkErasureResponse> {}
export type DescribeLinkErasureResponseTopic = DescribeLinkErasureResponse['topics'][number]
export type DescribeLinkErasureResponseTopicPartition = NonNullable<DescribeLinkErasureResponseTopic['partitions']>[number]

export function defaultDescribeLinkErasureResponse(): DescribeLinkErasureResponse {
  return {
    errorCode: 0,
    errorMessage: '',
    createdMs: 0,
    salt: EMPTY_BYTES,
    hashes: EMPTY_BYTES,
    topics: [],
  }
}

export function readDescribeLinkErasureResponse(reader: Reader, version: number): DescribeLinkErasureResponse {
  const errorCode = reader.int16()
  const errorMessage = reader.nullableString(true)
  const createdMs = reader.int64()
  const salt = reader.bytes(true)
  const hashes = reader.bytes(true)
  const topicsCount = reader.arrayCount(true, 3)
  const topics: DescribeLinkErasureResponseTopic[] = []
  for (let index = 0; index < topicsCount; index++) topics.push(readDescribeLinkErasureResponseTopic(reader, version))
  reader.skipTags()
  return { errorCode, errorMessage, createdMs, salt, hashes, topics }
}

export function writeDescribeLinkErasureResponse(writer: Writer, version: number, value: DescribeLinkErasureResponse): void {
  writer.errorCode(value.errorCode)
  writer.string(value.errorMessage, true)
  writer.int64(value.createdMs)
  writer.bytes(value.salt, true)
  writer.bytes(value.hashes, true)
  writer.arrayCount(value.topics.length, true)
  for (const element of value.topics) writeDescribeLinkErasureResponseTopic(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultDescribeLinkErasureResponseTopic(): DescribeLinkErasureResponseTopic {
  return {
    endOffsets: [],
    partitions: [],
  }
}

function readDescribeLinkErasureResponseTopic(reader: Reader, version: number): DescribeLinkErasureResponseTopic {
  const endOffsetsCount = reader.arrayCount(true, 8)
  const endOffsets = reader.int64Array(endOffsetsCount)
  const partitionsCount = reader.nullableArrayCount(true, 2)
  const partitions: DescribeLinkErasureResponseTopicPartition[] | null = partitionsCount < 0 ? null : []
  for (let index = 0; index < partitionsCount; index++) partitions!.push(readDescribeLinkErasureResponseTopicPartition(reader, version))
  reader.skipTags()
  return { endOffsets, partitions }
}

function writeDescribeLinkErasureResponseTopic(writer: Writer, version: number, value: DescribeLinkErasureResponseTopic): void {
  writer.arrayCount(value.endOffsets.length, true)
  writer.int64Array(value.endOffsets)
  writer.arrayCount(value.partitions === null ? -1 : value.partitions.length, true)
  if (value.partitions !== null) for (const element of value.partitions) writeDescribeLinkErasureResponseTopicPartition(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultDescribeLinkErasureResponseTopicPartition(): DescribeLinkErasureResponseTopicPartition {
  return {
    offsets: [],
  }
}

function readDescribeLinkErasureResponseTopicPartition(reader: Reader, _version: number): DescribeLinkErasureResponseTopicPartition {
  const offsetsCount = reader.arrayCount(true, 8)
  const offsets = reader.int64Array(offsetsCount)
  reader.skipTags()
  return { offsets }
}

function writeDescribeLinkErasureResponseTopicPartition(writer: Writer, _version: number, value: DescribeLinkErasureResponseTopicPartition): void {
  writer.arrayCount(value.offsets.length, true)
  writer.int64Array(value.offsets)
  writer.unsignedVarint(0)
}

// ── DescribeLinkRolesRequest (1003) 0 ──

export interface DescribeLinkRolesRequest extends Infer<typeof schema.DescribeLinkRolesRequest> {}

export function defaultDescribeLinkRolesRequest(): DescribeLinkRolesRequest {
  return {
    elementsMax: 0,
  }
}

export function readDescribeLinkRolesRequest(reader: Reader, _version: number): DescribeLinkRolesRequest {
  const elementsMax = reader.int32()
  reader.skipTags()
  return { elementsMax }
}

export function writeDescribeLinkRolesRequest(writer: Writer, _version: number, value: DescribeLinkRolesRequest): void {
  writer.int32(value.elementsMax)
  writer.unsignedVarint(0)
}

// ── DescribeLinkRolesResponse (1003) 0 ──

export interface DescribeLinkRolesResponse extends Infer<typeof schema.DescribeLinkRolesResponse> {}
export type DescribeLinkRolesResponseRole = DescribeLinkRolesResponse['roles'][number]

export function defaultDescribeLinkRolesResponse(): DescribeLinkRolesResponse {
  return {
    errorCode: 0,
    errorMessage: '',
    isAllowedIfNoAcl: false,
    isComplete: false,
    roles: [],
  }
}

export function readDescribeLinkRolesResponse(reader: Reader, version: number): DescribeLinkRolesResponse {
  const errorCode = reader.int16()
  const errorMessage = reader.nullableString(true)
  const isAllowedIfNoAcl = reader.bool()
  const isComplete = reader.bool()
  const rolesCount = reader.arrayCount(true, 3)
  const roles: DescribeLinkRolesResponseRole[] = []
  for (let index = 0; index < rolesCount; index++) roles.push(readDescribeLinkRolesResponseRole(reader, version))
  reader.skipTags()
  return { errorCode, errorMessage, isAllowedIfNoAcl, isComplete, roles }
}

export function writeDescribeLinkRolesResponse(writer: Writer, version: number, value: DescribeLinkRolesResponse): void {
  writer.errorCode(value.errorCode)
  writer.string(value.errorMessage, true)
  writer.bool(value.isAllowedIfNoAcl)
  writer.bool(value.isComplete)
  writer.arrayCount(value.roles.length, true)
  for (const element of value.roles) writeDescribeLinkRolesResponseRole(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultDescribeLinkRolesResponseRole(): DescribeLinkRolesResponseRole {
  return {
    name: '',
    members: [],
  }
}

function readDescribeLinkRolesResponseRole(reader: Reader, _version: number): DescribeLinkRolesResponseRole {
  const name = reader.string(true)
  const membersCount = reader.arrayCount(true, 1)
  const members = reader.stringArray(membersCount, true)
  reader.skipTags()
  return { name, members }
}

function writeDescribeLinkRolesResponseRole(writer: Writer, _version: number, value: DescribeLinkRolesResponseRole): void {
  writer.string(value.name, true)
  writer.arrayCount(value.members.length, true)
  writer.stringArray(value.members, true)
  writer.unsignedVarint(0)
}

// ── ListLinkErasuresRequest (1000) 0 ──

export interface ListLinkErasuresRequest extends Infer<typeof schema.ListLinkErasuresRequest> {}
export type ListLinkErasuresRequestTopic = ListLinkErasuresRequest['topics'][number]

export function defaultListLinkErasuresRequest(): ListLinkErasuresRequest {
  return {
    clusterId: '',
    link: '',
    topics: [],
  }
}

export function readListLinkErasuresRequest(reader: Reader, version: number): ListLinkErasuresRequest {
  const clusterId = reader.string(true)
  const link = reader.string(true)
  const topicsCount = reader.arrayCount(true, 3)
  const topics: ListLinkErasuresRequestTopic[] = []
  for (let index = 0; index < topicsCount; index++) topics.push(readListLinkErasuresRequestTopic(reader, version))
  reader.skipTags()
  return { clusterId, link, topics }
}

export function writeListLinkErasuresRequest(writer: Writer, version: number, value: ListLinkErasuresRequest): void {
  writer.string(value.clusterId, true)
  writer.string(value.link, true)
  writer.arrayCount(value.topics.length, true)
  for (const element of value.topics) writeListLinkErasuresRequestTopic(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultListLinkErasuresRequestTopic(): ListLinkErasuresRequestTopic {
  return {
    name: '',
    digest: '',
  }
}

function readListLinkErasuresRequestTopic(reader: Reader, _version: number): ListLinkErasuresRequestTopic {
  const name = reader.string(true)
  const digest = reader.string(true)
  reader.skipTags()
  return { name, digest }
}

function writeListLinkErasuresRequestTopic(writer: Writer, _version: number, value: ListLinkErasuresRequestTopic): void {
  writer.string(value.name, true)
  writer.string(value.digest, true)
  writer.unsignedVarint(0)
}

// ── ListLinkErasuresResponse (1000) 0 ──

export interface ListLinkErasuresResponse extends Infer<typeof schema.ListLinkErasuresResponse> {}
export type ListLinkErasuresResponseTopic = ListLinkErasuresResponse['topics'][number]
export type ListLinkErasuresResponseTopicRequest = ListLinkErasuresResponseTopic['requests'][number]

export function defaultListLinkErasuresResponse(): ListLinkErasuresResponse {
  return {
    errorCode: 0,
    errorMessage: '',
    hasInvalidRequests: false,
    isReplaced: false,
    topics: [],
  }
}

export function readListLinkErasuresResponse(reader: Reader, version: number): ListLinkErasuresResponse {
  const errorCode = reader.int16()
  const errorMessage = reader.nullableString(true)
  const hasInvalidRequests = reader.bool()
  const isReplaced = reader.bool()
  const topicsCount = reader.arrayCount(true, 5)
  const topics: ListLinkErasuresResponseTopic[] = []
  for (let index = 0; index < topicsCount; index++) topics.push(readListLinkErasuresResponseTopic(reader, version))
  reader.skipTags()
  return { errorCode, errorMessage, hasInvalidRequests, isReplaced, topics }
}

export function writeListLinkErasuresResponse(writer: Writer, version: number, value: ListLinkErasuresResponse): void {
  writer.errorCode(value.errorCode)
  writer.string(value.errorMessage, true)
  writer.bool(value.hasInvalidRequests)
  writer.bool(value.isReplaced)
  writer.arrayCount(value.topics.length, true)
  for (const element of value.topics) writeListLinkErasuresResponseTopic(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultListLinkErasuresResponseTopic(): ListLinkErasuresResponseTopic {
  return {
    errorCode: 0,
    digest: '',
    requests: [],
  }
}

function readListLinkErasuresResponseTopic(reader: Reader, version: number): ListLinkErasuresResponseTopic {
  const errorCode = reader.int16()
  const digest = reader.string(true)
  const requestsCount = reader.arrayCount(true, 5)
  const requests: ListLinkErasuresResponseTopicRequest[] = []
  for (let index = 0; index < requestsCount; index++) requests.push(readListLinkErasuresResponseTopicRequest(reader, version))
  reader.skipTags()
  return { errorCode, digest, requests }
}

function writeListLinkErasuresResponseTopic(writer: Writer, version: number, value: ListLinkErasuresResponseTopic): void {
  writer.errorCode(value.errorCode)
  writer.string(value.digest, true)
  writer.arrayCount(value.requests.length, true)
  for (const element of value.requests) writeListLinkErasuresResponseTopicRequest(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultListLinkErasuresResponseTopicRequest(): ListLinkErasuresResponseTopicRequest {
  return {
    id: '',
    originalId: '',
    isComplete: false,
    reportState: 0,
  }
}

function readListLinkErasuresResponseTopicRequest(reader: Reader, _version: number): ListLinkErasuresResponseTopicRequest {
  const id = reader.string(true)
  const originalId = reader.string(true)
  const isComplete = reader.bool()
  const reportState = reader.int8()
  reader.skipTags()
  return { id, originalId, isComplete, reportState }
}

function writeListLinkErasuresResponseTopicRequest(writer: Writer, _version: number, value: ListLinkErasuresResponseTopicRequest): void {
  writer.string(value.id, true)
  writer.string(value.originalId, true)
  writer.bool(value.isComplete)
  writer.int8(value.reportState)
  writer.unsignedVarint(0)
}

// ── ReportLinkErasureRequest (1002) 0 ──

export interface ReportLinkErasureRequest extends Infer<typeof schema.ReportLinkErasureRequest> {}

export function defaultReportLinkErasureRequest(): ReportLinkErasureRequest {
  return {
    clusterId: '',
    link: '',
    id: '',
    topic: '',
    isDone: false,
  }
}

export function readReportLinkErasureRequest(reader: Reader, _version: number): ReportLinkErasureRequest {
  const clusterId = reader.string(true)
  const link = reader.string(true)
  const id = reader.string(true)
  const topic = reader.string(true)
  const isDone = reader.bool()
  reader.skipTags()
  return { clusterId, link, id, topic, isDone }
}

export function writeReportLinkErasureRequest(writer: Writer, _version: number, value: ReportLinkErasureRequest): void {
  writer.string(value.clusterId, true)
  writer.string(value.link, true)
  writer.string(value.id, true)
  writer.string(value.topic, true)
  writer.bool(value.isDone)
  writer.unsignedVarint(0)
}

// ── ReportLinkErasureResponse (1002) 0 ──

export interface ReportLinkErasureResponse extends Infer<typeof schema.ReportLinkErasureResponse> {}

export function defaultReportLinkErasureResponse(): ReportLinkErasureResponse {
  return {
    errorCode: 0,
    errorMessage: '',
  }
}

export function readReportLinkErasureResponse(reader: Reader, _version: number): ReportLinkErasureResponse {
  const errorCode = reader.int16()
  const errorMessage = reader.nullableString(true)
  reader.skipTags()
  return { errorCode, errorMessage }
}

export function writeReportLinkErasureResponse(writer: Writer, _version: number, value: ReportLinkErasureResponse): void {
  writer.errorCode(value.errorCode)
  writer.string(value.errorMessage, true)
  writer.unsignedVarint(0)
}
