import { isSameList } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { coalesce } from '../../base/serial-queue.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import {
  type FileSystem,
  type OpenFile,
  replaceFileAtomically,
  withFile,
  writeFileAndSync,
  writeFully,
} from '../files/file-system.ts'
import { forEachConcurrently } from '../files/for-each-concurrently.ts'
import { isCorruptOrUnreadable, nullIfDamaged, nullIfMissing } from '../files/storage-error.ts'
import type { Log } from '../log/log.ts'
import {
  formatLeaderEpochCheckpoint,
  formatOffsetCheckpoint,
  formatOffsetCheckpointHeader,
  formatOffsetCheckpointLine,
} from './checkpoint-files.ts'
import { parseFileIfExists, parseOffsetsByPartition } from './kafka-file-reader.ts'

const CLEANER_CHECKPOINT_NAME = 'cleaner-offset-checkpoint'
const LINES_PER_CHUNK = 500

/** The offset checkpoint files, each with a function that returns the offset to store for a log. */
const OFFSET_CHECKPOINTS: readonly (readonly [name: string, offsetOf: (log: Log) => number])[] = [
  ['recovery-point-offset-checkpoint', (log) => log.durableEndOffset],
  ['log-start-offset-checkpoint', (log) => log.startOffset],
  ['replication-offset-checkpoint', (log) => log.highWatermark],
]

/**
 * Writes Kafka's checkpoint files, for Kafka's tools and for migrating back to Kafka. The Raft journal is
 * authoritative, so losing these files is harmless.
 *
 * Files are replaced atomically, and only if they changed. An empty log gets no leader epoch file, so it
 * costs just one line per offset checkpoint.
 */
export class KafkaCheckpointWriter {
  readonly #fileSystem: FileSystem
  readonly #environment: Environment
  readonly #path: string
  /** The last written contents of each offset checkpoint, by file name. */
  readonly #written = new Map<string, readonly string[]>()
  /** The contents of each log's leader epoch file, or null if a file may exist but has not been read. */
  readonly #epochs = new WeakMap<Log, string | null>()
  #cleanerText: string | null = null

  constructor(fileSystem: FileSystem, environment: Environment, path: string) {
    this.#fileSystem = fileSystem
    this.#environment = environment
    this.#path = path
  }

  /** Records that the log's leader epoch file is up to date, because the log was shut down cleanly. */
  markEpochsCurrent(log: Log): void {
    const text = formatEpochs(log)
    if (text !== null) this.#epochs.set(log, text)
  }

  /** Records that the log may have an outdated leader epoch file from an earlier run. */
  markEpochsUnknown(log: Log): void {
    this.#epochs.set(log, null)
  }

  /** Updates the offset checkpoints and leader epoch files. Yields to the event loop regularly. */
  async write(logs: Iterable<Log>): Promise<void> {
    const logList = [...logs]
    const timeSlice = new TimeSlice(this.#environment)
    for (const [name, offsetOf] of OFFSET_CHECKPOINTS) {
      const chunks = await formatCheckpointChunks(logList, offsetOf, timeSlice)
      if (isSameList(this.#written.get(name) ?? [], chunks)) continue
      const path = `${this.#path}/${name}`
      await writeFileAndSync(this.#fileSystem, `${path}.tmp`, (file) => writeChunks(file, chunks))
      await this.#fileSystem.rename(`${path}.tmp`, path)
      this.#written.set(name, chunks)
    }
    await this.writeEpochs(logList, timeSlice)
  }

  /** Updates only the leader epoch files. Replacing a file makes ext4 write it at once, so a busy broker does this in steps. */
  writeEpochs(logs: readonly Log[], timeSlice: TimeSlice): Promise<void> {
    return forEachConcurrently(logs, timeSlice, (log) => this.#writeEpochs(log))
  }

  /** Updates the log's leader epoch file. Returns null if no update is needed. */
  #writeEpochs(log: Log): Promise<void> | null {
    if (log.appendRejection() === 'failed') return null
    const previous = this.#epochs.get(log)
    const text = formatEpochs(log) ?? (typeof previous === 'string' ? NO_EPOCHS : null)
    if (text === null || text === previous) return null
    return this.#updateEpochFile(log, text, previous === null)
  }

  /**
   * Writes the leader epoch file unless it already contains `text`. Reading the file is much cheaper than
   * replacing it.
   */
  async #updateEpochFile(log: Log, text: string, mayExist: boolean): Promise<void> {
    const path = `${log.path}/leader-epoch-checkpoint`
    const content = Buffer.from(text)
    if (!mayExist || !(await hasContent(this.#fileSystem, path, content)))
      await this.#replaceUnsynced(path, content)
    this.#epochs.set(log, text)
  }

  /** Replaces a file that needs no durability. The file may be empty after a power failure. */
  async #replaceUnsynced(path: string, content: Buffer): Promise<void> {
    await withFile(this.#fileSystem, `${path}.tmp`, 'append-or-create', async (file) => {
      await file.truncate(0)
      await writeFully(file, [content], 0)
    })
    await this.#fileSystem.rename(`${path}.tmp`, path)
  }

  /**
   * Durably writes `cleaner-offset-checkpoint`. All calls made during a write share the next write, because
   * thousands of partitions may be deleted at once.
   */
  readonly writeCleanerCheckpoint = coalesce(async (logs: Iterable<Log>) => {
    const entries: { topic: string; partition: number; offset: number }[] = []
    for (const { topic, partition, cleanedEnd } of logs)
      if (cleanedEnd !== null) entries.push({ topic, partition, offset: cleanedEnd })
    const text = formatOffsetCheckpoint(entries)
    if (this.#cleanerText === text) return
    await replaceFileAtomically(this.#fileSystem, this.#path, CLEANER_CHECKPOINT_NAME, Buffer.from(text))
    this.#cleanerText = text
  })
}

/**
 * Formats an offset checkpoint in chunks that are small enough to build, compare and write without blocking
 * the event loop.
 */
async function formatCheckpointChunks(
  logs: readonly Log[],
  offsetOf: (log: Log) => number,
  timeSlice: TimeSlice,
): Promise<readonly string[]> {
  const chunks = [formatOffsetCheckpointHeader(logs.length)]
  for (let from = 0; from < logs.length; from += LINES_PER_CHUNK) {
    const lines = logs
      .slice(from, from + LINES_PER_CHUNK)
      .map((log) =>
        formatOffsetCheckpointLine({ topic: log.topic, partition: log.partition, offset: offsetOf(log) }),
      )
    chunks.push(`${lines.join('\n')}\n`)
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return chunks
}

/** Returns whether the file exists, is readable and contains exactly `content`. */
async function hasContent(fileSystem: FileSystem, path: string, content: Buffer): Promise<boolean> {
  const actual = Buffer.allocUnsafe(content.length + 1)
  const reading = withFile(fileSystem, path, 'read', (file) => file.read(actual, 0))
  const count = await reading.catch(nullIfMissing).catch(nullIfDamaged)
  return count === content.length && content.equals(actual.subarray(0, count))
}

async function writeChunks(file: OpenFile, chunks: readonly string[]): Promise<void> {
  let position = 0
  for (const chunk of chunks) {
    const bytes = Buffer.from(chunk)
    await writeFully(file, [bytes], position)
    position += bytes.length
  }
}

const NO_EPOCHS = formatLeaderEpochCheckpoint([])

/**
 * Formats a leader epoch checkpoint, omitting epochs that start at the log end offset. Returns null if the
 * log is empty.
 */
function formatEpochs(log: Log): string | null {
  if (log.endOffset <= log.startOffset) return null
  return formatLeaderEpochCheckpoint(
    log.marks.epochs().filter(({ startOffset }) => startOffset < log.endOffset),
  )
}

/**
 * Reads `cleaner-offset-checkpoint`. Returns a lookup from partition name to the offset up to which it is
 * compacted, or null if it never was. If the file is corrupt, the lookup returns 0 for every partition.
 */
export async function loadCleanerCheckpoint(
  fileSystem: FileSystem,
  path: string,
): Promise<(name: string) => number | null> {
  const reading = parseFileIfExists(fileSystem, `${path}/${CLEANER_CHECKPOINT_NAME}`, parseOffsetsByPartition)
  try {
    const ends = await reading
    return (name) => ends?.get(name) ?? null
  } catch (error) {
    if (!isCorruptOrUnreadable(error)) throw error
    return () => 0
  }
}
