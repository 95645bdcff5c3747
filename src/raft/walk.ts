import { assert } from '../base/assert.ts'
import { comparePositions, type LogPosition } from '../base/log-position.ts'
import type { Mark } from '../base/marks.ts'
import type { Append, Entry, MarkEntry } from './messages.ts'
import { contains, type LogChange, type ReplicatedLog } from './replicated-log.ts'

/** The outcome of comparing what a leader has sent with a follower's log. */
interface Walked {
  /** The position up to which both logs are the same once `change` is made. */
  readonly matched: LogPosition
  readonly change: LogChange | null
}

/** Whether `entries` are a piece of a log that comes right behind `previous`, and that a leader of `leaderTerm` can have. */
export function followOn(previous: LogPosition, entries: readonly Entry[], leaderTerm: number): boolean {
  let position = previous
  for (const entry of entries) {
    const next =
      entry.type === 'mark'
        ? { term: entry.mark.term, minor: entry.mark.minor, offset: position.offset }
        : { ...position, offset: entry.to }
    if (startOf(entry) !== position.offset || comparePositions(next, position) <= 0) return false
    position = next
  }
  return position.term <= leaderTerm
}

function startOf(entry: Entry): number {
  return entry.type === 'mark' ? entry.mark.startOffset : entry.from
}

/** The part of an append that lies behind `commit`, where it begins before that; null: there is none. */
export function entriesBehind(append: Append, commit: LogPosition): Append | null {
  let position = append.previous
  for (const [index, entry] of append.entries.entries()) {
    const next = endOf(position, [entry])
    if (comparePositions(next, commit) > 0) {
      // A log without what is committed is no leader's.
      const isSplit = entry.type === 'batches' && isOfSameMark(position, commit)
      if (!isSplit && comparePositions(position, commit) !== 0) return null
      return { ...append, previous: commit, entries: append.entries.slice(index) }
    }
    position = next
  }
  return null
}

function isOfSameMark(one: LogPosition, other: LogPosition): boolean {
  return one.term === other.term && one.minor === other.minor
}

/**
 * Compares entries with a log that contains `previous`, behind which they come. What is there is skipped: a message that is late or
 * comes twice cuts nothing. Only an entry that is missing where something else is shows a conflict (Raft §5.3); the log is cut then,
 * which takes a while, and the leader sends the rest again. null: it conflicts
 * before `agreed`, up to where both are known to be the same, so that no leader says it.
 */
export function walk(log: ReplicatedLog, { previous, entries }: Append, agreed: LogPosition): Walked | null {
  const { marks, endOffset } = log
  // Logs that share a mark are equal up to it (Raft's Log Matching), even if one has dropped empty terms before it.
  let count = entries.findLastIndex((entry) => entry.type === 'mark' && hasMark(log, entry.mark)) + 1
  const shared = count === 0 ? previous : positionOf((entries[count - 1] as MarkEntry).mark)
  const index = marks.find(shared.term, shared.minor)
  const spanEnd = marks.spanEnd(index, endOffset)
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
    return { matched: endOf(matched, missing), change: { type: 'append', entries: missing, from: offset } }
  if (comparePositions(matched, agreed) < 0) return null
  const next = leadingMarks(missing)
  return {
    matched: endOf(matched, next),
    change: { type: 'cut', keep: matched, marks: next.map(({ mark }) => mark) },
  }
}

function hasMark({ marks }: ReplicatedLog, { term, minor, startOffset }: Mark): boolean {
  const index = marks.find(term, minor)
  return index >= 0 && marks.at(index).startOffset === startOffset
}

function positionOf({ term, minor, startOffset }: Mark): LogPosition {
  return { term, minor, offset: startOffset }
}

/** The marks before the first batch. */
export function leadingMarks(entries: readonly Entry[]): MarkEntry[] {
  const marks: MarkEntry[] = []
  for (const entry of entries) {
    if (entry.type !== 'mark') break
    marks.push(entry)
  }
  return marks
}

/** The position behind `entries`, which follow on `position`. */
export function endOf(position: LogPosition, entries: readonly Entry[]): LogPosition {
  let { term, minor, offset } = position
  for (const entry of entries) {
    if (entry.type === 'mark') ({ term, minor } = entry.mark)
    else offset = entry.to
  }
  return { term, minor, offset }
}

/**
 * Where a log that does not contain `previous` may still agree with the leader's: the end of its last mark that is not after that
 * of `previous`. null: the log was never filled, or begins behind.
 */
export function agreementHint(log: ReplicatedLog, previous: LogPosition): LogPosition | null {
  assert(
    !contains(log, previous),
    'the search for the point where two Raft logs diverge must start at a position that the local log does not contain',
  )
  const { marks } = log
  const index = marks.floor(previous.term, previous.minor)
  if (index < 0 || marks.at(index).term < 0) return null
  const { term, minor } = marks.at(index)
  return { term, minor, offset: Math.max(log.startOffset, marks.spanEnd(index, log.endOffset)) }
}

/** Bytes of batches in `entries`. */
export function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + (entry.type === 'mark' ? 0 : entry.bytes.length), 0)
}

/** The last position that a leader's log and one that agrees with it at `hint`, or before, can have in common. */
export function agreementWith({ marks, endOffset }: ReplicatedLog, hint: LogPosition | null): LogPosition {
  if (hint === null) return { term: -1, minor: 0, offset: 0 }
  const index = marks.floor(hint.term, hint.minor)
  if (index < 0) return hint
  const { term, minor } = marks.at(index)
  const spanEnd = marks.spanEnd(index, endOffset)
  const isSame = term === hint.term && minor === hint.minor
  return { term, minor, offset: isSame ? Math.min(hint.offset, spanEnd) : spanEnd }
}
