import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, type HttpOption, problemError } from '../common/http/broker-http-client.ts'
import { withHttpOption } from '../common/http/http-options.ts'

async function rotateClusterKey({ io, json }: CommandContext, options: HttpOption): Promise<number> {
  const response = await new BrokerHttpClient(io, options).requestJson('POST', '/v1/cluster-key/rotate')
  if (!response.isOk) throw problemError(response)
  if (json) await io.out(`${JSON.stringify(response.body)}\n`)
  else io.log('rotated the cluster key')
  return EXIT_OK
}

/** Registers the `security rotate-cluster-key` command. */
export function addRotateClusterKeyCommand(security: CliCommand): void {
  withHttpOption(security.command('rotate-cluster-key'))
    .description("replace the key with which brokers log in to each other's Kafka listeners")
    .localAction(rotateClusterKey)
    .details(
      'Needs alter permission on the cluster. Brokers keep running, and sessions that used the old key end. A broker that is unreachable accepts the old key until it reconnects.',
    )
    .examples('millrace security rotate-cluster-key')
}
