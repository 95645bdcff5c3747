import type { ServiceMetric } from '../../state-machine/service/status/service-metric.ts'

/** Name of the gauge of delayed records that await delivery. */
export const DELAYED_PENDING_METRIC = 'millrace_delayed_records'
/** Name of the counter of delayed records that are no longer pending, by outcome. */
export const DELAYED_COMPLETED_METRIC = 'millrace_delayed_completed_total'
/** Name of the counter that sums the seconds between each record's due time and its delivery. */
export const DELAYED_LATENESS_METRIC = 'millrace_delayed_lateness_seconds_total'

export const DELAYED_METRICS: readonly ServiceMetric[] = [
  {
    name: DELAYED_PENDING_METRIC,
    type: 'gauge',
    labels: ['topic'],
    help: 'Delayed records that are waiting for their delivery time.',
  },
  {
    name: DELAYED_COMPLETED_METRIC,
    type: 'counter',
    labels: ['topic', 'outcome'],
    help: 'Delayed records that are no longer pending, by outcome: delivered, dead-lettered, cancelled, replaced or deleted.',
  },
  {
    name: DELAYED_LATENESS_METRIC,
    type: 'counter',
    labels: ['topic'],
    help: 'Total time between when delayed records were due and when they were delivered, in seconds.',
  },
]
