import type { BrokerOptions } from '../../../broker/options/broker-options.ts'
import { formatHostAndPort, type HostAndPort, isLoopback } from '../../../broker/options/host-and-port.ts'
import { protectionsThatAre } from '../../../broker/options/protections.ts'
import { usageError } from '../../common/cli-error.ts'
import { processDirectory } from './process-directories.ts'

/** The distance between the broker IDs of a host's processes, if `node.id` is set. Hosts then never collide. */
const NODE_ID_STEP = 1000
const PORT_MAX = 65_535
const PRIVATE_ADDRESS = '127.0.0.1:0'
const DEFAULTS = { 'quota.scope': 'cluster', 'auto.replica.rebalance.enable': 'true' }

/** The values that the supervisor adds to the operator's configuration. */
export interface HostSettings {
  readonly count: number
  readonly hostId: string
  /** A secret for this run, with which the processes can authenticate each other. */
  readonly secret: string
  /** The base URL of portal links on the shared address, or null if there is no portal. */
  readonly portalUrl: string | null
}

/** The state of a process when the supervisor starts it. */
interface ProcessStart {
  readonly index: number
  /** Whether the process has no data directory yet. */
  readonly isNew: boolean
  /** The peer address of the first process, through which the others find the cluster. Null for that process. */
  readonly seed: HostAndPort | null
}

/**
 * Returns the broker config of one process. The configured Kafka and HTTP ports belong to the supervisor, and
 * process N takes the port N + 1 above each. Its peer port is N above the configured one, so that `--join` and
 * `--peers` name process 0.
 */
export function processSettings(
  configured: ReadonlyMap<string, string>,
  options: BrokerOptions,
  host: HostSettings,
  { index, isNew, seed }: ProcessStart,
): Map<string, string> {
  const values = new Map([...Object.entries(DEFAULTS), ['broker.host.id', host.hostId], ...configured])
  values.set('processes', String(host.count)).set('log.dirs', processDirectory(options.dataDirectory, index))
  const shift = (name: string, distance: number): void => {
    const addresses = values.get(name)?.split(',')
    const shiftPort = (_: string, port: string) => `:${shifted(Number(port), distance)}`
    if (addresses) values.set(name, addresses.map((text) => text.replace(/:(\d+)\s*$/, shiftPort)).join())
  }
  for (const name of ['listeners', 'advertised.listeners', 'http.listener']) shift(name, index + 1)
  for (const name of ['peer.listener', 'peer.advertised.listener']) shift(name, index)
  const httpUrl = values.get('http.advertised.url')
  if (httpUrl !== undefined) values.set('http.advertised.url', shiftedUrl(httpUrl, index + 1))
  // Clients reach these listeners only through the shared addresses.
  if (options.respListener !== null) values.set('resp.listener', PRIVATE_ADDRESS)
  if (options.rlsListener !== null) values.set('rls.listener', PRIVATE_ADDRESS)
  if (host.portalUrl !== null) values.set('webhook.portal.url', host.portalUrl)
  if (options.portalListener !== null) values.set('webhook.portal.listener', PRIVATE_ADDRESS)
  if (options.peerListener === null) values.set('peer.listener', PRIVATE_ADDRESS)
  if (needsPeerSecret(options)) values.set('peer.secret', host.secret)
  if (index === 0) return values
  for (const name of ['peer.initial.brokers', 'node.id', 'broker.id']) values.delete(name)
  if (isNew && options.configuredText('node.id') !== null)
    values.set('node.id', String(options.nodeId + index * NODE_ID_STEP))
  return seed === null ? values : values.set('peer.join', formatHostAndPort(seed))
}

/** Whether the peer ports serve only this host's processes, and must not be open to its other users. */
function needsPeerSecret(options: BrokerOptions): boolean {
  if (options.isPeerPortAuthenticated || options.seedOption !== 'none') return false
  if (options.peerListener === null) return true
  return isLoopback(options.peerListener.host) && protectionsThatAre(true, options).length > 0
}

function shifted(port: number, distance: number): number {
  return port === 0 ? 0 : port + distance
}

function shiftedUrl(text: string, distance: number): string {
  const url = new URL(text)
  url.port = String(shifted(Number(url.port || (url.protocol === 'https:' ? 443 : 80)), distance))
  return url.href.replace(/\/$/, '')
}

/** Consecutive ports that belong to one listener. */
interface PortRange {
  readonly name: string
  readonly host: string
  readonly ports: readonly number[]
}

/** Returns the fixed ports that the supervisor and `count` processes bind for each listener. */
export function portRanges(options: BrokerOptions, count: number): PortRange[] {
  const { HTTP, PEER, ...sharedOnly } = options.nonKafkaListeners
  const range = (name: string, address: HostAndPort | null, length: number) =>
    address?.port
      ? [{ name, host: address.host, ports: Array.from({ length }, (_, index) => address.port + index) }]
      : []
  return [
    ...options.listeners.flatMap((address) => range(address.name, address, count + 1)),
    ...range('HTTP', HTTP, count + 1),
    ...range('PEER', PEER, count),
    ...Object.entries(sharedOnly).flatMap(([name, address]) => range(name, address, 1)),
  ]
}

/** Returns the start of an error message about one port of a range. */
export function describeNeed({ name, ports }: PortRange, count: number): string {
  const needed = ports.length > 1 ? `the ports ${ports[0]} to ${ports.at(-1)}` : `the port ${ports[0]}`
  return `with ${count} processes, listener ${name} needs ${needed}`
}

/**
 * Returns the ports of all ranges.
 * @throws CliError if the ports of two listeners overlap, or exceed the highest port
 */
export function plannedPorts(options: BrokerOptions, count: number): number[] {
  const owners = new Map<number, string>()
  for (const range of portRanges(options, count)) {
    for (const port of range.ports) {
      const conflict = port > PORT_MAX ? 'does not exist' : owners.get(port)
      if (conflict !== undefined)
        throw usageError(`${describeNeed(range, count)}, but port ${port} ${conflict}: choose another port`)
      owners.set(port, `belongs to listener ${range.name}`)
    }
  }
  return [...owners.keys()]
}
