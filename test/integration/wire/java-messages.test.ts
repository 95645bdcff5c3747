import { describe, expect, test } from 'vitest'
import { FAMILIES } from '../../../src/protocol/messages/all-schemas.ts'
import { Reader } from '../../../src/protocol/reader.ts'
import type { AnyField, Fields } from '../../../src/protocol/schema.ts'
import { capturedLines } from '../../support/data/captured-file-reader.ts'
import { sized } from '../../support/runtime/test-size.ts'
import type { Codec, Values } from './message-codec-helpers.ts'
import { CODEC_OF, CODECS, decodes, encode, fieldsAt, isNullable } from './message-codec-helpers.ts'

/*
 * Tests every message version as encoded by Kafka's Java classes. In a `full` sample, each value is derived
 * from its field name. In a `sparse` sample, nullable fields are null, arrays have one element, and other
 * fields have their defaults.
 */

interface Golden {
  readonly codec: Codec
  readonly version: number
  readonly full: boolean
  readonly bytes: Buffer
}

const GOLDEN: readonly Golden[] = capturedLines('java-messages').map(([name, version, filling, base64]) => ({
  codec: CODEC_OF.get(name!)!,
  version: Number(version),
  full: filling === 'full',
  bytes: Buffer.from(base64 ?? '', 'base64'),
}))

/** FNV-1a, 31 bits. */
function hash(name: string): number {
  let value = 0x811c9dc5
  for (const byte of Buffer.from(name)) value = Math.imul(value ^ byte, 16777619)
  return value & 0x7fffffff
}

function scalar(field: AnyField, name: string, index: number): unknown {
  const number = hash(name)
  const text = index === 0 ? name : `${name}${index}`
  switch (field.type) {
    case 'bool':
      return field.default !== true
    case 'int8':
      return (number % 100) + 1 + index
    case 'int16':
      return (number % 30000) + 1 + index
    case 'uint16':
      return ((number % 2000000000) + 1 + index) & 0xffff
    case 'int32':
      return (number % 2000000000) + 1 + index
    case 'int64':
      return number * 1000003 + index
    case 'float64':
      return number / 8 + index
    case 'string':
      return text
    case 'uuid': {
      const bytes = Buffer.alloc(16)
      bytes.writeBigInt64BE(BigInt(hash(text)) * 1000003n, 0)
      bytes.writeBigInt64BE(BigInt(hash(text)) + 1n, 8)
      return bytes.latin1Slice(0, 16)
    }
    default:
      return Buffer.from(name)
  }
}

/** Tagged fields from this number on are Millrace's own. */
const MILLRACE_TAG_MIN = 10_000

function expectFields(fields: Fields, version: number, full: boolean, index: number, actual: Values): void {
  for (const [name, field] of fieldsAt(fields, version)) {
    const value = actual[name]
    const isUnknownToKafka = (field.tag ?? 0) >= MILLRACE_TAG_MIN
    if (isUnknownToKafka) {
      expect(value, name).toBe(field.default)
    } else if (!full && isNullable(field, version)) {
      expect(value, name).toBeNull()
    } else if (field.type === 'array') {
      const element = field.element!
      expect(value, name).toHaveLength(full ? 2 : 1)
      for (const [position, item] of (value as unknown[]).entries()) {
        if (element.fields) expectFields(element.fields, version, full, position, item as Values)
        else expect(item, name).toEqual(scalar(element, name, position))
      }
    } else if (field.type === 'struct') {
      expectFields(field.fields!, version, full, index, value as Values)
    } else if (full) {
      expect(value, name).toEqual(scalar(field, name, index))
    }
  }
}

function readable(golden: Golden, bytes: Buffer): boolean {
  return decodes(() => golden.codec.read(new Reader(bytes), golden.version))
}

/** Kafka has no classes for the private APIs. */
const KAFKA_CODECS = CODECS.filter(({ name }) => !(name in FAMILIES.links || name in FAMILIES.redrives))

describe("messages encoded by Kafka's Java classes", () => {
  test('has a sample of every message version', () => {
    const present = new Set(GOLDEN.map((golden) => `${golden.codec.name} ${golden.version}`))
    for (const codec of KAFKA_CODECS)
      for (const version of codec.versions) expect(present).toContain(`${codec.name} ${version}`)
  })

  test.each(KAFKA_CODECS)('$name: decodes the expected values and round-trips byte for byte', (codec) => {
    for (const golden of GOLDEN) {
      if (golden.codec !== codec) continue
      const reader = new Reader(golden.bytes)
      const value = codec.read(reader, golden.version)
      expect(reader.bytesLeft, `unread bytes in version ${golden.version}`).toBe(0)
      expectFields(codec.message.fields, golden.version, golden.full, 0, value)
      expect(encode(codec, golden.version, value).toString('hex')).toBe(golden.bytes.toString('hex'))
    }
  })

  test('rejects a message truncated at any position', () => {
    for (const golden of GOLDEN) {
      for (let length = 0; length < golden.bytes.length; length++) {
        if (readable(golden, golden.bytes.subarray(0, length))) {
          expect.unreachable(`${golden.codec.name} ${golden.version} was read from ${length} bytes`)
        }
      }
    }
  })

  test('decodes or cleanly rejects a message with any bit flipped', () => {
    for (const golden of GOLDEN) {
      const bytes = Buffer.from(golden.bytes)
      for (let bit = 0; bit < bytes.length * 8; bit += sized(7, 1)) {
        bytes[bit >> 3]! ^= 1 << (bit & 7)
        readable(golden, bytes)
        bytes[bit >> 3]! ^= 1 << (bit & 7)
      }
    }
  })
})
