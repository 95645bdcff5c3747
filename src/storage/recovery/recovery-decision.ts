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
  /** Whether a full block of zeros lies between the error and the next valid batch. */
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

/** The properties of a scan result on which the recovery rules match. */
interface RecoveryConditions {
  /** Whether the valid prefix includes everything that this replica is known to have acknowledged. */
  readonly reachesClaim: boolean
  readonly error: 'none' | 'broken' | 'unreadable'
  readonly wasCleanShutdown: boolean
  /** Whether valid batches follow the error, and whether a block of zeros precedes them. */
  readonly afterError: 'nothing' | 'batches' | 'zeros-then-batches'
}

/**
 * A recovery decision and the conditions under which it applies. A condition omitted from `when` matches any
 * value.
 */
type RecoveryRule = { readonly when: Partial<RecoveryConditions> } & (
  | { readonly decision: 'intact' | 'truncate' }
  | { readonly decision: 'damaged'; readonly reason: string }
)

/**
 * The decision table that distinguishes a torn write from corruption. Exactly one rule matches any scan
 * result.
 *
 * A write is torn if it lies beyond all acknowledged data and is followed either by no valid batch, or by a
 * block of zeros before the next valid batch. Unsynced pages of an append-only file read as zeros, whereas
 * corruption leaves other bytes. Anything else, including a read error, is damage and is never truncated
 * silently.
 */
export const RECOVERY_RULES: readonly RecoveryRule[] = [
  { when: { reachesClaim: false }, decision: 'damaged', reason: 'acknowledged records are missing' },
  { when: { reachesClaim: true, error: 'none' }, decision: 'intact' },
  {
    when: { reachesClaim: true, error: 'unreadable' },
    decision: 'damaged',
    reason: 'the disk returned a read error',
  },
  {
    when: { reachesClaim: true, error: 'broken', wasCleanShutdown: true },
    decision: 'damaged',
    reason: 'the log was intact at the last clean shutdown and is now corrupt',
  },
  {
    when: { reachesClaim: true, error: 'broken', wasCleanShutdown: false, afterError: 'nothing' },
    decision: 'truncate',
  },
  {
    when: { reachesClaim: true, error: 'broken', wasCleanShutdown: false, afterError: 'zeros-then-batches' },
    decision: 'truncate',
  },
  {
    when: { reachesClaim: true, error: 'broken', wasCleanShutdown: false, afterError: 'batches' },
    decision: 'damaged',
    reason: 'valid records follow the corrupt ones, so this is not an incomplete write',
  },
]

/** Reduces a scan result to the conditions on which `RECOVERY_RULES` match. */
export function recoveryConditionsOf({ end, claim, error, ...scan }: RecoveryScanResult): RecoveryConditions {
  return {
    reachesClaim: claim === null || comparePositions(end, claim) >= 0,
    error: error === null ? 'none' : error === 'unreadable' ? 'unreadable' : 'broken',
    wasCleanShutdown: scan.wasCleanShutdown,
    afterError:
      scan.lastValidEndOffset === null ? 'nothing' : scan.hasZeroBlock ? 'zeros-then-batches' : 'batches',
  }
}

/** Returns whether all conditions of a recovery rule hold. */
export function matchesRecoveryRule({ when }: RecoveryRule, conditions: RecoveryConditions): boolean {
  return (Object.keys(when) as (keyof RecoveryConditions)[]).every((name) => when[name] === conditions[name])
}

/**
 * Decides whether a scanned log is intact, has a torn write to truncate, or is damaged. See `RECOVERY_RULES`.
 */
export function decideRecovery(scan: RecoveryScanResult): RecoveryDecision {
  const conditions = recoveryConditionsOf(scan)
  const rule = RECOVERY_RULES.find((candidate) => matchesRecoveryRule(candidate, conditions))!
  if (rule.decision !== 'damaged') return { kind: rule.decision }
  const position = conditions.reachesClaim ? scan.end : scan.claim!
  return {
    kind: rule.decision,
    claim: extendToOffset(position, scan.lastValidEndOffset),
    reason: rule.reason,
  }
}

function extendToOffset(position: LogPosition, lastValidEndOffset: number | null): LogPosition {
  if (lastValidEndOffset === null || lastValidEndOffset <= position.offset) return position
  return { ...position, offset: lastValidEndOffset }
}
