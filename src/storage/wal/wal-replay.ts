import { getOrCreate } from '../../base/collections.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { type Uuid, uuidToString } from '../../base/uuid.ts'
import { hasOtherVoters } from '../../raft/model/term-marks.ts'
import { throwIfEncryptedSegment } from '../encryption/unencrypted-directory.ts'
import type { DiskContext } from '../files/disk-space-monitor.ts'
import {
  formatFileOffset,
  isWalName,
  parentDirectory,
  parseFileOffset,
  parsePartitionName,
  partitionName,
} from '../files/file-names.ts'
import type { FileSystem } from '../files/file-system.ts'
import { forEachConcurrently } from '../files/for-each-concurrently.ts'
import { retryOnExhaustion } from '../files/retry-on-exhaustion.ts'
import { isResourceExhaustion, StorageError } from '../files/storage-error.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { HeldFileWriter, heldPath, isHeldPath, rewriteHeldFile } from './held-entries.ts'
import { type Run, RunBuffer } from './run-buffer.ts'
import { type RestoreContext, SegmentRestorer } from './segment-restorer.ts'
import type { WalEntry } from './wal-format.ts'
import { createLossMarker, listNeededWalFiles, removeWalMarker } from './wal-marker.ts'
import { findDamage, forEachEntry, type ScannedFile, scanWalFile, type WalDamage } from './wal-scan.ts'

/*
 * A replay reads the files three times, so that it keeps only state per segment: to find the valid rounds and any damage,
 * to find the segments, and to write them. It changes nothing before the third pass.
 */

interface ReplayOptions {
  /** Whether to continue without rounds that may return, or whose partitions are unknown. */
  readonly acceptsLoss: boolean
  /** Whether to wait if the disk is full. */
  readonly waitsForSpace: boolean
  /** Rejects if the directory with the log's name belongs to another log. */
  checkOwner(group: JournalGroup): Promise<void>
  /** Called for an invalid last round, which the replay discards. */
  readonly onTornWrite?: ((path: string, position: number) => void) | undefined
  /** Returns the topic ID that a partition directory stores. */
  readTopicId(name: string): Promise<Uuid | null>
}

/** Records that a replay has given up, and whose loss no journal record describes. */
export interface WalLoss {
  /** The WAL file, a segment, or the data directory. */
  readonly path: string
  /** The position of the damage in the file, if it is known. */
  readonly position?: number
  /** The records that are given up, in words for the operator. */
  readonly description: string
}

/** Returns the paths of the WAL files in a data directory. A clean shutdown leaves only held files. */
export async function listWalFiles(fileSystem: FileSystem, directory: string): Promise<string[]> {
  return (await fileSystem.list(directory)).filter(isWalName).map((name) => `${directory}/${name}`)
}

const ANY_LOSS = 'the last acknowledged records of any partition, which only the write-ahead log may have had'

/**
 * Writes the batches in the write-ahead log to their segments, syncs those, and deletes the WAL. Call it before any log is
 * opened, with the directory's lock. It can be interrupted and repeated.
 *
 * If rounds are damaged, it verifies the parts of the segments that they may have covered. If records are missing there,
 * the journal records how far the log may have acknowledged, and log recovery treats them like any other lost records. If
 * the only replica of a segment is absent or unreadable, its entries move to a held file, for a later replay. After a loss
 * that no journal record describes, the next start skips Raft terms.
 * @returns The losses that `acceptsLoss` has allowed, or that the rebuild of a lost journal accepts without it.
 * @throws StorageError `corrupt` if it is unknown which logs a damaged round or a missing or truncated file covered, if a
 * read error may hide the only copy of a record, or if both the journal and a segment are missing
 */
export function replayWal(
  context: ReplayContext,
  directory: string,
  options: ReplayOptions,
): Promise<WalLoss[]> {
  return context.fileSystem.withBlockingIo(() => new Replay(context, directory, options).run())
}

type ReplayContext = DiskContext & { readonly journal: Journal }

class Replay {
  readonly #context: ReplayContext & RestoreContext
  readonly #directory: string
  readonly #options: ReplayOptions
  readonly #hasJournal: boolean
  readonly #timeSlice: TimeSlice
  readonly #losses: WalLoss[] = []
  /** The WAL files, oldest first, and then the valid held files. */
  readonly #files: ScannedFile[] = []
  /** The segments to restore, by topic ID, partition and base offset. */
  readonly #segments = new Map<string, SegmentRestorer>()
  /** The result of the last lookup in `#segments` for each group ID. */
  readonly #recentSegments = new Map<number, SegmentRestorer | undefined>()
  readonly #validHeldPaths = new Set<string>()
  #hasLoggedWait = false

  constructor(context: ReplayContext, directory: string, options: ReplayOptions) {
    this.#context = { ...context, retryWrite: (path, write) => this.#retryWrite(path, write) }
    this.#directory = directory
    this.#options = options
    this.#hasJournal = context.journal.lastLsn > 0
    this.#timeSlice = new TimeSlice(context.environment)
  }

  async run(): Promise<WalLoss[]> {
    const { fileSystem, journal, logger } = this.#context
    const directory = this.#directory
    const paths = await listWalFiles(fileSystem, directory)
    const needed = await listNeededWalFiles(fileSystem, directory)
    const missing = needed.filter((path) => !paths.includes(path))
    if (paths.length + missing.length === 0) return []
    const sharedPaths = paths.filter((path) => !isHeldPath(path))
    // A version without a WAL, or a repeated copy of the directory, has left these files. The segments may have changed since.
    const damage = journal.endsWithCleanShutdown ? null : await this.#scan(sharedPaths, needed, missing)
    const unreadableFile = this.#files.find((file) => file.hasReadError)
    for (const path of paths.filter(isHeldPath)) await this.#scanHeld(path)
    const segments = await this.#findSegments(damage)
    if (damage?.isAttributed && unreadableFile) this.#checkOtherCopies(unreadableFile.path, segments)
    if (damage !== null)
      logger.error('the write-ahead log is corrupt; verifying the partitions that it covers', {
        path: damage.path,
        position: damage.position,
      })
    else this.#reportTornWrites()
    await forEachConcurrently(segments, this.#timeSlice, async ({ path, group }) => {
      if (group !== null) await this.#options.checkOwner(group)
      await throwIfEncryptedSegment(fileSystem, path)
    })
    await this.#forEachRun(segments, (segment, runs) => segment.write(runs))
    await forEachConcurrently(segments, this.#timeSlice, (segment) => segment.finish(damage))
    const incomplete = segments.filter((segment) => !segment.isComplete)
    const held = await this.#hold(incomplete)
    // The rebuild of a lost journal trusts the files that it finds.
    const isLossUnrecorded = !this.#hasJournal && (damage !== null || missing.length + incomplete.length > 0)
    if (isLossUnrecorded && this.#losses.length === 0)
      this.#losses.push({ path: missing[0] ?? damage?.path ?? incomplete[0]!.path, description: ANY_LOSS })
    if (this.#losses.length > 0)
      await this.#retryWrite(directory, () => createLossMarker(fileSystem, directory))
    await journal.durable(journal.lastLsn)
    // A held file that was unreadable may be readable at the next start.
    for (const { ref, damagedFrom } of journal.groups.values())
      if (damagedFrom !== null && !this.#validHeldPaths.has(heldPath(directory, ref)))
        held.add(heldPath(directory, ref))
    for (const path of [...sharedPaths, ...missing]) await removeWalMarker(fileSystem, path)
    for (const path of paths) if (!held.has(path)) await fileSystem.unlink(path)
    await fileSystem.syncDirectory(directory)
    logger.info('write-ahead log replayed', { path: directory, segments: segments.length })
    return this.#losses
  }

  #reportTornWrites(): void {
    for (const { path, tornTail: position } of this.#files) {
      if (position === null) continue
      this.#context.logger.warn('discarded an incomplete write of the write-ahead log', {
        path,
        position,
        action:
          'none after a crash; if the disk is faulty, check all partitions for the loss of their last records',
      })
      this.#options.onTornWrite?.(path, position)
    }
  }

  /** Throws `error`, unless the caller accepts the loss. */
  #giveUp(error: StorageError, description: string): void {
    if (!this.#options.acceptsLoss) throw error
    const { path, position } = error
    this.#losses.push({ path, ...(position !== null && { position }), description })
  }

  async #scan(paths: string[], needed: string[], missing: string[]): Promise<WalDamage | null> {
    const files = this.#files
    for (const path of this.#hasJournal ? missing : [])
      this.#giveUp(unknownLossError(path, 'missing', 'put the file back'), ANY_LOSS)
    for (const path of paths)
      files.push(await scanWalFile(this.#context.fileSystem, path, needed.includes(path)))
    files.sort((a, b) => (a.spans[0]?.firstNumber ?? 0) - (b.spans[0]?.firstNumber ?? 0))
    const damage = findDamage(files)
    if (damage?.isAttributed !== false) return damage
    const { path, position } = damage
    const [state, remedy] = files.some((file) => file.path === path && file.isTruncated)
      ? ['truncated', 'put a complete copy of the file back']
      : ['corrupt or unreadable', 'after a temporary disk error, start the broker again']
    this.#giveUp(unknownLossError(path, state, remedy, { position }), ANY_LOSS)
    return damage
  }

  /** Adds a held file if it is complete. A log that is no longer damaged may have changed since. */
  async #scanHeld(path: string): Promise<void> {
    const { fileSystem, journal } = this.#context
    const file = await scanWalFile(fileSystem, path, false)
    const group = journal.groups.get(Number(path.slice(path.lastIndexOf('.') + 1)))
    const [span] = file.spans
    if (span?.position !== 0 || !span.hasSummary || group?.damagedFrom === null) return
    this.#files.push(file)
    this.#validHeldPaths.add(path)
  }

  async #findSegments(damage: WalDamage | null): Promise<SegmentRestorer[]> {
    await forEachEntry(this.#context.fileSystem, this.#files, (entry, round, span) => {
      const group = this.#groupOf(entry)
      if (group === undefined) return null
      let segment = this.#segmentOf(entry)
      if (segment === undefined) {
        segment = new SegmentRestorer(this.#context, group, entry)
        if (group !== null) segment.path = this.#pathOf(partitionName(group.topic, group.partition), entry)
        this.#segments.set(keyOf(entry), segment)
      }
      const mayFollowLoss = !span.isHeld && span.firstNumber >= (damage?.firstNumberAfter ?? Infinity)
      segment.add(entry, round, span.isHeld, mayFollowLoss)
      return null
    })
    if (!this.#hasJournal) await this.#findPathsWithoutJournal()
    return [...this.#segments.values()].filter(({ path }) => path !== '')
  }

  /** Returns undefined for an entry of a deleted log or an earlier epoch, and null if the journal is lost. */
  #groupOf(entry: WalEntry): JournalGroup | null | undefined {
    if (!this.#hasJournal) return null
    const group = this.#context.journal.groups.get(entry.ref)
    // A rebuilt journal, or that of another broker, uses the same IDs for other logs.
    const isSameLog = entry.topicId === group?.topicId && entry.partition === group.partition
    return isSameLog && entry.epoch >= group.walEpoch ? group : undefined
  }

  #segmentOf(entry: WalEntry): SegmentRestorer | undefined {
    const recent = this.#recentSegments.get(entry.ref)
    const { baseOffset, partition, topicId } = entry
    if (
      recent?.last.baseOffset === baseOffset &&
      recent.last.partition === partition &&
      recent.last.topicId === topicId
    )
      return recent
    const segment = this.#segments.get(keyOf(entry))
    this.#recentSegments.set(entry.ref, segment)
    return segment
  }

  #pathOf(name: string, { baseOffset }: WalEntry): string {
    return `${this.#directory}/${name}/${formatFileOffset(baseOffset)}.log`
  }

  /**
   * Finds the last segment of each partition directory. Only a single broker starts without its journal. It never truncates
   * an intact log, so its entries become obsolete by a roll or a deletion, which the files show.
   */
  async #findPathsWithoutJournal(): Promise<void> {
    const { fileSystem } = this.#context
    const directory = this.#directory
    const absent = new Map(
      [...this.#segments.values()].map(({ last }) => [`${last.topicId} ${last.partition}`, last]),
    )
    for (const name of await fileSystem.list(directory)) {
      const parsed = parsePartitionName(name)
      const topicId = parsed && (await this.#options.readTopicId(name))
      if (!topicId) continue
      const last =
        (await fileSystem.list(`${directory}/${name}`)).findLast((file) => file.endsWith('.log')) ?? ''
      const { partition } = parsed
      const baseOffset = parseFileOffset(last, '.log') ?? -1
      const key = `${topicId} ${partition}`
      if (baseOffset >= (absent.get(key)?.baseOffset ?? 0)) absent.delete(key)
      const segment = this.#segments.get(keyOf({ topicId, partition, baseOffset }))
      if (segment !== undefined) segment.path = this.#pathOf(name, segment.last)
    }
    // Only the journal distinguishes lost files from deleted ones, whose records must not be kept.
    if (absent.size === 0) return
    const places = [...absent.values()].map(describePlace).join(', ')
    const description = `the records in the write-ahead log whose partition directory or segment is missing (${places})`
    const message =
      'cannot rebuild the journal, because the write-ahead log has records whose partition directory or segment is missing ' +
      `(${places}): put the files back. If they were deleted or are lost, discard these records with ` +
      `'millrace log repair ${directory} --accept-loss --yes'`
    this.#giveUp(new StorageError('corrupt', directory, message), description)
  }

  /** A read error can be temporary, and a replay deletes the WAL. A log with other replicas does not depend on it. */
  #checkOtherCopies(walPath: string, segments: readonly SegmentRestorer[]): void {
    if (!segments.some(({ group }) => isOnlyReplica(group))) return
    const message =
      'the write-ahead log is unreadable, and may have the only copy of acknowledged records: ' +
      'after a temporary disk error, start the broker again. Otherwise, give up the unreadable part for all partitions ' +
      `with 'millrace log repair ${this.#directory} --accept-loss --yes'`
    this.#giveUp(
      new StorageError('corrupt', walPath, message),
      'the records of any partition in the unreadable part of the write-ahead log',
    )
  }

  /** Passes the batches of `segments` to `write`, in the order of the WAL for each segment. */
  async #forEachRun(
    segments: readonly SegmentRestorer[],
    write: (segment: SegmentRestorer, runs: Iterable<Run>) => Promise<void>,
  ): Promise<void> {
    if (segments.length === 0) return
    const wanted = new Set(segments)
    const buffer = new RunBuffer<SegmentRestorer>(
      segments.reduce((sum, { byteLength }) => sum + byteLength, 0),
    )
    const flush = () => buffer.flush(this.#timeSlice, write)
    await forEachEntry(this.#context.fileSystem, this.#files, (entry, round) => {
      const group = entry.byteLength === 0 ? undefined : this.#groupOf(entry)
      const segment = group === undefined ? undefined : this.#segmentOf(entry)
      if (segment === undefined || !wanted.has(segment)) return null
      // Without a journal, only the last group ID and epoch of a segment count.
      if (group === null && (entry.ref !== segment.last.ref || entry.epoch !== segment.last.epoch))
        return null
      return buffer.add(segment, entry, round) ? null : flush().then(() => buffer.add(segment, entry, round))
    })
    await flush()
  }

  /** Keeps the entries of only replicas, because the operator may put a file back. Resolves to the paths of their files. */
  async #hold(incomplete: readonly SegmentRestorer[]): Promise<Set<string>> {
    const { fileSystem } = this.#context
    const segments = incomplete.filter(({ group }) => isOnlyReplica(group) && group!.damagedFrom !== null)
    const byPath = new Map<string, SegmentRestorer[]>()
    const pathOf = ({ last }: SegmentRestorer) => heldPath(this.#directory, last.ref)
    for (const segment of segments) getOrCreate(byPath, pathOf(segment), () => []).push(segment)
    const paths = new Set(byPath.keys())
    const added = [...paths].filter((path) => !this.#validHeldPaths.has(path))
    const writers = new Map(added.map((path) => [path, new HeldFileWriter(this.#context, path)]))
    await this.#forEachRun(
      added.flatMap((path) => byPath.get(path)!),
      async (segment, runs) => {
        const writer = writers.get(pathOf(segment))!
        for (const { position, bytes } of runs)
          await this.#retryWrite(
            writer.path,
            writer.prepareEntry({ ...segment.last, position }, bytes, segment.isEncrypted),
          )
      },
    )
    await forEachConcurrently([...byPath], this.#timeSlice, ([path, list]) => {
      const write = writers.get(path)?.prepareEnd(list.map(({ last }) => last))
      return this.#retryWrite(path, write ?? (() => rewriteHeldFile(fileSystem, path)))
    })
    if (paths.size > 0) await fileSystem.syncDirectory(this.#directory)
    return paths
  }

  async #retryWrite(path: string, write: () => Promise<void>): Promise<void> {
    const { environment, health, logger } = this.#context
    const { waitsForSpace } = this.#options
    const attempt = () =>
      write().catch((error: unknown) => {
        if (!isResourceExhaustion(error)) throw error
        // This lets the disk space monitor release its reserve.
        health.reportExhaustion(path, error.kind)
        if (waitsForSpace && error.kind === 'no-space' && !this.#hasLoggedWait) {
          this.#hasLoggedWait = true
          logger.error('disk is full; startup waits for disk space to replay the write-ahead log', {
            path,
            action: 'add or free disk space, but keep the wal.* files: they hold acknowledged records',
          })
        }
        throw error
      })
    await retryOnExhaustion(environment, attempt, () => !waitsForSpace)
    health.clearExhaustion(path)
  }
}

function keyOf({
  topicId,
  partition,
  baseOffset,
}: Pick<WalEntry, 'topicId' | 'partition' | 'baseOffset'>): string {
  return `${topicId} ${partition} ${baseOffset}`
}

function isOnlyReplica(group: JournalGroup | null): boolean {
  return group !== null && !hasOtherVoters(group.marks.last(), group.replicaId)
}

function describePlace({ topicId, partition, endOffset }: WalEntry): string {
  return `partition ${partition} of topic ID ${uuidToString(topicId)} before offset ${endOffset}`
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
    `On a single broker, copy the data directory and run 'millrace log repair ${parentDirectory(path)} --accept-loss --yes'. ` +
    'Without --yes, it only lists the losses'
  return new StorageError('corrupt', path, message, details)
}
