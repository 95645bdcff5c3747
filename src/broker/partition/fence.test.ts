import { describe, expect, it } from 'vitest'
import { manual, settled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { LockTokens } from '../../base/fence.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { topicConfigOf } from '../options/topic-config.ts'
import { Fence } from './fence.ts'

const options = BrokerOptions.from({})
const FENCED = topicConfigOf(new Map([['fence.enable', 'true']]), options)
const REQUIRED = topicConfigOf(new Map([['fence.required', 'true']]), options)

type Under = readonly [lock: string, token: number | string] | null

/** A batch of records that were written under these locks; null: under none. */
function batchOf(...under: readonly Under[]): Buffer {
  const header = (key: string, value: string | number) => ({ key, value: Buffer.from(`${value}`) })
  const records = under.map((one) => ({
    key: null,
    value: Buffer.from('v'),
    headers:
      one === null
        ? [header('other', 1)]
        : [header('fence.lock', one[0]), header('a', 1), header('fence.token', one[1])],
  }))
  return encodeBatch({ records })
}

/** A fence that is told the tokens of locks at once, and the codes by which it refuses batches; 0: it takes them. */
function fenceWith(tokens: Record<string, LockTokens>) {
  const environment = new ManualEnvironment()
  const asked: string[] = []
  const fence = new Fence(async (lock) => {
    asked.push(lock)
    return tokens[lock] ?? null
  }, environment)
  const write = async (batch: Buffer, epoch = 1, config = FENCED) => {
    for (;;) {
      const refusal = fence.refusal(batch, config, epoch)
      if (refusal?.answered === undefined) return refusal?.errorCode ?? 0
      await refusal.answered
    }
  }
  return { asked, environment, fence, write }
}

describe('a fence', () => {
  it('asks who holds a lock that it does not know, and lets nobody write who had it before', async () => {
    const { asked, write } = fenceWith({ a: { oldest: 5, newest: 7 } })
    expect(await write(batchOf(['a', 5], ['a', 5]))).toBe(0)
    expect(await write(batchOf(['a', 4]))).toBe(44)
    expect(await write(batchOf(['a', 7]))).toBe(0)
    expect(await write(batchOf(['a', 5]))).toBe(44)
    expect(asked).toEqual(['a'])
  })

  it('lets nobody write who has been halted until the lock was lost, though no other has written yet', async () => {
    const tokens = { a: { oldest: 5, newest: 5 } }
    const { environment, write } = fenceWith(tokens)
    expect(await write(batchOf(['a', 5]))).toBe(0)
    tokens.a = { oldest: 6, newest: 5 }
    environment.advance(1_000)
    expect(await write(batchOf(['a', 5]))).toBe(44)
  })

  it('a token that was never given is refused, and keeps out nobody', async () => {
    const tokens = { a: { oldest: 5, newest: 5 } }
    const { write } = fenceWith(tokens)
    expect(await write(batchOf(['a', 6]))).toBe(44)
    expect(await write(batchOf(['a', 999_999_999_999_999]))).toBe(44)
    expect(await write(batchOf(['a', 5]))).toBe(0)
    tokens.a = { oldest: 6, newest: 6 }
    expect(await write(batchOf(['a', 6]))).toBe(0)
  })

  it('names the records that it refuses, and then takes nothing of their batch', async () => {
    const { fence, write } = fenceWith({ a: { oldest: 5, newest: 6 }, b: { oldest: 1, newest: 9 } })
    await write(batchOf(['a', 5], ['b', 1]))
    const refusal = fence.refusal(batchOf(['b', 9], null, ['a', 6], ['a', 5], ['a', 'x']), FENCED, 1)!
    expect(refusal.recordErrors.map(({ batchIndex }) => batchIndex)).toEqual([3, 4])
    expect(refusal.message).toContain('token 5 for lock a is stale: the oldest valid token is 6')
    expect(await write(batchOf(['b', 1], ['a', 5]))).toBe(0)
  })

  it('takes records without a lock, unless each has to have one', async () => {
    const { write } = fenceWith({})
    expect(await write(batchOf(null))).toBe(0)
    expect(await write(batchOf(null), 1, REQUIRED)).toBe(44)
  })

  it('has a producer come again where nobody can say who holds a lock', async () => {
    const { asked, write } = fenceWith({})
    expect(await write(batchOf(['a', 1]))).toBe(19)
    expect(await write(batchOf(['a', 1]))).toBe(19)
    expect(asked).toEqual(['a', 'a'])
  })

  it('does not wait for an answer for longer than a second', async () => {
    const environment = new ManualEnvironment()
    const fence = new Fence(() => new Promise(() => {}), environment)
    const batch = batchOf(['a', 1])
    const { answered } = fence.refusal(batch, FENCED, 1)!
    environment.advance(1_000)
    await answered
    expect(fence.refusal(batch, FENCED, 1)).toMatchObject({ errorCode: 19 })
    expect(fence.refusal(batch, FENCED, 1)!.answered).toBeUndefined()
  })

  it('an answer that comes late does not stand for the next one', async () => {
    const answers = [manual<LockTokens | null>(), manual<LockTokens | null>()]
    const asked = [...answers]
    const environment = new ManualEnvironment()
    const fence = new Fence(() => asked.shift()!.promise, environment)
    fence.refusal(batchOf(['a', 1]), FENCED, 1)
    environment.advance(1_000)
    const batch = batchOf(['a', 2])
    const { answered } = fence.refusal(batch, FENCED, 1)!
    answers[0]!.resolve({ oldest: 1, newest: 1 })
    await settled(1)
    answers[1]!.resolve({ oldest: 2, newest: 2 })
    await answered
    expect(fence.refusal(batch, FENCED, 1)).toBeNull()
  })

  it('asks again when another leads, and does not believe what was said before', async () => {
    const answers = [manual<LockTokens | null>(), manual<LockTokens | null>()]
    const asked = [...answers]
    const fence = new Fence(() => asked.shift()!.promise, new ManualEnvironment())
    const batch = batchOf(['a', 5])
    const first = fence.refusal(batch, FENCED, 1)!.answered
    const second = fence.refusal(batch, FENCED, 3)!.answered
    answers[0]!.resolve({ oldest: 5, newest: 5 })
    await first
    expect(fence.refusal(batch, FENCED, 3)!.answered).toBeDefined()
    answers[1]!.resolve({ oldest: 6, newest: 6 })
    await second
    expect(fence.refusal(batch, FENCED, 3)!.errorCode).toBe(44)
    expect(fence.refusal(batchOf(['a', 6]), FENCED, 3)).toBeNull()
  })

  it('knows so many locks at a time, and asks again for those that it has forgotten', async () => {
    const names = Array.from({ length: 10_001 }, (_, n) => [n, { oldest: 1, newest: 1 }] as const)
    const { asked, write } = fenceWith(Object.fromEntries(names))
    for (let at = 0; at <= 10_000; at += 667) {
      const some = Array.from({ length: Math.min(667, 10_001 - at) }, (_, n) => [`${at + n}`, 1] as const)
      expect(await write(batchOf(...some))).toBe(0)
    }
    expect(await write(batchOf(['0', 1]))).toBe(0)
    expect(asked).toHaveLength(10_002)
  })

  it('a batch under more locks than it knows is not asked about for ever', async () => {
    const under = Array.from({ length: 10_001 }, (_, n) => [`${n}`, 1] as const)
    const { write } = fenceWith(Object.fromEntries(under.map(([n]) => [n, { oldest: 1, newest: 1 }])))
    expect(await write(batchOf(...under))).toBe(19)
  })
})
