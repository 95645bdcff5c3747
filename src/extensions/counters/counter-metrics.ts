import type { SystemMetric } from '../../machine/system/system-metric.ts'

/** The name of the metric of additions. */
export const ADDITIONS = 'millrace_counter_increments_total'
/** The name of the metric of records that were not counted. */
export const PASSED_OVER = 'millrace_counter_skipped_records_total'
/** The name of the metric of sketches. */
export const SKETCHES = 'millrace_counter_sketches'

export const COUNTER_METRICS: readonly SystemMetric[] = [
  {
    name: 'millrace_counters',
    type: 'gauge',
    labels: ['namespace'],
    help: 'Number of counters in each counter namespace (a named group of counters).',
  },
  {
    name: ADDITIONS,
    type: 'counter',
    labels: ['namespace'],
    help: 'Increments applied to counters.',
  },
  {
    name: PASSED_OVER,
    type: 'counter',
    labels: [],
    help: 'Records that were skipped because they are not valid counter increments, in topics that feed counters (counter.enable=true).',
  },
  {
    name: SKETCHES,
    type: 'gauge',
    labels: ['kind'],
    help: 'Probabilistic sketches (distinct count, top-k, quantile) that the counter service holds.',
  },
]
