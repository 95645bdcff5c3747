import { expect, it } from 'vitest'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { TRIALS } from './trials.ts'

for (const trial of TRIALS)
  it(`keeps its durability guarantees: ${trial.name}`, async () => {
    expect(await trial.run(seededRandom(1))).toBeGreaterThan(0)
  })
