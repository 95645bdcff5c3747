import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defineHarness } from '../../harness/define-harness.ts'
import { throwIfBroken } from '../../harness/mutation-test-runner.ts'
import { decimal, flag, integer, listOf, text, type Values } from '../../harness/options.ts'
import { clockSeed } from '../../harness/seeds.ts'
import { dataDirectoryIn } from '../../support/brokers/broker-cluster.ts'
import { encryptionSettings } from '../../support/brokers/encryption-settings.ts'
import { secureBrokers } from '../../support/brokers/security-init.ts'
import { fetchConfluentPython } from '../../support/clients/client-generator.ts'
import { runUnchecked } from '../../support/runtime/child-process.ts'
import { builtFile } from '../../support/runtime/package-root.ts'
import { buildMutantBroker } from '../crash/build-mutant.ts'
import { Tiering } from '../crash/tiered/tiering.ts'
import { runChaos, TOPIC } from './chaos-runner.ts'
import { prepareClocks } from './clocks/clock-skew-injector.ts'
import { createNetwork, runInNamespace } from './linux-namespaces.ts'
import { CHAOS_MUTANTS, type ChaosMutant } from './mutants.ts'
import { preparePower } from './power/power-loss-injector.ts'
import { SERVICE_NAMES, servicesForSeed } from './service-workloads.ts'

const OPTIONS = {
  minutes: decimal('the duration', 2),
  runs: integer('the number of faults; overrides --minutes'),
  seed: clockSeed,
  brokers: integer('the cluster size', 3),
  power: flag('simulate power failures on all brokers, which lose unsynced writes; requires gcc'),
  careless: flag("like --power, with fsync disabled for the topic's logs; the run must fail"),
  secure: flag('use mutual TLS between brokers, and authenticate clients over TLS'),
  tiered: flag('tier the topics to a bucket that fails, stalls and loses responses'),
  encrypted: flag('encrypt the data directories'),
  services: listOf(SERVICE_NAMES)('the services (default: two, chosen by the seed)'),
  only: text("inject only faults whose name contains TEXT, such as 'kill'", ''),
  lasting: decimal('the share of faults, from 0 to 1, that outlast every timeout', 0.3),
  'no-deletions': flag('omit the workloads that delete keys, records and topics'),
  entry: text('the broker entry point (default: the local build)'),
  keep: flag('keep data and logs; a failed run always keeps them'),
}

export const harness = defineHarness({
  details: "The service 'scheduling' covers delayed records and schedules.",
  options: OPTIONS,
  run: (options) => runInNamespace(() => run(options), fetchConfluentPython),
  mutants: ({ seed }) => ({ list: CHAOS_MUTANTS, detect: (mutant: ChaosMutant) => detect(mutant, seed) }),
})

async function detect(mutant: ChaosMutant, seed: number): Promise<string | null> {
  const entry = await buildMutantBroker(mutant)
  const faults = ['--only', mutant.only, '--runs', '4', '--seed', `${seed}`]
  const args = [builtFile('test/harness/main.js'), 'chaos', '--entry', entry, '--services', 'none', ...faults]
  const { code, stdout } = await runUnchecked(process.execPath, args, { timeoutMs: 600_000 })
  throwIfBroken(stdout)
  const directory = /^run failed: see (\S+);/m.exec(stdout)?.[1]
  if (directory === undefined) return null
  await rm(directory, { recursive: true, force: true })
  return stdout.split('\n').find((line) => /^(\S*Error|[a-z-]+): /.test(line)) ?? `code ${code}`
}

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
async function run(options: Values<typeof OPTIONS>): Promise<boolean> {
  const { seed, runs, brokers } = options
  const services = options.services ?? servicesForSeed(seed)
  const directory = await mkdtemp(join(tmpdir(), 'millrace-chaos-'))
  const python = await fetchConfluentPython()
  console.log(`seed ${seed}, services: ${services.join(',') || 'none'}, data and logs in ${directory}`)
  if (python === null) console.log('without librdkafka, which needs python3-pip')
  const power =
    options.power || options.careless
      ? preparePower(
          directory,
          (broker) => dataDirectoryIn(directory, broker),
          options.careless ? `/${TOPIC}-` : null,
        )
      : null
  if (power === null && (options.power || options.careless)) {
    console.log('skipped: simulating power failures requires gcc')
    return true
  }
  const clocks = power === null ? prepareClocks(directory) : null
  if (clocks === null && power === null) console.log('clock faults disabled: they require gcc')
  const durationMs = options.minutes * 60_000
  const network = createNetwork(brokers)
  const hosts = Array.from({ length: brokers }, (_, index) => network.hostOf(index + 1))
  const report = await runChaos({
    directory,
    network,
    brokers,
    configOf: options.secure ? await secureBrokers(directory, hosts) : null,
    shouldContinue: (done, passedMs) => (runs === undefined ? passedMs < durationMs : done < runs),
    seed,
    python,
    services,
    entry: options.entry ?? null,
    only: options.only,
    hasDeletions: !options['no-deletions'],
    lastingShare: options.lasting,
    tiering: options.tiered ? await Tiering.start(network.clientHost, seed) : null,
    encryption: options.encrypted ? encryptionSettings(directory) : null,
    power,
    clocks,
    log: console.log,
  }).catch((error: unknown) => {
    console.log(error)
    return null
  })
  if (report !== null) {
    const { acknowledged, consumed, commits, responseSummary, violations } = report
    const gaps = [...report.gapsMs].sort((one, other) => one - other)
    const at = (share: number): string => (gaps[Math.ceil(gaps.length * share) - 1] ?? 0).toFixed(0)
    console.log(
      `${report.rounds} faults; ${acknowledged} records acknowledged, ${consumed} consumed, ${commits} commits; ` +
        `failover time in ms: p50 ${at(0.5)}, p99 ${at(0.99)}, max ${at(1)} (${gaps.length} samples)`,
    )
    if (responseSummary !== '') console.log(`service responses: ${responseSummary}`)
    for (const { rule, detail } of violations) console.log(`${rule}: ${detail}`)
  }
  const hasPassed = report !== null && report.violations.length === 0
  console.log(
    hasPassed ? 'no violations found' : `run failed: see ${directory}; reproduce with --seed ${seed}`,
  )
  if (hasPassed && !options.keep) await rm(directory, { recursive: true, force: true })
  return hasPassed
}
