import { crc32c } from '../../protocol/crc32c.ts'
import { offsetName, offsetOfName } from '../files/file-names.ts'
import { type FileSystem, readWhole } from '../files/file-system.ts'
import { isUnreadable } from '../files/storage-error.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { readSnapshot, snapshotsAmong } from '../log/snapshot-files.ts'
import { type AbortedTransaction, decodeAborted, TRANSACTION_INDEX_SUFFIX } from '../log/transaction-index.ts'
import { readProducerSnapshot } from '../producers/producer-snapshot.ts'
import type { InterruptedPart } from './transaction-scan.ts'

/** The outcome of a transaction whose marker may be lost. `unknown` is treated as `aborted`. */
export type Outcome = 'committed' | 'aborted' | 'unknown'

/** A part of a transaction with its outcome. */
export interface DecidedPart extends InterruptedPart {
  readonly outcome: Outcome
  /** Whether the batches must be rewritten, because the producer's next marker would not give them that outcome. */
  readonly isRewritten: boolean
}

interface Evidence {
  /** The first offsets of the open transactions in each valid producer snapshot, by producer ID. */
  readonly snapshots: readonly { readonly offset: number; readonly open: ReadonlyMap<number, number> }[]
  /** The entries of all `.txnindex` files that match their checksum. */
  readonly aborted: readonly AbortedTransaction[]
  /** For a segment's base offset, the offset up to which the `.txnindex` files from that segment on are all intact. */
  readonly verifiedEnds: ReadonlyMap<number, number>
}

/**
 * Determines the outcomes of transactions whose marker may be lost (ADR 44). Parts that provably stayed open across all
 * lost ranges are omitted: their own marker decides them. `path` is the partition's directory. @throws StorageError
 */
export async function decideOutcomes(
  fileSystem: FileSystem,
  path: string,
  group: JournalGroup,
  parts: readonly InterruptedPart[],
): Promise<DecidedPart[]> {
  if (parts.length === 0) return []
  const names = await fileSystem.list(path)
  const evidence = {
    snapshots: await readSnapshots(fileSystem, path, names),
    ...(await readIndexes(fileSystem, path, names, group)),
  }
  return parts.flatMap((part) => {
    const outcome = outcomeOf(part, evidence)
    if (outcome === null) return []
    return { ...part, outcome, isRewritten: part.isNextCommit !== (outcome === 'committed') }
  })
}

function outcomeOf(part: InterruptedPart, { snapshots, aborted, verifiedEnds }: Evidence): Outcome | null {
  const { producerId, firstOffset, lastOffset, gapEnd } = part
  const abort = aborted.find(
    (one) => one.producerId === producerId && one.firstOffset <= lastOffset && firstOffset < one.lastOffset,
  )
  if (abort !== undefined) return abort.lastOffset >= gapEnd ? null : 'aborted'
  const verifiedEnd = verifiedEnds.get(part.batches[0]!.segment) ?? 0
  let outcome: Outcome = 'unknown'
  for (const { offset, open } of snapshots) {
    if (offset <= lastOffset) continue
    const isOpen = (open.get(producerId) ?? Number.POSITIVE_INFINITY) <= lastOffset
    if (isOpen && offset >= gapEnd) return null
    // A snapshot is written only after all aborts before it are in the index.
    if (!isOpen && offset <= verifiedEnd) outcome = 'committed'
  }
  return outcome
}

async function readSnapshots(
  fileSystem: FileSystem,
  path: string,
  names: readonly string[],
): Promise<Evidence['snapshots']> {
  const snapshots = []
  for (const offset of snapshotsAmong(names)) {
    const bytes = await readSnapshot(fileSystem, path, offset)
    const entries = bytes === null ? null : readProducerSnapshot(bytes, offset)
    if (!Array.isArray(entries)) continue
    const open = entries.filter(({ transactionFirstOffset }) => transactionFirstOffset >= 0)
    snapshots.push({ offset, open: new Map(open.map((one) => [one.producerId, one.transactionFirstOffset])) })
  }
  return snapshots
}

async function readIndexes(
  fileSystem: FileSystem,
  path: string,
  names: readonly string[],
  { segments, txnIndexCrcs }: JournalGroup,
): Promise<Omit<Evidence, 'snapshots'>> {
  const files = names.flatMap((name) => offsetOfName(name, '.log') ?? [])
  const newestFirst = [...new Set([...files, ...segments.keys(), ...txnIndexCrcs.keys()])].sort(
    (a, b) => b - a,
  )
  const aborted: AbortedTransaction[][] = []
  const verifiedEnds = new Map<number, number>()
  for (const base of newestFirst) {
    const bytes = await readIndex(fileSystem, `${path}/${offsetName(base)}${TRANSACTION_INDEX_SUFFIX}`)
    if (bytes === null || crc32c(bytes, 0, bytes.length) !== (txnIndexCrcs.get(base) ?? 0)) continue
    aborted.push(decodeAborted(bytes, base))
    const end = segments.get(base)?.closed?.endOffset
    if (end !== undefined) verifiedEnds.set(base, verifiedEnds.get(end) ?? end)
    else if (base === newestFirst[0]) verifiedEnds.set(base, Number.POSITIVE_INFINITY)
  }
  return { aborted: aborted.flat(), verifiedEnds }
}

/** A missing file is empty. Resolves to null if the disk cannot read the file. */
async function readIndex(fileSystem: FileSystem, path: string): Promise<Buffer | null> {
  try {
    return (await readWhole(fileSystem, path)) ?? Buffer.alloc(0)
  } catch (error) {
    if (isUnreadable(error)) return null
    throw error
  }
}
