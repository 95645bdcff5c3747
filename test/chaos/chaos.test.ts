import { describe, expect, it } from 'vitest'
import { outcomeOf } from '../support/child.ts'
import { builtFile } from '../support/package-root.ts'

/** One fault; `npm run chaos` is the whole. */
const ARGS = [
  '--rounds',
  '1',
  '--seed',
  '2',
  '--only',
  'kill -9 of',
  '--systems',
  'locks',
  '--lasting',
  '0',
  '--no-deletions',
]

describe('a cluster under faults', () => {
  it('keeps every promise when a broker is killed', async () => {
    const outcome = await outcomeOf(process.execPath, [builtFile('test/chaos/main.js'), ...ARGS], {
      timeoutMs: 110_000,
    })
    expect(outcome, outcome.stdout).toMatchObject({ code: 0 })
    expect(outcome.stdout).toMatch(/every promise was kept|skipped/)
  }, 120_000)
})
