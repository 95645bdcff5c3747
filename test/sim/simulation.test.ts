import { describe, expect, it } from 'vitest'
import { scenarioOf } from './scenario.ts'
import { simulate } from './simulation.ts'

const OPTIONS = { brokers: 3, minutes: 0.3, faults: 5, episode: null }

describe('a simulated cluster', () => {
  it('lives the same life twice from the same seed', async () => {
    const scenario = scenarioOf(7, {
      ...OPTIONS,
      workloads: ['transactions', 'groups', 'compaction', 'topics'],
    })
    const [one, other] = [await simulate(scenario), await simulate(scenario)]
    expect(one.digest).toBe(other.digest)
    expect(one.acknowledged).toBeGreaterThan(0)
  }, 60_000)

  it.each([
    [1, 'counters'] as const,
    [2, 'limits'] as const,
    [3, 'locks'] as const,
    [4, 'delayed'] as const,
    [4, 'schedules'] as const,
    [5, 'webhooks'] as const,
  ])(
    'keeps its promises while brokers fail (seed %i, with %s)',
    async (seed, hosts) => {
      expect(
        (await simulate(scenarioOf(seed, { hosts, workloads: [], ...OPTIONS }))).acknowledged,
      ).toBeGreaterThan(0)
    },
    60_000,
  )
})
