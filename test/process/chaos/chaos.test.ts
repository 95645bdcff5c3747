import { describe, expect, it } from 'vitest'
import { runUnchecked } from '../../support/runtime/child-process.ts'
import { builtFile } from '../../support/runtime/package-root.ts'

/** The arguments of a chaos smoke test with one fault. For a full run, use `npm run harness -- chaos`. */
const ARGS = [
  '--runs',
  '1',
  '--seed',
  '2',
  '--only',
  'kill -9 of',
  '--services',
  'locks',
  '--lasting',
  '0',
  '--no-deletions',
]

describe('chaos harness', () => {
  it('finds no violations when a broker is killed', async () => {
    const outcome = await runUnchecked(
      process.execPath,
      [builtFile('test/harness/main.js'), 'chaos', ...ARGS],
      {
        timeoutMs: 110_000,
      },
    )
    expect(outcome, outcome.stdout).toMatchObject({ code: 0 })
    expect(outcome.stdout).toMatch(/no violations found|skipped/)
  }, 120_000)
})
