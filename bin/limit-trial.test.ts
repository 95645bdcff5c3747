import { describe, expect, it } from 'vitest'
import { LimitTrial } from './limit-trial.ts'

const START_MS = 1_700_000_000_000

describe('a limit that is tried on what has happened', () => {
  it('says who would have been rejected, the most rejected first', () => {
    const trial = new LimitTrial({ limit: 2, window: '1m' }, 0.5)
    for (const key of ['ann', 'bob', 'ann', 'ann', 'bob', 'bob', 'eve', 'bob']) trial.take(key, START_MS)
    trial.take('ann', START_MS + 60_000)
    expect([trial.checked, trial.rejected, trial.rejectedKeyCount]).toEqual([9, 3, 2])
    expect(trial.mostRejected(5)).toEqual([
      { key: 'bob', rejected: 2, firstMs: START_MS },
      { key: 'ann', rejected: 1, firstMs: START_MS },
    ])
    expect(trial.mostRejected(1)).toHaveLength(1)
  })

  it('takes what is a little late for what came now, and goes on after a time that was far off', () => {
    const trial = new LimitTrial({ algorithm: 'fixed_window', limit: 1, window: '10s' }, 0.5)
    for (const seconds of [0, 10, 9]) trial.take('ann', START_MS + seconds * 1_000)
    expect(trial.mostRejected(1)).toEqual([{ key: 'ann', rejected: 1, firstMs: START_MS + 10_000 }])
    trial.take('bob', START_MS * 2)
    trial.take('ann', START_MS + 20_000)
    trial.take('ann', START_MS + 30_000)
    expect(trial.rejected).toBe(1)
  })
})
