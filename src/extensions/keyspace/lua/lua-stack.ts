import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { type LuaApi, SCRATCH, SCRATCH_BYTES, type WasmInstance } from './wasm-instance.ts'

/** The pseudo-index of the table of globals. */
export const GLOBALS = -10_002
/** By type code. The only userdata that a script can reach is `cjson.null`. */
const TYPES = [
  'nil',
  'boolean',
  'userdata',
  'number',
  'string',
  'table',
  'function',
  'userdata',
  'thread',
] as const
type LuaType = (typeof TYPES)[number]

const CALL_WORK = 0.25
const STRING_BYTES_PER_WORK = 512
/** Up to this length, a loop copies or compares a string faster than Buffer's native methods do. */
const SHORT_STRING_BYTES = 48
const RECENT_STRINGS = 256
// Positions in Lua's structures. Reading them is several times faster than a call into WebAssembly.
const STATE = { top: 8, base: 12 }
const VALUE = { type: 8, bytes: 16 }
const STRING = { hash: 8, length: 12, text: 16 }
const TABLE = { nodeBits: 7, nodes: 16 }
/** Positions in `lua_Debug`. */
const DEBUG = { source: 16, currentLine: 20 }

/** Short strings by their Lua hash. Scripts pass the same command names and keys repeatedly. */
const recentStrings = new Array<ByteString>(RECENT_STRINGS).fill('')

/** Implements a Lua function. The arguments are on the stack. Returns the number of results that it pushed. */
export type HostFunction = (lua: LuaStack) => number

/** Functions and constants for a Lua table. */
export type Library = Readonly<Record<string, HostFunction | ByteString | number | null>>

/** Typed access to the value stack of one Lua coroutine. Table access is raw, so it never runs Lua code. */
export class LuaStack {
  readonly api: LuaApi
  /** The `lua_State` pointer. */
  readonly state: number
  readonly #wasm: WasmInstance

  constructor(wasm: WasmInstance, state: number) {
    this.api = wasm.api
    this.state = state
    this.#wasm = wasm
  }

  /** Charges work that JavaScript does for the script. A count from corrupt memory must not refund work. */
  spend(work: number): void {
    this.#wasm.meter.spend(Math.abs(work))
  }

  get top(): number {
    return (this.#read(this.state + STATE.top) - this.#read(this.state + STATE.base)) / VALUE.bytes
  }

  pop(count = 1): void {
    this.api.lua_settop(this.state, -count - 1)
  }

  /** Makes space for a few more values. Call it for each level of recursion, and for each of many results. */
  reserve(): void {
    if (this.api.lua_checkstack(this.state, 8) === 0) throw new RangeError('Lua stack overflow')
  }

  type(index: number): LuaType {
    return index > this.top ? 'nil' : (TYPES[this.#read(this.#addressOf(index) + VALUE.type)] ?? 'nil')
  }

  checkType(index: number, type: LuaType): void {
    this.api.luaL_checktype(this.state, index, TYPES.indexOf(type))
  }

  boolean(index: number): boolean {
    return this.api.lua_toboolean(this.state, index) !== 0
  }

  /** Raises a Lua error unless the value is a number or a numeric string. */
  number(index: number): number {
    if (this.type(index) === 'number') return this.#wasm.view.getFloat64(this.#addressOf(index), true)
    return this.api.luaL_checknumber(this.state, index)
  }

  /** Converts a number to a 64-bit integer as C does on x86-64, where an overflow yields the minimum. */
  int64(index: number): bigint {
    const value = this.number(index)
    return BigInt(Math.abs(value) < 2 ** 63 ? Math.trunc(value) : -(2 ** 63))
  }

  /** Converts a number in place. Raises a Lua error for any other value that is not a string. */
  string(index: number): ByteString {
    const { memory } = this.#wasm
    if (this.type(index) !== 'string') this.api.luaL_checklstring(this.state, index, 0)
    const header = this.#read(this.#addressOf(index))
    const start = header + STRING.text
    const length = this.#read(header + STRING.length)
    if (length > SHORT_STRING_BYTES) {
      this.spend(length / STRING_BYTES_PER_WORK)
      return memory.toString('latin1', start, start + length)
    }
    const slot = this.#read(header + STRING.hash) & (RECENT_STRINGS - 1)
    const recent = recentStrings[slot]!
    let isEqual = recent.length === length
    for (let at = 0; isEqual && at < length; at++) isEqual = recent.charCodeAt(at) === memory[start + at]
    if (!isEqual) recentStrings[slot] = memory.latin1Slice(start, start + length)
    return recentStrings[slot]!
  }

  /** Returns false only if the table is a plain array. */
  mayHaveFields(index: number): boolean {
    const table = this.#read(this.#addressOf(index))
    const firstNode = this.#read(table + TABLE.nodes)
    return (
      this.#wasm.memory[table + TABLE.nodeBits] !== 0 || TYPES[this.#read(firstNode + VALUE.type)] !== 'nil'
    )
  }

  /** Pushes undefined as nil, and null as `cjson.null`. Returns 1, which a host function can return. */
  push(value: ByteString | number | boolean | null | undefined): 1 {
    if (typeof value === 'string') this.#pushString(value)
    else if (typeof value === 'number') this.api.lua_pushnumber(this.state, value)
    else if (typeof value === 'boolean') this.api.lua_pushboolean(this.state, Number(value))
    else if (value === null) this.api.lua_pushlightuserdata(this.state, 0)
    else this.api.lua_pushnil(this.state)
    return 1
  }

  /** Only for setting up the VM, because the function is never released. */
  pushFunction(implementation: HostFunction): void {
    const pointer = this.#wasm.addFunction((state) => {
      this.spend(CALL_WORK)
      return implementation(state === this.state ? this : new LuaStack(this.#wasm, state))
    })
    this.api.lua_pushcclosure(this.state, pointer, 0)
  }

  /** Pops a C function that has no upvalues, so that its replacement can delegate to it. */
  popFunction(): HostFunction {
    const original = this.#wasm.functionAt(this.api.lua_tocfunction(this.state, -1))
    this.pop()
    return (lua) => original(lua.state)
  }

  pushTable(arrayLength = 0): void {
    this.reserve()
    this.api.lua_createtable(this.state, arrayLength, 0)
  }

  /** Pushes a field of the table at an absolute index, and returns the field's type. */
  getField(table: number, key: ByteString | number): LuaType {
    if (typeof key === 'number') this.api.lua_rawgeti(this.state, table, key)
    else {
      this.push(key)
      this.api.lua_rawget(this.state, table)
    }
    return this.type(-1)
  }

  /** Pops a value and its key, and stores them in the table, which by default is right below them. */
  setField(table = -3): void {
    this.api.lua_rawset(this.state, table)
  }

  /** Pops a value, and stores it in the table, which by default is right below it. */
  setElement(key: number, table = -2): void {
    this.api.lua_rawseti(this.state, table, key)
  }

  /** Calls `visit` with the stack indexes of each key and value of the table at an absolute index. */
  forEach(table: number, visit: (key: number, value: number) => void): void {
    this.reserve()
    this.push(undefined)
    const key = this.top
    while (this.api.lua_next(this.state, table) !== 0) {
      this.spend(CALL_WORK)
      visit(key, key + 1)
      this.pop()
    }
  }

  /** Returns the number of keys and the highest key, which is NaN unless all keys are positive integers. */
  measure(table: number): { count: number; last: number } {
    const size = { count: 0, last: 0 }
    this.forEach(table, (index) => {
      const key = this.type(index) === 'number' ? this.number(index) : 0
      size.count++
      size.last = Number.isInteger(key) && key > 0 ? Math.max(size.last, key) : Number.NaN
    })
    return size
  }

  /** Compiles source text. Pushes the function and returns true, or pushes a message and returns false. */
  compile(source: ByteString, name: ByteString): boolean {
    // Lua trusts bytecode, which it recognizes by the first byte. After a space, that byte is a syntax error.
    const text = source[0] === '\x1b' ? ` ${source}` : source
    // The name stays on the stack because the parser does not protect it from garbage collection.
    const status = this.api.luaL_loadbuffer(
      this.state,
      this.#pin(text),
      text.length,
      this.#pin(cString(name)),
    )
    this.api.lua_replace(this.state, -3)
    this.pop()
    return status === 0
  }

  /** Returns the chunk name and line of a function on the call stack. The line is -1 for a C function. */
  location(level: number): { source: ByteString; line: number } | undefined {
    const { memory } = this.#wasm
    const fields = this.#pin('Sl')
    const exists = this.api.lua_getstack(this.state, level, SCRATCH) !== 0
    if (exists) this.api.lua_getinfo(this.state, fields, SCRATCH)
    this.pop()
    if (!exists) return undefined
    const start = memory.readUInt32LE(SCRATCH + DEBUG.source)
    const source = cString(memory.toString('latin1', start, start + SCRATCH_BYTES))
    return { source, line: memory.readInt32LE(SCRATCH + DEBUG.currentLine) }
  }

  /** Raises the value on top of the stack as a Lua error. */
  raise(): never {
    return this.api.lua_error(this.state) as never
  }

  /** Raises a Lua error that starts with the caller's line. */
  fail(message: ByteString): never {
    // Unwinding is slow, and a recursive host function holds stack slots in proportion to its depth.
    this.spend(2 * this.top)
    this.api.luaL_where(this.state, 1)
    this.push(message)
    this.api.lua_concat(this.state, 2)
    return this.raise()
  }

  failArgument(index: number, message: ByteString): never {
    return this.api.luaL_argerror(this.state, index, this.#pin(message)) as never
  }

  #read(address: number): number {
    return this.#wasm.view.getUint32(address, true)
  }

  /** Does not accept pseudo-indexes. */
  #addressOf(index: number): number {
    return index > 0
      ? this.#read(this.state + STATE.base) + (index - 1) * VALUE.bytes
      : this.#read(this.state + STATE.top) + index * VALUE.bytes
  }

  /** Pushes a string, and returns its address. */
  #pin(text: ByteString): number {
    this.push(text)
    return this.api.lua_tolstring(this.state, -1, 0)
  }

  #pushString(text: ByteString): void {
    const { memory } = this.#wasm
    const start = text.length > SCRATCH_BYTES ? this.api.malloc(text.length) : SCRATCH
    if (text.length > SHORT_STRING_BYTES) {
      this.spend(text.length / STRING_BYTES_PER_WORK)
      memory.write(text, start, 'latin1')
    } else for (let index = 0; index < text.length; index++) memory[start + index] = text.charCodeAt(index)
    this.api.lua_pushlstring(this.state, start, text.length)
    if (start !== SCRATCH) this.api.free(start)
  }
}

/** Returns the text before the first zero byte. */
export function cString(text: ByteString): ByteString {
  const end = text.indexOf('\0')
  return end < 0 ? text : text.slice(0, end)
}
