import type { MetricSource } from './metric-family.ts'

/** The counters of the HTTP, Redis or gRPC listener. */
interface EndpointStats {
  readonly name: string
  readonly connectionCount: number
  readonly unauthenticated: { readonly slots: { readonly size: number } }
  readonly memory: { readonly usedBytes: number }
  readonly waiting: { readonly usedBytes: number }
  readonly rejections: ReadonlyMap<string, number>
}

/**
 * Returns the connection, memory and rejection metrics of the HTTP, Redis and gRPC listeners. `endpoints`
 * grows as listeners open.
 */
export function endpointMetrics(endpoints: readonly EndpointStats[]): MetricSource {
  const perEndpoint = (value: (endpoint: EndpointStats) => number) => () =>
    endpoints.map((endpoint) => ({ labels: { listener: endpoint.name }, value: value(endpoint) }))
  const gauge = { type: 'gauge', labels: ['listener'] } as const
  return {
    families: [
      {
        ...gauge,
        name: 'millrace_endpoint_connections',
        help: 'Number of HTTP, Redis and gRPC connections that have authenticated or do not need to.',
        read: perEndpoint(({ connectionCount }) => connectionCount),
      },
      {
        ...gauge,
        name: 'millrace_endpoint_unauthenticated_connections',
        help: 'Number of HTTP, Redis and gRPC connections that have not authenticated yet.',
        read: perEndpoint(({ unauthenticated }) => unauthenticated.slots.size),
      },
      {
        ...gauge,
        name: 'millrace_endpoint_request_memory_bytes',
        help: 'Estimated memory of HTTP, Redis and gRPC requests in progress and of unsent responses.',
        read: perEndpoint(({ memory }) => memory.usedBytes),
      },
      {
        ...gauge,
        name: 'millrace_endpoint_waiting_requests',
        help: 'Number of open HTTP long polls and streams, and of Redis commands that await their result.',
        read: perEndpoint(({ waiting }) => waiting.usedBytes),
      },
      {
        name: 'millrace_endpoint_rejections_total',
        type: 'counter',
        labels: ['listener', 'limit'],
        help: 'Number of HTTP, Redis and gRPC requests that were rejected, and connections that were closed, by limit.',
        read: () =>
          endpoints.flatMap(({ name, rejections }) =>
            Array.from(rejections, ([limit, value]) => ({ labels: { listener: name, limit }, value })),
          ),
      },
    ],
  }
}
