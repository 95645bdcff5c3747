import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { BrokerSettings } from '../../broker/broker-settings.ts'
import type { BrokerOptions } from '../../broker/options/broker-options.ts'
import { Broker } from '../../broker/startup/broker.ts'
import { restrictDataDirectory } from './data-directory-permissions.ts'

/** The part of a running broker that the `start` command uses. */
export type RunningBroker = Pick<
  Broker,
  'nodeId' | 'clusterId' | 'dataDirectory' | 'listeners' | 'http' | 'portal' | 'onFailure' | 'close'
>

/**
 * Marks the peer and HTTP listeners as optional if the user did not configure them. The broker starts without
 * an optional listener whose port is in use.
 */
export type OptionalListeners = Pick<BrokerSettings, 'isPeerListenerOptional' | 'isHttpListenerOptional'>

/**
 * A function that starts a broker. It rejects with the operating system or storage error if startup fails.
 */
export type StartBroker = (
  options: BrokerOptions,
  defaults: OptionalListeners,
  environment: Environment,
  logger: Logger,
) => Promise<RunningBroker>

/** Restricts the data directory's permissions and starts a broker in this process. */
export const startBroker: StartBroker = (options, defaults, environment, logger) => {
  restrictDataDirectory(options.dataDirectory, logger)
  return Broker.start({ options, ...defaults, environment, logger, processId: process.pid })
}
