import { describe, expect, it } from 'vitest'
import { type FinalRecord, writeValue } from '../history.ts'
import { checkCopies } from './checker.ts'
import {
  type CopiedRecord,
  type FinalState,
  type PipelineOutcome,
  parseCopy,
  writeCopy,
} from './copied-record.ts'

const written = (sequence: number) => ({ producer: 'a', partition: 0, sequence })
const original = (offset: number): FinalRecord => ({ offset, written: written(offset) })
/** A copy of source offset `from`, stored at `offset` in the target. */
const copied = (offset: number, from = offset): CopiedRecord => ({
  offset,
  copy: { partition: 0, offset: from, written: written(from) },
})

const SOURCE = [0, 1, 2].map(original)
const VALID: PipelineOutcome = {
  name: 'p',
  target: new Map([
    [0, [copied(0), copied(3, 2)]],
    [1, [copied(1, 1)]],
  ]),
  seen: null,
  commits: [
    { partition: 0, first: 0, end: 2 },
    { partition: 0, first: 2, end: 3 },
  ],
  committed: new Map([[0, 3]]),
}

function rules(pipeline: Partial<PipelineOutcome>, state: Partial<FinalState> = {}): string[] {
  const source = new Map([[0, SOURCE]])
  const pipelines = [{ ...VALID, ...pipeline }]
  return checkCopies({ source, pipelines, heldBack: [], open: [], ...state }).map(({ rule }) => rule)
}

const target = (...records: CopiedRecord[]) => ({ target: new Map([[0, records]]) })

describe('exactly-once checker', () => {
  it('accepts a run in which every record was copied once', () => {
    expect(rules({})).toEqual([])
    expect(rules({ seen: VALID.target })).toEqual([])
  })

  it('detects a record that was not copied', () => {
    expect(rules(target(copied(0), copied(1)))).toEqual(['not-copied'])
  })

  it('detects a record that was copied twice', () => {
    expect(rules(target(copied(0), copied(1), copied(2), copied(3, 2)))).toEqual(['copied-twice'])
    const elsewhere = new Map([...VALID.target, [2, [copied(0, 0)]]])
    expect(rules({ target: elsewhere })).toEqual(['copied-twice'])
  })

  it('detects reordered copies from one source partition', () => {
    expect(rules(target(copied(0), copied(1, 2), copied(2, 1)))).toEqual(['out-of-order'])
  })

  it('detects phantom, mismatched and corrupt copies', () => {
    const all = [copied(0), copied(1), copied(2)]
    expect(rules(target(...all, copied(3, 3)))).toEqual(['phantom'])
    const other = { offset: 3, copy: { partition: 0, offset: 2, written: written(7) } }
    expect(rules(target(...all, other))).toEqual(['phantom'])
    expect(rules(target(...all, { offset: 3, copy: null }))).toEqual(['damaged'])
  })

  it('detects a read_committed consumer that received extra records or missed some', () => {
    const seen = (...records: CopiedRecord[]) => ({ seen: new Map([...VALID.target, [0, records]]) })
    expect(rules(seen(copied(0), copied(1, 1), copied(3, 2)))).toEqual(['consumed-mismatch'])
    expect(rules(seen(copied(0)))).toEqual(['consumed-mismatch'])
    expect(rules(seen(copied(0), copied(2, 2)))).toEqual(['consumed-mismatch'])
  })

  it('detects acknowledged transactions with overlapping source ranges', () => {
    const commits = [...VALID.commits, { partition: 0, first: 1, end: 2 }]
    expect(rules({ commits })).toEqual(['committed-twice'])
    expect(rules({ commits: [VALID.commits[1]!] })).toEqual([])
  })

  it('detects a committed offset that is not at the end of the source', () => {
    expect(rules({ committed: new Map([[0, 2]]) })).toEqual(['wrong-group-offset'])
    expect(rules({ committed: new Map([[0, 4]]) })).toEqual(['wrong-group-offset'])
    expect(rules({ committed: new Map() })).toEqual(['wrong-group-offset'])
  })

  it('detects hanging transactions', () => {
    const blocked = { topic: 't', partition: 0, lastStableOffset: 1, highWatermark: 2 }
    expect(rules({}, { heldBack: [blocked] })).toEqual(['held-back'])
    expect(rules({}, { open: ['p-0'] })).toEqual(['open'])
  })

  it('parses only intact copies', () => {
    const text = writeCopy({ partition: 1, offset: 42 }, writeValue(written(5)))
    expect(parseCopy(text)).toEqual({ partition: 1, offset: 42, written: written(5) })
    expect(parseCopy(text.slice(0, -1))).toBe(null)
    expect(parseCopy(writeValue(written(5)))).toBe(null)
    expect(parseCopy('')).toBe(null)
  })
})
