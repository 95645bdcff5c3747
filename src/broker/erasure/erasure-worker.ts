import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import type { ErasureFilter } from '../../storage/erasure/erasure-filter.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import type { LazyArchive } from '../archive/lazy-archive.ts'
import type { BrokerSecurity } from '../auth/broker-security.ts'
import type { LogRangeSources } from '../cluster/log-ranges.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionTaskContext } from '../partition/partition-registry.ts'
import type { HostedServices } from '../service-host/hosted-services.ts'
import type { StoredErasure } from './stored-erasure.ts'

/** The peer request for a broker's progress with one erasure request. */
export const REPORT_REQUEST = 'erasure-report'

/** The parts of a broker that erasure uses. */
export interface ErasureContext extends PartitionTaskContext, LogRangeSources {
  readonly options: BrokerOptions
  readonly fileSystem: FileSystem
  readonly directory: DataDirectory
  readonly archive: LazyArchive
  readonly security: BrokerSecurity
  readonly services: HostedServices
}

/** The input of one run of a worker. */
export interface ErasureRun {
  /** Oldest first. */
  readonly open: readonly StoredErasure[]
  /** Returns the filter of `open`. All workers and partitions share it, because it can need megabytes. */
  filter(): ErasureFilter
  bytesPerSecondMax(): number
  /** Waits until the rate limit, which all workers and turns share, allows this much I/O, or until the broker stops. */
  throttle(bytes: number): Promise<void>
  isStopped(): boolean
}

/** The archived remains of a partition of a deleted topic, or with `topic` null, of any partition in a discarded history. */
export interface UnledCopy {
  readonly topic: string | null
  readonly partition: number | null
  readonly isDone: boolean
}

/** Why a broker cannot erase a copy now. */
export interface CopyObstacle extends Omit<UnledCopy, 'isDone'> {
  readonly reason: string
}

/** Applies the open erasure requests to one kind of copy on this broker. Its progress need not survive a restart. */
export interface ErasureWorker {
  /** The name of the copy in a request's status. */
  readonly kind: string
  /** Whether each replica of a partition has such a copy, or the partition has one that its leader erases. */
  readonly scope: 'replica' | 'leader'
  /** Returns whether the topic's partitions have such a copy. It must depend only on the cluster metadata. */
  appliesTo(erasure: StoredErasure, topic: TopicImage): boolean
  /**
   * Returns null unless the copy has none of the request's records now. Otherwise returns a number, which must change if
   * the copy had to be erased again.
   */
  doneToken(erasure: StoredErasure, partition: Partition): number | null
  /** Returns the copies that belong to no existing partition, which the controller erases. */
  unledCopies?(erasure: StoredErasure): UnledCopy[]
  /**
   * Does or starts the work that is possible now. Called every second while requests are open, once more after the last
   * one, and never concurrently.
   */
  run(run: ErasureRun): Promise<void>
  /** The `ErasureTurns` whose work continues after `run` has resolved. */
  readonly turns?: {
    readonly failureCount: number
    settled(): Promise<void>
    obstaclesOf(erasure: StoredErasure): CopyObstacle[]
  }
}
