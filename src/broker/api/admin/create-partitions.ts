import { findDuplicates, sumBy } from '../../../base/collections.ts'
import type { CreatePartitionsRequestTopic } from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import {
  applyMutationQuota,
  DUPLICATE_TOPIC,
  QUOTA_EXCEEDED,
  submitTopicChunks,
  validatePartitionCreation,
} from './topic-mutations.ts'

/** The first CreatePartitions version that returns THROTTLING_QUOTA_EXCEEDED. */
const QUOTA_ERROR_SINCE = 3

/**
 * Handles CreatePartitions. Every requested topic gets a result (C14). New partitions count against the
 * client's controller mutation quota (KIP-599).
 */
export function createPartitionsHandler(ports: AdminPorts): Handler<'CreatePartitions'> {
  return async (request, context) => {
    const { timeoutMs, validateOnly } = request
    const duplicates = findDuplicates(request.topics.map(({ name }) => name))
    const results = Array.from(duplicates, (name) => ({ name, ...DUPLICATE_TOPIC }))
    const topics = request.topics.filter(({ name }) => !duplicates.has(name))
    const addedCountOf = ({ name, count }: CreatePartitionsRequestTopic): number => {
      const currentCount = ports.metadata.image.topics.get(name)?.partitions.length ?? count
      return Math.max(0, count - currentCount)
    }
    const requestError = validatePartitionCreation(timeoutMs, sumBy(topics, addedCountOf))
    if (requestError !== null) {
      for (const { name } of topics) results.push({ name, ...requestError })
      return { throttleTimeMs: 0, results }
    }
    const isStrict = context.apiVersion >= QUOTA_ERROR_SINCE
    const credit = validateOnly ? null : ports.quotas.mutationQuotaFor(context, isStrict)
    const { granted, denied, throttleTimeMs } = applyMutationQuota(credit, topics, addedCountOf)
    for (const { name } of denied) results.push({ name, ...QUOTA_EXCEEDED })
    const chunks = submitTopicChunks(ports, granted, { timeoutMs, waitsForLeaders: !validateOnly }, (chunk) =>
      ports.metadata.submit({ kind: 'create-partitions', topics: chunk.map(additionOf), validateOnly }),
    )
    for await (const chunk of chunks)
      for (const { requested, error } of chunk) results.push({ name: requested.name, ...error })
    return { throttleTimeMs, results }
  }
}

function additionOf({ name, count, assignments }: CreatePartitionsRequestTopic) {
  return { name, count, assignment: assignments?.map(({ brokerIds }) => brokerIds) ?? null }
}
