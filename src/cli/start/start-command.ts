import { setFlagsFromString } from 'node:v8'
import { asError } from '../../base/errors.ts'
import type { LogFields, Logger, LogLevel } from '../../base/logger.ts'
import { VERSION } from '../../base/version.ts'
import type { BrokerOptions } from '../../broker/options/broker-options.ts'
import { formatAddress } from '../../kafka-client/connection/address.ts'
import { CliError, EXIT_FAILED, EXIT_OK } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BOOTSTRAP_DEFAULT } from '../common/connection/cli-session.ts'
import type { Io } from '../common/io/io.ts'
import { formatJson, toSnakeCase } from '../common/io/json-output.ts'
import {
  collectKeyValues,
  collectPeers,
  HTTP_DEFAULT,
  parseAdvertisedAddress,
  parseDirectory,
  parseHttpAddress,
  parseListenAddress,
  parsePeerAddress,
} from '../common/option-parsers.ts'
import { translateBrokerError } from './broker-errors.ts'
import { createBrokerLogger, LOG_FORMATS, LOG_LEVELS, type LogFormat } from './broker-logger.ts'
import type { RunningBroker, StartBroker } from './start-broker.ts'
import { consoleUrlOf, formatStartupBanner } from './startup-banner.ts'
import {
  type BrokerConfigFlags,
  buildBrokerOptions,
  DATA_DEFAULT,
  PEER_DEFAULT,
  resolveStartupSettings,
} from './startup-settings.ts'

/** The options of `start`. An omitted setting falls back to the config file, then to the default. */
export interface StartOptions extends BrokerConfigFlags {
  readonly logLevel: LogLevel
  /** The log output format. Default: `pretty` on a terminal, otherwise `json`. */
  readonly logFormat?: LogFormat
}

const LOG_FLUSH_TIMEOUT_MS = 1000

/** Implements `start`: runs a broker until SIGINT, SIGTERM or a fatal error. */
export async function runStartCommand(
  io: Io,
  json: boolean,
  options: StartOptions,
  startBroker: StartBroker,
): Promise<number> {
  const settings = resolveStartupSettings(options)
  const brokerOptions = buildBrokerOptions(settings)
  const isTerminal = io.stderrColumns !== null
  const format = options.logFormat ?? (isTerminal ? 'pretty' : 'json')
  const logger = createBrokerLogger({
    level: options.logLevel,
    format,
    hasColour: io.stderrColour,
    wallMs: () => io.environment.wallMs(),
    write: (line) => io.tryLog(line),
  })
  for (const { location, message } of settings.ignored)
    logger.warn(`ignored a setting: ${message}`, { location })
  io.ignoreOutputErrors()
  io.onUncaughtError((error) => {
    const { message, stack } = asError(error)
    logger.error('unexpected internal error, shutting down', { reason: message, stack })
    io.exitImmediately(EXIT_FAILED)
  })
  const startSingle = () => startBroker(brokerOptions, settings.defaults, io.environment, logger)
  const startSeveral = async (): Promise<RunningBroker> => {
    const { Supervisor, resolveProcessCount } = await import('./supervisor/supervisor.ts')
    const count = await resolveProcessCount(brokerOptions)
    if (count === 1) return startSingle()
    const { logLevel } = options
    return Supervisor.start({ ...settings, options: brokerOptions, count, io, json, logger, logLevel })
  }
  try {
    const start = brokerOptions.get('processes') === '1' ? startSingle : startSeveral
    await runBroker(io, json, brokerOptions, logger, start)
    return EXIT_OK
  } catch (error) {
    // With JSON logs, write the fatal error as a log entry too, so that log collectors can parse it.
    if (!(error instanceof CliError) || json || format === 'pretty') throw error
    logger.error('fatal error, shutting down', { reason: error.message })
    return error.exitCode
  } finally {
    await io.flushLog(LOG_FLUSH_TIMEOUT_MS)
  }
}

async function runBroker(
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
    throw translateBrokerError(error, options)
  }
  const stopped = waitForShutdown(io, broker)
  const consoleUrl = consoleUrlOf(broker, options)
  const showsBanner = !json && io.columns !== null
  if (json) await io.out(`${formatJson({ ...toSnakeCase(readyJson(broker)), console: consoleUrl })}\n`)
  else if (showsBanner) await io.out(formatStartupBanner(io, broker, options))
  if (!json && !(showsBanner && io.stderrColumns !== null))
    logger.info('ready', { ...readyLogFields(broker), console: consoleUrl ?? undefined })
  const reason = await stopped
  if (reason instanceof Error) {
    await broker.close().catch(() => {})
    throw translateBrokerError(reason, options)
  }
  if (showsBanner) io.log('shutting down (press Ctrl-C again to exit immediately)')
  else logger.info('stopping')
  await broker.close()
  if (!showsBanner) logger.info('stopped')
}

/**
 * Resolves to null on SIGINT or SIGTERM, or to the error if the broker fails. A second signal exits the
 * process immediately.
 */
function waitForShutdown(io: Io, broker: RunningBroker): Promise<Error | null> {
  return new Promise((resolve) => {
    let isStopping = false
    io.onInterrupt(() => {
      if (isStopping) io.exitImmediately(EXIT_FAILED)
      isStopping = true
      resolve(null)
    })
    broker.onFailure(resolve)
  })
}

function readyJson(broker: RunningBroker) {
  const { listeners, http, resp, rls, portal, nodeId, clusterId, dataDirectory, processes } = broker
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
    ...(processes && { resp, rls, portal, processes }),
  }
}

function readyLogFields(broker: RunningBroker): LogFields {
  const { listeners, http, resp, rls, portal, nodeId, clusterId, dataDirectory, processes } = broker
  const format = (address: typeof resp) => (address ? formatAddress(address) : undefined)
  return {
    listeners: listeners.map(formatAddress).join(','),
    http: format(http),
    resp: format(resp),
    rls: format(rls),
    portal: format(portal),
    nodeId,
    clusterId,
    dataDirectory,
    processes: processes?.length,
    version: VERSION,
  }
}

const START_DETAILS = [
  '--set overrides the other options, which override the --config file. An unknown config name ' +
    'is an error. A Kafka setting that Millrace does not use, such as zookeeper.connect, is ignored.',
  'If the default HTTP or peer port is in use, the broker logs a warning and starts without ' +
    'that listener. If you chose the address, startup fails instead. To disable either listener, ' +
    'use --set http.listener=none or --set peer.listener=none.',
  'With --processes, each process also has its own Kafka and HTTP port, counting up from the next port, ' +
    'and its own peer port. Kafka clients must be able to reach these Kafka ports.',
  'SIGINT or SIGTERM starts a graceful shutdown, and a second signal exits immediately. With ' +
    '--json, the broker prints one object with "ready":true and its addresses on stdout when ' +
    'clients can connect.',
]

const START_EXAMPLES = [
  'millrace start --data /var/lib/millrace --listen 0.0.0.0:9092 --advertise broker.example:9092 --insecure',
  'millrace start --http :9644 --insecure',
  'millrace start --processes auto',
  'millrace start --data ./second --listen 127.0.0.1:9093 --peer 127.0.0.1:9193 --join 127.0.0.1:9192',
  'millrace start --set auto.create.topics.enable=false --set num.partitions=4',
]

/** Loads the broker's code only to start one, which a supervisor never does. */
const loadAndStart: StartBroker = async (...args) => {
  // Loaded code survives every collection, so V8 would grow its young generation, by 4 MiB that stay in use.
  setFlagsFromString('--semi-space-growth-factor=1')
  const { startBroker } = await import('./start-broker.ts')
  setFlagsFromString('--semi-space-growth-factor=2')
  return startBroker(...args)
}

/** Registers the `start` command. */
export function addStartCommand(program: CliCommand): void {
  program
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
      parseListenAddress,
    )
    .option(
      '--advertise <host:port>',
      'address to advertise to clients, if it differs from --listen (NAT, containers)',
      parseAdvertisedAddress,
    )
    .option(
      '--processes <count>',
      'number of broker processes to run behind these addresses, or auto for one per core (default: 1)',
    )
    .option('--config <file>', "broker config file in Kafka's server.properties format")
    .option(
      '--set <name=value>',
      'set a broker config, overriding the file and other options; repeatable',
      collectKeyValues,
    )
    .option(
      '--http <host:port>',
      `address for the HTTP API, health checks and metrics; setting it also enables profiling (default: ${HTTP_DEFAULT})`,
      parseHttpAddress,
    )
    .option(
      '--insecure',
      'allow listeners without authentication to accept clients on other machines, which then have full access',
    )
    .option(
      '--allow-unsecured <protection,...>',
      'start on secured data without these protections, such as http or acls; the startup error lists them',
    )
    .option(
      '--peer <host:port>',
      `address of the listener for traffic between brokers (default: ${PEER_DEFAULT})`,
      parseListenAddress,
    )
    .option(
      '--join <host:port>',
      'join the cluster of the broker with this --peer address; later starts use it to find brokers that moved',
      parsePeerAddress,
    )
    .option(
      '--peers <host:port,...>',
      'on first start, form a new cluster from these --peer addresses; give every broker the same list; later starts use it to find brokers that moved',
      collectPeers,
    )
    .choiceOption('--log-level <level>', 'minimum log level', LOG_LEVELS, 'info')
    .choiceOption(
      '--log-format <format>',
      'log format (default: pretty on a terminal, otherwise json)',
      LOG_FORMATS,
    )
    .localAction(({ io, json }, options: StartOptions) => runStartCommand(io, json, options, loadAndStart))
    .details(...START_DETAILS)
    .examples(...START_EXAMPLES)
}
