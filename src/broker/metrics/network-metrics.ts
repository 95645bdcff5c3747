import type { ErrorBoundary } from '../../base/error-boundary.ts'
import type { Encryption } from '../../base/tls-termination-types.ts'
import type { AdmissionControl } from '../../gateway/admission/admission-control.ts'
import type { HttpRequestStats } from '../../gateway/admission/http-request-stats.ts'
import { errorName } from '../../protocol/error-codes.ts'
import type { KafkaListener } from '../net/kafka-listener.ts'
import type { ClientQuotas } from '../net/quotas/client-quotas.ts'
import type { ApiCounters } from '../net/request-dispatcher.ts'
import type { MetricFamily, Series } from './metric-family.ts'
import { counter, counterBy, durationSamples, gauge, gaugeBy, metricsPer, prefixed } from './metric-family.ts'
import { OVERFLOW_LABEL } from './topic-metrics.ts'

/** Returns the Kafka network metrics: requests by API, connections by listener, and request memory. */
export function networkMetrics(
  apis: readonly ApiCounters[],
  listeners: readonly KafkaListener[],
): MetricFamily[] {
  return [...requestFamilies(apis), ...memoryFamilies(listeners), ...listenerFamilies(listeners)]
}

/** Returns the counter of the exceptions that the broker survived. */
export function internalErrorMetric(errorBoundary: ErrorBoundary): MetricFamily {
  return counter(
    'millrace_internal_errors_total',
    'Number of unexpected exceptions that failed a request or closed a connection, on any listener. Each one is a bug.',
    () => errorBoundary.count,
  )
}

/** Returns the gauge of the certificate expiry of every listener that uses TLS. */
export function certificateMetric(tlsByListener: ReadonlyMap<string, Encryption>): MetricFamily {
  return gaugeBy(
    ['listener'],
    'millrace_certificate_expiration_timestamp_seconds',
    'Earliest expiry time in the TLS certificate chain of a listener, in seconds since the Unix epoch. Covers the Kafka listeners, HTTP, RESP, RLS, PORTAL and PEER. For a PKCS12 keystore, covers only the leaf certificate.',
    () =>
      [...tlsByListener].flatMap(([name, { certificateExpiresMs }]): Series[] =>
        certificateExpiresMs === null ? [] : [[name, certificateExpiresMs / 1000]],
      ),
  )
}

function requestFamilies(apis: readonly ApiCounters[]): readonly MetricFamily[] {
  return [
    counterBy(['api'], 'millrace_requests_total', 'Number of Kafka requests handled, by API.', () =>
      apis.map(({ name, requests }) => [name, requests]),
    ),
    counterBy(
      ['api', 'error'],
      'millrace_request_errors_total',
      'Number of error codes in Kafka responses. One response can carry one error per partition.',
      () =>
        apis.flatMap(({ name, errors }) =>
          Array.from(errors, ([code, count]): Series => [name, errorName(code), count]),
        ),
    ),
    counterBy(
      ['api'],
      'millrace_request_failures_total',
      'Number of Kafka requests that made the broker close the connection, usually because they were malformed.',
      () => apis.map(({ name, failures }) => [name, failures]),
    ),
    {
      name: 'millrace_request_duration_seconds',
      type: 'histogram',
      labels: ['api'],
      help: 'Time from receiving a Kafka request to encoding its response, including waits such as fetch.max.wait.ms.',
      *read() {
        for (const { name, durations } of apis)
          if (durations !== null && durations.count > 0) yield* durationSamples({ api: name }, durations)
      },
    },
  ]
}

function memoryFamilies(listeners: readonly KafkaListener[]): readonly MetricFamily[] {
  // All listeners share these accounts.
  const { budget, waiting, unread } = listeners[0] ?? {}
  return [
    gauge(
      'millrace_response_memory_bytes',
      'Memory held by responses that clients have not read yet, excluding record data.',
      () => unread?.usedBytes ?? 0,
    ),
    gauge(
      'millrace_response_memory_limit_bytes',
      'Memory limit for unread responses (queued.max.response.bytes).',
      () => unread?.capacityBytes ?? 0,
    ),
    gauge(
      'millrace_waiting_request_memory_bytes',
      'Memory held by waiting requests, such as fetches that wait for records and joins that wait for a rebalance.',
      () => waiting?.usedBytes ?? 0,
    ),
    gauge(
      'millrace_waiting_request_memory_limit_bytes',
      'Memory limit for waiting requests (queued.max.waiting.request.bytes).',
      () => waiting?.capacityBytes ?? 0,
    ),
    gauge(
      'millrace_request_memory_bytes',
      'Memory held by requests in progress.',
      () => budget?.usedBytes ?? 0,
    ),
    gauge(
      'millrace_request_memory_limit_bytes',
      'Memory limit for requests in progress (queued.max.request.bytes).',
      () => budget?.capacityBytes ?? 0,
    ),
    gauge(
      'millrace_request_memory_blocked_connections',
      'Number of connections that the broker has stopped reading until request memory is available.',
      () => budget?.waitingCount ?? 0,
    ),
  ]
}

function listenerFamilies(listeners: readonly KafkaListener[]): readonly MetricFamily[] {
  const perListener = metricsPer(['listener'], () => listeners.map((each) => [each.name, each] as const))
  return [
    perListener.gauge(
      'millrace_connections',
      'Number of open Kafka client connections.',
      ({ connectionCount }) => connectionCount,
    ),
    perListener.counter(
      'millrace_connections_accepted_total',
      'Number of Kafka client connections accepted.',
      ({ traffic }) => traffic.acceptedCount,
    ),
    counterBy(
      ['listener', 'reason'],
      'millrace_connections_rejected_total',
      'Number of Kafka client connections rejected, by the connection limit that was reached.',
      () => listeners.flatMap(({ name, traffic }) => prefixed(name, traffic.rejected)),
    ),
    perListener.counter(
      'millrace_connections_first_byte_timeouts_total',
      'Number of new connections closed because the client sent nothing within connections.first.byte.timeout.ms.',
      ({ firstByteTimeoutCount }) => firstByteTimeoutCount,
    ),
    perListener.counter(
      'millrace_network_received_bytes_total',
      'Bytes received in complete Kafka requests.',
      ({ traffic }) => traffic.receivedBytes,
    ),
    perListener.counter(
      'millrace_network_sent_bytes_total',
      'Bytes sent in Kafka responses.',
      ({ traffic }) => traffic.sentBytes,
    ),
  ]
}

/** Returns the metrics for inter-broker connections. `peers` is null for a standalone broker. */
export function peerMetrics(peers: { readonly relayedCount: number } | null): MetricFamily[] {
  return [
    gauge(
      'millrace_peers_relayed',
      'Number of brokers that this broker reaches only through a third broker, because the direct link is down.',
      () => peers?.relayedCount ?? 0,
    ),
  ]
}

/**
 * Returns the metrics for quota throttling and for the usage reports that brokers exchange for cluster-wide
 * quotas.
 */
export function quotaMetrics({ throttles, cluster }: ClientQuotas): MetricFamily[] {
  const perClient = metricsPer(['quota', 'user', 'client'], () =>
    Array.from(throttles.all, (entry) => [entry.quota, entry.user, entry.clientId, entry] as const),
  )
  return [
    perClient.counter(
      'millrace_quota_throttles_total',
      'Number of responses that throttled a client for exceeding a quota.',
      ({ count }) => count,
    ),
    perClient.counter(
      'millrace_quota_throttle_seconds_total',
      'Total throttle time imposed on clients. Clients that share a quota can be throttled at the same time.',
      ({ totalMs }) => totalMs / 1000,
    ),
    counterBy(
      ['outcome'],
      'millrace_quota_messages_total',
      'Number of usage reports to other brokers for cluster-wide quotas, by outcome: sent or failed.',
      () => Object.entries({ sent: cluster.counters.sent, failed: cluster.counters.failed }),
    ),
  ]
}

/** Returns the request metrics of the HTTP listener. The routes and their status codes bound the series. */
export function httpMetrics(listener: 'http' | 'portal', { routes }: HttpRequestStats): MetricFamily[] {
  const [kind, article] = listener === 'http' ? ['HTTP', 'an'] : ['webhook portal', 'a']
  const labeled = () =>
    Array.from(routes, ([route, stats]) => ({
      ...stats,
      method: route?.method ?? OVERFLOW_LABEL,
      route: route?.path ?? OVERFLOW_LABEL,
    }))
  return [
    counterBy(
      ['method', 'route', 'status'],
      `millrace_${listener}_requests_total`,
      `Number of ${kind} requests, by route template and status code. Status 499 means that the connection closed before the response.`,
      () =>
        labeled().flatMap(({ method, route, countsByStatus }) =>
          prefixed(method, prefixed(route, countsByStatus)),
        ),
    ),
    {
      name: `millrace_${listener}_request_duration_seconds`,
      type: 'histogram',
      labels: ['method', 'route'],
      help: `Time from receiving the headers of ${article} ${kind} request to sending its response. Excludes long polls and streams.`,
      *read() {
        for (const { method, route, durations } of labeled())
          if (durations.count > 0) yield* durationSamples({ method, route }, durations)
      },
    },
  ]
}

/**
 * Returns the connection, memory and rejection metrics of the HTTP, Redis and gRPC listeners. `endpoints`
 * grows as listeners open.
 */
export function endpointMetrics(endpoints: () => AdmissionControl['endpoints']): MetricFamily[] {
  const perEndpoint = metricsPer(['listener'], () => endpoints().map((each) => [each.name, each] as const))
  return [
    perEndpoint.gauge(
      'millrace_endpoint_connections',
      'Number of HTTP, Redis and gRPC connections that have authenticated or do not need to.',
      ({ connectionCount }) => connectionCount,
    ),
    perEndpoint.gauge(
      'millrace_endpoint_unauthenticated_connections',
      'Number of HTTP, Redis and gRPC connections that have not authenticated yet.',
      ({ unauthenticated }) => unauthenticated.slots.size,
    ),
    perEndpoint.gauge(
      'millrace_endpoint_request_memory_bytes',
      'Estimated memory of HTTP, Redis and gRPC requests in progress and of unsent responses.',
      ({ memory }) => memory.usedBytes,
    ),
    perEndpoint.gauge(
      'millrace_endpoint_waiting_requests',
      'Number of open HTTP long polls and streams, and of Redis commands that await their result.',
      ({ waiting }) => waiting.usedBytes,
    ),
    counterBy(
      ['listener', 'limit'],
      'millrace_endpoint_rejections_total',
      'Number of HTTP, Redis and gRPC requests that were rejected, and connections that were closed, by limit.',
      () => endpoints().flatMap(({ name, rejections }) => prefixed(name, rejections)),
    ),
  ]
}
