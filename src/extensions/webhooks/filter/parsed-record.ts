import type { JsonPath } from '../../../base/json-path.ts'
import { extractRecordJson, type ParsedJson, parseRecordJson } from '../../../base/record-json.ts'
import { headerText } from '../../../protocol/record-fields.ts'
import type { DecodedRecord, RecordHeader } from '../../../protocol/records.ts'

/** A record that is parsed lazily and at most once, however many webhook filters inspect it. */
export class ParsedRecord {
  readonly value: Buffer | null
  readonly #headers: readonly RecordHeader[]
  readonly #headerCache = new Map<string, string | undefined>()
  #parsed: ParsedJson | null | undefined
  #extracted: { readonly paths: readonly JsonPath[]; readonly texts: (Buffer | undefined)[] } | undefined
  #eventType: string | null | undefined

  /** Retains the headers and the value without copying them. */
  constructor({ headers, value }: Pick<DecodedRecord, 'headers' | 'value'>) {
    this.#headers = headers
    this.value = value
  }

  /** The parsed record value, or undefined if it is not JSON, too large or too deeply nested. */
  get json(): unknown {
    if (this.#parsed === undefined) this.#parsed = parseRecordJson(this.value)
    return this.#parsed?.json
  }

  /** Returns the source text at `paths[index]`, which must exist. One scan serves all paths of a filter. */
  textAt(paths: readonly JsonPath[], index: number): string {
    if (this.#extracted?.paths !== paths)
      this.#extracted = { paths, texts: extractRecordJson(this.value!, paths) }
    return String(this.#extracted.texts[index])
  }

  /**
   * The event type from the `event-type` header, the `ce_type` header or the JSON field `type`, in that
   * order. Null if there is none.
   */
  get eventType(): string | null {
    if (this.#eventType === undefined)
      this.#eventType = eventTypeOf(this.#headers, this.value, () => this.json)
    return this.#eventType
  }

  /**
   * Returns the value of the last header with this name, or undefined if there is none. A null value is
   * returned as an empty string.
   */
  header(name: string): string | undefined {
    if (!this.#headerCache.has(name)) {
      const header = this.#headers.findLast(({ key }) => key === name)
      this.#headerCache.set(name, header && (header.value?.toString() ?? ''))
    }
    return this.#headerCache.get(name)
  }
}

/**
 * Returns a record's event type from the `event-type` header, the `ce_type` header or the JSON field `type`,
 * in that order, or null if it has none. Calls `parseJson` only if neither header is set.
 */
export function eventTypeOf(
  headers: readonly RecordHeader[],
  value: Buffer | null,
  parseJson: () => unknown = () => parseRecordJson(value)?.json,
): string | null {
  const headerType = eventTypeHeaderOf(headers)
  if (headerType !== null) return headerType
  const object = parseJson()
  if (typeof object !== 'object' || object === null || !Object.hasOwn(object, 'type')) return null
  const { type } = object as { readonly type: unknown }
  return typeof type === 'string' && type !== '' ? type : null
}

/** Returns the event type in the `event-type` or `ce_type` header, or null if neither has a value. */
export function eventTypeHeaderOf(headers: readonly RecordHeader[]): string | null {
  return headerText(headers, 'event-type') || headerText(headers, 'ce_type') || null
}
