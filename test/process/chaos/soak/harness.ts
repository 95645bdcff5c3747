import { appendFileSync, writeFileSync } from 'node:fs'
import { copyFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { BlockDevice } from '../../../../bench/systems/block-device.ts'
import { defineHarness } from '../../../harness/define-harness.ts'
import { decimal, flag, integer, text, UsageError, type Values } from '../../../harness/options.ts'
import { clockSeed } from '../../../harness/seeds.ts'
import { secureBrokers } from '../../../support/brokers/security-init.ts'
import { fetchConfluentPython } from '../../../support/clients/client-generator.ts'
import { packageRoot } from '../../../support/runtime/package-root.ts'
import { Tiering } from '../../crash/tiered/tiering.ts'
import { runChaos } from '../chaos-runner.ts'
import { createNetwork, isInNamespace, runInNamespace } from '../linux-namespaces.ts'
import { SERVICE_NAMES } from '../service-workloads.ts'
import { startLinkedSource } from './linked-source.ts'
import { findTrends, JUDGED_MINUTES_MIN, MEASURES, type Sample } from './measures.ts'
import { CSV_HEADER, csvRow, graphsSvg, trendTable, withResults } from './report.ts'
import { RETENTION_SETTINGS, SoakRun } from './soak-run.ts'

const OPTIONS = {
  minutes: decimal(`the duration; resource usage is checked from ${JUDGED_MINUTES_MIN} on`, 60),
  seed: clockSeed,
  pause: integer('the pause of each client between its operations, in ms', 2_500),
  calm: integer('the time between faults, in seconds', 60),
  iops: integer('the disk writes per second that all brokers and PostgreSQL share', 3_000),
  output: text('the directory for soak.csv, soak.svg and soak.md (default: a temporary one)'),
  publish: flag('if the run passes, put its results into docs/reliability.md and docs/images/'),
  'publish-from': text('publish the output directory of an earlier run that passed, and run nothing'),
  keep: flag('keep data and logs; a failed run always keeps them'),
}
type Options = Values<typeof OPTIONS>

const BROKERS = [1, 2, 3]
const SAMPLE_COUNT = 120
const SAMPLE_INTERVAL_MS_MIN = 20_000

export const harness = defineHarness({
  options: OPTIONS,
  async run(options) {
    if (options.publish && options.minutes < JUDGED_MINUTES_MIN)
      throw new UsageError(`--publish needs a run of at least ${JUDGED_MINUTES_MIN} minutes`)
    if (options['publish-from'] !== undefined) {
      await publish(options['publish-from'])
      return true
    }
    const start = () => runInNamespace(() => run(options), fetchConfluentPython)
    if (isInNamespace) return await start()
    if (process.getuid?.() !== 0)
      throw new UsageError('the soak test needs root, to limit the disk with a cgroup')
    // Every process of the run inherits the cgroup, including restarted brokers.
    return await new BlockDevice(tmpdir()).withIopsLimit(process.pid, options.iops, start)
  },
})

async function run(options: Options): Promise<boolean> {
  const { seed, minutes } = options
  const directory = await mkdtemp(join(tmpdir(), 'millrace-soak-'))
  const output = resolve(options.output ?? `${directory}-results`)
  await mkdir(output, { recursive: true })
  await rm(join(output, 'soak.md'), { force: true })
  await writeFile(join(output, 'soak.csv'), CSV_HEADER)
  console.log(`seed ${seed}, data and logs in ${directory}, results in ${output}`)
  const samples: Sample[] = []
  const report = await soak(options, directory, (sample) => {
    samples.push(sample)
    appendFileSync(join(output, 'soak.csv'), csvRow(sample))
    writeFileSync(join(output, 'soak.svg'), graphsSvg(samples, minutes))
  }).catch((error: unknown) => void console.log(error))
  const trends = findTrends(samples, minutes, BROKERS)
  const isJudged = minutes >= JUDGED_MINUTES_MIN
  const failures = (report?.violations ?? []).map(({ rule, detail }) => `${rule}: ${detail}`)
  for (const { name, broker, middle, last, failure } of isJudged ? trends : [])
    if (failure !== null)
      failures.push(
        `${MEASURES[name].title} of broker ${broker} ${failure}: ${middle.toFixed(1)}, then ${last.toFixed(1)}`,
      )
  console.log([trendTable(trends), ...failures].join('\n'))
  const { user, system } = process.cpuUsage()
  const peakMib = Math.round(process.resourceUsage().maxRSS / 1024)
  console.log(`the harness used ${Math.round((user + system) / 1e6)} s of CPU time and ${peakMib} MiB`)
  if (report === undefined || failures.length > 0) {
    console.log(`run failed: see ${directory}; reproduce with --seed ${seed}`)
    return false
  }
  console.log(
    `no violations found; ${report.outboxRowCount} outbox rows; ${isJudged ? 'resource usage leveled off' : 'too short to check resource usage'}`,
  )
  const summary =
    `The latest run (\`soak --minutes ${minutes} --iops ${options.iops} --seed ${seed}\`) passed all checks, with ${report.rounds} faults,\n` +
    `${report.acknowledged.toLocaleString('en-US')} acknowledged records in the main topic, and ` +
    `${report.outboxRowCount.toLocaleString('en-US')} outbox rows.`
  const graphs = '![Memory, file descriptors, disk space and latency of each broker](images/soak.svg)'
  if (isJudged) await writeFile(join(output, 'soak.md'), [summary, graphs, trendTable(trends)].join('\n\n'))
  if (options.publish) await publish(output)
  if (!options.keep) await rm(directory, { recursive: true, force: true })
  return true
}

async function soak(options: Options, directory: string, onSample: (sample: Sample) => void) {
  const { seed, pause: pauseMs } = options
  const durationMs = options.minutes * 60_000
  const python = await fetchConfluentPython()
  if (python === null) console.log('without librdkafka, which needs python3-pip')
  const network = createNetwork(BROKERS.length)
  const source = await startLinkedSource(
    join(directory, 'source'),
    network.clientHost,
    RETENTION_SETTINGS,
    pauseMs,
  )
  const sampleIntervalMs = Math.max(SAMPLE_INTERVAL_MS_MIN, durationMs / SAMPLE_COUNT)
  const calmMs = options.calm * 1000
  const steady = new SoakRun({ directory, seed, source, pauseMs, calmMs, sampleIntervalMs, onSample })
  const report = await runChaos({
    directory,
    network,
    seed,
    python,
    brokers: BROKERS.length,
    services: SERVICE_NAMES,
    entry: null,
    only: '',
    encryption: null,
    power: null,
    clocks: null,
    configOf: await secureBrokers(directory, BROKERS.map(network.hostOf)),
    shouldContinue: (_rounds, elapsedMs) => elapsedMs < durationMs,
    hasDeletions: true,
    lastingShare: 0.3,
    tiering: await Tiering.start(network.clientHost, seed),
    steady,
    log: console.log,
  })
  return { ...report, outboxRowCount: steady.outboxRowCount }
}

/** Only a run that passed every check leaves `soak.md` in its output directory. */
async function publish(output: string): Promise<void> {
  const results = await readFile(join(output, 'soak.md'), 'utf8')
  const page = join(packageRoot, 'docs/reliability.md')
  await writeFile(page, withResults(await readFile(page, 'utf8'), results))
  await copyFile(join(output, 'soak.svg'), join(packageRoot, 'docs/images/soak.svg'))
  console.log('updated docs/reliability.md and docs/images/soak.svg')
}
