import { describe, expect, it } from 'vitest'
import { writeValue } from '../history.ts'
import { checkWordCount } from './checker.ts'
import type { EmittedChange, SentCommand, SourceWord, WordCountOutcome } from './history.ts'

const written = (sequence: number) => ({ producer: 'a', partition: 0, sequence })
const record = (offset: number, word = 'w'): SourceWord => ({ offset, word, written: written(offset) })
const add = (by: number, count: number | null, sentAt = by * 10): SentCommand => {
  const response = count === null ? null : { at: sentAt + 1, count }
  return { word: 'w', by, dueMs: null, sentAt, response }
}
const later = (word: string, dueMs: number, hasResponse = true): SentCommand => {
  const response = hasResponse ? { at: 101, count: 0 } : null
  return { word, by: 1, dueMs, sentAt: 100, response }
}
const emitted = (reason: string, word = 'w', timestampMs = 500) => ({ word, reason, timestampMs })
const ofRecord = (sequence: number, word = 'w') => emitted(writeValue(written(sequence)), word)

/**
 * The default scenario: two records, two commands (one unacknowledged), one fired timer and one pending
 * timer.
 */
const SOURCE = [record(0), record(1)]
const COMMANDS = [add(2, 3), add(3, null), later('m', 400), later('far', 9000)]
const CHANGES = [ofRecord(0), emitted('command 3'), ofRecord(1), emitted('due 0', 'm')]
const COUNTS = { w: 4, m: 1, far: 0 }

interface Scenario {
  readonly source?: readonly SourceWord[]
  readonly commands?: readonly SentCommand[]
  readonly changes?: readonly Omit<EmittedChange, 'offset'>[]
  readonly counts?: Readonly<Record<string, number>>
  readonly heldBack?: readonly number[]
}

function rules(scenario: Scenario): string[] {
  const { source = SOURCE, commands = COMMANDS, changes = CHANGES, counts = COUNTS, heldBack = [] } = scenario
  const state: WordCountOutcome = {
    wallMs: 1000,
    source: new Map([[0, source]]),
    heldBack,
    changes: new Map([[0, changes.map((change, offset) => ({ ...change, offset }))]]),
    counts: new Map(Object.entries(counts)),
  }
  return checkWordCount(commands, state, 1).map(({ rule }) => rule)
}

describe('word-count checker', () => {
  it('accepts a run in which every input was counted and emitted once', () => {
    expect(rules({})).toEqual([])
  })

  it('accepts an unacknowledged command that was applied', () => {
    expect(rules({ changes: [...CHANGES, emitted('command 7')], counts: { ...COUNTS, w: 7 } })).toEqual([])
  })

  it('detects a lost record, command or timer', () => {
    expect(rules({ changes: CHANGES.toSpliced(2, 1) })).toEqual(['not-emitted'])
    expect(rules({ changes: CHANGES.toSpliced(1, 1) })).toEqual(['not-emitted'])
    expect(rules({ changes: CHANGES.toSpliced(3, 1) })).toEqual(['not-emitted'])
  })

  it('detects duplicate changes and a command that was applied twice', () => {
    expect(rules({ changes: [...CHANGES, ofRecord(1)] })).toEqual(['emitted-twice'])
    expect(rules({ changes: [...CHANGES, emitted('due 0', 'm')] })).toEqual(['emitted-twice'])
    expect(rules({ changes: [...CHANGES, emitted('command 6')] })).toEqual(['emitted-twice'])
  })

  it('detects changes without a matching input', () => {
    expect(rules({ changes: [...CHANGES, ofRecord(2)] })).toEqual(['phantom'])
    expect(rules({ changes: [...CHANGES, emitted('command 9')] })).toEqual(['phantom'])
    expect(rules({ changes: [...CHANGES, emitted('due 1', 'n')] })).toEqual(['phantom'])
    expect(rules({ changes: [...CHANGES, ofRecord(0, 'v')] })).toEqual(['phantom'])
    expect(rules({ changes: [...CHANGES, emitted('something')] })).toEqual(['phantom'])
  })

  it('detects a timer that fired early', () => {
    expect(rules({ changes: [...CHANGES.slice(0, 3), emitted('due 0', 'm', 399)] })).toEqual(['early'])
  })

  it('detects reordered records from one source partition', () => {
    const source = [record(0, 'w'), record(1, 'v')]
    const changes = [ofRecord(1, 'v'), ofRecord(0)]
    expect(rules({ source, commands: [], changes, counts: { w: 1, v: 1 } })).toEqual(['out-of-order'])
  })

  it('detects commands that were applied out of real-time order', () => {
    const commands = [
      { ...add(2, 2, 10), word: 'v' },
      { ...add(3, 3, 20), word: 'w' },
    ]
    const changes = [emitted('command 3', 'w'), emitted('command 2', 'v')]
    expect(rules({ source: [], commands, changes, counts: { w: 3, v: 2 } })).toEqual(['out-of-order'])
    expect(rules({ source: [], commands, changes: changes.toReversed(), counts: { w: 3, v: 2 } })).toEqual([])
  })

  it('detects a response whose count differs from the emitted change', () => {
    expect(rules({ commands: [add(2, 2), ...COMMANDS.slice(1)] })).toEqual(['response-mismatch'])
  })

  it('detects a final count that differs from the sum of the inputs', () => {
    expect(rules({ counts: { ...COUNTS, w: 7 } })).toEqual(['wrong-count'])
    expect(rules({ counts: { ...COUNTS, far: 1 } })).toEqual(['wrong-count'])
  })
  it('detects a hanging transaction', () => {
    expect(rules({ heldBack: [0] })).toEqual(['held-back'])
  })
})
