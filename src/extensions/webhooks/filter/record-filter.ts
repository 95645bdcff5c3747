import { compareNumbers, decimalParts, jsonMembers } from '../../../base/exact-json.ts'
import { invalidJsonPathMessage, type JsonPath, parseJsonPath, valueAt } from '../../../base/json-path.ts'
import { extractRecordJson } from '../../../base/record-json.ts'
import type { FieldsOf, JsonOf } from '../../../endpoint/json-schemas.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../model/formats/service-records.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import {
  FILTER_CONDITION_SCHEMA,
  type FilterSources,
  type RECORD_FILTER_FIELDS,
  TENANT_HEADER,
} from './filter-schemas.ts'
import { ParsedRecord } from './parsed-record.ts'
import { excludesTenants } from './tenant-scope.ts'

/**
 * Selects the records that a webhook receives and the fields that are sent. Default: all records, unchanged.
 * The schema is `RECORD_FILTER_FIELDS`.
 */
export type RecordFilterSettings = FieldsOf<typeof RECORD_FILTER_FIELDS> & FilterSources

/** The maximum number of header values under which one webhook is indexed. */
const INDEXED_VALUES_MAX = 100
/**
 * The maximum length of a projected body. Fields that exceed it are omitted, because paths can select a large
 * value many times.
 */
const BODY_CHARACTERS_MAX = 4 << 20

/** A record header, and the only values of that header that a filter accepts. */
interface HeaderKey {
  readonly name: string
  readonly values: readonly string[]
}

type RecordPredicate = (record: ParsedRecord) => boolean

interface Projection {
  /** The output field names, already JSON-encoded. */
  readonly names: readonly string[]
  readonly paths: readonly JsonPath[]
}

/** A webhook's compiled filter conditions and field projection. */
export class RecordFilter {
  /**
   * A header that every matching record has with one of a few values, or null if there is none.
   * `SubscriptionIndex` uses it to avoid evaluating every webhook's filter.
   */
  readonly headerKey: HeaderKey | null
  readonly #tenant: string | undefined
  /** If true, the tenant header of a record must equal `#tenant`, even if that is undefined. */
  readonly #isScoped: boolean
  readonly #predicates: RecordPredicate[]
  readonly #projection: Projection | null

  private constructor(
    settings: RecordFilterSettings,
    predicates: RecordPredicate[],
    headerKey: HeaderKey | null,
    projection: Projection | null,
  ) {
    const { tenant } = settings
    this.#tenant = tenant
    this.#isScoped = tenant !== undefined || excludesTenants(settings)
    this.#predicates = predicates
    this.headerKey = tenant === undefined ? headerKey : { name: TENANT_HEADER, values: [tenant] }
    this.#projection = projection
  }

  /**
   * Compiles filter settings that have passed schema validation. Returns an error message for the user if
   * they are invalid.
   */
  static compile(settings: RecordFilterSettings): RecordFilter | string {
    const { event_types: types, filter_source: source, projection } = settings
    const texts = operandTextsOf(source ?? '[]')
    const paths: JsonPath[] = []
    const filter = (settings.filter ?? []).map((condition, index) => withHeaderTexts(condition, texts[index]))
    const predicates: RecordPredicate[] = []
    for (const [index, condition] of filter.entries()) {
      const predicate = compileCondition(condition, paths, texts[index])
      if (typeof predicate === 'string') return predicate
      predicates.push(predicate)
    }
    if (types !== undefined) {
      const invalidType = types.find((type) => !/^(?:\*|[^*]+(?:\.\*)?)$/.test(type))
      if (invalidType !== undefined)
        return `invalid event type '${invalidType}' in the webhook filter: use * alone or after the last dot, as in invoice.*`
      if (!types.includes('*')) predicates.push(eventTypePredicate(types))
    }
    const compiled = projection === undefined ? null : compileProjection(settings)
    return typeof compiled === 'string'
      ? compiled
      : new RecordFilter(settings, predicates, headerKeyOf(filter), compiled)
  }

  matches(record: ParsedRecord): boolean {
    return (
      (this.#tenant === undefined || record.header(TENANT_HEADER) === this.#tenant) &&
      this.#predicates.every((predicate) => predicate(record))
    )
  }

  /**
   * Returns whether a record must be hidden from the webhook, because it does not belong to the webhook's tenant.
   * Check this for every record that is sent or shown: redrives and replays bypass `matches`, and an offset in the
   * history refers to another record once its topic is recreated. A schedule's call has no tenant.
   */
  isForeign(record: Pick<SourceRecord, 'topic' | 'headers' | 'value'>): boolean {
    if (!this.#isScoped || record.topic === WEBHOOK_CALLS_TOPIC) return false
    return new ParsedRecord(record).header(TENANT_HEADER) !== this.#tenant
  }

  /**
   * Returns the request body for a record: its value, or a JSON object of the projected fields with numbers
   * at full precision. Missing fields are omitted, and a non-JSON value gives an empty object, so unselected
   * data is never sent. A null value stays null.
   */
  project(value: Buffer | null): Buffer | null {
    if (this.#projection === null || value === null) return value
    const { names, paths } = this.#projection
    let body = ''
    for (const [index, text] of extractRecordJson(value, paths).entries()) {
      if (text === undefined || body.length + text.length > BODY_CHARACTERS_MAX) continue
      body += `${body === '' ? '' : ','}${names[index]}:${text}`
    }
    return Buffer.from(`{${body}}`)
  }
}

function eventTypePredicate(types: readonly string[]): RecordPredicate {
  const exactTypes = new Set(types)
  const prefixes = types.filter((type) => type.endsWith('.*')).map((type) => type.slice(0, -1))
  return ({ eventType }) =>
    eventType !== null &&
    (exactTypes.has(eventType) || prefixes.some((prefix) => eventType.startsWith(prefix)))
}

function headerKeyOf(filter: readonly FilterCondition[]): HeaderKey | null {
  let key: HeaderKey | null = null
  for (const { header, in: values } of filter) {
    if (header === undefined || values === undefined) continue
    const texts = [...new Set(values.map(String))]
    if (texts.length <= (key?.values.length ?? INDEXED_VALUES_MAX)) key = { name: header, values: texts }
  }
  return key
}

function compileProjection({
  projection,
  projection_source: source,
}: RecordFilterSettings): Projection | string {
  const names: string[] = []
  const paths: JsonPath[] = []
  for (const name of jsonMembers(source ?? JSON.stringify(projection)).keys()) {
    const path = projection![name]!
    const parts = parseJsonPath(path)
    if (parts === null) return invalidJsonPathMessage(path)
    names.push(JSON.stringify(name))
    paths.push(parts)
  }
  return { names, paths }
}

type JsonScalar = string | number | boolean | null

/**
 * A condition on a record header or on a JSON path in the record value. All of its operators must match. A
 * path condition never matches a non-JSON value.
 */
export type FilterCondition = JsonOf<typeof FILTER_CONDITION_SCHEMA>

const CONDITION_FIELDS = new Set(Object.keys(FILTER_CONDITION_SCHEMA.properties))

/** Tests a header string or JSON value. The argument is undefined if the header or field is missing. */
type ValuePredicate = (value: unknown, record: ParsedRecord) => boolean

/** The source text of a condition's operands. Without it, numbers are compared as doubles. */
interface OperandTexts {
  readonly in?: readonly string[]
  readonly not_in?: readonly string[]
  readonly at_least?: string
  readonly at_most?: string
}

/** Parses a filter, with the text of each number in its place. */
function operandTextsOf(source: string): OperandTexts[] {
  const stringOrNumber = /("[^"\\]*(?:\\.[^"\\]*)*")|-?\d[-+.\deE]*/g
  return JSON.parse(source.replace(stringOrNumber, (token, string) => string ?? `"${token}"`))
}

/** Header values are strings, so the operands that they must equal are converted to strings too. */
function withHeaderTexts(condition: FilterCondition, texts: OperandTexts = {}): FilterCondition {
  if (condition.header === undefined) return condition
  const convert = (operator: 'in' | 'not_in') =>
    condition[operator] && {
      [operator]: condition[operator].map((value, index) =>
        String(
          (typeof value === 'number' && !Number.isSafeInteger(value) && texts[operator]?.[index]) || value,
        ),
      ),
    }
  return { ...condition, ...convert('in'), ...convert('not_in') }
}

/**
 * Compiles a filter condition to a record predicate, and adds its path to those of the filter. Returns an error message
 * if the condition is invalid.
 */
function compileCondition(
  condition: FilterCondition,
  paths: JsonPath[],
  texts: OperandTexts = {},
): RecordPredicate | string {
  const { header, path } = condition
  if ((header === undefined) === (path === undefined))
    return 'a webhook filter condition must have exactly one of header and path'
  // A newer version may add operators. Ignoring one would deliver records that should be filtered out.
  const unknown = Object.keys(condition).find((name) => !CONDITION_FIELDS.has(name))
  if (unknown !== undefined) return `unknown field ${unknown} in a webhook filter condition`
  const parts = parseJsonPath(path ?? '$')
  if (parts === null) return invalidJsonPathMessage(path!)
  const index = paths.push(parts) - 1
  const predicates = compileOperators(condition, texts, (record) => record.textAt(paths, index))
  if (predicates.length === 0)
    return `the webhook filter condition on ${header ?? path} has no operator: add in, not_in, exists, prefix, at_least or at_most`
  if (header !== undefined) return (record) => matchesAll(predicates, record.header(header), record)
  return (record) => record.json !== undefined && matchesAll(predicates, valueAt(record.json, parts), record)
}

function matchesAll(predicates: readonly ValuePredicate[], value: unknown, record: ParsedRecord): boolean {
  return predicates.every((predicate) => predicate(value, record))
}

/** Compares doubles first. Only if they are equal, it calls `textOf` for the digits of the record's number. */
function compileOperators(
  condition: FilterCondition,
  texts: OperandTexts,
  textOf: (record: ParsedRecord) => string,
): ValuePredicate[] {
  const { exists, prefix, at_least: min, at_most: max } = condition
  const isOneOf = (values: readonly JsonScalar[], sources?: readonly string[]): ValuePredicate => {
    const set = new Set<unknown>(values)
    if (sources === undefined) return (value) => set.has(value)
    const keyOf = (text: string) => decimalParts(text).join()
    const numbers = new Set(sources.filter((_, index) => typeof values[index] === 'number').map(keyOf))
    return (value, record) =>
      set.has(value) && (typeof value !== 'number' || numbers.has(keyOf(textOf(record))))
  }
  const compare = (value: unknown, record: ParsedRecord, bound: number, source?: string): number => {
    const difference = toNumber(value) - bound
    if (difference !== 0 || source === undefined) return difference
    return compareNumbers(typeof value === 'string' ? value : textOf(record), source)
  }
  const predicates: ValuePredicate[] = []
  if (condition.in !== undefined) predicates.push(isOneOf(condition.in, texts.in))
  if (condition.not_in !== undefined) {
    const isExcluded = isOneOf(condition.not_in, texts.not_in)
    predicates.push((value, record) => !isExcluded(value, record))
  }
  if (exists !== undefined) predicates.push((value) => (value !== undefined) === exists)
  if (prefix !== undefined) predicates.push((value) => typeof value === 'string' && value.startsWith(prefix))
  if (min !== undefined) predicates.push((value, record) => compare(value, record, min, texts.at_least) >= 0)
  if (max !== undefined) predicates.push((value, record) => compare(value, record, max, texts.at_most) <= 0)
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
