import { getOrCreate } from '../../base/collections.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { type Uuid, uuidToString } from '../../base/uuid.ts'
import { batchBaseOffset } from '../../protocol/record-batch.ts'
import { hasOtherVoters } from '../../raft/model/term-marks.ts'
import { throwIfEncryptedSegment } from '../encryption/unencrypted-directory.ts'
import type { DiskContext } from '../files/disk-space-monitor.ts'
import {
  formatFileOffset,
  isWalName,
  PARTITION_METADATA_NAME,
  parentDirectory,
  parseFileOffset,
  parsePartitionName,
  partitionName,
} from '../files/file-names.ts'
import { type FileSystem, type OpenFile, withFile, writeFully } from '../files/file-system.ts'
import { forEachConcurrently } from '../files/for-each-concurrently.ts'
import { retryOnExhaustion } from '../files/retry-on-exhaustion.ts'
import {
  asFatalError,
  isCorruptOrUnreadable,
  isResourceExhaustion,
  nullIfDamaged,
  nullIfMissing,
  StorageError,
} from '../files/storage-error.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { heldPath, isHeldPath, writeHeldEntries } from './held-entries.ts'
import {
  decodeRounds,
  isTruncatedAfter,
  PAGE_BYTES,
  ROUND_HEADER_BYTES,
  SALT_BYTES,
  type StoredEntry,
  type StoredRound,
  saltOf,
} from './wal-format.ts'
import { listNeededWalFiles, removeWalMarker } from './wal-marker.ts'

/** A power failure leaves one run of a segment to restore. More are damage, and must not use up its key streams. */
const NEW_KEY_STREAMS_MAX = 8

const ANY_LOSS = 'the last acknowledged records of any partition, which only the write-ahead log may have had'

/** Throws `error`, unless the caller accepts the loss. */
type GiveUp = (error: StorageError, description: string) => void

interface StoredFile {
  readonly path: string
  readonly rounds: readonly StoredRound[]
  /** The position of a read error that may hide rounds after the last valid one. */
  readonly unreadableTail: number | undefined
  /** Whether a read error may hide any round. */
  readonly hasReadError: boolean
  /** Whether rounds after the last valid one may be missing, in a way that no torn write explains. */
  readonly isTruncated: boolean
}

/** The valid entries for one segment, in the order in which they were written. */
interface SegmentEntries {
  /** Null if the journal is lost. */
  readonly group: JournalGroup | null
  readonly entries: StoredEntry[]
}

interface ReplayOptions {
  /** Whether to continue without rounds that may return, or whose partitions are unknown. */
  readonly acceptsLoss: boolean
  /** Whether to wait if the disk is full. */
  readonly waitsForSpace: boolean
  /** Rejects if the directory with the log's name belongs to another log. */
  checkOwner(group: JournalGroup): Promise<void>
  /** Returns the topic ID that a partition directory stores. */
  readTopicId(name: string): Promise<Uuid | null>
}

/** Records that a replay has given up, and that it would have refused to give up without `acceptsLoss`. */
export interface WalLoss {
  /** The WAL file, or the data directory. */
  readonly path: string
  /** The position of the damage in the file, if it is known. */
  readonly position?: number
  /** What is given up, for the operator. */
  readonly description: string
}

/** Returns the paths of the WAL files in a data directory. A clean shutdown leaves only held files. */
export async function listWalFiles(fileSystem: FileSystem, directory: string): Promise<string[]> {
  return (await fileSystem.list(directory)).filter(isWalName).map((name) => `${directory}/${name}`)
}

/**
 * Writes the batches in the write-ahead log to their segments, syncs those, and deletes the WAL. Call it before any log is
 * opened, with the directory's lock. It can be interrupted and repeated.
 *
 * If rounds are damaged, the journal records how far each log may have acknowledged. Log recovery then verifies the segment,
 * and treats what is missing like any other lost records. If the only replica of a segment is absent or unreadable, its
 * entries move to a held file, for a later replay.
 * @returns The losses that `acceptsLoss` has allowed. Empty if that option had no effect.
 * @throws StorageError `corrupt` if it is unknown which logs a damaged round or a missing or truncated file covered, if a
 * read error may hide the only copy of a record, or if both the journal and a segment are missing
 */
export async function replayWal(
  context: DiskContext & { readonly journal: Journal },
  directory: string,
  options: ReplayOptions,
): Promise<WalLoss[]> {
  const { fileSystem, journal, logger } = context
  const losses: WalLoss[] = []
  const giveUp: GiveUp = (error, description) => {
    if (!options.acceptsLoss) throw error
    losses.push({
      path: error.path,
      ...(error.position === null ? {} : { position: error.position }),
      description,
    })
  }
  const paths = await listWalFiles(fileSystem, directory)
  const needed = await listNeededWalFiles(fileSystem, directory)
  const missing = needed.filter((path) => !paths.includes(path))
  if (paths.length + missing.length === 0) return losses
  // The rebuild of a lost journal trusts the files that it finds.
  if (!journal.endsWithCleanShutdown && journal.lastLsn > 0)
    for (const path of missing) giveUp(unknownLossError(path, 'missing', 'put the file back'), ANY_LOSS)
  const sharedPaths = paths.filter((path) => !isHeldPath(path))
  // A version without a WAL, or a repeated copy of the directory, has left these files. The segments may have changed since.
  const files = journal.endsWithCleanShutdown ? [] : await readFiles(fileSystem, sharedPaths, needed)
  const damage = findDamage(files)
  if (damage?.isAttributed === false) {
    const { path, position } = damage
    if (files.some((file) => file.path === path && file.isTruncated))
      giveUp(
        unknownLossError(path, 'truncated', 'put a complete copy of the file back', { position }),
        ANY_LOSS,
      )
    else
      giveUp(
        unknownLossError(
          path,
          'corrupt or unreadable',
          'after a temporary disk error, start the broker again',
          { position },
        ),
        ANY_LOSS,
      )
  }
  const held = await readHeldEntries(fileSystem, paths.filter(isHeldPath), journal)
  const entries = files
    .flatMap(({ rounds }) => rounds)
    .flatMap((round) => round.entries)
    .concat(...held.values())
  const segments =
    journal.lastLsn === 0
      ? await groupWithoutJournal(entries, context, directory, options, giveUp)
      : groupBySegment(entries, journal, directory)
  if (damage !== null) {
    if (damage.isAttributed) checkOnlyCopyIsReadable(files, segments, giveUp)
    const { path, position } = damage
    logger.error('the write-ahead log is corrupt; verifying the partitions that it covers', {
      path,
      position,
    })
  }
  const toHold = await replaySegments(context, directory, segments, damage !== null, options)
  for (const [path, lists] of toHold)
    await retryWrite(context, path, options, () =>
      writeHeldEntries(context, path, held.has(path) ? null : lists.flat()),
    )
  if (toHold.size > 0) await fileSystem.syncDirectory(directory)
  await journal.durable(journal.lastLsn)
  // A held file that was unreadable may be readable at the next start.
  const unread = [...journal.groups.values()]
    .flatMap(({ ref, damagedFrom }) => (damagedFrom === null ? [] : heldPath(directory, ref)))
    .filter((path) => !held.has(path))
  for (const path of [...sharedPaths, ...missing]) await removeWalMarker(fileSystem, path)
  for (const path of paths) if (!toHold.has(path) && !unread.includes(path)) await fileSystem.unlink(path)
  await fileSystem.syncDirectory(directory)
  logger.info('write-ahead log replayed', { path: directory, segments: segments.size })
  return losses
}

/** Resolves to the entries that must be held, by the path of their held file. */
async function replaySegments(
  context: DiskContext & { readonly journal: Journal },
  directory: string,
  segments: ReadonlyMap<string, SegmentEntries>,
  isWalDamaged: boolean,
  options: ReplayOptions,
): Promise<Map<string, StoredEntry[][]>> {
  const { fileSystem, environment, journal } = context
  const timeSlice = new TimeSlice(environment)
  await fileSystem.withBlockingIo(() =>
    forEachConcurrently([...segments], timeSlice, async ([path, { group }]) => {
      if (group !== null) await options.checkOwner(group)
      await throwIfEncryptedSegment(fileSystem, path)
    }),
  )
  const toHold = new Map<string, StoredEntry[][]>()
  await forEachConcurrently([...segments], timeSlice, async ([path, segment]) => {
    if (isWalDamaged) requireVerification(journal, segment)
    const replay = async () => {
      const isDone = await replaySegment(context, path, segment).catch((error: unknown) => {
        if (isCorruptOrUnreadable(error)) return false
        nullIfMissing(error)
        return mayBeDeleted(fileSystem, path, segment)
      })
      if (isDone) return
      // The operator may put the file back, or repair its mount.
      requireVerification(journal, segment)
      const { group } = segment
      if (
        group !== null &&
        group.damagedFrom !== null &&
        !hasOtherVoters(group.marks.last(), group.replicaId)
      )
        getOrCreate(toHold, heldPath(directory, group.ref), () => []).push(segment.entries)
    }
    await retryWrite(context, path, options, replay)
  })
  return toHold
}

/** A read error can be temporary, and a replay deletes the WAL. A log with other replicas does not depend on it. */
function checkOnlyCopyIsReadable(
  files: readonly StoredFile[],
  segments: ReadonlyMap<string, SegmentEntries>,
  giveUp: GiveUp,
): void {
  const file = files.find(({ hasReadError }) => hasReadError)
  if (file === undefined) return
  for (const [path, { group }] of segments) {
    if (group === null || hasOtherVoters(group.marks.last(), group.replicaId)) continue
    const message =
      'the write-ahead log is unreadable, and may have the only copy of acknowledged records: ' +
      'after a temporary disk error, start the broker again. Otherwise, give up the unreadable part for all partitions ' +
      `with 'millrace log repair ${parentDirectory(path)} --accept-loss --yes', and repair any other that the broker then reports`
    giveUp(
      new StorageError('corrupt', file.path, message),
      'the records in the unreadable part of the write-ahead log',
    )
    return
  }
}

/**
 * Resolves to whether the broker may have deleted a missing segment with all its records. On a full disk, that needs no
 * fence, and the WAL can have a failed write at the log start offset.
 */
async function mayBeDeleted(
  fileSystem: FileSystem,
  path: string,
  { group, entries }: SegmentEntries,
): Promise<boolean> {
  const start = group?.startOffset ?? 0
  const isLive = ({ bytes, baseOffset }: StoredEntry) =>
    bytes.length > 0 && (baseOffset >= start || batchBaseOffset(bytes, 0) > start)
  if (entries.some(isLive)) return false
  return (await fileSystem.stat(`${parentDirectory(path)}/${PARTITION_METADATA_NAME}`)) !== null
}

async function retryWrite(
  { environment, health }: DiskContext,
  path: string,
  { waitsForSpace }: ReplayOptions,
  write: () => Promise<void>,
): Promise<void> {
  const attempt = () =>
    write().catch((error: unknown) => {
      // This lets the disk space monitor release its reserve.
      if (isResourceExhaustion(error)) health.reportExhaustion(path, error.kind)
      throw error
    })
  await retryOnExhaustion(environment, attempt, () => !waitsForSpace)
  health.clearExhaustion(path)
}

function unknownLossError(
  path: string,
  state: string,
  remedy: string,
  details?: { position: number },
): StorageError {
  const message =
    `the write-ahead log is ${state}, and the last acknowledged records of any partition may be lost: ${remedy}. ` +
    "Otherwise, in a cluster, replace this broker's disk, and keep the old one until the cluster is healthy. " +
    `On a single broker, run 'millrace log repair ${parentDirectory(path)} --accept-loss --yes'`
  return new StorageError('corrupt', path, message, details)
}

/** Returns the WAL files, oldest first. */
async function readFiles(
  fileSystem: FileSystem,
  paths: readonly string[],
  needed: readonly string[],
): Promise<StoredFile[]> {
  const files: StoredFile[] = []
  for (const path of paths) {
    const { bytes, unreadable } = await withFile(fileSystem, path, 'read', readReadablePages)
    const rounds = decodeRounds(path, bytes, fileSystem.cipher)
    const end = rounds.at(-1)?.end ?? 0
    const hasPartialRound = saltOf(path).equals(bytes.subarray(end, end + SALT_BYTES))
    const unreadableTail = unreadable.find((at) => at === end || (at > end && hasPartialRound))
    const hasReadError = unreadableTail !== undefined || unreadable.some((at) => at < end)
    // A marker shows that the first round was durable, with the space after it.
    const hasLostFirstWrite =
      needed.includes(path) &&
      (rounds.length === 0 ? !hasReadError : bytes.length < rounds[0]!.end + ROUND_HEADER_BYTES)
    const isTruncated =
      hasLostFirstWrite || (rounds.length > 0 && isTruncatedAfter(rounds.at(-1)!, bytes, saltOf(path)))
    files.push({ path, rounds, unreadableTail, hasReadError, isTruncated })
  }
  return files.sort((a, b) => (a.rounds[0]?.number ?? 0) - (b.rounds[0]?.number ?? 0))
}

/** Returns the entries of the valid held files, by path. A log that is no longer damaged may have changed since. */
async function readHeldEntries(fileSystem: FileSystem, paths: readonly string[], journal: Journal) {
  const held = new Map<string, readonly StoredEntry[]>()
  for (const path of paths) {
    const { bytes } = await withFile(fileSystem, path, 'read', readReadablePages)
    const [round] = decodeRounds(path, bytes, fileSystem.cipher, Buffer.from(bytes.subarray(0, SALT_BYTES)))
    if (round?.position === 0 && journal.groups.get(round.entries[0]!.ref)?.damagedFrom !== null)
      held.set(path, round.entries)
  }
  return held
}

/** Reads a whole file. A page with a bad sector reads as zeros, and `unreadable` has its position. */
async function readReadablePages(file: OpenFile): Promise<{ bytes: Buffer; unreadable: number[] }> {
  const bytes = Buffer.alloc(await file.byteLength())
  const unreadable: number[] = []
  if ((await file.read(bytes, 0).catch(nullIfDamaged)) !== null) return { bytes, unreadable }
  for (let at = 0; at < bytes.length; at += PAGE_BYTES)
    if ((await file.read(bytes.subarray(at, at + PAGE_BYTES), at).catch(nullIfDamaged)) === null)
      unreadable.push(at)
  return { bytes, unreadable }
}

/**
 * Finds the last valid round that follows a lost one. A round starts only after the previous one is durable, so that loss
 * is not a torn write. The next round shows the logs of one lost round, and a summary those of all.
 */
function findDamage(files: readonly StoredFile[]) {
  // A read error or a truncation is not a torn write either, and no later round shows what it hides.
  for (const { path, rounds, unreadableTail, isTruncated } of files)
    if ((unreadableTail !== undefined || isTruncated) && (rounds.length === 0 || path === files.at(-1)!.path))
      return { path, position: unreadableTail ?? rounds.at(-1)?.end ?? 0, isAttributed: false }
  let damage: { path: string; position: number } | null = null
  let isAttributed = true
  let previous: number | null = null
  for (const { path, rounds } of files)
    for (const { number, position, hasSummary } of rounds) {
      if (previous === null ? position > 0 : number !== previous + 1) {
        damage = { path, position }
        isAttributed &&= previous === number - 2
      }
      isAttributed ||= hasSummary
      previous = number
    }
  return damage && { ...damage, isAttributed }
}

/** Returns the entries by segment path, without those of deleted logs and earlier epochs. */
function groupBySegment(
  entries: readonly StoredEntry[],
  journal: Journal,
  directory: string,
): Map<string, SegmentEntries> {
  const segments = new Map<string, SegmentEntries>()
  const latest = new Map<number, StoredEntry[]>()
  for (const entry of entries) {
    const group = journal.groups.get(entry.ref)
    if (group === undefined || entry.epoch < group.walEpoch) continue
    // A rebuilt journal, or that of another broker, uses the same IDs for other logs.
    if (entry.topicId !== group.topicId || entry.partition !== group.partition) continue
    if (latest.get(entry.ref)?.[0]?.baseOffset !== entry.baseOffset) {
      const path = `${directory}/${partitionName(group.topic, group.partition)}/${formatFileOffset(entry.baseOffset)}.log`
      latest.set(entry.ref, getOrCreate(segments, path, () => ({ group, entries: [] })).entries)
    }
    latest.get(entry.ref)!.push(entry)
  }
  return segments
}

/**
 * Returns the entries for the last segment of each partition directory. Only a single broker starts without its journal. It
 * never truncates an intact log, so its entries become obsolete by a roll or a deletion, which the files show.
 */
async function groupWithoutJournal(
  entries: readonly StoredEntry[],
  { fileSystem }: DiskContext,
  directory: string,
  { readTopicId }: ReplayOptions,
  giveUp: GiveUp,
): Promise<Map<string, SegmentEntries>> {
  const byPlace = new Map<string, StoredEntry[]>()
  for (const entry of entries)
    getOrCreate(byPlace, `${entry.topicId} ${entry.partition} ${entry.baseOffset}`, () => []).push(entry)
  const segments = new Map<string, SegmentEntries>()
  const absent = new Map(entries.map((entry) => [`${entry.topicId} ${entry.partition}`, entry]))
  for (const name of await fileSystem.list(directory)) {
    const parsed = parsePartitionName(name)
    const topicId = parsed && (await readTopicId(name))
    if (!topicId) continue
    const last =
      (await fileSystem.list(`${directory}/${name}`)).findLast((file) => file.endsWith('.log')) ?? ''
    const key = `${topicId} ${parsed.partition}`
    const baseOffset = parseFileOffset(last, '.log') ?? -1
    if (baseOffset >= (absent.get(key)?.baseOffset ?? 0)) absent.delete(key)
    const found = byPlace.get(`${key} ${baseOffset}`)
    if (found === undefined) continue
    const { ref, epoch } = found.at(-1)!
    const current = found.filter((entry) => entry.ref === ref && entry.epoch === epoch)
    segments.set(`${directory}/${name}/${last}`, { group: null, entries: current })
  }
  // Only the journal distinguishes lost files from deleted ones, whose records must not be kept.
  if (absent.size > 0)
    giveUp(
      absentSegmentsError(directory, [...absent.values()]),
      'the records in the write-ahead log whose partition directory or segment is missing',
    )
  return segments
}

function absentSegmentsError(directory: string, entries: readonly StoredEntry[]): StorageError {
  const places = entries.map(
    ({ topicId, partition, endOffset }) =>
      `partition ${partition} of topic ID ${uuidToString(topicId)} before offset ${endOffset}`,
  )
  const message =
    'cannot rebuild the journal, because the write-ahead log has records whose partition directory or segment is missing ' +
    `(${places.join(', ')}): put the files back. If they were deleted or are lost, discard these records with ` +
    `'millrace log repair ${directory} --accept-loss --yes'`
  return new StorageError('corrupt', directory, message)
}

/** Makes log recovery check the CRCs in the segment, and expect all records that the WAL mentions. */
function requireVerification(journal: Journal, { group, entries }: SegmentEntries): void {
  if (group === null || group.isResetting) return
  const { baseOffset, endOffset } = entries.at(-1)!
  const end = Math.min(endOffset, group.pendingTruncationOffset ?? endOffset)
  if (end <= group.startOffset) return
  const from = Math.min(baseOffset, group.damagedFrom ?? baseOffset)
  const { term, minor } = group.marks.at(group.marks.indexAt(end - 1))
  journal.append({ type: 'damage', ref: group.ref, from, claim: { term, minor, offset: end } })
}

/** Resolves to false if the file cannot take the entries. */
function replaySegment(
  { fileSystem, journal }: { readonly fileSystem: FileSystem; readonly journal: Journal },
  path: string,
  segment: SegmentEntries,
): Promise<boolean> {
  return withFile(fileSystem, path, 'update', async (file) => {
    // A file that has lost its encryption header passes for a plain one.
    if (segment.entries.some(({ isEncrypted }) => isEncrypted) && !(await file.isEncrypted?.())) return false
    let keyStreamCount = 0
    for (const { position, parts } of contiguousRuns(segment.entries)) {
      if (keyStreamCount === NEW_KEY_STREAMS_MAX) {
        requireVerification(journal, segment)
        break
      }
      if (position > (await file.byteLength())) {
        // The file has lost synced bytes. The write leaves a hole, which must not pass for a torn write.
        requireVerification(journal, segment)
        await journal.durable(journal.lastLsn)
      }
      if (await restoreBytes(file, parts, position)) keyStreamCount++
    }
    await file.sync().catch((error: unknown) => Promise.reject(asFatalError(error, path)))
    return true
  })
}

/** Joins adjacent entries. A large write, which bypasses the WAL, lies between two runs. */
function contiguousRuns(entries: readonly StoredEntry[]): { position: number; parts: Buffer[] }[] {
  const runs: { position: number; parts: Buffer[] }[] = []
  let end = -1
  for (const { position, bytes } of entries) {
    if (bytes.length === 0) continue
    if (position !== end) runs.push({ position, parts: [] })
    runs.at(-1)!.parts.push(bytes)
    end = position + bytes.length
  }
  return runs
}

/**
 * Writes `parts` even if the file has them: after a failed fsync, they can be in the page cache only. An encrypted file
 * has a limited number of key streams, so bytes that it has keep theirs. Resolves to whether it needed a new one.
 */
async function restoreBytes(file: OpenFile, parts: readonly Buffer[], position: number): Promise<boolean> {
  let intactCount = 0
  let intactBytes = 0
  if (file.writeBack !== undefined) {
    const buffer = Buffer.allocUnsafe(parts.reduce((sum, part) => sum + part.length, 0))
    const stored = buffer.subarray(0, (await file.read(buffer, position).catch(nullIfDamaged)) ?? 0)
    for (const part of parts) {
      if (!part.equals(stored.subarray(intactBytes, intactBytes + part.length))) break
      intactCount++
      intactBytes += part.length
    }
    if (intactBytes > 0) await file.writeBack(stored.subarray(0, intactBytes), position)
  }
  await writeFully(file, parts.slice(intactCount), position + intactBytes)
  return file.writeBack !== undefined && intactCount < parts.length
}
