import { join } from 'node:path'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { COMMAND_CONFIG_ENV } from '../../../src/cli/common/connection/command-config.ts'
import { runCli } from '../../../src/cli/program.ts'
import { brokerFileName } from '../../../src/cli/security/secure-broker-config.ts'
import { FakeIo } from '../fakes/fake-cli-io.ts'

/**
 * Runs `millrace security init` for each host, and configures this process and its children to authenticate
 * as the admin. Returns a function from broker id to config file.
 */
export async function secureBrokers(
  directory: string,
  hosts: readonly string[],
): Promise<(id: number) => string> {
  const securityDirectory = join(directory, 'security')
  for (const [index, host] of hosts.entries()) {
    const io = new FakeIo(systemEnvironment)
    const broker = ['--broker', String(index + 1), '--host', host]
    const code = await runCli(['security', 'init', '--dir', securityDirectory, ...broker], io)
    if (code !== 0) throw new Error(io.notes.join('\n'))
  }
  process.env[COMMAND_CONFIG_ENV] = join(securityDirectory, 'kcat.conf')
  return (nodeId) => join(securityDirectory, brokerFileName(nodeId, 'properties'))
}
