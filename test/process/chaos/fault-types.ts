import type { BrokerCluster } from '../../support/brokers/broker-cluster.ts'
import type { Clocks } from './clocks/clock-skew-injector.ts'
import type { ChaosNetwork } from './linux-namespaces.ts'
import type { PowerFailures } from './power/power-loss-injector.ts'

/** The cluster and the controls that a fault can use. */
export interface FaultContext {
  readonly cluster: BrokerCluster
  readonly network: ChaosNetwork
  readonly random: () => number
  readonly log: (line: string) => void
  /** The topic of the main produce and consume workload. */
  readonly topic: string
  /** Resolves when all replicas are in sync. */
  readonly inSync: () => Promise<void>
  /** Waits until every replica serves what clients wrote, and records a violation if one does not. */
  readonly verifyReplicas: () => Promise<void>
  /** Only faults whose name contains this text are injected. */
  readonly only: string
  /** If set, every fault is a power failure on all brokers. */
  readonly power: PowerFailures | null
  /** Null if clock faults are disabled. */
  readonly clocks: Clocks | null
}

/** The controls that kills, pauses and network faults need. */
export type BasicFaultContext = Pick<FaultContext, 'cluster' | 'network' | 'random'>

/** A temporary fault: `begin` injects it and `end` removes it. */
export interface Fault {
  readonly name: string
  /** The brokers that cannot lead during the fault. */
  readonly victims: readonly number[]
  /** The fault only kills one broker, so the round measures the failover time. */
  readonly measuresFailover?: boolean
  /** A majority stays connected and clients reach it, so every client must make progress during the fault. */
  readonly allowsProgress?: boolean
  /** The fault shows nothing unless it outlasts the brokers' timeouts. */
  readonly isLasting?: boolean
  begin(): Promise<void>
  end(): Promise<void>
}

/** Creates a fault. A fault that affects a single broker targets `victim`. */
export type FaultFactory<Context = FaultContext> = (context: Context, victim: number) => Fault
