import { describe, expect, it } from 'vitest'
import { deferred, settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { LockTokenRange } from '../../model/broker/fencing-token.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { topicConfigOf } from '../options/topic-config.ts'
import { FencingTokenValidator } from './fencing-token-validator.ts'

const options = BrokerOptions.from({})
const FENCED = topicConfigOf(new Map([['fence.enable', 'true']]), options)
const REQUIRED = topicConfigOf(new Map([['fence.required', 'true']]), options)

type LockToken = readonly [lock: string, token: number | string] | null

/** Encodes one record per argument, with fencing headers unless the argument is null. */
function batchOf(...lockTokens: readonly LockToken[]): Buffer {
  const header = (key: string, value: string | number) => ({ key, value: Buffer.from(`${value}`) })
  const records = lockTokens.map((lockToken) => ({
    key: null,
    value: Buffer.from('v'),
    headers:
      lockToken === null
        ? [header('other', 1)]
        : [header('fence.lock', lockToken[0]), header('a', 1), header('fence.token', lockToken[1])],
  }))
  return encodeBatch({ records })
}

/**
 * Creates a validator whose lookups resolve immediately from `tokens`. `write` returns the Kafka error code
 * for a batch, or 0 if it is accepted.
 */
function createValidator(tokens: Record<string, LockTokenRange>) {
  const environment = new ManualEnvironment()
  const lookups: string[] = []
  const fence = new FencingTokenValidator(async (lock) => {
    lookups.push(lock)
    return tokens[lock] ?? null
  }, environment)
  const write = async (batch: Buffer, epoch = 1, config = FENCED) => {
    for (;;) {
      const rejection = fence.validate(batch, config, epoch)
      if (rejection?.retryAfter === undefined) return rejection?.errorCode ?? 0
      await rejection.retryAfter
    }
  }
  return { lookups, environment, fence, write }
}

describe('FencingTokenValidator', () => {
  it('looks up an unknown lock once and rejects stale tokens', async () => {
    const { lookups, write } = createValidator({ a: { oldest: 5, newest: 7 } })
    expect(await write(batchOf(['a', 5], ['a', 5]))).toBe(0)
    expect(await write(batchOf(['a', 4]))).toBe(44)
    expect(await write(batchOf(['a', 7]))).toBe(0)
    expect(await write(batchOf(['a', 5]))).toBe(44)
    expect(lookups).toEqual(['a'])
  })

  it('rejects a holder whose lock expired, even before a new holder has written', async () => {
    const tokens = { a: { oldest: 5, newest: 5 } }
    const { environment, write } = createValidator(tokens)
    expect(await write(batchOf(['a', 5]))).toBe(0)
    tokens.a = { oldest: 6, newest: 5 }
    environment.advance(1_000)
    expect(await write(batchOf(['a', 5]))).toBe(44)
  })

  it('rejects a token that was never issued without fencing valid holders', async () => {
    const tokens = { a: { oldest: 5, newest: 5 } }
    const { write } = createValidator(tokens)
    expect(await write(batchOf(['a', 6]))).toBe(44)
    expect(await write(batchOf(['a', 999_999_999_999_999]))).toBe(44)
    expect(await write(batchOf(['a', 5]))).toBe(0)
    tokens.a = { oldest: 6, newest: 6 }
    expect(await write(batchOf(['a', 6]))).toBe(0)
  })

  it('reports the invalid records and ignores all tokens of a rejected batch', async () => {
    const { fence, write } = createValidator({ a: { oldest: 5, newest: 6 }, b: { oldest: 1, newest: 9 } })
    await write(batchOf(['a', 5], ['b', 1]))
    const rejection = fence.validate(batchOf(['b', 9], null, ['a', 6], ['a', 5], ['a', 'x']), FENCED, 1)!
    expect(rejection.recordErrors.map(({ batchIndex }) => batchIndex)).toEqual([3, 4])
    expect(rejection.message).toContain('token 5 for lock a is stale: the oldest valid token is 6')
    expect(await write(batchOf(['b', 1], ['a', 5]))).toBe(0)
  })

  it('accepts records without a token unless fence.required is set', async () => {
    const { write } = createValidator({})
    expect(await write(batchOf(null))).toBe(0)
    expect(await write(batchOf(null), 1, REQUIRED)).toBe(44)
  })

  it('returns a retriable error if the lock lookup fails', async () => {
    const { lookups, write } = createValidator({})
    expect(await write(batchOf(['a', 1]))).toBe(19)
    expect(await write(batchOf(['a', 1]))).toBe(19)
    expect(lookups).toEqual(['a', 'a'])
  })

  it('times out a lookup after one second', async () => {
    const environment = new ManualEnvironment()
    const fence = new FencingTokenValidator(() => new Promise(() => {}), environment)
    const batch = batchOf(['a', 1])
    const { retryAfter } = fence.validate(batch, FENCED, 1)!
    environment.advance(1_000)
    await retryAfter
    expect(fence.validate(batch, FENCED, 1)).toMatchObject({ errorCode: 19 })
    expect(fence.validate(batch, FENCED, 1)!.retryAfter).toBeUndefined()
  })

  it('does not use a late response for the next lookup', async () => {
    const responses = [deferred<LockTokenRange | null>(), deferred<LockTokenRange | null>()]
    const lookups = [...responses]
    const environment = new ManualEnvironment()
    const fence = new FencingTokenValidator(() => lookups.shift()!.promise, environment)
    fence.validate(batchOf(['a', 1]), FENCED, 1)
    environment.advance(1_000)
    const batch = batchOf(['a', 2])
    const { retryAfter } = fence.validate(batch, FENCED, 1)!
    responses[0]!.resolve({ oldest: 1, newest: 1 })
    await settled(1)
    responses[1]!.resolve({ oldest: 2, newest: 2 })
    await retryAfter
    expect(fence.validate(batch, FENCED, 1)).toBeNull()
  })

  it('repeats the lookup in a new leader epoch and ignores earlier responses', async () => {
    const responses = [deferred<LockTokenRange | null>(), deferred<LockTokenRange | null>()]
    const lookups = [...responses]
    const fence = new FencingTokenValidator(() => lookups.shift()!.promise, new ManualEnvironment())
    const batch = batchOf(['a', 5])
    const first = fence.validate(batch, FENCED, 1)!.retryAfter
    const second = fence.validate(batch, FENCED, 3)!.retryAfter
    responses[0]!.resolve({ oldest: 5, newest: 5 })
    await first
    expect(fence.validate(batch, FENCED, 3)!.retryAfter).toBeDefined()
    responses[1]!.resolve({ oldest: 6, newest: 6 })
    await second
    expect(fence.validate(batch, FENCED, 3)!.errorCode).toBe(44)
    expect(fence.validate(batchOf(['a', 6]), FENCED, 3)).toBeNull()
  })

  it('caches a bounded number of locks and looks up evicted ones again', async () => {
    const names = Array.from({ length: 10_001 }, (_, n) => [n, { oldest: 1, newest: 1 }] as const)
    const { lookups, write } = createValidator(Object.fromEntries(names))
    for (let at = 0; at <= 10_000; at += 667) {
      const chunk = Array.from({ length: Math.min(667, 10_001 - at) }, (_, n) => [`${at + n}`, 1] as const)
      expect(await write(batchOf(...chunk))).toBe(0)
    }
    expect(await write(batchOf(['0', 1]))).toBe(0)
    expect(lookups).toHaveLength(10_002)
  })

  it('does not loop on a batch with more locks than the cache holds', async () => {
    const lockTokens = Array.from({ length: 10_001 }, (_, n) => [`${n}`, 1] as const)
    const { write } = createValidator(
      Object.fromEntries(lockTokens.map(([n]) => [n, { oldest: 1, newest: 1 }])),
    )
    expect(await write(batchOf(...lockTokens))).toBe(19)
  })
})
