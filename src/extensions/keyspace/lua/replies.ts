import type { ByteString, Reply } from '../../../endpoint/resp-reply.ts'
import { formatDouble } from '../commands/numbers.ts'
import { LimitError } from '../limit-error.ts'
import { cString, type LuaStack } from './lua-stack.ts'

const DEPTH_MAX = 100
const VALUE_WORK = 0.25
const TABLE_WORK = 1

/** Pushes a table with one field, such as `{err = message}`. */
export function pushTagged(lua: LuaStack, tag: string, value: ByteString | number): 1 {
  lua.pushTable()
  lua.push(tag)
  lua.push(value)
  lua.setField()
  return 1
}

/** Pushes the reply of a command. `isResp3` is the script's choice with `redis.setresp`, not the client's. */
export function pushReply(lua: LuaStack, reply: Reply, isResp3: boolean): 1 {
  lua.spend(VALUE_WORK)
  if (typeof reply !== 'object') return lua.push(typeof reply === 'bigint' ? Number(reply) : reply)
  if (reply === null || 'isNullArray' in reply) return lua.push(isResp3 ? undefined : false)
  if ('status' in reply) return pushTagged(lua, 'ok', reply.status)
  if ('error' in reply) return pushTagged(lua, 'err', reply.error)
  if ('double' in reply)
    return isResp3
      ? pushTagged(lua, 'double', Number(reply.double.replace('inf', 'Infinity')))
      : lua.push(reply.double)
  if ('length' in reply) return pushArray(lua, reply, isResp3)
  if ('pairs' in reply) return pushArray(lua, reply.pairs, isResp3, isResp3 ? 2 : 1)
  if (!isResp3) return pushArray(lua, 'set' in reply ? reply.set : reply.map, false)
  return 'set' in reply ? pushFields(lua, 'set', reply.set) : pushFields(lua, 'map', reply.map)
}

/** A step of 2 groups the items in pairs. */
function pushArray(lua: LuaStack, items: readonly Reply[], isResp3: boolean, step = 1): 1 {
  // RESP3 nulls leave holes, and then the result of `#` depends on how the table has grown.
  lua.pushTable(isResp3 ? 0 : items.length)
  for (let index = 0; index < items.length; index += step) {
    pushReply(lua, step === 1 ? items[index]! : items.slice(index, index + 2), isResp3)
    lua.setElement(index / step + 1)
  }
  return 1
}

/** Pushes `{map = {key = value}}` or `{set = {member = true}}`. */
function pushFields(lua: LuaStack, tag: 'map' | 'set', items: readonly Reply[]): 1 {
  lua.pushTable()
  lua.push(tag)
  lua.pushTable()
  for (const [index, item] of items.entries()) {
    pushReply(lua, item, true)
    if (tag === 'set') lua.push(true)
    if (tag === 'set' || index % 2 === 1) lua.setField()
  }
  lua.setField()
  return 1
}

/** Converts the value at an absolute index to the reply of a script. */
export function toReply(lua: LuaStack, index: number, isResp3: boolean, depth = 0): Reply {
  lua.spend(VALUE_WORK)
  switch (lua.type(index)) {
    case 'string':
      return lua.string(index)
    case 'number': {
      const value = Math.trunc(lua.number(index))
      return Number.isSafeInteger(value) ? value : lua.int64(index)
    }
    case 'boolean':
      return lua.boolean(index) ? 1 : isResp3 ? 0 : null
    case 'table': {
      if (depth === DEPTH_MAX)
        throw new LimitError(
          `ERR script exceeded the limit of ${DEPTH_MAX} nested tables in a reply and changed nothing`,
        )
      lua.spend(TABLE_WORK)
      lua.reserve()
      const { top } = lua
      const reply = tableToReply(lua, index, (item) => toReply(lua, item, isResp3, depth + 1))
      lua.api.lua_settop(lua.state, top)
      return reply
    }
    default:
      return null
  }
}

/** Leaves values on the stack. */
function tableToReply(lua: LuaStack, table: number, convert: (index: number) => Reply): Reply {
  const items: Reply[] = []
  if (lua.mayHaveFields(table)) {
    if (lua.getField(table, 'err') === 'string') return { error: cString(lua.string(-1)) }
    if (lua.getField(table, 'ok') === 'string') return { status: cString(lua.string(-1)) }
    if (lua.getField(table, 'double') === 'number') return { double: formatNumber(lua, -1) }
    if (lua.getField(table, 'map') === 'table') {
      lua.forEach(lua.top, (key, value) => items.push(convert(key), convert(value)))
      return { map: items }
    }
    if (lua.getField(table, 'set') === 'table') {
      lua.forEach(lua.top, (key) => items.push(convert(key)))
      return { set: items }
    }
  }
  const item = lua.top + 1
  while (lua.getField(table, items.length + 1) !== 'nil') {
    items.push(convert(item))
    lua.pop()
  }
  return items
}

/** Formats a number with 17 digits, as Redis does. Lua's own conversion keeps only 14. */
export function formatNumber(lua: LuaStack, index: number): ByteString {
  const value = lua.number(index)
  if (!Number.isSafeInteger(value)) lua.spend(5)
  // Only Lua's conversion shows the sign of a NaN.
  return Number.isNaN(value) ? lua.string(index) : formatDouble(value)
}
