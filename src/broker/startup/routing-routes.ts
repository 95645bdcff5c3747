import { uuidToString } from '../../base/uuid.ts'
import { defineRoute } from '../../endpoint/define-route.ts'
import { failWith } from '../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { arrayOf, integer, nullableInteger, object, string } from '../../endpoint/json-schemas.ts'
import { SERVICE_MANIFESTS } from '../../extensions/services.ts'
import { gatewayProblemResponse } from '../../gateway/http/problem.ts'
import { unfencedBrokers } from '../metadata/broker-image.ts'
import { serviceTopic } from '../metadata/internal-topics.ts'
import { isLoopback } from '../options/host-and-port.ts'
import type { ServingComponents } from './broker-components.ts'

const INSTANCE_ID = string('A random ID of the broker process, which changes with each restart.')
const INSTANCE = object('BrokerInstance', {
  description: 'The broker process that received the request.',
  properties: { instance_id: INSTANCE_ID },
})
const BROKER = object('RoutingBroker', {
  description: 'A broker to which a client can send requests directly.',
  properties: {
    id: integer('The broker ID.'),
    url: string('The base URL of its HTTP API (`http.advertised.url`).'),
    instance_id: INSTANCE_ID,
  },
})
const ROUTING_MAP = object('RoutingMap', {
  description: "The leaders of the built-in services' partitions.",
  properties: {
    brokers: arrayOf(BROKER, 'The live brokers that have an HTTP listener.'),
    services: {
      type: 'object',
      description: 'The partition leaders of each service, by service name.',
      additionalProperties: arrayOf(
        nullableInteger('A broker ID, or null if the leader is unknown.'),
        'The leader of each partition. Empty until the service is first used.',
      ),
    },
  },
})
const EXAMPLE_INSTANCE = { instance_id: 'q1Sh-9_ISia_zwGINzRvyQ' }

/**
 * Returns the routes with which a client finds the leaders of the services' partitions (ADR 91).
 * @param components returns null until the broker is ready
 */
export function routingRoutes(components: () => ServingComponents | null): readonly HttpRoute[] {
  const ready = () =>
    components() ?? failWith(gatewayProblemResponse('not-ready', 'the broker is starting: try again'))
  return [
    defineRoute('GET', '/v1/routing', {
      requires: 'authentication',
      operation: 'getRouting',
      summary: 'Get the partition leaders of the services',
      description:
        'Returns the map with which the SDKs send each request to the leader of its partition. The map is only a hint, because any broker serves any request. A response has the header `Millrace-Forwarded` if the broker forwarded a request of that service while it handled yours. A client on another machine gets no loopback URLs.',
      example: {
        response: {
          brokers: [{ id: 1, url: 'https://broker-1.example.com:9644', ...EXAMPLE_INSTANCE }],
          services: { counters: [], locks: [1, 1, null, 1] },
        },
      },
      responseSchemas: { 200: ROUTING_MAP },
      handle: ({ clientHost }) => jsonResponse(200, routingMap(ready(), isLoopback(clientHost))),
    }),
    defineRoute('GET', '/v1/routing/instance', {
      requires: 'nothing',
      operation: 'getInstance',
      summary: 'Identify the broker process',
      description:
        'Before you send credentials to a URL from the routing map, check that it returns the `instance_id` from the map. Behind NAT, the URL can lead to another program.',
      example: { response: EXAMPLE_INSTANCE },
      responseSchemas: { 200: INSTANCE },
      handle: () => jsonResponse(200, { instance_id: uuidToString(ready().metadata.incarnation) }),
    }),
  ]
}

function routingMap({ metadata: { image }, registry }: ServingComponents, isLocalClient: boolean) {
  const leadersOf = (topic: string) =>
    image.topics.get(topic)?.partitions.map((_, index) => registry.leaderNode(topic, index)) ?? []
  // On another machine, any local user could listen on a loopback address and pose as the broker.
  const isUsable = (url: string) => isLocalClient || !isLoopback(new URL(url).hostname.replace(/[[\]]/g, ''))
  const services = SERVICE_MANIFESTS.filter(({ partitionsPerProcess }) => partitionsPerProcess !== undefined)
  return {
    brokers: unfencedBrokers(image.brokers).flatMap(({ id, httpUrl: url, incarnation }) =>
      url !== undefined && URL.canParse(url) && isUsable(url)
        ? { id, url, instance_id: uuidToString(incarnation) }
        : [],
    ),
    services: Object.fromEntries(services.map(({ name }) => [name, leadersOf(serviceTopic(name))])),
  }
}
