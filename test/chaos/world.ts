import type { BrokerCluster } from '../support/broker-cluster.ts'
import type { Clocks } from './clocks/clocks.ts'
import type { ChaosNetwork } from './namespaces.ts'
import type { Power } from './power/power.ts'

/** The world that faults change. */
export interface World {
  readonly cluster: BrokerCluster
  readonly network: ChaosNetwork
  readonly random: () => number
  readonly log: (line: string) => void
  /** The topic that all clients work on. */
  readonly topic: string
  /** Resolves when every broker has every record of it. */
  readonly inSync: () => Promise<void>
  /** Waits until every replica serves what clients wrote, and records a violation if one does not. */
  readonly verifyReplicas: () => Promise<void>
  /** Only faults whose name has this. */
  readonly only: string
  /** Where it is there, all that happens is that all brokers lose it. */
  readonly power: Power | null
  /** null: they cannot be set here. */
  readonly clocks: Clocks | null
}

/** A fault that goes away again. */
export interface Fault {
  readonly name: string
  /** The brokers that cannot lead while it lasts. */
  readonly victims: readonly number[]
  /** Whether one broker is killed, and nothing else: others are to lead soon. */
  readonly isKilledLeader?: boolean
  /** A majority stays connected and clients reach it, so every client must make progress during the fault. */
  readonly allowsProgress?: boolean
  /** The fault shows nothing unless it outlasts the brokers' timeouts. */
  readonly isLasting?: boolean
  begin(): Promise<void>
  end(): Promise<void>
}

/** Makes a fault that meets a broker, where it meets one. */
export type Make = (world: World, victim: number) => Fault
