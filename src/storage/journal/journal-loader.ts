import { isZero } from '../../base/bytes.ts'
import { JOURNAL_NAME, JOURNAL_SNAPSHOT_NAME, partitionName } from '../files/file-names.ts'
import { type FileSystem, readFileIfExists } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { applyJournalRecord, decodeJournalFrame, type JournalGroup } from './journal-record.ts'
import { decodeJournalSnapshot } from './journal-snapshot.ts'
import { readLsnFile } from './lsn-file.ts'

/** The state recovered from the Raft journal, and the file position at which writing continues. */
export interface LoadedJournal extends Readonly<ReplayState>, FileReplayResult {}

/** The extent of the valid frames in one journal file. */
interface FileReplayResult {
  /** The byte position after the last valid frame in the current journal file. */
  readonly endPosition: number
  /** Whether non-zero bytes from an interrupted write follow the last valid frame. */
  readonly hasTornTail: boolean
  /**
   * The byte position at which `tail` starts. `tail` holds the frames of the last write, which may not be
   * fsynced.
   */
  readonly syncedEnd: number
  readonly tail: Buffer
}

interface ReplayState {
  groups: Map<number, JournalGroup>
  lastLsn: number
  nextRef: number
  wasCleanShutdown: boolean
}

/**
 * Reads the Raft journal of a data directory: loads the snapshot, then replays the journal files. The `.old`
 * files cover a newest snapshot that is corrupt or was being replaced. Does not write to disk.
 * @throws StorageError `corrupt` if durable records are missing or invalid
 */
export async function loadJournal(fileSystem: FileSystem, directory: string): Promise<LoadedJournal> {
  // Read `raft.lsn` before the journal, because a running broker advances both files.
  const lsnMin = await readLsnFile(fileSystem, directory)
  const [snapshot, oldSnapshot, journal, oldJournal] = await Promise.all(
    [JOURNAL_SNAPSHOT_NAME, `${JOURNAL_SNAPSHOT_NAME}.old`, JOURNAL_NAME, `${JOURNAL_NAME}.old`].map((name) =>
      readFileIfExists(fileSystem, `${directory}/${name}`),
    ),
  )
  const state = stateFromSnapshot(directory, snapshot!, oldSnapshot!)
  const path = `${directory}/${JOURNAL_NAME}`
  if (oldJournal !== null) replayFrames(oldJournal!, `${path}.old`, state)
  const bytes = journal ?? Buffer.alloc(0)
  const replayed = replayFrames(bytes, path, state)
  for (const { marks } of state.groups.values()) marks.dropEmptyTerms()
  const exists = journal !== null || state.lastLsn > 0
  if (exists && state.lastLsn < lsnMin)
    throw new StorageError(
      'corrupt',
      path,
      `the journal is truncated or outdated: it ends at record ${state.lastLsn}, but had reached record ${lsnMin}`,
    )
  return { ...state, ...replayed }
}

/** Returns a journal's Raft groups by `<topic>-<partition>`. */
export function groupsByPartitionName(journal: { groups: ReadonlyMap<number, JournalGroup> } | null) {
  const groups = [...(journal?.groups.values() ?? [])]
  return new Map(groups.map((group) => [partitionName(group.topic, group.partition), group]))
}

function stateFromSnapshot(
  directory: string,
  snapshot: Buffer | null,
  oldSnapshot: Buffer | null,
): ReplayState {
  for (const bytes of [snapshot, oldSnapshot]) {
    const decoded = bytes === null ? null : decodeJournalSnapshot(bytes)
    if (decoded === null) continue
    const { groups, lsn, nextRef } = decoded
    return { groups, lastLsn: lsn, nextRef, wasCleanShutdown: false }
  }
  if (snapshot !== null || oldSnapshot !== null) {
    throw new StorageError(
      'corrupt',
      `${directory}/${JOURNAL_SNAPSHOT_NAME}`,
      'all journal snapshots are corrupt (the journal stores Raft state)',
    )
  }
  return { groups: new Map(), lastLsn: 0, nextRef: 1, wasCleanShutdown: false }
}

function replayFrames(bytes: Buffer, path: string, state: ReplayState): FileReplayResult {
  let at = 0
  let lastWritePosition = 0
  let syncedLsn = -1
  for (;;) {
    const frame = decodeJournalFrame(bytes, at)
    if (frame === null) break
    if (frame.syncedLsn !== syncedLsn) {
      syncedLsn = frame.syncedLsn
      lastWritePosition = at
    }
    if (frame.lsn > state.lastLsn + 1) {
      const message = `Raft state journal record ${state.lastLsn + 1} is missing; the next record is ${frame.lsn}`
      throw new StorageError('corrupt', path, message, { position: at })
    }
    if (frame.lsn === state.lastLsn + 1) {
      applyJournalRecord(state.groups, frame.record)
      state.lastLsn = frame.lsn
      state.wasCleanShutdown = frame.record.type === 'clean'
      if (frame.record.type === 'create') state.nextRef = Math.max(state.nextRef, frame.record.ref + 1)
    }
    at += frame.byteLength
  }
  const hasTornTail = !isZero(bytes, at, bytes.length)
  if (hasTornTail) checkNoSyncedFrameLost(bytes, at, path, state.lastLsn)
  const tail = Buffer.from(bytes.subarray(lastWritePosition, at))
  return { endPosition: at, hasTornTail, syncedEnd: lastWritePosition, tail }
}

/**
 * Distinguishes a torn write from corruption by searching for valid frames after an invalid frame. Frames
 * from the same unsynced write are harmless.
 * @throws StorageError `corrupt` if a later frame shows that the invalid frame had already been fsynced
 */
function checkNoSyncedFrameLost(bytes: Buffer, invalidPosition: number, path: string, lastLsn: number): void {
  for (let at = invalidPosition + 1; at < bytes.length; at++) {
    if (bytes[at] === 0 && bytes[at + 1] === 0 && bytes[at + 2] === 0 && bytes[at + 3] === 0) continue
    const frame = decodeJournalFrame(bytes, at)
    if (frame === null || frame.syncedLsn <= lastLsn) continue
    const message = `a Raft state journal record that was already fsynced is corrupt; the next valid record has sequence number ${frame.lsn}`
    throw new StorageError('corrupt', path, message, { position: invalidPosition })
  }
}
