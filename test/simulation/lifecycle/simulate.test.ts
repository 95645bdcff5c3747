import { expect, it } from 'vitest'
import { harnessTests } from '../../harness/harness-tests.ts'
import { sized } from '../../support/runtime/test-size.ts'
import { simulateLinks } from './links/simulate.ts'
import { OPTIONAL_OPERATIONS, simulate } from './simulate.ts'

it('is deterministic for a given seed', async () => {
  const options = { steps: 40, only: OPTIONAL_OPERATIONS }
  const first = await simulate(3, options)
  expect(await simulate(3, options)).toEqual(first)
  expect(Object.keys(first.counts).length).toBeGreaterThan(10)
})

it('is deterministic for a given seed with links', async () => {
  const options = { steps: 12, only: ['damage', 'restore', 'standby', 'recover', 'tiering-on', 'erase'] }
  const first = await simulateLinks(1, options)
  expect(await simulateLinks(1, options)).toEqual(first)
})

harnessTests(`lifecycle --all-pairs --runs ${sized(10, 100)}`)
harnessTests(`lifecycle --links --all-pairs --runs ${sized(5, 100)}`)
// A recovery from a tiered mirror whose backup follows `--copy-again` at once.
harnessTests('lifecycle --links --seed 910085 --runs 1')
// An erasure's tombstone ends a recovery before the records of a producer whose clock is behind.
harnessTests('lifecycle --seed 755 --runs 1')
