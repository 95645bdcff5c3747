import { errorName } from '../../protocol/error-codes.ts'
import type { KafkaListener } from '../net/kafka-listener.ts'
import type { ApiCounters } from '../net/request-dispatcher.ts'
import type { TrafficCounters } from '../net/traffic-counters.ts'
import {
  durationSamples,
  type MetricFamily,
  type MetricSample,
  type MetricSource,
  scalarMetric,
} from './metric-family.ts'

/** Returns the Kafka network metrics: requests by API, connections by listener, and request memory. */
export function networkMetrics(
  apis: readonly ApiCounters[],
  listeners: readonly KafkaListener[],
): MetricSource {
  return {
    families: [...requestFamilies(apis), ...memoryFamilies(listeners), ...listenerFamilies(listeners)],
  }
}

function requestFamilies(apis: readonly ApiCounters[]): readonly MetricFamily[] {
  return [
    {
      name: 'millrace_requests_total',
      type: 'counter',
      labels: ['api'],
      help: 'Number of Kafka requests handled, by API.',
      read: () => apis.map(({ name, requests }) => ({ labels: { api: name }, value: requests })),
    },
    {
      name: 'millrace_request_errors_total',
      type: 'counter',
      labels: ['api', 'error'],
      help: 'Number of error codes in Kafka responses. One response can carry one error per partition.',
      *read() {
        for (const { name, errors } of apis)
          for (const [code, value] of errors) yield { labels: { api: name, error: errorName(code) }, value }
      },
    },
    {
      name: 'millrace_request_failures_total',
      type: 'counter',
      labels: ['api'],
      help: 'Number of Kafka requests that made the broker close the connection, usually because they were malformed.',
      read: () => apis.map(({ name, failures }) => ({ labels: { api: name }, value: failures })),
    },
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
  const budget = listeners[0]?.budget
  const waiting = listeners[0]?.waiting
  const unread = listeners[0]?.unread
  return [
    scalarMetric(
      'gauge',
      'millrace_response_memory_bytes',
      'Memory held by responses that clients have not read yet, excluding record data.',
      () => unread?.usedBytes ?? 0,
    ),
    scalarMetric(
      'gauge',
      'millrace_response_memory_limit_bytes',
      'Memory limit for unread responses (queued.max.response.bytes).',
      () => unread?.capacityBytes ?? 0,
    ),
    scalarMetric(
      'gauge',
      'millrace_waiting_request_memory_bytes',
      'Memory held by waiting requests, such as fetches that wait for records and joins that wait for a rebalance.',
      () => waiting?.usedBytes ?? 0,
    ),
    scalarMetric(
      'gauge',
      'millrace_waiting_request_memory_limit_bytes',
      'Memory limit for waiting requests (queued.max.waiting.request.bytes).',
      () => waiting?.capacityBytes ?? 0,
    ),
    scalarMetric(
      'gauge',
      'millrace_request_memory_bytes',
      'Memory held by requests in progress.',
      () => budget?.usedBytes ?? 0,
    ),
    scalarMetric(
      'gauge',
      'millrace_request_memory_limit_bytes',
      'Memory limit for requests in progress (queued.max.request.bytes).',
      () => budget?.capacityBytes ?? 0,
    ),
    scalarMetric(
      'gauge',
      'millrace_request_memory_blocked_connections',
      'Number of connections that the broker has stopped reading until request memory is available.',
      () => budget?.waitingCount ?? 0,
    ),
  ]
}

function listenerFamilies(listeners: readonly KafkaListener[]): readonly MetricFamily[] {
  const counter = (
    name: string,
    help: string,
    value: (traffic: TrafficCounters) => number,
  ): MetricFamily => ({
    name,
    type: 'counter',
    labels: ['listener'],
    help,
    read: () =>
      listeners.map((listener) => ({ labels: { listener: listener.name }, value: value(listener.traffic) })),
  })
  return [
    certificateExpiryFamily(listeners),
    {
      name: 'millrace_connections',
      type: 'gauge',
      labels: ['listener'],
      help: 'Number of open Kafka client connections.',
      read: () =>
        listeners.map(({ name, connectionCount }) => ({
          labels: { listener: name },
          value: connectionCount,
        })),
    },
    counter(
      'millrace_connections_accepted_total',
      'Number of Kafka client connections accepted.',
      (traffic) => traffic.acceptedCount,
    ),
    {
      name: 'millrace_connections_rejected_total',
      type: 'counter',
      labels: ['listener', 'reason'],
      help: 'Number of Kafka client connections rejected, by the connection limit that was reached.',
      read: () => listeners.flatMap(rejectionSamples),
    },
    {
      name: 'millrace_connections_first_byte_timeouts_total',
      type: 'counter',
      labels: ['listener'],
      help: 'Number of new connections closed because the client sent nothing within connections.first.byte.timeout.ms.',
      read: () =>
        listeners.map(({ name, firstByteTimeoutCount }) => ({
          labels: { listener: name },
          value: firstByteTimeoutCount,
        })),
    },
    counter(
      'millrace_network_received_bytes_total',
      'Bytes received in complete Kafka requests.',
      (traffic) => traffic.receivedBytes,
    ),
    counter(
      'millrace_network_sent_bytes_total',
      'Bytes sent in Kafka responses.',
      (traffic) => traffic.sentBytes,
    ),
  ]
}

function certificateExpiryFamily(listeners: readonly KafkaListener[]): MetricFamily {
  return {
    name: 'millrace_certificate_expiration_timestamp_seconds',
    type: 'gauge',
    labels: ['listener'],
    help: 'Expiry time of the TLS certificate of a Kafka listener, in seconds since the Unix epoch.',
    *read() {
      for (const { name, certificateExpiresMs } of listeners)
        if (certificateExpiresMs !== null)
          yield { labels: { listener: name }, value: certificateExpiresMs / 1000 }
    },
  }
}

function rejectionSamples({ name, traffic }: KafkaListener): readonly MetricSample[] {
  return [...traffic.rejected].map(([reason, value]) => ({ labels: { listener: name, reason }, value }))
}

/** Returns the metrics for inter-broker connections. `peers` is null for a standalone broker. */
export function peerMetrics(peers: { readonly relayedCount: number } | null): MetricSource {
  return {
    families: [
      scalarMetric(
        'gauge',
        'millrace_peers_relayed',
        'Number of brokers that this broker reaches only through a third broker, because the direct link is down.',
        () => peers?.relayedCount ?? 0,
      ),
    ],
  }
}
