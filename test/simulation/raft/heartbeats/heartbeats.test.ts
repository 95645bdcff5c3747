import { expect, test } from 'vitest'
import { OverloadSimulation } from './overload-simulation.ts'

test('overloaded brokers elect leaders for 100 groups', () => {
  expect(new OverloadSimulation(1, 3).settle(60_000)).toBeLessThan(20_000)
})
