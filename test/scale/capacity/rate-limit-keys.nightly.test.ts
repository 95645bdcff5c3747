import { expect, it } from 'vitest'
import { chunksOf } from '../../../src/base/collections.ts'
import { CAPACITY_TIMEOUT_MS, CYCLE_COUNT, failsIn, scaled, startCapacityBroker } from './capacity-broker.ts'

const KEY_COUNT = scaled(1_000_000)
const QUOTA = 100

it('remembers the usage of 1 million keys in one limit', { timeout: CAPACITY_TIMEOUT_MS }, async () => {
  const { call } = await startCapacityBroker()
  await call('PUT', '/v1/limits/api', { limit: QUOTA, window: '365d' })
  const batches = [...chunksOf(Array(KEY_COUNT).keys(), 1_000)]
  const used = new Uint8Array(KEY_COUNT)
  for (let cycle = 0; cycle <= CYCLE_COUNT; cycle++)
    for (const users of batches) {
      // The whole quota is only available to a key that the limit has forgotten.
      const isRejected = (user: number) => cycle > 0 && failsIn(cycle, user)
      const checks = users.map((user) => ({
        name: 'api',
        key: `user-${user}@example.com`,
        cost: isRejected(user) ? QUOTA : 1,
      }))
      const { results } = await call<{ results: { allowed: boolean; remaining: number }[] }>(
        'POST',
        '/v1/limit-checks',
        checks,
      )
      for (const user of users) if (!isRejected(user)) used[user]!++
      const wrong = users.filter((user, index) => {
        const { allowed, remaining } = results[index]!
        return allowed === isRejected(user) || remaining !== QUOTA - used[user]!
      })
      expect(wrong, `cycle ${cycle}`).toEqual([])
    }
  expect(await call('GET', '/v1/limits/api')).toMatchObject({ counts: { keys: KEY_COUNT, evicted: 0 } })
})
