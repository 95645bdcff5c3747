import { ZERO_UUID } from '../../src/base/uuid.ts'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../src/protocol/generated/produce-fetch.ts'
import { batchBytes, batchNextOffset, batchRecordCount } from '../../src/protocol/record-batch.ts'
import { openAll } from './open-connections.ts'
import { parseResponse, prepareRequest, type Request, type WireConnection } from './wire-connection.ts'
import type { FetchOutcome, FetchTask, LoadControl } from './wire-load-task-types.ts'

export const FETCH_VERSION = 12
const HEADER_BYTES = 61
const LATEST = -1

/** A sequential fetch loop that visits its partitions round-robin. */
interface Fetcher {
  readonly places: { readonly partition: number; readonly end: number; offset: number }[]
  turn: number
}

/** Fetches as fast as possible, rotating over the connections. Wraps around at the end of a partition. */
export async function fetchLoad(task: FetchTask, control: LoadControl): Promise<FetchOutcome> {
  const connections = await openAll(task.port, task.connections)
  const ends = await endOffsets(connections[0]!, task)
  const fetchers = Array.from({ length: task.inFlight }, (_, index) => createFetcher(task, ends, index))
  await control.ready()
  const startMs = performance.now()
  const totals = { records: 0, bytes: 0, fetches: 0 }
  await new Promise<void>((resolve, reject) => {
    for (const connection of connections)
      connection.onClose(() => reject(new Error('the broker closed a connection')))
    void control.stopped.then(resolve)
    let sent = 0
    const next = (fetcher: Fetcher): void => {
      const position = fetcher.places[fetcher.turn++ % fetcher.places.length]!
      const request = fetchRequest(task.topic, position, task.partitionBytes)
      connections[sent++ % connections.length]!.send(request, (frame) => {
        const partition = parseResponse('Fetch', FETCH_VERSION, frame).responses[0]!.partitions[0]!
        // The broker is still downloading the records from the archive.
        if (partition.errorCode === ERROR_CODES.OFFSET_NOT_AVAILABLE) return next(fetcher)
        if (partition.errorCode !== 0) reject(new Error(`error ${partition.errorCode} on fetch`))
        const reached = readBatches(partition.records as Buffer | null, position.offset, totals)
        position.offset = reached >= position.end ? 0 : reached
        totals.fetches++
        if (totals.bytes >= task.bytes) resolve()
        else next(fetcher)
      })
    }
    for (const fetcher of fetchers) next(fetcher)
  })
  return { ...totals, seconds: (performance.now() - startMs) / 1000 }
}

function createFetcher(task: FetchTask, ends: readonly number[], index: number): Fetcher {
  const partitions = Array.from({ length: task.partitions }, (_, partition) => partition)
  const assigned =
    task.partitions >= task.inFlight
      ? partitions.filter((partition) => partition % task.inFlight === index)
      : [index % task.partitions]
  const from = task.from[index % task.from.length]!
  const positionOf = (partition: number): Fetcher['places'][number] => {
    const end = ends[partition]!
    return { partition, end, offset: Math.floor(end * from) }
  }
  return { places: assigned.map(positionOf), turn: 0 }
}

/**
 * Adds the complete batches to `totals`. Returns the next offset, or infinity if there is no complete batch.
 */
function readBatches(
  records: Buffer | null,
  offset: number,
  totals: { records: number; bytes: number },
): number {
  if (records === null || records.length < HEADER_BYTES) return Number.POSITIVE_INFINITY
  let next = offset
  let at = 0
  while (at + HEADER_BYTES <= records.length) {
    const bytes = batchBytes(records, at)
    if (at + bytes > records.length) break
    totals.records += batchRecordCount(records, at)
    next = batchNextOffset(records, at)
    at += bytes
  }
  totals.bytes += at
  return at === 0 ? Number.POSITIVE_INFINITY : next
}

/** Builds a single-partition Fetch request that does not wait for data. */
export function fetchRequest(
  topic: string,
  position: { readonly partition: number; readonly offset: number },
  partitionBytes: number,
): Request {
  const partition = {
    ...defaultFetchRequestTopicPartition(),
    partition: position.partition,
    fetchOffset: position.offset,
    partitionMaxBytes: partitionBytes,
  }
  return prepareRequest('Fetch', FETCH_VERSION, {
    ...defaultFetchRequest(),
    maxWaitMs: 0,
    minBytes: 1,
    maxBytes: partitionBytes,
    topics: [{ topic, topicId: ZERO_UUID, partitions: [partition] }],
  })
}

/** Returns the end offsets of a topic, indexed by partition. */
export async function endOffsets(
  connection: WireConnection,
  { topic, partitions }: { readonly topic: string; readonly partitions: number },
): Promise<number[]> {
  const response = await connection.call('ListOffsets', 5, {
    replicaId: -1,
    isolationLevel: 0,
    timeoutMs: 0,
    topics: [
      {
        name: topic,
        partitions: Array.from({ length: partitions }, (_, partitionIndex) => ({
          partitionIndex,
          currentLeaderEpoch: -1,
          timestamp: LATEST,
        })),
      },
    ],
  })
  const ends = new Array<number>(partitions).fill(Number.NaN)
  for (const { partitionIndex, errorCode, offset } of response.topics[0]!.partitions) {
    if (errorCode === 0) ends[partitionIndex] = offset
  }
  return ends
}
