import { type Uuid, ZERO_UUID } from '../../../src/base/uuid.ts'
import type { IncomingResponseOf } from '../../../src/protocol/api.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../src/protocol/generated/produce-fetch.ts'
import { defaultCreateTopicsRequestTopic } from '../../../src/protocol/generated/topics.ts'
import { type BatchInput, encodeBatch } from '../../../src/protocol/records.ts'
import type { WireClient } from './wire-client.ts'

type Produced = IncomingResponseOf<'Produce'>['responses'][number]['partitionResponses'][number]
type Fetched = IncomingResponseOf<'Fetch'>['responses'][number]['partitions'][number]
type ListedOffset = IncomingResponseOf<'ListOffsets'>['topics'][number]['partitions'][number]
type FetchPartition = Partial<ReturnType<typeof defaultFetchRequestTopicPartition>>
type FetchOptions = Partial<ReturnType<typeof defaultFetchRequest>> & {
  version?: number
  index?: number
  topicId?: Uuid
}

/** A batch of records with these values. */
export function batchOf(values: readonly string[], overrides: Partial<BatchInput> = {}): Buffer {
  const timestamp = Date.now()
  return encodeBatch({
    records: values.map((value) => ({ timestamp, key: Buffer.from('k'), value: Buffer.from(value) })),
    ...overrides,
  })
}

/** Produces one batch to one partition. */
export async function produce(
  client: WireClient,
  topic: string,
  records: Buffer | null,
  options: { acks?: number; version?: number; index?: number; transactionalId?: string } = {},
): Promise<Produced> {
  const { acks = -1, version = 9, index = 0, transactionalId = null } = options
  const response = await client.call('Produce', version, {
    transactionalId,
    acks,
    timeoutMs: 30_000,
    topicData: [{ name: topic, topicId: ZERO_UUID, partitionData: [{ index, records }] }],
  })
  return response.responses[0]!.partitionResponses[0]!
}

/** Creates topics, by default with one partition. Resolves to the first error code, or 0. */
export async function createTopics(
  client: WireClient,
  names: readonly string[],
  configs: Readonly<Record<string, string>> = {},
  { partitions = 1, validateOnly = false, replicationFactor = 1 } = {},
): Promise<number> {
  const { topics } = await client.call('CreateTopics', 5, {
    timeoutMs: 60_000,
    validateOnly,
    topics: names.map((name) => ({
      ...defaultCreateTopicsRequestTopic(),
      name,
      numPartitions: partitions,
      replicationFactor,
      configs: Object.entries(configs).map(([option, value]) => ({ name: option, value })),
    })),
  })
  return topics.find(({ errorCode }) => errorCode !== 0)?.errorCode ?? 0
}

/** Sends ListOffsets for partition 0. Timestamp -1 means latest, and -2 earliest. */
export async function offsetAt(
  client: WireClient,
  topic: string,
  timestamp: number,
  { version = 7, isolationLevel = 0 } = {},
): Promise<ListedOffset> {
  const { topics } = await client.call('ListOffsets', version, {
    replicaId: -1,
    isolationLevel,
    timeoutMs: 0,
    topics: [{ name: topic, partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp }] }],
  })
  return topics[0]!.partitions[0]!
}

/** Fetches from one partition, by default as a consumer and without waiting. */
export async function fetchOne(
  client: WireClient,
  topic: string,
  partition: FetchPartition,
  { version = 12, index = 0, topicId = ZERO_UUID, ...options }: FetchOptions = {},
): Promise<Fetched> {
  const response = await client.call('Fetch', version, {
    ...defaultFetchRequest(),
    maxWaitMs: 0,
    minBytes: 1,
    ...options,
    topics: [
      {
        topic,
        topicId,
        partitions: [
          {
            ...defaultFetchRequestTopicPartition(),
            partition: index,
            partitionMaxBytes: 1024 * 1024,
            ...partition,
          },
        ],
      },
    ],
  })
  return response.responses[0]!.partitions[0]!
}
