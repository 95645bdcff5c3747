import { isDeepStrictEqual } from 'node:util'
import { type JsonPath, parseJsonPath, valueAt } from '../../src/base/json-path.ts'
import { extractRawJson } from '../../src/base/json-syntax.ts'
import { MEMBER_NAMES, randomJson } from './json-values.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzTarget, invariant } from './target.ts'

const DEPTH_MAX = 5
const PATHS_MAX = 5

/**
 * Fuzzes JSON paths. Every notation must parse, and the extracted value and source text must match a
 * reference lookup. Mutated paths must not throw.
 */
export const jsonPaths: FuzzTarget = {
  name: 'json paths',
  weight: 1,
  run(random, inputs) {
    const text = randomJson(random, DEPTH_MAX)
    inputs.set('json', Buffer.from(text))
    const json: unknown = JSON.parse(text)
    const paths = Array.from({ length: 1 + random.below(PATHS_MAX) }, () => randomPath(random, json))
    const expressions = paths.map((segments) => pathText(random, segments))
    inputs.set('paths', Buffer.from(JSON.stringify(expressions)))
    const outcomes = new Set<string>()
    for (const [index, segments] of paths.entries()) {
      const path = parseJsonPath(expressions[index]!)
      invariant(isDeepStrictEqual(path, segments), `${expressions[index]} was parsed incorrectly`)
      invariant(
        Object.is(valueAt(json, segments), referenceLookup(json, segments)),
        `${expressions[index]} selected the wrong value`,
      )
      const changed = parseJsonPath(mutated(random, Buffer.from(expressions[index]!)).toString())
      outcomes.add(changed === null ? 'refused' : 'understood')
    }
    for (const [index, found] of extractRawJson(Buffer.from(text), paths).entries()) {
      const expected = referenceLookup(json, paths[index]!)
      const value: unknown = found === undefined ? undefined : JSON.parse(String(found))
      invariant(isDeepStrictEqual(value, expected), `wrong text at ${expressions[index]}: ${found}`)
      outcomes.add(found === undefined ? 'missing' : 'found')
    }
    return [...outcomes].sort().join(', ')
  },
}

/** Generates a path that usually exists in `json`. */
function randomPath(random: Random, json: unknown): JsonPath {
  const segments: (string | number)[] = []
  let value = json
  while (typeof value === 'object' && value !== null && !random.chance(0.2)) {
    const keys = Object.keys(value)
    const isList = Array.isArray(value)
    if (keys.length === 0 || random.chance(0.1)) {
      segments.push(isList ? random.pick([0, 1, -1, 99, -99]) : random.pick(MEMBER_NAMES))
      break
    }
    const key = random.pick(keys)
    segments.push(isList ? Number(key) - (random.chance(0.3) ? keys.length : 0) : key)
    value = (value as Readonly<Record<string, unknown>>)[key]
  }
  return segments
}

function pathText(random: Random, segments: JsonPath): string {
  const parts = segments.map((part) => {
    const blank = random.chance(0.1) ? ' ' : ''
    if (typeof part === 'number') return `${blank}[${blank}${part}${blank}]`
    if (/^[A-Za-z_ü\u{1f600}][\wü\u{1f600}]*$/u.test(part) && random.chance(0.5)) return `${blank}.${part}`
    const quoted = JSON.stringify(part)
    if (random.chance(0.5)) return `[${blank}${quoted}${blank}]`
    return `['${quoted.slice(1, -1).replaceAll('\\"', '"').replaceAll("'", "\\'")}']`
  })
  return `$${parts.join('')}`
}

/** Resolves a path one segment at a time. */
function referenceLookup(json: unknown, segments: JsonPath): unknown {
  const [part, ...rest] = segments
  if (part === undefined) return json
  if (typeof json !== 'object' || json === null || Array.isArray(json) !== (typeof part === 'number'))
    return undefined
  const members = new Map(Object.entries(json))
  const key = typeof part === 'number' && part < 0 ? members.size + part : part
  return members.has(String(key)) ? referenceLookup(members.get(String(key)), rest) : undefined
}
