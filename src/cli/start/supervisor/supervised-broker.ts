/** The entry point of each process that the supervisor starts. It runs one broker. */

import { rethrowAssertion } from '../../../base/assert.ts'
import { systemEnvironment } from '../../../base/environment.ts'
import { errorFields, type LogFields, type Logger, type LogLevel } from '../../../base/logger.ts'
import { acceptHandle } from '../../../base/socket-hand-off.ts'
import type { Supervision } from '../../../broker/broker-settings.ts'
import { BrokerRemovedError } from '../../../broker/metadata/not-a-member-error.ts'
import { BrokerOptions } from '../../../broker/options/broker-options.ts'
import { Broker } from '../../../broker/startup/broker.ts'
import type { HttpRequest, HttpRoute } from '../../../endpoint/http-route.ts'
import { CliError, EXIT_FAILED, EXIT_OK } from '../../common/cli-error.ts'
import { translateBrokerError } from '../broker-errors.ts'
import { LOG_LEVELS } from '../broker-logger.ts'
import { manageProcessMemory, memorySettings } from '../process-memory.ts'
import { Channel } from './channel.ts'
import { forWholeHost } from './host-routes.ts'
import type { ProcessApi, SupervisorApi } from './protocol.ts'

let hostPorts: readonly number[] = []
let httpPort: number | undefined
let ownRoutes: readonly HttpRoute[] = []

const supervisor = new Channel<SupervisorApi>(process, {
  accept: acceptHandle,
  ping() {},
  async probe(path) {
    try {
      // These routes use nothing of the request. The process that received it has checked the permission.
      const response = await ownRoutes.find((route) => route.path === path)?.handle({} as HttpRequest)
      return response === undefined ? null : { ...response, body: String(response.body) }
    } catch (error) {
      rethrowAssertion(error)
      logger.error('HTTP request failed with an internal error', { path, ...errorFields(error) })
      return null
    }
  },
  setHostPorts(ports) {
    hostPorts = ports
  },
} satisfies ProcessApi)

const supervision: Supervision = {
  hostPorts: () => hostPorts,
  shareRoutes(routes) {
    ownRoutes = routes
    const probeAll = async (path: string) => (await supervisor.call('probeAll', path)) ?? []
    return routes.map((route) => forWholeHost(route, (port) => port !== httpPort, probeAll))
  },
  onHttpListening(address) {
    httpPort = address.port
    void supervisor.call('onHttpListening', address)
  },
  onPeerListening: (nodeId, advertised) => void supervisor.call('onPeerListening', nodeId, advertised),
  waitToServe: () => supervisor.call('waitToServe'),
}

function createLogger(levelMin: LogLevel): Logger {
  const log = (level: LogLevel) => {
    if (LOG_LEVELS.indexOf(level) < LOG_LEVELS.indexOf(levelMin)) return () => {}
    return (message: string, fields: LogFields = {}) => supervisor.notify('log', [level, message, fields])
  }
  return { debug: log('debug'), info: log('info'), warn: log('warn'), error: log('error') }
}

/** Serves clients until a signal or a fatal error, and then closes the broker. */
async function serve(broker: Broker): Promise<void> {
  const stopped = new Promise<Error | null>((resolve) => {
    // A terminal or systemd signals every process, and the supervisor does so again. Only the first signal counts.
    for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => resolve(null))
    broker.onFailure(resolve)
  })
  const { nodeId, clusterId, dataDirectory, listeners, http, resp, rls, portal, peerAddress: peer } = broker
  void supervisor.call('onReady', {
    nodeId,
    clusterId,
    dataDirectory,
    listeners,
    http,
    resp,
    rls,
    portal,
    peer,
  })
  const failure = await stopped
  void supervisor.call('onStopping')
  if (failure === null) return broker.close()
  await broker.close().catch(() => {})
  throw failure
}

/** Ends this process like a crash, which a new supervisor need not wait for. `process.exit` can wait for the disk. */
function exitAtOnce(): void {
  process.kill(process.pid, 'SIGKILL')
}

process.on('disconnect', exitAtOnce)
const config = await supervisor.call('configure')
if (config === null) exitAtOnce()
const { values, defaults, logLevel } = config!
const logger = createLogger(logLevel)
process.on('uncaughtException', (error) => {
  logger.error('unexpected internal error, shutting down', errorFields(error))
  process.exit(EXIT_FAILED)
})
const options = BrokerOptions.from(new Map(values))
try {
  const environment = systemEnvironment
  const broker = await Broker.start({
    options,
    ...defaults,
    environment,
    logger,
    processId: process.pid,
    ...memorySettings(options.processCount),
    supervision,
  })
  manageProcessMemory(environment)
  await serve(broker)
  // The response shows that the supervisor has received all log lines.
  await supervisor.call('onStopping')
  process.exit(EXIT_OK)
} catch (cause) {
  const error = translateBrokerError(cause, options)
  if (!(error instanceof CliError)) throw error
  await supervisor.call('onFailed', error.message, cause instanceof BrokerRemovedError)
  process.exit(error.exitCode)
}
