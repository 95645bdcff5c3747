import { assert } from '../../../base/assert.ts'
import { BIT } from './libraries/bit.ts'
import { CJSON } from './libraries/cjson.ts'
import { CMSGPACK } from './libraries/cmsgpack.ts'
import { redisLibrary, type ScriptRun } from './libraries/redis.ts'
import { baseOverrides, mathOverrides, stringOverrides } from './libraries/standard.ts'
import { STRUCT } from './libraries/struct.ts'
import { GLOBALS, type HostFunction, type Library, type LuaStack } from './lua-stack.ts'

/**
 * Removes the unsafe globals, and puts the others behind read-only proxies. The proxies only reproduce Redis's
 * errors. Isolation comes from restoring the VM's memory before each run.
 */
const PRELUDE = `
local globals, setfenv = _G, setfenv
dofile, getfenv, load, loadfile, newproxy, print, globals.setfenv = nil
KEYS, ARGV = {nil, nil, nil, nil}, {nil, nil, nil, nil}

local function reject() error('Attempt to modify a readonly table', 2) end
local function protect(target)
  return setmetatable({}, {__index = target, __newindex = reject, __metatable = false})
end
for name in ('_G bit cjson cmsgpack coroutine math redis string struct table'):gmatch('%S+') do
  globals[name] = protect(globals[name])
end
getmetatable('').__metatable = protect({__index = string})
setmetatable(globals, {__index = function(_, name)
  error("Script attempted to access nonexistent global variable '" .. name .. "'", 2)
end})
setfenv(0, _G)

-- Postpone the first collection, so that a short script never pays for one.
collectgarbage('setpause', 1000)
collectgarbage()
collectgarbage('setpause', 200)
-- Finish each cycle in one step. Incremental steps fall behind large strings, which then fill the memory.
collectgarbage('setstepmul', 0)
return KEYS, ARGV`

/** Creates the globals of a script in a new VM. Leaves the tables KEYS and ARGV on the stack. */
export function openSandbox(lua: LuaStack, currentRun: () => ScriptRun, random: () => number): void {
  for (const name of ['base', 'math', 'string', 'table'] as const) {
    lua.pushFunction(() => lua.api[`luaopen_${name}`](lua.state))
    lua.api.lua_call(lua.state, 0, 0)
  }
  install(lua, '_G', baseOverrides)
  install(lua, 'string', stringOverrides)
  install(lua, 'math', () => mathOverrides(currentRun, random))
  install(lua, 'redis', () => redisLibrary(currentRun))
  install(lua, 'bit', () => BIT)
  install(lua, 'cjson', () => CJSON)
  install(lua, 'cmsgpack', () => CMSGPACK)
  install(lua, 'struct', () => STRUCT)
  assert(lua.compile(PRELUDE, '=sandbox'), 'the Lua prelude has a syntax error')
  lua.api.lua_call(lua.state, 0, 2)
}

/** Adds members to a global table, which is created if necessary. */
function install(
  lua: LuaStack,
  name: string,
  create: (original: (member: string) => HostFunction) => Library,
): void {
  lua.push(name)
  if (lua.getField(GLOBALS, name) === 'nil') {
    lua.pop()
    lua.pushTable()
  }
  const library = create((member) => {
    lua.getField(lua.top, member)
    return lua.popFunction()
  })
  for (const [member, value] of Object.entries(library)) {
    lua.push(member)
    if (typeof value === 'function') lua.pushFunction(value)
    else lua.push(value)
    lua.setField()
  }
  lua.setField(GLOBALS)
}
