import { describe, expect, it } from 'vitest'
import { ClusterSimulation } from './cluster-simulation.ts'
import { metadataOf } from './cluster-state.ts'
import { IdempotentWriter, recordOf } from './producers.ts'
import { type Scenario, scenarioOf } from './scenario.ts'
import { simulate } from './simulate.ts'

const timeouts = (heartbeatMs: number, electionMs: number) => ({
  'raft.heartbeat.interval.ms': `${heartbeatMs}`,
  'raft.election.timeout.ms': `${electionMs}`,
})
const SHORTEST = timeouts(20, 500)
const LONGEST = timeouts(250, 5000)
/** The longest that a write takes without any network delay. Less than a second round trip. */
const OVERHEAD_MS = 20
/** An election takes three round trips, and the client must then find the new leader. */
const DISCOVERY_MS = 1_000

const threeSites = (sites: NonNullable<Scenario['sites']>) =>
  scenarioOf(1, {
    brokers: 3,
    hosts: null,
    workloads: ['transactions'],
    disks: 'none',
    episode: 'rack-down',
    minutes: 0.1,
    faults: 0,
    sites,
  })

describe.each([
  { name: 'default timeouts', delayMs: 15, options: [{}, {}, {}], failoverMs: [1_000, 2_000] },
  { name: 'the shortest timeouts', delayMs: 30, options: Array(3).fill(SHORTEST), failoverMs: [500, 1_000] },
  { name: 'the longest timeouts', delayMs: 15, options: Array(3).fill(LONGEST), failoverMs: [5_000, 10_000] },
  { name: 'timeouts that differ', delayMs: 30, options: [LONGEST, SHORTEST, {}], failoverMs: [500, 10_000] },
])('three sites, $delayMs ms each way, $name', ({ delayMs, options, failoverMs }) => {
  it('commits in one round trip, holds no needless election, and fails over in time', async () => {
    const simulation = new ClusterSimulation(threeSites({ delayMs, options }))
    await simulation.start()
    await simulation.untilHealthy()
    const client = simulation.newClient('producer')
    const writer = new IdempotentWriter(client)
    const timeWrite = async (partition: number): Promise<number> => {
      const startMs = simulation.clock.nowMs
      const written = writer.write({ topic: 'data', partition }, [recordOf(client, 'value')])
      const elapsed = written.then(() => simulation.clock.nowMs - startMs)
      return simulation.within(30_000, 'a write', elapsed)
    }
    const leaders = async () => {
      const { controllerId, topics } = (await simulation.within(5_000, 'metadata', metadataOf(client, 'b1')))!
      return {
        controllerId,
        partitions: topics[0]!.partitions.map(({ leaderId, leaderEpoch }) => [leaderId, leaderEpoch]),
      }
    }
    for (const partition of [0, 1]) await timeWrite(partition)
    const before = await leaders()
    for (let count = 0; count < 30; count++) {
      await simulation.advance(700)
      const latencyMs = await timeWrite(count % 2)
      expect(latencyMs).toBeGreaterThan(2 * delayMs)
      expect(latencyMs).toBeLessThan(2 * delayMs + OVERHEAD_MS)
    }
    expect(await leaders()).toEqual(before)
    simulation.hosts.find(({ nodeId }) => nodeId === before.partitions[0]![0])!.kill()
    const pauseMs = await timeWrite(0)
    expect(pauseMs).toBeGreaterThan(failoverMs[0]!)
    expect(pauseMs).toBeLessThan(failoverMs[1]! + DISCOVERY_MS)
  })
})

it('three sites whose timeouts differ lose nothing with one site, and keep serving', async () => {
  const { states } = await simulate(threeSites({ delayMs: 30, options: [LONGEST, SHORTEST, {}] }))
  expect(states.counts.get('an outage is survived: rack-down')).toBe(1)
})
