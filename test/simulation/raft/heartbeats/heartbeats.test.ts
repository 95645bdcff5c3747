import { expect, test } from 'vitest'
import { simulateHeartbeats } from './heartbeat-simulation.ts'
import { OverloadSimulation } from './overload-simulation.ts'

test('groups with shared heartbeats elect one leader, lose no data and avoid needless elections', () => {
  for (let seed = 1; seed <= 20; seed++)
    expect(
      () => simulateHeartbeats(seed, 10_000),
      `npm run harness -- raft --model heartbeats --runs 1 --seed ${seed}`,
    ).not.toThrow()
})

test('overloaded brokers elect leaders for 100 groups', () => {
  expect(new OverloadSimulation(1, 3).settle(60_000)).toBeLessThan(20_000)
})
