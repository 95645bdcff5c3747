import { partitionOfKey } from '../../../../src/state-machine/partition-of-key.ts'
import { parseValue, type WrittenValue } from '../history.ts'
import { type Violation, Violations } from '../violations.ts'
import type { EmittedChange, SentCommand, WordCountOutcome } from './history.ts'

/** The rules that the service can violate. A cause is a committed record, a command or a fired timer. */
type WordCountRule =
  /** A committed record, or an acknowledged command or timer, emitted no change. */
  | 'not-emitted'
  | 'emitted-twice'
  /** A change has no cause, for example because its transaction was aborted. */
  | 'phantom'
  /** A timer fired before it was due. */
  | 'early'
  /** A state machine's changes are not in the order of their causes. */
  | 'out-of-order'
  /** The count in a command's response differs from its emitted change. */
  | 'response-mismatch'
  /** A word's final count differs from the sum of its causes. */
  | 'wrong-count'
  /** After the run, an open transaction holds back the source's last stable offset. */
  | 'held-back'

interface Cause {
  readonly name: string
  readonly word: string
  readonly by: number
  readonly record: { readonly partition: number; readonly offset: number } | null
  readonly command: SentCommand | null
  emittedCount: number
}

/**
 * Checks that each cause was counted and emitted exactly once, in order per state machine. Assumes that all
 * committed records have been consumed and no request is in flight.
 */
export function checkWordCount(
  commands: readonly SentCommand[],
  state: WordCountOutcome,
  machineCount: number,
): Violation<WordCountRule>[] {
  const violations = new Violations<WordCountRule>()
  const { report } = violations
  const causes = new Causes(commands, state)
  for (const [partition, changes] of state.changes)
    new ChangesCheck(causes, machineCount, report).check(partition, changes)
  const counts = new Map<string, number>()
  for (const { name, word, by, command, emittedCount } of causes.all()) {
    const isRequired = command === null || (command.response !== null && (command.dueMs ?? 0) <= state.wallMs)
    if (emittedCount === 0 && isRequired) report('not-emitted', name)
    if (emittedCount > 0 || isRequired) counts.set(word, (counts.get(word) ?? 0) + by)
  }
  for (const [word, count] of state.counts) {
    const expected = counts.get(word) ?? 0
    if (count !== expected) report('wrong-count', `${word}: the count is ${count}, expected ${expected}`)
  }
  for (const partition of state.heldBack) report('held-back', `source partition ${partition}`)
  return violations.list()
}

/** Finds the record, command or timer that caused a change. */
class Causes {
  readonly #records = new Map<string, Cause>()
  readonly #commands = new Map<string, Cause>()

  constructor(commands: readonly SentCommand[], { source }: WordCountOutcome) {
    for (const [partition, records] of source)
      for (const { offset, word, written } of records) {
        if (written === null) continue
        const name = `record ${nameOf(written)}`
        const by = word.startsWith('-') ? -1 : 1
        this.#records.set(name, {
          name,
          word,
          by,
          record: { partition, offset },
          command: null,
          emittedCount: 0,
        })
      }
    for (const command of commands) {
      const { word, by, dueMs } = command
      const name = dueMs === null ? `command ${word} +${by}` : `timer ${word}`
      this.#commands.set(name, { name, word, by, record: null, command, emittedCount: 0 })
    }
  }

  /** Returns undefined if the change has no cause. */
  of({ word, reason }: EmittedChange, countBefore: number): Cause | undefined {
    if (reason.startsWith('due ')) return this.#commands.get(`timer ${word}`)
    const count = /^command (-?\d+)$/.exec(reason)?.[1]
    if (count !== undefined) return this.#commands.get(`command ${word} +${Number(count) - countBefore}`)
    const written = parseValue(reason)
    const cause = written === null ? undefined : this.#records.get(`record ${nameOf(written)}`)
    return cause?.word === word ? cause : undefined
  }

  *all(): Iterable<Cause> {
    yield* this.#records.values()
    yield* this.#commands.values()
  }
}

function nameOf({ producer, partition, sequence }: WrittenValue): string {
  return `${producer}:${partition}:${sequence}`
}

/** Checks one partition of the output topic. All changes of a word are in the same partition. */
class ChangesCheck {
  readonly #causes: Causes
  readonly #machineCount: number
  readonly #report: (rule: WordCountRule, detail: string) => void
  readonly #counts = new Map<string, number>()
  /** The last source offset that caused an output record, by state machine and source partition. */
  readonly #lastOffsets = new Map<string, number>()
  /** The send time of the latest command, by state machine. */
  readonly #sentAt = new Map<number, number>()

  constructor(causes: Causes, machineCount: number, report: (rule: WordCountRule, detail: string) => void) {
    this.#causes = causes
    this.#machineCount = machineCount
    this.#report = report
  }

  check(partition: number, changes: readonly EmittedChange[]): void {
    for (const change of changes) {
      const { word, reason, offset } = change
      const location = `partition ${partition}, offset ${offset}`
      const countBefore = this.#counts.get(word) ?? 0
      const cause = this.#causes.of(change, countBefore)
      if (cause === undefined) {
        this.#report('phantom', `${location}: ${word}, ${reason.slice(0, 40)}, after ${countBefore}`)
        // Adopt this change's count, to avoid follow-up violations.
        const count = /^command (-?\d+)$/.exec(reason)?.[1]
        if (count !== undefined) this.#counts.set(word, Number(count))
        continue
      }
      const count = countBefore + cause.by
      this.#counts.set(word, count)
      if (++cause.emittedCount > 1) {
        this.#report('emitted-twice', `${location}: ${cause.name}, emitted ${cause.emittedCount} times`)
        continue
      }
      this.#checkOrder(cause, location)
      if (cause.command !== null) this.#checkCommand(cause.command, change, count, location)
    }
  }

  #checkOrder({ name, word, record, command }: Cause, location: string): void {
    const machine = partitionOfKey(word, this.#machineCount)
    if (record !== null) {
      const key = `${machine} ${record.partition}`
      const before = this.#lastOffsets.get(key) ?? -1
      if (record.offset < before)
        this.#report('out-of-order', `${location}: ${name}, offset ${record.offset} after ${before}`)
      this.#lastOffsets.set(key, record.offset)
    } else if (command !== null && command.dueMs === null) {
      const sentAt = this.#sentAt.get(machine) ?? -1
      if (command.response !== null && command.response.at < sentAt)
        this.#report(
          'out-of-order',
          `${location}: ${name} follows a command that was sent after it completed`,
        )
      this.#sentAt.set(machine, Math.max(sentAt, command.sentAt))
    }
  }

  #checkCommand(
    { dueMs, response }: SentCommand,
    change: EmittedChange,
    count: number,
    location: string,
  ): void {
    if (dueMs !== null) {
      if (change.timestampMs < dueMs)
        this.#report('early', `${location}: ${change.word} by ${dueMs - change.timestampMs} ms`)
    } else if (response !== null && response.count !== count)
      this.#report(
        'response-mismatch',
        `${location}: ${change.word} reached ${count}, but the response was ${response.count}`,
      )
  }
}
