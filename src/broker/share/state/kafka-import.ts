import { chunksOf, groupBy } from '../../../base/collections.ts'
import { sleep } from '../../../base/timing.ts'
import { MalformedError, type Reader } from '../../../protocol/reader.ts'
import { batchIsControl } from '../../../protocol/record-batch.ts'
import { decodeRecords } from '../../../protocol/records.ts'
import { decodeRecordKey, decodeVersioned, readVersionPrefix } from '../../../protocol/version-prefix.ts'
import type { Partition } from '../../partition/partition.ts'
import type { ShareStateClient } from './share-state-client.ts'
import { NO_START_OFFSET, type ShareStateFailure } from './share-state-command.ts'
import type { ShareStateDependencies } from './share-state-dependencies.ts'
import { type SharePartitionId, STORED_STATE, type StateRun } from './share-state-store.ts'
import { awaitsDeadLetter, patchProgress, type ShareProgress, truncateProgress } from './state-runs.ts'

const RECORD_TYPE = { snapshot: 0, update: 1 }
const { available, archived, rejected } = STORED_STATE
/** Indexed by Kafka's delivery state: available, acquired, acknowledged, archiving, archived. */
const STATES = [available, available, archived, rejected, archived]
const RUN_BYTES_MIN = 20
const NO_PROGRESS: ShareProgress = { startOffset: NO_START_OFFSET, runs: [] }
const PARTITIONS_PER_COMMAND = 100
const RETRY_MS = 100
const RETRIES_MAX = 100

type Position = SharePartitionId & ShareProgress

/**
 * Moves the start offsets, acknowledgements and delivery counts from Kafka's `__share_group_state` into the
 * share state. Empties the source logs last, so that a crash repeats the import and a later start does not.
 * @throws Error if the state cannot be stored, because consumers would then skip their backlog
 */
export async function importKafkaShareState(
  sources: readonly Partition[],
  client: ShareStateClient,
  { registry, environment, logger }: ShareStateDependencies,
): Promise<void> {
  const { positions, unreadableCount } = await readPositions(sources)
  if (unreadableCount > 0)
    logger.warn("skipped unreadable records of Kafka's share state; check the offsets of each share group", {
      records: unreadableCount,
    })
  for (const [groupId, all] of groupBy(positions, (position) => position.groupId)) {
    const known = all.flatMap((position) => {
      const log = registry.getById(position.topicId, position.partition)?.log
      // If the copy of the log lacks its tail, new records reuse offsets that the state calls finished.
      return log === undefined ? [] : [{ ...position, ...truncateProgress(position, log.endOffset) }]
    })
    if (known.some(({ runs }) => runs.some(([, , state]) => awaitsDeadLetter(state))))
      logger.warn(
        'a share group will drop its pending dead letters, because group configs are not imported',
        { groupId },
      )
    if (known.length < all.length)
      logger.warn('dropped the offsets of a share group in partitions that are not in the data directory', {
        groupId,
        partitions: all.length - known.length,
      })
    for (const ofTopic of groupBy(known, ({ topicId }) => topicId).values())
      for (let retries = 0; ; retries++) {
        const failure = await storeTopic(client, ofTopic)
        if (failure === null) break
        if (retries === RETRIES_MAX)
          throw new Error(
            `failed to import share group ${groupId}: ${failure.message ?? 'its state cannot be written; check the disk and start the broker again'}`,
          )
        await sleep(environment, RETRY_MS)
      }
    logger.info('imported a share group from Kafka', { groupId, partitions: known.length })
  }
  await Promise.all(sources.map(({ log, replica }) => log.advanceStartTo(replica.highWatermark)))
  for (const { replica } of sources) replica.onLogStartMoved()
}

/** Stores one group's positions in one topic, except in partitions that already have state. */
async function storeTopic(
  client: ShareStateClient,
  positions: readonly Position[],
): Promise<ShareStateFailure | null> {
  const { groupId, topicId } = positions[0]!
  const partitionCount = positions.reduce((count, { partition }) => Math.max(count, partition + 1), 0)
  const topics = [{ topicId, partitionCount }]
  const subscribed = await client.submit({ kind: 'subscribe', groupId, topics, isCurrent: true })
  const summary = 'error' in subscribed ? subscribed : await client.query({ kind: 'group', groupId })
  if ('error' in summary) return summary
  const stored = new Set(summary.topics.find((topic) => topic.topicId === topicId)?.partitions)
  const missing = positions.filter(({ partition }) => !stored.has(partition))
  let { version } = summary
  for (const chunk of chunksOf(missing, PARTITIONS_PER_COMMAND)) {
    const partitions = chunk.map((position) => ({ ...position, leaderEpoch: -1 }))
    const reply = await client.submit({ kind: 'reset', groupId, version, partitions })
    if ('error' in reply) return reply
    version = reply.version
  }
  return null
}

async function readPositions(sources: readonly Partition[]) {
  const positions = new Map<string, Position>()
  let unreadableCount = 0
  for (const { log, startOffset } of sources)
    await log.forEachBatchFrom(startOffset, (buffer, position) => {
      if (batchIsControl(buffer, position)) return
      for (const { key, value } of decodeRecords(buffer, position))
        try {
          if (key !== null) applyRecord(positions, key, value)
        } catch (error) {
          if (!(error instanceof MalformedError)) throw error
          unreadableCount++
        }
    })
  return { positions: positions.values(), unreadableCount }
}

/** A snapshot replaces the state of a share-partition, an update patches it, and a tombstone deletes it. */
function applyRecord(positions: Map<string, Position>, key: Buffer, value: Buffer | null): void {
  const type = readVersionPrefix(key)
  const isSnapshot = type === RECORD_TYPE.snapshot
  if (!isSnapshot && type !== RECORD_TYPE.update) throw new MalformedError(`unknown record type ${type}`)
  const id = decodeRecordKey(readKey, key)
  const name = JSON.stringify(id)
  if (value === null) {
    positions.delete(name)
    return
  }
  const { startOffset, runs } = decodeVersioned((reader) => readValue(reader, isSnapshot), 0, value)
  const previous = (isSnapshot ? undefined : positions.get(name)) ?? NO_PROGRESS
  let progress = patchProgress(previous, { startOffset, runs: [] })
  // Kafka's ranges can overlap and be out of order.
  for (const run of runs) progress = patchProgress(progress, { startOffset, runs: [run] })
  positions.set(name, { ...id, ...progress })
}

function readKey(reader: Reader): SharePartitionId {
  return { groupId: reader.string(false), topicId: reader.uuid(), partition: reader.int32() }
}

/**
 * Reads a ShareSnapshotValue or ShareUpdateValue (KIP-932). Only a snapshot has the fields in brackets: snapshot
 * epoch, [state epoch], leader epoch, start offset, [creation time, write time], ranges.
 */
function readValue(reader: Reader, isSnapshot: boolean): ShareProgress {
  reader.int32Array(isSnapshot ? 3 : 2)
  const startOffset = reader.int64()
  reader.int64Array(isSnapshot ? 2 : 0)
  const runs = Array.from({ length: reader.arrayCount(true, RUN_BYTES_MIN) }, () => {
    const run: StateRun = [reader.int64(), reader.int64(), STATES[reader.int8()] ?? available, reader.int16()]
    reader.skipTags()
    return run
  })
  return { startOffset, runs }
}
