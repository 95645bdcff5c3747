import type { JsonSchema } from '../../../base/http-route.ts'
import { LENGTH } from '../../../base/rate/definition.ts'

/** The settings of a namespace of counters. */
export const SETTINGS: JsonSchema = {
  type: 'object',
  properties: {
    windows: {
      type: 'boolean',
      description:
        'If true, time windows are tracked for every counter in the namespace, starting with its first increment.',
    },
    zone: {
      type: 'string',
      description: 'The IANA time zone for day boundaries in time windows. Default: UTC.',
    },
    ttl: {
      type: 'string',
      pattern: LENGTH.source,
      description: 'Counters that have not changed for this duration, such as `30d`, are deleted.',
    },
    history_retention: {
      type: 'string',
      pattern: LENGTH.source,
      description: 'The minimum time to keep the increment history that a recount needs, such as `30d`.',
    },
  },
  title: 'CounterSettings',
  description: 'The settings of a counter namespace.',
}
