import type { CrashEvent, FinalRecord, WrittenValue } from './history.ts'
import { type Violation, Violations } from './violations.ts'

/** The rules that a history can violate. */
type ViolationRule =
  /** An acknowledged record is missing, or is not at its acknowledged offset. */
  | 'lost'
  | 'moved'
  /** A record is duplicated, was never sent, or has a corrupt value. */
  | 'duplicate'
  | 'phantom'
  | 'damaged'
  /** A producer's records are out of order, or offsets are missing. */
  | 'reordered'
  | 'gap'
  /** A producer with unlimited retries received a fatal error. */
  | 'produce-failed'
  /** A consumed record differs from the final log. */
  | 'consumed-mismatch'
  /** A consumer received a record before its committed offset. */
  | 'consumer-rewound'
  /** A committed offset moved backwards, or was never committed. */
  | 'commit-lost'
  | 'commit-phantom'

/**
 * Checks the client history against the final log. Assumes a group with one consumer, which processes one
 * batch at a time and waits for each commit.
 */
export function checkHistory(
  history: readonly CrashEvent[],
  finalLog: ReadonlyMap<number, readonly FinalRecord[]>,
): Violation<ViolationRule>[] {
  const violations = new Violations<ViolationRule>()
  checkRecords(history, finalLog, violations.report)
  checkLogOrder(finalLog, violations.report)
  checkCommits(history, violations.report)
  return violations.list()
}

type Report = (rule: ViolationRule, detail: string) => void

export const nameOf = ({ producer, partition, sequence }: WrittenValue): string =>
  `${producer}:${partition}:${sequence}`

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
function checkRecords(
  history: readonly CrashEvent[],
  finalLog: ReadonlyMap<number, readonly FinalRecord[]>,
  report: Report,
): void {
  const offsets = new Map<string, number>()
  for (const [partition, records] of finalLog) {
    for (const { offset, written } of records) {
      if (written === null) report('damaged', `partition ${partition}, offset ${offset}`)
      else if (written.partition !== partition) report('phantom', `${nameOf(written)} in ${partition}`)
      else if (offsets.has(nameOf(written))) {
        report('duplicate', `${nameOf(written)} at ${offsets.get(nameOf(written))} and at ${offset}`)
      } else offsets.set(nameOf(written), offset)
    }
  }
  const sent = new Set<string>()
  for (const event of history) {
    if (event.kind === 'sent') sent.add(nameOf(event))
    else if (event.kind === 'failed') report('produce-failed', `${nameOf(event)}: ${event.error}`)
    else if (event.kind === 'acked') {
      const offset = offsets.get(nameOf(event))
      if (offset === undefined) report('lost', `${nameOf(event)}, acknowledged at ${event.offset}`)
      else if (event.offset >= 0 && event.offset !== offset) {
        report('moved', `${nameOf(event)}, acknowledged at ${event.offset}, is at ${offset}`)
      }
    } else if (event.kind === 'consumed' && offsets.get(nameOf(event)) !== event.offset) {
      report('consumed-mismatch', `${nameOf(event)}, consumed at ${event.offset}`)
    }
  }
  for (const [name, offset] of offsets) if (!sent.has(name)) report('phantom', `${name} at ${offset}`)
}

function checkLogOrder(finalLog: ReadonlyMap<number, readonly FinalRecord[]>, report: Report): void {
  for (const [partition, records] of finalLog) {
    const last = new Map<string, number>()
    records.forEach(({ offset, written }, index) => {
      if (offset !== index) report('gap', `partition ${partition}: offset ${offset}, expected ${index}`)
      if (written === null) return
      const before = last.get(written.producer) ?? -1
      if (written.sequence < before) report('reordered', `${nameOf(written)} after ${before}`)
      last.set(written.producer, written.sequence)
    })
  }
}

function checkCommits(history: readonly CrashEvent[], report: Report): void {
  const sent = new Set<string>()
  const acked = new Map<number, number>()
  for (const event of history) {
    if (event.kind === 'commit-sent') sent.add(`${event.partition}:${event.offset}`)
  }
  const ackedAt: { index: number; partition: number; offset: number }[] = []
  history.forEach((event, index) => {
    if (event.kind === 'commit-acked') {
      acked.set(event.partition, event.offset)
      ackedAt.push({ index, partition: event.partition, offset: event.offset })
    } else if (event.kind === 'consumed') {
      const committed = acked.get(event.partition) ?? 0
      if (event.offset < committed) {
        const detail = `partition ${event.partition}: ${event.offset} consumed after ${committed} was committed`
        report('consumer-rewound', detail)
      }
    } else if (event.kind === 'commit-read') {
      const { partition, offset, requestedAt } = event
      const floor = ackedAt.findLast((entry) => entry.partition === partition && entry.index < requestedAt)
      if (floor !== undefined && offset < floor.offset) {
        report('commit-lost', `partition ${partition}: ${offset} read after ${floor.offset} was acknowledged`)
      } else if (offset >= 0 && !sent.has(`${partition}:${offset}`)) {
        report('commit-phantom', `partition ${partition}: ${offset} was never committed`)
      }
    }
  })
}
