import type { Uuid } from '../../base/uuid.ts'
import { type Host, type HostedBroker, hostOf } from '../../model/broker/host.ts'
import { isReplicaInDirectory, nodeOfReplica, type ReplicaId } from '../../raft/model/replica-id.ts'
import type { SeedOption } from '../options/peer-options.ts'
import type { FeatureRange } from './features.ts'

/** The advertised address of one of a broker's client listeners. */
export interface BrokerEndpoint {
  readonly listener: string
  readonly host: string
  readonly port: number
}

/** The address of a broker's inter-broker listener. */
export interface PeerAddress {
  readonly host: string
  readonly port: number
}

/** A registered broker in the metadata image. Immutable. */
export interface BrokerImage extends HostedBroker {
  /** Identifies one run of the broker process. */
  readonly incarnation: Uuid
  /** The broker epoch. Increases with every registration in the cluster. */
  readonly epoch: number
  readonly rack: string | null
  readonly endpoints: readonly BrokerEndpoint[]
  /** The advertised base URL of the broker's HTTP API, if it has an HTTP listener. */
  readonly httpUrl?: string | undefined
  /** The id of the broker's data directory. */
  readonly directoryId: Uuid
  /** The address of the broker's inter-broker listener, or null if it has none. */
  readonly peerAddress: PeerAddress | null
  /**
   * Whether the controller has lost contact with the broker (KIP-631). Replica placement avoids a fenced
   * broker, and clients are not directed to it.
   */
  readonly isFenced: boolean
  /** The feature levels that the broker supports. */
  readonly features: readonly FeatureRange[]
  /**
   * Whether the broker is low on disk space. If so, new replicas go to other brokers as long as there are
   * enough.
   */
  readonly isDiskLow?: boolean | undefined
  /** How the broker's last start command named the other brokers. */
  readonly seedOption?: SeedOption | undefined
  /** The latest data directories that had this broker ID before, oldest first. They can never return. */
  readonly replacedDirectoryIds?: readonly Uuid[] | undefined
  /** The highest start count that the data directory has durably stored, and the process that stored it. */
  readonly lastStart?: { readonly count: number; readonly incarnation: Uuid } | undefined
}

/**
 * Whether a replica belongs to the broker's current data directory. If not, its log was lost with an earlier
 * directory.
 */
export function isInCurrentDirectory({ directoryId }: BrokerImage, id: ReplicaId): boolean {
  return isReplicaInDirectory(id, directoryId)
}

/**
 * Whether `voters` includes this broker only through a replica in an earlier data directory. Such a replica
 * can no longer vote or lead.
 */
export function hasLostVoter(broker: BrokerImage, voters: readonly ReplicaId[]): boolean {
  let isLost = false
  for (const id of voters) {
    if (nodeOfReplica(id) !== broker.id) continue
    if (isInCurrentDirectory(broker, id)) return false
    isLost = true
  }
  return isLost
}

/** Returns the brokers that are in contact with the controller. */
export function unfencedBrokers(brokers: ReadonlyMap<number, BrokerImage>): BrokerImage[] {
  return [...brokers.values()].filter(({ isFenced }) => !isFenced)
}

/** Returns the host of the broker with this ID. An unregistered broker counts as a host of its own. */
export function hostOfBroker(id: number, brokers: ReadonlyMap<number, BrokerImage>): Host {
  return hostOf(brokers.get(id) ?? { id })
}

/** Returns whether clients can be directed to a broker. A starting broker registers its endpoints last. */
export function servesClients(broker: BrokerImage | undefined): broker is BrokerImage {
  return broker?.isFenced === false && broker.endpoints.length > 0
}
