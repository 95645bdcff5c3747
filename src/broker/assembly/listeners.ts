import { ByteAccount } from '../../base/byte-account.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import type { Encryption } from '../../base/encryption.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { AcceptRate } from '../net/accept-rate.ts'
import type { Dispatcher } from '../net/dispatcher.ts'
import { FrameMemory } from '../net/frame-memory.ts'
import { HostLimits } from '../net/host-limits.ts'
import { loadKernelCalls } from '../net/kernel-calls.ts'
import { Listener } from '../net/listener.ts'
import type { ConnectionQuotas } from '../net/quotas/connection-quotas.ts'
import { RegionSender } from '../net/sendfile.ts'
import { UnreadAnswers } from '../net/unread-answers.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { BrokerSettings } from './broker-settings.ts'
import { dynamicNumber, dynamicOption } from './dynamic-number.ts'
import { openGate } from './encryption.ts'
import type { Security } from './security.ts'

/**
 * The size of the send buffer. With less the sender is woken too often; with what the kernel allows by itself, 4 MiB, so
 * much is under way that it has left the processor's caches when the reader comes to it: two thirds of the throughput
 * (bench/where-the-time-goes.md).
 */
const SEND_BUFFER_BYTES = 262_144

/** Opens every listener or none. */
export async function openListeners(
  settings: BrokerSettings,
  dispatcher: Dispatcher,
  metadata: MetadataNode,
  quotas: ConnectionQuotas,
  security: Security,
): Promise<readonly Listener[]> {
  const { options, environment, logger, descriptors } = settings
  const budget = new ByteBudget(options.requestMemoryBytes)
  const unread = new UnreadAnswers(options.get('queued.max.response.bytes'))
  const waiting = new ByteAccount(options.get('queued.max.waiting.request.bytes'))
  const sender = new RegionSender(loadKernelCalls())
  const memory = new FrameMemory({ recycling: true })
  const connectionsMax = dynamicNumber('max.connections', options, metadata)
  const connectionsPerHostMax = dynamicNumber('max.connections.per.ip', options, metadata)
  const overrides = dynamicOption('max.connections.per.ip.overrides', options, metadata)
  const hostLimits = new HostLimits(logger)
  const acceptRate = new AcceptRate(
    environment,
    dynamicNumber('max.connection.creation.rate', options, metadata),
  )
  const sendBufferBytes = chosen(options, 'socket.send.buffer.bytes') ?? SEND_BUFFER_BYTES
  const gates = await openGates(settings, metadata)
  const listeners = options.listeners.map(
    ({ name, host, port }, index) =>
      new Listener({
        encryption: gates[index] ?? null,
        name,
        host,
        port,
        dispatcher,
        login: security.loginOf(name),
        budget,
        waiting,
        unread,
        sender,
        memory,
        environment,
        logger,
        frameBytesMax: options.get('socket.request.max.bytes'),
        idleMsMax: options.get('connections.max.idle.ms'),
        silentMsMax: options.get('connections.first.byte.timeout.ms'),
        get connectionsMax() {
          return connectionsMax()
        },
        descriptors,
        connectionsPerHostMax: (client) => hostLimits.limitOf(client, overrides()) ?? connectionsPerHostMax(),
        acceptRate,
        connectionQuota: (client) => quotas.admit(client),
        backlog: chosen(options, 'socket.listen.backlog.size'),
        sendBufferBytes: sendBufferBytes < 0 ? undefined : sendBufferBytes,
      }),
  )
  const opened: Listener[] = []
  try {
    for (const listener of listeners) {
      await listener.listen()
      opened.push(listener)
    }
    return listeners
  } catch (error) {
    await Promise.all(opened.map((listener) => listener.close(0)))
    for (const gate of gates) gate?.close()
    throw error
  }
}

/** The value of an option where somebody has set it: Kafka's default is not ours. */
function chosen(
  options: BrokerOptions,
  name: 'socket.listen.backlog.size' | 'socket.send.buffer.bytes',
): number | undefined {
  return options.setText(name) === null ? undefined : options.get(name)
}

/** The TLS of each listener, or of none. */
async function openGates(
  settings: BrokerSettings,
  metadata: MetadataNode,
): Promise<readonly (Encryption | null)[]> {
  const gates: (Encryption | null)[] = []
  try {
    for (const { name } of settings.options.listeners)
      gates.push(await openGate(settings, { name, metadata }))
    return gates
  } catch (error) {
    for (const gate of gates) gate?.close()
    throw error
  }
}
