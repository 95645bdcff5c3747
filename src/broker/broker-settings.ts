import type { DescriptorBudget } from '../base/descriptor-budget.ts'
import type { Environment } from '../base/environment.ts'
import type { HttpSender } from '../base/http-sender.ts'
import type { Logger } from '../base/logger.ts'
import type { Network } from '../base/network.ts'
import type { HttpRoute } from '../endpoint/http-route.ts'
import type { openNegotiated } from '../kafka-client/connection/version-negotiation.ts'
import type { saltPassword } from '../protocol/scram/keys.ts'
import type { BuiltInService } from '../state-machine/service/define-service.ts'
import type { FileSystem } from '../storage/files/file-system.ts'
import type { ObjectStore } from '../storage/objects/object-store.ts'
import type { WalLimits } from '../storage/wal/write-ahead-log.ts'
import type { RequestDispatcher } from './net/request-dispatcher.ts'
import type { SaslServerOptions } from './net/sasl-server-authenticator.ts'
import type { BrokerOptions } from './options/broker-options.ts'

/** Returns the SASL options of the named Kafka listener, or null if authentication is disabled. */
type SaslOptionsLookup = (listener: string) => SaslServerOptions | null

/** The configuration and injectable dependencies that `Broker.start` takes. */
export interface BrokerSettings {
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly logger: Logger
  /**
   * True if `peer.listener` was not set explicitly. A single broker then runs without the inter-broker
   * listener if the address cannot be bound.
   */
  readonly isPeerListenerOptional?: boolean
  /**
   * True if `http.listener` was not set explicitly. The profiling endpoints are then disabled, and the broker
   * runs without HTTP if the address cannot be bound.
   */
  readonly isHttpListenerOptional?: boolean
  /** The file system of the data directory. Default: the real file system. */
  readonly fileSystem?: FileSystem
  /** Replaces the thresholds of the write-ahead log. */
  readonly walLimits?: WalLimits | undefined
  /** The network for inter-broker connections. Default: real TCP sockets. */
  readonly network?: Network
  /**
   * Opens one Kafka listener for each entry of the `listeners` config. Default: real TCP listeners. Cannot be
   * combined with an HTTP listener.
   */
  readonly openClientListeners?: (
    dispatcher: RequestDispatcher,
    saslOptionsFor: SaslOptionsLookup,
  ) => Promise<readonly ClientListener[]>
  /** Opens a connection to a broker of a link's source. Default: real TCP sockets. */
  readonly openSourceConnection?: typeof openNegotiated
  /** Replaces the store at `remote.storage.url`, which must still be set. */
  readonly archiveStore?: ObjectStore
  /** Hashes client passwords. Default: hashing on a worker thread. */
  readonly hashPassword?: typeof saltPassword
  /** Additional routes to serve if the broker has an HTTP listener. */
  readonly httpRoutes?: readonly HttpRoute[]
  /** The file descriptor budget. Default: the process-wide budget. */
  readonly descriptors?: DescriptorBudget
  /** The built-in services to host. Default: all of them. */
  readonly services?: readonly BuiltInService[]
  /**
   * The client for outbound HTTP requests of services, such as webhook deliveries. Closed with the broker.
   * Default: a client on the real network.
   */
  readonly sender?: HttpSender
  /** The default of `service.memory.bytes`. Default: a fixed size, so that tests do not depend on the machine. */
  readonly serviceMemoryBytes?: number
  /** The heap limit of the process. `millrace cluster health` warns if the services' budget comes close to it. */
  readonly heapBytesMax?: number
  /** The process ID that is reported to another process that finds the data directory locked. */
  readonly processId?: number
  /** Set if the broker is one of several processes under a supervisor. */
  readonly supervision?: Supervision
}

/** A broker's link to the supervisor of its host (ADR 92). */
export interface Supervision {
  /** Returns the ports of the supervisor and all its processes. */
  hostPorts(): readonly number[]
  /** Returns the health and metrics routes so that they cover the whole host on the shared address. */
  shareRoutes(routes: readonly HttpRoute[]): readonly HttpRoute[]
  onHttpListening(address: BoundAddress): void
  /** Called when other brokers can connect, which may be before the cluster has a controller. */
  onPeerListening(nodeId: number, advertised: BoundAddress): void
  /** Resolves when the broker may open its client listeners. */
  waitToServe(): Promise<unknown>
}

/** The broker's handle to an open listener for Kafka clients. */
export interface ClientListener {
  readonly port: number
  /** Stops accepting connections. Resolves when in-flight requests have completed, or after `timeoutMs`. */
  close(timeoutMs: number): Promise<void>
}

/** The host and the actual port to which a listener is bound. */
export interface BoundAddress {
  readonly host: string
  readonly port: number
}
