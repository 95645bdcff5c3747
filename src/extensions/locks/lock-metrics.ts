import { metricsByField } from '../../state-machine/service/status/service-metric.ts'

export const LOCK_METRICS = metricsByField({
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
})
