import { expect, it } from 'vitest'
import { seededRandom } from '../../../../../test/support/data/seeded-random.ts'
import {
  enqueue,
  fixture,
  put,
  replyOf,
  report,
  startQueue,
  take,
  takeCommand,
} from '../../../../../test/support/fixtures/queue-fixture.ts'
import type { LeasedJob } from '../job-commands.ts'

it('wakes a watcher exactly if a take would lease a job', () => {
  for (let seed = 0; seed < 60; seed++) {
    const random = seededRandom(seed)
    const pick = <T>(...all: T[]) => all[Math.floor(random() * all.length)]!
    startQueue()
    const settings = Object.fromEntries(
      Object.entries({
        concurrency: pick(undefined, 2),
        group_concurrency: pick(undefined, 1),
        rate_limit: pick(undefined, { limit: 2, window_ms: 5000 }),
        group_rate_limit: pick(undefined, { limit: 1, window_ms: 5000 }),
        retry: { attempts: 2, stalls: 1, delay_ms: 0 },
      }).filter(([, value]) => value),
    )
    expect(put(settings as never).kind).toBe('queue')
    const held: LeasedJob[] = []
    for (let step = 0; step < 120; step++) {
      const action = pick('add', 'add', 'take', 'take', 'take', 'end', 'pass')
      if (action === 'add')
        enqueue({ name: pick('a', 'b'), group: pick(undefined, 'g', 'h'), priority: pick(0, 5) })
      if (action === 'pass') fixture.pass(pick(100, 3000, 31000))
      if (action === 'end' && held.length) report(pick('complete', 'abandon', 'fail'), [held.shift()!])
      if (action !== 'take') continue
      const request = { owner: pick('v', 'w'), names: pick(['a'], ['a', 'b']) }
      const { isAvailable } = replyOf('polled', fixture.execute(takeCommand({ ...request, countMax: 0 })))
      const jobs = take({ ...request, countMax: pick(1, 3) })
      held.push(...jobs)
      expect(isAvailable, `seed ${seed} step ${step} ${JSON.stringify(settings)}`).toBe(jobs.length > 0)
    }
  }
})
