import type { SystemMetric } from '../../machine/system/system-metric.ts'

/** The name of the metric of records that wait. */
export const WAITING = 'millrace_delayed_records'
/** The name of the metric of records that wait no longer. */
export const ENDED = 'millrace_delayed_completed_total'
/** The name of the metric of lateness. */
export const LATENESS = 'millrace_delayed_lateness_seconds_total'

export const DELAYED_METRICS: readonly SystemMetric[] = [
  {
    name: WAITING,
    type: 'gauge',
    labels: ['topic'],
    help: 'Delayed records that are waiting for their delivery time.',
  },
  {
    name: ENDED,
    type: 'counter',
    labels: ['topic', 'outcome'],
    help: 'Delayed records that are no longer pending, by outcome: delivered, dead-lettered, cancelled, replaced or deleted.',
  },
  {
    name: LATENESS,
    type: 'counter',
    labels: ['topic'],
    help: 'Total time between when delayed records were due and when they were delivered, in seconds.',
  },
]
