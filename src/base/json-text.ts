import { stringifyJson } from './exact-json.ts'

/**
 * The deepest nesting of arrays and objects that the broker serializes or inspects. The limit is explicit
 * because JSON.stringify overflows the stack on deep values in some versions of Node.js and not in others.
 */
export const JSON_DEPTH_MAX = 1_000

/**
 * Serializes a value that came from `parseJson`. Returns null if it is nested deeper than `JSON_DEPTH_MAX`.
 */
export function jsonText(value: unknown): string | null {
  return isDeeperThan(value, JSON_DEPTH_MAX) ? null : stringifyJson(value)
}

/** Returns whether arrays and objects are nested more than `depth` levels deep. */
function isDeeperThan(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return depth === 0 || Object.values(value).some((member) => isDeeperThan(member, depth - 1))
}

/**
 * Detects a V8 bug in some releases of Node.js 24 and 26. After JSON.parse has seen an object key that
 * contains a backslash, it can return that key in place of a later key that contains an escape sequence.
 */
export function misparsesEscapedKeys(): boolean {
  const parsed: object[] = [JSON.parse('{"probe":1,"\\\\":2}'), JSON.parse('{"probe":1,"\\n":2}')]
  return !Object.hasOwn(parsed[1]!, '\n')
}
