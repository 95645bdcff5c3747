import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { comparePositions } from './log-position.ts'
import { type Mark, Marks } from './term-marks.ts'

function mark(term: number, startOffset: number, minor = 0): Mark {
  return { term, minor, startOffset, voters: ['1'], oldVoters: null }
}

function marks(...pairs: [term: number, startOffset: number, minor?: number][]): Marks {
  return new Marks(pairs.map((pair) => mark(...pair)))
}

function toTuples(subject: Marks): number[][] {
  return subject.list().map(({ term, minor, startOffset }) => [term, minor, startOffset])
}

describe('term marks', () => {
  it('appends marks only in term and offset order', () => {
    const subject = marks([1, 0], [3, 10], [3, 10, 1])
    expect(() => subject.append(mark(3, 20, 1))).toThrow('in increasing order')
    expect(() => subject.append(mark(4, 9))).toThrow('must not start before the previous one')
    subject.append(mark(4, 10))
    expect(subject.position(25)).toEqual({ term: 4, minor: 0, offset: 25 })
  })

  it('keeps empty terms, so several marks can share an offset', () => {
    const subject = marks([1, 0], [2, 5], [3, 5], [5, 5])
    expect(subject.termAt(4)).toBe(1)
    expect(subject.termAt(5)).toBe(5)
    expect(subject.endOffsetOf(1, 9)).toBe(5)
    expect(subject.contains({ term: 2, minor: 0, offset: 5 }, 9)).toBe(true)
    expect(subject.contains({ term: 2, minor: 0, offset: 6 }, 9)).toBe(false)
    expect(subject.contains({ term: 4, minor: 0, offset: 5 }, 9)).toBe(false)
    expect(subject.contains({ term: 5, minor: 0, offset: 9 }, 9)).toBe(true)
    expect(subject.contains({ term: 5, minor: 0, offset: 10 }, 9)).toBe(false)
  })

  it('truncates by position, not by offset', () => {
    const subject = marks([1, 0], [2, 5], [3, 5])
    subject.truncateTo({ term: 2, minor: 0, offset: 5 })
    expect(toTuples(subject)).toEqual([
      [1, 0, 0],
      [2, 0, 5],
    ])
    subject.truncateTo({ term: 1, minor: 0, offset: 5 })
    expect(toTuples(subject)).toEqual([[1, 0, 0]])
    expect(() => subject.truncateTo({ term: 2, minor: 0, offset: 5 })).toThrow('contains')
  })

  it('drops marks beyond the log end offset and keeps those at it', () => {
    const subject = marks([1, 0], [2, 5], [3, 5], [4, 6])
    subject.truncateTo(subject.positionAt(5))
    expect(subject.last().term).toBe(3)
  })

  it('keeps the mark that covers the new log start when a prefix is trimmed', () => {
    const subject = marks([1, 0], [2, 5], [3, 10], [4, 20])
    subject.trimBelow(10)
    expect(toTuples(subject)[0]).toEqual([2, 0, 5])
    subject.trimBelow(15)
    expect(toTuples(subject)[0]).toEqual([3, 0, 10])
    subject.trimBelow(100)
    expect(toTuples(subject)).toEqual([[4, 0, 20]])
  })

  it('finds the last mark at or before a term and minor number', () => {
    const subject = marks([1, 0], [3, 5], [3, 7, 1], [6, 9])
    expect([
      subject.floorIndex(0, 9),
      subject.floorIndex(1, 0),
      subject.floorIndex(3, 0),
      subject.floorIndex(5, 0),
      subject.floorIndex(9, 0),
    ]).toEqual([-1, 0, 1, 2, 3])
  })

  it('E15: returns the end offset of a leader epoch as Kafka does', () => {
    const subject = marks([2, 0], [4, 10], [4, 12, 1], [7, 20])
    expect(subject.endOffsetForEpoch(1, 30)).toEqual({ epoch: 1, endOffset: 0 })
    expect(subject.endOffsetForEpoch(2, 30)).toEqual({ epoch: 2, endOffset: 10 })
    expect(subject.endOffsetForEpoch(3, 30)).toEqual({ epoch: 2, endOffset: 10 })
    expect(subject.endOffsetForEpoch(4, 30)).toEqual({ epoch: 4, endOffset: 20 })
    expect(subject.endOffsetForEpoch(7, 30)).toEqual({ epoch: 7, endOffset: 30 })
    expect(subject.endOffsetForEpoch(8, 30)).toEqual({ epoch: -1, endOffset: -1 })
    expect(subject.endOffsetForEpoch(-1, 30)).toEqual({ epoch: -1, endOffset: -1 })
  })

  it('exports only the last epoch that starts at each offset', () => {
    expect(marks([0, 0], [1, 0], [2, 5], [2, 7, 1], [3, 9], [4, 9]).epochs()).toEqual([
      { epoch: 1, startOffset: 0 },
      { epoch: 2, startOffset: 5 },
      { epoch: 4, startOffset: 9 },
    ])
  })

  it('gives a longer log prefix a greater position', () => {
    const steps = fc.array(fc.record({ isMark: fc.boolean(), by: fc.integer({ min: 1, max: 3 }) }), {
      maxLength: 30,
    })
    fc.assert(
      fc.property(steps, (list) => {
        const subject = marks([0, 0])
        let end = 0
        let before = subject.position(end)
        for (const { isMark, by } of list) {
          if (isMark) {
            const last = subject.last()
            subject.append(by === 3 ? mark(last.term, end, last.minor + 1) : mark(last.term + by, end))
          } else end += by
          const now = subject.position(end)
          expect(comparePositions(now, before)).toBeGreaterThan(0)
          expect(subject.contains(before, end)).toBe(true)
          before = now
        }
      }),
    )
  })
})
