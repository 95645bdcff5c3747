import type { ServiceMetric } from '../../state-machine/service/service-metric.ts'

/** The metric values that a lock state machine reports. */
export type LockCounts = Readonly<Record<'held' | 'waiting' | 'grants' | 'expired', number>>

type MetricDefinition = readonly [name: string, type: ServiceMetric['type'], help: string]

const DEFINITIONS: Readonly<Record<keyof LockCounts, MetricDefinition>> = {
  held: [
    'millrace_locks_held',
    'gauge',
    'Current holders of distributed locks. A lock with several holders counts once per holder.',
  ],
  waiting: ['millrace_lock_waiters', 'gauge', 'Requests currently waiting to acquire a distributed lock.'],
  grants: ['millrace_lock_grants_total', 'counter', 'Successful acquisitions of distributed locks.'],
  expired: [
    'millrace_lock_expired_total',
    'counter',
    'Lock leases that expired because they were not renewed.',
  ],
}

export const LOCK_METRICS: readonly ServiceMetric[] = Object.values(DEFINITIONS).map(
  ([name, type, help]) => ({
    name,
    type,
    labels: [],
    help,
  }),
)

/** Returns the `LockCounts` field that holds the value of the named metric. */
export function lockCountKey(metric: string): keyof LockCounts {
  return (Object.keys(DEFINITIONS) as (keyof LockCounts)[]).find((count) => DEFINITIONS[count][0] === metric)!
}
