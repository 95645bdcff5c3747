import { ERASURES } from '../metadata/erasure-entry.ts'
import { type MetricFamily, metricsPer } from '../metrics/metric-family.ts'
import type { Erasures } from './erasures.ts'
import type { LazyErasures } from './lazy-erasures.ts'

/** Returns the metrics of erasure. They have no series on a cluster that has no request. */
export function erasureMetrics(lazy: LazyErasures): MetricFamily[] {
  const { gauge, counter } = metricsPer<Erasures>([], () => (lazy.loaded === null ? [] : [[lazy.loaded]]))
  const invalidCountOf = ({ context }: Erasures) => ERASURES.invalidNames(context.metadata.image).length
  return [
    gauge(
      'millrace_erasure_open_requests',
      'Open erasure requests in the cluster, including invalid ones.',
      (all) => all.open().filter(({ followUpOf }) => followUpOf === undefined).length + invalidCountOf(all),
    ),
    gauge(
      'millrace_erasure_oldest_open_seconds',
      'Age of the oldest open erasure request in the cluster, or 0 if none is open. An invalid request counts as open since 1970.',
      (all) => {
        const nowMs = all.context.environment.wallMs()
        const createdMs = invalidCountOf(all) > 0 ? 0 : (all.open()[0]?.createdMs ?? nowMs)
        return Math.max(0, nowMs - createdMs) / 1000
      },
    ),
    counter(
      'millrace_erasure_read_bytes_total',
      "Bytes that erasure has read from this broker's replicas.",
      ({ replicas }) => replicas.counters.readBytes,
    ),
    counter(
      'millrace_erasure_written_bytes_total',
      "Bytes that erasure has written to this broker's replicas.",
      ({ replicas }) => replicas.counters.writtenBytes,
    ),
    counter(
      'millrace_erasure_failures_total',
      'Failed attempts of this broker to erase a copy or to complete a request. They are retried.',
      ({ failureCount }) => failureCount,
    ),
  ]
}
