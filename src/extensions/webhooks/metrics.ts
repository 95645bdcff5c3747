import type { ServiceMetric } from '../../state-machine/service/status/service-metric.ts'

export const WEBHOOK_METRICS: readonly ServiceMetric[] = [
  {
    name: 'millrace_webhooks',
    type: 'gauge',
    labels: ['status'],
    help: 'Number of webhooks by status: active, paused or disabled.',
  },
  {
    name: 'millrace_webhook_attempts_total',
    type: 'counter',
    labels: ['state'],
    help: 'Webhook delivery attempts by result: delivered, failed (will be retried), throttled, gone (410 response) or dead (dead-lettered).',
  },
  {
    name: 'millrace_webhook_missed_total',
    type: 'counter',
    labels: [],
    help: 'Records that were deleted from their topic before a webhook delivered them.',
  },
  {
    name: 'millrace_webhook_dropped_status_events_total',
    type: 'counter',
    labels: [],
    help: 'Events about webhooks that were dropped because their status topic was unavailable for too long.',
  },
  {
    name: 'millrace_webhook_portal_links',
    type: 'gauge',
    labels: [],
    help: 'Stored links to the webhook portal, including expired links that have not been removed yet.',
  },
  {
    name: 'millrace_webhook_failing',
    type: 'gauge',
    labels: [],
    help: 'Active webhooks whose last request failed, or whose receiver has throttled them for long. The `failing_since` field of a webhook shows when its failures began.',
  },
  {
    name: 'millrace_webhook_in_flight_requests',
    type: 'gauge',
    labels: [],
    help: 'Webhook requests in flight.',
  },
  {
    name: 'millrace_webhook_pending_records',
    type: 'gauge',
    labels: [],
    help: 'Records that webhooks have read and that are waiting to be sent or retried. Excludes records not read yet.',
  },
  {
    name: 'millrace_webhook_open_circuit_breakers',
    type: 'gauge',
    labels: [],
    help: 'Webhooks whose circuit breaker is open or half-open because too many requests failed.',
  },
]
