import { expect, test } from 'vitest'
import { sized } from '../../support/runtime/test-size.ts'
import { simulate } from './simulate.ts'

test('writes each effect and counts each source record exactly once under random faults', async () => {
  for (let seed = 1; seed <= sized(40, 150); seed++)
    await expect(
      simulate(seed, 150),
      `npm run harness -- effects --runs 1 --seed ${seed}`,
    ).resolves.toBeUndefined()
})
