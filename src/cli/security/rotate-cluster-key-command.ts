import type { Command } from 'commander'
import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandRunner } from '../common/command-runner.ts'
import {
  BrokerHttpClient,
  type HttpOption,
  problemError,
  withHttpOption,
} from '../common/http/broker-http-client.ts'
import type { Io } from '../common/io/io.ts'

async function rotateClusterKey(io: Io, json: boolean, options: HttpOption): Promise<number> {
  const response = await new BrokerHttpClient(io, options).requestJson('POST', '/v1/cluster-key/rotate')
  if (!response.isOk) throw problemError(response)
  if (json) await io.out(`${JSON.stringify(response.body)}\n`)
  else io.log('rotated the cluster key')
  return EXIT_OK
}

/** Registers the `security rotate-cluster-key` command. */
export function addRotateClusterKeyCommand(security: Command, runner: CommandRunner): void {
  const command = withHttpOption(security.command('rotate-cluster-key'))
    .description("replace the key with which brokers log in to each other's Kafka listeners")
    .action((options: HttpOption) =>
      runner.runLocal(command, (io, json) => rotateClusterKey(io, json, options)),
    )
  runner.addDetails(
    command,
    'Needs alter permission on the cluster. Brokers keep running, and sessions that used the old key end. A broker that is unreachable accepts the old key until it reconnects.',
  )
  runner.addExamples(command, 'millrace security rotate-cluster-key')
}
