import { TimeSlice } from '../../../base/time-slice.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { WriteTxnMarkersRequestMarker } from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { dedupeTopicPartitions } from '../dedupe-topic-partitions.ts'
import type { TransactionApiPorts } from './handler-dependencies.ts'

/**
 * Handles WriteTxnMarkers, sent by a remote coordinator or by an operator who aborts a hanging transaction
 * (KIP-664). A partition that is listed twice for a marker gets the marker once. Kafka 4.3 never responds to
 * such a request.
 */
export function writeTxnMarkersHandler(ports: TransactionApiPorts): Handler<'WriteTxnMarkers'> {
  return async (request) => {
    const timeSlice = new TimeSlice(ports.environment)
    const writes: Promise<void>[] = []
    const markers = []
    for (const requested of request.markers) {
      const topics = await startMarkerWrites(ports, requested, writes, timeSlice)
      markers.push({ producerId: requested.producerId, topics })
    }
    await Promise.all(writes)
    return { markers }
  }
}

/**
 * Starts writing a transaction marker to its partitions, yielding to the event loop as needed, and adds the
 * promises to `writes`. The returned error codes are final once those promises resolve.
 */
async function startMarkerWrites(
  { targets, topics: catalog }: TransactionApiPorts,
  requested: WriteTxnMarkersRequestMarker,
  writes: Promise<void>[],
  timeSlice: TimeSlice,
) {
  const { producerId, producerEpoch, coordinatorEpoch, transactionVersion } = requested
  const isCommit = requested.transactionResult
  const marker = { producerId, producerEpoch, coordinatorEpoch, isCommit, transactionVersion }
  const indexesByTopic = await dedupeTopicPartitions(timeSlice, requested.topics)
  const topics = []
  for (const [name, indexes] of indexesByTopic) {
    const partitions: { partitionIndex: number; errorCode: number }[] = []
    topics.push({ name, partitions })
    for (const partitionIndex of indexes) {
      const result = { partitionIndex, errorCode: 0 }
      partitions.push(result)
      if (catalog.isMirror?.(name)) {
        result.errorCode = ERROR_CODES.POLICY_VIOLATION
        continue
      }
      const written = targets.write(name, partitionIndex, marker).then((error) => {
        result.errorCode = ERROR_CODES[error]
      })
      writes.push(written)
      if (timeSlice.isExpired) await timeSlice.next()
    }
  }
  return topics
}
