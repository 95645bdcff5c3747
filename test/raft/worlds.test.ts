import { expect, it } from 'vitest'
import { DISK_STARTS } from './disk-starts.ts'
import { DiskWorld } from './disk-world.ts'
import { simulate, simulateElections } from './simulation.ts'

it.each([1, 2, 3])(
  'replicas keep what they promised on toy logs, in 150 worlds from seed %i00 on',
  (hundreds) => {
    for (let seed = hundreds * 100; seed < hundreds * 100 + 150; seed++)
      expect(() => simulate(seed), `npm run raft -- --seeds 1 --seed ${seed}`).not.toThrow()
  },
)

it('replicas that drop different empty terms stay consistent and catch up, in 10 simulations', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const command = `npm run raft -- --world elections --seeds 1 --seed ${seed}`
    expect(() => simulateElections(seed), command).not.toThrow()
  }
})

it('replicas bear whatever they are told, in 150 worlds', () => {
  for (let seed = 1; seed <= 150; seed++)
    expect(() => simulate(seed, 12), `npm run raft -- --world lies --seeds 1 --seed ${seed}`).not.toThrow()
})

it.each([1, 2, 3, 4, 5, 6])(
  'replicas keep what they promised on real logs, in the world of seed %i',
  async (seed) => {
    const told = `npm run raft -- --world disk --seeds 1 --seed ${seed}`
    await expect(DiskWorld.live(seed, 1500), told).resolves.toMatchObject({
      acknowledged: expect.any(Number),
    })
  },
)

it.each(Object.entries(DISK_STARTS))('a replica holds what it has said to hold: %s', (_name, attempt) =>
  attempt(),
)
