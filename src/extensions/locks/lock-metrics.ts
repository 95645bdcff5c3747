import type { SystemMetric } from '../../machine/system/system-metric.ts'

/** The numbers that a machine of locks tells. */
export type LockCounts = Readonly<Record<'held' | 'waiting' | 'grants' | 'expired', number>>

type Told = readonly [name: string, type: SystemMetric['type'], help: string]

const TOLD: Readonly<Record<keyof LockCounts, Told>> = {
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

export const LOCK_METRICS: readonly SystemMetric[] = Object.values(TOLD).map(([name, type, help]) => ({
  name,
  type,
  labels: [],
  help,
}))

/** The number that a metric tells. */
export function countOf(metric: string): keyof LockCounts {
  return (Object.keys(TOLD) as (keyof LockCounts)[]).find((count) => TOLD[count][0] === metric)!
}
