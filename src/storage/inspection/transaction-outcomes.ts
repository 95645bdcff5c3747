import { crc32c } from '../../protocol/crc32c.ts'
import { formatFileOffset, parseFileOffset } from '../files/file-names.ts'
import { type FileSystem, readFileIfExists } from '../files/file-system.ts'
import { nullIfDamaged } from '../files/storage-error.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { parseSnapshotOffsets, readSnapshotFile } from '../log/log-snapshots.ts'
import { isOwnSnapshot } from '../log/segment-summary-store.ts'
import {
  type AbortedTransaction,
  decodeAbortedTransactions,
  TRANSACTION_INDEX_SUFFIX,
} from '../log/transaction-index.ts'
import { readProducerSnapshot } from '../producers/producer-snapshot.ts'
import type { InterruptedTransactionPart } from './transaction-scanner.ts'

/** The outcome of a transaction whose marker may be lost. `unknown` is treated as `aborted`. */
export type RecoveredTransactionOutcome = 'committed' | 'aborted' | 'unknown'

/**
 * Surviving batches of a transaction in a corrupt log, with the commit or abort outcome inferred for them.
 */
export interface ResolvedTransactionPart extends InterruptedTransactionPart {
  readonly outcome: RecoveredTransactionOutcome
  /**
   * Whether the transaction's batches must be rewritten, because the producer's next marker would not give
   * them their inferred commit or abort outcome.
   */
  readonly needsRewrite: boolean
}

interface Evidence {
  /** The first offsets of the open transactions in each valid producer snapshot, by producer ID. */
  readonly snapshots: readonly { readonly offset: number; readonly open: ReadonlyMap<number, number> }[]
  /** The entries of all `.txnindex` files that match their checksum. */
  readonly aborted: readonly AbortedTransaction[]
  /**
   * For a segment's base offset, the offset up to which the `.txnindex` files from that segment on are all
   * intact.
   */
  readonly verifiedEnds: ReadonlyMap<number, number>
}

/**
 * Determines the outcomes of transactions whose marker may be lost (ADR 44). Parts that provably stayed open
 * across all lost ranges are omitted: their own marker decides them. `path` is the partition's directory.
 * @throws StorageError
 */
export async function resolveTransactionOutcomes(
  fileSystem: FileSystem,
  path: string,
  group: JournalGroup,
  parts: readonly InterruptedTransactionPart[],
): Promise<ResolvedTransactionPart[]> {
  if (parts.length === 0) return []
  const names = await fileSystem.list(path)
  const evidence = {
    snapshots: await readSnapshots(fileSystem, path, names, group),
    ...(await readIndexes(fileSystem, path, names, group)),
  }
  return parts.flatMap((part) => {
    const outcome = outcomeOf(part, evidence)
    if (outcome === null) return []
    return { ...part, outcome, needsRewrite: part.isNextCommit !== (outcome === 'committed') }
  })
}

function outcomeOf(
  part: InterruptedTransactionPart,
  { snapshots, aborted, verifiedEnds }: Evidence,
): RecoveredTransactionOutcome | null {
  const { producerId, firstOffset, lastOffset, gapEnd } = part
  const abort = aborted.find(
    (entry) =>
      entry.producerId === producerId && entry.firstOffset <= lastOffset && firstOffset < entry.lastOffset,
  )
  if (abort !== undefined) return abort.lastOffset >= gapEnd ? null : 'aborted'
  const verifiedEnd = verifiedEnds.get(part.batches[0]!.segment) ?? 0
  let outcome: RecoveredTransactionOutcome = 'unknown'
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
  group: JournalGroup,
): Promise<Evidence['snapshots']> {
  const snapshots = []
  for (const offset of parseSnapshotOffsets(names)) {
    const bytes = await readSnapshotFile(fileSystem, path, offset)
    const entries =
      bytes === null || !isOwnSnapshot(group, offset, bytes) ? null : readProducerSnapshot(bytes, offset)
    if (!Array.isArray(entries)) continue
    const open = entries.filter(({ transactionFirstOffset }) => transactionFirstOffset >= 0)
    snapshots.push({
      offset,
      open: new Map(open.map((entry) => [entry.producerId, entry.transactionFirstOffset])),
    })
  }
  return snapshots
}

async function readIndexes(
  fileSystem: FileSystem,
  path: string,
  names: readonly string[],
  { segments, txnIndexCrcs }: JournalGroup,
): Promise<Omit<Evidence, 'snapshots'>> {
  const files = names.flatMap((name) => parseFileOffset(name, '.log') ?? [])
  const newestFirst = [...new Set([...files, ...segments.keys(), ...txnIndexCrcs.keys()])].sort(
    (a, b) => b - a,
  )
  const aborted: AbortedTransaction[][] = []
  const verifiedEnds = new Map<number, number>()
  for (const base of newestFirst) {
    const bytes = await readIndex(fileSystem, `${path}/${formatFileOffset(base)}${TRANSACTION_INDEX_SUFFIX}`)
    if (bytes === null || crc32c(bytes, 0, bytes.length) !== (txnIndexCrcs.get(base) ?? 0)) continue
    aborted.push(decodeAbortedTransactions(bytes, base))
    const end = segments.get(base)?.closed?.endOffset
    if (end !== undefined) verifiedEnds.set(base, verifiedEnds.get(end) ?? end)
    else if (base === newestFirst[0]) verifiedEnds.set(base, Number.POSITIVE_INFINITY)
  }
  return { aborted: aborted.flat(), verifiedEnds }
}

/** Reads a transaction index file. Returns an empty buffer if it is missing, or null if it is unreadable. */
function readIndex(fileSystem: FileSystem, path: string): Promise<Buffer | null> {
  return readFileIfExists(fileSystem, path).then((bytes) => bytes ?? Buffer.alloc(0), nullIfDamaged)
}
