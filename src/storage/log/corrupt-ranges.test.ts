import { describe, expect, it } from 'vitest'
import { CorruptRanges } from './corrupt-ranges.ts'

describe('CorruptRanges', () => {
  it('ends reads before a corrupt range', () => {
    const ranges = new CorruptRanges()
    expect(ranges.readableEndOffset(0)).toBe(Number.POSITIVE_INFINITY)
    ranges.add({ baseOffset: 30, endOffset: 40 })
    ranges.add({ baseOffset: 10, endOffset: 12 })
    const ends = [0, 10, 11, 12, 35, 40].map((offset) => ranges.readableEndOffset(offset))
    expect(ends).toEqual([10, 10, 11, 30, 35, Number.POSITIVE_INFINITY])
  })

  it('reports a range as new only once', () => {
    const ranges = new CorruptRanges()
    const range = { baseOffset: 10, endOffset: 12 }
    expect([ranges.add(range), ranges.add(range), ranges.count]).toEqual([true, false, 1])
  })

  it('drops ranges that are no longer in the log', () => {
    const ranges = new CorruptRanges()
    for (const baseOffset of [0, 10, 20]) ranges.add({ baseOffset, endOffset: baseOffset + 5 })
    ranges.trimTo(5, 20)
    expect([ranges.count, ranges.readableEndOffset(0)]).toEqual([1, 10])
  })
})
