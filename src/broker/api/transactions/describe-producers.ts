import { TimeSlice } from '../../../base/time-slice.ts'
import { apiError, ERROR_CODES, standardError } from '../../../protocol/error-codes.ts'
import {
  type DescribeProducersResponseTopic,
  type DescribeProducersResponseTopicPartition,
  defaultDescribeProducersResponseTopicPartition,
} from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import type { Partition } from '../../partition/partition.ts'
import { NO_EPOCH } from '../../partition/replica.ts'
import { dedupeTopicPartitions } from '../dedupe-topic-partitions.ts'
import { findDeposedLeaders } from '../stale-leader-check.ts'
import type { TransactionApiPorts } from './handler-dependencies.ts'

/**
 * The limit on producers in one response, equal to the limit per partition. Once it is reached, the remaining
 * partitions get POLICY_VIOLATION.
 */
const PRODUCERS_MAX = 100_000

const TOO_MANY_PRODUCERS = apiError(
  'POLICY_VIOLATION',
  `A response is limited to about ${PRODUCERS_MAX} producers: request fewer partitions at a time`,
)

type PartitionResult = DescribeProducersResponseTopicPartition

/**
 * Handles DescribeProducers: returns the active producers and open transactions of partitions (KIP-664). A
 * duplicate partition gets one result, whereas Kafka 4.3 repeats all of its producers. As in Kafka, a
 * follower responds with the state of its own replica.
 */
export function describeProducersHandler(ports: TransactionApiPorts): Handler<'DescribeProducers'> {
  return async (request) => {
    const timeSlice = new TimeSlice(ports.environment)
    const indexesByTopic = await dedupeTopicPartitions(timeSlice, request.topics)
    const requested = [...indexesByTopic].flatMap(([name, indexes]) =>
      Array.from(indexes, (index) => ports.partitions.get(name, index)),
    )
    const deposed = await findDeposedLeaders(requested)
    const topics: DescribeProducersResponseTopic[] = []
    let remainingProducers = PRODUCERS_MAX
    for (const [name, indexes] of indexesByTopic) {
      const partitions: PartitionResult[] = []
      for (const index of indexes) {
        const result =
          remainingProducers > 0
            ? describePartition(ports, name, index, deposed)
            : { partitionIndex: index, activeProducers: [], ...TOO_MANY_PRODUCERS }
        remainingProducers -= result.activeProducers.length
        partitions.push(result)
        if (timeSlice.isExpired) await timeSlice.next()
      }
      topics.push({ name, partitions })
    }
    return { throttleTimeMs: 0, topics }
  }
}

function describePartition(
  { partitions }: TransactionApiPorts,
  topic: string,
  partitionIndex: number,
  deposed: ReadonlySet<Partition>,
): PartitionResult {
  const result = { ...defaultDescribeProducersResponseTopicPartition(), partitionIndex }
  const partition = partitions.get(topic, partitionIndex)
  const errorCode = partition?.replica.checkReader(NO_EPOCH) ?? ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
  if (partition === undefined || errorCode !== 0) return { ...result, ...standardError(errorCode) }
  if (deposed.has(partition)) return { ...result, ...standardError(ERROR_CODES.NOT_LEADER_OR_FOLLOWER) }
  const activeProducers = Array.from(partition.producers.entries(), (producer) => ({
    producerId: producer.producerId,
    producerEpoch: producer.producerEpoch,
    lastSequence: producer.lastSequence,
    lastTimestamp: producer.timestampMs,
    coordinatorEpoch: producer.coordinatorEpoch,
    currentTxnStartOffset: producer.transactionFirstOffset,
  }))
  return { ...result, activeProducers }
}
