import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { OptionsError, unknownName } from '../src/base/options.ts'
import { brokerOptions } from '../src/broker/options/broker-option-table.ts'
import { BrokerOptions } from '../src/broker/options/broker-options.ts'
import { hostAndPortOf, isLoopback } from '../src/broker/options/host-and-port.ts'
import { definitionOf } from '../src/broker/options/listener-options.ts'
import { openListenersError } from '../src/broker/options/open-listeners.ts'
import { propertiesOf } from '../src/broker/options/properties.ts'
import { type Address, formatAddress } from '../src/client/address.ts'
import { CliError, EXIT_USAGE } from './exit-code.ts'
import { BOOTSTRAP_DEFAULT } from './session.ts'
import type { DefaultListeners } from './start-broker.ts'

/** The options that settings come from; what is left out is the file's, else the default. */
export interface SettingsOptions {
  readonly data?: string
  readonly listen?: Address
  readonly advertise?: Address
  readonly config?: string
  readonly set?: Readonly<Record<string, string>>
  readonly http?: Address
  readonly insecure?: boolean
  readonly peer?: Address
  readonly join?: Address
  readonly peers?: readonly Address[]
}

/** The settings of a broker, and where they stand. */
interface Settings {
  readonly values: ReadonlyMap<string, string>
  /** `FILE:LINE` of each that a file's value counts of. */
  readonly places: ReadonlyMap<string, string>
  /** The listeners that nobody has chosen. */
  readonly defaults: Required<DefaultListeners>
  /** The names in a file that are no settings: a broker starts without them, as Kafka does, and says so. */
  readonly ignored: readonly { readonly place: string; readonly what: string }[]
}

type FileSettings = Omit<Settings, 'defaults'>

export const DATA_DEFAULT = './millrace-data'
export const PEER_DEFAULT = '127.0.0.1:9192'
export const HTTP_DEFAULT = '127.0.0.1:9644'
const LISTENER = 'PLAINTEXT'

/** The settings by name: the file's, then the command line's. Throws CliError. */
export function settingsOf(options: SettingsOptions): Settings {
  const file = options.config === undefined ? EMPTY : readSettings(options.config)
  const own = ownSettings(options, file.values)
  const values = new Map([...file.values, ...own])
  const places = new Map([...file.places].filter(([name]) => !own.has(name)))
  const isChosen = (name: string): boolean => file.values.has(name) || options.set?.[name] !== undefined
  const defaults = {
    mayBeAlone: options.peer === undefined && !isChosen('peer.listener'),
    mayBeWithoutHttp: options.http === undefined && !isChosen('http.listener'),
  }
  if (defaults.mayBeWithoutHttp && !isTaken(HTTP_DEFAULT, values)) values.set('http.listener', HTTP_DEFAULT)
  return { values, places, defaults, ignored: file.ignored }
}

/** Whether another listener of the same broker is to have that port. */
function isTaken(address: string, values: ReadonlyMap<string, string>): boolean {
  const { port } = hostAndPortOf(address)
  const others = [values.get('listeners'), values.get('peer.listener')].join(',').split(',')
  return others.some((other) => other.trim().endsWith(`:${port}`))
}

/** The broker's options from these settings. Throws CliError, which says of each fault where it stands. */
export function brokerOptionsOf({ values, places }: Pick<Settings, 'values' | 'places'>): BrokerOptions {
  try {
    const options = BrokerOptions.from(values)
    const fault = loopbackFault(options) ?? openListenersError(options, 'pass --insecure')
    if (fault !== null) throw new CliError(fault, EXIT_USAGE)
    return options
  } catch (error) {
    if (!(error instanceof OptionsError)) throw error
    throw new CliError(error.errors.map((fault) => placed(fault, places)).join('; '), EXIT_USAGE)
  }
}

/**
 * The fault of a broker that is to be in a cluster with other machines, and listens where only its own reaches it: it would join, and
 * then fail in ways that nobody understands. null: it has none.
 */
function loopbackFault(options: BrokerOptions): string | null {
  const others = [...(options.get('peer.join') ?? []), ...(options.get('peer.initial.brokers') ?? [])]
  const other = others.find((address) => !isLoopback(hostAndPortOf(address).host))
  if (other === undefined) return null
  const peer = options.peerListener
  if (peer !== null && isLoopback(peer.host) && options.get('peer.advertised.listener') === null)
    return `broker ${other} is on another machine and cannot reach this broker's peer listener at ${formatAddress(peer)}: start this broker with --peer :${peer.port}`
  // One for programs of the same machine may stand beside one for others.
  const isForOthers = ({ name, host, port }: BrokerOptions['listeners'][number]): boolean =>
    !isLoopback(options.advertisedAddress(name, { localHost: host, localPort: port }).host)
  const [client] = options.listeners
  if (client === undefined || options.listeners.some(isForOthers)) return null
  return `broker ${other} is on another machine, but remote clients cannot reach this broker at ${formatAddress(client)}: start this broker with --listen :${client.port}`
}

const EMPTY: FileSettings = { values: new Map(), places: new Map(), ignored: [] }

/** The settings of the command line, and those that hold where nobody says anything. */
function ownSettings(options: SettingsOptions, file: ReadonlyMap<string, string>): Map<string, string> {
  const settings = new Map<string, string>()
  const has = (...names: string[]): boolean =>
    names.some((name) => file.has(name) || options.set?.[name] !== undefined)
  if (options.data !== undefined || !has('log.dirs', 'log.dir'))
    settings.set('log.dirs', resolve(options.data ?? DATA_DEFAULT))
  if (options.listen !== undefined || !has('listeners'))
    settings.set(
      'listeners',
      `${LISTENER}://${options.listen ? formatAddress(options.listen) : BOOTSTRAP_DEFAULT}`,
    )
  if (options.advertise !== undefined)
    settings.set('advertised.listeners', `${LISTENER}://${formatAddress(options.advertise)}`)
  if (options.http !== undefined) settings.set('http.listener', formatAddress(options.http))
  if (options.insecure === true) settings.set('listeners.remote', 'true')
  if (options.peer !== undefined || !has('peer.listener'))
    settings.set('peer.listener', options.peer ? formatAddress(options.peer) : PEER_DEFAULT)
  if (options.join !== undefined) settings.set('peer.join', formatAddress(options.join))
  if (options.peers !== undefined)
    settings.set('peer.initial.brokers', options.peers.map(formatAddress).join(','))
  for (const [name, value] of Object.entries(options.set ?? {})) settings.set(name, value)
  return settings
}

function readSettings(path: string): FileSettings {
  const values = new Map<string, string>()
  const places = new Map<string, string>()
  const ignored: { place: string; what: string }[] = []
  for (const { name, value, line } of readProperties(path)) {
    const place = `${path}:${line}`
    if (definitionOf(name) !== null) {
      values.set(name, value)
      places.set(name, place)
    } else ignored.push({ place, what: unknownName(name, Object.keys(brokerOptions)) })
  }
  return { values, places, ignored }
}

function readProperties(path: string): ReturnType<typeof propertiesOf> {
  try {
    return propertiesOf(readFileSync(path, 'utf8'))
  } catch (error) {
    if (error instanceof OptionsError) throw new CliError(`${path}: ${error.message}`, EXIT_USAGE)
    const { code, message } = error as NodeJS.ErrnoException
    throw new CliError(
      code === 'ENOENT' ? `file not found: ${path}` : `cannot read ${path}: ${message}`,
      EXIT_USAGE,
    )
  }
}

/** A fault begins with the name of its setting, or says `configuration NAME`. */
function placed(fault: string, places: ReadonlyMap<string, string>): string {
  const names = [...fault.matchAll(/(?:^|\bconfiguration )([a-z][\w.]*)/g)].map(([, name]) => name!)
  const place = names.map((name) => places.get(name)).find((found) => found !== undefined)
  return place === undefined ? fault : `${place}: ${fault}`
}
