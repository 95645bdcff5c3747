import { splitList } from '../../base/options.ts'

/**
 * Kafka's security protocols, which determine whether a listener uses TLS and whether it requires SASL
 * authentication.
 */
const SECURITY_PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const
export type SecurityProtocol = (typeof SECURITY_PROTOCOLS)[number]

/**
 * The names of the listeners that do not use the Kafka protocol. Their security protocols are set in
 * listener.security.protocol.map, but each has a separate option for its address.
 */
export const NON_KAFKA_LISTENERS = ['HTTP', 'RESP', 'RLS', 'PORTAL', 'PEER'] as const
export type NonKafkaListener = (typeof NON_KAFKA_LISTENERS)[number]

/**
 * A listener's name and bind address. An empty host binds all interfaces, and port 0 lets the operating
 * system pick a port.
 */
export interface ListenerOptions {
  readonly name: string
  readonly host: string
  readonly port: number
}

const LISTENER = /^([A-Za-z0-9_-]+):\/\/(?:\[([0-9a-fA-F:.%\w]+)\]|([^:\s/]*)):(\d{1,5})$/
const LISTENERS_MAX = 16

/**
 * Parses NAME://host:port, or returns null if the text is malformed. As in Kafka, the name is converted to
 * upper case.
 */
function parseListener(text: string): ListenerOptions | null {
  const match = LISTENER.exec(text)
  if (match === null) return null
  const port = Number(match[4])
  if (port > 65535) return null
  return { name: match[1]!.toUpperCase(), host: match[2] ?? match[3] ?? '', port }
}

/** Parses a list of NAME://host:port entries, and appends any error messages to `errors`. */
export function parseListeners(option: string, list: readonly string[], errors: string[]): ListenerOptions[] {
  const listeners: ListenerOptions[] = []
  for (const element of list) {
    const listener = parseListener(element)
    if (listener === null) errors.push(`${option}: ${element} is not of the form NAME://host:port`)
    else if (listeners.some((other) => other.name === listener.name))
      errors.push(`${option}: the listener name ${listener.name} is given twice`)
    else listeners.push(listener)
  }
  if (listeners.length > LISTENERS_MAX)
    errors.push(`${option}: at most ${LISTENERS_MAX} listeners are supported`)
  return listeners
}

/** Parses a comma-separated list of NAME:PROTOCOL pairs, and appends any error messages to `errors`. */
export function parseProtocolMap(
  option: string,
  text: string,
  errors: string[],
): Map<string, SecurityProtocol> {
  const protocols = new Map<string, SecurityProtocol>()
  for (const element of splitList(text)) {
    const [name, protocolName, ...rest] = element.split(':')
    const protocol = SECURITY_PROTOCOLS.find((known) => known === protocolName?.trim().toUpperCase())
    if (name === undefined || protocolName === undefined || rest.length > 0)
      errors.push(`${option}: ${element} is not of the form NAME:PROTOCOL`)
    else if (protocol === undefined)
      errors.push(
        `${option}: unknown security protocol ${protocolName}; use one of ${SECURITY_PROTOCOLS.join(', ')}`,
      )
    else protocols.set(name.trim().toUpperCase(), protocol)
  }
  return protocols
}

/** Returns whether `host` is a wildcard address, which binds all interfaces. */
export function isWildcard(host: string): boolean {
  return host === '' || host === '0.0.0.0' || host === '::' || host === '*'
}
