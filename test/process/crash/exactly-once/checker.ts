import type { WrittenValue } from '../history.ts'
import { type Violation, Violations } from '../violations.ts'
import type { CopiedRecord, FinalState, PipelineOutcome, SourceRange } from './copied-record.ts'

/** The exactly-once guarantees that a transactional copy from one topic to another can violate. */
type CopyRule =
  /** A source record is missing from the target, or is duplicated there. */
  | 'not-copied'
  | 'copied-twice'
  /** A target record matches no source record, or cannot be parsed. */
  | 'phantom'
  | 'damaged'
  /** Copies from one source partition are out of order. */
  | 'out-of-order'
  /** A `read_committed` consumer received records that differ from the final log. */
  | 'consumed-mismatch'
  /** Two acknowledged transactions consumed the same record. */
  | 'committed-twice'
  /** The group's offset is not the end of the source. */
  | 'wrong-group-offset'
  /** After the run, a transaction is still open or holds back the last stable offset. */
  | 'open'
  | 'held-back'

type Report = (rule: CopyRule, detail: string) => void

/**
 * Checks that each source record was copied exactly once and in order, and that the committed offsets agree.
 * Assumes that the copiers have caught up, and that the source position determines the target partition.
 */
export function checkCopies(state: FinalState): Violation<CopyRule>[] {
  const violations = new Violations<CopyRule>()
  const { report } = violations
  for (const pipeline of state.pipelines) {
    checkTarget(state.source, pipeline, report)
    checkSeen(pipeline, report)
    checkRanges(pipeline, report)
    for (const [partition, records] of state.source) {
      const offset = pipeline.committed.get(partition) ?? 0
      if (offset === records.length) continue
      report(
        'wrong-group-offset',
        `${pipeline.name}: ${offset} of ${records.length} in source partition ${partition}`,
      )
    }
  }
  for (const id of state.open) report('open', id)
  for (const { topic, partition, lastStableOffset, highWatermark } of state.heldBack)
    report('held-back', `${topic} ${partition}: stable up to ${lastStableOffset} of ${highWatermark}`)
  return violations.list()
}

function checkTarget(source: FinalState['source'], pipeline: PipelineOutcome, report: Report): void {
  const { name } = pipeline
  const copies = new Map(
    [...source].map(([partition, records]) => [partition, new Uint32Array(records.length)]),
  )
  for (const [partition, records] of pipeline.target) {
    const last = new Map<number, number>()
    for (const { offset, copy } of records) {
      const location = `${name} ${partition}, offset ${offset}`
      if (copy === null) {
        report('damaged', location)
        continue
      }
      const original = source.get(copy.partition)?.[copy.offset]?.written
      const from = `source ${copy.partition}, offset ${copy.offset}`
      if (original === undefined || !isSame(original, copy.written)) {
        report('phantom', `${location}: does not match ${from}`)
        continue
      }
      const count = ++copies.get(copy.partition)![copy.offset]!
      if (count > 1) report('copied-twice', `${location}: ${from}, copied ${count} times`)
      const before = last.get(copy.partition) ?? -1
      if (copy.offset < before) report('out-of-order', `${location}: ${from} after ${before}`)
      last.set(copy.partition, copy.offset)
    }
  }
  for (const [partition, counts] of copies)
    counts.forEach((count, offset) => {
      if (count === 0) report('not-copied', `${name}: source ${partition}, offset ${offset}`)
    })
}

function isSame(a: WrittenValue | null, b: WrittenValue): boolean {
  if (a === null) return false
  return a.producer === b.producer && a.partition === b.partition && a.sequence === b.sequence
}

function checkSeen({ name, target, seen }: PipelineOutcome, report: Report): void {
  if (seen === null) return
  for (const [partition, records] of target) {
    const consumed = seen.get(partition) ?? []
    for (let index = 0; index < Math.max(records.length, consumed.length); index++) {
      const actual = describe(consumed[index])
      const expected = describe(records[index])
      if (actual === expected) continue
      report(
        'consumed-mismatch',
        `${name} ${partition}: the consumer received ${actual}, but the log has ${expected}`,
      )
      break
    }
  }
}

function describe(record: CopiedRecord | undefined): string {
  if (record === undefined) return 'nothing'
  const { offset, copy } = record
  return `offset ${offset}: ${copy === null ? 'something' : `source ${copy.partition}, ${copy.offset}`}`
}

function checkRanges({ name, commits }: PipelineOutcome, report: Report): void {
  const byPartition = new Map<number, SourceRange[]>()
  for (const range of commits) {
    const known = byPartition.get(range.partition)
    if (known === undefined) byPartition.set(range.partition, [range])
    else known.push(range)
  }
  for (const [partition, ranges] of byPartition) {
    let end = 0
    for (const range of ranges.sort((a, b) => a.first - b.first)) {
      if (range.first < end)
        report(
          'committed-twice',
          `${name}: source ${partition}, from ${range.first}, was already committed up to ${end}`,
        )
      end = Math.max(end, range.end)
    }
  }
}
