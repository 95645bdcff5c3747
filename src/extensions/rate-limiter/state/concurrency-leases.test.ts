import { describe, expect, it } from 'vitest'
import { LimiterFixture } from '../../../../test/support/fixtures/limiter-fixture.ts'
import { formatLeases, type LimitCheck, parseLimitCheck } from '../checks/limit-check.ts'

describe.each([[['export']], [['export', 'report']]])('a lease of the limits %j', (names) => {
  /** Creates limits with one slot each. The clock stands still, so every lease has the same expiry time. */
  function createLimiter() {
    const fixture = new LimiterFixture()
    for (const name of names) fixture.set({ [name]: { algorithm: 'concurrency', limit: 1, lease: '30s' } })
    async function check(fields: object = {}) {
      const checks = [parseLimitCheck({ levels: names.map((name) => ({ name })), ...fields }) as LimitCheck]
      const reply = await fixture.request({ kind: 'check', domain: 'default', checks })
      const result = 'results' in reply ? reply.results[0]! : reply
      if (!('leases' in result)) throw new Error(JSON.stringify(result))
      return result
    }
    return {
      fixture,
      acquire: async () => formatLeases((await check()).leases),
      freeSlotsAfterRelease: async (lease: string) => (await check({ action: 'release', lease })).remaining,
    }
  }

  it("does not free another client's slot after a restore", async () => {
    const { fixture, acquire, freeSlotsAfterRelease } = createLimiter()
    let lease = await acquire()
    for (const timeline of [250_000, 500_000]) {
      const lostLease = lease
      fixture.timeline = timeline
      fixture.replaceLeader()
      lease = await acquire()
      expect(await freeSlotsAfterRelease(lostLease)).toBe(0)
      expect(await freeSlotsAfterRelease(lease)).toBe(1)
    }
  })

  it('frees its slot after a failover in a restored cluster', async () => {
    const { fixture, acquire, freeSlotsAfterRelease } = createLimiter()
    fixture.timeline = 250_000
    fixture.replaceLeader()
    const lease = await acquire()
    fixture.compactLog()
    fixture.replaceLeader()
    expect(await acquire()).toBe('')
    expect(await freeSlotsAfterRelease(lease)).toBe(1)
  })
})
