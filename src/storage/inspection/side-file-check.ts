import { uuidToString } from '../../base/uuid.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import { parseLeaderEpochCheckpoint, parsePartitionMetadata } from '../directory/checkpoint-files.ts'
import { offsetName, offsetOfName, SNAPSHOT_SUFFIX } from '../files/file-names.ts'
import { type FileSystem, readWhole } from '../files/file-system.ts'
import { FormatError } from '../files/format-error.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { decodeAborted, encodeAborted, TRANSACTION_INDEX_SUFFIX } from '../log/transaction-index.ts'
import { readProducerSnapshot } from '../producers/producer-snapshot.ts'
import type { Findings } from './finding.ts'

const INDEX_NAME = /\.(?:index|timeindex)$/

/** A partition's directory, and what its log files came to. */
interface SideFiles {
  readonly fileSystem: FileSystem
  readonly findings: Findings
  readonly path: string
  readonly group: JournalGroup | null
  readonly endOffset: number
  /** Whether the log files are not whole: then their end says nothing about the files beside them. */
  readonly hasFault: boolean
}

/** Checks what lies beside the log files: snapshots, transaction indexes, epochs, the topic's id. */
export async function checkSideFiles(side: SideFiles): Promise<void> {
  const names = await side.fileSystem.list(side.path)
  const logs = new Set(names.filter((name) => name.endsWith('.log')))
  for (const name of names) {
    const path = `${side.path}/${name}`
    if (INDEX_NAME.test(name) && !logs.has(name.replace(INDEX_NAME, '.log')))
      side.findings.add('stale', path, 'the segment file for this index is missing', {
        remedies: [{ action: 'remove', path }],
      })
    const snapshotOffset = offsetOfName(name, SNAPSHOT_SUFFIX)
    if (snapshotOffset !== null) await checkSnapshot(side, path, snapshotOffset)
  }
  await checkTransactionIndexes(side, names)
  if (names.includes('leader-epoch-checkpoint'))
    await checkText(side, 'leader-epoch-checkpoint', 'stale', (text) => checkEpochs(side, text))
  if (names.includes('partition.metadata'))
    await checkText(side, 'partition.metadata', 'damaged', (text) => checkTopicId(side, text))
}

async function checkSnapshot(side: SideFiles, path: string, offset: number): Promise<void> {
  const remedies = [{ action: 'remove' as const, path }]
  if (!side.hasFault && offset > side.endOffset) {
    const what = `the producer snapshot is for offset ${offset}, but the log ends at ${side.endOffset}`
    side.findings.add('stale', path, what, { remedies })
    return
  }
  const snapshot = readProducerSnapshot((await readWhole(side.fileSystem, path)) ?? Buffer.alloc(0), offset)
  if (!Array.isArray(snapshot))
    side.findings.add('stale', path, `invalid producer snapshot: ${snapshot.fault}`, { remedies })
}

/**
 * Checks the `.txnindex` file of each segment against its checksum in the journal, or only its format if there is no
 * journal. The file is rebuilt by removing it and all later producer snapshots, which makes startup replay the segment.
 */
async function checkTransactionIndexes(side: SideFiles, names: readonly string[]): Promise<void> {
  const { fileSystem, findings, group } = side
  const snapshots = names.flatMap((name) => offsetOfName(name, SNAPSHOT_SUFFIX) ?? [])
  const present = new Set(names)
  const baseOffsets = names.flatMap((name) => offsetOfName(name, '.log') ?? [])
  for (const baseOffset of baseOffsets) {
    const name = `${offsetName(baseOffset)}${TRANSACTION_INDEX_SUFFIX}`
    const path = `${side.path}/${name}`
    const bytes = present.has(name) ? await readWhole(fileSystem, path) : null
    const later = snapshots.filter((offset) => offset > baseOffset)
    const fault = transactionIndexFault(bytes, baseOffset, later.length > 0 ? group : null)
    if (fault === null) continue
    const snapshotPaths = later.map((offset) => `${side.path}/${offsetName(offset)}${SNAPSHOT_SUFFIX}`)
    const removed = bytes === null ? snapshotPaths : [...snapshotPaths, path]
    const remedies = removed.map((file) => ({ action: 'remove' as const, path: file }))
    const isIncompleteWrite = later.length === 0 && baseOffset === baseOffsets.at(-1)
    findings.add(isIncompleteWrite ? 'torn' : 'stale', path, fault.what, { ...fault, remedies })
  }
}

function transactionIndexFault(
  bytes: Buffer | null,
  baseOffset: number,
  group: JournalGroup | null,
): { what: string; position?: number } | null {
  const expected = group?.txnIndexCrcs.get(baseOffset) ?? 0
  if (bytes === null) return expected === 0 ? null : { what: 'the index of aborted transactions is missing' }
  const position = encodeAborted(decodeAborted(bytes, baseOffset)).length
  if (position < bytes.length) return { what: 'invalid entry in the index of aborted transactions', position }
  if (group === null || crc32c(bytes, 0, bytes.length) === expected) return null
  return { what: 'the index of aborted transactions does not match its checksum in the journal' }
}

async function checkText(
  side: SideFiles,
  name: string,
  kind: 'stale' | 'damaged',
  check: (text: string) => void,
): Promise<void> {
  const path = `${side.path}/${name}`
  try {
    check(((await readWhole(side.fileSystem, path)) ?? Buffer.alloc(0)).toString('utf8'))
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
    const remedies = kind === 'stale' ? [{ action: 'remove' as const, path }] : []
    side.findings.add(kind, path, error.message, { remedies })
  }
}

/** Epochs that begin behind the end of the log are those of a cut that the file has not heard of. */
function checkEpochs(side: SideFiles, text: string): void {
  const last = parseLeaderEpochCheckpoint(text).at(-1)
  if (last === undefined || side.hasFault || last.startOffset <= side.endOffset) return
  const path = `${side.path}/leader-epoch-checkpoint`
  side.findings.add(
    'stale',
    path,
    `leader epoch ${last.epoch} starts at offset ${last.startOffset}, but the log ends at ${side.endOffset}`,
    { remedies: [{ action: 'remove', path }] },
  )
}

function checkTopicId(side: SideFiles, text: string): void {
  const topicId = parsePartitionMetadata(text)
  if (side.group === null || side.group.topicId === topicId) return
  side.findings.add(
    'damaged',
    `${side.path}/partition.metadata`,
    `the file has topic id ${uuidToString(topicId)}, but the journal (Raft state file) expects ${uuidToString(side.group.topicId)}`,
  )
}
