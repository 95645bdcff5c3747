import { expect, it } from 'vitest'
import { runUnchecked } from '../../support/runtime/child-process.ts'
import { builtFile } from '../../support/runtime/package-root.ts'
import { PROCEDURES } from './procedures.ts'

const TIMEOUT_MS = 600_000

it.for(Object.keys(PROCEDURES))(
  'the documented procedure %s works as written',
  { timeout: TIMEOUT_MS + 10_000 },
  async (name, { skip }) => {
    const main = builtFile('test/process/procedures/procedure-main.js')
    const { stdout, stderr } = await runUnchecked(process.execPath, [main, name], { timeoutMs: TIMEOUT_MS })
    skip(stdout.startsWith('skipped') && process.env['MILLRACE_REQUIRE_CLIENTS'] !== '1', stdout)
    expect(stdout, stdout + stderr.slice(-20_000)).toMatch(/^passed$/m)
  },
)
