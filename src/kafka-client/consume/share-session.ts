import { groupBy } from '../../base/collections.ts'
import type { Uuid } from '../../base/uuid.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { ignoreClientError, throwOnError } from '../client-error.ts'
import type { Connection, RequestFields } from '../connection/connection.ts'
import type { ConsumedRecord } from '../record.ts'
import { partitionKey, type TopicPartition } from '../topic-partition.ts'
import { decodeFetched, usesZstd } from './fetched-records.ts'

const ACKNOWLEDGE_TYPES = { gap: 0, accept: 1, release: 2, reject: 3 } as const
const ACQUIRE_MODE_EXACT_COUNT = 1
const FETCH_BYTES_MAX = 8 * 1024 * 1024
const EPOCH_MAX = 2 ** 31 - 1
const EPOCH_CLOSE = -1

/** The outcome of processing a record of a share group: done, deliver it again, or never deliver it again. */
export type Acknowledgement = 'accept' | 'release' | 'reject'

/** A partition that is assigned to a member of a share group. */
export interface SharedPartition extends TopicPartition {
  readonly topicId: Uuid
}

/** A record that is locked for one member of a share group. The first delivery has count 1. */
export interface AcquiredRecord extends ConsumedRecord, SharedPartition {
  readonly deliveryCount: number
}

type OffsetRange = SharedPartition & { readonly offset: number; readonly lastOffset?: number }

/**
 * One member's share session with one broker (KIP-932). It owns its connection. Requests carry consecutive
 * epochs, so calls must not overlap. A failed request ends the session, and the broker releases its records.
 */
export class ShareSession {
  readonly #connection: Connection
  readonly #member: { readonly groupId: string; readonly memberId: string }
  #partitions = new Map<string, SharedPartition>()
  #epoch = 0

  constructor(connection: Connection, groupId: string, memberId: string) {
    this.#connection = connection
    this.#member = { groupId, memberId }
  }

  /** Acquires records. A partition's error is thrown only if no other partition returned records. */
  async fetch(
    partitions: readonly SharedPartition[],
    maxWaitMs: number,
    maxRecords: number,
  ): Promise<AcquiredRecord[]> {
    const previous = [...this.#partitions.values()]
    this.#partitions = new Map(partitions.map((entry) => [keyOf(entry), entry]))
    const forgotten = toRequestTopics(previous.filter((entry) => !this.#partitions.has(keyOf(entry))))
    const { responses } = await this.#send('ShareFetch', {
      maxWaitMs,
      minBytes: 1,
      maxBytes: FETCH_BYTES_MAX,
      maxRecords,
      batchSize: maxRecords,
      shareAcquireMode: ACQUIRE_MODE_EXACT_COUNT,
      topics: toRequestTopics(partitions),
      forgottenTopicsData: forgotten.map(({ topicId, partitions }) => ({
        topicId,
        partitions: partitions.map(({ partitionIndex }) => partitionIndex),
      })),
    })
    const results = responses.flatMap(({ topicId, partitions }) =>
      partitions.flatMap((result) => {
        const source = this.#partitions.get(partitionKey(topicId, result.partitionIndex))
        return source === undefined ? [] : { ...result, source }
      }),
    )
    const acquired: AcquiredRecord[] = []
    const gaps: OffsetRange[] = []
    for (const { source, records: bytes, acquiredRecords } of results) {
      if (usesZstd(bytes)) await loadCompression()
      const { records } = decodeFetched({ ...source, bytes, aborted: null }, 0)
      for (const { firstOffset, lastOffset, deliveryCount } of acquiredRecords) {
        let offset = firstOffset
        for (const record of records.filter(
          (each) => each.offset >= firstOffset && each.offset <= lastOffset,
        )) {
          if (offset < record.offset) gaps.push({ ...source, offset, lastOffset: record.offset - 1 })
          acquired.push({ ...record, ...source, deliveryCount })
          offset = record.offset + 1
        }
        if (offset <= lastOffset) gaps.push({ ...source, offset, lastOffset })
      }
    }
    // Transaction markers and compacted offsets are acquired like records.
    if (gaps.length > 0) await this.acknowledge(gaps, 'gap')
    if (acquired.length === 0)
      for (const { source, errorCode, errorMessage } of results)
        throwOnError(errorCode, `read ${source.topic} [${source.partition}]`, errorMessage)
    return acquired
  }

  /** Acknowledges acquired offsets, and resolves when the broker has stored the result. */
  async acknowledge(ranges: readonly OffsetRange[], type: keyof typeof ACKNOWLEDGE_TYPES): Promise<void> {
    const topics = toRequestTopics(
      ranges.toSorted((a, b) => a.offset - b.offset),
      ({ offset, lastOffset = offset }) => [
        { firstOffset: offset, lastOffset, acknowledgeTypes: [ACKNOWLEDGE_TYPES[type]] },
      ],
    )
    for (const { partitions } of (await this.#send('ShareAcknowledge', { topics })).responses)
      for (const { errorCode, errorMessage } of partitions)
        throwOnError(errorCode, `acknowledge records in group ${this.#member.groupId}`, errorMessage)
  }

  /** Ends the share session, which releases the records that were not acknowledged. */
  async close(): Promise<void> {
    await this.#send('ShareAcknowledge', { shareSessionEpoch: EPOCH_CLOSE }).catch(ignoreClientError)
    this.#connection.close()
  }

  async #send<Name extends 'ShareFetch' | 'ShareAcknowledge'>(api: Name, body: RequestFields<Name>) {
    const response = await this.#connection.request(api, {
      ...this.#member,
      shareSessionEpoch: this.#epoch,
      ...body,
    })
    this.#epoch = (this.#epoch % EPOCH_MAX) + 1
    if (response.errorCode !== 0) this.#connection.close()
    throwOnError(response.errorCode, `consume in share group ${this.#member.groupId}`, response.errorMessage)
    return response
  }
}

function keyOf({ topicId, partition }: SharedPartition): string {
  return partitionKey(topicId, partition)
}

function toRequestTopics<Entry extends SharedPartition, Batch = never>(
  entries: readonly Entry[],
  batchesOf: (entry: Entry) => Batch[] = () => [],
) {
  return Array.from(
    groupBy(entries, ({ topicId }) => topicId),
    ([topicId, ofTopic]) => ({
      topicId,
      partitions: Array.from(
        groupBy(ofTopic, ({ partition }) => partition),
        ([partitionIndex, list]) => ({ partitionIndex, acknowledgementBatches: list.flatMap(batchesOf) }),
      ),
    }),
  )
}
