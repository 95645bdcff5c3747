import type { BrokerOptions } from '../src/broker/options/broker-options.ts'
import { type Address, formatAddress } from '../src/client/address.ts'
import type { Io } from './io.ts'
import { BOOTSTRAP_DEFAULT } from './session.ts'
import type { RunningBroker } from './start-broker.ts'
import { VERSION } from './version.ts'

/** The screen that a person is shown whose broker is ready: where, what, and how to go on. */
export function startScreen(io: Io, broker: RunningBroker, options: BrokerOptions): string {
  const styled = (on: number, off: number) => (text: string) =>
    io.colourOut ? `\x1b[${on}m${text}\x1b[${off}m` : text
  const bold = styled(1, 22)
  const dim = styled(2, 22)
  const address = formatAddress(dialled(broker.listeners[0] ?? { host: '127.0.0.1', port: 9092 }))
  const option = address === BOOTSTRAP_DEFAULT ? '' : ` --bootstrap ${address}`
  const command = commandName(io.variables)
  const facts: readonly (readonly [name: string, value: string])[] = [
    ['Kafka', broker.listeners.map(formatAddress).join(', ')],
    ['HTTP', httpFact(broker, dim)],
    ...limitFacts(options),
    ['data', broker.dataDirectory],
    ['durability', durabilityFact(options)],
    ['broker', `node ${broker.nodeId} of cluster ${broker.clusterId}`],
  ]
  return `${bold(`Millrace ${VERSION} is ready`)}

${facts.map(([name, value]) => `  ${name.padEnd(10)}  ${value}`).join('\n')}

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
 * The name by which a shell knows this program: how the file beside package.json of a clone was called, or that file,
 * where npm started it; else, of npm, `npx`.
 */
function commandName(variables: Io['variables']): string {
  const called = variables['MILLRACE_COMMAND']
  if (called !== undefined && called !== '') return called
  if (variables['npm_execpath'] === undefined) return 'millrace'
  return variables['npm_package_name'] === 'millrace' ? './millrace' : 'npx millrace'
}

function httpFact({ http }: RunningBroker, dim: (text: string) => string): string {
  if (http === null) return `off ${dim('(enable it with --http HOST:PORT)')}`
  const url = `http://${formatAddress(dialled(http))}`
  return `${url}/docs, ${url}/health/ready, ${url}/metrics`
}

/** The ports for rate limits that were asked for. */
function limitFacts({ respListener, rlsListener }: BrokerOptions): readonly (readonly [string, string])[] {
  const fact = (name: string, listener: Address | null): readonly (readonly [string, string])[] =>
    listener === null ? [] : [[name, formatAddress(listener)]]
  return [...fact('Redis', respListener), ...fact('Envoy RLS', rlsListener)]
}

function durabilityFact(options: BrokerOptions): string {
  return options.get('durability') === 'fsync'
    ? 'acks=all writes are fsynced to disk before they are acknowledged'
    : 'acks=all writes are acknowledged before they reach the disk (durability=cached)'
}

/** An address that a client on this machine can use: a wildcard cannot be dialled. */
function dialled({ host, port }: Address): Address {
  return { host: host === '0.0.0.0' || host === '::' || host === '' ? '127.0.0.1' : host, port }
}
