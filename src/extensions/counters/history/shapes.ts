import type { JsonSchema } from '../../../base/http-route.ts'

/** The query of a recount. */
export const RECOUNT_QUERY: Readonly<Record<string, JsonSchema>> = {
  name: { type: 'string', description: 'Verify only this counter.' },
  prefix: { type: 'string', description: 'Verify only counters whose name starts with this prefix.' },
}

/** A recount as server-sent events. */
export const RECOUNTED: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description:
    'Server-sent events: one for each counter whose stored value differs from its recomputed value or could not be verified, then one with the totals.',
}
