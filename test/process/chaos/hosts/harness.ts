import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defineHarness } from '../../../harness/define-harness.ts'
import { throwIfBroken } from '../../../harness/mutation-test-runner.ts'
import { decimal, integer, listOf, text } from '../../../harness/options.ts'
import { clockSeed } from '../../../harness/seeds.ts'
import { fetchConfluentPython } from '../../../support/clients/client-generator.ts'
import { runUnchecked } from '../../../support/runtime/child-process.ts'
import { builtFile } from '../../../support/runtime/package-root.ts'
import { buildMutantBroker } from '../../crash/build-mutant.ts'
import { runInNamespace } from '../linux-namespaces.ts'
import { HOST_FAULTS } from './host-faults.ts'
import { runHosts, WORKLOAD_NAMES } from './hosts-runner.ts'
import { HOST_MUTANTS, type HostMutant } from './mutants.ts'

export const harness = defineHarness({
  options: {
    runs: integer('the number of faults before the loss of a host', HOST_FAULTS.length),
    seed: clockSeed,
    services: listOf(WORKLOAD_NAMES)('the workloads besides Kafka records (default: all)'),
    lasting: decimal('the share of faults, from 0 to 1, that outlast every timeout', 0.3),
    entry: text('the broker entry point (default: the local build)'),
  },
  run: ({ runs, seed, services = WORKLOAD_NAMES, lasting, entry }) =>
    runInNamespace(async () => {
      const directory = await mkdtemp(join(tmpdir(), 'millrace-hosts-'))
      console.log(`seed ${seed}, data and logs in ${directory}`)
      const violations = await runHosts({
        directory,
        seed,
        rounds: runs,
        lastingShare: lasting,
        services,
        entry,
      })
      for (const { rule, detail } of violations) console.log(`${rule}: ${detail}`)
      if (violations.length > 0) return false
      console.log(`${runs} faults and the loss of a host: no violations found`)
      await rm(directory, { recursive: true })
      return true
    }, fetchConfluentPython),
  mutants: ({ seed }) => ({ list: HOST_MUTANTS, detect: (mutant: HostMutant) => detect(mutant, seed) }),
})

/** Only a failure after the loss of the host counts. */
async function detect(mutant: HostMutant, seed: number): Promise<string | null> {
  const options = ['--entry', await buildMutantBroker(mutant), '--runs', '0', '--seed', `${seed}`]
  const args = [builtFile('test/harness/main.js'), 'hosts', '--services', 'counters', ...options]
  const { code, stdout, stderr } = await runUnchecked(process.execPath, args, { timeoutMs: 600_000 })
  throwIfBroken(stdout + stderr)
  const directory = /data and logs in (\S+)/.exec(stdout)?.[1]
  if (directory !== undefined) await rm(directory, { recursive: true, force: true })
  const finding = mutant.finding.exec((stdout + stderr).split('loss of host')[1] ?? '')?.[0] ?? null
  if (finding === null && code !== 0) throw new Error((stdout + stderr).slice(-1_000))
  return finding
}
