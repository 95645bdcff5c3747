import { comparePositions, type LogPosition } from '../../base/log-position.ts'

/** The faults at the first place of a log file that can't be read on. */
export type ScanFault =
  | 'truncated'
  | 'zeros'
  | 'bad-shape'
  | 'bad-crc'
  | 'bad-offset'
  | 'bad-epoch'
  /** The disk gives an error instead of bytes. */
  | 'unreadable'
  /** A batch that was cut off before the process ended, in a file that had yet to follow. */
  | 'cut-off'

/** The findings of the scan of a log's files, from the last place known to be durable to the end. */
export interface ScanFindings {
  /** Position of the prefix that is whole. */
  readonly end: LogPosition
  /** null: the files end where the prefix does. */
  readonly fault: ScanFault | null
  /** Offset behind the last valid batch found beyond the fault, in this or a later file; null where there is none. */
  readonly validBeyond: number | null
  /** Whether between the fault and what is valid beyond it a whole block of the file is zero. */
  readonly hasZeroBlock: boolean
  /** The claim of this replica: the log position that it has said it holds. */
  readonly claim: LogPosition | null
  /** Whether the process said goodbye after its last write. */
  readonly wasClosed: boolean
}

/**
 * The verdict on a scanned log. whole: nothing to do. cut: what lies behind the prefix was never acknowledged, it goes.
 * damaged: something that may have been acknowledged is gone; `claim` is what must be asked back before this log may
 * count for less.
 */
export type Verdict =
  | { readonly kind: 'whole' }
  | { readonly kind: 'cut' }
  | { readonly kind: 'damaged'; readonly claim: LogPosition; readonly reason: string }

/** The facts by which the table decides. */
interface ScanFacts {
  /** Whether the whole prefix has everything that this replica has said that it holds. */
  readonly hasClaimed: boolean
  readonly fault: 'none' | 'broken' | 'unreadable'
  readonly wasClosed: boolean
  /** The batches that can be read behind the fault: at once, or behind a block of zeros. */
  readonly beyond: 'nothing' | 'batches' | 'zeros-then-batches'
}

/** A verdict, and when it is that: what `when` does not name may be anything. */
type RecoveryRow = { readonly when: Partial<ScanFacts> } & (
  | { readonly verdict: 'whole' | 'cut' }
  | { readonly verdict: 'damaged'; readonly reason: string }
)

/**
 * The table that tells a torn write from a damaged log: of all that can be found, one row says what it is. Torn: behind
 * everything claimed, with nothing readable behind it, or with a block of zeros before what is: an append-only file gets
 * zeros where a page that was never synced did not reach the disk, while damage leaves other bytes. Everything else is
 * damage, also what the disk does not give: never to be cut away in silence.
 */
export const RECOVERY_TABLE: readonly RecoveryRow[] = [
  { when: { hasClaimed: false }, verdict: 'damaged', reason: 'acknowledged records are missing' },
  { when: { hasClaimed: true, fault: 'none' }, verdict: 'whole' },
  {
    when: { hasClaimed: true, fault: 'unreadable' },
    verdict: 'damaged',
    reason: 'the disk returned a read error',
  },
  {
    when: { hasClaimed: true, fault: 'broken', wasClosed: true },
    verdict: 'damaged',
    reason: 'the log was intact at the last clean shutdown and is now corrupt',
  },
  { when: { hasClaimed: true, fault: 'broken', wasClosed: false, beyond: 'nothing' }, verdict: 'cut' },
  {
    when: { hasClaimed: true, fault: 'broken', wasClosed: false, beyond: 'zeros-then-batches' },
    verdict: 'cut',
  },
  {
    when: { hasClaimed: true, fault: 'broken', wasClosed: false, beyond: 'batches' },
    verdict: 'damaged',
    reason: 'valid records follow the corrupt ones, so this is not an incomplete write',
  },
]

/** The facts about the findings that the table looks at. */
export function factsOf({ end, claim, fault, ...found }: ScanFindings): ScanFacts {
  return {
    hasClaimed: claim === null || comparePositions(end, claim) >= 0,
    fault: fault === null ? 'none' : fault === 'unreadable' ? 'unreadable' : 'broken',
    wasClosed: found.wasClosed,
    beyond: found.validBeyond === null ? 'nothing' : found.hasZeroBlock ? 'zeros-then-batches' : 'batches',
  }
}

/** Whether a row is the one for these facts. */
export function isRowFor({ when }: RecoveryRow, facts: ScanFacts): boolean {
  return (Object.keys(when) as (keyof ScanFacts)[]).every((name) => when[name] === facts[name])
}

/** The verdict of `RECOVERY_TABLE` on the findings. */
export function judgeScan(found: ScanFindings): Verdict {
  const facts = factsOf(found)
  const row = RECOVERY_TABLE.find((one) => isRowFor(one, facts))!
  if (row.verdict !== 'damaged') return { kind: row.verdict }
  const held = facts.hasClaimed ? found.end : found.claim!
  return { kind: row.verdict, claim: furthest(held, found.validBeyond), reason: row.reason }
}

function furthest(position: LogPosition, validBeyond: number | null): LogPosition {
  if (validBeyond === null || validBeyond <= position.offset) return position
  return { ...position, offset: validBeyond }
}
