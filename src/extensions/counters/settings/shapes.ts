import type { JsonSchema } from '../../../base/http-route.ts'
import { ownershipMembers } from '../../../base/json-shapes.ts'
import { LENGTH } from '../../../base/rate/definition.ts'

/** The settings of a namespace of counters. */
export const SETTINGS: JsonSchema = {
  type: 'object',
  properties: {
    windows: {
      type: 'boolean',
      description:
        'If true, totals for recent time windows, such as the last 5 minutes, are tracked for every counter in the namespace, starting with its first increment.',
    },
    zone: {
      type: 'string',
      description: 'The IANA time zone for day boundaries in the time windows of counters. Default: UTC.',
    },
    ttl: {
      type: 'string',
      pattern: LENGTH.source,
      description: 'Counters that have not changed for this duration, such as `30d`, are deleted.',
    },
    history_retention: {
      type: 'string',
      pattern: LENGTH.source,
      description:
        'The minimum time to keep the increment history of counters, such as `30d`. A recount uses this history to verify counter values.',
    },
    ...ownershipMembers('expiry'),
  },
  title: 'CounterSettings',
  description: 'The settings of a counter namespace.',
}
