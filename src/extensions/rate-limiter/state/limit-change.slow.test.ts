import { describe, expect, it } from 'vitest'
import { callRoute, limitEndpoints } from '../../../../test/support/clients/rate-limit-endpoints.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { LimiterFixture } from '../../../../test/support/fixtures/limiter-fixture.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { type LimitCheck, parseLimitCheck } from '../checks/limit-check.ts'
import { limitCheckRoute } from '../http/check-route.ts'
import { LimitChecker } from '../local/limit-checker.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import { type LimiterCommand, type LimiterEvent, LimiterMachine } from './limiter-machine.ts'

/** A limit named `api` that can be changed and checked. */
function limitOf(definition: object) {
  const fixture = new LimiterFixture()
  const limits = new LimitChecker(fixture.port())
  const { check, reset } = limitEndpoints(limits)[0]!
  const set = (next: object) => fixture.set({ api: next })
  const remaining = async (key = 'ann') => (await check(key, 0)).remaining
  const send = (fields: object) =>
    callRoute<{ allowed: boolean; lease: string }>(limitCheckRoute(limits), {
      name: 'api',
      key: 'ann',
      ...fields,
    })
  set(definition)
  return { rig: fixture, check, reset: reset!, set, remaining, send }
}

const DEFINITIONS = [
  { limit: 10, window: '30d' },
  { limit: 1_000, window: '30d' },
  { limit: 1_000, window: '90d', keys: 50 },
  { limit: 10, window: '30d', burst: 40 },
  { algorithm: 'gcra', limit: 3, window: '30d', burst: 9 },
  { algorithm: 'fixed_window', limit: 10, window: '1h' },
  { algorithm: 'fixed_window', limit: 50, window: '1d' },
  { algorithm: 'fixed_window', limit: 50, window: 'day', zone: 'America/New_York' },
  { algorithm: 'fixed_window', limit: 50, window: 'day', zone: 'Asia/Tokyo' },
  { algorithm: 'sliding_log', limit: 10, window: '1h' },
  { algorithm: 'sliding_log', limit: 60, window: '1m' },
  { algorithm: 'sliding_counter', limit: 500, window: '1h' },
  { algorithm: 'sliding_counter', limit: 900, window: '1m', parts: 7 },
]

it.each(DEFINITIONS)('used units still count after %j is changed to any other limit', async (before) => {
  for (const after of DEFINITIONS) {
    const { rig: fixture, check, set, remaining } = limitOf(before)
    const expected = (after.burst ?? after.limit) - 8
    await check('ann', 8)
    fixture.environment.advance(1_000)
    set(after)
    expect(await remaining(), JSON.stringify(after)).toBe(expected)
    fixture.replaceLeader()
    expect(await remaining(), `after a failover: ${JSON.stringify(after)}`).toBe(expected)
  }
})

describe('a changed limit', () => {
  it('refills at the old rate until the change and at the new rate after it', async () => {
    const { rig: fixture, check, set, remaining } = limitOf({ limit: 10, window: '10s' })
    await check('ann', 10)
    fixture.environment.advance(2_500)
    set({ limit: 100, window: '50s' })
    fixture.environment.advance(1_250)
    expect(await remaining()).toBe(95)
  })

  it('keeps sliding window timestamps when it is lowered below the usage and raised again', async () => {
    const log = { algorithm: 'sliding_log', window: '1m' }
    const { rig: fixture, check, set, remaining } = limitOf({ ...log, limit: 10 })
    await check('ann', 5)
    fixture.environment.advance(20_000)
    await check('ann', 3)
    set({ ...log, limit: 3 })
    expect(await check('ann', 0)).toMatchObject({ allowed: false })
    set({ ...log, limit: 20, window: '30s' })
    expect(await remaining()).toBe(12)
    fixture.environment.advance(10_000)
    expect(await remaining()).toBe(17)
  })

  it('keeps blocks, and a reset that was not persisted yet', async () => {
    const { rig: fixture, check, reset, set, send, remaining } = limitOf({ limit: 10, window: '1d' })
    await check('bob', 5)
    await send({ action: 'block', for: '1h' })
    fixture.environment.advance(1_000)
    await reset('bob')
    set({ algorithm: 'sliding_log', limit: 20, window: '1h' })
    fixture.environment.advance(1_000)
    fixture.replaceLeader()
    expect([await remaining('ann'), await remaining('bob')]).toEqual([0, 20])
  })

  it('keeps more leases than a lowered concurrency limit has slots', async () => {
    const definition = { algorithm: 'concurrency', lease: '1h' }
    const { rig: fixture, set, send } = limitOf({ ...definition, limit: 3 })
    const leases = [await send({}), await send({}), await send({})]
    set({ ...definition, limit: 1 })
    fixture.compactLog()
    fixture.replaceLeader()
    for (const { lease } of leases.toReversed()) {
      expect(await send({})).toMatchObject({ allowed: false })
      await send({ action: 'release', lease })
    }
    expect([await send({}), await send({})]).toMatchObject([{ allowed: true }, { allowed: false }])
  })

  it('keeps the usage that another broker has counted in eventual mode', async () => {
    const definition = { window: '30d', mode: 'eventual' }
    const { rig: fixture, check, set, remaining } = limitOf({ ...definition, limit: 10 })
    for (let count = 1; count <= 8; count++) {
      if (count === 5) set({ ...definition, limit: 1_000 })
      await check('ann', 1)
      fixture.environment.advance(50)
      await promisesSettled()
      if (count >= 5) expect(await remaining()).toBe(1_000 - count)
    }
  })
})

describe('a limit with many keys', () => {
  const KEYS = Array.from({ length: 9_000 }, (_, index) => `user-${index}`)

  function leaderOf(log: readonly LimiterEvent[]) {
    const machine = new LimiterMachine()
    for (const event of log) machine.apply(event)
    const resumed = machine.resume(fakeServiceContext(1_000))
    const decide = (command: LimiterCommand) => {
      const decision = machine.decide(command, 1, fakeServiceContext(1_000))
      for (const event of decision.events) machine.apply(event)
      return decision
    }
    const check = (key: string, cost: number) => {
      const checks = [parseLimitCheck({ name: 'api', key, cost }) as LimitCheck]
      const { reply } = decide({ kind: 'check', domain: 'd', checks }).replies![0]!
      return (reply as unknown as { results: { remaining: number }[] }).results[0]!.remaining
    }
    const set = (limit: number) => {
      const rule: LimitRule = { name: 'api', limit, window: '1d' }
      return decide({ kind: 'set', domain: 'd', rule })
    }
    const sync = () => decide({ kind: 'flush', domain: '' })
    return { machine, resumed, check, set, sync }
  }

  it('is converted incrementally while checks, changes and checkpoints continue', () => {
    const { machine, check, set, sync } = leaderOf([])
    set(10)
    for (const key of KEYS) check(key, 4)
    set(20)
    const log: LimiterEvent[] = []
    const checkpoint = machine.checkpoint()
    for (let turn = 0, isDone = false; !isDone; turn++) {
      const { done, value } = checkpoint.next()
      isDone = done === true
      if (value) log.push(value)
      if (turn === 2) log.push(...set(30).events)
      if (turn % 2 === 0) sync()
    }
    const next = leaderOf(log)
    expect(next.resumed.timers).toHaveLength(1)
    for (const leader of [next, { check }])
      expect(new Set(KEYS.map((key) => leader.check(key, 0)))).toEqual(new Set([26]))
  })

  it('rejects a change while too many conversions are pending', () => {
    const { check, set, sync } = leaderOf([])
    set(10)
    for (const key of KEYS) check(key, 4)
    for (const limit of [11, 12, 13, 14]) set(limit)
    expect(set(15)).toMatchObject({ events: [], replies: [{ reply: { busy: expect.any(String) } }] })
    while (sync().timers![0]?.delayMs === 5);
    expect(set(15).events).toHaveLength(1)
    expect(check(KEYS.at(-1)!, 0)).toBe(11)
  })
})
