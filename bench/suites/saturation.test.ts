import { describe, expect, it } from 'vitest'
import type { Saturation } from '../report/result.ts'
import { Samples } from './measurement-collector.ts'
import { probeLoad, saturationOf } from './saturation.ts'

/** Returns the latencies of 600 operations, which take 6 s at 100 per second. */
function latencies(latencyMsAt: (second: number) => number): number[] {
  return Array.from({ length: 600 }, (_, index) => latencyMsAt(index / 100))
}

describe('saturationOf', () => {
  it.each([
    ['a steady latency', latencies(() => 5), 6, 40, null],
    ['a high but steady latency', latencies(() => 300), 6.3, 40, null],
    ['a short pause at the end', latencies((second) => (second > 5.6 ? 400 : 5)), 6.4, 40, null],
    ['a backlog that drains', latencies((second) => Math.max(5, 2000 - 1000 * second)), 6, 40, null],
    ['a backlog that grows by 2 % of the rate', latencies((second) => 20 * second), 6.12, 40, 'fell behind'],
    ['a load generator that is too slow', latencies(() => 5), 7, 40, 'fell behind'],
    ['a busy machine', latencies(() => 5), 6, 4, 'no idle CPU'],
    ['a run that ended before the first CPU sample', latencies(() => 5), 6, Number.NaN, null],
  ])('classifies %s', (_, latenciesMs, seconds, idlePercent, expected) => {
    expect(saturationOf({ latenciesMs, seconds }, 100, idlePercent)).toBe(expected)
  })

  it('checks the rate of a load that reports only a count', () => {
    expect(saturationOf({ count: 600, seconds: 6 }, 100, 40)).toBeNull()
    expect(saturationOf({ count: 500, seconds: 6 }, 100, 40)).toBe('fell behind')
  })
})

describe('probeLoad', () => {
  async function probe(...outcomes: (Saturation | null)[]) {
    const probed: string[] = []
    const reasons = await probeLoad(['a', 'b'], async (side) => ({
      saturation: outcomes[probed.push(side) - 1]!,
    }))
    return { probed, reasons }
  }

  it('stops at the first side that carries the load', async () => {
    expect(await probe(null)).toEqual({ probed: ['a'], reasons: null })
    expect(await probe('fell behind', null)).toEqual({ probed: ['a', 'b'], reasons: null })
  })

  it('skips the load only if every side is saturated twice', async () => {
    expect((await probe('no idle CPU', 'no idle CPU', null)).reasons).toBeNull()
    const { reasons } = await probe('no idle CPU', 'fell behind', 'no idle CPU', 'fell behind')
    expect(reasons).toEqual(['no idle CPU', 'fell behind'])
  })
})

describe('Samples', () => {
  it('marks a side if at least half of its runs were saturated', () => {
    const samples = new Samples()
    for (const saturation of [null, 'fell behind', null] as const) samples.add('a', 'p50', 1, saturation)
    for (const saturation of [null, 'no idle CPU'] as const) samples.add('b', 'p50', 2, saturation)
    expect(samples.figures('p50', 'a', 'b')).toEqual({
      ours: [1, 1, 1],
      theirs: [2, 2],
      isTheirsSaturated: true,
    })
    expect(samples.figures('p50', 'b')).toEqual({ ours: [2, 2], theirs: [], isOursSaturated: true })
  })

  it('gives the reasons for a skipped metric only', () => {
    const samples = new Samples()
    samples.skip(['p50'], ['no idle CPU'])
    expect(samples.figures('p50', 'a', 'b').skipReasons).toEqual(['no idle CPU'])
    expect(samples.figures('rate', 'a', 'b').skipReasons).toBeUndefined()
  })
})
