import type { LockTokenRange } from '../../model/broker/fencing-token.ts'
import type { HealthProblem, ResourceWarning } from '../../model/broker/health-report.ts'
import type { OutboxSnapshot } from '../../model/broker/outboxes.ts'
import type { Partition } from './partition.ts'

/** The calls that the broker's core makes into the built-in services, such as locks and webhooks. */
export interface ServiceHooks {
  /** Resolves to the range of a lock's valid fencing tokens, or to null if that is currently unknown. */
  tokensOf(lock: string): Promise<LockTokenRange | null>
  /**
   * Called before DeleteRecords removes the records below `offset`. Resolves to whether all services have
   * dropped their references to those records.
   */
  beforeDeleteRecords(partition: Partition, offset: number): Promise<boolean>
  /** Returns the first offset that retention must keep, or null if no service restricts retention. */
  firstNeededOffset(partition: Partition): Promise<number> | null
  /** Returns the offset below which compaction is allowed, or null if no service restricts compaction. */
  compactionLimit(partition: Partition): Promise<number> | null
  /** Returns the services' problems for `millrace cluster health`. */
  healthProblems(): readonly HealthProblem[]
  /** Yields the warnings of the service partitions that this broker leads. Skip the nulls. */
  healthWarnings(): Iterable<ResourceWarning | null>
  /**
   * Resolves to all outboxes if this broker leads the relay service and can read them promptly, or else to null.
   * Resolves to undefined if the cluster has never had an outbox.
   */
  localOutboxes(): Promise<readonly OutboxSnapshot[] | null | undefined>
}
