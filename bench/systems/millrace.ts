import { join } from 'node:path'
import { startBroker } from '../../test/support/brokers/broker-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { type Contender, type Peer, tlsListenerSettings } from './broker-under-test.ts'

const READY_MS = 120_000

/**
 * Broker config that raises the memory budget of built-in services, because some benchmarks hold more state
 * than the default allows.
 */
export const SERVICE_MEMORY = { 'service.memory.bytes': String(8 * 1024 ** 3) }

/** The Millrace build in dist/. */
export function millrace(): Contender {
  return {
    name: 'Millrace',
    async start({ dataDirectory, encrypted, ...options }) {
      const port = options.port ?? (await freePorts(1))[0]!
      const settings = {
        ...SERVICE_MEMORY,
        ...options.settings,
        ...(encrypted !== undefined && tlsListenerSettings(port, encrypted)),
      }
      return await startBroker({
        port,
        settings,
        dataDirectory: join(dataDirectory, 'data'),
        readyMs: READY_MS,
      })
    },
  }
}

/**
 * Starts a Millrace cluster with the `common` configs on every broker. A single broker has no peer listener.
 */
export async function startMillraceCluster(
  directory: string,
  count: number,
  common: Readonly<Record<string, string>> = {},
): Promise<readonly Peer[]> {
  const ports = await freePorts(count)
  const brokers: Peer[] = []
  for (const [index, port] of ports.entries()) {
    const settings = {
      ...SERVICE_MEMORY,
      ...common,
      ...(count > 1 && { 'peer.listener': `127.0.0.1:${port}` }),
      ...(index > 0 && { 'peer.join': `127.0.0.1:${ports[0]}` }),
    }
    const dataDirectory = join(directory, `data-${index}`)
    brokers.push(await startBroker({ dataDirectory, settings, readyMs: READY_MS }))
  }
  return brokers
}
