import { comparePositions, type LogPosition } from '../../raft/model/log-position.ts'

/** The reason why the scan of a segment file stopped at a batch. */
export type ScanErrorKind =
  | 'truncated'
  | 'zeros'
  | 'bad-header'
  | 'bad-crc'
  | 'bad-offset'
  | 'bad-epoch'
  /** The disk returned a read error. */
  | 'unreadable'
  /** The batch is left over from a truncation that the previous process did not finish. */
  | 'past-truncation'

/** The result of scanning a log's files from the last known durable position to the end. */
export interface RecoveryScanResult {
  /** The log position at which the valid prefix ends. */
  readonly end: LogPosition
  /** The error that ended the valid prefix, or null if the scan reached the end of the files. */
  readonly error: ScanErrorKind | null
  /**
   * The end offset of the last valid batch after the error, in the same or a later file, or null if there is
   * none.
   */
  readonly lastValidEndOffset: number | null
  /** Whether the rest of the error's block, or a full block before the next valid batch, has only zeros. */
  readonly hasZeroBlock: boolean
  /**
   * The highest log position that this replica may have acknowledged as durable, or null if there is none.
   */
  readonly claim: LogPosition | null
  /** Whether the previous process shut down cleanly. */
  readonly wasCleanShutdown: boolean
}

/**
 * The action that crash recovery takes on a scanned log.
 * - `intact`: nothing.
 * - `truncate`: remove the data after the valid prefix, which was never acknowledged.
 * - `damaged`: possibly acknowledged records are lost. The replica must recover the log up to `claim`.
 */
export type RecoveryDecision =
  | { readonly kind: 'intact' }
  | { readonly kind: 'truncate' }
  | { readonly kind: 'damaged'; readonly claim: LogPosition; readonly reason: string }

/**
 * Decides whether a scanned log is intact, has a torn write to truncate, or is damaged.
 *
 * A write is torn if it lies beyond all acknowledged data and is followed either by no valid batch, or by a
 * block of zeros before the next valid batch. Unsynced pages of an append-only file read as zeros, whereas
 * corruption leaves other bytes. Anything else, including a read error, is damage and is never truncated
 * silently.
 */
export function decideRecovery(scan: RecoveryScanResult): RecoveryDecision {
  const { end, claim, error, lastValidEndOffset } = scan
  const damaged = (position: LogPosition, reason: string): RecoveryDecision => {
    const offset = Math.max(position.offset, lastValidEndOffset ?? position.offset)
    return { kind: 'damaged', claim: { ...position, offset }, reason }
  }
  if (claim !== null && comparePositions(end, claim) < 0)
    return damaged(claim, 'acknowledged records are missing')
  if (error === null) return { kind: 'intact' }
  if (error === 'unreadable') return damaged(end, 'the disk returned a read error')
  if (scan.wasCleanShutdown)
    return damaged(end, 'the log was intact at the last clean shutdown and is now corrupt')
  if (lastValidEndOffset === null || scan.hasZeroBlock) return { kind: 'truncate' }
  return damaged(end, 'valid records follow the corrupt ones, so this is not an incomplete write')
}
