import { expect, test } from 'vitest'
import { simulate } from './simulate.ts'

test('writes each effect and counts each source record exactly once under random faults', async () => {
  for (let seed = 1; seed <= 150; seed++)
    await expect(
      simulate(seed, 150),
      `npm run harness -- effects --runs 1 --seed ${seed}`,
    ).resolves.toBeUndefined()
})
