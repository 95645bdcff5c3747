import type { JsonSchema } from '../../api/http-route.ts'

/** The query parameters that select which counters a recount verifies. */
export const RECOUNT_QUERY: Readonly<Record<string, JsonSchema>> = {
  name: { type: 'string', description: 'Verify only this counter.' },
  prefix: { type: 'string', description: 'Verify only counters whose name starts with this prefix.' },
}

/** The response of a counter recount: the verification results as server-sent events. */
export const RECOUNT_STREAM_SCHEMA: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description:
    'Server-sent events: one for each counter whose stored value differs from its recomputed value or could not be verified, then one with the totals.',
}
