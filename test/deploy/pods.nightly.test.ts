import { expect, it } from 'vitest'
import { runUnchecked } from '../support/runtime/child-process.ts'
import { builtFile } from '../support/runtime/package-root.ts'
import { lacksTools } from './manifests.ts'

const TIMEOUT_MS = 1_500_000

it.skipIf(lacksTools('helm', 'prometheus', 'bwrap', 'ip')).each([
  ['form a secured cluster that is scraped, backed up, scaled and restored', 'lifecycle'],
  ['replace a disk with two processes', 'replace-disk'],
])(
  'the pods of the chart %s',
  async (_title, scenario) => {
    const main = builtFile('test/deploy/scenario-main.js')
    const { stdout, stderr } = await runUnchecked(process.execPath, [main, scenario], {
      timeoutMs: TIMEOUT_MS,
    })
    expect(stdout, stdout + stderr.slice(-20_000)).toMatch(/^passed$/m)
  },
  TIMEOUT_MS + 10_000,
)
