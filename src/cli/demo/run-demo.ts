import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import { EmbeddedBroker } from '../../embedded/embedded-broker.ts'
import { CliError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { Io } from '../common/io/io.ts'
import { formatJson } from '../common/io/json-output.ts'
import { manageProcessMemory } from '../start/process-memory.ts'
import { shopSetupCommands } from './shop-setup.ts'
import { ShopWorkload } from './shop-workload.ts'

export interface DemoOptions {
  readonly brokers: string
  readonly freePorts?: boolean
}

/** Runs a CLI command in this process, and resolves to its exit code. */
export type RunCli = (args: readonly string[], io: Io) => Promise<number>

const HOST = '127.0.0.1'
const KAFKA_PORT = 9092
const HTTP_PORT = 9644

const SETTINGS = {
  // ACLs and the audit log work, but visitors need no login.
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
  'egress.allowed.networks': '127.0.0.0/8',
  'peer.listener': `${HOST}:0`,
  'resp.listener': `${HOST}:0`,
  'log.segment.bytes': 8 * 2 ** 20,
  'log.retention.bytes': 16 * 2 ** 20,
}

/** Runs the demo until the process is interrupted, then deletes its data. */
export async function runDemo(context: CommandContext, options: DemoOptions, runCli: RunCli): Promise<void> {
  const { io } = context
  const interrupted = once(context.interruptSignal(), 'abort')
  const receiver = await startWebhookReceiver()
  const brokers: EmbeddedBroker[] = []
  let workload: ShopWorkload | undefined
  try {
    io.setStatus('starting the demo')
    while (brokers.length < Number(options.brokers)) brokers.push(await startBroker(options, brokers[0]))
    manageProcessMemory(io.environment)
    const broker = brokers[0]!
    for (const commands of shopSetupCommands(`http://${HOST}:${(receiver.address() as AddressInfo).port}`))
      await Promise.all(commands.map((command) => runSetupCommand(command, broker, io, runCli)))
    workload = new ShopWorkload(broker, io)
    await workload.start()
    io.setStatus('')
    await printAddresses(context, broker)
    await interrupted
    io.log('stopping the demo and deleting its data')
  } finally {
    await workload?.close()
    await Promise.all(brokers.map((broker) => broker.close()))
    receiver.close().closeAllConnections()
  }
}

async function startBroker({ brokers, freePorts }: DemoOptions, first: EmbeddedBroker | undefined) {
  const start = (port: number, httpPort: number) =>
    EmbeddedBroker.start({
      port,
      dataDirectory: 'temporary',
      settings: {
        ...SETTINGS,
        'http.listener': `${HOST}:${httpPort}`,
        'default.replication.factor': Math.min(3, Number(brokers)),
        ...(first && { 'peer.join': first.peerAddress! }),
      },
    })
  // If the cause was not a port in use, the second attempt reports it.
  return first || freePorts ? start(0, 0) : start(KAFKA_PORT, HTTP_PORT).catch(() => start(0, 0))
}

/**
 * Starts the demo's HTTP server for webhook deliveries. It accepts every request except on one path, where
 * the response explains how to fix the webhook.
 */
async function startWebhookReceiver(): Promise<Server> {
  const server = createServer((request, response) => {
    const isRetired = request.url === '/crm/v1'
    response.writeHead(isRetired ? 500 : 200, { 'content-type': 'application/json' })
    response.end(
      JSON.stringify(isRetired ? { error: 'API v1 was retired. Use /crm/v2.' } : { received: true }),
    )
  })
  await once(server.listen(0, HOST), 'listening')
  return server
}

async function runSetupCommand(command: string, broker: EmbeddedBroker, io: Io, runCli: RunCli) {
  const messages: string[] = []
  const args = Array.from(command.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word)
  const exitCode = await runCli(args, {
    ...io,
    // The user's own variables could point to a real cluster.
    variables: { MILLRACE_BOOTSTRAP: broker.bootstrap, MILLRACE_HTTP: broker.httpUrl! },
    isInteractive: false,
    // `user create` reads a password from stdin.
    input: () => Readable.from([Buffer.from(io.environment.randomBytes(16).toString('hex'))]),
    out: async () => {},
    log: (line) => messages.push(line),
  })
  if (exitCode !== 0)
    throw new CliError(`failed to set up the demo with "${command}": ${messages.join('; ')}`)
}

function printAddresses({ io, json }: CommandContext, broker: EmbeddedBroker) {
  const { bootstrap, httpUrl, redisAddress: redis, dataDirectory } = broker
  const url = `${httpUrl}/console/`
  if (json)
    return io.out(
      `${formatJson({ console: url, bootstrap, http: httpUrl, redis, data_directory: dataDirectory })}\n`,
    )
  return io.out(`The Millrace demo is running a simulated online shop.

  Console  ${url}
  Kafka    ${bootstrap}
  Redis    ${redis}

Try to find out why the group "analytics" lags, and why the webhook "crm-sync" fails.
Press Ctrl-C to stop the demo and delete its data.
`)
}
