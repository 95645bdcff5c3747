import type { HostFunction, Library, LuaStack } from '../lua-stack.ts'

/** Adding this value rounds to an integer, with ties to even. */
const ROUNDING = 2 ** 52 + 2 ** 51

/** The `bit` table: Lua BitOp's operations on signed 32-bit integers. */
export const BIT: Library = {
  tobit: unary((a) => a),
  bnot: unary((a) => ~a),
  bswap: unary((a) => (a << 24) | ((a & 0xff00) << 8) | ((a >>> 8) & 0xff00) | (a >>> 24)),
  band: variadic((a, b) => a & b),
  bor: variadic((a, b) => a | b),
  bxor: variadic((a, b) => a ^ b),
  lshift: binary((a, b) => a << b),
  rshift: binary((a, b) => (a >>> b) | 0),
  arshift: binary((a, b) => a >> b),
  rol: binary((a, b) => (a << b) | (a >>> -b)),
  ror: binary((a, b) => (a >>> b) | (a << -b)),
  tohex(lua) {
    const digits = (int32(lua, 1) >>> 0).toString(16).padStart(8, '0')
    const count = lua.top < 2 ? 8 : int32(lua, 2)
    return lua.push((count < 0 ? digits.toUpperCase() : digits).substring(8 - Math.abs(count)))
  },
}

function int32(lua: LuaStack, index: number): number {
  lua.spend(0.05)
  return (lua.number(index) + ROUNDING) | 0
}

function unary(operation: (a: number) => number): HostFunction {
  return (lua) => lua.push(operation(int32(lua, 1)))
}

function binary(operation: (a: number, b: number) => number): HostFunction {
  return (lua) => lua.push(operation(int32(lua, 1), int32(lua, 2)))
}

function variadic(operation: (a: number, b: number) => number): HostFunction {
  return (lua) => {
    let result = int32(lua, 1)
    for (let index = lua.top; index > 1; index--) result = operation(result, int32(lua, index))
    return lua.push(result)
  }
}
