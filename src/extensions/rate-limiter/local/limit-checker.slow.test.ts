import { describe, expect, it, vi } from 'vitest'
import { httpRequest } from '../../../../test/support/fakes/http-request.ts'
import { LimiterFixture } from '../../../../test/support/fixtures/limiter-fixture.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { CheckResult } from '../checks/evaluate-check.ts'
import { type LimitCheck, parseLimitCheck } from '../checks/limit-check.ts'
import { LimitChecker } from './limit-checker.ts'

const checkOf = (body: object) => parseLimitCheck(body) as LimitCheck

/** Creates a limiter with the given rules, and a broker that is not its leader. */
function brokerOf(rules: Readonly<Record<string, object>>) {
  const fixture = new LimiterFixture()
  fixture.set(rules)
  const state = { isPartitioned: false, dropsReplies: false }
  const port = fixture.port(0, () => state.isPartitioned)
  const submitted: string[] = []
  const submit = port.submit.bind(port)
  port.submit = async (key, command) => {
    submitted.push(command.kind)
    const reply = await submit(key, command)
    return state.dropsReplies ? { rejected: 'unavailable' } : reply
  }
  const limits = new LimitChecker(port)
  const check = async (...bodies: readonly object[]) => {
    const reply = await limits.check('default', bodies.map(checkOf), null)
    await promisesSettled()
    return isRejected(reply) ? [] : reply.results
  }
  const wait = async (ms: number) => {
    for (let left = ms; left > 0; left -= 10) {
      fixture.environment.advance(10)
      await promisesSettled()
    }
  }
  /** Runs `count` checks 10 ms apart and returns the results. */
  const checks = async (count: number, body: object) => {
    const results: CheckResult[] = []
    for (let left = count; left > 0; left--) {
      results.push(...(await check(body)))
      await wait(10)
    }
    return results
  }
  const countsOf = async (name: string) => {
    const reply = await fixture.request({ kind: 'list', domain: 'default', name })
    return 'limits' in reply ? reply.limits[0]!.counts : null
  }
  /** Returns the number of checks forwarded to the leader while `work` runs. */
  const countForwarded = async (work: () => Promise<unknown>) => {
    submitted.length = 0
    await work()
    return submitted.filter((kind) => kind === 'check').length
  }
  return { fixture, state, limits, check, checks, wait, countsOf, countForwarded }
}

const EVENTUAL = { limit: 100, window: '1h', mode: 'eventual', algorithm: 'fixed_window' }
const LEASED = { limit: 1_000, window: '1h', mode: 'leased' }

describe("a broker that is not the domain's leader", () => {
  it('evaluates a check locally if all its limits permit that, and forwards it otherwise', async () => {
    const { checks, countForwarded } = brokerOf({
      eventual: { ...EVENTUAL, match: { user: '*' } },
      leased: LEASED,
      strict: { limit: 100, window: '1h' },
    })
    const forwarded = (body: object) => countForwarded(() => checks(10, body))
    expect(await forwarded({ name: 'strict' })).toBe(10)
    expect(await forwarded({ name: 'eventual' })).toBe(0)
    expect(await forwarded({ descriptor: { user: 'ann' } })).toBe(0)
    const levels = [{ name: 'leased' }, { name: 'eventual' }]
    await checks(5, { levels })
    expect(await forwarded({ levels })).toBe(0)
    expect(await forwarded({ levels: [{ name: 'strict' }, { name: 'eventual' }] })).toBe(10)
    expect(await forwarded({ name: 'eventual', action: 'refund' })).toBe(10)
  })

  it('forwards requests with an Idempotency-Key, because only the leader can deduplicate them', async () => {
    const { limits, check, countForwarded } = brokerOf({ eventual: EVENTUAL })
    await check({ name: 'eventual' })
    const request = httpRequest({ idempotency: { key: 'once', requestHash: 'a' } })
    const sendCheck = () => limits.check('default', [checkOf({ name: 'eventual' })], request)
    expect(await countForwarded(sendCheck)).toBe(1)
  })

  it('forwards checks for infrequent keys and for limits that are too small to lease', async () => {
    const { check, wait, countForwarded, checks } = brokerOf({
      leased: LEASED,
      small: { ...LEASED, limit: 10 },
    })
    const rare = async () => {
      for (let count = 0; count < 5; count++) {
        await check({ name: 'leased' })
        await wait(200)
      }
    }
    await rare()
    expect(await countForwarded(rare)).toBe(5)
    expect(await countForwarded(() => checks(10, { name: 'small' }))).toBe(10)
    // The quota is exhausted, so the broker rejects most checks locally.
    expect(await countForwarded(() => checks(100, { name: 'small' }))).toBeLessThan(30)
  })

  it('time-slices a large batch of checks', async () => {
    const names = Array.from({ length: 16 }, (_, index) => `limit-${index}`)
    const { check, fixture, countForwarded } = brokerOf(
      Object.fromEntries(names.map((name) => [name, EVENTUAL])),
    )
    const body = { levels: names.map((name) => ({ name })) }
    await check(body)
    const afterTurn = vi.spyOn(fixture.environment, 'defer')
    const all = Array.from({ length: 1_000 }, () => body)
    expect(await countForwarded(() => check(...all))).toBe(0)
    expect(afterTurn.mock.calls.length).toBeGreaterThan(5)
  })

  it('returns local and forwarded results in request order', async () => {
    const { check } = brokerOf({ eventual: { ...EVENTUAL, limit: 2 }, strict: { limit: 1, window: '1h' } })
    await check({ name: 'strict', cost: 0 })
    const names = ['eventual', 'strict', 'eventual', 'strict', 'eventual', 'none']
    expect(await check(...names.map((name) => ({ name })))).toMatchObject([
      { allowed: true, rule: { name: 'eventual' }, remaining: 1 },
      { allowed: true, rule: { name: 'strict' } },
      { allowed: true, remaining: 0 },
      { allowed: false, rejectedBy: ['strict'] },
      { allowed: false, rejectedBy: ['eventual'] },
      { error: 'rate limit none does not exist' },
    ])
  })

  it('picks up a changed limit within one second and keeps its usage', async () => {
    const { fixture, check, checks, wait } = brokerOf({ eventual: EVENTUAL })
    await checks(10, { name: 'eventual' })
    fixture.set({ eventual: { ...EVENTUAL, limit: 80 } })
    await checks(50, { name: 'eventual' })
    expect(await check({ name: 'eventual' })).toMatchObject([{ remaining: 19, rule: { limit: 80 } }])
    fixture.set({ eventual: { ...EVENTUAL, limit: 62 } })
    // The new limit also applies to the first check after an idle period.
    await wait(1_000)
    expect(await check({ name: 'eventual' })).toMatchObject([{ allowed: true, remaining: 0 }])
    expect(await check({ name: 'eventual' })).toMatchObject([{ allowed: false, rule: { limit: 62 } }])
  })

  it.each(['leased', 'eventual'])(
    'does not charge the usage of a deleted %s limit to a new limit with the same name',
    async (mode) => {
      const { fixture, check, checks, wait, countsOf } = brokerOf({
        api: { ...EVENTUAL, limit: 5_000, mode },
      })
      await checks(33, { name: 'api', cost: 10 })
      await check({ name: 'api', cost: 10 })
      void fixture.request({ kind: 'delete', domain: 'default', name: 'api' })
      fixture.set({ api: { algorithm: 'sliding_log', limit: 10, window: '1d' } })
      await wait(2_000)
      expect(await countsOf('api')).toMatchObject({ allowed: 0 })
      expect(await check({ name: 'api' })).toMatchObject([{ allowed: true, remaining: 9 }])
    },
  )

  it('reports allowed and rejected checks to the leader', async () => {
    for (const [mode, limit] of [
      ['eventual', 60],
      ['leased', 60],
    ] as const) {
      const { fixture, checks, wait, countsOf } = brokerOf({ all: { limit, window: '1h', mode } })
      await checks(100, { name: 'all', key: 'ann' })
      await wait(2_000)
      expect(await countsOf('all')).toMatchObject({ allowed: 60, near: 12, rejected: 40, keys: 1 })
      const top = await fixture.request({ kind: 'top', domain: 'default', name: 'all', by: 'used' })
      expect(top).toMatchObject({ top: { keys: [{ key: 'ann', used: 60, rejected: 40 }] } })
    }
  })

  it.each(['leased', 'eventual'])(
    'loses at most one second of usage on failover in %s mode',
    async (mode) => {
      const { fixture, checks, countForwarded } = brokerOf({ all: { ...EVENTUAL, limit: 300, mode } })
      const countAllowed = async (count: number) =>
        (await checks(count, { name: 'all' })).filter((result) => 'rule' in result && result.allowed).length
      const before = await countAllowed(200)
      fixture.replaceLeader()
      const after = await countAllowed(400)
      expect(before).toBe(200)
      expect(after).toBeGreaterThanOrEqual(100)
      expect(after).toBeLessThanOrEqual(200)
      expect(await countForwarded(() => countAllowed(100))).toBeLessThan(30)
    },
  )

  it('cancels all timers after an idle period', async () => {
    const { fixture, checks, wait } = brokerOf({ eventual: EVENTUAL, leased: LEASED })
    await checks(20, { levels: [{ name: 'eventual' }, { name: 'leased' }] })
    await wait(3_000)
    expect(fixture.environment.pendingTimers).toBe(0)
  })
})

describe('when the leader is unreachable', () => {
  it('an eventual limit keeps working, and its usage is counted once when the leader returns', async () => {
    const { state, check, checks, wait, countsOf } = brokerOf({ eventual: EVENTUAL })
    await checks(10, { name: 'eventual' })
    state.dropsReplies = true
    expect(await checks(20, { name: 'eventual' })).toHaveLength(20)
    state.isPartitioned = true
    expect(await checks(100, { name: 'eventual' })).toMatchObject([
      ...Array.from({ length: 70 }, () => ({ allowed: true })),
      ...Array.from({ length: 30 }, () => ({ allowed: false })),
    ])
    Object.assign(state, { isPartitioned: false, dropsReplies: false })
    await wait(1_000)
    expect(await countsOf('eventual')).toMatchObject({ allowed: 100, rejected: 30 })
    expect(await check({ name: 'eventual', action: 'refund' })).toMatchObject([{ remaining: 1 }])
  })

  it('a leased limit uses up its slice and then applies on_error', async () => {
    const { limits, state, check, checks } = brokerOf({
      denying: { ...LEASED, on_error: 'deny' },
      allowing: LEASED,
      eventual: EVENTUAL,
    })
    for (const name of ['denying', 'allowing']) {
      await checks(20, { name })
      state.isPartitioned = true
      const last = await checks(20, { name })
      expect(last.length).toBeGreaterThan(0)
      expect(last.length).toBeLessThan(20)
      expect(await check({ name }, { name: 'eventual' })).toMatchObject([
        {
          allowed: name === 'allowing',
          error: 'the partition that stores rate limits has no leader right now',
        },
        { allowed: true },
      ])
      state.isPartitioned = false
    }
    expect(limits.deniesOnError('default', checkOf({ name: 'denying' }))).toBe(true)
    expect(limits.deniesOnError('default', checkOf({ name: 'allowing' }))).toBe(false)
  })

  it('the rules of a new domain are cached once thousands of idle domains have been evicted', async () => {
    const { fixture, limits, wait } = brokerOf({})
    const rule = { limit: 5, window: '1h', on_error: 'deny' }
    const isDenied = async (domain: string) => {
      fixture.set({ all: rule }, domain)
      await limits.check(domain, [checkOf({ name: 'all' })], null)
      await promisesSettled()
      void fixture.request({ kind: 'delete', domain, name: 'all' })
      return limits.deniesOnError(domain, checkOf({ name: 'all' }))
    }
    for (let tenant = 0; tenant < 4_000; tenant++) await isDenied(`tenant-${tenant}`)
    expect(await isDenied('one-more')).toBe(false)
    await wait(61_000)
    expect(await isDenied('new')).toBe(true)
  })

  it('on_error no longer applies to a deleted limit', async () => {
    const { fixture, limits, check, wait } = brokerOf({ old: { limit: 5, window: '1h', on_error: 'deny' } })
    await check({ name: 'old' })
    expect(limits.deniesOnError('default', checkOf({ name: 'old' }))).toBe(true)
    await fixture.request({ kind: 'delete', domain: 'default', name: 'old' })
    await wait(500)
    await check({ name: 'old' })
    expect(limits.deniesOnError('default', checkOf({ name: 'old' }))).toBe(false)
  })
})
