import type { Admin } from 'kafkajs'
import { vi } from 'vitest'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import { freePorts } from '../runtime/free-ports.ts'
import { type BrokerProcess, startBroker } from './broker-process.ts'
import { MemoryBroker } from './memory-broker.ts'

type Settings = Readonly<Record<string, string>>

/** The brokers of a client test, seen through the addresses that a client is given. */
export interface Topology extends Pick<BrokerProcess, 'bootstrap' | 'port' | 'ports' | 'httpPort'> {
  readonly respPort: number | undefined
  stop(): Promise<void>
}

/** The nightly tier sets this variable; see vitest.config.ts. */
const TOPOLOGY = process.env['MILLRACE_TEST_TOPOLOGY']

/**
 * kafkajs options that disable retries on a single broker. On a cluster, kafkajs needs its default retries, because its
 * request for all topics fails while any new topic elects its leaders. The timeout allows for a busy machine.
 */
export const KAFKAJS_STRICT =
  TOPOLOGY === undefined ? { retry: { retries: 0 } } : { connectionTimeout: 30_000 }

/** Lists the topics. On a cluster it retries, because kafkajs does not always do so in this call. */
export function listTopics(admin: Admin): Promise<string[]> {
  return TOPOLOGY === undefined ? admin.listTopics() : vi.waitFor(() => admin.listTopics(), 30_000)
}

/**
 * Starts one broker, or the brokers that MILLRACE_TEST_TOPOLOGY selects. Listeners in `settings` must have port 0.
 * If `services` is set, a single broker runs in this process, with only those services.
 */
export async function startTopology(
  settings: Settings = {},
  services?: readonly BuiltInService[],
): Promise<Topology> {
  if (TOPOLOGY === undefined && services !== undefined) {
    const { broker, port } = await MemoryBroker.start(settings, { services })
    const ports = broker.listeners.map((listener) => listener.port)
    const addresses = { port, ports, httpPort: broker.http?.port, respPort: broker.resp?.port }
    return { ...addresses, bootstrap: `127.0.0.1:${port}`, stop: () => broker.close() }
  }
  const brokers = await Promise.all(
    (await settingsPerHost()).map((own) => startHost({ ...own, ...settings })),
  )
  // The last broker starts as a follower of the controller, so it must forward requests and wait for metadata.
  return {
    ...brokers.at(-1)!,
    stop: async () => void (await Promise.all(brokers.map((broker) => broker.stop()))),
  }
}

async function settingsPerHost(): Promise<Settings[]> {
  if (TOPOLOGY === undefined) return [{}]
  // With any port but 0, the processes would also bind the ports after it.
  if (TOPOLOGY === 'two-processes')
    return [{ processes: '2', listeners: 'PLAINTEXT://127.0.0.1:0', 'peer.listener': '127.0.0.1:0' }]
  if (TOPOLOGY !== 'three-brokers') throw new Error(`unknown MILLRACE_TEST_TOPOLOGY: ${TOPOLOGY}`)
  const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  return peers.map((peer, index) => ({
    'node.id': String(index + 1),
    'peer.listener': peer,
    'peer.initial.brokers': peers.join(),
    'peer.secret': 'the shared secret of this test cluster',
  }))
}

async function startHost(settings: Settings) {
  // A single broker does not print its Redis port.
  const [respPort] = 'resp.listener' in settings ? await freePorts(1) : []
  const resp = respPort !== undefined && { 'resp.listener': `127.0.0.1:${respPort}` }
  return { ...(await startBroker({ settings: { ...settings, ...resp }, readyMs: 120_000 })), respPort }
}
