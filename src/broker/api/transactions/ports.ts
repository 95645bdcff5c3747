import type { Environment } from '../../../base/environment.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { GroupCoordinator } from '../../coordinator/group-coordinator.ts'
import type { TransactionCoordinator } from '../../coordinator/transaction-coordinator.ts'
import type { MarkerTargets } from '../../coordinator/transactions/transaction-marker-sender.ts'
import type { Partition } from '../../partition/partition.ts'

/** The dependencies of the transaction handlers. */
export interface TransactionApiPorts {
  readonly environment: Environment
  readonly transactions: TransactionCoordinator
  readonly groups: GroupCoordinator
  readonly targets: MarkerTargets
  readonly topics: {
    /** Returns the topic's ID, or null if the topic does not exist. */
    idOf(name: string): Uuid | null
    /** Returns the topic's partition count, or 0 if the topic does not exist. */
    partitionCountOf(name: string): number
  }
  readonly partitions: { get(topic: string, index: number): Partition | undefined }
}
