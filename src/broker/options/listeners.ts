import { splitList } from '../../base/options.ts'

/** Whether what a listener's clients say is encrypted, and whether they have to say who they are, in Kafka's words. */
const SECURITY_PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const
export type SecurityProtocol = (typeof SECURITY_PROTOCOLS)[number]

/** The listeners that are no Kafka listeners: their protocol stands beside the others', their address in an option of its own. */
export const OWN_LISTENERS = ['HTTP', 'RESP', 'RLS', 'PEER'] as const
export type OwnListener = (typeof OWN_LISTENERS)[number]

/** An address that the broker binds. An empty host is every interface, port 0 one that the system picks. */
export interface ListenerOptions {
  readonly name: string
  readonly host: string
  readonly port: number
}

const LISTENER = /^([A-Za-z0-9_-]+):\/\/(?:\[([0-9a-fA-F:.%\w]+)\]|([^:\s/]*)):(\d{1,5})$/
const LISTENERS_MAX = 16

/** Parses NAME://host:port; null when it is not one. Listener names are folded to upper case, as Kafka does. */
function parseListener(text: string): ListenerOptions | null {
  const match = LISTENER.exec(text)
  if (match === null) return null
  const port = Number(match[4])
  if (port > 65535) return null
  return { name: match[1]!.toUpperCase(), host: match[2] ?? match[3] ?? '', port }
}

/** Parses a list of listeners; what is wrong is added to `faults`. */
export function parseListeners(option: string, text: string, faults: string[]): ListenerOptions[] {
  const listeners: ListenerOptions[] = []
  for (const element of splitList(text)) {
    const listener = parseListener(element)
    if (listener === null) faults.push(`${option}: ${element} is not of the form NAME://host:port`)
    else if (listeners.some((other) => other.name === listener.name))
      faults.push(`${option}: the listener name ${listener.name} is given twice`)
    else listeners.push(listener)
  }
  if (listeners.length > LISTENERS_MAX)
    faults.push(`${option}: at most ${LISTENERS_MAX} listeners are supported`)
  return listeners
}

/** Parses NAME:PROTOCOL pairs; what is wrong is added to `faults`. */
export function parseProtocolMap(
  option: string,
  text: string,
  faults: string[],
): Map<string, SecurityProtocol> {
  const protocols = new Map<string, SecurityProtocol>()
  for (const element of splitList(text)) {
    const [name, named, ...rest] = element.split(':')
    const protocol = SECURITY_PROTOCOLS.find((known) => known === named?.trim().toUpperCase())
    if (name === undefined || named === undefined || rest.length > 0)
      faults.push(`${option}: ${element} is not of the form NAME:PROTOCOL`)
    else if (protocol === undefined)
      faults.push(
        `${option}: unknown security protocol ${named}; use one of ${SECURITY_PROTOCOLS.join(', ')}`,
      )
    else protocols.set(name.trim().toUpperCase(), protocol)
  }
  return protocols
}

/** True for an address that stands for every interface. */
export function isWildcard(host: string): boolean {
  return host === '' || host === '0.0.0.0' || host === '::' || host === '*'
}
