import type { TransactionCoordinator } from '../../coordinator/transaction-coordinator.ts'
import type { HandlersFor } from '../../net/handler.ts'
import type { BatchWorkerPool } from '../../partition/batch-worker-pool.ts'
import { deleteRecordsHandler } from './delete-records.ts'
import { type FetchOptions, fetchHandler } from './fetch.ts'
import { initProducerIdHandler, type ProducerIdSource } from './init-producer-id.ts'
import { listOffsetsHandler } from './list-offsets.ts'
import { offsetForLeaderEpochHandler } from './offset-for-leader-epoch.ts'
import { produceHandler } from './produce/produce.ts'

/** The Kafka APIs that write, read and delete records. */
type DataApi =
  | 'Produce'
  | 'Fetch'
  | 'ListOffsets'
  | 'OffsetForLeaderEpoch'
  | 'InitProducerId'
  | 'DeleteRecords'

/** Creates the data plane handlers: Produce, Fetch, offset lookups, InitProducerId and DeleteRecords. */
export function dataHandlers(
  options: FetchOptions & {
    readonly producerIds: ProducerIdSource
    readonly transactions: TransactionCoordinator
    readonly batchThreads: BatchWorkerPool
  },
): HandlersFor<DataApi> {
  const { registry, environment } = options
  return {
    Produce: produceHandler(
      registry,
      options.transactions,
      options.batchThreads,
      environment,
      options.brokersFor,
    ),
    Fetch: fetchHandler(options),
    ListOffsets: listOffsetsHandler(registry, environment),
    OffsetForLeaderEpoch: offsetForLeaderEpochHandler(registry),
    InitProducerId: initProducerIdHandler(options.producerIds, options.transactions),
    DeleteRecords: deleteRecordsHandler(registry, environment),
  }
}
