import type { ServiceMetric } from '../../state-machine/service/service-metric.ts'
import type { LimitCounts } from './state/leader-limit.ts'

type MetricSpec = readonly [name: string, type: ServiceMetric['type'], help: string]

const METRIC_SPECS: Readonly<Record<keyof LimitCounts, MetricSpec>> = {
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
}

/** The rate limiter's metrics: one per field of `LimitCounts`, labelled by domain and limit. */
export const LIMIT_METRICS: readonly ServiceMetric[] = Object.values(METRIC_SPECS).map(
  ([name, type, help]) => ({
    name,
    type,
    labels: ['domain', 'limit'],
    help,
  }),
)

/** Returns the field of `LimitCounts` that the named metric exports. */
export function countFieldForMetric(metric: string): keyof LimitCounts {
  return (Object.keys(METRIC_SPECS) as (keyof LimitCounts)[]).find(
    (field) => METRIC_SPECS[field][0] === metric,
  )!
}
