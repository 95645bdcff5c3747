import type { LogFields, LogLevel } from '../../../base/logger.ts'
import type { BoundAddress, BrokerSettings } from '../../../broker/broker-settings.ts'
import type { Broker } from '../../../broker/startup/broker.ts'

/** The settings with which a process starts its broker. */
interface ProcessConfig {
  readonly values: readonly (readonly [name: string, value: string])[]
  readonly defaults: Pick<BrokerSettings, 'isPeerListenerOptional' | 'isHttpListenerOptional'>
  readonly logLevel: LogLevel
}

/** The identity and the bound addresses of a process's broker. */
export type BrokerAddresses = Pick<
  Broker,
  'nodeId' | 'clusterId' | 'dataDirectory' | 'listeners' | 'http' | 'resp' | 'rls' | 'portal'
> & { readonly peer: BoundAddress | null }

/** A ready process, as `millrace start --json` prints it. */
export type ProcessStatus = BrokerAddresses & { readonly index: number; readonly pid: number }

/** One process's response to a health check or a scrape. */
export interface ProbeResponse {
  readonly status: number
  readonly contentType: string
  readonly body: string
}

/** The outcome of probing a process. It is `down` while the supervisor restarts it, and `removed` if it has left the cluster. */
export type ProbeOutcome = ProbeResponse | 'down' | 'unresponsive' | 'removed'

/** The methods that a process calls on the supervisor, in the order of its startup. */
export interface SupervisorApi {
  /** Resolves when the process may start its broker. */
  configure(): Promise<ProcessConfig>
  log(level: LogLevel, message: string, fields: LogFields): void
  onHttpListening(address: BoundAddress): void
  onPeerListening(nodeId: number, advertised: BoundAddress): void
  /** Resolves when the broker may open its client listeners. */
  waitToServe(): Promise<void>
  onReady(addresses: BrokerAddresses): void
  /** Resolves to each process's response to a GET request for `path`. */
  probeAll(path: string): Promise<ProbeOutcome[]>
  onStopping(): void
  /** Reports the error with which the process is about to exit, and whether the cluster has removed its broker. */
  onFailed(message: string, isRemoved: boolean): void
}

/** The methods that the supervisor calls on a process. */
export interface ProcessApi {
  /** Serves a connection that the supervisor accepted, as if it had arrived on the process's own `port`. */
  accept(port: number, handle: unknown): void
  ping(): void
  probe(path: string): Promise<ProbeResponse | null>
  /** Sets the ports of the supervisor and all its processes. */
  setHostPorts(ports: readonly number[]): void
}
