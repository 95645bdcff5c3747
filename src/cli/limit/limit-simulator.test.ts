import { describe, expect, it } from 'vitest'
import { LimitSimulator } from './limit-simulator.ts'

const START_MS = 1_700_000_000_000

describe('rate limit simulation', () => {
  it('lists the keys that would be rejected, most rejected first', () => {
    const trial = new LimitSimulator({ limit: 2, window: '1m' }, 0.5)
    for (const key of ['ann', 'bob', 'ann', 'ann', 'bob', 'bob', 'eve', 'bob']) trial.check(key, START_MS)
    trial.check('ann', START_MS + 60_000)
    expect([trial.checked, trial.rejected, trial.rejectedKeyCount]).toEqual([9, 3, 2])
    expect(trial.mostRejected(5)).toEqual([
      { key: 'bob', rejected: 2, firstMs: START_MS },
      { key: 'ann', rejected: 1, firstMs: START_MS },
    ])
    expect(trial.mostRejected(1)).toHaveLength(1)
  })

  it('clamps slightly late timestamps and recovers from a far-future timestamp', () => {
    const trial = new LimitSimulator({ algorithm: 'fixed_window', limit: 1, window: '10s' }, 0.5)
    for (const seconds of [0, 10, 9]) trial.check('ann', START_MS + seconds * 1_000)
    expect(trial.mostRejected(1)).toEqual([{ key: 'ann', rejected: 1, firstMs: START_MS + 10_000 }])
    trial.check('bob', START_MS * 2)
    trial.check('ann', START_MS + 20_000)
    trial.check('ann', START_MS + 30_000)
    expect(trial.rejected).toBe(1)
  })
})
