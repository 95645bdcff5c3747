import type { ByteString } from '../../../../endpoint/resp-reply.ts'
import { cString, type Library, type LuaStack } from '../lua-stack.ts'
import { decodeNumber, encodeNumber, type NumberKind } from './binary-numbers.ts'

// The work for each character of a format.
const PARSE_WORK = 3
const FIELD_WORK = 1 / 16
/** Encoding a number, and decoding one of over 4 bytes or a float, is slower. */
const CONVERSION_WORK = 2
const RECENT_LENGTH_MAX = 64
/** The default size of each format option on x86-64. */
const SIZES: Readonly<Record<string, number>> = {
  b: 1,
  B: 1,
  h: 2,
  H: 2,
  i: 4,
  I: 4,
  l: 8,
  L: 8,
  T: 8,
  f: 4,
  d: 8,
  x: 1,
  c: 1,
  s: 0,
}

interface Field {
  readonly option: string
  /** Zero for a string of variable length. */
  readonly size: number
  /** Undefined for strings and padding. */
  readonly kind: NumberKind | undefined
  readonly isBigEndian: boolean
}

/** The last format. Redisson unpacks every element of a sorted set with the same one. */
let recent: { readonly format: ByteString; readonly fields: readonly Field[] } = { format: '', fields: [] }

/** The `struct` table, without the alignment option `!`. */
export const STRUCT: Library = {
  pack(lua) {
    let packed = ''
    let index = 2
    for (const field of parseFormat(lua)) {
      const { option, size, kind } = field
      lua.spend(CONVERSION_WORK)
      if (kind !== undefined) packed += reorder(encodeNumber(lua.number(index++), kind, size), field)
      else if (option !== 'x') {
        const text = lua.string(index++)
        if (text.length < size) lua.failArgument(index, 'string too short')
        packed += text.slice(0, size || text.length)
      }
      if (option === 'x' || option === 's') packed += '\0'
    }
    return lua.push(packed)
  },
  unpack(lua) {
    const packed = lua.string(2)
    const argumentCount = lua.top
    let position = lua.type(3) === 'nil' ? 0 : (lua.number(3) | 0) - 1
    if (position < 0) lua.failArgument(3, 'offset must be 1 or greater')
    for (const field of parseFormat(lua)) {
      let { option, size, kind } = field
      if (option === 's') size = cString(packed.slice(position)).length + 1
      else if (size === 0) {
        if (lua.top === argumentCount || lua.type(-1) !== 'number')
          lua.fail("format 'c0' needs a previous size")
        size = Math.trunc(lua.number(-1))
        lua.pop()
      }
      if (!(size >= 0 && position + size <= packed.length)) lua.failArgument(2, 'data string too short')
      lua.reserve()
      if (kind !== undefined) lua.push(unpackNumber(lua, packed, position, field))
      else if (option !== 'x') lua.push(packed.slice(position, position + size - (option === 's' ? 1 : 0)))
      position += size
    }
    lua.push(position + 1)
    return lua.top - argumentCount
  },
  size(lua) {
    let total = 0
    for (const { size } of parseFormat(lua)) total += size || lua.failArgument(1, 'option has no fixed size')
    return lua.push(total)
  },
}

function parseFormat(lua: LuaStack): readonly Field[] {
  const format = lua.string(1)
  const isRecent = format === recent.format
  lua.spend(format.length * (isRecent ? FIELD_WORK : PARSE_WORK))
  if (isRecent) return recent.fields
  const fields: Field[] = []
  let isBigEndian = false
  for (const [text] of format.matchAll(/[iI][1-8]|c\d{1,9}|./gs)) {
    const option = text[0]!
    if (option === '<' || option === '>') isBigEndian = option === '>'
    else if (option !== ' ') {
      const size = text.length > 1 ? Number(text.slice(1)) : SIZES[option]
      if (size === undefined) lua.failArgument(1, `invalid format option '${option}'`)
      fields.push({ option, size, kind: kindOf(option), isBigEndian })
    }
  }
  if (format.length <= RECENT_LENGTH_MAX) recent = { format, fields }
  return fields
}

function unpackNumber(lua: LuaStack, packed: ByteString, position: number, field: Field): number {
  const { kind, size, isBigEndian } = field
  if (kind === 'float' || size > 4) {
    lua.spend(CONVERSION_WORK)
    return decodeNumber(reorder(packed.slice(position, position + size), field), kind!)
  }
  let bits = 0
  for (let index = 0; index < size; index++)
    bits = (bits << 8) | packed.charCodeAt(position + (isBigEndian ? index : size - 1 - index))
  const unusedBits = 32 - 8 * size
  return kind === 'signed' ? (bits << unusedBits) >> unusedBits : bits >>> 0
}

function kindOf(option: string): NumberKind | undefined {
  if ('fd'.includes(option)) return 'float'
  if ('bhil'.includes(option)) return 'signed'
  return 'BHILT'.includes(option) ? 'unsigned' : undefined
}

function reorder(bytes: ByteString, { isBigEndian }: Field): ByteString {
  return isBigEndian ? bytes : [...bytes].reverse().join('')
}
