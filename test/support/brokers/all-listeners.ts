import type { Socket } from 'node:net'
import type { NonKafkaListener } from '../../../src/broker/options/listeners.ts'
import type { Broker } from '../../../src/broker/startup/broker.ts'
import type { TlsMaterial } from '../data/tls-material.ts'

export const HTTP2_PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'

interface ListenerKind {
  portOf(broker: Broker): number
  /** Input on which the listener sends data or closes the connection. */
  readonly greeting: string
}

/** Every kind of listener. A new kind does not compile until it is listed here. */
export const LISTENERS: Record<NonKafkaListener | 'KAFKA' | 'PEER', ListenerKind> = {
  KAFKA: { portOf: ({ listeners }) => listeners[0]!.port, greeting: '\0\0\0\x0a\0\x12\0\0\0\0\0\x01\0\0' },
  HTTP: {
    portOf: ({ http }) => http!.port,
    greeting: 'GET /health/ready HTTP/1.1\r\nhost: localhost\r\n\r\n',
  },
  RESP: { portOf: ({ resp }) => resp!.port, greeting: 'PING\r\n' },
  RLS: { portOf: ({ rls }) => rls!.port, greeting: HTTP2_PREFACE },
  PORTAL: { portOf: ({ portal }) => portal!.port, greeting: 'GET / HTTP/1.1\r\nhost: localhost\r\n\r\n' },
  PEER: { portOf: ({ peerAddress }) => peerAddress!.port, greeting: 'not a frame' },
}

/** Returns the settings that open every listener. With `material`, all of them request a client certificate. */
export function allListenerSettings(
  material?: Pick<TlsMaterial, 'authority' | 'server'>,
): Record<string, string> {
  const names = Object.keys(LISTENERS)
  const prefixOf = (name: string) => (name === 'PORTAL' ? 'webhook.portal' : name.toLowerCase())
  return {
    listeners: 'KAFKA://127.0.0.1:0',
    ...Object.fromEntries(names.slice(1).map((name) => [`${prefixOf(name)}.listener`, '127.0.0.1:0'])),
    'listener.security.protocol.map': names.map((name) => `${name}:${material ? 'SSL' : 'PLAINTEXT'}`).join(),
    ...(material && {
      'ssl.client.auth': 'requested',
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.key': material.server.key,
      'ssl.keystore.certificate.chain': material.server.certificate,
      'ssl.truststore.type': 'PEM',
      'ssl.truststore.certificates': material.authority.certificate,
    }),
  }
}

/** Sends a greeting, waits for the listener's first reaction, and closes the socket. */
export function greet(socket: Socket, greeting: string): Promise<'served' | 'closed'> {
  return new Promise<'served' | 'closed'>((resolve) => {
    socket.on('error', () => {}).on('close', () => resolve('closed'))
    socket.on('data', () => resolve('served')).write(greeting)
  }).finally(() => socket.destroy())
}
