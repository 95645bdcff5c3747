import type { JsonOf } from '../../api/json-schemas.ts'
import { FILTER_CONDITION_SCHEMA } from './filter-schemas.ts'
import { parseJsonPath, valueAt } from './json-path.ts'
import type { ParsedRecord } from './parsed-record.ts'

type JsonScalar = string | number | boolean | null

/**
 * A condition on a record header or on a JSON path in the record value. All of its operators must match. A
 * path condition never matches a non-JSON value.
 */
export type FilterCondition = JsonOf<typeof FILTER_CONDITION_SCHEMA>

const CONDITION_FIELDS: ReadonlySet<string> = new Set(Object.keys(FILTER_CONDITION_SCHEMA.properties))

/** Tests a header string or JSON value. The argument is undefined if the header or field is missing. */
type ValuePredicate = (value: unknown) => boolean

/**
 * Compiles a filter condition to a record predicate. Returns an error message if the condition is invalid.
 */
export function compileCondition(condition: FilterCondition): ((record: ParsedRecord) => boolean) | string {
  const { header, path } = condition
  if ((header === undefined) === (path === undefined))
    return 'a webhook filter condition must have exactly one of header and path'
  // A newer version may add operators. Ignoring one would deliver records that should be filtered out.
  const unknown = Object.keys(condition).find((name) => !CONDITION_FIELDS.has(name))
  if (unknown !== undefined) return `unknown field ${unknown} in a webhook filter condition`
  const predicates = compileOperators(condition)
  if (predicates.length === 0)
    return `the webhook filter condition on ${header ?? path} has no operator: add in, not_in, exists, prefix, at_least or at_most`
  if (header !== undefined) return (record) => matchesAll(predicates, record.header(header))
  const parts = parseJsonPath(path!)
  if (parts === null) return invalidJsonPathMessage(path!)
  return ({ json }) => json !== undefined && matchesAll(predicates, valueAt(json, parts))
}

/** Returns the error message for a string that is not a JSON path to a single value. */
export function invalidJsonPathMessage(path: string): string {
  return `invalid JSON path '${path}': select a single value by field names and array indexes, as in $.data.items[0]['first name']`
}

function matchesAll(predicates: readonly ValuePredicate[], value: unknown): boolean {
  return predicates.every((predicate) => predicate(value))
}

function compileOperators(condition: FilterCondition): ValuePredicate[] {
  const { header, exists, prefix, at_least: min, at_most: max } = condition
  // Header values are strings, so the operands are converted to strings too.
  const setOf = (values: readonly JsonScalar[]): ReadonlySet<unknown> =>
    new Set(header === undefined ? values : values.map(String))
  const predicates: ValuePredicate[] = []
  if (condition.in !== undefined) {
    const included = setOf(condition.in)
    predicates.push((value) => included.has(value))
  }
  if (condition.not_in !== undefined) {
    const excluded = setOf(condition.not_in)
    predicates.push((value) => !excluded.has(value))
  }
  if (exists !== undefined) predicates.push((value) => (value !== undefined) === exists)
  if (prefix !== undefined) predicates.push((value) => typeof value === 'string' && value.startsWith(prefix))
  if (min !== undefined) predicates.push((value) => toNumber(value) >= min)
  if (max !== undefined) predicates.push((value) => toNumber(value) <= max)
  return predicates
}

/**
 * Converts a number or numeric string to a number. Returns NaN, which fails every comparison, for other
 * values.
 */
function toNumber(value: unknown): number {
  if (typeof value === 'number') return value
  return typeof value === 'string' && /^[+-]?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(value)
    ? Number(value)
    : Number.NaN
}
