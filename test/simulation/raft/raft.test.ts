import { expect, it } from 'vitest'
import { DiskSimulation } from './disk-simulation.ts'
import { DURABILITY_CASES } from './durability-cases.ts'
import { simulate, simulateElections } from './simulate.ts'

it.each([1, 2, 3])('preserves Raft safety on model logs in 150 runs from seed %i00', (hundreds) => {
  for (let seed = hundreds * 100; seed < hundreds * 100 + 150; seed++)
    expect(() => simulate(seed), `npm run harness -- raft --runs 1 --seed ${seed}`).not.toThrow()
})

it('replicas that drop different empty terms stay consistent and catch up, in 10 simulations', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const command = `npm run harness -- raft --model elections --runs 1 --seed ${seed}`
    expect(() => simulateElections(seed), command).not.toThrow()
  }
})

it('survives fuzzed messages in 150 runs', () => {
  for (let seed = 1; seed <= 150; seed++)
    expect(
      () => simulate(seed, 12),
      `npm run harness -- raft --model fuzzed --runs 1 --seed ${seed}`,
    ).not.toThrow()
})

it.each([1, 2, 3, 4, 5, 6])('preserves acknowledged records on real logs (seed %i)', async (seed) => {
  const command = `npm run harness -- raft --model disk --runs 1 --seed ${seed}`
  await expect(DiskSimulation.run(seed, 1500), command).resolves.toMatchObject({
    acknowledged: expect.any(Number),
  })
})

it.each(Object.entries(DURABILITY_CASES))(
  'keeps acknowledged data across a crash with %s',
  (_name, attempt) => attempt(),
)
