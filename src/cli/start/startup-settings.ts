import { resolve } from 'node:path'
import { OptionsError } from '../../base/options.ts'
import { BrokerOptions } from '../../broker/options/broker-options.ts'
import { isLoopback, parseHostAndPort } from '../../broker/options/host-and-port.ts'
import { isIgnoredKafkaSetting } from '../../broker/options/ignored-kafka-settings.ts'
import { insecureListenersError } from '../../broker/options/insecure-listeners.ts'
import { parsePropertyEntries } from '../../broker/options/properties.ts'
import { type Address, formatAddress } from '../../kafka-client/connection/address.ts'
import { usageError } from '../common/cli-error.ts'
import { BOOTSTRAP_DEFAULT } from '../common/connection/cli-session.ts'
import { readSettingsFile } from '../common/io/read-file.ts'
import { HTTP_DEFAULT } from '../common/option-parsers.ts'
import type { OptionalListeners } from './start-broker.ts'

/**
 * Command-line flags that configure a broker. An omitted flag falls back to the config file, then to the
 * default.
 */
export interface BrokerConfigFlags {
  readonly data?: string
  readonly listen?: Address
  readonly advertise?: Address
  readonly config?: string
  readonly set?: Readonly<Record<string, string>>
  readonly processes?: string
  readonly http?: Address
  readonly insecure?: boolean
  readonly allowUnsecured?: string
  readonly peer?: Address
  readonly join?: Address
  readonly peers?: readonly Address[]
}

/** A broker's config values, merged from the config file and the command line. */
interface StartupSettings {
  readonly values: ReadonlyMap<string, string>
  /** The `FILE:LINE` of each setting whose effective value comes from the config file. */
  readonly locations: ReadonlyMap<string, string>
  /** The listeners that the user did not configure, and that the broker can therefore start without. */
  readonly defaults: Required<OptionalListeners>
  /** The Kafka settings that Millrace does not have. The broker logs a warning for each, and starts. */
  readonly ignored: readonly { readonly location: string; readonly message: string }[]
}

type FileSettings = Pick<StartupSettings, 'values' | 'locations'>

export const DATA_DEFAULT = './millrace-data'
export const PEER_DEFAULT = '127.0.0.1:9192'
const LISTENER = 'PLAINTEXT'

/**
 * Merges the broker config file with the command-line flags. Flags take precedence.
 * @throws CliError if the file cannot be read or parsed
 */
export function resolveStartupSettings(options: BrokerConfigFlags): StartupSettings {
  const file = options.config === undefined ? EMPTY : readSettings(options.config)
  const overrides = commandLineSettings(options, file.values)
  const values = new Map([...file.values, ...overrides])
  const locations = new Map([...file.locations].filter(([name]) => !overrides.has(name)))
  const isConfigured = (name: string): boolean => file.values.has(name) || options.set?.[name] !== undefined
  const defaults = {
    isPeerListenerOptional: options.peer === undefined && !isConfigured('peer.listener'),
    isHttpListenerOptional: options.http === undefined && !isConfigured('http.listener'),
  }
  if (defaults.isHttpListenerOptional && !isPortConfigured(HTTP_DEFAULT, values))
    values.set('http.listener', HTTP_DEFAULT)
  const ignored = [...values.keys()].filter(isIgnoredKafkaSetting).map((name) => {
    values.delete(name)
    return {
      location: locations.get(name) ?? '--set',
      message: `${name} is a Kafka setting that Millrace does not use`,
    }
  })
  return { values, locations, defaults, ignored }
}

/** Returns whether this broker's Kafka or peer listener is configured with the port of `address`. */
function isPortConfigured(address: string, values: ReadonlyMap<string, string>): boolean {
  const { port } = parseHostAndPort(address)
  const listeners = [values.get('listeners'), values.get('peer.listener')].join(',').split(',')
  return listeners.some((listener) => listener.trim().endsWith(`:${port}`))
}

/**
 * Validates the merged settings and converts them to broker options.
 * @throws CliError that lists each invalid setting, with its file and line if it came from a file
 */
export function buildBrokerOptions({ values, locations }: FileSettings): BrokerOptions {
  try {
    const options = BrokerOptions.from(values)
    const errorMessage =
      validateRemoteReachability(options) ?? insecureListenersError(options, 'pass --insecure')
    if (errorMessage !== null) throw usageError(errorMessage)
    return options
  } catch (error) {
    if (!(error instanceof OptionsError)) throw error
    throw usageError(error.errors.map((message) => withFileLocation(message, locations)).join('; '))
  }
}

/**
 * Returns an error message if the broker has peers on other machines but is reachable only on loopback, or
 * null otherwise. Such a broker would join the cluster and then fail in confusing ways.
 */
function validateRemoteReachability(options: BrokerOptions): string | null {
  const peers = [...(options.get('peer.join') ?? []), ...(options.get('peer.initial.brokers') ?? [])]
  const remotePeer = peers.find((address) => !isLoopback(parseHostAndPort(address).host))
  if (remotePeer === undefined) return null
  const peer = options.peerListener
  if (peer !== null && isLoopback(peer.host) && options.get('peer.advertised.listener') === null)
    return `broker ${remotePeer} is on another machine and cannot reach this broker's peer listener at ${formatAddress(peer)}: start this broker with --peer :${peer.port}`
  // A loopback listener is fine as long as another listener serves remote clients.
  const isRemotelyReachable = ({ name, host, port }: BrokerOptions['listeners'][number]): boolean =>
    !isLoopback(options.advertisedAddress(name, { localHost: host, localPort: port }).host)
  const [client] = options.listeners
  if (client === undefined || options.listeners.some(isRemotelyReachable)) return null
  return `broker ${remotePeer} is on another machine, but remote clients cannot reach this broker at ${formatAddress(client)}: start this broker with --listen :${client.port}`
}

const EMPTY: FileSettings = { values: new Map(), locations: new Map() }

/**
 * Returns the settings from command-line flags, plus the CLI's defaults for settings that are not configured
 * anywhere.
 */
function commandLineSettings(
  options: BrokerConfigFlags,
  file: ReadonlyMap<string, string>,
): Map<string, string> {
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
  if (options.processes !== undefined) settings.set('processes', options.processes)
  if (options.insecure === true) settings.set('listeners.remote', 'true')
  if (options.allowUnsecured !== undefined) settings.set('security.allow.unsecured', options.allowUnsecured)
  if (options.peer !== undefined || !has('peer.listener'))
    settings.set('peer.listener', options.peer ? formatAddress(options.peer) : PEER_DEFAULT)
  if (options.join !== undefined) settings.set('peer.join', formatAddress(options.join))
  if (options.peers !== undefined)
    settings.set('peer.initial.brokers', options.peers.map(formatAddress).join(','))
  for (const [name, value] of Object.entries(options.set ?? {})) settings.set(name, value)
  return settings
}

function readSettings(path: string): FileSettings {
  try {
    const properties = parsePropertyEntries(readSettingsFile(path))
    return {
      values: new Map(properties.map(({ name, value }) => [name, value])),
      locations: new Map(properties.map(({ name, line }) => [name, `${path}:${line}`])),
    }
  } catch (error) {
    throw error instanceof OptionsError ? usageError(`${path}: ${error.message}`) : error
  }
}

/**
 * Prefixes a config error with the `FILE:LINE` of its setting. The message must start with the setting's name
 * or contain `configuration NAME`.
 */
function withFileLocation(errorMessage: string, locations: ReadonlyMap<string, string>): string {
  const names = [...errorMessage.matchAll(/(?:^|\bconfiguration )([a-z][\w.]*)/g)].map(([, name]) => name!)
  names.push(/^Unknown configuration ([^ ;]*)/.exec(errorMessage)?.[1] ?? '')
  const location = names.map((name) => locations.get(name)).find((found) => found !== undefined)
  return location === undefined ? errorMessage : `${location}: ${errorMessage}`
}
