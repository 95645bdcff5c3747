import { describe, expect, it } from 'vitest'
import { checkLimits } from './checker.ts'
import type { LimitOperation } from './history.ts'

const use = (cost: number, ms: number, hasResponse = true): LimitOperation => ({
  kind: 'use',
  cost,
  sentMs: ms,
  respondedMs: hasResponse ? ms : null,
})
const readUsage = (used: number, ms: number): LimitOperation => ({
  kind: 'read-usage',
  used,
  sentMs: ms,
  respondedMs: ms,
})
const set = (limit: number | null, hasResponse = true): LimitOperation => ({
  kind: 'set',
  limit,
  sentMs: 0,
  respondedMs: hasResponse ? 0 : null,
})
const get = (limit: number | null): LimitOperation => ({ kind: 'get', limit, sentMs: 0, respondedMs: 0 })

function rules(operations: readonly LimitOperation[], killsMs: readonly number[] = []): string[] {
  return checkLimits([{ name: 'a', operations }], killsMs).map(({ rule }) => rule)
}

describe('checkLimits', () => {
  it('allows a crash to lose only recent usage', () => {
    const operations = [use(5, 1_000), use(3, 9_000), readUsage(5, 12_000)]
    expect(rules(operations, [10_000])).toEqual([])
    expect(rules(operations)).toEqual(['usage-lost'])
    expect(rules([...operations, readUsage(4, 13_000)], [10_000])).toEqual(['usage-lost'])
  })

  it('allows a crash to lose the usage of an in-flight request', () => {
    const operations: LimitOperation[] = [
      { kind: 'use', cost: 5, sentMs: 1_000, respondedMs: 9_000 },
      readUsage(0, 12_000),
    ]
    expect(rules(operations, [2_000])).toEqual([])
    expect(rules(operations, [500])).toEqual(['usage-lost'])
  })

  it('treats unacknowledged usage as optional, and detects usage that was never requested', () => {
    const operations = [use(5, 1_000), use(3, 2_000, false)]
    expect(rules([...operations, readUsage(5, 3_000)])).toEqual([])
    expect(rules([...operations, readUsage(8, 3_000)])).toEqual([])
    expect(rules([...operations, readUsage(9, 3_000)])).toEqual(['phantom-usage'])
  })

  it('allows one extra used token only if clocks differ', () => {
    const violationCount = (used: number, clocksDiffer: boolean): number =>
      checkLimits([{ name: 'a', operations: [use(5, 1_000), readUsage(used, 3_000)] }], [], clocksDiffer)
        .length
    expect([violationCount(6, true), violationCount(7, true), violationCount(6, false)]).toEqual([0, 1, 1])
  })

  it('detects a lost limit update', () => {
    expect(rules([set(1), set(2), get(2), set(null), get(null)])).toEqual([])
    expect(rules([set(1), set(2), get(1)])).toEqual(['limit-lost'])
    expect(rules([set(1), set(null), get(1)])).toEqual(['limit-lost'])
  })

  it('treats an unacknowledged update as optional until it has been observed', () => {
    expect(rules([set(1), set(2, false), get(1)])).toEqual([])
    expect(rules([set(1), set(2, false), get(2)])).toEqual([])
    expect(rules([set(1), set(2, false), get(2), get(1)])).toEqual(['limit-lost'])
  })

  it('allows an unacknowledged update to apply late, but only once', () => {
    const late = [set(1, false), set(2), get(2), get(1)]
    expect(rules(late)).toEqual([])
    expect(rules([...late, set(3), get(1)])).toEqual(['limit-lost'])
  })
})
