import { describe, expect, it } from 'vitest'
import { checkLimits } from './checker.ts'
import type { Asked } from './history.ts'

const use = (cost: number, ms: number, isAnswered = true): Asked => ({
  kind: 'use',
  cost,
  sentMs: ms,
  answeredMs: isAnswered ? ms : null,
})
const look = (used: number, ms: number): Asked => ({ kind: 'look', used, sentMs: ms, answeredMs: ms })
const set = (limit: number | null, isAnswered = true): Asked => ({
  kind: 'set',
  limit,
  sentMs: 0,
  answeredMs: isAnswered ? 0 : null,
})
const get = (limit: number | null): Asked => ({ kind: 'get', limit, sentMs: 0, answeredMs: 0 })

function rules(asked: readonly Asked[], killsMs: readonly number[] = []): string[] {
  return checkLimits([{ name: 'a', asked }], killsMs).map(({ rule }) => rule)
}

describe('the checker of limits', () => {
  it('lets a crash forget what was used shortly before it, and nothing else', () => {
    const asked = [use(5, 1_000), use(3, 9_000), look(5, 12_000)]
    expect(rules(asked, [10_000])).toEqual([])
    expect(rules(asked)).toEqual(['use-lost'])
    expect(rules([...asked, look(4, 13_000)], [10_000])).toEqual(['use-lost'])
  })

  it('lets a crash forget what was used before it, also where the answer was heard after it', () => {
    const asked: Asked[] = [{ kind: 'use', cost: 5, sentMs: 1_000, answeredMs: 9_000 }, look(0, 12_000)]
    expect(rules(asked, [2_000])).toEqual([])
    expect(rules(asked, [500])).toEqual(['use-lost'])
  })

  it('lets a use without an answer count or not, and finds one that nobody asked for', () => {
    const asked = [use(5, 1_000), use(3, 2_000, false)]
    expect(rules([...asked, look(5, 3_000)])).toEqual([])
    expect(rules([...asked, look(8, 3_000)])).toEqual([])
    expect(rules([...asked, look(9, 3_000)])).toEqual(['use-invented'])
  })

  it('lets a leader whose clock is behind miss one token more, and no other leader', () => {
    const found = (used: number, clocksDiffer: boolean): number =>
      checkLimits([{ name: 'a', asked: [use(5, 1_000), look(used, 3_000)] }], [], clocksDiffer).length
    expect([found(6, true), found(7, true), found(6, false)]).toEqual([0, 1, 1])
  })

  it('finds a limit that is not what it was set to', () => {
    expect(rules([set(1), set(2), get(2), set(null), get(null)])).toEqual([])
    expect(rules([set(1), set(2), get(1)])).toEqual(['limit-lost'])
    expect(rules([set(1), set(null), get(1)])).toEqual(['limit-lost'])
  })

  it('lets a limit be either where nothing was heard, but not change its mind', () => {
    expect(rules([set(1), set(2, false), get(1)])).toEqual([])
    expect(rules([set(1), set(2, false), get(2)])).toEqual([])
    expect(rules([set(1), set(2, false), get(2), get(1)])).toEqual(['limit-lost'])
  })

  it('lets a change of which nothing was heard come late, but only once', () => {
    const late = [set(1, false), set(2), get(2), get(1)]
    expect(rules(late)).toEqual([])
    expect(rules([...late, set(3), get(1)])).toEqual(['limit-lost'])
  })
})
