import type { Caller } from '../../../base/access.ts'
import type { Environment } from '../../../base/environment.ts'
import type { HealthReport } from '../../../base/health-report.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { AdvertisedApi } from '../../../protocol/api.ts'
import type { ConfigAlteration } from '../../metadata/metadata-command.ts'
import type { MetadataNode } from '../../metadata/metadata-node.ts'
import type { QuorumState } from '../../metadata/quorum-state.ts'
import type { ResolveHost } from '../../net/host-limits.ts'
import type { ClientQuotas } from '../../net/quotas/client-quotas.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'

/** The partitions of this broker, as far as these handlers ask. */
interface PartitionStates {
  /**
   * Resolves true once every partition of the topic that this broker shall lead is open and led, false when that cannot
   * be (the disk failed, the topic is gone). Never rejects.
   */
  ready(topicId: Uuid): Promise<boolean>
  /** The epoch in which this broker leads the partition; null when it does not, or not yet. */
  leaderEpochOf(topicId: Uuid, index: number): number | null
  /** The partition's log here is damaged: read up to where it breaks off, and never written. */
  isDamaged(topicId: Uuid, index: number): boolean
}

/** A partition whose preferred replica is to lead it. */
interface ElectedPartition {
  readonly topicId: Uuid
  readonly index: number
}

/** The elections of leaders in the cluster, as far as these handlers ask. */
export interface Elections {
  /**
   * Has partitions led by their preferred replicas. Resolves, within `timeoutMs`, to those that are not: their replica is not in sync,
   * or it has not come to lead yet.
   */
  elect<Wanted extends ElectedPartition>(
    partitions: readonly Wanted[],
    timeoutMs: number,
  ): Promise<ReadonlyMap<Wanted, 'unavailable' | 'late'>>
}

/** The data directory, as far as these handlers ask. */
export interface LogDirectory {
  /** The path as the broker was told it. */
  readonly path: string
  /** Bytes of a partition's log; null when it is not here. */
  sizeOf(topic: string, index: number): number | null
  /** Room of the volume, none while writes are refused for lack of it; null when that cannot be told. Never rejects. */
  space(): Promise<{ readonly totalBytes: number; readonly usableBytes: number } | null>
  /** Whether it takes nothing any more, or its disk does not answer. */
  hasFailed(): boolean
}

/** The dependencies of the admin handlers. */
export interface AdminPorts {
  readonly metadata: MetadataNode
  readonly options: BrokerOptions
  readonly partitions: PartitionStates
  /** null: the broker is alone, and leads what it has. */
  readonly elections: Elections | null
  readonly environment: Environment
  readonly logDirectory: LogDirectory
  /** Resolves to the state of the metadata log; null: its leader is not known, or does not answer. */
  readonly describeQuorum: () => Promise<QuorumState | null>
  readonly checkHealth: () => Promise<HealthReport>
  /** The APIs that this broker serves, these handlers' own included. */
  readonly advertised: () => readonly AdvertisedApi[]
  /** The levels of the broker's loggers, by name, as Kafka names levels. */
  readonly loggers: () => ReadonlyMap<string, string>
  /**
   * Resolves to why certificates that listeners are given cannot be used here; null: they can. `configs`: all that this broker would have,
   * `given`: the names of those that are set now.
   */
  readonly certificatesFault: (
    configs: ReadonlyMap<string, string>,
    given: readonly string[],
  ) => Promise<string | null>
  /** Lets the services prepare for config changes. Resolves to false if they cannot now; then submit none of the changes. */
  readonly prepareAlterations: (alterations: readonly ConfigAlteration[]) => Promise<boolean>
  /** Returns the owner, in JSON, of the service configs that a client sets. Undefined if there is none to store. */
  readonly ownerOf?: (caller: Caller) => string | undefined
  readonly quotas: ClientQuotas
  readonly resolveHost: ResolveHost
}
