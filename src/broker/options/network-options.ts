import { boolean, int, list, long, splitList, string } from '../../base/options.ts'
import {
  ignored,
  MANAGED_INTERNALLY,
  NO_THREAD_POOLS,
  REQUIRES_RESTART,
  USES_PEER_PROTOCOL,
} from './ignored-option-reasons.ts'

/** A client finds the other brokers only on the listener with the name of the one that it has connected to. */
function listenerNames(text: string): string {
  return String(
    splitList(text.toUpperCase())
      .map((listener) => listener.split(':')[0])
      .sort(),
  )
}

import { validateHostCounts } from './validators.ts'

/** The broker options for Kafka listeners, connections and request sizes. */
export const networkOptions = {
  'advertised.listeners': list(
    null,
    'Addresses advertised to clients, as a list of NAME://host:port. When unset, the broker advertises the address that the client connected to.',
    { scope: 'broker' },
  ),
  'connections.max.idle.ms': long(
    '600000',
    'Time without a request after which a connection is closed, in milliseconds.',
  ),
  'connections.first.byte.timeout.ms': long(
    '30000',
    'A new connection that sends no data within this many milliseconds is closed. 0 disables the timeout.',
    { min: 0, isMillraceOnly: true },
  ),
  'early.start.listeners': list(null, 'Listeners opened before the authorizer is ready.', {
    ignoredReason: 'ACLs are loaded before any listener opens',
  }),
  'inter.broker.listener.name': string(null, 'Name of the listener used between brokers.', {
    ignoredReason: USES_PEER_PROTOCOL,
  }),
  'listener.security.protocol.map': string(
    'SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT',
    'The security protocol of each listener, as a list of NAME:PROTOCOL.',
    { kafkaDifference: REQUIRES_RESTART },
  ),
  listeners: list(
    'PLAINTEXT://:9092',
    'Addresses that the broker listens on for Kafka clients, as a list of NAME://host:port. An empty host binds all interfaces.',
    { kafkaDifference: REQUIRES_RESTART, scope: 'broker', sharedPart: listenerNames },
  ),
  'listeners.remote': boolean(
    'false',
    'Allows listeners without authentication (Kafka, HTTP, Redis, gRPC and peer) to bind to addresses other than loopback, as --insecure does. When false, a broker with such a listener does not start.',
    { isMillraceOnly: true, scope: 'broker' },
  ),
  'security.allow.unsecured': list(
    '',
    'Protections of a secured cluster that this broker may start without, as --allow-unsecured does. Add permanently to stop requiring them in later starts.',
    {
      isMillraceOnly: true,
      oneOf: ['kafka', 'any-kafka', 'http', 'resp', 'rls', 'peer', 'acls', 'default-deny', 'permanently'],
    },
  ),
  'max.connection.creation.rate': int(
    '2147483647',
    'Maximum number of new connections per second across all listeners. Further connections are delayed. 0 is treated as 1.',
    {
      min: 0,
      dynamic: true,
      kafkaDifference: 'Kafka also supports a per-listener limit on the connection rate',
      scope: 'broker',
    },
  ),
  'max.connections': int(
    '2147483647',
    "Maximum number of open connections; further connections are closed immediately. The process's open file limit can lower this.",
    { min: 0, dynamic: true, scope: 'broker' },
  ),
  'max.connections.per.ip': int('2147483647', 'Maximum number of open connections from one IP address.', {
    min: 0,
    dynamic: true,
  }),
  'max.connections.per.ip.overrides': string(
    '',
    'Overrides of max.connections.per.ip, as a list of host:count. Host names are resolved when the config is set.',
    { check: validateHostCounts, dynamic: true },
  ),
  'num.io.threads': int('8', 'Number of threads that handle requests.', {
    min: 1,
    dynamic: true,
    ignoredReason: NO_THREAD_POOLS,
  }),
  'num.network.threads': int('3', 'Number of threads that read and write sockets.', {
    min: 1,
    dynamic: true,
    ignoredReason: NO_THREAD_POOLS,
  }),
  'queued.max.request.bytes': long(
    '-1',
    'Memory limit for requests being read or processed, in bytes. At the limit, the broker stops reading from sockets. -1 means 256 MiB. One request of the maximum size always fits.',
    { kafkaDifference: 'in Kafka, -1 means no limit', scope: 'broker' },
  ),
  'queued.max.response.bytes': long(
    '536870912',
    'Memory limit for responses that clients have not read yet, in bytes, excluding record data. Above the limit, the broker closes the connections that hold the most.',
    { min: 1048576, isMillraceOnly: true, scope: 'broker' },
  ),
  'queued.max.requests': int(
    '500',
    'Requests waiting for a handler thread before sockets are no longer read.',
    { min: 1, ignoredReason: NO_THREAD_POOLS },
  ),
  'queued.max.waiting.request.bytes': long(
    '67108864',
    'Memory limit for waiting requests, such as long-polling fetches, in bytes. Above the limit, a large fetch returns immediately with the available records.',
    { min: 0, isMillraceOnly: true, scope: 'broker' },
  ),
  ...ignored(MANAGED_INTERNALLY, {
    'request.timeout.ms': int('30000', 'Timeout for requests to other brokers, in milliseconds.'),
    'socket.connection.setup.timeout.max.ms': long(
      '30000',
      'Maximum timeout for connecting to another broker, in milliseconds.',
    ),
    'socket.connection.setup.timeout.ms': long(
      '10000',
      'Initial timeout for connecting to another broker, in milliseconds.',
    ),
  }),
  'socket.listen.backlog.size': int(
    '50',
    'Maximum number of pending connections in the TCP listen backlog.',
    {
      kafkaDifference: 'when unset, the TCP listen backlog is 511',
      min: 1,
      scope: 'broker',
    },
  ),
  'socket.receive.buffer.bytes': int(
    '102400',
    "Receive buffer of a socket, in bytes; -1 for the kernel's choice.",
    { ignoredReason: 'the kernel sizes the receive buffer' },
  ),
  'socket.request.max.bytes': int(
    '104857600',
    'Maximum size of a request frame, in bytes; a larger one closes the connection.',
    { min: 1 },
  ),
  'socket.send.buffer.bytes': int(
    '102400',
    "Send buffer of a socket, in bytes; -1 for the kernel's choice.",
    {
      kafkaDifference:
        'when unset, the send buffer is 256 KiB; the config applies only to plaintext sockets on Linux',
      scope: 'broker',
    },
  ),
}
