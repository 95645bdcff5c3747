import { boolean, int, list, millraceOnly, splitList, string } from '../../base/options.ts'
import { NO_LISTENER, validateHostAndPort } from './host-and-port.ts'

function listenerAddress(doc: string) {
  const check = (text: string) => (text === NO_LISTENER ? null : validateHostAndPort(text))
  const sharedPart = (text: string) => (text === NO_LISTENER ? null : 'set')
  return string(null, doc, { isMillraceOnly: true, check, scope: 'broker', sharedPart })
}

function validateOrigins(text: string): string | null {
  const isOrigin = (url: string) => /^https?:/.test(url) && URL.canParse(url) && new URL(url).origin === url
  return splitList(text).every(isOrigin)
    ? null
    : 'expected lowercase origins without a path or default port, such as https://ops.example.com'
}

function validateBaseUrl(text: string): string | null {
  return /^https?:\/\/[^\s?#@]+$/.test(text) && URL.canParse(text)
    ? null
    : 'expected a URL without credentials, a query or a fragment, such as https://example.com/path'
}

/** Matches the origins that a content security policy can name. A URL's host can contain its separators. */
const POLICY_ORIGIN = /^https?:\/\/(?:\*\.(?=.+\.))?[a-z\d-]+(?:\.[a-z\d-]+)*(?::\d{1,5})?$/

function validateFrameOrigins(text: string): string | null {
  return splitList(text).every((origin) => POLICY_ORIGIN.test(origin))
    ? null
    : 'expected lowercase origins without a path, such as https://app.example.com or https://*.example.com'
}

function validatePublicUrl(text: string): string | null {
  return /^https?:\/\/[^/@*]+(?:\/|$)/.test(text) &&
    URL.canParse(text) &&
    POLICY_ORIGIN.test(new URL(text).origin)
    ? null
    : 'expected an HTTP or HTTPS URL without credentials, such as https://example.com/path'
}

/** The broker options for the HTTP, gRPC (Envoy RLS), Redis (RESP) and webhook portal listeners, and for metrics. */
export const gatewayOptions = {
  'http.listener': listenerAddress(
    'HOST:PORT of the HTTP listener, which serves the API, health checks, metrics, and CPU and heap profiles. Port 0 picks a free port, :PORT binds all interfaces, and none disables the listener. `millrace start` defaults to 127.0.0.1:9644.',
  ),
  ...millraceOnly({
    'http.advertised.url': string(
      null,
      "The URL at which the SDKs reach this broker's own HTTP listener, such as https://broker-1.example.com:9644. Port 0 stands for the bound port. Default: the address of http.listener. If that binds all interfaces or the same host as the first Kafka listener, the host is the one which that listener advertises.",
      { check: validateBaseUrl, scope: 'broker' },
    ),
    'http.max.connections': int(
      '16384',
      'Maximum number of HTTP connections, not counting those that have yet to authenticate. At the limit, the broker closes a connection of the user who has the most, preferably the longest-idle one. If that user is the one who connects and has no idle connection, the new connection is rejected.',
      { min: 1, scope: 'broker' },
    ),
    'http.max.waiting.requests': int(
      '8192',
      'Maximum number of open HTTP long polls and streams, and at most half of http.max.connections. A user is exempt while it has less than 1/16 of http.max.waiting.requests.per.user of a kind.',
      { min: 1 },
    ),
    'http.max.waiting.requests.per.user': int(
      '4096',
      'Maximum number of open HTTP long polls and streams of one user, for each kind: job queues, locks, topics and so on. Without authentication, all clients are one user.',
      { min: 1 },
    ),
    'endpoint.max.connections.per.user': int(
      '2147483647',
      'Maximum number of connections of one user to each of the HTTP, Redis and gRPC listeners. Even without this limit, a user cannot keep other users from connecting.',
      { min: 1 },
    ),
    'endpoint.max.unauthenticated.connections': int(
      '2048',
      'Maximum number of HTTP, Redis and gRPC connections, in total, that have not authenticated yet. At the limit, the broker closes the oldest such connection of the address that has the most.',
      { min: 1 },
    ),
    'endpoint.request.memory.max.bytes': int(
      '67108864',
      'Maximum memory for requests in progress and unsent responses on each of the HTTP, Redis and gRPC listeners, in bytes. One user can use half of it, and can always use 1/32 of it. At least 4 times http.request.max.bytes is used. HTTP bodies with large job payloads or results have the same amount again. Unless this is below the default, the Redis listener raises it to 12 times its largest command or reply.',
      { min: 1_048_576, scope: 'broker' },
    ),
    'http.request.max.bytes': int('1048576', 'Maximum size of an HTTP request body, in bytes.', { min: 0 }),
    'http.idempotency.keys.max': int(
      '2000000',
      'Maximum number of idempotency keys of HTTP record writes in all replicas on this broker. Each takes up to 64 bytes of memory for 24 hours. One user can use three quarters of what other users leave free.',
      { min: 1, dynamic: true },
    ),
    'http.header.timeout.ms': int(
      '10000',
      'Timeout for receiving the headers of an HTTP request, in milliseconds. The whole request must arrive within twice this time.',
      { min: 100 },
    ),
    'http.allowed.hosts': list(
      null,
      "Host names that clients may use to reach an HTTP listener that has neither TLS nor authentication (DNS rebinding protection). IP addresses, localhost and the host names of this broker's listeners and advertised listeners are always allowed. *.example.com matches subdomains, and * disables the check.",
      { scope: 'broker' },
    ),
    'http.public.origins': list(
      null,
      'The origins at which browsers reach the HTTP listener through a reverse proxy, such as https://ops.example.com. Required if the proxy rewrites the Host header.',
      { check: validateOrigins },
    ),
    'console.enable': boolean(
      'true',
      'Whether the HTTP listener serves the web console at /console/ and accepts session cookies. The HTTP API is available either way.',
    ),
    'console.read.only': boolean(
      'false',
      'Whether this broker rejects HTTP requests from browsers that change data. Other HTTP clients and Kafka clients are not affected: use ACLs to restrict a user.',
    ),
    'console.export.enable': boolean(
      'true',
      'Whether the web console offers to save records to a file. A user who may read a topic can still copy its records.',
    ),
    'console.session.lifetime.ms': int(
      '43200000',
      'Maximum duration of a web console session, in milliseconds. Activity does not extend it.',
      { min: 1_000 },
    ),
    'metrics.topics.max': int(
      '100',
      'Maximum number of topics with per-topic metrics. Further topics are aggregated under the label __other.',
      { min: 0 },
    ),
    'metrics.partitions.max': int(
      '1000',
      'Maximum number of partitions with per-partition metrics, and of group-partition pairs with a lag metric.',
      { min: 0 },
    ),
    'metrics.groups.max': int('100', 'Maximum number of consumer groups with per-group metrics.', { min: 0 }),
  }),
  'rls.listener': listenerAddress(
    "HOST:PORT of the gRPC listener that implements Envoy's rate limit service. Port 0 picks a free port, and :PORT binds all interfaces. When unset or none, the listener is disabled.",
  ),
  'rls.max.connections': int(
    '10000',
    'Maximum number of gRPC connections, not counting those that have yet to authenticate. At the limit, the broker closes a connection of the user who has the most, or rejects the new connection if it belongs to that user.',
    { min: 1, isMillraceOnly: true, scope: 'broker' },
  ),
  'webhook.portal.listener': listenerAddress(
    'HOST:PORT of the listener that serves only the webhook portal, where your customers manage their endpoints. Every API request needs the token of a portal link. Port 0 picks a free port, and :PORT binds all interfaces. When unset or none, the listener is disabled.',
  ),
  'webhook.portal.url': string(
    null,
    "The URL at which customers reach the webhook portal, such as https://example.com/webhooks. Portal links start with it. A reverse proxy must remove the URL's path from each request. Default: the address of webhook.portal.listener.",
    { isMillraceOnly: true, check: validateBaseUrl },
  ),
  ...millraceOnly({
    'webhook.portal.application.name': string(
      null,
      "The name of your application, shown in the webhook portal's header and title.",
    ),
    'webhook.portal.application.logo.url': string(
      null,
      "The URL of an image for the webhook portal's header. Browsers load it from there, and do not follow a redirect to another origin.",
      { check: validatePublicUrl },
    ),
    'webhook.portal.application.url': string(
      null,
      "The URL of your application, to which the webhook portal's header links.",
      { check: validatePublicUrl },
    ),
    'webhook.portal.frame.origins': list(
      null,
      'The origins that may embed the webhook portal in an iframe, such as https://app.example.com or https://*.example.com. When unset, no page can embed it.',
      { check: validateFrameOrigins },
    ),
  }),
  'webhook.portal.max.connections': int(
    '2048',
    'Maximum number of authenticated connections to the webhook portal, and separately of those that have yet to authenticate. Each is at most a quarter of the file descriptors that are available at startup. At the limit, the broker closes a connection of the tenant or address that has the most.',
    { min: 1, isMillraceOnly: true, scope: 'broker' },
  ),
  'resp.listener': listenerAddress(
    'HOST:PORT of the listener for Redis clients (RESP). Port 0 picks a free port, and :PORT binds all interfaces. When unset or none, the listener is disabled.',
  ),
  'resp.max.connections': int(
    '10000',
    'Maximum number of Redis connections, not counting those that have yet to authenticate. At the limit, the broker closes a connection of the user who has the most, or rejects the new connection if it belongs to that user.',
    { min: 1, isMillraceOnly: true, scope: 'broker' },
  ),
}
