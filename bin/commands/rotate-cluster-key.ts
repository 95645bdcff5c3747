import type { Command } from 'commander'
import { BrokerHttp, type HttpOption, problemError, withHttpOption } from '../broker-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import type { Wiring } from '../wiring.ts'

async function rotateClusterKey(io: Io, json: boolean, options: HttpOption): Promise<number> {
  const response = await new BrokerHttp(io, options).askJson('POST', '/v1/cluster-key/rotate')
  if (!response.isOk) throw problemError(response)
  if (json) await io.out(`${JSON.stringify(response.body)}\n`)
  else io.note('rotated the cluster key')
  return EXIT_OK
}

/** The `security rotate-cluster-key` command. */
export function rotateClusterKeyCommand(security: Command, wiring: Wiring): void {
  const command = withHttpOption(security.command('rotate-cluster-key'))
    .description("replace the key with which brokers log in to each other's Kafka listeners")
    .action((options: HttpOption) => wiring.local(command, (io, json) => rotateClusterKey(io, json, options)))
  wiring.details(
    command,
    'Needs alter permission on the cluster. Brokers keep running, and sessions that used the old key end. A broker that is unreachable accepts the old key until it reconnects.',
  )
  wiring.example(command, 'millrace security rotate-cluster-key')
}
