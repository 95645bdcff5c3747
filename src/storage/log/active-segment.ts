import { isOwnTopic } from '../files/file-names.ts'
import type { StorageError } from '../files/storage-error.ts'
import type { LogBatches } from './log-batches.ts'
import type { LogRefusal } from './log-context.ts'

/** The parts of a log that `releaseActiveSegment` uses. */
interface Log {
  readonly batches: LogBatches
  readonly topic: string
  readonly partition: number
  readonly sizeBytes: number
  readonly endOffset: number
  readonly damage: StorageError | null
  refusal(): LogRefusal | null
  beginSegment(): Promise<boolean>
  flushTo(endOffset: number): Promise<void>
}

/** The log start offset for which each log has reported that it cannot free its active segment. */
const reportedStarts = new WeakMap<Log, number>()

/**
 * While disk space is low, makes the segment that is being written deletable if all of its written records are below
 * `startOffset`, which must be durable. Otherwise that segment would stay until the next roll, which needs disk space.
 */
export async function releaseActiveSegment(log: Log, startOffset: number): Promise<void> {
  const { appender, context, segments } = log.batches
  const { segment } = appender
  if (context.health.room === 'ample' && appender.lack !== 'no-space') return
  // Written batches cannot be deleted before they are synced and committed. The directory reports a failed sync.
  if (appender.lack === 'no-space' && appender.durableEnd < appender.writtenEnd)
    log.flushTo(appender.writtenEnd).catch(() => {})
  if (startOffset <= segment.baseOffset || appender.writtenBytes(segment) === 0 || log.damage !== null) return
  if (startOffset < appender.writtenEnd) {
    if (!context.health.refusesRecords || isOwnTopic(log.topic) || reportedStarts.get(log) === startOffset)
      return
    reportedStarts.set(log, startOffset)
    const { topic, partition, sizeBytes } = log
    context.logger.warn(
      'deleted records still use disk space, because the active segment also holds newer records; delete those too, or add disk space',
      { topic, partition, logStartOffset: startOffset, endOffset: appender.writtenEnd, sizeBytes },
    )
    return
  }
  // A regular roll is preferred, because it writes a producer snapshot.
  if (log.refusal() === null && segment === segments.active && startOffset === log.endOffset)
    await log.beginSegment()
  if (appender.lack !== 'no-space') return
  await appender.pause()
  try {
    const isUnchanged = appender.segment === segment && appender.writtenEnd === startOffset
    if (isUnchanged && log.refusal() === 'full' && !log.batches.isCutting) skipRoll(log.batches)
  } finally {
    appender.resume()
  }
}

/** Moves the waiting writes to a new segment without completing the current one, which the caller deletes. */
function skipRoll(batches: LogBatches): void {
  const { appender, segments, config, context, group } = batches
  const { segment, writtenEnd } = appender
  const byteLength = appender.writtenBytes(segment)
  const index = segments.list.indexOf(segment) + 1
  const following = segments.list[index]
  const next = following?.baseOffset === writtenEnd ? following : segments.add(writtenEnd, config, index)
  appender.continueIn(next, (batch) => next.add(batch, 0, config.indexIntervalBytes))
  segment.byteLength = byteLength
  segment.endOffset = writtenEnd
  // Both caches hold positions in the old segment.
  batches.run.clear()
  batches.reader.forget()
  // The new segment has no snapshot to start from, so the next checkpoint must take one.
  batches.snapshots.bytesSince = Number.POSITIVE_INFINITY
  const fields = {
    topic: group.topic,
    partition: group.partition,
    logStartOffset: writtenEnd,
    freedBytes: byteLength,
  }
  context.logger.info('disk is full; released an active segment whose records had all been deleted', fields)
}
