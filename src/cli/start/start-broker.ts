import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { BrokerSettings } from '../../broker/broker-settings.ts'
import type { BrokerOptions } from '../../broker/options/broker-options.ts'
import { Broker } from '../../broker/startup/broker.ts'
import type { Address } from '../../sdk/kafka/address.ts'
import { restrictDataDirectory } from './data-directory-permissions.ts'

/** The part of a running broker that the `start` command uses. */
export interface RunningBroker {
  readonly nodeId: number
  readonly clusterId: string
  readonly dataDirectory: string
  /** The bound addresses of the Kafka listeners. Port 0 is resolved to the assigned port. */
  readonly listeners: readonly Address[]
  /** The bound address of the HTTP listener, or null if the listener is disabled. */
  readonly http: Address | null
  /** Registers a callback that runs once on a fatal broker error. The caller must still close the broker. */
  onFailure(callback: (error: Error) => void): void
  close(): Promise<void>
}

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
