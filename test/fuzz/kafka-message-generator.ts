import type { AnyField, Fields, Versions } from '../../src/protocol/schema.ts'
import type { Random } from './random.ts'

export type Values = { [name: string]: unknown }

/**
 * Values for generated messages. They name existing resources, so that requests pass the initial validation.
 */
export interface Dictionary {
  readonly texts: readonly string[]
  readonly ids: readonly string[]
  /** Generates the content of a records field. */
  records(random: Random): Buffer
}

const DEPTH_MAX = 4

/** Generates a message from its schema. Fields that are absent in `version` get their defaults. */
export function randomFields(
  random: Random,
  fields: Fields,
  version: number,
  dictionary: Dictionary,
  depth = 0,
): Values {
  const values: Values = {}
  for (const [name, field] of Object.entries(fields))
    values[name] = covers(field.versions, version)
      ? randomValue(random, field, version, dictionary, depth)
      : defaultOf(field)
  return values
}

function randomValue(
  random: Random,
  field: AnyField,
  version: number,
  dictionary: Dictionary,
  depth: number,
): unknown {
  if (field.nullable !== undefined && covers(field.nullable, version) && random.chance(0.2)) return null
  if (field.default !== undefined && random.chance(0.3)) return field.default
  switch (field.type) {
    case 'struct':
      return randomFields(random, field.fields!, version, dictionary, depth + 1)
    case 'array':
      return Array.from({ length: depth >= DEPTH_MAX ? 0 : arrayLength(random, depth) }, () =>
        field.element!.fields === undefined
          ? randomValue(random, field.element!, version, dictionary, depth + 1)
          : randomFields(random, field.element!.fields, version, dictionary, depth + 1),
      )
    case 'records':
      return dictionary.records(random)
    case 'bytes':
      return random.bytes(random.length(60))
    case 'string':
      return random.chance(0.85)
        ? random.pick(dictionary.texts)
        : random.bytes(random.length(80)).toString('latin1')
    case 'uuid':
      return random.chance(0.8) ? random.pick(dictionary.ids) : random.bytes(16).toString('latin1')
    case 'bool':
      return random.chance(0.5)
    case 'float64':
      return random.next() * 1e9
    default:
      return integer(random, BITS[field.type])
  }
}

const BITS = { int8: 8, int16: 16, uint16: 16, int32: 32, int64: 53 } as const

function arrayLength(random: Random, depth: number): number {
  return random.chance(0.02) ? random.below(depth === 0 ? 200 : 20) : random.below(4)
}

function integer(random: Random, bits: number): number {
  const half = 2 ** (bits - 1)
  if (random.chance(0.6)) return random.pick([0, 0, 1, 1, 2, 3, -1, -2, 5, 10])
  if (random.chance(0.5)) return random.pick([half - 1, -half, 1000, 100])
  return Math.floor(random.next() * half * 2) - half
}

/** Returns whether a version range includes `version`. */
export function covers(versions: Versions | true | 'none' | undefined, version: number): boolean {
  if (versions === undefined || versions === true) return true
  if (versions === 'none') return false
  const [first, last] = versions.replace('+', '').split('-').map(Number)
  return version >= first! && (versions.endsWith('+') || version <= (last ?? first!))
}

/** Returns the value of a field that is absent from a message. */
export function defaultOf(field: AnyField): unknown {
  if (field.default !== undefined) return field.default
  switch (field.type) {
    case 'array':
      return []
    case 'struct':
      return Object.fromEntries(
        Object.entries(field.fields!).map(([name, inner]) => [name, defaultOf(inner)]),
      )
    case 'bool':
      return false
    case 'string':
      return ''
    case 'uuid':
      return '\0'.repeat(16)
    case 'bytes':
    case 'records':
      return Buffer.alloc(0)
    default:
      return 0
  }
}
