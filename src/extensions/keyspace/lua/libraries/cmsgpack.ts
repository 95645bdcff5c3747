import type { ByteString } from '../../../../endpoint/resp-reply.ts'
import type { Library, LuaStack } from '../lua-stack.ts'
import { decodeNumber, encodeNumber, type NumberKind } from './binary-numbers.ts'

/** Redis encodes deeper tables as nil. */
const PACK_DEPTH_MAX = 16
const UNPACK_DEPTH_MAX = 1000
const VALUE_WORK = 1

/**
 * The MessagePack formats that start with a number or a length. The first `fixedCount` values are added to the
 * byte `fixed`. Others follow a byte that counts up from `sized`, with one byte value for each of `sizes`.
 */
const FORMATS = [
  { kind: 'unsigned', fixed: 0, fixedCount: 128, sized: 0xcc, sizes: [1, 2, 4, 8] },
  { kind: 'signed', fixed: 0, fixedCount: 0, sized: 0xd0, sizes: [1, 2, 4, 8] },
  { kind: 'float', fixed: 0, fixedCount: 0, sized: 0xca, sizes: [4, 8] },
  { kind: 'string', fixed: 0xa0, fixedCount: 32, sized: 0xd9, sizes: [1, 2, 4] },
  { kind: 'array', fixed: 0x90, fixedCount: 16, sized: 0xdc, sizes: [2, 4] },
  { kind: 'map', fixed: 0x80, fixedCount: 16, sized: 0xde, sizes: [2, 4] },
] as const
type Kind = (typeof FORMATS)[number]['kind']

/** The `cmsgpack` table. It does not use msgpackr, which requires strings to be UTF-8. */
export const CMSGPACK: Library = {
  pack(lua) {
    if (lua.top === 0) lua.failArgument(0, 'MessagePack pack needs input.')
    let packed = ''
    for (let index = 1; index <= lua.top; index++) packed += pack(lua, index, 0)
    return lua.push(packed)
  },
  unpack(lua) {
    const packed = lua.string(1)
    let position = 0
    const take = (size: number) => {
      position += size
      return position > packed.length
        ? lua.fail('Missing bytes in input.')
        : packed.slice(position - size, position)
    }
    let count = 0
    while (position < packed.length) count += unpack(lua, take, 0)
    return count
  },
}

function pack(lua: LuaStack, index: number, depth: number): ByteString {
  lua.spend(VALUE_WORK)
  const type = lua.type(index)
  if (type === 'boolean') return lua.boolean(index) ? '\xc3' : '\xc2'
  if (type === 'string') {
    const text = lua.string(index)
    return header('string', text.length) + text
  }
  if (type === 'number') {
    const value = lua.number(index)
    if (!Number.isInteger(value) || value >= 2 ** 63 || value < -(2 ** 63)) return header('float', value)
    if (value >= 0) return header('unsigned', value)
    return value >= -32 ? encodeNumber(value, 'signed', 1) : header('signed', value)
  }
  if (type !== 'table' || depth === PACK_DEPTH_MAX) return '\xc0'
  const { count, last } = lua.measure(index)
  let packed = header(count === last ? 'array' : 'map', count)
  if (count === last)
    for (let key = 1; key <= last; key++) {
      lua.getField(index, key)
      packed += pack(lua, lua.top, depth + 1)
      lua.pop()
    }
  else
    lua.forEach(index, (key, value) => {
      packed += pack(lua, key, depth + 1) + pack(lua, value, depth + 1)
    })
  return packed
}

/** Uses the shortest format that holds the value. */
function header(kind: Kind, value: number): ByteString {
  const { fixed, fixedCount, sized, sizes } = FORMATS.find((format) => format.kind === kind)!
  if (value >= 0 && value < fixedCount) return String.fromCharCode(fixed + value)
  const index = sizes.findIndex((size) =>
    kind === 'float'
      ? size === 8 || Math.fround(value) === value
      : value < 256 ** size && -2 * value <= 256 ** size,
  )
  return String.fromCharCode(sized + index) + encodeNumber(value, numberKind(kind), sizes[index]!)
}

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
function unpack(lua: LuaStack, take: (size: number) => ByteString, depth: number): 1 {
  lua.spend(VALUE_WORK)
  lua.reserve()
  if (depth > UNPACK_DEPTH_MAX) lua.fail(`MessagePack input has more than ${UNPACK_DEPTH_MAX} levels`)
  const byte = take(1).charCodeAt(0)
  if (byte === 0xc0) return lua.push(undefined)
  if (byte === 0xc2 || byte === 0xc3) return lua.push(byte === 0xc3)
  if (byte >= 0xe0) return lua.push(byte - 256)
  for (const { kind, fixed, fixedCount, sized, sizes } of FORMATS) {
    const size = byte < sized ? undefined : sizes[byte - sized]
    if (size === undefined && (byte < fixed || byte >= fixed + fixedCount)) continue
    const value = size === undefined ? byte - fixed : decodeNumber(take(size), numberKind(kind))
    if (kind !== 'array' && kind !== 'map') return lua.push(kind === 'string' ? take(value) : value)
    lua.pushTable()
    for (let key = 1; key <= value; key++) {
      if (kind === 'map') unpack(lua, take, depth + 1)
      else lua.push(key)
      unpack(lua, take, depth + 1)
      lua.setField()
    }
    return 1
  }
  return lua.fail('Bad data format in input.')
}

function numberKind(kind: Kind): NumberKind {
  return kind === 'signed' || kind === 'float' ? kind : 'unsigned'
}
