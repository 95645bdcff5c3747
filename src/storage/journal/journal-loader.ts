import { JOURNAL_NAME, JOURNAL_SNAPSHOT_NAME } from '../files/file-names.ts'
import { type FileSystem, readWhole } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { applyRecord, decodeFrame, type JournalGroup } from './journal-record.ts'
import { decodeSnapshot } from './journal-snapshot.ts'
import { readLsnFile } from './lsn-file.ts'

export interface LoadedJournal {
  readonly groups: Map<number, JournalGroup>
  readonly lastLsn: number
  readonly nextRef: number
  readonly wasClosed: boolean
  /** The position behind the last whole frame of the current journal. */
  readonly end: number
  /** Whether something else than zeros follows. */
  readonly hasTornEnd: boolean
  /** Frames that may not have been synced when they were last written, and where they start. */
  readonly syncedEnd: number
  readonly tail: Buffer
}

/** Frames of one journal file up to its torn end. */
interface ReadFile {
  readonly end: number
  readonly hasTornEnd: boolean
  readonly lastStart: number
}

interface State {
  groups: Map<number, JournalGroup>
  lsn: number
  nextRef: number
  wasClosed: boolean
}

/**
 * Reads snapshot and journals of a directory. The generation before is looked at where the newest can't be read or
 * was being replaced. Changes nothing on the disk.
 */
export async function loadJournal(fileSystem: FileSystem, directory: string): Promise<LoadedJournal> {
  // Read first, because a running broker advances both files.
  const lsnMin = await readLsnFile(fileSystem, directory)
  const [snapshot, oldSnapshot, journal, oldJournal] = await Promise.all(
    [JOURNAL_SNAPSHOT_NAME, `${JOURNAL_SNAPSHOT_NAME}.old`, JOURNAL_NAME, `${JOURNAL_NAME}.old`].map((name) =>
      readWhole(fileSystem, `${directory}/${name}`),
    ),
  )
  const state = baseState(directory, snapshot!, oldSnapshot!)
  const path = `${directory}/${JOURNAL_NAME}`
  if (oldJournal !== null) readFrames(oldJournal!, `${path}.old`, state)
  const bytes = journal ?? Buffer.alloc(0)
  const read = readFrames(bytes, path, state)
  for (const { marks } of state.groups.values()) marks.dropEmptyTerms()
  const exists = journal !== null || state.lsn > 0
  if (exists && state.lsn < lsnMin)
    throw new StorageError(
      'corrupt',
      path,
      `the journal is truncated or outdated: it ends at record ${state.lsn}, but had reached record ${lsnMin}`,
    )
  return {
    groups: state.groups,
    lastLsn: state.lsn,
    nextRef: state.nextRef,
    wasClosed: state.wasClosed,
    end: read.end,
    hasTornEnd: read.hasTornEnd,
    syncedEnd: read.lastStart,
    tail: Buffer.from(bytes.subarray(read.lastStart, read.end)),
  }
}

function baseState(directory: string, snapshot: Buffer | null, oldSnapshot: Buffer | null): State {
  for (const bytes of [snapshot, oldSnapshot]) {
    const decoded = bytes === null ? null : decodeSnapshot(bytes)
    if (decoded === null) continue
    const { groups, lsn, nextRef } = decoded
    return { groups, lsn, nextRef, wasClosed: false }
  }
  if (snapshot !== null || oldSnapshot !== null) {
    throw new StorageError(
      'corrupt',
      `${directory}/${JOURNAL_SNAPSHOT_NAME}`,
      'all journal snapshots are corrupt (the journal stores Raft state)',
    )
  }
  return { groups: new Map(), lsn: 0, nextRef: 1, wasClosed: false }
}

function readFrames(bytes: Buffer, path: string, state: State): ReadFile {
  let at = 0
  let lastStart = 0
  let syncedLsn = -1
  for (;;) {
    const frame = decodeFrame(bytes, at)
    if (frame === null) break
    if (frame.syncedLsn !== syncedLsn) {
      syncedLsn = frame.syncedLsn
      lastStart = at
    }
    if (frame.lsn > state.lsn + 1) {
      throw new StorageError(
        'corrupt',
        path,
        `Raft state journal record ${state.lsn + 1} is missing; the next record is ${frame.lsn}`,
        {
          position: at,
        },
      )
    }
    if (frame.lsn === state.lsn + 1) {
      applyRecord(state.groups, frame.record)
      state.lsn = frame.lsn
      state.wasClosed = frame.record.type === 'clean'
      if (frame.record.type === 'create') state.nextRef = Math.max(state.nextRef, frame.record.ref + 1)
    }
    at += frame.byteLength
  }
  const hasTornEnd = !isZero(bytes, at)
  if (hasTornEnd) refuseDamage(bytes, at, path, state.lsn)
  return { end: at, hasTornEnd, lastStart }
}

function isZero(bytes: Buffer, from: number): boolean {
  const { length } = bytes
  // Each byte is as the one before it.
  return (
    from === length || (bytes[from] === 0 && bytes.compare(bytes, from, length - 1, from + 1, length) === 0)
  )
}

/**
 * A frame behind the broken one was written either with it, before any of them was synced (a torn write), or after it
 * had been synced: then something that counted is gone.
 */
function refuseDamage(bytes: Buffer, brokenAt: number, path: string, lastLsn: number): void {
  for (let at = brokenAt + 1; at < bytes.length; at++) {
    if (bytes[at] === 0 && bytes[at + 1] === 0 && bytes[at + 2] === 0 && bytes[at + 3] === 0) continue
    const frame = decodeFrame(bytes, at)
    if (frame === null || frame.syncedLsn <= lastLsn) continue
    throw new StorageError(
      'corrupt',
      path,
      `a Raft state journal record that was already fsynced is corrupt; the next valid record has sequence number ${frame.lsn}`,
      {
        position: brokenAt,
      },
    )
  }
}
