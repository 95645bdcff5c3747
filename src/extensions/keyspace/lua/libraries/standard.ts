import type { ByteString } from '../../../../endpoint/resp-reply.ts'
import { LimitError } from '../../limit-error.ts'
import type { HostFunction, Library, LuaStack } from '../lua-stack.ts'
import { HEAP_BYTES_MAX, OUT_OF_MEMORY } from '../wasm-instance.ts'
import type { ScriptRun } from './redis.ts'

const ALL_RESULTS = -1
const RESULTS_MAX = 8000
const INT32_MAX = 2 ** 31 - 1
const FORMAT_DIRECTIVE = /%([-+ #0]{0,5})(\d{0,2})(?:\.(\d{0,2}))?(.?)/gs
const PLAIN_DECIMAL = /^-?\d{1,20}(?:\.\d{1,20})?$/
const RADIXES: Readonly<Record<string, number>> = { d: 10, i: 10, u: 10, o: 8, x: 16, X: 16 }

/** Replacements for global functions that are unsafe, or that behave differently in Redis. */
export function baseOverrides(original: (name: string) => HostFunction): Library {
  const unpack = original('unpack')
  const tonumber = original('tonumber')
  return {
    pcall(lua) {
      lua.api.luaL_checkany(lua.state, 1)
      if (protectedCall(lua, 1) || lua.type(2) !== 'table') return lua.top
      if (lua.getField(2, 'err') === 'string') lua.api.lua_replace(lua.state, 2)
      else lua.pop()
      return 2
    },
    // Runs the handler after unwinding. At the point of the error, the native stack may be nearly full, and
    // a command that the handler calls could overflow the stack in the middle of a write.
    xpcall(lua) {
      lua.api.luaL_checkany(lua.state, 2)
      lua.api.lua_settop(lua.state, 2)
      lua.api.lua_insert(lua.state, 1)
      if (protectedCall(lua, 2)) return lua.top - 1
      lua.api.lua_pushvalue(lua.state, 1)
      lua.api.lua_insert(lua.state, 3)
      lua.api.lua_pcall(lua.state, 1, 1, 0)
      return 2
    },
    loadstring(lua) {
      lua.spend(1)
      if (lua.compile(lua.string(1), lua.string(lua.type(2) === 'nil' ? 1 : 2))) return 1
      lua.push(undefined)
      lua.api.lua_insert(lua.state, -2)
      return 2
    },
    // The original's check of the result count can overflow.
    unpack(lua) {
      lua.checkType(1, 'table')
      const first = lua.type(2) === 'nil' ? 1 : lua.number(2)
      const last = lua.type(3) === 'nil' ? lua.api.lua_objlen(lua.state, 1) : lua.number(3)
      if (Math.trunc(first) > Math.trunc(last)) return 0
      const isSafe = first >= -INT32_MAX && last <= INT32_MAX && last - first < RESULTS_MAX
      return isSafe ? unpack(lua) : lua.fail('too many results to unpack')
    },
    // With a base, the original saturates at 32 bits.
    tonumber(lua) {
      const hasBase = lua.type(2) !== 'nil' && lua.number(2) !== 10
      // The C library parses with emulated 128-bit floats, which is more than ten times slower.
      const text = !hasBase && lua.type(1) === 'string' ? lua.string(1) : ''
      if (PLAIN_DECIMAL.test(text)) return lua.push(Number(text))
      tonumber(lua)
      if (!hasBase || lua.type(-1) === 'nil') return 1
      const value = Number.parseInt(lua.string(1), lua.number(2))
      return lua.push(Math.min(value < 0 ? value + 2 ** 64 : value, 2 ** 64))
    },
  }
}

/** Calls the function at `index` with the values above it, and replaces them with a status and the results. */
function protectedCall(lua: LuaStack, index: number): boolean {
  const hasSucceeded = lua.api.lua_pcall(lua.state, lua.top - index, ALL_RESULTS, 0) === 0
  lua.reserve()
  lua.push(hasSucceeded)
  lua.api.lua_insert(lua.state, index)
  return hasSucceeded
}

/** Replacements for functions of the `string` table. */
export function stringOverrides(original: (name: string) => HostFunction): Library {
  const format = original('format')
  return {
    // The original copies byte by byte, and would reach the work limit before 1 MB.
    rep(lua) {
      const text = lua.string(1)
      const count = Math.max(0, Number(lua.int64(2)))
      if (text.length * count > HEAP_BYTES_MAX) throw new LimitError(OUT_OF_MEMORY, 'lua')
      return lua.push(text.repeat(count))
    },
    // The original formats integers with 32 bits, too few for a time in milliseconds.
    format(lua) {
      let index = 1
      const template = lua.string(1)
      lua.spend(template.length / 8)
      const rewritten = template.replace(FORMAT_DIRECTIVE, (directive, flags, width, precision, type) => {
        if (directive !== '%%') index++
        if (RADIXES[type] === undefined || index > lua.top) return directive
        lua.spend(1)
        lua.push(formatInteger(lua.int64(index), type, flags, Number(width), precision))
        lua.api.lua_replace(lua.state, index)
        return '%s'
      })
      lua.push(rewritten)
      lua.api.lua_replace(lua.state, 1)
      return format(lua)
    },
  }
}

function formatInteger(
  value: bigint,
  type: string,
  flags: string,
  width: number,
  precision?: string,
): ByteString {
  const isSigned = type === 'd' || type === 'i'
  const magnitude = isSigned && value < 0 ? -value : BigInt.asUintN(64, value)
  let digits = (value === 0n ? '' : magnitude.toString(RADIXES[type])).padStart(Number(precision ?? 1), '0')
  let prefix = ''
  if (isSigned) prefix = value < 0 ? '-' : (['+', ' '].find((sign) => flags.includes(sign)) ?? '')
  else if (flags.includes('#') && type === 'o' && digits[0] !== '0') prefix = '0'
  else if (flags.includes('#') && RADIXES[type] === 16 && value !== 0n) prefix = '0x'
  if (flags.includes('-')) digits = digits.padEnd(width - prefix.length)
  else if (flags.includes('0') && precision === undefined)
    digits = digits.padStart(width - prefix.length, '0')
  const text = (prefix + digits).padStart(width)
  return type === 'X' ? text.toUpperCase() : text
}

/**
 * Replaces C's generator, whose state is part of the memory image and would repeat in every run. A seeded
 * sequence is that of POSIX `lrand48`, as in Redis.
 */
export function mathOverrides(currentRun: () => ScriptRun, random: () => number): Library {
  function next(): number {
    const run = currentRun()
    if (run.seed === undefined) return random()
    run.seed = BigInt.asUintN(48, run.seed * 0x5deece66dn + 11n)
    return (Number(run.seed >> 17n) % INT32_MAX) / INT32_MAX
  }
  return {
    randomseed(lua) {
      currentRun().seed = (lua.int64(1) << 16n) | 0x330en
      return 0
    },
    random(lua) {
      const count = lua.top
      if (count === 0) return lua.push(next())
      if (count > 2) return lua.fail('wrong number of arguments')
      const first = count === 1 ? 1 : lua.number(1) | 0
      const last = lua.number(count) | 0
      if (first > last) return lua.failArgument(count, 'interval is empty')
      return lua.push(first + Math.floor(next() * (last - first + 1)))
    },
  }
}
