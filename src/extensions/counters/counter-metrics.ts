import type { ServiceMetric } from '../../state-machine/service/status/service-metric.ts'

export const INCREMENTS_METRIC = 'millrace_counter_increments_total'
export const SKIPPED_RECORDS_METRIC = 'millrace_counter_skipped_records_total'
export const SKETCHES_METRIC = 'millrace_counter_sketches'

export const COUNTER_METRICS: readonly ServiceMetric[] = [
  {
    name: 'millrace_counters',
    type: 'gauge',
    labels: ['namespace'],
    help: 'Number of counters in each counter namespace (a named group of counters).',
  },
  {
    name: INCREMENTS_METRIC,
    type: 'counter',
    labels: ['namespace'],
    help: 'Increments applied to counters.',
  },
  {
    name: SKIPPED_RECORDS_METRIC,
    type: 'counter',
    labels: [],
    help: 'Records that were skipped because they are not valid counter increments, in topics that feed counters (counter.enable=true).',
  },
  {
    name: SKETCHES_METRIC,
    type: 'gauge',
    labels: ['kind'],
    help: 'Probabilistic sketches (distinct count, top-k, quantile) that the counter service holds.',
  },
]
