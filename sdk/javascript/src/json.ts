/** The only conversions between an application's values and JSON. Ordinary values take the native functions. */

/** The digits of the shortest unsafe integer. V8 searches for them several times faster than for `\d{16}`. */
const LONG_NUMBER = new RegExp('\\d'.repeat(16))
/** Matches each string and number of valid JSON. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[-\d][-+.\deE]*/g
/** The methods of collections, streams and promises, whose content is not in their fields. */
const OPAQUE_METHODS = [Symbol.iterator, Symbol.asyncIterator, 'then']
/** A deeper value may be a cycle. */
const PLAIN_DEPTH_MAX = 128

const isRawJson = (JSON as { isRawJSON?: (value: unknown) => boolean }).isRawJSON

type Fields = Record<string, unknown>

/** Like `JSON.parse`, but an integer beyond `Number.MAX_SAFE_INTEGER` becomes a `bigint`. */
export function parseJson<Value = unknown>(text: string): Value {
  const value = JSON.parse(text)
  if (!LONG_NUMBER.test(text)) return value
  // Node.js 20 gives a reviver no source text, so a second parse reads those integers as strings.
  const quoted = text.replace(TOKEN, (token) => {
    const digits = token.length > 15 && /^(-?\d+)(?:\.0+)?$/.exec(token)?.[1]
    return digits && !Number.isSafeInteger(Number(digits)) ? `"${digits}"` : token
  })
  return quoted === text ? value : (withIntegers(value, JSON.parse(quoted)) as Value)
}

function withIntegers(value: unknown, quoted: unknown): unknown {
  if (typeof value === 'number' && typeof quoted === 'string') return BigInt(quoted)
  if (typeof value === 'object' && value !== null)
    for (const [key, member] of Object.entries(value))
      (value as Fields)[key] = withIntegers(member, (quoted as Fields)[key])
  return value
}

/**
 * Like `JSON.stringify`, but writes a `bigint` as an integer, and loses nothing. `path` names the value in errors.
 * @param isReadBack Gives a large `number` an exponent, so that `parseJson` does not turn it into a `bigint`.
 * @throws TypeError with the path of the first part that JSON cannot carry
 */
export function stringifyJson(value: unknown, path: string, isReadBack = true): string {
  if (isPlain(value, PLAIN_DEPTH_MAX)) return JSON.stringify(value)
  const parents = new Set<unknown>()
  const write = (given: unknown, key: string, path: string): string => {
    const value = jsonFormOf(given, key)
    const loss = parents.has(given) ? 'a circular reference' : lossOf(value)
    if (loss !== undefined) throw new TypeError(`${path} is ${loss}: convert it to plain data, or omit it`)
    if (typeof value === 'bigint') return String(value)
    if (isReadBack && typeof value === 'number' && !isPlain(value, 0)) return value.toExponential()
    if (typeof value !== 'object' || value === null || isRawJson?.(value)) return JSON.stringify(value)
    parents.add(given)
    const json = Array.isArray(value)
      ? `[${Array.from(value, (item, index) => write(item, String(index), `${path}[${index}]`))}]`
      : `{${fieldsOf(value).map(([name, field]) => `${JSON.stringify(name)}:${write(field, name, `${path}.${name}`)}`)}}`
    parents.delete(given)
    return json
  }
  return write(value, '', path)
}

function isPlain(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER
  if (typeof value !== 'object' || value === null)
    return typeof value === 'string' || typeof value === 'boolean' || value === null
  if (depth === 0) return false
  if (Array.isArray(value)) {
    for (const item of value) if (!isPlain(item, depth - 1)) return false
    return true
  }
  if (value.constructor !== Object) return value instanceof Date && !Number.isNaN(value.getTime())
  for (const name in value) {
    const field = (value as Fields)[name]
    if (field !== undefined && !isPlain(field, depth - 1)) return false
  }
  return Object.getPrototypeOf(value) === Object.prototype
}

/** Returns the result of `toJSON`, or the primitive in a wrapper such as `new String()`. */
function jsonFormOf(value: unknown, key: string): unknown {
  const object = value as { toJSON?: unknown } | null | undefined
  if (typeof object?.toJSON !== 'function')
    return typeof value === 'object' && /^(Number|String|Boolean)$/.test(tagOf(value))
      ? object!.valueOf()
      : value
  // An invalid Date, like an invalid time of Luxon or Day.js, would become null.
  return object.toJSON(key) ?? (Number.isNaN(object.valueOf()) ? value : null)
}

/** An undefined field counts as absent, and an instance of a class arrives without its methods. */
function fieldsOf(value: object): [string, unknown][] {
  return Object.entries(value).filter(
    ([, field]) => field !== undefined && !(typeof field === 'function' && isInstance(value)),
  )
}

/** Describes a value that JSON would lose, such as "a Map". Does not look at its members. */
export function lossOf(value: unknown): string | undefined {
  if (value === undefined || (typeof value === 'number' && !Number.isFinite(value))) return String(value)
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`
  if (typeof value !== 'object' || value === null || Array.isArray(value) || !isInstance(value))
    return undefined
  if ('toJSON' in value && Number.isNaN(value.valueOf())) return 'an invalid date'
  // An instance with inherited members and no visible field keeps its state elsewhere, as in private fields.
  const hasMembers = Reflect.ownKeys(Object.getPrototypeOf(value)).some((key) => key !== 'constructor')
  const isOpaque =
    (hasMembers && Object.keys(value).length === 0) ||
    OPAQUE_METHODS.some((key) => typeof Reflect.get(value, key) === 'function')
  return isOpaque || tagOf(value) === 'Error'
    ? `an instance of ${value.constructor?.name || tagOf(value)}`
    : undefined
}

/** Also recognizes the plain objects of another realm, such as a Jest sandbox. */
function isInstance(value: object): boolean {
  const prototype = Object.getPrototypeOf(value)
  return prototype !== null && Object.getPrototypeOf(prototype) !== null
}

function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1)
}
