import { assert } from '../base/assert.ts'
import type { AppendEntries, MarkEntry, RaftEntry } from './messages.ts'
import { comparePositions, type LogPosition } from './model/log-position.ts'
import type { Mark } from './model/term-marks.ts'
import { containsPosition, type LogChange, type ReplicatedLog } from './replicated-log.ts'

/** The result of comparing a leader's entries with a follower's log. */
interface MatchResult {
  /** The position up to which both logs match once `change` is applied. */
  readonly matched: LogPosition
  readonly change: LogChange | null
}

/**
 * Returns whether `entries` follow `previous` in order and without gaps, and have no term above `leaderTerm`.
 */
export function isValidContinuation(
  previous: LogPosition,
  entries: readonly RaftEntry[],
  leaderTerm: number,
): boolean {
  let position = previous
  for (const entry of entries) {
    const next =
      entry.type === 'mark'
        ? { term: entry.mark.term, minor: entry.mark.minor, offset: position.offset }
        : { ...position, offset: entry.to }
    if (startOffsetOf(entry) !== position.offset || comparePositions(next, position) <= 0) return false
    position = next
  }
  return position.term <= leaderTerm
}

function startOffsetOf(entry: RaftEntry): number {
  return entry.type === 'mark' ? entry.mark.startOffset : entry.from
}

/**
 * Trims an append that starts before `commit` to the part after `commit`. Returns null if nothing remains or
 * the entries conflict with `commit`.
 */
export function entriesAfter(append: AppendEntries, commit: LogPosition): AppendEntries | null {
  let position = append.previous
  for (const [index, entry] of append.entries.entries()) {
    const next = positionAfter(position, [entry])
    if (comparePositions(next, commit) > 0) {
      // A valid leader's log always contains the commit position.
      const isSplit = entry.type === 'batches' && hasSameMark(position, commit)
      if (!isSplit && comparePositions(position, commit) !== 0) return null
      return { ...append, previous: commit, entries: append.entries.slice(index) }
    }
    position = next
  }
  return null
}

function hasSameMark(a: LogPosition, b: LogPosition): boolean {
  return a.term === b.term && a.minor === b.minor
}

/**
 * Compares an append with a log that contains its `previous` position, and returns the change to apply.
 * Existing entries are skipped, so a late or duplicate message never truncates the log.
 *
 * A conflicting entry causes a truncation (Raft §5.3). Truncation is asynchronous, so the leader resends the
 * remaining entries. Returns null for a conflict before `knownMatch`, which no valid leader can cause.
 */
export function matchEntries(
  log: ReplicatedLog,
  { previous, entries }: AppendEntries,
  knownMatch: LogPosition,
): MatchResult | null {
  const { marks, endOffset } = log
  // Logs that share a mark are equal up to it (Raft's Log Matching), even if one has dropped empty terms
  // before it.
  let count = entries.findLastIndex((entry) => entry.type === 'mark' && hasMark(log, entry.mark)) + 1
  const shared = count === 0 ? previous : positionOf((entries[count - 1] as MarkEntry).mark)
  const index = marks.find(shared.term, shared.minor)
  const spanEnd = marks.endOffsetOf(index, endOffset)
  let { offset } = shared
  for (; count < entries.length; count++) {
    const entry = entries[count]!
    if (entry.type === 'mark') break
    offset = Math.min(entry.to, spanEnd)
    if (entry.to > spanEnd) break
  }
  const { term, minor } = marks.at(index)
  const matched = { term, minor, offset }
  if (count === entries.length) return { matched, change: null }
  const missing = entries.slice(count)
  if (offset === endOffset && index === marks.count - 1)
    return {
      matched: positionAfter(matched, missing),
      change: { type: 'append', entries: missing, from: offset },
    }
  if (comparePositions(matched, knownMatch) < 0) return null
  const next = leadingMarks(missing)
  return {
    matched: positionAfter(matched, next),
    change: { type: 'truncate', keep: matched, marks: next.map(({ mark }) => mark) },
  }
}

function hasMark({ marks }: ReplicatedLog, { term, minor, startOffset }: Mark): boolean {
  const index = marks.find(term, minor)
  return index >= 0 && marks.at(index).startOffset === startOffset
}

function positionOf({ term, minor, startOffset }: Mark): LogPosition {
  return { term, minor, offset: startOffset }
}

/**
 * Returns the term marks (Raft entries that start a term or change the voters) that precede the first record
 * batch in `entries`.
 */
export function leadingMarks(entries: readonly RaftEntry[]): MarkEntry[] {
  const marks: MarkEntry[] = []
  for (const entry of entries) {
    if (entry.type !== 'mark') break
    marks.push(entry)
  }
  return marks
}

/** Returns the log position after appending `entries` at `position`. */
export function positionAfter(position: LogPosition, entries: readonly RaftEntry[]): LogPosition {
  let { term, minor, offset } = position
  for (const entry of entries) {
    if (entry.type === 'mark') ({ term, minor } = entry.mark)
    else offset = entry.to
  }
  return { term, minor, offset }
}

/**
 * Returns the last position at which a follower's log that does not contain `previous` may still match the
 * leader's: the end of the entries under its last term mark at or before `previous`. Returns null if the log
 * is uninitialized or starts later.
 */
export function rejectionHint(log: ReplicatedLog, previous: LogPosition): LogPosition | null {
  assert(
    !containsPosition(log, previous),
    'the search for the point where two Raft logs diverge must start at a position that the local log does not contain',
  )
  const { marks } = log
  const index = marks.floorIndex(previous.term, previous.minor)
  if (index < 0 || marks.at(index).term < 0) return null
  const { term, minor } = marks.at(index)
  return { term, minor, offset: Math.max(log.startOffset, marks.endOffsetOf(index, log.endOffset)) }
}

/** Returns the total size of the record batches in `entries`. */
export function entriesByteLength(entries: readonly RaftEntry[]): number {
  return entries.reduce((sum, entry) => sum + (entry.type === 'mark' ? 0 : entry.bytes.length), 0)
}

/**
 * Returns the position that a leader probes after a rejected append: the last position at or before the
 * follower's `hint` that both logs can share.
 */
export function probePositionFor({ marks, endOffset }: ReplicatedLog, hint: LogPosition | null): LogPosition {
  if (hint === null) return { term: -1, minor: 0, offset: 0 }
  const index = marks.floorIndex(hint.term, hint.minor)
  if (index < 0) return hint
  const { term, minor } = marks.at(index)
  const spanEnd = marks.endOffsetOf(index, endOffset)
  const isSameMark = term === hint.term && minor === hint.minor
  return { term, minor, offset: isSameMark ? Math.min(hint.offset, spanEnd) : spanEnd }
}
