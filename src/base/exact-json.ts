/**
 * Carries a user's JSON as text through code that handles parsed values. `JSON.parse` and `JSON.stringify` would round
 * 64-bit integers, turn `1.0` into `1` and sort integer-like keys. `parseJson` therefore remembers the source text of
 * each opaque value, and `stringifyJson` writes that text again, without the whitespace between tokens. Do not modify
 * such a value. The console uses this module too, so it must not depend on Node.js.
 */

/** The names of the API's fields that hold opaque JSON, at any depth. */
const OPAQUE_FIELDS = new Set(['payload', 'result', 'json', 'body', 'filter', 'projection'])
/** Matches if JSON may have an opaque field, which can be spelled with escapes, or a number that a double cannot hold. */
const NEEDS_SCAN = new RegExp(
  String.raw`"(?:${[...OPAQUE_FIELDS].join('|')})"|\\u00[67]|[:,[]\s*-?(?:[\d.]{16}|[\d.]+[eE])`,
)
const NUMBER = /[-+.\deE]+/y
const ESCAPED: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' }

type Container = Record<string | number, unknown>

const sources = new WeakMap<object, string>()

/**
 * Parses a request, a response or a definition. An opaque number that would change its form becomes a `Number` object.
 * @throws SyntaxError if the JSON is invalid
 * @throws RangeError if `exactNumber` rejects a number outside the opaque values
 */
export function parseJson(text: string): unknown {
  return attachSources(JSON.parse(text), text)
}

/**
 * Parses one opaque value, such as a payload.
 * @throws SyntaxError if the JSON is invalid
 */
export function parseOpaqueJson(text: string): unknown {
  return withSource(JSON.parse(text), readValue(text, 0).source)
}

/** Returns a placeholder that `stringifyJson` replaces with `text`, which must be valid JSON. */
export function verbatimJson(text: string): unknown {
  return withSource({}, text)
}

function withSource(value: unknown, source: string): unknown {
  const holder = typeof value === 'number' && String(value) !== source ? Object(value) : value
  if (isContainer(holder)) sources.set(holder, source)
  return holder
}

/**
 * Remembers the source text of the opaque values in `root`, which is the result of parsing `text`. Returns `root`.
 * @throws RangeError if `exactNumber` rejects a number outside the opaque values
 */
export function attachSources(root: unknown, text: string): unknown {
  if (!NEEDS_SCAN.test(text)) return root
  const parents: unknown[] = [[root]]
  const keys: (string | number)[] = [0]
  for (let at = 0, end = 0, start = 0; at < text.length; at = end) {
    const char = text[at]!
    const top = keys.length - 1
    end = at + 1
    if (char === '"') {
      start = at
      end = stringEnd(text, at)
    } else if (char === '{' || char === '[') {
      parents.push(memberOf(parents[top], keys[top]!))
      keys.push(char === '[' ? 0 : '')
    } else if (char === '}' || char === ']') {
      parents.pop()
      keys.pop()
    } else if (char === ',' && typeof keys[top] === 'number') keys[top]++
    else if (char === ':') {
      const key = unquoteJson(text.slice(start, stringEnd(text, start)))
      keys[top] = key
      // The names of headers are data.
      if (OPAQUE_FIELDS.has(key) && keys[top - 1] !== 'headers')
        end = attachMember(parents[top], key, text, end)
    } else if (char >= '0' && char <= '9') {
      NUMBER.lastIndex = at
      NUMBER.test(text)
      end = NUMBER.lastIndex
      exactNumber(text.slice(at, end), keys[top]!)
    }
  }
  return root
}

/** Returns the end of the member's value. Of duplicate keys, the last one wins, as in `JSON.parse`. */
function attachMember(parent: unknown, key: string, text: string, start: number): number {
  const { source, end } = readValue(text, start)
  const value = memberOf(parent, key)
  if (value !== undefined)
    (parent as Container)[key] = withSource(value instanceof Number ? Number(value) : value, source)
  return end
}

function memberOf(parent: unknown, key: string | number): unknown {
  return isContainer(parent) && Object.hasOwn(parent, key) ? parent[key] : undefined
}

function isContainer(value: unknown): value is Container {
  return typeof value === 'object' && value !== null
}

/** Returns the end of the value or member at `start` of valid JSON, and its text without whitespace between tokens. */
function readValue(text: string, start: number): { source: string; end: number } {
  let source = ''
  let copied = start
  let at = start
  for (let depth = 0; at < text.length; at++) {
    const char = text[at]!
    if (char === '"') at = stringEnd(text, at) - 1
    else if (char === '{' || char === '[') depth++
    else if ((char === '}' || char === ']') && depth-- === 0) break
    else if (char === ',' && depth === 0) break
    else if (char <= ' ') {
      source += text.slice(copied, at)
      copied = at + 1
    }
  }
  return { source: source + text.slice(copied, at), end: at }
}

function stringEnd(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); ; end = text.indexOf('"', end + 1)) {
    let escapes = 0
    while (text[end - escapes - 1] === '\\') escapes++
    if (escapes % 2 === 0) return end + 1
  }
}

/** Returns the name and the value's text of each member of a valid JSON object without whitespace, in order. */
export function jsonMembers(text: string): Map<string, string> {
  const members = new Map<string, string>()
  for (let at = 1; text[at] === '"'; ) {
    const colon = stringEnd(text, at)
    const { source, end } = readValue(text, colon + 1)
    members.set(unquoteJson(text.slice(at, colon)), source)
    at = end + 1
  }
  return members
}

/** Like `JSON.stringify`, but writes each opaque value as it was received. */
export function stringifyJson(value: unknown): string {
  return textWithSources(value) ?? JSON.stringify(value)
}

/** Returns undefined if the value contains no source text, so that the faster `JSON.stringify` can write all of it. */
function textWithSources(value: unknown): string | undefined {
  if (!isContainer(value)) return undefined
  const source = sources.get(value)
  if (source !== undefined || typeof value['toJSON'] === 'function') return source
  const isArray = Array.isArray(value)
  const members: readonly unknown[] = isArray ? value : Object.values(value)
  let texts: (string | undefined)[] | undefined
  for (let index = 0; index < members.length; index++) {
    const text = textWithSources(members[index])
    if (text === undefined) continue
    texts ??= []
    texts[index] = text
  }
  if (texts === undefined) return undefined
  let body = ''
  for (const [index, name] of Object.keys(value).entries()) {
    const text: string | undefined = texts[index] ?? JSON.stringify(members[index])
    if (isArray) body += `${body && ','}${text ?? null}`
    else if (text !== undefined) body += `${body && ','}${JSON.stringify(name)}:${text}`
  }
  return isArray ? `[${body}]` : `{${body}}`
}

/**
 * Parses a number, unless that would turn it into another integer. A fraction may get the nearest double, because
 * clients print doubles with different numbers of digits.
 * @throws RangeError that names `field`
 */
export function exactNumber(text: string, field: string | number): number {
  const value = Number(text)
  // A double holds any 15 digits, unless the exponent is out of range.
  if (text.length < 16 && Number.isFinite(value) && (value !== 0 || !/^[^e]*[1-9]/i.test(text))) return value
  if (Number.isFinite(value) && (!Number.isInteger(value) || compareNumbers(text, String(value)) === 0))
    return value
  throw new RangeError(
    `the number ${text.slice(0, 40)} in field ${String(field).slice(0, 40)} would be rounded to ${value}: use at most 15 digits`,
  )
}

/** Compares two decimal numbers of any size exactly. Returns a negative number, 0 or a positive number. */
export function compareNumbers(a: string, b: string): number {
  const [sign, exponent, digits] = decimalParts(a)
  const [otherSign, otherExponent, otherDigits] = decimalParts(b)
  if (sign !== otherSign) return sign - otherSign
  return sign * (exponent - otherExponent || Number(digits > otherDigits) - Number(digits < otherDigits))
}

/** Splits a decimal number into sign × 0.digits × 10^exponent. Equal numbers have equal parts. */
export function decimalParts(text: string): [sign: number, exponent: number, digits: string] {
  const [, whole, fraction = '', exponent = 0] = /(\d+)(?:\.(\d+))?(?:e(.+))?/i.exec(text)!
  const all = whole + fraction
  const start = all.search(/[1-9]/)
  if (start < 0) return [0, 0, '']
  return [
    text[0] === '-' ? -1 : 1,
    whole!.length - start + Number(exponent),
    /[1-9](?:\d*[1-9])?/.exec(all)![0],
  ]
}

/** Decodes a valid JSON string. */
export function unquoteJson(quoted: string): string {
  return quoted.includes('\\') ? (JSON.parse(quoted) as string) : quoted.slice(1, -1)
}

/** Decodes the JSON escapes in any text, for a search. Some serializers escape all characters outside ASCII. */
export function unescapeJson(text: string): string {
  return text.replace(/\\(?:u[\da-fA-F]{4}|["\\/bfnrt])/g, (found) =>
    found.length > 2
      ? String.fromCharCode(Number.parseInt(found.slice(2), 16))
      : (ESCAPED[found[1]!] ?? found[1]!),
  )
}

/** Wraps an openapi-fetch client, so that its requests use `stringifyJson` and its responses `parseJson`. */
export function withExactJson<Client extends object>(client: Client): Client {
  const methods = Object.entries(client).map(([name, send]) => [
    name,
    (path: string, init?: { readonly parseAs?: string }) =>
      send(path, { bodySerializer: stringifyJson, parseAs: 'text', ...init }).then(
        (result: { data?: string }) =>
          init?.parseAs ? result : { ...result, data: result.data ? parseJson(result.data) : undefined },
      ),
  ])
  return Object.fromEntries(methods)
}
