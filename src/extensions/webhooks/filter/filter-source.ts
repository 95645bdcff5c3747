/**
 * A webhook's `filter` and `projection` are stored as parsed values, which have lost the digits of large numbers and
 * the order of integer-like keys. If that matters, the definition also has their JSON text. A filter without its text
 * compares doubles, as the release that stored it did.
 */
import { unsharedCopy } from '../../../base/bytes.ts'
import { parseOpaqueJson, stringifyJson } from '../../../base/exact-json.ts'
import { badRequest } from '../http/problems.ts'
import type { RecordFilterSettings } from './record-filter.ts'
import { hasRoundedFilter } from './rounded-filter.ts'
import { toSentScope } from './tenant-scope.ts'

/** The feature level from which a definition can have `filter_source` and `projection_source`. */
const FILTER_SOURCE_LEVEL = 2

/**
 * Adds the source texts to a client's definition. A filter that is sent back unchanged keeps its meaning.
 * @throws WebhookError if the filter needs a higher feature level
 */
export function toStoredSources<Definition extends RecordFilterSettings>(
  sent: Definition,
  featureLevel: number,
  previous: RecordFilterSettings = {},
): Definition {
  const { filter, projection } = sent
  const isUnchanged =
    previous.filter_source === undefined &&
    stringifyJson(filter) === JSON.stringify(toSentScope(previous).filter)
  const needsDigits = !isUnchanged && hasRoundedFilter(sent)
  if (needsDigits && featureLevel < FILTER_SOURCE_LEVEL)
    throw badRequest(
      'a webhook filter can compare numbers above 2^53 only after the upgrade is finalized: run `millrace cluster features --upgrade`',
    )
  const sourceOf = (value: unknown, isNeeded = false) => {
    const text = stringifyJson(value)
    const isKept = featureLevel >= FILTER_SOURCE_LEVEL && (isNeeded || text !== JSON.stringify(value))
    return isKept ? unsharedCopy(text) : undefined
  }
  const sources = { filter_source: sourceOf(filter, needsDigits), projection_source: sourceOf(projection) }
  // The copy omits undefined fields, and does not retain the request's text.
  return JSON.parse(JSON.stringify({ ...sent, ...sources }))
}

/** Restores the filter and the projection of a stored definition as the client sent them. */
export function toSentSources<Definition extends RecordFilterSettings>(stored: Definition): Definition {
  const { filter_source: filter, projection_source: projection, ...definition } = stored
  return {
    ...definition,
    ...(filter && { filter: parseOpaqueJson(filter) }),
    ...(projection && { projection: parseOpaqueJson(projection) }),
  } as Definition
}
