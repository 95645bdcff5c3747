import type { RecordHeader } from '../../../protocol/records.ts'
import { parseRecordJson } from '../filter/parse-record-json.ts'
import { headerText } from './headers.ts'

/**
 * Returns a record's event type from the `event-type` header, the `ce_type` header or the JSON field `type`,
 * in that order, or null if it has none. Calls `parseJson` only if neither header is set.
 */
export function eventTypeOf(
  headers: readonly RecordHeader[],
  value: Buffer | null,
  parseJson: () => unknown = () => parseRecordJson(value)?.json,
): string | null {
  const headerType = headerText(headers, 'event-type') || headerText(headers, 'ce_type')
  if (headerType) return headerType
  const object = parseJson()
  if (typeof object !== 'object' || object === null || !Object.hasOwn(object, 'type')) return null
  const { type } = object as { readonly type: unknown }
  return typeof type === 'string' && type !== '' ? type : null
}
