import { uuidToString } from '../../base/uuid.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import { parseLeaderEpochCheckpoint, parsePartitionMetadata } from '../directory/checkpoint-files.ts'
import { formatFileOffset, parseFileOffset, SNAPSHOT_SUFFIX } from '../files/file-names.ts'
import { type FileSystem, readFileIfExists } from '../files/file-system.ts'
import { FormatError } from '../files/format-error.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { parseSnapshotOffsets, snapshotFileName } from '../log/log-snapshots.ts'
import {
  decodeAbortedTransactions,
  encodeAbortedTransactions,
  TRANSACTION_INDEX_SUFFIX,
} from '../log/transaction-index.ts'
import { readProducerSnapshot } from '../producers/producer-snapshot.ts'
import type { FindingCollector } from './finding.ts'

const INDEX_NAME = /\.(?:index|timeindex)$/

/** A partition directory and the result of scanning its segments. */
interface AuxiliaryCheckContext {
  readonly fileSystem: FileSystem
  readonly findings: FindingCollector
  readonly path: string
  readonly group: JournalGroup | null
  readonly endOffset: number
  /**
   * Whether a segment is corrupt. If so, `endOffset` is unreliable and other files are not compared with it.
   */
  readonly hasSegmentError: boolean
}

/**
 * Checks a partition's producer snapshots, transaction indexes, leader epoch checkpoint and topic ID, and
 * reports orphaned index files.
 */
export async function checkAuxiliaryFiles(context: AuxiliaryCheckContext): Promise<void> {
  const names = await context.fileSystem.list(context.path)
  const logs = new Set(names.filter((name) => name.endsWith('.log')))
  for (const name of names) {
    const path = `${context.path}/${name}`
    if (INDEX_NAME.test(name) && !logs.has(name.replace(INDEX_NAME, '.log')))
      reportStaleFile(context, path, 'the segment file for this index is missing')
    const snapshotOffset = parseFileOffset(name, SNAPSHOT_SUFFIX)
    if (snapshotOffset !== null) await checkSnapshot(context, path, snapshotOffset)
  }
  await checkTransactionIndexes(context, names)
  await checkTextFile(context, 'leader-epoch-checkpoint', 'stale', (text) => checkEpochs(context, text))
  await checkTextFile(context, 'partition.metadata', 'damaged', (text) => checkTopicId(context, text))
}

async function checkSnapshot(context: AuxiliaryCheckContext, path: string, offset: number): Promise<void> {
  if (!context.hasSegmentError && offset > context.endOffset) {
    const message = `the producer snapshot is for offset ${offset}, but the log ends at ${context.endOffset}`
    reportStaleFile(context, path, message)
    return
  }
  const snapshot = readProducerSnapshot(
    (await readFileIfExists(context.fileSystem, path)) ?? Buffer.alloc(0),
    offset,
  )
  if (!Array.isArray(snapshot)) reportStaleFile(context, path, `invalid producer snapshot: ${snapshot.error}`)
}

/**
 * Checks the `.txnindex` file of each segment against its checksum in the journal, or only its format if
 * there is no journal. The file is rebuilt by removing it and all later producer snapshots, which makes
 * startup replay the segment.
 */
async function checkTransactionIndexes(
  context: AuxiliaryCheckContext,
  names: readonly string[],
): Promise<void> {
  const { fileSystem, findings, group } = context
  const snapshots = parseSnapshotOffsets(names)
  const present = new Set(names)
  const baseOffsets = names.flatMap((name) => parseFileOffset(name, '.log') ?? [])
  for (const baseOffset of baseOffsets) {
    const name = `${formatFileOffset(baseOffset)}${TRANSACTION_INDEX_SUFFIX}`
    const path = `${context.path}/${name}`
    const bytes = present.has(name) ? await readFileIfExists(fileSystem, path) : null
    const laterSnapshots = snapshots.filter((offset) => offset > baseOffset)
    const error = validateTransactionIndex(bytes, baseOffset, laterSnapshots.length > 0 ? group : null)
    if (error === null) continue
    const snapshotPaths = laterSnapshots.map((offset) => `${context.path}/${snapshotFileName(offset)}`)
    const removed = bytes === null ? snapshotPaths : [...snapshotPaths, path]
    const repairs = removed.map((file) => ({ action: 'remove' as const, path: file }))
    const isIncompleteWrite = laterSnapshots.length === 0 && baseOffset === baseOffsets.at(-1)
    findings.add(isIncompleteWrite ? 'torn' : 'stale', path, error.message, { ...error, repairs })
  }
}

function validateTransactionIndex(
  bytes: Buffer | null,
  baseOffset: number,
  group: JournalGroup | null,
): { message: string; position?: number } | null {
  const expected = group?.txnIndexCrcs.get(baseOffset) ?? 0
  if (bytes === null)
    return expected === 0 ? null : { message: 'the index of aborted transactions is missing' }
  const position = encodeAbortedTransactions(decodeAbortedTransactions(bytes, baseOffset)).length
  if (position < bytes.length)
    return { message: 'invalid entry in the index of aborted transactions', position }
  if (group === null || crc32c(bytes, 0, bytes.length) === expected) return null
  return { message: 'the index of aborted transactions does not match its checksum in the journal' }
}

/** Runs `check` on a file in `context.path`, if it exists, and reports a `FormatError` as a finding. */
export async function checkTextFile(
  context: Pick<AuxiliaryCheckContext, 'fileSystem' | 'findings' | 'path'>,
  name: string,
  kind: 'stale' | 'damaged',
  check: (text: string) => void,
): Promise<void> {
  const path = `${context.path}/${name}`
  const bytes = await readFileIfExists(context.fileSystem, path)
  try {
    if (bytes !== null) check(bytes.toString('utf8'))
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
    const repairs = kind === 'stale' ? [{ action: 'remove' as const, path }] : []
    context.findings.add(kind, path, error.message, { repairs })
  }
}

/**
 * Reports a leader epoch that starts after the log end offset, which means that the file predates a
 * truncation.
 */
function checkEpochs(context: AuxiliaryCheckContext, text: string): void {
  const last = parseLeaderEpochCheckpoint(text).at(-1)
  if (last === undefined || context.hasSegmentError || last.startOffset <= context.endOffset) return
  const message = `leader epoch ${last.epoch} starts at offset ${last.startOffset}, but the log ends at ${context.endOffset}`
  reportStaleFile(context, `${context.path}/leader-epoch-checkpoint`, message)
}

function checkTopicId(context: AuxiliaryCheckContext, text: string): void {
  const topicId = parsePartitionMetadata(text)
  if (context.group === null || context.group.topicId === topicId) return
  context.findings.add(
    'damaged',
    `${context.path}/partition.metadata`,
    `the file has topic id ${uuidToString(topicId)}, but the journal (Raft state file) expects ${uuidToString(context.group.topicId)}`,
  )
}

function reportStaleFile({ findings }: AuxiliaryCheckContext, path: string, message: string): void {
  findings.add('stale', path, message, { repairs: [{ action: 'remove', path }] })
}
