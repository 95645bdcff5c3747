import { describe, expect, it } from 'vitest'
import { ByteAccount } from '../../../base/byte-account.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { KeyUsageReport } from '../state/usage-sync.ts'
import { EventualLimit } from './eventual-limit.ts'
import { LeasedLimit } from './leased-limit.ts'

const RULE = { name: 'all', limit: 1_000, window: '1m' } as const
const KEYS = Array.from({ length: 100 }, (_, index) => `user-${index}`)

/** Creates a leased and an eventual limit whose memory accounts have `bytes` each. */
function createLimits(bytes: number) {
  const environment = new ManualEnvironment()
  const account = () => new ByteAccount(bytes)
  const leased = new LeasedLimit({ ...RULE, mode: 'leased' }, environment, account(), () => {})
  const eventual = new EventualLimit({ ...RULE, mode: 'eventual' }, environment, account(), account())
  environment.advance(1_000)
  return { environment, limits: [leased, eventual] }
}

describe('local evaluation of rate limits', () => {
  it('tracks only the keys that fit in memory, and frees them after reporting', () => {
    const { environment, limits } = createLimits(10_000)
    for (const limit of limits) {
      const reportedCount = (keys: readonly string[]) => {
        for (const key of keys) for (let times = 0; times < 2; times++) limit.prepareCheck(key, 1, null)
        return limit.takeReports(1_000).length
      }
      expect(reportedCount(KEYS)).toBeLessThan(50)
      for (let tick = 0; !limit.isIdle; tick++) {
        expect(tick).toBeLessThan(5)
        environment.advance(50)
        limit.takeReports(1_000)
      }
      environment.advance(50)
      expect(reportedCount(['ann'])).toBe(1)
    }
  })

  it('reports many keys in chunks, each key once', () => {
    const { environment, limits } = createLimits(1_000_000)
    for (const limit of limits) {
      for (const key of KEYS) for (let times = 0; times < 2; times++) limit.prepareCheck(key, 1, null)
      const reported: KeyUsageReport[] = []
      for (let chunk = 0; chunk < 3; chunk++) reported.push(...limit.takeReports(40))
      expect(reported.map(({ key }) => key)).toEqual(KEYS)
      environment.advance(1_000)
    }
  })
})
