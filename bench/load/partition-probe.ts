import { ZERO_UUID } from '../../src/base/uuid.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../src/protocol/generated/produce-fetch.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { FETCH_VERSION } from './fetch-load.ts'
import type { WireConnection } from './wire-connection.ts'

const EARLIEST_LOCAL = -4
const TIMEOUT_MS = 60_000
const POLL_INTERVAL_MS = 20

/** Sends single requests for one partition to one broker. */
export class PartitionProbe {
  readonly #connection: WireConnection
  readonly #topic: string
  readonly #partition: number

  constructor(connection: WireConnection, topic: string, partition = 0) {
    this.#connection = connection
    this.#topic = topic
    this.#partition = partition
  }

  /** Resolves to the offset of the first of `count` new records, or -1 after an error. */
  async write(count = 1, timestamp = Date.now()): Promise<number> {
    const records = encodeBatch({
      records: new Array(count).fill({ timestamp, key: null, value: Buffer.from('x') }),
    })
    const { responses } = await this.#connection.call('Produce', 9, {
      transactionalId: null,
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topicData: [
        { name: this.#topic, topicId: ZERO_UUID, partitionData: [{ index: this.#partition, records }] },
      ],
    })
    const { errorCode, baseOffset } = responses[0]!.partitionResponses[0]!
    return errorCode === 0 ? baseOffset : -1
  }

  /** Resolves to whether a fetch returned a batch. */
  async canRead(fetchOffset: number, maxWaitMs = 0): Promise<boolean> {
    const partition = {
      ...defaultFetchRequestTopicPartition(),
      partition: this.#partition,
      fetchOffset,
      partitionMaxBytes: 1,
    }
    const { responses } = await this.#connection.call('Fetch', FETCH_VERSION, {
      ...defaultFetchRequest(),
      maxWaitMs,
      minBytes: 1,
      maxBytes: 1,
      topics: [{ topic: this.#topic, topicId: ZERO_UUID, partitions: [partition] }],
    })
    return Boolean((responses[0]?.partitions[0]?.records as Buffer | null)?.length)
  }

  /** Resolves to the first offset on the broker's disk, or -1 after an error. */
  async localStartOffset(): Promise<number> {
    const partitions = [
      { partitionIndex: this.#partition, currentLeaderEpoch: -1, timestamp: EARLIEST_LOCAL },
    ]
    const { topics } = await this.#connection.call('ListOffsets', 8, {
      replicaId: -1,
      isolationLevel: 0,
      timeoutMs: 0,
      topics: [{ name: this.#topic, partitions }],
    })
    return topics[0]!.partitions[0]!.offset
  }
}

/** Polls until `isDone`. @throws Error after a minute */
export async function pollUntil(
  what: string,
  isDone: () => Promise<boolean>,
  intervalMs = POLL_INTERVAL_MS,
): Promise<void> {
  const deadlineMs = performance.now() + TIMEOUT_MS
  while (!(await isDone())) {
    if (performance.now() > deadlineMs) throw new Error(`timed out while waiting for ${what}`)
    await sleep(intervalMs)
  }
}
