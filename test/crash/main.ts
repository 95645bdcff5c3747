import { rmSync } from 'node:fs'
import { mkdir, mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { findPythonWith } from '../support/clients.ts'
import { runCounterRounds } from './counters/rounds.ts'
import { runDrains } from './drained/rounds.ts'
import { runDrill } from './drill/rounds.ts'
import { runDueRounds } from './due/rounds.ts'
import { COPY_SETTINGS, type CopyPlan, runCopyRounds } from './exactly-once/rounds.ts'
import { type CrashServer, runCrashRounds } from './harness.ts'
import { runLimitRounds } from './limits/rounds.ts'
import { buildNextRelease, UNGATED } from './rolling/releases.ts'
import {
  findFault,
  type RollingPlan,
  type RollingReport,
  runReleases,
  runRestarts,
} from './rolling/rounds.ts'
import { clusterServer, kafkaServer, ownServer } from './servers.ts'
import { LEAKING, runSoak } from './soak/rounds.ts'
import { runSystemRounds } from './system/rounds.ts'
import type { Violation } from './violations.ts'
import { runWebhookRounds } from './webhooks/rounds.ts'

const HELP = `npm run crash -- [options]
  --rounds N               how many kills (default 100)
  --seed N                 the same seed kills at the same moments (default: by the clock)
  --workload NAME          records: producers and a committing consumer, the broker is killed (default)
                           exactly-once: consume-transform-produce, the broker and the copiers are killed
                           system: a broker is killed that hosts a system on the log, which counts and tells
                           limits: clients use, set and delete limits of a broker that is killed
                           counters: clients add to counters, and write to a topic that counts
                           due: records wait and schedules run on three brokers, whose leaders are killed
                           drain: one of four brokers after the other is drained, and none is killed; with --partitions N (default 100)
                           webhooks: records go to webhooks from three brokers, whose leaders are killed
                           drill: three brokers are backed up so many times under load, and each backup is restored
                           rolling: all of three brokers are restarted in good order, one after the other, --rounds times
                           releases: three brokers go to a next release, back, and there again for good
                           soak: leaders change under load on three brokers, whose heap, descriptors and journal must not grow
  --changes N              soak: the number of leader changes (default 2000)
  --server millrace|kafka  which broker (default millrace; system, limits, counters, due, webhooks: that alone)
  --brokers N              a cluster of so many: one of them is killed, or now and then all (default 1; not for system, limits, due, webhooks)
  --secure                 records, exactly-once on a cluster: its brokers know each other by certificates, and clients log in, over TLS
  --kills                  drain, drill: brokers are killed meanwhile, drains called off and backups killed
  --spare-broker           exactly-once: only the copiers are killed
  --careless               exactly-once with offsets beside the transactions: it has to be found out
  --mutants                releases: next releases that use their level before it is finalised; each has to be found out
                           soak: brokers that leak their state machines; the leak must be detected
  --keep                   leave the data in place`

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '100' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000) },
    workload: { type: 'string', default: 'records' },
    server: { type: 'string', default: 'millrace' },
    brokers: { type: 'string', default: '1' },
    partitions: { type: 'string', default: '100' },
    changes: { type: 'string', default: '2000' },
    secure: { type: 'boolean', default: false },
    'spare-broker': { type: 'boolean', default: false },
    kills: { type: 'boolean', default: false },
    careless: { type: 'boolean', default: false },
    mutants: { type: 'boolean', default: false },
    keep: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})
const workloads = {
  ...{ records, 'exactly-once': exactlyOnce, system, limits, counters, due, drain, webhooks },
  ...{ drill, rolling, releases, soak },
}
const workload = Object.entries(workloads).find(([name]) => name === values.workload)?.[1]
if (values.help || workload === undefined) {
  console.log(HELP)
  process.exit(values.help ? 0 : 2)
}
const directory = await mkdtemp(join(tmpdir(), 'millrace-crash-'))
const python = findPythonWith('confluent_kafka', 'python3-confluent-kafka')
console.log(`seed ${values.seed}, data in ${directory}`)
if (python.command === null) console.log(`without librdkafka: ${python.title}`)
const settings = values.workload === 'exactly-once' ? COPY_SETTINGS : {}
const violations = await workload({
  server: await server(),
  rounds: Number(values.rounds),
  seed: Number(values.seed),
  python: python.command,
  careless: values.careless,
  sparesBroker: values['spare-broker'],
  log: console.log,
})
for (const { rule, detail } of violations) console.log(`${rule}: ${detail}`)
// Brokers of a cluster may still be writing. Their exit handler was registered earlier, so it kills them first.
if (violations.length === 0 && !values.keep)
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
process.exit(violations.length === 0 ? 0 : 1)

async function server(): Promise<CrashServer> {
  const brokers = Number(values.brokers)
  if (values.server === 'kafka') return await kafkaServer(directory, settings)
  return brokers > 1
    ? await clusterServer(directory, settings, brokers, Number(values.seed), { isSecure: values.secure })
    : ownServer(directory, settings)
}

async function records(plan: CopyPlan): Promise<readonly Violation[]> {
  const report = await runCrashRounds(plan)
  const { rounds, acknowledged, consumed, commits } = report
  console.log(
    `${rounds} kills; ${acknowledged} records acknowledged, ${consumed} consumed, ${commits} commits`,
  )
  const isKept = report.violations.length === 0
  console.log(isKept ? 'everything that was acknowledged is kept' : 'promises were broken')
  return report.violations
}

async function exactlyOnce(plan: CopyPlan): Promise<readonly Violation[]> {
  const report = await runCopyRounds(plan)
  const { brokerKills, copierKills, stalls, acknowledged, transactions } = report
  for (const [reason, count] of report.endings) console.log(`${count} times a copier ended, ${reason}`)
  const counts = [...transactions].map(([name, count]) => `${count} of ${name}`)
  console.log(
    `${brokerKills} kills of the broker, ${copierKills} of copiers, ${stalls} copiers halted and replaced; ` +
      `${acknowledged} records acknowledged; transactions: ${counts.join(', ')}`,
  )
  const isKept = report.violations.length === 0
  console.log(isKept ? 'every record was copied exactly once' : 'promises were broken')
  return report.violations
}

async function system(plan: CopyPlan): Promise<readonly Violation[]> {
  const report = await runSystemRounds({ ...plan, directory })
  const { kills, records, answered, changes, transactions, renewedLogs } = report
  console.log(
    `${kills} kills; ${records} records and ${answered} answered commands, ${changes} changes told; ` +
      `${transactions.committed} transactions committed, ${transactions.aborted} aborted; ${renewedLogs} machines with a log that has begun anew`,
  )
  const isKept = report.violations.length === 0
  console.log(isKept ? 'everything was counted once and told once' : 'promises were broken')
  return report.violations
}

async function drain({ rounds, seed, python, log }: CopyPlan): Promise<readonly Violation[]> {
  const report = await runDrains({
    ...{ directory, rounds, python, log: log ?? console.log },
    partitions: Number(values.partitions),
    killSeed: values.kills ? seed : null,
  })
  const { drainsMs, acknowledged, consumed, waitMsMax, violations } = report
  console.log(
    `${drainsMs.length} brokers drained of ${values.partitions} partitions; ${acknowledged} records acknowledged, the slowest after ${waitMsMax.toFixed(0)} ms; ${consumed} consumed`,
  )
  console.log(violations.length === 0 ? 'no client has seen an error' : 'promises were broken')
  return violations
}

async function limits(plan: CopyPlan): Promise<readonly Violation[]> {
  const report = await runLimitRounds({ ...plan, directory })
  console.log(`${report.kills} kills; ${report.answered} requests answered`)
  const isKept = report.violations.length === 0
  console.log(isKept ? 'every limit is as it was set, and no use is lost' : 'promises were broken')
  return report.violations
}

async function counters(plan: CopyPlan): Promise<readonly Violation[]> {
  const cluster = plan.server.isCluster === true ? plan.server : null
  const { violations, answered, repeated } = await runCounterRounds({ ...plan, directory }, cluster)
  console.log(`${plan.rounds} kills; ${answered} requests answered, ${repeated} of them once more`)
  console.log(violations.length === 0 ? 'every addition was counted once' : 'promises were broken')
  return violations
}

async function due(plan: CopyPlan): Promise<readonly Violation[]> {
  const { violations, kills, delayed, aborted, runs } = await runDueRounds({ ...plan, directory })
  console.log(
    `${kills} kills; ${delayed} delayed records, ${aborted} aborted ones, ${runs} runs of schedules`,
  )
  console.log(violations.length === 0 ? 'everything came once and in time' : 'promises were broken')
  return violations
}

async function webhooks(plan: CopyPlan): Promise<readonly Violation[]> {
  const report = await runWebhookRounds({ ...plan, directory })
  const { violations, kills, written, accepted, dead, repeated, repeatedMost, unnotedMs } = report
  console.log(
    `${kills} kills; ${written} records, ${accepted} messages accepted, ${dead} dead letters; ` +
      `${repeated} came again after a kill, ${repeatedMost} at most to one webhook at a time, of the last ${unnotedMs} ms`,
  )
  console.log(violations.length === 0 ? 'every message came, in order' : 'promises were broken')
  return violations
}

async function drill(plan: CopyPlan): Promise<readonly Violation[]> {
  const { violations, backups, partitions, bytes } = await runDrill({ ...plan, directory }, values.kills)
  console.log(`${backups} backups restored; ${partitions} partitions with ${bytes} bytes compared`)
  console.log(
    violations.length === 0 ? 'every restored cluster is as the first one was' : 'promises were broken',
  )
  return violations
}

async function rolling(plan: CopyPlan): Promise<readonly Violation[]> {
  return told(await runRestarts(rollingPlan(plan)))
}

async function releases(plan: CopyPlan): Promise<readonly Violation[]> {
  if (values.mutants) return await survivors(rollingPlan(plan))
  return told(await runReleases(rollingPlan(plan), await buildNextRelease()))
}

async function soak({ python, log = console.log }: CopyPlan): Promise<readonly Violation[]> {
  const plan = { directory, python, log, changes: Number(values.changes) }
  if (!values.mutants) {
    const violations = await runSoak(plan)
    if (violations.length === 0)
      console.log('resource usage did not grow, and no acknowledged record was lost')
    return violations
  }
  const violations = await runSoak({ ...plan, mutant: LEAKING })
  const isFound = violations.some(({ rule }) => rule === 'heap-grows')
  console.log(`${isFound ? 'found' : 'NOT FOUND'}: ${LEAKING.name}`)
  return isFound ? [] : [{ rule: 'not-found', detail: LEAKING.name }]
}

async function survivors(plan: RollingPlan): Promise<readonly Violation[]> {
  const surviving: Violation[] = []
  for (const [index, mutant] of UNGATED.entries()) {
    const own = join(directory, `mutant-${index}`)
    await mkdir(own)
    const finding = await findFault({ ...plan, directory: own }, await buildNextRelease(mutant))
    console.log(`${finding === null ? 'NOT FOUND' : 'found'}: ${mutant.name} (${finding?.slice(0, 200)})`)
    if (finding === null) surviving.push({ rule: 'not-found', detail: mutant.name })
  }
  return surviving
}

function rollingPlan({ rounds, python, log = console.log }: CopyPlan): RollingPlan {
  return { directory, brokers: 3, rounds, python, log }
}

function told(report: RollingReport): readonly Violation[] {
  const { violations, acknowledged, consumed, commits, gapsMs, quietGapsMs } = report
  console.log(
    `${acknowledged} records acknowledged, ${consumed} consumed, ${commits} commits; longest time without an acknowledged record, ` +
      `of each partition at each restart: ${spread(gapsMs)}; while nothing was restarted: ${spread(quietGapsMs)}`,
  )
  console.log(violations.length === 0 ? 'everything that was acknowledged is kept' : 'promises were broken')
  return violations
}

function spread(all: readonly number[]): string {
  const sorted = [...all].sort((one, other) => one - other)
  const at = (share: number): string => (sorted[Math.ceil(sorted.length * share) - 1] ?? 0).toFixed(0)
  return `p50 ${at(0.5)}, p99 ${at(0.99)}, max ${at(1)} ms of ${sorted.length}`
}
