import { rethrowAssertion } from '../../../base/assert.ts'
import { backoffMs } from '../../../base/backoff.ts'
import { readByteSource } from '../../../base/byte-source.ts'
import type { Environment } from '../../../base/environment.ts'
import { sleep } from '../../../base/timing.ts'
import type { FetchOutcome } from '../../../kafka-client/consume/fetch-request.ts'
import { errorName } from '../../../protocol/error-codes.ts'
import { batchNextOffset } from '../../../protocol/record-batch.ts'
import { sourceErrorMessage } from '../source-cluster.ts'
import { type ComparedLog, compareLogs, type Difference } from './compare-logs.ts'
import type { MirrorPartition } from './mirror-partition.ts'
import { batchAt } from './source-batches.ts'

const READ_BYTES = 4 * 1024 * 1024
const POLL_MS = 50
const RETRY_MS_MAX = 2_000
/** Covers a leader change of the source. After that, the comparison makes way for that of another partition. */
const READ_ATTEMPTS_MAX = 15
const CATCH_UP_MS_MAX = 60_000

/** Fetches from the source of a partition, within the link's throttle. @throws ClientError */
type SourceRead = (offset: number, bytesMax: number) => Promise<FetchOutcome>

/**
 * Compares a mirror partition with its source, while the link keeps copying. Resolves to the difference, or to null.
 * @throws Error if a log cannot be read, or the mirror has stopped
 */
export function verifyMirror(
  mirror: MirrorPartition,
  readSource: SourceRead,
  environment: Environment,
): Promise<Difference | null> {
  const { partition, progress, gapCount } = mirror
  const startOffset = () => Math.max(partition.startOffset, progress.startOffset ?? 0)
  const pause = (delayMs: number) => {
    if (mirror.isFinished) throw new Error('the mirror was stopped')
    if (mirror.gapCount !== gapCount)
      throw new Error('the source compacts records faster than they are copied')
    return sleep(environment, delayMs)
  }
  /** The source may have compacted a record because of any other that it had at that time. */
  let sourceEnd = 0
  const withRetries = (read: ComparedLog['read']): ComparedLog => ({
    async read(offset) {
      for (let attempt = 0; ; attempt++) {
        await pause(attempt === 0 ? 0 : backoffMs(attempt, POLL_MS, RETRY_MS_MAX))
        // The stream moves on to the new start by itself.
        if (offset < startOffset()) return { bytes: Buffer.alloc(0), aborted: null }
        try {
          const result = await read(offset)
          if (hasBatchAfter(result.bytes, offset)) return result
          throw new Error(`no records were returned for offset ${offset}`)
        } catch (error) {
          rethrowAssertion(error)
          if (attempt === READ_ATTEMPTS_MAX) throw new Error(sourceErrorMessage(error))
        }
      }
    },
  })
  return compareLogs({
    environment,
    startOffset,
    isCompacted: partition.config.isCompacted,
    isExcepted: (record) => mirror.erased?.isErased(record) === true,
    source: withRetries(async (offset) => {
      const outcome = await readSource(offset, READ_BYTES)
      sourceEnd = Math.max(sourceEnd, outcome.lastStableOffset)
      return outcome
    }),
    mirror: withRetries(async (offset) => {
      const read = await partition.readWithTimeout(offset, READ_BYTES, 'committed')
      if (read.errorCode !== 0) throw new Error(`cannot read the mirror (${errorName(read.errorCode)})`)
      return { bytes: await readByteSource(read.source), aborted: read.abortedTransactions }
    }),
    async catchUp() {
      const end = Math.max(partition.log.endOffset, sourceEnd)
      // Other partitions must not wait for a long transaction at the source.
      for (let waitedMs = 0; partition.replica.lastStableOffset < end; waitedMs += POLL_MS) {
        if (waitedMs > CATCH_UP_MS_MAX) throw new Error(`the mirror has not committed offset ${end - 1} yet`)
        await pause(POLL_MS)
      }
      return partition.replica.lastStableOffset
    },
  })
}

function hasBatchAfter(bytes: Buffer, offset: number): boolean {
  const batch = batchAt(bytes, 0, offset)
  return batch !== null && batchNextOffset(batch, 0) > offset
}
