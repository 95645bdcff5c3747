import { existsSync } from 'node:fs'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { BrokerSettings } from '../../broker/broker-settings.ts'
import type { BrokerOptions } from '../../broker/options/broker-options.ts'
import { Broker } from '../../broker/startup/broker.ts'
import { PROCESS_COUNT_NAME, PROCESSES_NAME } from '../../storage/files/file-names.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { restrictDataDirectory } from './data-directory-permissions.ts'
import { manageProcessMemory, memorySettings } from './process-memory.ts'
import type { ProcessStatus } from './supervisor/protocol.ts'

/** The part of a running broker, or of a supervisor with its shared addresses, that the `start` command uses. */
export type RunningBroker = Pick<
  Broker,
  'nodeId' | 'clusterId' | 'dataDirectory' | 'listeners' | 'http' | 'portal' | 'onFailure' | 'close'
> &
  Partial<Pick<Broker, 'resp' | 'rls'>> & { readonly processes?: readonly ProcessStatus[] }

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
export const startBroker: StartBroker = async (options, defaults, environment, logger) => {
  const root = options.dataDirectory
  const wasShared = [PROCESSES_NAME, PROCESS_COUNT_NAME].some((name) => existsSync(`${root}/${name}`))
  const directories = wasShared ? await import('./supervisor/process-directories.ts') : null
  await directories?.checkProcessCount(nodeFileSystem, root, 1)
  restrictDataDirectory(root, logger)
  const machine = { processId: process.pid, ...memorySettings(1) }
  const broker = await Broker.start({ options, ...defaults, ...machine, environment, logger })
  await directories?.recordProcessCount(nodeFileSystem, root, 1, logger)
  manageProcessMemory(environment)
  return broker
}
