import { DURATION_PATTERN } from '../../../base/rate/limit-definition.ts'
import type { JsonSchema } from '../../api/http-route.ts'
import { ownershipProperties } from '../../api/json-schemas.ts'

export const NAMESPACE_SETTINGS_SCHEMA: JsonSchema = {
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
      pattern: DURATION_PATTERN.source,
      description: 'Counters that have not changed for this duration, such as `30d`, are deleted.',
    },
    history_retention: {
      type: 'string',
      pattern: DURATION_PATTERN.source,
      description:
        'The minimum time to keep the increment history of counters, such as `30d`. A recount uses this history to verify counter values.',
    },
    ...ownershipProperties('expiry'),
  },
  title: 'CounterSettings',
  description: 'The settings of a counter namespace.',
}
