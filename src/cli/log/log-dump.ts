import { uuidToString } from '../../base/uuid.ts'
import { loadAllGroupTypes } from '../../broker/coordinator/groups/group-type-registry.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { batchIsControl, batchNextOffset } from '../../protocol/record-batch.ts'
import { DecompressionError, decodeRecords, MalformedRecordsError } from '../../protocol/records.ts'
import { checkDirectoryFormat } from '../../storage/directory/directory-format.ts'
import {
  baseName,
  parentDirectory,
  parseFileOffset,
  parsePartitionName,
} from '../../storage/files/file-names.ts'
import { type FileSystem, readFileIfExists } from '../../storage/files/file-system.ts'
import { nullIfMissing, StorageError } from '../../storage/files/storage-error.ts'
import { type DumpedBatch, dumpBatches } from '../../storage/inspection/batch-dump.ts'
import { resolveInspectionTarget } from '../../storage/inspection/inspection-target.ts'
import { decodeJournalFrame } from '../../storage/journal/journal-record.ts'
import { decodeJournalSnapshot } from '../../storage/journal/journal-snapshot.ts'
import { OffsetIndex, TimeIndex } from '../../storage/log/sparse-index.ts'
import { decodeAbortedTransactions } from '../../storage/log/transaction-index.ts'
import { readProducerSnapshot } from '../../storage/producers/producer-snapshot.ts'
import { listWalFiles } from '../../storage/wal/wal-replay.ts'
import { CliError, EXIT_FAILED, EXIT_OK } from '../common/cli-error.ts'
import type { InspectionFileSystem } from '../common/data-key.ts'
import type { Io } from '../common/io/io.ts'
import { formatJson, toSnakeCase } from '../common/io/json-output.ts'
import { escapeControlChars } from '../common/io/table.ts'
import {
  dumpedRecordToJson,
  formatBatchLine,
  formatControlRecord,
  formatRecordLine,
  readBatchFields,
} from './dump-format.ts'
import { decodeInternalRecord, topicHasSecrets } from './internal-topic-records.ts'
import { recoverFiles } from './recovered-files.ts'

/** The options of `log dump`. */
export interface DumpOptions {
  readonly records?: boolean
  /** Whether records of internal topics are decoded. */
  readonly decode?: boolean
  /** Starts at the batch that holds this offset. */
  readonly fromOffset?: number
  /** Maximum number of record batches to print per file. */
  readonly batches?: number
}

/** The context of a command that works on log files instead of a running broker. */
export interface LogContext {
  readonly io: Io
  readonly json: boolean
  readonly fileSystem: InspectionFileSystem
}

interface DumpContext extends LogContext {
  readonly options: DumpOptions
  exitCode: number
}

/**
 * Implements `log dump`: prints the contents of segment, index and journal files. It only reads, so a broker
 * may be running.
 */
export async function logDump(
  { io, json, fileSystem }: LogContext,
  paths: readonly string[],
  options: DumpOptions,
): Promise<number> {
  await loadCompression()
  const files: [string, DumpContext][] = []
  for (const path of paths) {
    const view = await recoverIfStopped(fileSystem, path)
    const context = { io, json, fileSystem: view, options, exitCode: EXIT_OK }
    for (const file of await expandPath(view, path)) files.push([file, context])
  }
  if (files.length === 0) throw new CliError(`no log files found in ${paths.join(', ')}`)
  const unrecovered = files.filter(([, context]) => context.fileSystem === fileSystem)
  for (const directory of new Set(unrecovered.map(([file]) => parentDirectory(parentDirectory(file)))))
    if ((await listWalFiles(fileSystem, directory).catch(() => [])).length > 0)
      io.log(
        `${directory} has a write-ahead log, which was not replayed: after a power failure, the last records may be missing from this dump`,
      )
  for (const [index, [file, context]] of files.entries()) {
    if (!json) await io.out(`${index > 0 ? '\n' : ''}${file}\n`)
    await dumpFile(context, file)
  }
  return files.some(([, { exitCode }]) => exitCode !== EXIT_OK) ? EXIT_FAILED : EXIT_OK
}

/** Returns a directory as a start would leave it. Returns `disk` for a file, or if a broker is running or cannot start. */
async function recoverIfStopped(disk: InspectionFileSystem, path: string): Promise<FileSystem> {
  if ((await disk.stat(path))?.isDirectory !== true) return disk
  const target = await resolveInspectionTarget(disk, path)
  if (target.directory === null) return disk
  try {
    await checkDirectoryFormat(disk, target.directory)
    // A dump that waits for its reader must not keep the broker from starting.
    const lock = await disk.lock(`${target.directory}/.lock`, null).catch(nullIfMissing)
    lock?.release()
    return (await recoverFiles(disk, target)).fileSystem
  } catch (error) {
    if (error instanceof StorageError) return disk
    throw error
  }
}

/** Returns `path` itself if it is a file, or the segment files under it, in order, if it is a directory. */
async function expandPath(fileSystem: FileSystem, path: string): Promise<string[]> {
  const stat = await fileSystem.stat(path)
  if (stat !== null && !stat.isDirectory) return [path]
  const { partitions } = await resolveInspectionTarget(fileSystem, path)
  const files: string[] = []
  for (const partition of partitions)
    for (const name of await fileSystem.list(partition.path))
      if (parseFileOffset(name, '.log') !== null) files.push(`${partition.path}/${name}`)
  return files
}

async function dumpFile(context: DumpContext, path: string): Promise<void> {
  const name = baseName(path)
  if (name.endsWith('.log')) return dumpSegment(context, path)
  const bytes = (await readFileIfExists(context.fileSystem, path))!
  const lines = decodeFile(name, bytes)
  if (lines === null)
    throw new CliError(
      `unsupported file type: ${path} (log dump reads .log, .index, .timeindex, .txnindex and .snapshot files, raft.journal, raft.snapshot, checkpoints and metadata files)`,
    )
  for (const fields of lines) await printEntry(context, path, fields)
}

async function printEntry(context: DumpContext, path: string, fields: object): Promise<void> {
  if (context.json) return context.io.out(`${formatJson({ file: path, ...toSnakeCase(fields) })}\n`)
  const parts = Object.entries(fields).map(([name, value]) => `${name} ${formatValue(value)}`)
  await context.io.out(`${'line' in fields ? String(fields['line']) : parts.join('  ')}\n`)
}

function formatValue(value: unknown): string {
  return typeof value === 'object' && value !== null ? JSON.stringify(value) : String(value)
}

/**
 * Decodes an index, snapshot, journal or metadata file into printable entries. Returns null if the file type
 * is unknown.
 */
function decodeFile(name: string, bytes: Buffer): object[] | null {
  const baseOffset = Number(/^\d{20}/.exec(name)?.[0] ?? 0)
  if (name.endsWith('.index')) return offsetIndexEntries(bytes, baseOffset)
  if (name.endsWith('.timeindex')) return timeIndexEntries(bytes, baseOffset)
  if (name.endsWith('.txnindex')) return decodeAbortedTransactions(bytes, baseOffset)
  if (name.endsWith('.snapshot') && /^\d{20}/.test(name)) {
    const entries = readProducerSnapshot(bytes)
    if (!Array.isArray(entries))
      throw new CliError(`${name} is not a valid producer snapshot: ${entries.error}`)
    return entries
  }
  if (name.startsWith('raft.journal')) return journalEntries(bytes)
  if (name.startsWith('raft.snapshot')) return snapshotEntries(bytes)
  if (/checkpoint$|^raft\.lsn$|^partition\.metadata$|^meta\.properties$|^\.lock$/.test(name))
    return bytes
      .toString('utf8')
      .trimEnd()
      .split('\n')
      .map((line) => ({ line }))
  return null
}

function offsetIndexEntries(bytes: Buffer, baseOffset: number): object[] {
  const index = OffsetIndex.decode(bytes, Number.MAX_SAFE_INTEGER)
  if (index === null)
    throw new CliError("the offset index is corrupt (entries are out of order): run 'millrace log check'")
  return Array.from({ length: index.count }, (_, entry) => ({
    offset: baseOffset + index.lastOffsetAt(entry),
    position: index.positionAt(entry),
  }))
}

function timeIndexEntries(bytes: Buffer, baseOffset: number): object[] {
  const index = TimeIndex.decode(bytes)
  if (index === null)
    throw new CliError("the time index is corrupt (entries are out of order): run 'millrace log check'")
  return Array.from({ length: index.count }, (_, entry) => ({
    timestamp: index.timestampAt(entry),
    offset: baseOffset + index.offsetAt(entry),
  }))
}

function journalEntries(bytes: Buffer): object[] {
  const lines: object[] = []
  for (
    let position = 0, frame = decodeJournalFrame(bytes, 0);
    frame !== null;
    frame = decodeJournalFrame(bytes, position)
  ) {
    const { type, ref, ...rest } = frame.record
    const body: Record<string, unknown> = rest
    if (frame.record.type === 'create') body['topicId'] = uuidToString(frame.record.topicId)
    lines.push({ lsn: frame.lsn, filePosition: position, synced: frame.syncedLsn, group: ref, type, ...body })
    position += frame.byteLength
  }
  return lines
}

function snapshotEntries(bytes: Buffer): object[] {
  const snapshot = decodeJournalSnapshot(bytes)
  if (snapshot === null)
    throw new CliError("the Raft journal snapshot is incomplete or corrupt: run 'millrace log check'")
  return [...snapshot.groups.values()].map(({ ref, topicId, marks, ...rest }) => ({
    group: ref,
    lsn: snapshot.lsn,
    ...rest,
    topicId: uuidToString(topicId),
    marks: marks.list(),
    segments: Object.fromEntries(rest.segments),
    txnIndexCrcs: Object.fromEntries(rest.txnIndexCrcs),
    snapshotCrcs: Object.fromEntries(rest.snapshotCrcs ?? []),
  }))
}

async function dumpSegment(context: DumpContext, path: string): Promise<void> {
  if (context.options.decode === true) await loadAllGroupTypes()
  const { io, options, fileSystem } = context
  const file = await fileSystem.open(path, 'read')
  let remaining = options.batches ?? Number.POSITIVE_INFINITY
  try {
    const batches = dumpBatches(file)
    while (remaining > 0) {
      const next = await batches.next()
      if (next.done === true) {
        if (next.value !== null) {
          context.exitCode = EXIT_FAILED
          io.log(`${path} at byte ${next.value.filePosition}: ${next.value.message}`)
        }
        return
      }
      const batch = next.value
      if (batchNextOffset(batch.buffer, batch.position) <= (options.fromOffset ?? 0)) continue
      remaining--
      await dumpBatch(context, path, batch)
    }
  } finally {
    await file.close()
  }
}

async function dumpBatch(context: DumpContext, path: string, batch: DumpedBatch): Promise<void> {
  const { io, json, options } = context
  const fields = readBatchFields(batch)
  if (!batch.isValid) context.exitCode = EXIT_FAILED
  await io.out(
    json ? `${formatJson({ file: path, batch: toSnakeCase(fields) })}\n` : `${formatBatchLine(fields)}\n`,
  )
  if ((options.records !== true && options.decode !== true) || !batch.isValid) return
  try {
    const records = decodeRecords(batch.buffer, batch.position)
    const isControl = batchIsControl(batch.buffer, batch.position)
    const topic = parsePartitionName(baseName(parentDirectory(path)))?.topic ?? ''
    const lines = records.map((record) => {
      const isDecoded = options.decode === true || topicHasSecrets(topic)
      const event = isDecoded && !isControl ? decodeInternalRecord(topic, record) : null
      if (event !== null)
        return json
          ? formatJson({
              file: path,
              record: { offset: record.offset, timestamp: record.timestamp, event },
            })
          : `    offset ${record.offset}  ${escapeControlChars(JSON.stringify(event))}`
      if (json)
        return formatJson({
          file: path,
          record: dumpedRecordToJson(record),
          ...(isControl ? { marker: formatControlRecord(record) } : {}),
        })
      return isControl
        ? `    offset ${record.offset}  ${formatControlRecord(record)}`
        : formatRecordLine(record)
    })
    await io.out(lines.map((line) => `${line}\n`).join(''))
  } catch (error) {
    if (!(error instanceof MalformedRecordsError || error instanceof DecompressionError)) throw error
    context.exitCode = EXIT_FAILED
    io.log(`${path} at byte ${batch.filePosition}: cannot decode the records: ${error.message}`)
  }
}
