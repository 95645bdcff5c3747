import { parseOption } from '../../base/options.ts'
import { storesFault } from '../../security/tls/stores.ts'
import { TlsGate } from '../../security/tls/tls-gate.ts'
import type { TlsOptions, TlsOptionValues } from '../../security/tls/tls-options.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { type BrokerOptionValues, brokerOptions } from '../options/broker-option-table.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { OwnListener } from '../options/listeners.ts'
import type { BrokerSettings } from './broker-settings.ts'

interface GateOptions {
  /** Of the listener, Kafka's or our own. */
  readonly name: OwnListener | (string & {})
  /** Where certificates may be given to the listener while it is open; none: they change with their files alone. */
  readonly metadata?: MetadataNode
  /** See TlsGate. */
  readonly protocol?: string
}

/** Opens the TLS of a listener; null: its protocol has none. @throws TlsError */
export async function openGate(
  { options, environment, logger }: BrokerSettings,
  { name, metadata, protocol }: GateOptions,
): Promise<TlsGate | null> {
  if (!options.protocolOf(name).endsWith('SSL')) return null
  const fixed = options.ofListener(name)
  const given =
    metadata === undefined
      ? { options: fixed }
      : { options: dynamicValues(name, options, () => metadata.image.dynamicConfigs.broker), fallback: fixed }
  // The pool of unauthenticated connections already limits the handshakes of the other listeners.
  const handshakesMax = metadata === undefined ? Number.POSITIVE_INFINITY : undefined
  const gate = await TlsGate.open({ name, ...given, environment, logger, protocol, handshakesMax })
  metadata?.subscribe(({ kind }) => {
    if (kind === 'broker-configs-changed') void gate.reload()
  })
  return gate
}

/**
 * Opens the TLS between brokers; null: there is none. Both ends must show a certificate of the same authorities, whatever
 * `ssl.client.auth` says. @throws TlsError
 */
export async function openPeerGate({
  options,
  environment,
  logger,
}: BrokerSettings): Promise<TlsGate | null> {
  if (options.peerListener === null || !options.protocolOf('PEER').endsWith('SSL')) return null
  const own = options.ofListener('PEER')
  const mutual: TlsOptions = {
    get: (name) =>
      name === 'ssl.client.auth' ? ('required' as TlsOptionValues[typeof name]) : own.get(name),
  }
  return TlsGate.open({ name: 'PEER', options: mutual, environment, logger })
}

/**
 * Why certificates that Kafka's listeners are given cannot be used here; null: they can. `configs`: all that this broker would have, `given`: the
 * names of those that are set now.
 */
export async function certificatesFault(
  options: BrokerOptions,
  configs: ReadonlyMap<string, string>,
  given: readonly string[],
): Promise<string | null> {
  for (const { name } of options.listeners) {
    const prefix = prefixOf(name)
    if (!options.protocolOf(name).endsWith('SSL') || !given.some((one) => one.startsWith(prefix))) continue
    const fault = await storesFault(dynamicValues(name, options, () => configs))
    if (fault !== null) return `${prefix}${fault}`
  }
  return null
}

/** The options of a listener with those that it was given since the broker has started (KIP-226). */
function dynamicValues(
  listener: string,
  options: BrokerOptions,
  configs: () => ReadonlyMap<string, string>,
): TlsOptions {
  const fixed = options.ofListener(listener)
  return {
    get(name) {
      const own = `${prefixOf(listener)}${name}`
      const text = configs().get(own)
      const parsed = text === undefined ? null : parseOption(own, brokerOptions[name], text)
      // The metadata takes none that cannot be parsed.
      if (parsed === null || !('value' in parsed)) return fixed.get(name)
      return parsed.value as BrokerOptionValues[typeof name]
    },
  }
}

function prefixOf(listener: string): string {
  return `listener.name.${listener.toLowerCase()}.`
}
