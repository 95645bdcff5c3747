import { jsonPathOf, valueAt } from './json-path.ts'
import type { LookedAt } from './looked-at.ts'

type Plain = string | number | boolean | null

/**
 * A condition about a header, or about the value to which a path leads in the JSON of a record. All that it asks must hold. About a path none
 * does where the value is no JSON.
 */
export interface Condition {
  readonly header?: string
  readonly path?: string
  readonly in?: readonly Plain[]
  /** Holds too where there is no such header or value. */
  readonly not_in?: readonly Plain[]
  readonly exists?: boolean
  readonly prefix?: string
  readonly at_least?: number
  readonly at_most?: number
}

const MEMBERS: ReadonlySet<string> = new Set([
  ...['header', 'path', 'in', 'not_in', 'exists', 'prefix', 'at_least', 'at_most'],
])

/** A demand on the text of a header or on a JSON value; undefined: there is none. */
type Test = (value: unknown) => boolean

/** Makes a condition what decides about records. A string says what is wrong with it. */
export function testOf(condition: Condition): ((record: LookedAt) => boolean) | string {
  const { header, path } = condition
  if ((header === undefined) === (path === undefined))
    return 'a webhook filter condition must have exactly one of header and path'
  // A later release may know more: without it records would be sent that are not wanted.
  const unknown = Object.keys(condition).find((name) => !MEMBERS.has(name))
  if (unknown !== undefined) return `unknown field ${unknown} in a webhook filter condition`
  const tests = testsOf(condition)
  if (tests.length === 0)
    return `the webhook filter condition on ${header ?? path} has no operator: add in, not_in, exists, prefix, at_least or at_most`
  if (header !== undefined) return (record) => holds(tests, record.header(header))
  const parts = jsonPathOf(path!)
  if (parts === null) return pathProblem(path!)
  return ({ json }) => json !== undefined && holds(tests, valueAt(json, parts))
}

/** The sentence for a text that is no path to one value. */
export function pathProblem(path: string): string {
  return `invalid JSON path '${path}': select a single value by field names and array indexes, as in $.data.items[0]['first name']`
}

function holds(tests: readonly Test[], value: unknown): boolean {
  return tests.every((test) => test(value))
}

function testsOf(condition: Condition): Test[] {
  const { header, exists, prefix, at_least: least, at_most: most } = condition
  // Headers are texts, whatever a condition compares them with.
  const setOf = (values: readonly Plain[]): ReadonlySet<unknown> =>
    new Set(header === undefined ? values : values.map(String))
  const tests: Test[] = []
  if (condition.in !== undefined) {
    const wanted = setOf(condition.in)
    tests.push((value) => wanted.has(value))
  }
  if (condition.not_in !== undefined) {
    const unwanted = setOf(condition.not_in)
    tests.push((value) => !unwanted.has(value))
  }
  if (exists !== undefined) tests.push((value) => (value !== undefined) === exists)
  if (prefix !== undefined) tests.push((value) => typeof value === 'string' && value.startsWith(prefix))
  if (least !== undefined) tests.push((value) => numberOf(value) >= least)
  if (most !== undefined) tests.push((value) => numberOf(value) <= most)
  return tests
}

/** A number, or that which a text shows; NaN, of which nothing holds, where it is neither. */
function numberOf(value: unknown): number {
  if (typeof value === 'number') return value
  return typeof value === 'string' && /^[+-]?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(value)
    ? Number(value)
    : Number.NaN
}
