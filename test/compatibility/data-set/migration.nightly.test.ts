import { expect, it } from 'vitest'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { checkInterruptions, filesWithWal } from './interrupted-migration.ts'

it.each(['killed', 'checkpointed', 'encrypted'] as const)(
  'migrates the copy "%s" after an interruption at every file operation',
  { timeout: 1_800_000 },
  async (copy) => {
    const files = copy === 'killed' ? await filesWithWal() : undefined
    expect(await checkInterruptions(copy, 1, seededRandom(1), files)).toEqual(
      new Set(['prepare', 'replace', null]),
    )
  },
)
