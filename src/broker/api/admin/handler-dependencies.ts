import type { Environment } from '../../../base/environment.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { HealthReport } from '../../../model/broker/health-report.ts'
import type { Caller } from '../../../model/security/access-control.ts'
import type { AdvertisedApi } from '../../../protocol/api.ts'
import type { ConfigAlteration } from '../../metadata/metadata-command.ts'
import type { MetadataNode } from '../../metadata/metadata-node.ts'
import type { QuorumState } from '../../metadata/quorum-state.ts'
import type { ResolveHost } from '../../net/host-connection-limits.ts'
import type { ClientQuotas } from '../../net/quotas/client-quotas.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import type { KnownLeader } from '../../partition/replica.ts'

/** The state of this broker's partitions, as needed by the admin handlers. */
interface PartitionStates {
  /**
   * Resolves to true once this broker has opened and leads every partition of the topic that it should lead.
   * Resolves to false if the disk failed or the topic was deleted. Never rejects.
   */
  whenOpen(topicId: Uuid): Promise<boolean>
  /**
   * Returns the leader that the local replica is or follows, or the previous one during an election. Returns null without
   * a local replica, or if the election takes too long.
   */
  recentLeaderOf(topicId: Uuid, index: number): KnownLeader | null
  /** Returns the time since a topic was created or got more partitions. Infinite if unknown, or if it failed to open. */
  ageMsOf(topicId: Uuid): number
  /**
   * Returns whether the partition's local log is damaged. Such a log is readable up to the damage and accepts
   * no writes.
   */
  isDamaged(topicId: Uuid, index: number): boolean
}

/** A partition whose leadership should move to its preferred replica. */
interface ElectedPartition {
  readonly topicId: Uuid
  readonly index: number
}

/** Runs preferred leader elections for the ElectLeaders handler. */
export interface PreferredLeaderElections {
  /**
   * Moves the leadership of `partitions` to their preferred replicas. Resolves within `timeoutMs` to the
   * partitions that failed, with the reason: the replica is out of sync, or did not become leader in time.
   */
  elect<Target extends ElectedPartition>(
    partitions: readonly Target[],
    timeoutMs: number,
  ): Promise<ReadonlyMap<Target, 'unavailable' | 'late'>>
}

/** The broker's data directory, as needed by the admin handlers. */
export interface LogDirectory {
  /** The path of the data directory, as configured. */
  readonly path: string
  /** Returns the size of a partition's log in bytes, or null if this broker has no replica. */
  sizeOf(topic: string, index: number): number | null
  /** Returns the size of a partition's archived records, or null if it is unknown. Only the leader knows it. */
  archivedSizeOf(topic: string, index: number): number | null
  /**
   * Resolves to the disk space of the volume, or null if it is unknown. `usableBytes` is 0 while writes are
   * rejected because of low disk space. Never rejects.
   */
  space(): Promise<{ readonly totalBytes: number; readonly usableBytes: number } | null>
  /** Returns whether the data directory has stopped accepting writes or its disk is unresponsive. */
  hasFailed(): boolean
}

/** The dependencies of the admin handlers. */
export interface AdminPorts {
  readonly metadata: MetadataNode
  readonly options: BrokerOptions
  readonly partitions: PartitionStates
  /** Runs preferred leader elections. Null on a standalone broker, which leads all of its partitions. */
  readonly elections: PreferredLeaderElections | null
  readonly environment: Environment
  readonly logDirectory: LogDirectory
  /** Resolves to the state of the metadata quorum, or null if its leader is unknown or does not respond. */
  readonly describeQuorum: () => Promise<QuorumState | null>
  readonly checkHealth: (caller: Caller) => Promise<HealthReport>
  /** Returns all Kafka APIs that this broker serves, including the admin APIs. */
  readonly advertisedApis: () => readonly AdvertisedApi[]
  /** Returns the level of each logger by logger name, using Kafka's level names. */
  readonly logLevels: () => ReadonlyMap<string, string>
  /**
   * Resolves to the reason why this broker cannot use new TLS certificates for its listeners, or null if it
   * can. `configs` holds the broker's dynamic configs after the change, and `updatedNames` lists those that
   * the request sets.
   */
  readonly validateCertificates: (
    configs: ReadonlyMap<string, string>,
    updatedNames: readonly string[],
  ) => Promise<string | null>
  /**
   * Lets the built-in services prepare for config changes. If it resolves to false, the caller must submit
   * none of the changes.
   */
  readonly prepareAlterations: (alterations: readonly ConfigAlteration[]) => Promise<boolean>
  /**
   * Returns the caller's identity as JSON, to be stored as the owner of topic configs that enable a built-in
   * service. Returns undefined if there is no owner to store. An API key's scope is reduced to the
   * permissions that `configs` need.
   */
  readonly ownerOf?: (
    caller: Caller,
    topic: string,
    configs: readonly { readonly name: string; readonly value: string | null }[],
  ) => string | undefined
  /** Returns the owner to store, as JSON, with the dead-letter configs that the caller sets on a group. */
  readonly groupOwnerOf?: (caller: Caller) => string | undefined
  readonly quotas: ClientQuotas
  readonly resolveHost: ResolveHost
}
