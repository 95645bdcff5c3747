import { Admission } from '../../gateway/admission/admission.ts'
import type { BrokerSettings } from './broker-settings.ts'

/** Each user's half of the request memory must hold two request bodies of the maximum size. */
const BODIES_MIN = 4

/** The admission control of the HTTP, Redis and gRPC listeners, with the configured limits. */
export function admissionOf({ options, environment }: BrokerSettings): Admission {
  return new Admission(environment, {
    'endpoint.max.connections.per.user': options.get('endpoint.max.connections.per.user'),
    'endpoint.max.unauthenticated.connections': options.get('endpoint.max.unauthenticated.connections'),
    'endpoint.request.memory.max.bytes': Math.max(
      options.get('endpoint.request.memory.max.bytes'),
      BODIES_MIN * options.get('http.request.max.bytes'),
    ),
    'http.max.waiting.requests': options.get('http.max.waiting.requests'),
    'http.max.waiting.requests.per.user': options.get('http.max.waiting.requests.per.user'),
  })
}
