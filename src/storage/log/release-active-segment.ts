import { rethrowAssertion } from '../../base/assert.ts'
import { hasInternalTopicPrefix } from '../files/file-names.ts'
import type { StorageError } from '../files/storage-error.ts'
import type { LogBatches } from './log-batches.ts'
import type { AppendRejection } from './log-context.ts'

/** The parts of a log that `releaseActiveSegment` uses. */
interface ReleasableLog {
  readonly batches: LogBatches
  readonly topic: string
  readonly partition: number
  readonly sizeBytes: number
  readonly endOffset: number
  readonly damage: StorageError | null
  appendRejection(): AppendRejection | null
  rollSegment(): Promise<boolean>
  flushTo(endOffset: number): Promise<void>
}

/** The log start offset at which each log last warned that its active segment cannot be freed. */
const warnedStartOffsets = new WeakMap<ReleasableLog, number>()

/**
 * Makes the active segment deletable if disk space is low and all of its written records are below
 * `startOffset`, which must be durable. Otherwise the segment would stay until the next roll, which itself
 * needs disk space.
 */
export async function releaseActiveSegment(log: ReleasableLog, startOffset: number): Promise<void> {
  const { appender, context, segments } = log.batches
  const { segment } = appender
  if (context.health.spaceLevel === 'normal' && appender.exhaustion !== 'no-space') return
  // Written batches cannot be deleted before they are synced and committed. The directory reports a failed
  // sync.
  if (appender.exhaustion === 'no-space' && appender.durableEnd < appender.writtenEnd)
    log.flushTo(appender.writtenEnd).catch(rethrowAssertion)
  if (startOffset <= segment.baseOffset || appender.writtenBytes(segment) === 0 || log.damage !== null) return
  if (startOffset < appender.writtenEnd) {
    if (
      !context.health.isRejectingProduce ||
      hasInternalTopicPrefix(log.topic) ||
      warnedStartOffsets.get(log) === startOffset
    )
      return
    warnedStartOffsets.set(log, startOffset)
    const { topic, partition, sizeBytes } = log
    context.logger.warn(
      'deleted records still use disk space, because the active segment also holds newer records; delete those too, or add disk space',
      { topic, partition, logStartOffset: startOffset, endOffset: appender.writtenEnd, sizeBytes },
    )
    return
  }
  // A regular roll is preferred, because it writes a producer snapshot.
  if (log.appendRejection() === null && segment === segments.active && startOffset === log.endOffset)
    await log.rollSegment()
  if (appender.exhaustion !== 'no-space') return
  await appender.pause()
  try {
    const isUnchanged = appender.segment === segment && appender.writtenEnd === startOffset
    if (isUnchanged && log.appendRejection() === 'full' && !log.batches.isTruncating) skipRoll(log.batches)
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
  appender.redirectTo(next, (batch) => next.add(batch, 0, config.indexIntervalBytes))
  segment.byteLength = byteLength
  segment.endOffset = writtenEnd
  // Both caches hold positions in the old segment.
  batches.tailCache.clear()
  batches.reader.clearPositionCache()
  // The new segment has no snapshot to start from, so the next checkpoint must take one.
  batches.snapshots.bytesSinceSnapshot = Number.POSITIVE_INFINITY
  const fields = {
    topic: group.topic,
    partition: group.partition,
    logStartOffset: writtenEnd,
    freedBytes: byteLength,
  }
  context.logger.info('disk is full; released an active segment whose records had all been deleted', fields)
}
