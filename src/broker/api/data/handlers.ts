import type { TransactionCoordinator } from '../../coordinator/transaction-coordinator.ts'
import type { Handlers } from '../../net/handler.ts'
import type { BatchWorkerPool } from '../../partition/batch-worker-pool.ts'
import { deleteRecordsHandler } from './delete-records.ts'
import { type FetchOptions, fetchHandler } from './fetch.ts'
import { initProducerIdHandler, type ProducerIdSource } from './init-producer-id.ts'
import { listOffsetsHandler } from './list-offsets.ts'
import { offsetForLeaderEpochHandler } from './offset-for-leader-epoch.ts'
import { produceHandler } from './produce/produce.ts'

/** Creates the data plane handlers: Produce, Fetch, offset lookups, InitProducerId and DeleteRecords. */
export function dataHandlers(
  options: FetchOptions & {
    readonly producerIds: ProducerIdSource
    readonly transactions: TransactionCoordinator
    readonly batchThreads: BatchWorkerPool
  },
) {
  const { registry, environment, transactions, batchThreads, brokersFor, producerIds } = options
  return {
    Produce: produceHandler(registry, transactions, batchThreads, environment, brokersFor),
    Fetch: fetchHandler(options),
    ListOffsets: listOffsetsHandler(registry, environment),
    OffsetForLeaderEpoch: offsetForLeaderEpochHandler(registry),
    InitProducerId: initProducerIdHandler(producerIds, transactions),
    DeleteRecords: deleteRecordsHandler(registry, environment),
  } satisfies Handlers
}
