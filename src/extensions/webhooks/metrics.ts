import type { ServiceMetric, ServiceSample } from '../../state-machine/service/service-metric.ts'
import { webhookStatus } from './http/webhook-json.ts'
import type { WebhookStore } from './state/webhook-store.ts'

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

/** Returns the samples of one metric for the webhooks in `store`. */
export function webhookMetricSamples(metric: string, store: WebhookStore): readonly ServiceSample[] {
  const { missed, ...states } = store.counts
  if (metric === 'millrace_webhook_attempts_total')
    return Object.entries(states).map(([state, value]) => ({ labels: { state }, value }))
  if (metric === 'millrace_webhook_missed_total') return [{ labels: {}, value: missed }]
  const statuses = { active: 0, paused: 0, disabled: 0 }
  const sums = { failing: 0, in_flight_requests: 0, pending_records: 0, open_circuit_breakers: 0 }
  for (const [id, { webhook }] of store.entries()) {
    statuses[webhookStatus(webhook, store.denied.has(id) || store.undecryptable.has(id))]++
    if (webhook.pause === null && webhook.failingSinceMs !== null) sums.failing++
    const status = store.statusOf(id)
    if (status === null) continue
    sums.in_flight_requests += status.inFlight
    sums.pending_records += status.waiting
    if (status.breaker !== 'closed') sums.open_circuit_breakers++
  }
  if (metric === 'millrace_webhooks')
    return Object.entries(statuses).map(([status, value]) => ({ labels: { status }, value }))
  const name = metric.slice('millrace_webhook_'.length) as keyof typeof sums
  return [{ labels: {}, value: sums[name] }]
}
