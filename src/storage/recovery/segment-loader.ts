import { emptyBatch } from '../../protocol/record-batch.ts'
import { hasOtherVoters } from '../../raft/model/term-marks.ts'
import { DELETED_SUFFIX, parseFileOffset } from '../files/file-names.ts'
import { writeFully } from '../files/file-system.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import type { LogContext } from '../log/log-context.ts'
import { Segment } from '../log/segment.ts'
import type { SegmentSummaryStore } from '../log/segment-summary-store.ts'
import { completeInterruptedSwaps } from '../log/segment-swaps.ts'

const INDEX_FILE_PATTERN = /\.(?:index|timeindex)$/
/**
 * Matches the names of temporary files in a partition directory. Recovery has already renamed any `.log.swap`
 * file when this is checked.
 */
const TEMPORARY_FILE_PATTERN = /\.(?:tmp|cleaned|swap)$/

/** Creates the segment objects of a log that is being opened. */
export class SegmentLoader {
  readonly #context: LogContext
  readonly #path: string
  readonly #summaries: SegmentSummaryStore

  constructor(context: LogContext, path: string, summaries: SegmentSummaryStore) {
    this.#context = context
    this.#path = path
    this.#summaries = summaries
  }

  /**
   * Lists the directory and deletes leftover files. Resolves to its names, and to each segment with its file
   * size.
   */
  async list(): Promise<{ names: readonly string[]; fileBytes: Map<Segment, number> }> {
    const { fileSystem } = this.#context
    const path = this.#path
    const names = await completeInterruptedSwaps(
      fileSystem,
      path,
      await fileSystem.list(path),
      this.#summaries.isImported,
    )
    const logs = new Set(names.filter((name) => name.endsWith('.log')))
    const indexed = new Set(
      names
        .filter((name) => INDEX_FILE_PATTERN.test(name))
        .map((name) => name.replace(INDEX_FILE_PATTERN, '.log')),
    )
    const fileBytes = new Map<Segment, number>()
    for (const name of names) {
      const isOrphan = INDEX_FILE_PATTERN.test(name) && !logs.has(name.replace(INDEX_FILE_PATTERN, '.log'))
      if (name.endsWith(DELETED_SUFFIX) || TEMPORARY_FILE_PATTERN.test(name) || isOrphan) {
        await fileSystem.unlink(`${path}/${name}`)
        continue
      }
      const baseOffset = parseFileOffset(name, '.log')
      if (baseOffset === null) continue
      const stat = (await fileSystem.stat(`${path}/${name}`))!
      const file = { createdMs: stat.modifiedMs, isOnDisk: true, hasIndexFiles: indexed.has(name) }
      fileBytes.set(this.create(baseOffset, file), stat.byteLength)
    }
    return { names, fileBytes }
  }

  /** Creates a segment object; by default, one that has no file yet. */
  create(
    baseOffset: number,
    file?: { createdMs: number; isOnDisk: boolean; hasIndexFiles: boolean },
  ): Segment {
    const directory = { context: this.#context, path: this.#path, summaries: this.#summaries }
    return new Segment(directory, baseOffset, file ?? { createdMs: this.#context.environment.wallMs() })
  }

  /**
   * Marks the gaps between `segments` as missing records. Each lost segment that the journal knows
   * (`knownBases`) is inserted again with an empty file, so that it is repaired on its own and its
   * `.txnindex` is still verified.
   */
  async markGaps(segments: Segment[], knownBases: Iterable<number>): Promise<void> {
    let bases: number[] | null = null
    for (let index = 0; index + 1 < segments.length; index++) {
      const segment = segments[index]!
      const dataEnd = segment.missingFrom ?? segment.endOffset
      let next = segments[index + 1]!.baseOffset
      if (dataEnd >= next) continue
      bases ??= [...knownBases].sort((a, b) => a - b)
      const lostBaseOffset = bases.find((base) => base >= dataEnd && base > segment.baseOffset)
      if (lostBaseOffset !== undefined && lostBaseOffset < next) {
        segments.splice(index + 1, 0, await this.#recreate(lostBaseOffset))
        next = lostBaseOffset
      }
      segment.endOffset = next
      segment.missingFrom = dataEnd < next ? dataEnd : null
    }
  }

  /**
   * Inserts an empty file for the lost first segment of a replicated log, so that the loss is repaired like
   * any other gap. Otherwise the replica would discard its later segments, although the other replicas may
   * have lost the same file.
   */
  async recreateFirst(
    segments: Segment[],
    fileBytes: Map<Segment, number>,
    group: JournalGroup,
  ): Promise<void> {
    const { startOffset, marks, replicaId } = group
    if ((segments[0]?.baseOffset ?? 0) <= startOffset || !hasOtherVoters(marks.last(), replicaId)) return
    let lostBaseOffset = -1
    for (const base of group.segments.keys())
      if (base <= startOffset) lostBaseOffset = Math.max(lostBaseOffset, base)
    if (lostBaseOffset < 0) return
    const segment = await this.#recreate(lostBaseOffset)
    segments.unshift(segment)
    fileBytes.set(segment, 0)
  }

  async #recreate(baseOffset: number): Promise<Segment> {
    const segment = this.create(baseOffset)
    await segment.file.use(async () => {})
    const closed = this.#summaries.get(baseOffset)?.closed
    segment.maxTimestamp = closed?.maxTimestamp ?? segment.maxTimestamp
    return segment
  }
}

/**
 * Extends an imported segment up to `endOffset` with a batch that has no records. Kafka's log cleaner leaves
 * gaps between segments, which would otherwise be indistinguishable from lost files.
 */
export async function fillImportedGap(
  segment: Segment,
  endOffset: number,
  epoch: number,
  indexIntervalBytes: number,
): Promise<void> {
  const batch = emptyBatch(segment.endOffset, endOffset, epoch)
  await segment.file.use((file) => writeFully(file, [batch], segment.byteLength))
  await segment.file.sync()
  segment.add(batch, 0, indexIntervalBytes)
}
