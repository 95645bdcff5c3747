import { describe, expect, it } from 'vitest'
import { harnessTests } from '../../harness/harness-tests.ts'
import { sized } from '../../support/runtime/test-size.ts'
import { scenarioOf } from './scenario.ts'
import { simulate } from './simulate.ts'

const OPTIONS = { brokers: 3, minutes: 0.3, faults: 5, episode: null }

describe('cluster simulation', () => {
  it('is deterministic for a given seed', async () => {
    const scenario = scenarioOf(7, {
      ...OPTIONS,
      workloads: ['transactions', 'groups', 'compaction', 'topics', 'consumer-group', 'dead-letters'],
    })
    const first = await simulate(scenario)
    const second = await simulate(scenario)
    expect(first.digest).toBe(second.digest)
    expect(first.acknowledged).toBeGreaterThan(0)
  })

  it.each(['locks', 'jobs'] as const)('is deterministic for calls of %s over WebSockets', async (hosts) => {
    const scenario = scenarioOf(3, { hosts, workloads: [], ...OPTIONS })
    const first = await simulate(scenario)
    expect(first.acknowledged).toBeGreaterThan(0)
    expect(first.states.counts.get(`${hosts}: socketCalls`)).toBeGreaterThan(0)
    expect(await simulate(scenario)).toMatchObject({ digest: first.digest, timers: first.timers })
  })

  it.each([
    [1, 'counters'] as const,
    [2, 'limits'] as const,
    [4, 'delayed'] as const,
    [4, 'schedules'] as const,
    [5, 'webhooks'] as const,
  ])('preserves all invariants under broker failures (seed %i, with %s)', async (seed, hosts) => {
    expect(
      (await simulate(scenarioOf(seed, { hosts, workloads: [], ...OPTIONS }))).acknowledged,
    ).toBeGreaterThan(0)
  })

  it('preserves the guarantees of jobs under stale reports and log trimming', async () => {
    const { states } = await simulate(scenarioOf(6, { hosts: 'jobs', workloads: [], ...OPTIONS, minutes: 1 }))
    const names = ['completions', 'staleReports', 'deduplicated', 'deadLetters', 'logTrims']
    for (const name of [...names, 'dependents', 'snoozes', 'pauses', 'timeouts', 'socketCalls'])
      expect(states.counts.get(`jobs: ${name}`), name).toBeGreaterThan(0)
  })
})

harnessTests(
  `cluster --runs ${sized(1, 2)}`,
  'cluster --brokers 3 --hosts none --workloads consumer-group,share-group,dead-letters',
  'cluster --tiered --brokers 3 --hosts none --workloads transactions,topics --episode none --minutes 0.5 --faults 10',
  'cluster --brokers 3 --hosts jobs --workloads none',
)
