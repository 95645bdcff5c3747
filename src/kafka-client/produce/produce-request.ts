import { type Uuid, ZERO_UUID } from '../../base/uuid.ts'
import {
  defaultProduceRequest,
  defaultProduceRequestTopicData,
  type ProduceRequest,
  type ProduceResponse,
} from '../../protocol/generated/produce-fetch.ts'
import { groupByTopic, partitionKey } from '../topic-partition.ts'

/** One encoded batch for one partition. */
export interface ProduceEntry {
  readonly topic: string
  readonly topicId: Uuid
  readonly partition: number
  readonly batch: Buffer
}

/** The result for one batch in a Produce response. */
export interface ProduceOutcome {
  readonly errorCode: number
  readonly errorMessage: string | null
  /** The offset of the batch's first record, or -1 on error. */
  readonly baseOffset: number
  /** The broker's append timestamp, or -1 unless the topic uses LogAppendTime. */
  readonly appendTimeMs: number
}

/**
 * The last Produce version that identifies topics by name. Later versions need topic IDs, which old brokers
 * do not provide.
 */
const PRODUCE_BY_NAME_VERSION_MAX = 12
/** The last Produce version in which the producer adds partitions to its transaction explicitly (KIP-890). */
const TRANSACTIONAL_PRODUCE_VERSION_MAX = 11

/**
 * Returns the highest usable Produce version, which is capped for transactions and for entries without a
 * topic ID.
 */
export function produceVersionMax(entries: readonly ProduceEntry[], transactionalId: string | null): number {
  if (transactionalId !== null) return TRANSACTIONAL_PRODUCE_VERSION_MAX
  return entries.some(({ topicId }) => topicId === ZERO_UUID)
    ? PRODUCE_BY_NAME_VERSION_MAX
    : Number.POSITIVE_INFINITY
}

/** Builds a Produce request. `entries` must contain at most one batch per partition. */
export function produceRequest(
  entries: readonly ProduceEntry[],
  options: { acks: number; timeoutMs: number; transactionalId: string | null },
): ProduceRequest {
  const topicData = [...groupByTopic(entries)].map(([name, list]) => ({
    ...defaultProduceRequestTopicData(),
    name,
    topicId: list[0]!.topicId,
    partitionData: list.map(({ partition, batch }) => ({ index: partition, records: batch })),
  }))
  return { ...defaultProduceRequest(), ...options, topicData }
}

/**
 * Returns the partition results of a Produce response, keyed by `partitionKey`. Partitions that the broker
 * omitted are absent.
 */
export function produceOutcomes(
  entries: readonly ProduceEntry[],
  response: ProduceResponse,
): Map<string, ProduceOutcome> {
  const names = new Map(entries.map(({ topic, topicId }) => [topicId, topic]))
  const outcomes = new Map<string, ProduceOutcome>()
  for (const { name, topicId, partitionResponses } of response.responses) {
    const topic = name !== '' ? name : names.get(topicId)
    if (topic === undefined) continue
    for (const entry of partitionResponses)
      outcomes.set(partitionKey(topic, entry.index), {
        errorCode: entry.errorCode,
        errorMessage: entry.errorMessage ?? entry.recordErrors[0]?.batchIndexErrorMessage ?? null,
        baseOffset: entry.baseOffset,
        appendTimeMs: entry.logAppendTimeMs,
      })
  }
  return outcomes
}
