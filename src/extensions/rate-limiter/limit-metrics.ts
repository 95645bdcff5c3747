import type { SystemMetric } from '../../machine/system/system-metric.ts'
import type { LimitCounts } from './held-limit.ts'

type Told = readonly [name: string, type: SystemMetric['type'], help: string]

const TOLD: Readonly<Record<keyof LimitCounts, Told>> = {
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

/** The metrics of the rate limiter: each count of each limit. */
export const LIMIT_METRICS: readonly SystemMetric[] = Object.values(TOLD).map(([name, type, help]) => ({
  name,
  type,
  labels: ['domain', 'limit'],
  help,
}))

/** The count that a metric tells. */
export function countOf(metric: string): keyof LimitCounts {
  return (Object.keys(TOLD) as (keyof LimitCounts)[]).find((count) => TOLD[count][0] === metric)!
}
