import { type Command, Option } from 'commander'
import type { LogFields, Logger, LogLevel } from '../../src/base/logger.ts'
import type { BrokerOptions } from '../../src/broker/options/broker-options.ts'
import { formatAddress } from '../../src/client/address.ts'
import { brokerLog, LOG_FORMATS, LOG_LEVELS, type LogFormat } from '../broker-log.ts'
import { CliError, EXIT_FAILED, EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import {
  collectPair,
  collectPeers,
  parseAdvertised,
  parseDirectory,
  parseHttp,
  parseListen,
  parsePeer,
} from '../parse.ts'
import { BOOTSTRAP_DEFAULT } from '../session.ts'
import type { RunningBroker, StartBroker } from '../start-broker.ts'
import { startFault } from '../start-fault.ts'
import { startScreen } from '../start-screen.ts'
import {
  brokerOptionsOf,
  DATA_DEFAULT,
  HTTP_DEFAULT,
  PEER_DEFAULT,
  type SettingsOptions,
  settingsOf,
} from '../start-settings.ts'
import { VERSION } from '../version.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `start`; what is left out is the file's, else the default. */
export interface StartOptions extends SettingsOptions {
  readonly logLevel: LogLevel
  /** Left out: pretty on a terminal, else JSON. */
  readonly logFormat?: LogFormat
}

const NOTED_MS_MAX = 1000

/** The `start` command: runs a broker until a signal ends it. */
export async function start(
  io: Io,
  json: boolean,
  options: StartOptions,
  startBroker: StartBroker,
): Promise<number> {
  const settings = settingsOf(options)
  const brokerOptions = brokerOptionsOf(settings)
  const isTerminal = io.statusColumns !== null
  const format = options.logFormat ?? (isTerminal ? 'pretty' : 'json')
  const logger = brokerLog({
    level: options.logLevel,
    format,
    hasColour: io.colourNote,
    wallMs: () => io.environment.wallMs(),
    write: (line) => io.noteText(line),
  })
  for (const { place, what } of settings.ignored)
    logger.warn(`ignored a setting in the config file: ${what}`, { location: place })
  io.outliveReaders()
  io.onFault((error) => {
    const { message, stack } = error instanceof Error ? error : new Error(String(error))
    logger.error('unexpected internal error, shutting down', { reason: message, stack })
    io.exitAtOnce(EXIT_FAILED)
  })
  try {
    await run(io, json, brokerOptions, logger, () =>
      startBroker(brokerOptions, settings.defaults, io.environment, logger),
    )
    return EXIT_OK
  } catch (error) {
    // Whoever reads a log of objects finds the end in it too.
    if (!(error instanceof CliError) || json || format === 'pretty') throw error
    logger.error('fatal error, shutting down', { reason: error.message })
    return error.exitCode
  } finally {
    await io.noted(NOTED_MS_MAX)
  }
}

async function run(
  io: Io,
  json: boolean,
  options: BrokerOptions,
  logger: Logger,
  startBroker: () => Promise<RunningBroker>,
): Promise<void> {
  let broker: RunningBroker
  try {
    broker = await startBroker()
  } catch (error) {
    throw startFault(error, options)
  }
  const stopped = untilStopped(io, broker)
  const isShown = !json && io.columns !== null
  if (json) await io.out(`${JSON.stringify(readyLine(broker))}\n`)
  else if (isShown) await io.out(startScreen(io, broker, options))
  if (!json && !(isShown && io.statusColumns !== null)) logger.info('ready', readyFields(broker))
  const reason = await stopped
  if (reason instanceof Error) {
    await broker.close().catch(() => {})
    throw startFault(reason, options)
  }
  if (isShown) io.note('shutting down (press Ctrl-C again to exit immediately)')
  else logger.info('stopping')
  await broker.close()
  if (!isShown) logger.info('stopped')
}

/** Resolves when the user asks to stop, or to the error that makes the broker useless. A second signal does not wait. */
function untilStopped(io: Io, broker: RunningBroker): Promise<Error | null> {
  return new Promise((resolve) => {
    let asked = false
    io.onInterrupt(() => {
      if (asked) io.exitAtOnce(EXIT_FAILED)
      asked = true
      resolve(null)
    })
    broker.onFailure(resolve)
  })
}

function readyLine({ listeners, http, nodeId, clusterId, dataDirectory }: RunningBroker): object {
  const [first] = listeners
  return {
    ready: true,
    host: first?.host,
    port: first?.port,
    listeners,
    http,
    nodeId,
    clusterId,
    dataDirectory,
    version: VERSION,
  }
}

function readyFields({ listeners, http, nodeId, clusterId, dataDirectory }: RunningBroker): LogFields {
  return {
    listeners: listeners.map(formatAddress).join(','),
    http: http === null ? undefined : formatAddress(http),
    nodeId,
    clusterId,
    dataDirectory,
    version: VERSION,
  }
}

/** The `start` command. */
export function startCommand(program: Command, wiring: Wiring): void {
  const command = program
    .command('start')
    .description('start a broker')
    .option(
      '--data <directory>',
      `data directory; created if missing (default: ${DATA_DEFAULT})`,
      parseDirectory,
    )
    .option(
      '--listen <host:port>',
      `address of the Kafka listener; :PORT binds all interfaces, and port 0 picks a free port (default: ${BOOTSTRAP_DEFAULT})`,
      parseListen,
    )
    .option(
      '--advertise <host:port>',
      'address to advertise to clients, if it differs from --listen (NAT, containers)',
      parseAdvertised,
    )
    .option('--config <file>', "broker config file in Kafka's server.properties format")
    .option(
      '--set <name=value>',
      'set a broker config, overriding the file and other options; repeatable',
      collectPair,
    )
    .option(
      '--http <host:port>',
      `address for the HTTP API, health checks and metrics; setting it also enables profiling (default: ${HTTP_DEFAULT})`,
      parseHttp,
    )
    .option(
      '--insecure',
      'allow listeners without authentication to accept clients on other machines, which then have full access',
    )
    .option(
      '--peer <host:port>',
      `address of the listener for traffic between brokers (default: ${PEER_DEFAULT})`,
      parseListen,
    )
    .option(
      '--join <host:port>',
      'join the cluster of the broker with this --peer address; later starts use it to find brokers that moved',
      parsePeer,
    )
    .option(
      '--peers <host:port,...>',
      'on first start, form a new cluster from these --peer addresses; give every broker the same list; later starts use it to find brokers that moved',
      collectPeers,
    )
    .addOption(new Option('--log-level <level>', 'minimum log level').choices(LOG_LEVELS).default('info'))
    .addOption(
      new Option(
        '--log-format <format>',
        'log format (default: pretty on a terminal, otherwise json)',
      ).choices(LOG_FORMATS),
    )
    .action((options: StartOptions) =>
      wiring.local(command, async (io, json) => {
        const { startBroker } = await import('../start-broker.ts')
        return start(io, json, options, startBroker)
      }),
    )
  addStartHelp(command, wiring)
}

function addStartHelp(command: Command, wiring: Wiring): void {
  wiring.details(
    command,
    '--set overrides the other options, which override the --config file. An unknown config name ' +
      'is an error in --set, and a warning in the file.',
    'If the default HTTP or peer port is in use, the broker logs a warning and starts without ' +
      'that listener. If you chose the address, startup fails instead. To disable either listener, ' +
      'use --set http.listener=none or --set peer.listener=none.',
    'SIGINT or SIGTERM starts a graceful shutdown, and a second signal exits immediately. With ' +
      '--json, the broker prints one object with "ready":true and its addresses on stdout when ' +
      'clients can connect.',
  )
  wiring.example(
    command,
    'millrace start --data /var/lib/millrace --listen 0.0.0.0:9092 --advertise broker.example:9092 --insecure',
    'millrace start --http :9644 --insecure',
    'millrace start --data ./second --listen 127.0.0.1:9093 --peer 127.0.0.1:9193 --join 127.0.0.1:9192',
    'millrace start --set auto.create.topics.enable=false --set num.partitions=4',
  )
}
