import { type Condition, pathProblem, testOf } from './condition.ts'
import { type JsonPath, jsonPathOf } from './json-path.ts'
import { textsAt } from './json-text.ts'
import type { LookedAt } from './looked-at.ts'

/** The records that a webhook gets, and what of them; all records, as they are, where nothing is said. As `CHOICE_MEMBERS` shape it. */
export interface ChoiceSettings {
  /** Types such as `invoice.paid`, groups of them such as `invoice.*`, or `*`: also what has no type. */
  readonly event_types?: readonly string[]
  /** Conditions that all have to hold. */
  readonly filter?: readonly Condition[]
  /** The members of the body that is sent, each with the JSON path to its value in the record. */
  readonly projection?: Readonly<Record<string, string>>
}

/** The most values of a header by which a webhook is found. */
const KEY_VALUES_MAX = 100
/** The longest body that a projection makes. Members that would be beyond it are left out: paths may take a large value many times. */
const BODY_CHARACTERS_MAX = 4 << 20

/** A header, and the only values of it that are wanted. */
interface HeaderKey {
  readonly name: string
  readonly values: readonly string[]
}

interface Projection {
  /** Names of members, as JSON. */
  readonly names: readonly string[]
  readonly paths: readonly JsonPath[]
}

/** A webhook's choice of records, made ready to decide about many. */
export class Choice {
  /**
   * The header that all records have which it wants, and the few values that are in it then; null: there is no such header. Where many
   * webhooks read a topic, they are found by `LookedAt.header`.
   */
  readonly headerKey: HeaderKey | null
  readonly #tests: readonly ((record: LookedAt) => boolean)[]
  readonly #projection: Projection | null

  private constructor(
    tests: readonly ((record: LookedAt) => boolean)[],
    headerKey: HeaderKey | null,
    projection: Projection | null,
  ) {
    this.#tests = tests
    this.headerKey = headerKey
    this.#projection = projection
  }

  /** Reads settings of the right shape. A string says what is wrong with them, to whoever gave them. */
  static of({ event_types: types, filter = [], projection }: ChoiceSettings): Choice | string {
    const tests: ((record: LookedAt) => boolean)[] = []
    for (const condition of filter) {
      const test = testOf(condition)
      if (typeof test === 'string') return test
      tests.push(test)
    }
    if (types !== undefined) {
      const wrong = types.find((type) => !/^(?:\*|[^*]+(?:\.\*)?)$/.test(type))
      if (wrong !== undefined)
        return `invalid event type '${wrong}' in the webhook filter: use * alone or after the last dot, as in invoice.*`
      if (!types.includes('*')) tests.push(typeTest(types))
    }
    const read = projection === undefined ? null : projectionOf(projection)
    return typeof read === 'string' ? read : new Choice(tests, headerKeyOf(filter), read)
  }

  wants(record: LookedAt): boolean {
    return this.#tests.every((test) => test(record))
  }

  /**
   * The body for a record: its value, or an object of what is projected, with all digits of its numbers. Members that are not there are left out,
   * and so are all where the value is no JSON: what was not asked for is never sent. A null value stays null.
   */
  project(record: LookedAt): Buffer | null {
    if (this.#projection === null || record.value === null) return record.value
    const { names, paths } = this.#projection
    const { json, jsonText } = record
    const texts = jsonText === null ? [] : textsAt(jsonText, json, paths)
    let body = ''
    for (const [index, text] of texts.entries()) {
      if (text === undefined || body.length + text.length > BODY_CHARACTERS_MAX) continue
      body += `${body === '' ? '' : ','}${names[index]}:${text}`
    }
    return Buffer.from(`{${body}}`)
  }
}

function typeTest(types: readonly string[]): (record: LookedAt) => boolean {
  const whole = new Set(types)
  const groups = types.filter((type) => type.endsWith('.*')).map((type) => type.slice(0, -1))
  return ({ eventType }) =>
    eventType !== null && (whole.has(eventType) || groups.some((group) => eventType.startsWith(group)))
}

function headerKeyOf(filter: readonly Condition[]): HeaderKey | null {
  let key: HeaderKey | null = null
  for (const { header, in: values } of filter) {
    if (header === undefined || values === undefined) continue
    const texts = [...new Set(values.map(String))]
    if (texts.length <= (key?.values.length ?? KEY_VALUES_MAX)) key = { name: header, values: texts }
  }
  return key
}

function projectionOf(projection: Readonly<Record<string, string>>): Projection | string {
  const names: string[] = []
  const paths: JsonPath[] = []
  for (const [name, path] of Object.entries(projection)) {
    const parts = jsonPathOf(path)
    if (parts === null) return pathProblem(path)
    names.push(JSON.stringify(name))
    paths.push(parts)
  }
  return { names, paths }
}
