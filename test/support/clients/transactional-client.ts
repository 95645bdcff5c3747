import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { type ErrorName, errorName } from '../../../src/protocol/error-codes.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { fetchOne } from './kafka-request-helpers.ts'
import type { WireClient } from './wire-client.ts'

/** Per-request overrides of the client's fields. */
interface Overrides {
  readonly version?: number
  readonly transactionalId?: string | null
  readonly producerId?: number
  readonly producerEpoch?: number
}

type Partitions = Readonly<Record<string, readonly number[]>>

interface Producer {
  readonly producerId: number
  readonly producerEpoch: number
}

/** A low-level transactional producer. It tracks the producer id and epoch that `init` and `end` return. */
export class TransactionalClient {
  readonly wire: WireClient
  readonly transactionalId: string
  producerId = -1
  producerEpoch = -1

  constructor(wire: WireClient, transactionalId: string) {
    this.wire = wire
    this.transactionalId = transactionalId
  }

  get producer(): Producer {
    return { producerId: this.producerId, producerEpoch: this.producerEpoch }
  }

  #identity(overrides: Overrides): Producer & { transactionalId: string } {
    const { transactionalId, producerId, producerEpoch } = overrides
    return {
      transactionalId: transactionalId ?? this.transactionalId,
      producerId: producerId ?? this.producerId,
      producerEpoch: producerEpoch ?? this.producerEpoch,
    }
  }

  /** Sends FindCoordinator for the group and the transactional id, which creates the internal topics. */
  async findCoordinators(groupId: string): Promise<void> {
    for (const [keyType, key] of [groupId, this.transactionalId].entries())
      await this.wire.call('FindCoordinator', 4, { key: '', keyType, coordinatorKeys: [key] })
  }

  async init(
    expected: Producer = { producerId: -1, producerEpoch: -1 },
    options: { version?: number; timeoutMs?: number } = {},
  ): Promise<Producer & { error: ErrorName }> {
    const { version = 5, timeoutMs = 60_000 } = options
    const { transactionalId } = this
    const request = { transactionalId, transactionTimeoutMs: timeoutMs, ...expected }
    const response = await this.wire.call('InitProducerId', version, request)
    const { errorCode, producerId, producerEpoch } = response
    if (errorCode === 0) Object.assign(this, { producerId, producerEpoch })
    return { error: errorName(errorCode), producerId, producerEpoch }
  }

  /** Sends AddPartitionsToTxn. Resolves to the error of each partition, in request order. */
  async addPartitions(
    partitions: Partitions,
    overrides: Overrides & { verifyOnly?: boolean } = {},
  ): Promise<ErrorName[]> {
    const { version = 3, verifyOnly = false } = overrides
    const { transactionalId, producerId, producerEpoch } = this.#identity(overrides)
    const topics = Object.entries(partitions).map(([name, indexes]) => ({ name, partitions: [...indexes] }))
    const isBatch = version >= 4
    const transaction = { transactionalId, producerId, producerEpoch, verifyOnly, topics }
    const response = await this.wire.call('AddPartitionsToTxn', version, {
      transactions: isBatch ? [transaction] : [],
      v3AndBelowTransactionalId: isBatch ? '' : transactionalId,
      v3AndBelowProducerId: isBatch ? 0 : producerId,
      v3AndBelowProducerEpoch: isBatch ? 0 : producerEpoch,
      v3AndBelowTopics: isBatch ? [] : topics,
    })
    const results = isBatch
      ? response.resultsByTransaction[0]!.topicResults
      : response.resultsByTopicV3AndBelow
    return results.flatMap(({ resultsByPartition }) =>
      resultsByPartition.map(({ partitionErrorCode }) => errorName(partitionErrorCode)),
    )
  }

  async addOffsets(groupId: string, overrides: Overrides = {}): Promise<ErrorName> {
    const { version = 3 } = overrides
    const response = await this.wire.call('AddOffsetsToTxn', version, {
      ...this.#identity(overrides),
      groupId,
    })
    return errorName(response.errorCode)
  }

  /** Produces one record, by default to partition 0. */
  async write(
    topic: string,
    sequence: number,
    overrides: Overrides & { value?: string; index?: number; isTransactional?: boolean } = {},
  ): Promise<{ error: ErrorName; baseOffset: number }> {
    const { version = 9, value = 'v', index = 0, isTransactional = true } = overrides
    const { producerId, producerEpoch, transactionalId } = this.#identity(overrides)
    const records = encodeBatch({
      records: [{ timestamp: Date.now(), key: null, value: Buffer.from(value) }],
      producerId,
      producerEpoch,
      baseSequence: sequence,
      isTransactional,
    })
    const response = await this.wire.call('Produce', version, {
      transactionalId: overrides.transactionalId === null ? null : transactionalId,
      acks: -1,
      timeoutMs: 30_000,
      topicData: [{ name: topic, topicId: ZERO_UUID, partitionData: [{ index, records }] }],
    })
    const { errorCode, baseOffset } = response.responses[0]!.partitionResponses[0]!
    return { error: errorName(errorCode), baseOffset }
  }

  /** Commits an offset of partition 0. */
  async commitOffset(
    groupId: string,
    topic: string,
    offset: number,
    overrides: Overrides & { generation?: number; memberId?: string } = {},
  ): Promise<ErrorName> {
    const { version = 3, generation = -1, memberId = '' } = overrides
    const partition = { partitionIndex: 0, committedLeaderEpoch: -1, committedMetadata: '' }
    const response = await this.wire.call('TxnOffsetCommit', version, {
      ...this.#identity(overrides),
      groupId,
      generationId: generation,
      memberId,
      groupInstanceId: null,
      topics: [{ name: topic, partitions: [{ ...partition, committedOffset: offset }] }],
    })
    return errorName(response.topics[0]!.partitions[0]!.errorCode)
  }

  async end(committed: boolean, overrides: Overrides = {}): Promise<Producer & { error: ErrorName }> {
    const { version = 4 } = overrides
    const response = await this.wire.call('EndTxn', version, { ...this.#identity(overrides), committed })
    const { errorCode, producerId, producerEpoch } = response
    if (errorCode === 0 && version >= 5) Object.assign(this, { producerId, producerEpoch })
    return { error: errorName(errorCode), producerId, producerEpoch }
  }

  async state(): Promise<string> {
    const request = { transactionalIds: [this.transactionalId] }
    const { transactionStates } = await this.wire.call('DescribeTransactions', 0, request)
    const { errorCode, transactionState } = transactionStates[0]!
    return errorCode === 0 ? transactionState : errorName(errorCode)
  }

  /** Resolves when the coordinator has written every marker. */
  async settled(): Promise<void> {
    while ((await this.state()).startsWith('Prepare'));
  }

  /** Offset of partition 0, or the error. */
  async committedOffset(groupId: string, topic: string, requireStable = true): Promise<number | ErrorName> {
    const response = await this.wire.call('OffsetFetch', 7, {
      groupId,
      topics: [{ name: topic, partitionIndexes: [0] }],
      groups: [],
      requireStable,
    })
    const { errorCode, committedOffset } = response.topics[0]!.partitions[0]!
    return errorCode === 0 ? committedOffset : errorName(errorCode)
  }

  /** Fetches partition 0 from the start with `read_committed`. */
  fetchCommitted(topic: string, maxWaitMs = 0): ReturnType<typeof fetchOne> {
    return fetchOne(this.wire, topic, { fetchOffset: 0 }, { isolationLevel: 1, maxWaitMs })
  }
}
