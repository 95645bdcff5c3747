import type { RequestOf } from '../../../../protocol/api.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import {
  BATCH_HEADER_BYTES,
  batchCompression,
  batchIsTransactional,
  batchProducerId,
  type Compression,
  checkProducedBatch,
  MACHINE_PRODUCER_ID_MIN,
  type ProducedBatchFault,
} from '../../../../protocol/record-batch.ts'
import type { RequestContext } from '../../../net/handler.ts'
import type { Partition } from '../../../partition/partition.ts'
import type { PartitionRegistry } from '../../../partition/registry.ts'
import type { BrokersFor } from '../leader-hints.ts'
import { PartitionWrite, type ProduceRefusal } from './partition-write.ts'
import { emptyResponse, type PartitionResponse, ProduceAnswer } from './produce-answer.ts'

const TOPIC_IDS_SINCE = 13
/** D6: older clients can't have meant it. */
const ZSTD_SINCE = 7
/** The batch in place of `records` that are null. */
const NOTHING = Buffer.alloc(0)

/** The work of one produce request, found out once: its writes, and the errors of the partitions that get none. */
export interface ProducePlan {
  readonly apiVersion: number
  readonly transactionalId: string | null
  /** Number of partitions that the request names, also of those refused by name. */
  readonly partitionCount: number
  /** The writes: one for each batch that its partition may be asked about, in the order of the request. */
  readonly writes: readonly PartitionWrite[]
  /** Whether one of them is to get another codec. */
  readonly isRecompressed: boolean
  /** Whether one of them may have to wait for what is known of a lock. */
  readonly isFenced: boolean
  /** The answer, with a place for every partition that the request names; those that are refused by name have their error. */
  readonly answer: ProduceAnswer
}

/** Looks up each partition of the request. The batches themselves are not looked into: that is for `batchRefusal`. */
export function planProduce(
  registry: PartitionRegistry,
  request: RequestOf<'Produce'>,
  context: RequestContext,
  brokersFor: BrokersFor,
): ProducePlan {
  const { apiVersion } = context
  const answer = new ProduceAnswer(request, context, registry, brokersFor)
  const writes: PartitionWrite[] = []
  let isRecompressed = false
  let isFenced = false
  let partitionCount = 0
  for (const { name, topicId, partitionData } of request.topicData) {
    const topic = apiVersion >= TOPIC_IDS_SINCE ? registry.topicName(topicId) : name
    const partitionResponses: PartitionResponse[] = []
    partitionCount += partitionData.length
    for (const { index, records } of partitionData) {
      const response = emptyResponse(index)
      partitionResponses.push(response)
      const partition = topic === undefined ? undefined : registry.get(topic, index)
      const refusal = nameRefusal(registry, topic, index, partition, answer)
      if (refusal !== null) answer.fail(response, topic ?? '', refusal.errorCode, refusal.message)
      else {
        const batch = (records as Buffer | null) ?? NOTHING
        const codec = newCodec(partition!, batch, apiVersion)
        isRecompressed ||= codec !== null
        isFenced ||= partition!.config.isFenced
        writes.push(new PartitionWrite(partition!, batch, codec, response, answer))
      }
    }
    answer.responses.push({ name, topicId, partitionResponses })
  }
  return {
    apiVersion,
    transactionalId: request.transactionalId,
    partitionCount,
    writes,
    isRecompressed,
    isFenced,
    answer,
  }
}

/** Why a partition of the request is refused before its batch is looked at. */
function nameRefusal(
  registry: PartitionRegistry,
  topic: string | undefined,
  index: number,
  partition: Partition | undefined,
  answer: ProduceAnswer,
): ProduceRefusal | null {
  if (topic === undefined) return { errorCode: ERROR_CODES.UNKNOWN_TOPIC_ID, message: null }
  if (!answer.acksAreValid) return { errorCode: ERROR_CODES.INVALID_REQUIRED_ACKS, message: null }
  if (partition === undefined) return { errorCode: registry.absence(topic, index), message: null }
  if (!registry.isInternal(topic)) return null
  return {
    errorCode: ERROR_CODES.INVALID_TOPIC_EXCEPTION,
    message: `cannot produce to internal topic ${topic}`,
  }
}

/** The codec that a batch is to get where its frame is right; null: it stays as it is. */
function newCodec({ config }: Partition, batch: Buffer, apiVersion: number): Compression | null {
  const { codec } = config
  if (codec === null || batch.length < BATCH_HEADER_BYTES || codec === batchCompression(batch, 0)) return null
  return codec === 'zstd' && apiVersion < ZSTD_SINCE ? null : codec
}

/** Why a batch itself is refused: its frame with the CRC, or what this request may not have. Reads all of its bytes. */
export function batchRefusal(
  batch: Buffer,
  { apiVersion, transactionalId }: ProducePlan,
): ProduceRefusal | null {
  const fault = checkProducedBatch(batch, 0, batch.length)
  if (fault !== null)
    return { errorCode: FAULT_CODES[fault], message: `the record batch failed validation (${fault})` }
  if (apiVersion < ZSTD_SINCE && batchCompression(batch, 0) === 'zstd')
    return {
      errorCode: ERROR_CODES.UNSUPPORTED_COMPRESSION_TYPE,
      message: `zstd compression requires Produce version ${ZSTD_SINCE} or later`,
    }
  if (batchProducerId(batch, 0) >= MACHINE_PRODUCER_ID_MIN)
    return {
      errorCode: ERROR_CODES.INVALID_PRODUCER_ID_MAPPING,
      message: "the producer id is reserved for the broker's built-in services, such as schedules",
    }
  if (transactionalId === null && batchIsTransactional(batch, 0))
    return { errorCode: ERROR_CODES.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, message: null }
  return null
}

const FAULT_CODES: Record<ProducedBatchFault, number> = {
  corrupt: ERROR_CODES.CORRUPT_MESSAGE,
  'invalid-record': ERROR_CODES.INVALID_RECORD,
  'unsupported-compression': ERROR_CODES.UNSUPPORTED_COMPRESSION_TYPE,
}
