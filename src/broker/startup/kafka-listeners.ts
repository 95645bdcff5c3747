import { ByteBudget } from '../../base/byte-budget.ts'
import { fixedLimits, MemoryPool } from '../../base/memory-pool.ts'
import type { Encryption } from '../../base/tls-termination-types.ts'
import { openListenerTls } from '../auth/listener-tls.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { AcceptRateLimiter } from '../net/accept-rate-limiter.ts'
import { FileRegionSender } from '../net/file-region-sender.ts'
import { FrameBufferPool } from '../net/frame-buffer-pool.ts'
import { HostConnectionLimits } from '../net/host-connection-limits.ts'
import { KafkaListener } from '../net/kafka-listener.ts'
import type { RequestDispatcher } from '../net/request-dispatcher.ts'
import { UnreadResponseLimiter } from '../net/unread-response-limiter.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { createUserShareConfig } from '../service-host/service-memory-config.ts'
import type { BrokerComponents, ResolvedSettings } from './broker-components.ts'

/**
 * The default socket send buffer size. A smaller buffer wakes the sender too often. With the kernel's own
 * limit of 4 MiB, data leaves the CPU caches before the receiver reads it, which reduces throughput to two
 * thirds (bench/where-the-time-goes.md).
 */
const SEND_BUFFER_BYTES = 262_144

/** Opens all configured Kafka listeners. If one fails, closes the others and rethrows the error. */
export async function openKafkaListeners(
  settings: ResolvedSettings,
  { metadata, connectionQuotas, security }: BrokerComponents,
  dispatcher: RequestDispatcher,
): Promise<readonly KafkaListener[]> {
  const { options, environment, logger, descriptors } = settings
  const budget = new ByteBudget(options.requestMemoryBytes)
  const unread = new UnreadResponseLimiter(options.get('queued.max.response.bytes'))
  const { userPercent } = createUserShareConfig(options, metadata)
  const waiting = new MemoryPool(fixedLimits(options.get('queued.max.waiting.request.bytes'), userPercent))
  const sender = new FileRegionSender()
  const memory = new FrameBufferPool({ recycling: true })
  const connectionsMax = dynamicOption('max.connections', options, metadata)
  const connectionsPerHostMax = dynamicOption('max.connections.per.ip', options, metadata)
  const overrides = dynamicOption('max.connections.per.ip.overrides', options, metadata)
  const hostLimits = new HostConnectionLimits(logger)
  const acceptRate = new AcceptRateLimiter(
    environment,
    dynamicOption('max.connection.creation.rate', options, metadata),
  )
  const sendBufferBytes = explicitValue(options, 'socket.send.buffer.bytes') ?? SEND_BUFFER_BYTES
  const tlsTerminators = await openTlsTerminators(settings, metadata)
  const listeners = options.listeners.map(
    ({ name, host, port }, index) =>
      new KafkaListener({
        encryption: tlsTerminators[index] ?? null,
        name,
        host,
        port,
        dispatcher,
        login: security.saslOptionsFor(name),
        budget,
        waiting,
        unread,
        sender,
        memory,
        environment,
        logger,
        errorBoundary: settings.errorBoundary,
        frameBytesMax: options.get('socket.request.max.bytes'),
        idleMsMax: options.get('connections.max.idle.ms'),
        firstByteTimeoutMs: options.get('connections.first.byte.timeout.ms'),
        get connectionsMax() {
          return connectionsMax()
        },
        descriptors,
        connectionsPerHostMax: (client) => hostLimits.limitOf(client, overrides()) ?? connectionsPerHostMax(),
        acceptRate,
        connectionQuota: (client) => connectionQuotas.admit(client),
        backlog: explicitValue(options, 'socket.listen.backlog.size'),
        sendBufferBytes: sendBufferBytes < 0 ? undefined : sendBufferBytes,
      }),
  )
  const opened: KafkaListener[] = []
  try {
    for (const listener of listeners) {
      await listener.listen()
      opened.push(listener)
    }
    return listeners
  } catch (error) {
    await Promise.all(opened.map((listener) => listener.close(0)))
    for (const tlsTerminator of tlsTerminators) tlsTerminator?.close()
    throw error
  }
}

/**
 * Returns a config's value if it was set explicitly, and undefined otherwise, because Millrace does not use
 * Kafka's default for it.
 */
function explicitValue(
  options: BrokerOptions,
  name: 'socket.listen.backlog.size' | 'socket.send.buffer.bytes',
): number | undefined {
  return options.configuredText(name) === null ? undefined : options.get(name)
}

/**
 * Sets up TLS for each Kafka listener, with null for plaintext listeners. If one fails, closes the others and
 * rethrows the error.
 */
async function openTlsTerminators(
  settings: ResolvedSettings,
  metadata: MetadataNode,
): Promise<readonly (Encryption | null)[]> {
  const tlsTerminators: (Encryption | null)[] = []
  try {
    for (const { name } of settings.options.listeners)
      tlsTerminators.push(await openListenerTls(settings, { name, metadata }))
    return tlsTerminators
  } catch (error) {
    for (const tlsTerminator of tlsTerminators) tlsTerminator?.close()
    throw error
  }
}
