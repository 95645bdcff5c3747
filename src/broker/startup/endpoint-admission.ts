import { AdmissionControl } from '../../gateway/admission/admission-control.ts'
import type { BrokerSettings } from './broker-settings.ts'

/**
 * The minimum request memory, in request bodies of the maximum size. One user may use half of the memory and
 * must fit two bodies.
 */
const REQUEST_BODIES_MIN = 4

/**
 * Creates the admission control (connection, memory and waiting-request limits) for the HTTP, Redis and gRPC
 * listeners.
 */
export function createEndpointAdmission({ options, environment }: BrokerSettings): AdmissionControl {
  return new AdmissionControl(environment, {
    'endpoint.max.connections.per.user': options.get('endpoint.max.connections.per.user'),
    'endpoint.max.unauthenticated.connections': options.get('endpoint.max.unauthenticated.connections'),
    'endpoint.request.memory.max.bytes': Math.max(
      options.get('endpoint.request.memory.max.bytes'),
      REQUEST_BODIES_MIN * options.get('http.request.max.bytes'),
    ),
    'http.max.waiting.requests': options.get('http.max.waiting.requests'),
    'http.max.waiting.requests.per.user': options.get('http.max.waiting.requests.per.user'),
  })
}
