import { metricsByField } from '../../state-machine/service/status/service-metric.ts'

const SPECS = {
  allowed: ['millrace_limit_allowed_total', 'counter', 'Rate limit checks that were allowed.'],
  near: [
    'millrace_limit_near_limit_total',
    'counter',
    'Allowed rate limit checks that left less than 20% of the limit remaining.',
  ],
  rejected: ['millrace_limit_rejected_total', 'counter', 'Rate limit checks that were rejected.'],
  shadow: [
    'millrace_limit_shadow_rejected_total',
    'counter',
    'Checks that a rate limit in shadow (dry-run) mode would have rejected.',
  ],
  keys: [
    'millrace_limit_keys',
    'gauge',
    'Keys, such as user IDs or IP addresses, whose usage the rate limit currently tracks.',
  ],
  evicted: [
    'millrace_limit_evicted_total',
    'counter',
    'Keys whose usage was discarded because the rate limit reached its key or memory cap.',
  ],
  overrides: ['millrace_limit_overrides', 'gauge', 'Keys that have their own, higher or lower, rate limit.'],
} as const

/** The rate limiter's metrics: one per field of `LimitCounts`, labelled by domain and limit. */
export const LIMIT_METRICS = metricsByField(SPECS, ['domain', 'limit'])
