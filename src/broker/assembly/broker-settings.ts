import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import type { Environment } from '../../base/environment.ts'
import type { HttpRoute } from '../../base/http-route.ts'
import type { HttpSender } from '../../base/http-sender.ts'
import type { Logger } from '../../base/logger.ts'
import type { Network } from '../../base/network.ts'
import type { Admission } from '../../gateway/admission/admission.ts'
import type { System } from '../../machine/system/system.ts'
import type { saltPassword } from '../../protocol/scram/keys.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import type { ClusterClock } from '../cluster/cluster-clock.ts'
import type { Dispatcher } from '../net/dispatcher.ts'
import type { LoginSetting } from '../net/login.ts'
import type { BrokerOptions } from '../options/broker-options.ts'

/** The way in of each listener, by its name; null: nobody is asked who they are. */
type LoginOf = (listener: string) => LoginSetting | null

/** The settings that a broker is started with. */
export interface BrokerSettings {
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly logger: Logger
  /** Nobody has chosen `peer.listener`: where its address cannot be had, a broker that is alone goes on without it. */
  readonly mayBeAlone?: boolean
  /** Nobody has chosen `http.listener`: a broker goes on without it where its address cannot be had, and gives no profiles there. */
  readonly mayBeWithoutHttp?: boolean
  /** The machine's, if not said. */
  readonly fileSystem?: FileSystem
  /** The network to other brokers: the machine's, if not said. */
  readonly network?: Network
  /** The same with TLS, where brokers are told to encrypt what they say to each other. */
  readonly encryptedNetwork?: Network | undefined
  /** Opens a port for clients for each of `listeners`: on the machine's network, if not said. Not to be had with an HTTP listener. */
  readonly openPorts?: (dispatcher: Dispatcher, loginOf: LoginOf) => Promise<readonly ClientPort[]>
  /** The hashing of clients' passwords: on a thread of its own, if not said. */
  readonly hashPassword?: typeof saltPassword
  /** Served over HTTP beside the broker's own, where there is an HTTP listener. */
  readonly httpRoutes?: readonly HttpRoute[]
  /** The budget of file descriptors: the process', if not given. */
  readonly descriptors?: DescriptorBudget
  /** The limits and queues of the HTTP, Redis and gRPC listeners. Set by `Broker.start`. */
  readonly admission?: Admission
  /** The systems that it hosts: all that there are, if not said. */
  readonly systems?: readonly System[]
  /** The way by which systems send requests to the outside, closed with the broker: the machine's network, if not said. */
  readonly sender?: HttpSender
  /** Named to whoever finds the data directory locked. */
  readonly processId?: number
}

/** The settings inside a broker, whose `environment` is that of `clock`. */
export interface ClockedSettings extends BrokerSettings {
  readonly clock: ClusterClock
}

/** A port for clients, as their broker sees it. */
export interface ClientPort {
  readonly port: number
  /** Lets nobody in any more. Resolves when what was asked is answered, or after `deadlineMs`. */
  close(deadlineMs: number): Promise<void>
}

/** Where clients connect, as bound. */
export interface BoundAddress {
  readonly host: string
  readonly port: number
}
