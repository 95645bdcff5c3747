import { once } from 'node:events'
import { createServer } from 'node:net'
import type { BrokerOptions } from '../../../broker/options/broker-options.ts'
import { CliError } from '../../common/cli-error.ts'
import { describeNeed, portRanges } from './process-settings.ts'

/**
 * Checks the ports of all processes. A broker opens its Kafka port only after it has joined the cluster, so a failed
 * start would otherwise leave new brokers registered.
 * @throws CliError if a port is in use
 */
export async function checkPortsAreFree(options: BrokerOptions, count: number): Promise<void> {
  for (const range of portRanges(options, count))
    for (const port of range.ports)
      if (await isInUse(range.host, port))
        throw new CliError(
          `${describeNeed(range, count)}, but port ${port} is already in use: stop the process that uses it, or choose another port`,
        )
}

/** Other errors are left to the listener, which reports them with their fix. */
async function isInUse(host: string, port: number): Promise<boolean> {
  const server = createServer((socket) => socket.destroy()).listen({ host, port })
  try {
    await once(server, 'listening')
    await once(server.close(), 'close')
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EADDRINUSE'
  }
}
