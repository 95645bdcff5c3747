import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defineHarness } from '../../../harness/define-harness.ts'
import type { Mutant } from '../../../harness/mutant.ts'
import { throwIfBroken } from '../../../harness/mutation-test-runner.ts'
import { integer, text } from '../../../harness/options.ts'
import { clockSeed } from '../../../harness/seeds.ts'
import { runUnchecked } from '../../../support/runtime/child-process.ts'
import { builtFile } from '../../../support/runtime/package-root.ts'
import { buildMutantBroker } from '../../crash/build-mutant.ts'
import { runInNamespace } from '../linux-namespaces.ts'
import { runFailovers } from './failover-runner.ts'
import { FAILOVER_MUTANTS } from './mutants.ts'

export const harness = defineHarness({
  options: {
    runs: integer('the number of rounds, each with one network partition and one leader kill', 100),
    seed: clockSeed,
    entry: text('the broker entry point (default: the local build)'),
  },
  run: ({ runs, seed, entry }) =>
    runInNamespace(async () => {
      const directory = await mkdtemp(join(tmpdir(), 'millrace-failover-'))
      console.log(`seed ${seed}, data and logs in ${directory}`)
      const violations = await runFailovers({ directory, seed, rounds: runs, entry })
      for (const { rule, detail } of violations) console.log(`${rule}: ${detail}`)
      if (violations.length > 0) return false
      console.log(`${runs} leader kills and ${runs} network partitions: no violations found`)
      await rm(directory, { recursive: true })
      return true
    }),
  mutants: ({ runs, seed }) => ({ list: FAILOVER_MUTANTS, detect: (mutant) => detect(mutant, runs, seed) }),
})

/** Only a finding of the linearizability checkers counts. A crash or a stall means a broken mutant. */
async function detect(mutant: Mutant, runs: number, seed: number): Promise<string | null> {
  const options = ['--entry', await buildMutantBroker(mutant), '--runs', `${runs}`, '--seed', `${seed}`]
  const args = [builtFile('test/harness/main.js'), 'redis-failover', ...options]
  const { code, stdout, stderr } = await runUnchecked(process.execPath, args, {
    timeoutMs: (runs + 1) * 60_000,
  })
  throwIfBroken(stdout)
  const directory = /data and logs in (\S+)/.exec(stdout)?.[1]
  if (directory !== undefined) await rm(directory, { recursive: true, force: true })
  const finding = /^linearizability: (.*)/m.exec(stdout)?.[1] ?? null
  if (finding === null && code !== 0) throw new Error((stdout + stderr).slice(-500))
  return finding
}
