import type { FieldsOf } from '../../api/json-schemas.ts'
import { compileCondition, type FilterCondition, invalidJsonPathMessage } from './condition.ts'
import type { RECORD_FILTER_FIELDS } from './filter-schemas.ts'
import { type JsonPath, parseJsonPath } from './json-path.ts'
import type { ParsedRecord } from './parsed-record.ts'
import { extractRawJson } from './raw-json.ts'

/**
 * Selects the records that a webhook receives and the fields that are sent. Default: all records, unchanged.
 * The schema is `RECORD_FILTER_FIELDS`.
 */
export type RecordFilterSettings = FieldsOf<typeof RECORD_FILTER_FIELDS>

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
  readonly #predicates: readonly ((record: ParsedRecord) => boolean)[]
  readonly #projection: Projection | null

  private constructor(
    predicates: readonly ((record: ParsedRecord) => boolean)[],
    headerKey: HeaderKey | null,
    projection: Projection | null,
  ) {
    this.#predicates = predicates
    this.headerKey = headerKey
    this.#projection = projection
  }

  /**
   * Compiles filter settings that have passed schema validation. Returns an error message for the user if
   * they are invalid.
   */
  static compile({
    event_types: types,
    filter = [],
    projection,
  }: RecordFilterSettings): RecordFilter | string {
    const predicates: ((record: ParsedRecord) => boolean)[] = []
    for (const condition of filter) {
      const predicate = compileCondition(condition)
      if (typeof predicate === 'string') return predicate
      predicates.push(predicate)
    }
    if (types !== undefined) {
      const invalidType = types.find((type) => !/^(?:\*|[^*]+(?:\.\*)?)$/.test(type))
      if (invalidType !== undefined)
        return `invalid event type '${invalidType}' in the webhook filter: use * alone or after the last dot, as in invoice.*`
      if (!types.includes('*')) predicates.push(eventTypePredicate(types))
    }
    const compiled = projection === undefined ? null : compileProjection(projection)
    return typeof compiled === 'string'
      ? compiled
      : new RecordFilter(predicates, headerKeyOf(filter), compiled)
  }

  matches(record: ParsedRecord): boolean {
    return this.#predicates.every((predicate) => predicate(record))
  }

  /**
   * Returns the request body for a record: its value, or a JSON object of the projected fields with numbers
   * at full precision. Missing fields are omitted, and a non-JSON value gives an empty object, so unselected
   * data is never sent. A null value stays null.
   */
  project(record: ParsedRecord): Buffer | null {
    if (this.#projection === null || record.value === null) return record.value
    const { names, paths } = this.#projection
    const { json, jsonText } = record
    const texts = jsonText === null ? [] : extractRawJson(jsonText, json, paths)
    let body = ''
    for (const [index, text] of texts.entries()) {
      if (text === undefined || body.length + text.length > BODY_CHARACTERS_MAX) continue
      body += `${body === '' ? '' : ','}${names[index]}:${text}`
    }
    return Buffer.from(`{${body}}`)
  }
}

function eventTypePredicate(types: readonly string[]): (record: ParsedRecord) => boolean {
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

function compileProjection(projection: Readonly<Record<string, string>>): Projection | string {
  const names: string[] = []
  const paths: JsonPath[] = []
  for (const [name, path] of Object.entries(projection)) {
    const parts = parseJsonPath(path)
    if (parts === null) return invalidJsonPathMessage(path)
    names.push(JSON.stringify(name))
    paths.push(parts)
  }
  return { names, paths }
}
