import { describe, expect, test } from 'vitest'
import { Reader } from '../../../src/protocol/reader.ts'
import type { AnyField, Fields } from '../../../src/protocol/schema.ts'
import { UnwritableError } from '../../../src/protocol/writer.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import type { Values } from './message-codec-helpers.ts'
import { CODECS, covers, decodes, encode, isNullable } from './message-codec-helpers.ts'
import { defaultOf, interpret } from './reference-encoder.ts'

const TEXTS = ['', 'a', 'topic-1', 'ünï', '😀', 'x'.repeat(63), 'y'.repeat(130), 'ß'.repeat(70)]

function integer(random: () => number, bits: number): number {
  const half = 2 ** (bits - 1)
  const edges = [0, -1, 1, half - 1, -half]
  return random() < 0.5 ? edges[Math.floor(random() * 5)]! : Math.floor(random() * half * 2) - half
}

/** Generates a valid value for a version. Fields that the version lacks get their defaults. */
function randomFields(fields: Fields, version: number, random: () => number, depth: number): Values {
  const entries = Object.entries(fields).map(([name, field]) => {
    const value = covers(field.versions, version)
      ? randomValue(field, version, random, depth)
      : defaultOf(field, version)
    return [name, value]
  })
  return Object.fromEntries(entries)
}

function randomValue(field: AnyField, version: number, random: () => number, depth: number): unknown {
  if (isNullable(field, version) && random() < 0.3) return null
  switch (field.type) {
    case 'struct':
      return randomFields(field.fields!, version, random, depth + 1)
    case 'array': {
      const element = field.element!
      const count = Math.floor(random() * (depth > 1 ? 3 : 4))
      return Array.from({ length: count }, () => {
        if (element.fields) return randomFields(element.fields, version, random, depth + 1)
        return randomValue(element, version, random, depth)
      })
    }
    case 'bool':
      return random() < 0.5
    case 'int8':
      return integer(random, 8)
    case 'int16':
      return integer(random, 16)
    case 'uint16':
      return Math.floor(random() * 65536)
    case 'int32':
      return integer(random, 32)
    case 'int64':
      return integer(random, 53)
    case 'float64':
      return random() * 1e9
    case 'uuid':
      return Buffer.from(Uint8Array.from({ length: 16 }, () => random() * 256)).toString('latin1')
    case 'string':
      return TEXTS[Math.floor(random() * TEXTS.length)]
    default:
      return Buffer.alloc(Math.floor(random() * 40), 1)
  }
}

const ROUNDS = 12

describe.each(CODECS)('$name', (codec) => {
  const { message } = codec
  const values = codec.versions.flatMap((version) => {
    const random = seededRandom(version * 7919 + codec.name.length)
    return Array.from({ length: ROUNDS }, () => ({
      version,
      value: randomFields(message.fields, version, random, 0),
    }))
  })

  test('encodes random values like the reference encoder, and decodes them back', () => {
    for (const { version, value } of values) {
      const bytes = encode(codec, version, value)
      expect(bytes.equals(interpret(message, version, value)), `bytes of version ${version}`).toBe(true)
      const reader = new Reader(bytes)
      expect(codec.read(reader, version)).toEqual(value)
      expect(reader.bytesLeft).toBe(0)
    }
  })

  test('A7: skips unknown tagged fields in every section', () => {
    for (const { version, value } of values) {
      if (!covers(message.flexible, version)) continue
      const reader = new Reader(interpret(message, version, value, true))
      expect(codec.read(reader, version)).toEqual(value)
      expect(reader.bytesLeft).toBe(0)
    }
  })

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  test('drops a field that the version lacks if it is ignorable, and throws otherwise', () => {
    const last = codec.versions.at(-1)!
    for (const version of codec.versions) {
      for (const [name, field] of Object.entries(message.fields)) {
        if (covers(field.versions, version) || field.type === 'struct') continue
        const value = defaultOf({ type: 'struct', fields: message.fields }, version) as Values
        for (const [other, otherField] of Object.entries(message.fields)) {
          const isRequired = covers(otherField.versions, version) && !isNullable(otherField, version)
          if (isRequired && value[other] === null)
            value[other] = defaultOf({ type: otherField.type } as AnyField, version)
        }
        const random = seededRandom(last)
        const nonNullable = { ...field, nullable: undefined } as unknown as AnyField
        let different = randomValue(nonNullable, version, random, 9)
        while (JSON.stringify(different) === JSON.stringify(value[name]))
          different = randomValue(nonNullable, version, random, 0)
        const write = () => encode(codec, version, { ...value, [name]: different })
        if (field.ignorable) expect(write().equals(encode(codec, version, value)), name).toBe(true)
        else expect(write, `${name} in ${version}`).toThrow(UnwritableError)
      }
    }
  })

  test('decodes corrupt bytes or rejects them as malformed', () => {
    const random = seededRandom(99)
    for (const { version, value } of values) {
      const bytes = encode(codec, version, value)
      for (let count = 0; count < 25 && bytes.length > 0; count++) {
        const corrupt = Buffer.from(bytes.subarray(0, Math.ceil(random() * bytes.length)))
        for (let changes = 0; changes < 3; changes++)
          corrupt[Math.floor(random() * corrupt.length)] = random() * 256
        decodes(() => codec.read(new Reader(corrupt), version))
      }
    }
  })
})
