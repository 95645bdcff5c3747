import type { ErrorBoundaryOptions } from '../../base/error-boundary.ts'
import { parseOption } from '../../base/options.ts'
import type { TlsOptions, TlsOptionValues } from '../../security/tls/tls-options.ts'
import type { TlsTerminator } from '../../security/tls/tls-terminator.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { type BrokerOptionValues, brokerOptions } from '../options/broker-option-table.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { NonKafkaListener } from '../options/listeners.ts'

interface TlsSettings extends BrokerSettings, ErrorBoundaryOptions {
  /** Receives every terminator that is opened, so that the metrics report the expiry of its certificate. */
  readonly tlsByListener: Map<string, TlsTerminator>
}

interface ListenerTlsOptions {
  /** The name of a Kafka listener, or of the HTTP, Redis or gRPC listener. */
  readonly name: NonKafkaListener | (string & {})
  /**
   * The source of dynamic certificate configs. If omitted, certificates change only when their files change.
   */
  readonly metadata?: MetadataNode
  /** The application protocol to negotiate through ALPN, such as `h2`. */
  readonly protocol?: string
}

/**
 * Sets up TLS for a listener. Resolves to null if the listener's security protocol does not use TLS.
 * @throws TlsError if the certificates cannot be used
 */
export async function openListenerTls(
  { options, environment, logger, errorBoundary, tlsByListener }: TlsSettings,
  { name, metadata, protocol }: ListenerTlsOptions,
): Promise<TlsTerminator | null> {
  if (!options.protocolOf(name).endsWith('SSL')) return null
  const staticOptions = options.forListener(name)
  const configSource =
    metadata === undefined
      ? { options: staticOptions }
      : {
          options: dynamicTlsOptions(name, options, () => metadata.image.dynamicConfigs.broker),
          fallback: staticOptions,
        }
  // On non-Kafka listeners, the pool of unauthenticated connections already limits concurrent handshakes.
  const handshakesMax = metadata === undefined ? Number.POSITIVE_INFINITY : undefined
  const { TlsTerminator } = await import('../../security/tls/tls-terminator.ts')
  const tlsTerminator = await TlsTerminator.open({
    name,
    ...configSource,
    environment,
    logger,
    errorBoundary,
    protocol,
    handshakesMax,
  })
  tlsByListener.set(name, tlsTerminator)
  metadata?.subscribe(({ kind }) => {
    if (kind === 'broker-configs-changed') void tlsTerminator.reload()
  })
  return tlsTerminator
}

/**
 * Sets up mutual TLS between brokers, or resolves to null if inter-broker TLS is disabled. Both ends must
 * present a certificate from the same trusted CAs, regardless of `ssl.client.auth`.
 * @throws TlsError if the certificates cannot be used
 */
export async function openPeerTls({
  options,
  environment,
  logger,
  errorBoundary,
  tlsByListener,
}: TlsSettings): Promise<TlsTerminator | null> {
  if (options.peerListener === null || !options.protocolOf('PEER').endsWith('SSL')) return null
  const peerOptions = options.forListener('PEER')
  const mutualTlsOptions: TlsOptions = {
    get: (name) =>
      name === 'ssl.client.auth' ? ('required' as TlsOptionValues[typeof name]) : peerOptions.get(name),
  }
  const { TlsTerminator } = await import('../../security/tls/tls-terminator.ts')
  const tlsTerminator = await TlsTerminator.open({
    name: 'PEER',
    options: mutualTlsOptions,
    environment,
    logger,
    errorBoundary,
  })
  tlsByListener.set('PEER', tlsTerminator)
  return tlsTerminator
}

/**
 * Validates a dynamic change to the certificates of Kafka listeners. Resolves to an error message, or to null
 * if this broker can use them.
 * @param configs all dynamic configs that this broker would have after the change
 * @param changedNames the names of the configs that are being set
 */
export async function validateListenerCertificates(
  options: BrokerOptions,
  configs: ReadonlyMap<string, string>,
  changedNames: readonly string[],
): Promise<string | null> {
  for (const { name } of options.listeners) {
    const prefix = configPrefixOf(name)
    if (
      !options.protocolOf(name).endsWith('SSL') ||
      !changedNames.some((configName) => configName.startsWith(prefix))
    )
      continue
    const { validateTlsStores } = await import('../../security/tls/tls-stores.ts')
    const error = await validateTlsStores(dynamicTlsOptions(name, options, () => configs))
    if (error !== null) return `${prefix}${error}`
  }
  return null
}

/**
 * Returns a live view of a listener's TLS options, in which dynamic configs override static ones (KIP-226).
 */
function dynamicTlsOptions(
  listener: string,
  options: BrokerOptions,
  configs: () => ReadonlyMap<string, string>,
): TlsOptions {
  const staticOptions = options.forListener(listener)
  return {
    get(name) {
      const configName = `${configPrefixOf(listener)}${name}`
      const text = configs().get(configName)
      const parsed = text === undefined ? null : parseOption(configName, brokerOptions[name], text)
      // Parsing is not expected to fail, because invalid values are never stored in the metadata.
      if (parsed === null || !('value' in parsed)) return staticOptions.get(name)
      return parsed.value as BrokerOptionValues[typeof name]
    },
  }
}

function configPrefixOf(listener: string): string {
  return `listener.name.${listener.toLowerCase()}.`
}
