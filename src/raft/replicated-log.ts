import { comparePositions, type LogPosition } from '../base/log-position.ts'
import type { Mark, Marks } from '../base/marks.ts'
import type { ReplicaId } from '../base/replica-id.ts'
import type { Entry } from './messages.ts'

/** The log of a replica as its Raft core sees it: as it is now, with what is queued for the disk. */
export interface ReplicatedLog {
  /** Never empty. A replica that was given no log yet has one blank mark. */
  readonly marks: Marks
  readonly startOffset: number
  readonly endOffset: number
  /** The position up to which batches and marks are on stable storage. */
  held(): LogPosition
  /** The position up to which this replica may have said that it holds the log; beyond its end where some of it was lost. */
  readonly claim: LogPosition | null
  /** Whether a cut or a reset is not on stable storage yet: until then nothing may be added. */
  readonly isCutting: boolean
  /** Whether no batches are taken for now: there is no room, or the disk does not answer. */
  readonly isRefusing: boolean
  /** Whether the log accepts marks while it rejects batches. */
  readonly acceptsMarks?: boolean
  /** Whether another replica is to lead: the disk here is not to be relied on. */
  readonly isYielding: boolean
  /** Whether some of what is not committed can't be read, so that nobody can be sent it: another replica is to lead, also one that lacks it. */
  readonly isStuck: boolean
}

/** A change that the core wants of the log. */
export type LogChange =
  /** A mark at the end. */
  | { readonly type: 'mark'; readonly mark: Mark }
  /** Entries at the end, of which the first is new from the offset `from` on: what lies before it is there. */
  | { readonly type: 'append'; readonly entries: readonly Entry[]; readonly from: number }
  /** Everything behind `keep` conflicts with the leader's log: it goes, and `marks` stand there; one journal record. */
  | { readonly type: 'cut'; readonly keep: LogPosition; readonly marks: readonly Mark[] }
  /** Everything goes, and the log begins, empty, at `startOffset` under `mark`. A claim that is not met is kept. */
  | { readonly type: 'reset'; readonly mark: Mark; readonly startOffset: number }
  /** The replica owes what is before `position`: the claim is at least that. */
  | { readonly type: 'claim'; readonly position: LogPosition }

/** The position of the whole log. */
export function endPosition(log: ReplicatedLog): LogPosition {
  return log.marks.position(log.endOffset)
}

/** The position of where the log starts, which is always committed. */
export function startPosition(log: ReplicatedLog): LogPosition {
  const { term, minor } = log.marks.first()
  return { term, minor, offset: log.startOffset }
}

/** Whether `mark`, and with it all that lies before it, is committed where a log is up to `commit`. */
export function isMarkCommitted({ term, minor, startOffset }: Mark, commit: LogPosition): boolean {
  return comparePositions({ term, minor, offset: startOffset }, commit) <= 0
}

/**
 * Whether a replica votes, or did before marks that may not be committed: only it may have them, and then nobody else can be elected to
 * commit them (Raft thesis §4.2.2).
 */
export function mayBeVoter({ marks }: ReplicatedLog, commit: LogPosition, replica: ReplicaId): boolean {
  for (let index = marks.count - 1; index >= 0; index--) {
    const mark = marks.at(index)
    if (mark.voters.includes(replica) || mark.oldVoters?.includes(replica)) return true
    if (isMarkCommitted(mark, commit)) return false
  }
  return false
}

/** Whether a log lacks something that its replica has once said to hold. */
export function isOwing(log: ReplicatedLog): boolean {
  return log.claim !== null && comparePositions(endPosition(log), log.claim) < 0
}

/**
 * The position up to which a log is surely that of every leader to come, where it is committed up to `commit`: all of that but for marks
 * without batches of a lone voter at its end. When that voter begins anew its next mark takes the place of the last one, which those that
 * were fed by it have alone from then on. Terms without batches at the end are excluded too, because a later leader may have dropped
 * them (ADR 41).
 */
export function lastingPosition({ marks }: ReplicatedLog, commit: LogPosition): LogPosition {
  let index = marks.floor(commit.term, commit.minor)
  while (
    index > 0 &&
    marks.at(index).startOffset === commit.offset &&
    (isLone(marks.at(index)) || marks.isReelection(index))
  )
    index--
  if (index < 0) return commit
  const { term, minor } = marks.at(index)
  return term === commit.term && minor === commit.minor ? commit : { term, minor, offset: commit.offset }
}

/** Whether the first mark of a log is that of a lone voter. */
export function beginsLone({ marks }: ReplicatedLog): boolean {
  return isLone(marks.first())
}

function isLone({ voters, oldVoters }: Mark): boolean {
  return voters.length === 1 && oldVoters === null
}

/** Whether `position` names a prefix of the log of which something is still there. */
export function contains(log: ReplicatedLog, position: LogPosition): boolean {
  return position.offset >= log.startOffset && log.marks.contains(position, log.endOffset)
}
