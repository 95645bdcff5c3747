import * as consumerGroupRecords from '../../../src/protocol/generated/consumer-group-records.ts'
import * as groupRecords from '../../../src/protocol/generated/group-records.ts'
import * as generated from '../../../src/protocol/generated/index.ts'
import * as shareGroupRecords from '../../../src/protocol/generated/share-group-records.ts'
import * as streamsGroupRecords from '../../../src/protocol/generated/streams-group-records.ts'
import * as transactionRecords from '../../../src/protocol/generated/transaction-records.ts'
import { FAMILIES } from '../../../src/protocol/messages/all-schemas.ts'
import { MalformedError, type Reader } from '../../../src/protocol/reader.ts'
import type { AnyField, Fields, Message, Versions } from '../../../src/protocol/schema.ts'
import { Writer } from '../../../src/protocol/writer.ts'

/** A message schema with untyped codecs, so that tests can iterate over all messages. */
export interface Codec {
  readonly name: string
  readonly message: Message
  readonly versions: readonly number[]
  readonly read: (reader: Reader, version: number) => Values
  readonly write: (writer: Writer, version: number, value: Values) => void
}

export type Values = { [name: string]: unknown }

interface Range {
  readonly first: number
  readonly last: number
}

function parseRange(versions: Versions): Range {
  if (versions.endsWith('+')) return { first: Number.parseInt(versions, 10), last: Number.POSITIVE_INFINITY }
  const [first, last] = versions.split('-').map(Number)
  return { first: first!, last: last ?? first! }
}

export function covers(versions: Versions | 'none' | true | undefined, version: number): boolean {
  if (versions === 'none') return false
  if (versions === undefined || versions === true) return true
  const { first, last } = parseRange(versions)
  return version >= first && version <= last
}

export function isNullable(field: AnyField, version: number): boolean {
  return field.nullable !== undefined && covers(field.nullable, version)
}

export const CODECS: readonly Codec[] = Object.values(FAMILIES).flatMap((family) => {
  return Object.entries(family as Record<string, Message>).map(([name, message]) => {
    const { first, last } = parseRange(message.versions)
    const functions = {
      ...generated,
      ...consumerGroupRecords,
      ...groupRecords,
      ...shareGroupRecords,
      ...streamsGroupRecords,
      ...transactionRecords,
    } as unknown as Record<string, never>
    return {
      name,
      message,
      versions: Array.from({ length: last - first + 1 }, (_, index) => first + index),
      read: functions[`read${name}`]!,
      write: functions[`write${name}`]!,
    }
  })
})

export const CODEC_OF: ReadonlyMap<string, Codec> = new Map(CODECS.map((codec) => [codec.name, codec]))

/** Encodes a message body into one buffer. */
export function encode(codec: Codec, version: number, value: Values): Buffer {
  const writer = new Writer(true)
  codec.write(writer, version, value)
  return Buffer.from((writer.finish().pieces[0] as Buffer | undefined) ?? Buffer.alloc(0))
}

/** Returns the fields of a version in schema order. */
export function fieldsAt(fields: Fields, version: number): readonly [string, AnyField][] {
  return Object.entries(fields).filter(([, field]) => covers(field.versions, version))
}

/**
 * Returns true if `read` succeeds, and false if it throws `MalformedError`. Stack traces are disabled for
 * speed, so after any other error `read` runs again to throw with a stack.
 */
export function decodes(read: () => unknown): boolean {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    read()
    return true
  } catch (error) {
    if (error instanceof MalformedError) return false
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
  read()
  throw new Error('decoding failed once and then succeeded')
}
