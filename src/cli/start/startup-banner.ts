import { VERSION } from '../../base/version.ts'
import type { BrokerOptions } from '../../broker/options/broker-options.ts'
import { type Address, formatAddress } from '../../kafka-client/connection/address.ts'
import { BOOTSTRAP_DEFAULT } from '../common/connection/cli-session.ts'
import type { Io } from '../common/io/io.ts'
import type { RunningBroker } from './start-broker.ts'

/**
 * Formats the banner that `millrace start` shows on a terminal: the broker's addresses, main settings and
 * example commands.
 */
export function formatStartupBanner(io: Io, broker: RunningBroker, options: BrokerOptions): string {
  const styled = (on: number, off: number) => (text: string) =>
    io.stdoutColour ? `\x1b[${on}m${text}\x1b[${off}m` : text
  const bold = styled(1, 22)
  const dim = styled(2, 22)
  const address = formatAddress(connectableAddress(broker.listeners[0] ?? { host: '127.0.0.1', port: 9092 }))
  const option = address === BOOTSTRAP_DEFAULT ? '' : ` --bootstrap ${address}`
  const command = commandName(io.variables)
  const rows: readonly (readonly [name: string, value: string | null])[] = [
    ['Kafka', broker.listeners.map(formatAddress).join(', ')],
    ['console', consoleUrlOf(broker, options) ?? 'off'],
    ['HTTP', describeHttp(broker, options, dim)],
    ['Redis', options.respListener && formatAddress(options.respListener)],
    ['Envoy RLS', options.rlsListener && formatAddress(options.rlsListener)],
    ['portal', options.portalListener && options.portalUrl(broker.portal?.port)],
    ['data', broker.dataDirectory],
    ['durability', describeDurability(options)],
    ['broker', `${describeNodes(broker)} of cluster ${broker.clusterId}`],
  ]
  const enabled = rows.filter(([, value]) => value !== null)
  return `${bold(`Millrace ${VERSION} is ready`)}

${enabled.map(([name, value]) => `  ${name.padEnd(10)}  ${value}`).join('\n')}

Try it from another terminal:
  echo hello | ${command} produce greetings${option}
  ${command} consume greetings${option}
Or connect any Kafka client:
  kcat -b ${address} -L
  new Kafka({ brokers: ['${address}'] })  ${dim('// kafkajs')}

Run ${command} --help for all commands, or read docs/getting-started.md.
Press Ctrl-C to stop the broker.
`
}

/**
 * Returns the program name for example commands: the name passed by a checkout's launcher script,
 * `./millrace` for npm in a checkout, `npx millrace` for npm elsewhere, or else `millrace`.
 */
function commandName(variables: Io['variables']): string {
  const invokedAs = variables['MILLRACE_COMMAND']
  if (invokedAs !== undefined && invokedAs !== '') return invokedAs
  if (variables['npm_execpath'] === undefined) return 'millrace'
  return variables['npm_package_name'] === 'millrace' ? './millrace' : 'npx millrace'
}

/** Returns the address at which a local browser opens the web console, or null if the broker serves none. */
export function consoleUrlOf({ http }: RunningBroker, options: BrokerOptions): string | null {
  return http !== null && options.get('console.enable') ? `${httpUrlOf(http, options)}/console/` : null
}

function httpUrlOf(http: Address, options: BrokerOptions): string {
  const scheme = options.protocolOf('HTTP').endsWith('SSL') ? 'https' : 'http'
  return `${scheme}://${formatAddress(connectableAddress(http))}`
}

function describeHttp(
  { http }: RunningBroker,
  options: BrokerOptions,
  dim: (text: string) => string,
): string {
  if (http === null) return `off ${dim('(enable it with --http HOST:PORT)')}`
  const url = httpUrlOf(http, options)
  return `${url}/docs, ${url}/health/ready, ${url}/metrics`
}

function describeNodes({ nodeId, processes }: RunningBroker): string {
  if (processes === undefined) return `node ${nodeId}`
  return `${processes.length} processes, nodes ${processes.map((each) => each.nodeId).join(', ')}`
}

function describeDurability(options: BrokerOptions): string {
  return options.get('durability') === 'fsync'
    ? 'acks=all writes are fsynced to disk before they are acknowledged'
    : 'acks=all writes are acknowledged before they reach the disk (durability=cached)'
}

/** Replaces a wildcard host with 127.0.0.1, so that a local client can connect to the address. */
function connectableAddress({ host, port }: Address): Address {
  return { host: host === '0.0.0.0' || host === '::' || host === '' ? '127.0.0.1' : host, port }
}
