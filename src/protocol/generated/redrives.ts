// From ../messages/redrives.ts. Written by scripts/generate-codecs.ts: change the source and run `npm run generate`.

import type * as schema from '../messages/redrives.ts'
import type { Reader } from '../reader.ts'
import type { Infer } from '../schema.ts'
import type { Writer } from '../writer.ts'

// ── ListTopicServicesRequest (1011) 0 ──

export interface ListTopicServicesRequest extends Infer<typeof schema.ListTopicServicesRequest> {}

export function defaultListTopicServicesRequest(): ListTopicServicesRequest {
  return {
    topic: '',
  }
}

export function readListTopicServicesRequest(reader: Reader, _version: number): ListTopicServicesRequest {
  const topic = reader.string(true)
  reader.skipTags()
  return { topic }
}

export function writeListTopicServicesRequest(writer: Writer, _version: number, value: ListTopicServicesRequest): void {
  writer.string(value.topic, true)
  writer.unsignedVarint(0)
}

// ── ListTopicServicesResponse (1011) 0 ──

export interface ListTopicServicesResponse extends Infer<typeof schema.ListTopicServicesResponse> {}

export function defaultListTopicServicesResponse(): ListTopicServicesResponse {
  return {
    errorCode: 0,
    errorMessage: '',
    services: [],
  }
}

export function readListTopicServicesResponse(reader: Reader, _version: number): ListTopicServicesResponse {
  const errorCode = reader.int16()
  const errorMessage = reader.nullableString(true)
  const servicesCount = reader.arrayCount(true, 1)
  const services = reader.stringArray(servicesCount, true)
  reader.skipTags()
  return { errorCode, errorMessage, services }
}

export function writeListTopicServicesResponse(writer: Writer, _version: number, value: ListTopicServicesResponse): void {
  writer.errorCode(value.errorCode)
  writer.string(value.errorMessage, true)
  writer.arrayCount(value.services.length, true)
  writer.stringArray(value.services, true)
  writer.unsignedVarint(0)
}

// ── RedriveDeadLettersRequest (1010) 0 ──

export interface RedriveDeadLettersRequest extends Infer<typeof schema.RedriveDeadLettersRequest> {}
export type RedriveDeadLettersRequestLetter = RedriveDeadLettersRequest['letters'][number]

export function defaultRedriveDeadLettersRequest(): RedriveDeadLettersRequest {
  return {
    isShareGroup: false,
    name: '',
    topic: '',
    partition: 0,
    deadLetterTopic: '',
    deadLetterPartition: 0,
    letters: [],
  }
}

export function readRedriveDeadLettersRequest(reader: Reader, version: number): RedriveDeadLettersRequest {
  const isShareGroup = reader.bool()
  const name = reader.string(true)
  const topic = reader.string(true)
  const partition = reader.id()
  const deadLetterTopic = reader.string(true)
  const deadLetterPartition = reader.int32()
  const lettersCount = reader.arrayCount(true, 17)
  const letters: RedriveDeadLettersRequestLetter[] = []
  for (let index = 0; index < lettersCount; index++) letters.push(readRedriveDeadLettersRequestLetter(reader, version))
  reader.skipTags()
  return { isShareGroup, name, topic, partition, deadLetterTopic, deadLetterPartition, letters }
}

export function writeRedriveDeadLettersRequest(writer: Writer, version: number, value: RedriveDeadLettersRequest): void {
  writer.bool(value.isShareGroup)
  writer.string(value.name, true)
  writer.string(value.topic, true)
  writer.int32(value.partition)
  writer.string(value.deadLetterTopic, true)
  writer.int32(value.deadLetterPartition)
  writer.arrayCount(value.letters.length, true)
  for (const element of value.letters) writeRedriveDeadLettersRequestLetter(writer, version, element)
  writer.unsignedVarint(0)
}

export function defaultRedriveDeadLettersRequestLetter(): RedriveDeadLettersRequestLetter {
  return {
    offset: 0,
    sourceOffset: 0,
  }
}

function readRedriveDeadLettersRequestLetter(reader: Reader, _version: number): RedriveDeadLettersRequestLetter {
  const offset = reader.int64()
  const sourceOffset = reader.int64()
  reader.skipTags()
  return { offset, sourceOffset }
}

function writeRedriveDeadLettersRequestLetter(writer: Writer, _version: number, value: RedriveDeadLettersRequestLetter): void {
  writer.int64(value.offset)
  writer.int64(value.sourceOffset)
  writer.unsignedVarint(0)
}

// ── RedriveDeadLettersResponse (1010) 0 ──

export interface RedriveDeadLettersResponse extends Infer<typeof schema.RedriveDeadLettersResponse> {}

export function defaultRedriveDeadLettersResponse(): RedriveDeadLettersResponse {
  return {
    errorCode: 0,
    errorMessage: '',
    skipped: [],
    reason: '',
  }
}

export function readRedriveDeadLettersResponse(reader: Reader, _version: number): RedriveDeadLettersResponse {
  const errorCode = reader.int16()
  const errorMessage = reader.nullableString(true)
  const skippedCount = reader.arrayCount(true, 8)
  const skipped = reader.int64Array(skippedCount)
  const reason = reader.string(true)
  reader.skipTags()
  return { errorCode, errorMessage, skipped, reason }
}

export function writeRedriveDeadLettersResponse(writer: Writer, _version: number, value: RedriveDeadLettersResponse): void {
  writer.errorCode(value.errorCode)
  writer.string(value.errorMessage, true)
  writer.arrayCount(value.skipped.length, true)
  writer.int64Array(value.skipped)
  writer.string(value.reason, true)
  writer.unsignedVarint(0)
}
