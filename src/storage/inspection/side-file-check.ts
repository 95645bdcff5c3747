import { uuidToString } from '../../base/uuid.ts'
import { parseLeaderEpochCheckpoint, parsePartitionMetadata } from '../directory/checkpoint-files.ts'
import { offsetOfName, SNAPSHOT_SUFFIX } from '../files/file-names.ts'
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
  const isLast = (offset: number): boolean =>
    [...logs].every((name) => (offsetOfName(name, '.log') ?? -1) <= offset)
  for (const name of names) {
    const path = `${side.path}/${name}`
    if (INDEX_NAME.test(name) && !logs.has(name.replace(INDEX_NAME, '.log')))
      side.findings.add('stale', path, 'the segment file for this index is missing', {
        remedies: [{ action: 'remove', path }],
      })
    const snapshotOffset = offsetOfName(name, SNAPSHOT_SUFFIX)
    if (snapshotOffset !== null) await checkSnapshot(side, path, snapshotOffset)
    const indexOffset = offsetOfName(name, TRANSACTION_INDEX_SUFFIX)
    if (indexOffset !== null) await checkTransactionIndex(side, path, indexOffset, isLast(indexOffset))
  }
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

/** Only the index of the last segment is written to behind what it has: where that was not finished, the log tells the rest. */
async function checkTransactionIndex(
  side: SideFiles,
  path: string,
  baseOffset: number,
  isLast: boolean,
): Promise<void> {
  const bytes = (await readWhole(side.fileSystem, path)) ?? Buffer.alloc(0)
  const position = encodeAborted(decodeAborted(bytes, baseOffset)).length
  if (position < bytes.length)
    side.findings.add(
      isLast ? 'torn' : 'damaged',
      path,
      'invalid entry in the index of aborted transactions',
      {
        position,
      },
    )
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
