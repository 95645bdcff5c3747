import { TimeSlice } from '../../../base/time-slice.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type {
  DescribeLogDirsResponseResult,
  DescribeLogDirsResponseResultTopic,
} from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { archiveEpochOf } from '../../options/tiered-configs.ts'
import { dedupeTopicPartitions } from '../dedupe-topic-partitions.ts'
import type { AdminPorts } from './handler-dependencies.ts'

const UNKNOWN_BYTES = -1
const OMITTED = -1
const UNKNOWN_ARCHIVED_BYTES = -2

/**
 * Handles DescribeLogDirs: returns the size of each partition in the data directory, and the disk space of
 * its volume (C13). As in Kafka, partitions without a local replica are omitted.
 */
export function describeLogDirsHandler(ports: AdminPorts): Handler<'DescribeLogDirs'> {
  return async (request) => {
    const { logDirectory, metadata } = ports
    const timeSlice = new TimeSlice(ports.environment)
    const requested =
      request.topics?.map(({ topic, partitions }) => ({ name: topic, partitionIndexes: partitions })) ??
      Array.from(metadata.image.topics, ([name, topic]) => ({
        name,
        partitionIndexes: [...topic.partitions.keys()],
      }))
    const indexesByTopic = await dedupeTopicPartitions(timeSlice, requested)
    const topics = await timeSlice.map(indexesByTopic, ([name, indexes]) =>
      describeTopic(ports, name, [...indexes], request.includeArchivedSizes),
    )
    const space = await logDirectory.space()
    const result: DescribeLogDirsResponseResult = {
      errorCode: logDirectory.hasFailed() ? ERROR_CODES.KAFKA_STORAGE_ERROR : ERROR_CODES.NONE,
      logDir: logDirectory.path,
      topics: topics.filter(({ partitions }) => partitions.length > 0),
      totalBytes: space?.totalBytes ?? UNKNOWN_BYTES,
      usableBytes: space?.usableBytes ?? UNKNOWN_BYTES,
      isCordoned: false,
    }
    return { throttleTimeMs: 0, errorCode: ERROR_CODES.NONE, results: [result] }
  }
}

/** Returns the log sizes of the requested partitions of one topic, omitting those without a local replica. */
function describeTopic(
  { logDirectory, metadata }: AdminPorts,
  name: string,
  indexes: readonly number[],
  includesArchivedSizes: boolean,
): DescribeLogDirsResponseResultTopic {
  const configs = metadata.image.topics.get(name)?.configs
  const isTiered = configs !== undefined && archiveEpochOf(configs) !== null
  const partitions = indexes.flatMap((partitionIndex) => {
    const partitionSize = logDirectory.sizeOf(name, partitionIndex)
    if (partitionSize === null) return []
    const archivedSize =
      isTiered && includesArchivedSizes
        ? (logDirectory.archivedSizeOf(name, partitionIndex) ?? UNKNOWN_ARCHIVED_BYTES)
        : OMITTED
    return [{ partitionIndex, partitionSize, offsetLag: 0, isFutureKey: false, archivedSize }]
  })
  return { name, partitions }
}
