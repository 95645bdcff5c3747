import { parseRfc3339, TIMESTAMP_REQUIREMENT } from '../../../base/rfc3339.ts'
import { type FieldsOf, nonNegativeInteger, string } from '../../../endpoint/json-schemas.ts'
import type { StartPosition } from '../../../kafka-client/topic-partition.ts'
import { httpProblemError } from '../../http/problem.ts'

/** The schemas of the request fields that `positionOf` reads. */
export const POSITION_FIELDS = {
  offset: nonNegativeInteger('The offset, for the position `offset`.', { maximum: Number.MAX_SAFE_INTEGER }),
  time: string('An RFC 3339 time, for the position `time`: the first record at or after it.', {
    maxLength: 64,
  }),
}

/** Converts a position in a request body to a position in a log. */
export function positionOf(
  kind: 'earliest' | 'latest' | 'offset' | 'time',
  body: FieldsOf<typeof POSITION_FIELDS> & { readonly shift?: number },
): StartPosition {
  if (kind === 'offset') return { kind, offset: requireField(body, 'offset') }
  if (kind !== 'time') return { kind, shift: body.shift ?? 0 }
  const timestampMs = parseRfc3339(body.time)
  if (timestampMs === null) throw httpProblemError('bad-request', `time must ${TIMESTAMP_REQUIREMENT}`)
  // ListOffsets gives negative timestamps other meanings.
  return { kind: 'timestamp', timestampMs: Math.max(0, timestampMs) }
}

/** Returns an optional field that the selected position needs, or fails the request with status 400. */
export function requireField<Body, Name extends keyof Body & string>(
  body: Body,
  name: Name,
): NonNullable<Body[Name]> {
  if (body[name] !== undefined) return body[name]!
  throw httpProblemError('bad-request', `this position requires the field '${name}'`)
}

/**
 * Fails the request with 400 if a body field does not apply to the chosen kind of log position, such as
 * `time` with `earliest`. Ignoring the field could lose records.
 */
export function rejectUnusedFields(kind: string, body: object): void {
  const used = ['earliest', 'latest', 'committed'].includes(kind) ? 'shift' : kind
  const unused = ['offset', 'time', 'shift', 'group', 'offsets'].find((name) => name !== used && name in body)
  if (unused !== undefined)
    throw httpProblemError('bad-request', `the field '${unused}' does not apply to the position '${kind}'`)
}
