import type { ServiceMetric } from '../../state-machine/service/service-metric.ts'

type MetricSpec = readonly [
  name: string,
  type: ServiceMetric['type'],
  labels: readonly string[],
  help: string,
]

const METRIC_SPECS: readonly MetricSpec[] = [
  ['millrace_webhooks', 'gauge', ['status'], 'Number of webhooks by status: active, paused or disabled.'],
  [
    'millrace_webhook_attempts_total',
    'counter',
    ['state'],
    'Webhook delivery attempts by result: delivered, failed (will be retried), throttled, gone (410 response) or dead (dead-lettered).',
  ],
  [
    'millrace_webhook_missed_total',
    'counter',
    [],
    'Records that were deleted from their topic before a webhook delivered them.',
  ],
  [
    'millrace_webhook_failing',
    'gauge',
    [],
    'Active webhooks whose last request failed. The `failing_since` field of a webhook shows when its failures began.',
  ],
  ['millrace_webhook_in_flight_requests', 'gauge', [], 'Webhook requests in flight.'],
  [
    'millrace_webhook_pending_records',
    'gauge',
    [],
    'Records that webhooks have read and that are waiting to be sent or retried. Excludes records not read yet.',
  ],
  [
    'millrace_webhook_open_circuit_breakers',
    'gauge',
    [],
    'Webhooks whose circuit breaker is open or half-open because too many requests failed.',
  ],
]

export const WEBHOOK_METRICS: readonly ServiceMetric[] = METRIC_SPECS.map(([name, type, labels, help]) => ({
  name,
  type,
  labels,
  help,
}))
