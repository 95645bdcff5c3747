import type { RequestOf } from '../../../../protocol/api.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import {
  BATCH_HEADER_BYTES,
  batchCompression,
  batchIsTransactional,
  batchProducerId,
  type Compression,
  MACHINE_PRODUCER_ID_MIN,
  type ProducedBatchErrorKind,
  validateProducedBatch,
} from '../../../../protocol/record-batch.ts'
import type { BrokerEndpointLookup } from '../../../fetch/leader-endpoints.ts'
import type { RequestContext } from '../../../net/handler.ts'
import type { Partition } from '../../../partition/partition.ts'
import type { PartitionRegistry } from '../../../partition/partition-registry.ts'
import { PartitionWrite, type ProduceRejection } from './partition-write.ts'
import {
  createPartitionResponse,
  type PartitionResponse,
  ProduceResponseBuilder,
} from './produce-response-builder.ts'

export const TOPIC_IDS_SINCE = 13
/** The first Produce version whose clients support zstd (D6). */
const ZSTD_SINCE = 7
/** Substitutes for a null `records` field. */
const EMPTY_BATCH = Buffer.alloc(0)

/**
 * A Produce request after its partitions have been looked up: the writes to perform, and the response under
 * construction.
 */
export interface ProducePlan {
  readonly apiVersion: number
  readonly transactionalId: string | null
  /** The number of partitions in the request, including those that were rejected during lookup. */
  readonly partitionCount: number
  /** One write for each batch that passed the partition lookup, in request order. */
  readonly writes: readonly PartitionWrite[]
  /** Whether any batch must be recompressed with its topic's codec. */
  readonly needsRecompression: boolean
  /**
   * Whether any topic checks the fencing tokens of distributed locks, so that its write may wait for a lock
   * lookup.
   */
  readonly hasLockFencing: boolean
  /**
   * The response, with an entry for every requested partition. Partitions rejected during lookup already have
   * their error.
   */
  readonly responseBuilder: ProduceResponseBuilder
}

/**
 * Looks up each partition of a Produce request and creates its write. The batches are checked later, by
 * `validateBatchFraming`.
 */
export function planProduce(
  registry: PartitionRegistry,
  request: RequestOf<'Produce'>,
  context: RequestContext,
  brokersFor: BrokerEndpointLookup,
): ProducePlan {
  const { apiVersion } = context
  const responseBuilder = new ProduceResponseBuilder(request, context, registry, brokersFor)
  const writes: PartitionWrite[] = []
  let needsRecompression = false
  let hasLockFencing = false
  let partitionCount = 0
  for (const { name, topicId, partitionData } of request.topicData) {
    const topic = apiVersion >= TOPIC_IDS_SINCE ? registry.topicName(topicId) : name
    const partitionResponses: PartitionResponse[] = []
    partitionCount += partitionData.length
    for (const { index, records } of partitionData) {
      const response = createPartitionResponse(index)
      partitionResponses.push(response)
      const partition = topic === undefined ? undefined : registry.get(topic, index)
      const rejection = validateDestination(registry, topic, index, partition, responseBuilder)
      if (rejection !== null)
        responseBuilder.fail(response, topic ?? '', rejection.errorCode, rejection.message)
      else {
        const batch = (records as Buffer | null) ?? EMPTY_BATCH
        const codec = recompressionCodecOf(partition!, batch, apiVersion)
        needsRecompression ||= codec !== null
        hasLockFencing ||= partition!.config.checksFencingTokens
        writes.push(new PartitionWrite(partition!, batch, codec, response, responseBuilder))
      }
    }
    responseBuilder.responses.push({ name, topicId, partitionResponses })
  }
  return {
    apiVersion,
    transactionalId: request.transactionalId,
    partitionCount,
    writes,
    needsRecompression,
    hasLockFencing,
    responseBuilder,
  }
}

/**
 * Returns the error for an unknown partition, an internal topic or an invalid `acks` value, or null if the
 * batch can proceed.
 */
function validateDestination(
  registry: PartitionRegistry,
  topic: string | undefined,
  index: number,
  partition: Partition | undefined,
  responseBuilder: ProduceResponseBuilder,
): ProduceRejection | null {
  if (topic === undefined) return { errorCode: ERROR_CODES.UNKNOWN_TOPIC_ID, message: null }
  if (!responseBuilder.hasValidAcks) return { errorCode: ERROR_CODES.INVALID_REQUIRED_ACKS, message: null }
  if (partition === undefined)
    return { errorCode: registry.missingPartitionError(topic, index), message: null }
  if (partition.config.mirror !== null) return partition.appendRejection('written')
  if (!registry.isInternal(topic)) return null
  return {
    errorCode: ERROR_CODES.INVALID_TOPIC_EXCEPTION,
    message: `cannot produce to internal topic ${topic}`,
  }
}

/**
 * Returns the codec to recompress a batch with, assuming that its framing is valid, or null to store the
 * batch as received.
 */
function recompressionCodecOf({ config }: Partition, batch: Buffer, apiVersion: number): Compression | null {
  const { codec } = config
  if (codec === null || batch.length < BATCH_HEADER_BYTES || codec === batchCompression(batch, 0)) return null
  return codec === 'zstd' && apiVersion < ZSTD_SINCE ? null : codec
}

/**
 * Checks a batch's framing and CRC, and that the request may use its codec, producer ID and transactional
 * flag. Returns the error, or null if the batch passes. Reads every byte of the batch.
 */
export function validateBatchFraming(
  batch: Buffer,
  { apiVersion, transactionalId }: ProducePlan,
): ProduceRejection | null {
  const error = validateProducedBatch(batch, 0, batch.length)
  if (error !== null)
    return { errorCode: BATCH_ERROR_CODES[error], message: `the record batch failed validation (${error})` }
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

const BATCH_ERROR_CODES: Record<ProducedBatchErrorKind, number> = {
  corrupt: ERROR_CODES.CORRUPT_MESSAGE,
  'invalid-record': ERROR_CODES.INVALID_RECORD,
  'unsupported-compression': ERROR_CODES.UNSUPPORTED_COMPRESSION_TYPE,
}
