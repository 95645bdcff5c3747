import { describe, expect, it, vi } from 'vitest'
import { httpRequest } from '../../../../test/support/http-request.ts'
import { LimiterRig } from '../../../../test/support/limiter-rig.ts'
import { promisesSettled } from '../../../../test/support/turns.ts'
import { isRefused } from '../../../machine/answers.ts'
import type { CheckResult } from '../check-limits.ts'
import { type LimitCheck, readCheck } from '../limit-check.ts'
import { LocalLimits } from './local-limits.ts'

const checkOf = (body: object) => readCheck(body) as LimitCheck

/** A limiter with these limits, and a broker that does not lead it. */
function brokerOf(rules: Readonly<Record<string, object>>) {
  const rig = new LimiterRig()
  rig.set(rules)
  const state = { isCut: false, isDeaf: false }
  const port = rig.port(0, () => state.isCut)
  const asked: string[] = []
  const submit = port.submit.bind(port)
  port.submit = async (key, command) => {
    asked.push(command.kind)
    const reply = await submit(key, command)
    return state.isDeaf ? { refused: 'unavailable' } : reply
  }
  const limits = new LocalLimits(port)
  const check = async (...bodies: readonly object[]) => {
    const reply = await limits.check('default', bodies.map(checkOf), null)
    await promisesSettled()
    return isRefused(reply) ? [] : reply.results
  }
  const wait = async (ms: number) => {
    for (let left = ms; left > 0; left -= 10) {
      rig.environment.advance(10)
      await promisesSettled()
    }
  }
  /** The results of as many checks, one in each 10 ms. */
  const checks = async (count: number, body: object) => {
    const results: CheckResult[] = []
    for (let left = count; left > 0; left--) {
      results.push(...(await check(body)))
      await wait(10)
    }
    return results
  }
  const countsOf = async (name: string) => {
    const reply = await rig.ask({ kind: 'list', domain: 'default', name })
    return 'limits' in reply ? reply.limits[0]!.counts : null
  }
  /** The number of checks that the leader decides meanwhile. */
  const ledBy = async (work: () => Promise<unknown>) => {
    asked.length = 0
    await work()
    return asked.filter((kind) => kind === 'check').length
  }
  return { rig, state, limits, check, checks, wait, countsOf, ledBy }
}

const EVENTUAL = { limit: 100, window: '1h', mode: 'eventual', algorithm: 'fixed_window' }
const LEASED = { limit: 1_000, window: '1h', mode: 'leased' }

describe('a broker that does not lead a domain', () => {
  it('decides by itself where all limits of a check let it, and asks the leader where one does not', async () => {
    const { checks, ledBy } = brokerOf({
      eventual: { ...EVENTUAL, match: { user: '*' } },
      leased: LEASED,
      strict: { limit: 100, window: '1h' },
    })
    const led = (body: object) => ledBy(() => checks(10, body))
    expect(await led({ name: 'strict' })).toBe(10)
    expect(await led({ name: 'eventual' })).toBe(0)
    expect(await led({ descriptor: { user: 'ann' } })).toBe(0)
    const levels = [{ name: 'leased' }, { name: 'eventual' }]
    await checks(5, { levels })
    expect(await led({ levels })).toBe(0)
    expect(await led({ levels: [{ name: 'strict' }, { name: 'eventual' }] })).toBe(10)
    expect(await led({ name: 'eventual', action: 'refund' })).toBe(10)
  })

  it('asks the leader where a request has an Idempotency-Key, whose answer only he can repeat', async () => {
    const { limits, check, ledBy } = brokerOf({ eventual: EVENTUAL })
    await check({ name: 'eventual' })
    const request = httpRequest({ idempotency: { key: 'once', requestHash: 'a' } })
    const asked = () => limits.check('default', [checkOf({ name: 'eventual' })], request)
    expect(await ledBy(asked)).toBe(1)
  })

  it('asks the leader for a key that comes now and then, and for limits of which a part would be too much', async () => {
    const { check, wait, ledBy, checks } = brokerOf({ leased: LEASED, small: { ...LEASED, limit: 10 } })
    const rare = async () => {
      for (let count = 0; count < 5; count++) {
        await check({ name: 'leased' })
        await wait(200)
      }
    }
    await rare()
    expect(await ledBy(rare)).toBe(5)
    expect(await ledBy(() => checks(10, { name: 'small' }))).toBe(10)
    // Nothing is left, which the leader need not say again and again.
    expect(await ledBy(() => checks(100, { name: 'small' }))).toBeLessThan(30)
  })

  it('decides many checks against many limits in several turns, so that nobody else waits', async () => {
    const names = Array.from({ length: 16 }, (_, index) => `limit-${index}`)
    const { check, rig, ledBy } = brokerOf(Object.fromEntries(names.map((name) => [name, EVENTUAL])))
    const body = { levels: names.map((name) => ({ name })) }
    await check(body)
    const afterTurn = vi.spyOn(rig.environment, 'afterTurn')
    const all = Array.from({ length: 1_000 }, () => body)
    expect(await ledBy(() => check(...all))).toBe(0)
    expect(afterTurn.mock.calls.length).toBeGreaterThan(5)
  })

  it('answers many checks in their order, whoever decides them', async () => {
    const { check } = brokerOf({ eventual: { ...EVENTUAL, limit: 2 }, strict: { limit: 1, window: '1h' } })
    await check({ name: 'strict', cost: 0 })
    const names = ['eventual', 'strict', 'eventual', 'strict', 'eventual', 'none']
    expect(await check(...names.map((name) => ({ name })))).toMatchObject([
      { allowed: true, rule: { name: 'eventual' }, remaining: 1 },
      { allowed: true, rule: { name: 'strict' } },
      { allowed: true, remaining: 0 },
      { allowed: false, refusedBy: ['strict'] },
      { allowed: false, refusedBy: ['eventual'] },
      { error: 'rate limit none does not exist' },
    ])
  })

  it('knows of a changed limit within a second, and what was used goes on', async () => {
    const { rig, check, checks, wait } = brokerOf({ eventual: EVENTUAL })
    await checks(10, { name: 'eventual' })
    rig.set({ eventual: { ...EVENTUAL, limit: 80 } })
    await checks(50, { name: 'eventual' })
    expect(await check({ name: 'eventual' })).toMatchObject([{ remaining: 19, rule: { limit: 80 } }])
    rig.set({ eventual: { ...EVENTUAL, limit: 62 } })
    // The first check after a pause counts by it too.
    await wait(1_000)
    expect(await check({ name: 'eventual' })).toMatchObject([{ allowed: true, remaining: 0 }])
    expect(await check({ name: 'eventual' })).toMatchObject([{ allowed: false, rule: { limit: 62 } }])
  })

  it.each(['leased', 'eventual'])(
    'tells the use of a limit that was %s to no other that has taken its name',
    async (mode) => {
      const { rig, check, checks, wait, countsOf } = brokerOf({ api: { ...EVENTUAL, limit: 5_000, mode } })
      await checks(33, { name: 'api', cost: 10 })
      await check({ name: 'api', cost: 10 })
      void rig.ask({ kind: 'delete', domain: 'default', name: 'api' })
      rig.set({ api: { algorithm: 'sliding_log', limit: 10, window: '1d' } })
      await wait(2_000)
      expect(await countsOf('api')).toMatchObject({ allowed: 0 })
      expect(await check({ name: 'api' })).toMatchObject([{ allowed: true, remaining: 9 }])
    },
  )

  it('tells the leader whom it let pass and whom it refused', async () => {
    for (const [mode, limit] of [
      ['eventual', 60],
      ['leased', 60],
    ] as const) {
      const { rig, checks, wait, countsOf } = brokerOf({ all: { limit, window: '1h', mode } })
      await checks(100, { name: 'all', key: 'ann' })
      await wait(2_000)
      expect(await countsOf('all')).toMatchObject({ allowed: 60, near: 12, rejected: 40, keys: 1 })
      const top = await rig.ask({ kind: 'top', domain: 'default', name: 'all', by: 'used' })
      expect(top).toMatchObject({ top: { keys: [{ key: 'ann', used: 60, rejected: 40 }] } })
    }
  })

  it.each(['leased', 'eventual'])(
    'goes on with a new leader, who has forgotten a second of use at most, of a limit that is %s',
    async (mode) => {
      const { rig, checks, ledBy } = brokerOf({ all: { ...EVENTUAL, limit: 300, mode } })
      const passedOf = async (count: number) =>
        (await checks(count, { name: 'all' })).filter((result) => 'rule' in result && result.allowed).length
      const before = await passedOf(200)
      rig.replaceLeader()
      const after = await passedOf(400)
      expect(before).toBe(200)
      expect(after).toBeGreaterThanOrEqual(100)
      expect(after).toBeLessThanOrEqual(200)
      expect(await ledBy(() => passedOf(100))).toBeLessThan(30)
    },
  )

  it('has no timer and knows no key when nobody has asked for a while', async () => {
    const { rig, checks, wait } = brokerOf({ eventual: EVENTUAL, leased: LEASED })
    await checks(20, { levels: [{ name: 'eventual' }, { name: 'leased' }] })
    await wait(3_000)
    expect(rig.environment.pendingTimers).toBe(0)
  })
})

describe('where the leader cannot be asked', () => {
  it('an eventual limit goes on, and what was let pass counts once when the leader is back', async () => {
    const { state, check, checks, wait, countsOf } = brokerOf({ eventual: EVENTUAL })
    await checks(10, { name: 'eventual' })
    state.isDeaf = true
    expect(await checks(20, { name: 'eventual' })).toHaveLength(20)
    state.isCut = true
    expect(await checks(100, { name: 'eventual' })).toMatchObject([
      ...Array.from({ length: 70 }, () => ({ allowed: true })),
      ...Array.from({ length: 30 }, () => ({ allowed: false })),
    ])
    Object.assign(state, { isCut: false, isDeaf: false })
    await wait(1_000)
    expect(await countsOf('eventual')).toMatchObject({ allowed: 100, rejected: 30 })
    expect(await check({ name: 'eventual', action: 'refund' })).toMatchObject([{ remaining: 1 }])
  })

  it('a leased limit lets pass what it has, and then answers as it says', async () => {
    const { limits, state, check, checks } = brokerOf({
      denying: { ...LEASED, on_error: 'deny' },
      allowing: LEASED,
      eventual: EVENTUAL,
    })
    for (const name of ['denying', 'allowing']) {
      await checks(20, { name })
      state.isCut = true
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
      state.isCut = false
    }
    expect(limits.denies('default', checkOf({ name: 'denying' }))).toBe(true)
    expect(limits.denies('default', checkOf({ name: 'allowing' }))).toBe(false)
  })

  it('a new domain is known also after thousands that nobody asks about any more', async () => {
    const { rig, limits, wait } = brokerOf({})
    const rule = { limit: 5, window: '1h', on_error: 'deny' }
    const isDenied = async (domain: string) => {
      rig.set({ all: rule }, domain)
      await limits.check(domain, [checkOf({ name: 'all' })], null)
      await promisesSettled()
      void rig.ask({ kind: 'delete', domain, name: 'all' })
      return limits.denies(domain, checkOf({ name: 'all' }))
    }
    for (let tenant = 0; tenant < 4_000; tenant++) await isDenied(`tenant-${tenant}`)
    expect(await isDenied('one-more')).toBe(false)
    await wait(61_000)
    expect(await isDenied('new')).toBe(true)
  })

  it('a limit that was deleted refuses nobody', async () => {
    const { rig, limits, check, wait } = brokerOf({ old: { limit: 5, window: '1h', on_error: 'deny' } })
    await check({ name: 'old' })
    expect(limits.denies('default', checkOf({ name: 'old' }))).toBe(true)
    await rig.ask({ kind: 'delete', domain: 'default', name: 'old' })
    await wait(500)
    await check({ name: 'old' })
    expect(limits.denies('default', checkOf({ name: 'old' }))).toBe(false)
  })
})
