import type { ByteString } from '../../../../endpoint/resp-reply.ts'
import type { Library, LuaStack } from '../lua-stack.ts'

const DEPTH_MAX = 1000
const VALUE_WORK = 0.5
const BYTES_PER_WORK = 128
/** The rate for text that needs escaping or unescaping. */
const ESCAPED_BYTES_PER_WORK = 16
const NEEDS_ESCAPE = /[^ -~\x80-\xff]|["/\\]/
const TOKEN =
  /[ \t\r\n]*([{}[\]:,]|"[^"\\]*(?:\\.[^"\\]*)*"|true|false|null|0x[\da-fA-F]+|[-+]?\d+\.?\d*(?:[eE][-+]?\d+)?|)/sy
const ESCAPES = /(?:\\u[\da-fA-F]{4}|\\["\\/bfnrt])+|\\/g
/** The names of tokens in error messages, by first character. */
const TOKEN_NAMES: Readonly<Record<string, string>> = {
  '{': 'T_OBJ_BEGIN',
  '}': 'T_OBJ_END',
  '[': 'T_ARR_BEGIN',
  ']': 'T_ARR_END',
  ':': 'T_COLON',
  ',': 'T_COMMA',
  '"': 'T_STRING',
  t: 'T_BOOLEAN',
  f: 'T_BOOLEAN',
  n: 'T_NULL',
}

/** The `cjson` table, with the default settings of Lua CJSON. */
export const CJSON: Library = {
  null: null,
  encode: (lua) => (lua.top === 1 ? lua.push(encode(lua, 1, 1)) : lua.failArgument(1, 'expected 1 argument')),
  decode: (lua) =>
    lua.top === 1 ? new Decoder(lua).pushDocument() : lua.failArgument(1, 'expected 1 argument'),
}

function encode(lua: LuaStack, index: number, depth: number): ByteString {
  lua.spend(VALUE_WORK)
  const type = lua.type(index)
  if (type === 'nil' || type === 'userdata') return 'null'
  if (type === 'boolean') return String(lua.boolean(index))
  if (type === 'table') return encodeTable(lua, index, depth)
  if (type === 'string') {
    const text = lua.string(index)
    lua.spend(text.length / BYTES_PER_WORK)
    if (!NEEDS_ESCAPE.test(text)) return `"${text}"`
    lua.spend(text.length / ESCAPED_BYTES_PER_WORK)
    return JSON.stringify(text).replace(/\//g, '\\/').replace(/\x7f/g, '\\u007f')
  }
  if (type !== 'number') return lua.fail(`Cannot serialise ${type}: type not supported`)
  if (!Number.isFinite(lua.number(index))) return lua.fail('Cannot serialise number: must not be NaN or Inf')
  // Convert a copy, because changing a key would break the traversal.
  lua.push(lua.number(index))
  const text = lua.string(-1)
  lua.pop()
  return text
}

function encodeTable(lua: LuaStack, table: number, depth: number): ByteString {
  if (depth > DEPTH_MAX) lua.fail(`Cannot serialise, excessive nesting (${depth})`)
  const { count, last } = lua.measure(table)
  if (last > 10 && last > 2 * count) lua.fail('Cannot serialise table: excessively sparse array')
  let items = ''
  for (let key = 1; key <= last; key++) {
    lua.getField(table, key)
    items += (items && ',') + encode(lua, lua.top, depth + 1)
    lua.pop()
  }
  if (last > 0) return `[${items}]`
  lua.forEach(table, (key, value) => {
    const type = lua.type(key)
    if (type !== 'string' && type !== 'number')
      lua.fail(`Cannot serialise ${type}: table key must be a number or string`)
    const name = encode(lua, key, depth)
    items += `${items && ','}${type === 'number' ? `"${name}"` : name}:${encode(lua, value, depth + 1)}`
  })
  return `{${items}}`
}

/** Unlike `JSON.parse`, it preserves bytes that are not UTF-8, and the work limit can interrupt it. */
class Decoder {
  readonly #lua: LuaStack
  readonly #text: ByteString
  /** Empty at the end of the text, and before an invalid token. */
  #token = ''
  #end = 0

  constructor(lua: LuaStack) {
    this.#lua = lua
    this.#text = lua.string(1)
  }

  pushDocument(): 1 {
    this.#lua.spend(this.#text.length / (this.#text.includes('\\') ? ESCAPED_BYTES_PER_WORK : BYTES_PER_WORK))
    this.#advance()
    this.#pushValue(1)
    if (this.#token !== '' || this.#end < this.#text.length) this.#fail('the end')
    return 1
  }

  #pushValue(depth: number): void {
    const token = this.#token
    if (token === '{' || token === '[') this.#pushTable(token === '{', depth)
    else if (token[0] === '"')
      this.#lua.push(token.slice(1, -1).replace(ESCAPES, (run) => this.#unescape(run)))
    else if (token === 'true' || token === 'false') this.#lua.push(token === 'true')
    else if (token === 'null') this.#lua.push(null)
    else if (/\d/.test(token)) this.#lua.push(Number(token))
    else this.#fail('value')
    this.#advance()
  }

  #pushTable(isObject: boolean, depth: number): void {
    if (depth > DEPTH_MAX)
      this.#lua.fail(`Found too many nested data structures (${depth}) at character ${this.#end}`)
    this.#lua.pushTable()
    this.#advance()
    for (let count = 1; this.#token !== (isObject ? '}' : ']'); count++) {
      if (count > 1) this.#expect(',', isObject ? 'comma or object end' : 'comma or array end')
      if (isObject) {
        if (this.#token[0] !== '"') this.#fail('object key string')
        this.#pushValue(depth)
        this.#expect(':', 'colon')
      } else this.#lua.push(count)
      this.#pushValue(depth + 1)
      this.#lua.setField()
    }
  }

  #unescape(escapes: string): ByteString {
    this.#lua.spend(1)
    if (escapes === '\\') this.#fail('value', 'invalid escape code')
    return Buffer.from(JSON.parse(`"${escapes}"`)).toString('latin1')
  }

  #advance(): void {
    this.#lua.spend(VALUE_WORK)
    TOKEN.lastIndex = this.#end
    this.#token = TOKEN.exec(this.#text)![1]!
    this.#end = TOKEN.lastIndex
  }

  #expect(token: string, description: string): void {
    if (this.#token !== token) this.#fail(description)
    this.#advance()
  }

  #fail(expected: string, found = this.#tokenName()): never {
    return this.#lua.fail(
      `Expected ${expected} but found ${found} at character ${this.#end - this.#token.length + 1}`,
    )
  }

  #tokenName(): string {
    if (this.#token !== '') return TOKEN_NAMES[this.#token[0]!] ?? 'T_NUMBER'
    return this.#end === this.#text.length ? 'T_END' : 'invalid token'
  }
}
