import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import { callRoute, limitEndpoints } from '../../../../test/support/clients/rate-limit-endpoints.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import { LimiterFixture } from '../../../../test/support/fixtures/limiter-fixture.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { formatLeases, type LimitCheck, parseLimitCheck } from '../checks/limit-check.ts'
import { limitCheckRoute } from '../http/check-route.ts'
import { LimitChecker } from '../local/limit-checker.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import { type LimiterCommand, type LimiterEvent, LimiterMachine } from './limiter-machine.ts'

const API = { domain: 'default', name: 'api' }
const PAGE = { prefix: '', after: '', limit: 1_000 }
const ALGORITHMS = ['token_bucket', 'fixed_window', 'sliding_log', 'sliding_counter', 'concurrency'] as const

function ruleOf(algorithm: (typeof ALGORITHMS)[number], limit: number): LimitRule {
  return {
    name: 'api',
    algorithm,
    limit,
    ...(algorithm === 'concurrency' ? { lease: '1d' } : { window: '366d' }),
  }
}

function overrideOf(key: string, limit: number, durationMs: number | null = null): LimiterCommand {
  return { ...API, kind: 'set-override', key, limit, durationMs }
}

function checkOf(fields: object): LimiterCommand {
  return {
    ...API,
    kind: 'check',
    checks: [parseLimitCheck({ name: 'api', key: 'acme', ...fields }) as LimitCheck],
  }
}

/** Creates a leader with the limit `api`. The helpers act on the key `acme`. */
function limiterWith(rule: object) {
  const fixture = new LimiterFixture()
  fixture.set({ api: rule })
  const check = async (fields: object = {}) => {
    const reply = await fixture.request(checkOf(fields))
    const result = 'results' in reply ? reply.results[0]! : null
    return result !== null && 'rule' in result ? result : expect.fail(JSON.stringify(reply))
  }
  return {
    fixture,
    check,
    remaining: async (key = 'acme') => (await check({ key, cost: 0 })).remaining,
    override: (limit: number, durationMs?: number) => fixture.request(overrideOf('acme', limit, durationMs)),
    remove: () => fixture.request({ ...API, kind: 'delete-override', key: 'acme' }),
    list: () => fixture.request({ ...API, kind: 'list-overrides', page: PAGE }),
    async wait(ms: number) {
      for (let left = ms; left > 0; left -= 50) {
        fixture.environment.advance(50)
        await promisesSettled()
      }
    },
  }
}

describe.each(ALGORITHMS)('an override of a %s limit', (algorithm) => {
  it('keeps the usage when it is set, changed and deleted, and leaves other keys alone', async () => {
    const { check, remaining, override, remove } = limiterWith(ruleOf(algorithm, 10))
    await check({ cost: 4 })
    await override(200)
    expect(await check({ cost: 2 })).toMatchObject({ allowed: true, remaining: 194, rule: { limit: 200 } })
    expect(await remaining('bob')).toBe(10)
    await override(5)
    expect(await check()).toMatchObject({ allowed: false, rejectedBy: ['api'] })
    await remove()
    expect(await remaining()).toBe(4)
  })

  it('survives a failover, a checkpoint and a change of the limit, with its usage', async () => {
    const { fixture, check, remaining, override, wait } = limiterWith(ruleOf(algorithm, 10))
    await override(100)
    await check({ cost: 30 })
    await wait(1_000)
    fixture.replaceLeader()
    expect(await remaining()).toBe(70)
    fixture.set({ api: ruleOf(algorithm === 'concurrency' ? algorithm : 'sliding_log', 20) })
    fixture.replaceLeader()
    expect(await remaining()).toBe(70)
    fixture.compactLog()
    fixture.replaceLeader()
    expect([await remaining(), await remaining('bob')]).toEqual([70, 20])
  })

  it('applies actions to its own usage, and keeps a block', async () => {
    const { check, override } = limiterWith(ruleOf(algorithm, 10))
    await check({ action: 'block', for: '1h' })
    await override(100)
    expect(await check()).toMatchObject({ allowed: false, remaining: 0 })
    await check({ action: 'reset' })
    expect(await check({ action: 'penalty', cost: 50 })).toMatchObject({ remaining: 50 })
    expect(await check({ action: 'refund', cost: 20 })).toMatchObject({ remaining: 70 })
    expect(await check({ action: 'reset' })).toMatchObject({ remaining: 100 })
  })
})

describe('overrides', () => {
  it('keep every lease when they lower a concurrency limit', async () => {
    const { fixture, check, override } = limiterWith(ruleOf('concurrency', 3))
    const taken = [await check(), await check(), await check()]
    await override(1)
    fixture.replaceLeader()
    const remaining: number[] = []
    for (const { leases } of taken.toReversed())
      remaining.push((await check({ action: 'release', lease: formatLeases(leases) })).remaining)
    expect(remaining).toEqual([0, 0, 1])
  })

  it('scale the burst and the priority shares', async () => {
    const { fixture, check, remaining, override } = limiterWith({
      limit: 10,
      window: '1h',
      burst: 20,
      shares: { low: 0.5 },
    })
    await override(2)
    expect([await remaining(), (await check({ cost: 0, priority: 'low' })).remaining]).toEqual([4, 2])
    await fixture.request({ ...API, kind: 'set-override', key: 'acme', limit: 2, burst: 7, durationMs: null })
    expect(await remaining()).toBe(7)
  })

  it('expire on time, also after a failover, unless they were replaced', async () => {
    const { fixture, check, remaining, override, list, wait } = limiterWith(ruleOf('fixed_window', 10))
    await override(100, 1_000)
    await override(100, 2_000)
    for (let index = 0; index < 450; index++) await fixture.request(overrideOf(`key-${index}`, 1, 500))
    await check({ cost: 3 })
    await wait(1_950)
    expect(await list()).toMatchObject({ overrides: [{ key: 'acme' }] })
    await wait(50)
    expect(await remaining()).toBe(7)
    await override(100, 1_000)
    fixture.replaceLeader()
    await wait(1_000)
    expect(await list()).toEqual({ overrides: [] })
  })

  it('are rejected if the limit cannot apply them, and so is a limit that cannot apply its overrides', async () => {
    const { fixture, override } = limiterWith(ruleOf('sliding_log', 10))
    expect(await override(257)).toEqual({ invalid: expect.stringContaining('at most 256') })
    fixture.set({ api: ruleOf('token_bucket', 10) })
    await override(257)
    expect(await fixture.request({ ...API, kind: 'set', rule: ruleOf('sliding_log', 10) })).toEqual({
      invalid: expect.stringContaining('change or delete the overrides'),
    })
    await fixture.request({ ...API, kind: 'delete' })
    expect(await override(5)).toEqual({ notFound: 'rate limit api does not exist' })
    fixture.set({ api: ruleOf('token_bucket', 10) })
    expect(await fixture.request({ ...API, kind: 'list-overrides', page: PAGE })).toEqual({ overrides: [] })
  })
})

describe('the stored state of overrides', () => {
  const context = { ...fakeServiceContext(1_766_000_000_000), storesReply: () => true }
  function run(machine: LimiterMachine, command: LimiterCommand, log: LimiterEvent[] = []) {
    const { events, replies } = machine.decide(command, 1, context)
    for (const event of events) machine.apply(event)
    log.push(...events)
    return JSON.stringify(replies![0]!.reply)
  }

  it('is the same wherever a checkpoint starts', () => {
    const machine = new LimiterMachine()
    const log = [] as LimiterEvent[]
    const commands: LimiterCommand[] = [
      { ...API, kind: 'set', rule: ruleOf('fixed_window', 10) },
      overrideOf('acme', 100),
      overrideOf('bob', 50, 60_000),
      checkOf({ cost: 30 }),
      checkOf({ key: 'bob', cost: 4 }),
      { ...API, kind: 'set', rule: ruleOf('fixed_window', 20) },
      checkOf({ cost: 1 }),
      overrideOf('acme', 200),
      { ...API, kind: 'delete-override', key: 'bob' },
    ]
    for (const command of commands) run(machine, command, log)
    const observe = (replayed: LimiterMachine) =>
      [checkOf({ cost: 0 }), checkOf({ key: 'bob', cost: 0 })].map((command) => run(replayed, command))
    expect(observe(machine).join()).toMatch(/"remaining":169.*"remaining":16/)
    expectCheckpointEquivalence(() => new LimiterMachine(), log, observe)
  })

  it('has memory even if the keys have filled the limit, and cannot grow beyond it with a new algorithm', () => {
    const memory = limitedMemory(100_000, 100, 80).state
    const machine = new LimiterMachine(memory)
    run(machine, { ...API, kind: 'set', rule: ruleOf('token_bucket', 10) })
    for (let index = 0; index < 3_000; index++) run(machine, checkOf({ key: `key-${index}` }))
    let count = 0
    while (!run(machine, overrideOf(`key-${count}`, 250)).includes('service.memory')) count++
    expect(count).toBeGreaterThan(5)
    expect(run(machine, { ...API, kind: 'set', rule: ruleOf('sliding_log', 10) })).toContain('capacityError')
    run(machine, { ...API, kind: 'delete' })
    expect(memory.usedBytes).toBe(0)
  })
})

describe.each(['strict', 'leased', 'eventual'])('a broker that does not lead a limit in %s mode', (mode) => {
  const RULE = { algorithm: 'fixed_window', limit: 1_000, window: '366d', match: { user: '*' }, mode }

  it('honors an override at every endpoint from the first check of the key', async () => {
    const { fixture, wait } = limiterWith(RULE)
    const endpoints = limitEndpoints(new LimitChecker(fixture.port()))
    for (const { name } of endpoints) {
      await fixture.request(overrideOf(`high ${name}`, 5_000))
      await fixture.request(overrideOf(`low ${name}`, 1))
    }
    await endpoints[0]!.check('other', 1)
    await wait(100)
    for (const { name, check } of endpoints) {
      expect(await check(`high ${name}`, 2_000), name).toEqual(
        expect.objectContaining({ allowed: true, remaining: 3_000 }),
      )
      expect((await check(`low ${name}`, 2)).allowed, name).toBe(false)
    }
  })

  it('drops its cached rejections and leased quota within a second', async () => {
    const { fixture, override, remove, wait } = limiterWith({
      ...RULE,
      ...(mode !== 'strict' && { sync: '10s' }),
    })
    const route = limitCheckRoute(new LimitChecker(fixture.port()))
    const checkForASecond = async (cost: number) => {
      const check = () => callRoute<{ limit: number }>(route, { name: 'api', key: 'acme', cost })
      for (let count = 0; count < 20; count++) await Promise.all([check(), wait(50)])
      return check()
    }
    expect(await checkForASecond(1)).toMatchObject({ status: 200, limit: 1_000 })
    await override(5)
    expect(await checkForASecond(1)).toMatchObject({ status: 429, limit: 5 })
    await remove()
    expect(await checkForASecond(100)).toMatchObject({ status: 429, limit: 1_000 })
    await override(100_000)
    expect(await checkForASecond(100)).toMatchObject({ status: 200, limit: 100_000 })
  })
})

it('a check by name applies the limits that replace that limit for the key, and no others', async () => {
  const { fixture, check } = limiterWith({ limit: 2, window: '1h', match: { customer: 'c-*' } })
  const acme = { limit: 100, window: '1h', match: { customer: 'c-acme' } }
  fixture.set({ vip: { ...acme, replaces: ['api'] }, exports: { ...acme, limit: 1, replaces: ['other'] } })
  expect(await check({ cost: 3 })).toMatchObject({ allowed: true, remaining: 97, rule: { name: 'vip' } })
  expect(await check({ key: 'bob' })).toMatchObject({ remaining: 1, rule: { name: 'api' } })
})
