import { sumBy } from '../../base/collections.ts'
import { DURATION_BOUNDS_MS } from '../../base/histogram.ts'
import { defineRoute } from '../../endpoint/define-route.ts'
import { jsonResponse } from '../../endpoint/http-route.ts'
import {
  arrayOf,
  COUNT_SCHEMA,
  CURSOR_SCHEMA,
  enumOf,
  integer,
  NEXT_PAGE_SCHEMA,
  nullableNumber,
  number,
  object,
  pageLimit,
  string,
} from '../../endpoint/json-schemas.ts'
import type { Traffic } from '../../model/broker/broker-activity.ts'
import {
  coversService,
  METERED_SERVICES,
  type MeteredService,
  OPTIONAL_FEATURES,
  SERVICE_FIGURES,
} from '../../model/broker/service-traffic.ts'
import type { AdminContext } from './admin-route.ts'

const latency = (name: string) =>
  ({
    type: ['number', 'null'],
    description: `The ${name} of the Produce latency, estimated from a histogram. Null if there were no such requests.`,
  }) as const

const RATES = {
  records_in: number('Records written per second.'),
  records_out: number('Records fetched per second.'),
  bytes_in: number('Bytes written per second.'),
  bytes_out: number('Bytes fetched per second.'),
  requests: number('Kafka requests per second, excluding those of the admin API.'),
  errors: number('Error codes in Kafka responses per second.'),
  produce_p50_ms: latency('median'),
  produce_p99_ms: latency('99th percentile'),
}
const BROKER = integer('The broker ID.')
const UNREACHABLE = arrayOf(
  COUNT_SCHEMA,
  'The IDs of the brokers that did not respond, and are not included.',
)

const SERVICE_RATES = object('ServiceRates', {
  description:
    'The traffic of each service in the whole cluster. Its values are null if they are unknown, as during a failover.',
  properties: perService((service) =>
    object(`${service[0]!.toUpperCase()}${service.slice(1)}Rates`, {
      description: `The traffic of the ${service} service.`,
      properties: perFigure(service, (_, description) => nullableNumber(description)),
    }),
  ),
})

const CLUSTER_USAGE = object('ClusterUsage', {
  description: 'Which features the cluster uses.',
  properties: {
    unused: arrayOf(enumOf(OPTIONAL_FEATURES, 'A feature.'), 'The features that are known to be unused.'),
  },
})

const CLUSTER_RATES = object('ClusterRates', {
  description: 'The current traffic of the cluster.',
  properties: {
    ...RATES,
    services: SERVICE_RATES,
    brokers: arrayOf(
      object('BrokerRates', {
        description: 'The current traffic of one broker.',
        properties: { broker: BROKER, ...RATES },
      }),
      'The rates of each broker.',
    ),
    unreachable_brokers: UNREACHABLE,
  },
})

const CLIENT = object('ConnectedClient', {
  description: 'One connection of a Kafka client.',
  properties: {
    broker: BROKER,
    id: integer('The connection number, as in the log of the broker.'),
    user: string('The authenticated user, or `ANONYMOUS`.'),
    client_id: string('The `client.id` of the latest request.'),
    software: string('The name and version of the client library. Empty if the client did not report them.'),
    host: string('The IP address of the client.'),
    port: integer('The TCP port of the client.'),
    listener: string('The name of the listener.'),
    age_ms: integer('The time since the client connected.'),
  },
})

const CLIENT_PAGE = object('ConnectedClientPage', {
  description: 'A page of connections.',
  properties: {
    clients: arrayOf(CLIENT, 'The connections by broker, oldest first.'),
    total: integer('The number of matching connections on all pages.'),
    next: NEXT_PAGE_SCHEMA,
    unreachable_brokers: UNREACHABLE,
  },
})

const EXAMPLE_RATES = {
  records_in: 1200,
  records_out: 2400,
  bytes_in: 614_400,
  bytes_out: 1_228_800,
  requests: 85,
  errors: 0,
  produce_p50_ms: 1.4,
  produce_p99_ms: 4.8,
}
const EXAMPLE_CLIENT = {
  broker: 1,
  id: 17,
  user: 'alice',
  client_id: 'billing',
  software: 'librdkafka 2.8.0',
  host: '10.0.0.7',
  port: 51_234,
  listener: 'SASL_SSL',
  age_ms: 93_000,
}

const requires = { operation: 'describe', type: 'cluster' } as const

/** The routes for the cluster's rates, usage and connected clients. */
export const ACTIVITY_ROUTES = {
  getClusterRates: defineRoute('GET', '/v1/cluster/rates', {
    summary: 'Get throughput and latency',
    description:
      'Returns the rates of all brokers, averaged over up to 6 s. Internal topics, replication and reads by the admin API are excluded. If there was no call in the last 6 s, the brokers first measure for 500 ms.',
    example: {
      response: {
        ...EXAMPLE_RATES,
        services: perService((service) => perFigure(service, () => 0)),
        brokers: [{ broker: 1, ...EXAMPLE_RATES }],
        unreachable_brokers: [],
      },
    },
    requires,
    responseSchemas: { 200: CLUSTER_RATES },
    async handle(_request, { backend }: AdminContext) {
      const replies = await backend.activity('rates')
      const brokers = [...replies].flatMap(([broker, reply]) =>
        reply?.rates ? [{ broker, ...reply.rates }] : [],
      )
      return jsonResponse(200, {
        ...sumRates(brokers),
        services: perService((service) =>
          sumService(service, brokers, backend.partitionCountOf(service), replies.size),
        ),
        brokers: brokers.map((rates) => ({ broker: rates.broker, ...sumRates([rates]) })),
        unreachable_brokers: unreachable(replies),
      })
    },
  }),
  getClusterUsage: defineRoute('GET', '/v1/cluster/usage', {
    summary: 'List unused features',
    description:
      'Returns the features that the cluster does not use. A feature whose state is unknown is not listed. A feature can still count as used after you have deleted its resources.',
    example: { response: { unused: ['locks', 'links'] } },
    requires,
    responseSchemas: { 200: CLUSTER_USAGE },
    async handle(_request, { backend }: AdminContext) {
      return jsonResponse(200, { unused: await backend.unusedFeatures() })
    },
  }),
  listClients: defineRoute('GET', '/v1/cluster/clients', {
    summary: 'List connected Kafka clients',
    description: 'Returns the Kafka connections of all brokers. Names are truncated to 200 characters.',
    example: { response: { clients: [EXAMPLE_CLIENT], total: 1, next: null, unreachable_brokers: [] } },
    requires,
    query: {
      search: string('Return only connections whose user, client ID, software or host contains this text.', {
        default: '',
        maxLength: 200,
      }),
      cursor: { ...CURSOR_SCHEMA, pattern: '^(\\d{1,10}-\\d{1,15})?$' },
      limit: pageLimit('The maximum number of connections per page.'),
    },
    responseSchemas: { 200: CLIENT_PAGE },
    async handle({ query: { search, cursor, limit } }, { backend }: AdminContext) {
      const [afterBroker = 0, afterId = 0] = cursor.split('-').map(Number)
      const replies = await backend.activity({ search, afterBroker, afterId, limit: limit + 1 })
      const found = [...replies].flatMap(([broker, reply]) =>
        (reply?.clients?.items ?? []).map(({ clientId, ageMs, ...rest }) => ({
          broker,
          ...rest,
          client_id: clientId,
          age_ms: ageMs,
        })),
      )
      const last = found.length > limit ? found[limit - 1]! : null
      return jsonResponse(200, {
        clients: found.slice(0, limit),
        total: sumBy([...replies.values()], (reply) => reply?.clients?.total ?? 0),
        next: last && `${last.broker}-${last.id}`,
        unreachable_brokers: unreachable(replies),
      })
    },
  }),
}

function unreachable(replies: ReadonlyMap<number, unknown>): number[] {
  return [...replies.keys()].filter((broker) => replies.get(broker) === null)
}

function perService<Value>(compute: (service: MeteredService) => Value): Record<string, Value> {
  return Object.fromEntries(METERED_SERVICES.map((service) => [service, compute(service)]))
}

function perFigure<Value>(
  service: MeteredService,
  compute: (name: string, description: string) => Value,
): Record<string, Value> {
  return Object.fromEntries(
    Object.entries(SERVICE_FIGURES[service]).map(([name, description]) => [name, compute(name, description)]),
  )
}

/** Adds up a service's figures. They are null unless the reports are complete. */
function sumService(
  service: MeteredService,
  brokers: readonly Traffic[],
  partitionCount: number,
  brokerCount: number,
) {
  const parts = brokers.flatMap(({ services }) => services.filter((part) => part.service === service))
  // Outbox rows are counted by the broker that receives them, and everything else by partition leaders.
  const isKnown = service === 'outbox' ? parts.length === brokerCount : coversService(parts, partitionCount)
  const figures = parts.flatMap((part) => part.figures)
  return perFigure(service, (figure) =>
    isKnown ? round(sumBy(figures, ([name, value]) => (name === figure ? value : 0))) : null,
  )
}

function sumRates(brokers: readonly Traffic[]) {
  const total = (field: Exclude<keyof Traffic, 'produceDurations' | 'services'>) =>
    round(sumBy(brokers, (rates) => rates[field]))
  const buckets = Array.from({ length: DURATION_BOUNDS_MS.length + 1 }, (_, index) =>
    sumBy(brokers, (rates) => rates.produceDurations[index] ?? 0),
  )
  return {
    records_in: total('recordsIn'),
    records_out: total('recordsOut'),
    bytes_in: total('bytesIn'),
    bytes_out: total('bytesOut'),
    requests: total('requests'),
    errors: total('errors'),
    produce_p50_ms: quantileMs(buckets, 0.5),
    produce_p99_ms: quantileMs(buckets, 0.99),
  }
}

/**
 * Estimates a quantile of a duration histogram, in ms. Interpolates within the bucket that holds the
 * quantile, like `histogram_quantile` in Prometheus.
 */
function quantileMs(buckets: readonly number[], quantile: number): number | null {
  let rank = quantile * sumBy(buckets, (count) => count)
  for (const [index, count] of buckets.entries()) {
    const lower = DURATION_BOUNDS_MS[index - 1] ?? 0
    const upper = DURATION_BOUNDS_MS[index] ?? lower
    if (count > 0 && rank <= count) return round(lower + ((upper - lower) * rank) / count)
    rank -= count
  }
  return null
}

function round(value: number): number {
  return Math.round(value * 100) / 100
}
