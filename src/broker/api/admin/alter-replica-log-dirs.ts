import { getOrCreate } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import type { AdminPorts } from './handler-dependencies.ts'

/**
 * Handles AlterReplicaLogDirs (KIP-113). A broker has one data directory, so only a move to that directory
 * succeeds. Each partition gets one result. If a partition is listed under several directories, the last
 * entry wins.
 */
export function alterReplicaLogDirsHandler({
  logDirectory,
  environment,
}: AdminPorts): Handler<'AlterReplicaLogDirs'> {
  return async ({ dirs }) => {
    const timeSlice = new TimeSlice(environment)
    const errorCodesByTopic = new Map<string, Map<number, number>>()
    for (const { path, topics } of dirs)
      for (const { name, partitions } of topics) {
        const codes = getOrCreate(errorCodesByTopic, name, () => new Map())
        for (const index of partitions) codes.set(index, errorCodeOf(path, name, index))
        if (timeSlice.isExpired) await timeSlice.next()
      }
    const results = [...errorCodesByTopic].map(([topicName, codes]) => ({
      topicName,
      partitions: [...codes].map(([partitionIndex, errorCode]) => ({ partitionIndex, errorCode })),
    }))
    return { throttleTimeMs: 0, results }
  }

  function errorCodeOf(path: string, topic: string, index: number): number {
    if (path !== logDirectory.path) return ERROR_CODES.LOG_DIR_NOT_FOUND
    if (logDirectory.sizeOf(topic, index) === null) return ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
    return logDirectory.hasFailed() ? ERROR_CODES.KAFKA_STORAGE_ERROR : ERROR_CODES.NONE
  }
}
