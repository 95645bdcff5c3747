import { expect, it } from 'vitest'
import { runUnchecked } from '../support/runtime/child-process.ts'
import { builtFile } from '../support/runtime/package-root.ts'

const RUN_MS_MAX = 600_000

/** Declares one test for each command line of `npm run harness`. Each runs in its own process. */
export function harnessTests(...commands: readonly string[]): void {
  for (const command of commands)
    it(`npm run harness -- ${command}`, { timeout: RUN_MS_MAX + 10_000 }, async ({ skip }) => {
      const args = ['-c', `exec "$0" "$1" ${command}`, process.execPath, builtFile('test/harness/main.js')]
      const { code, stdout, stderr } = await runUnchecked('sh', args, {
        timeoutMs: RUN_MS_MAX,
        graceMs: 5000,
      })
      expect(code, stdout + stderr).toBe(0)
      const reason = /^skipped: (.*)/m.exec(stdout)?.[1]
      skip(reason !== undefined, reason)
    })
}
