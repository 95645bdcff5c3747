import type { ClientQuotas } from '../net/quotas/client-quotas.ts'
import type { MetricFamily, MetricSource } from './metric-family.ts'

/**
 * Returns the metrics for quota throttling and for the usage reports that brokers exchange for cluster-wide
 * quotas.
 */
export function quotaMetrics({ throttles, cluster }: ClientQuotas): MetricSource {
  const family = (name: string, help: string, value: 'count' | 'seconds'): MetricFamily => ({
    name,
    type: 'counter',
    labels: ['quota', 'user', 'client'],
    help,
    read: () =>
      Array.from(throttles.all, ({ quota, user, clientId, count, totalMs }) => ({
        labels: { quota, user, client: clientId },
        value: value === 'count' ? count : totalMs / 1000,
      })),
  })
  return {
    families: [
      family(
        'millrace_quota_throttles_total',
        'Number of responses that throttled a client for exceeding a quota.',
        'count',
      ),
      family(
        'millrace_quota_throttle_seconds_total',
        'Total throttle time imposed on clients. Clients that share a quota can be throttled at the same time.',
        'seconds',
      ),
      {
        name: 'millrace_quota_messages_total',
        type: 'counter',
        labels: ['outcome'],
        help: 'Number of usage reports to other brokers for cluster-wide quotas, by outcome: sent or failed.',
        read: () => [
          { labels: { outcome: 'sent' }, value: cluster.counters.sent },
          { labels: { outcome: 'failed' }, value: cluster.counters.failed },
        ],
      },
    ],
  }
}
