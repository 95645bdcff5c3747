import { rethrowAssertion } from '../../base/assert.ts'
import { readByteSource } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'
import { integerInRange } from '../../base/peer-schemas.ts'
import { sleep } from '../../base/timing.ts'
import { batchMaxTimestamp, batchRecordCount } from '../../protocol/record-batch.ts'
import { decodedBytes } from '../../protocol/record-fields.ts'
import type { RecordCursor, StoredRecord } from '../../protocol/records.ts'
import type { ServiceSources } from '../../state-machine/service/define-service.ts'
import { cloneRecord } from '../../state-machine/service/input/source-log.ts'
import type { SourceEnd, SourcePage, SourceTopics } from '../../state-machine/service/input/source-topics.ts'
import { consumesMirrored } from '../metadata/link-selection.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { mirrorOf } from '../options/mirror-configs.ts'
import { hasBeenSource, sourceConfigOf } from '../options/service-topic-configs.ts'
import type { Partition } from '../partition/partition.ts'
import { type LeaderRouting, registerLeaderQuery, type SourceDependencies } from './partition-leader-query.ts'
import { SourcePartitionCache } from './source-partition-cache.ts'

/** How long a long poll waits for new records. Must be shorter than the inter-broker request timeout. */
const LONG_POLL_TIMEOUT_MS = 25_000
/** The maximum number of records per read. Processing them takes about a millisecond. */
const PAGE_RECORDS_MAX = 250
/** A read ends after the record that reaches this decoded size. */
const PAGE_BYTES_MAX = 1024 * 1024

/**
 * Gives built-in services the equivalents of ListOffsets and Fetch, which run on any partition's leader.
 * Also serves these queries to other brokers.
 */
export function registerSourceQueries(
  dependencies: LeaderRouting & SourceDependencies,
): Omit<SourceTopics, 'find' | 'findByKeys'> {
  const { metadata, environment } = dependencies
  const readers = new SourcePartitionCache(dependencies)
  const register = <Result>(
    name: string,
    handler: (partition: Partition, at: number) => Promise<Result | null>,
  ) => registerLeaderQuery(dependencies, name, integerInRange(0), handler)
  return {
    passBarrier: () => metadata.barrier.pass(),
    endOf: register('source-end', (partition, position) => localEnd(partition, position, environment)),
    offsetAt: register('source-offset', localOffsetForTimestamp),
    read: register('source-page', async (partition, offset) => {
      const startMs = environment.monotonicMs()
      const page = await readPage(partition, offset, readers)
      // Sleep for as long as the read took, which leaves half of the time for other work.
      await sleep(environment, environment.monotonicMs() - startMs)
      return page
    }),
    longPoll: register('source-next-page', async (partition, offset) => {
      const { replica } = partition
      if (replica.lastStableOffset <= offset) await waitForRecords(partition, offset, environment)
      return replica.isReadyLeader ? readPage(partition, offset, readers) : null
    }),
  }
}

/** Creates a lookup of the topics that a service reads or, on request, used to read. */
export function createSourceFinder(
  { image }: MetadataNode,
  sources: Pick<ServiceSources, 'reads' | 'readsMirroredUnlessSharedAs'> | null,
): SourceTopics['find'] {
  return (name, includesFormer = false) => {
    const topic = image.topics.get(name)
    if (topic === undefined || sources === null) return null
    const isFound =
      sources.reads(name, sourceConfigOf(topic.configs)) || (includesFormer && hasBeenSource(topic.configs))
    if (!isFound) return null
    const isConsumedMirror =
      mirrorOf(topic.configs) !== null && consumesMirrored(image, sources.readsMirroredUnlessSharedAs, name)
    return { topicId: topic.id, partitionCount: topic.partitions.length, isConsumedMirror }
  }
}

/**
 * Waits until the last stable offset exceeds `offset`, this broker loses the leadership, or the long poll
 * times out.
 */
function waitForRecords({ replica }: Partition, offset: number, environment: Environment): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      timer.cancel()
      unsubscribe()
      resolve()
    }
    const timer = environment.setTimer(LONG_POLL_TIMEOUT_MS, finish)
    const unsubscribe = replica.onCommit(() => {
      if (replica.lastStableOffset > offset || !replica.isReadyLeader) finish()
    })
  })
}

async function readPage(
  partition: Partition,
  offset: number,
  readers: SourcePartitionCache,
): Promise<SourcePage | null> {
  const source = readers.acquire(partition)
  const { startOffset, lastStableOffset } = source
  const fromOffset = Math.max(offset, startOffset)
  if (fromOffset >= lastStableOffset) return { startOffset, endOffset: fromOffset, records: [] }
  const records: StoredRecord[] = []
  let bytes = 0
  const addRecord = (cursor: RecordCursor): boolean => {
    if (records.length === PAGE_RECORDS_MAX || bytes >= PAGE_BYTES_MAX) return false
    const record = cloneRecord(cursor)
    records.push(record)
    bytes += decodedBytes(record)
    return true
  }
  const endOffset = await source.visit(fromOffset, addRecord).catch(rethrowAssertion)
  if (endOffset === undefined) return null
  if (endOffset < lastStableOffset) readers.release(partition, source)
  return { startOffset, endOffset, records }
}

async function localEnd(
  partition: Partition,
  position: number,
  environment: Environment,
): Promise<SourceEnd | null> {
  // This broker may have been deposed without knowing it, and a new leader may have acknowledged more
  // records.
  const isLeader = partition.replica.confirmLeadership()
  if (isLeader !== null && !(await isLeader)) return null
  await partition.archive?.confirmMetadata()
  const endOffset = partition.replica.highWatermark
  const { startOffset } = partition
  if (position >= endOffset) return { startOffset, endOffset, lagMs: 0 }
  const offset = Math.max(position, startOffset)
  const read = await partition.readWithTimeout(offset, 1, 'uncommitted')
  // A lag of 0 would hide that the reader waits for the archive.
  if (read.errorCode !== 0 && !partition.isLocal(offset)) return null
  const bytes = read.errorCode === 0 ? await readByteSource(read.source) : null
  if (!bytes?.length || batchRecordCount(bytes, 0) === 0) return { startOffset, endOffset, lagMs: 0 }
  const lagMs = Math.max(0, environment.wallMs() - batchMaxTimestamp(bytes, 0))
  return { startOffset, endOffset, lagMs }
}

async function localOffsetForTimestamp(partition: Partition, timestampMs: number): Promise<number | null> {
  const { replica } = partition
  const isLeader = replica.confirmLeadership()
  if (isLeader !== null && !(await isLeader)) return null
  const endOffset = replica.highWatermark
  const found = await partition.offsetForTimestamp(timestampMs, endOffset).catch(rethrowAssertion)
  return found === undefined ? null : (found?.offset ?? endOffset)
}
