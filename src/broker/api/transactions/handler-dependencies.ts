import type { Environment } from '../../../base/environment.ts'
import type { GroupCoordinator } from '../../coordinator/group-coordinator.ts'
import type { TransactionCoordinator } from '../../coordinator/transaction-coordinator.ts'
import type { MarkerTargets } from '../../coordinator/transactions/transaction-marker-sender.ts'
import type { Partition } from '../../partition/partition.ts'
import type { TopicResolver } from '../groups/handler-dependencies.ts'

/** The dependencies of the transaction handlers. */
export interface TransactionApiPorts {
  readonly environment: Environment
  readonly transactions: TransactionCoordinator
  readonly groups: GroupCoordinator
  readonly targets: MarkerTargets
  readonly topics: TopicResolver & { isMirror?(name: string): boolean }
  readonly partitions: { get(topic: string, index: number): Partition | undefined }
}
