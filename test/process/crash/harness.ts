import { rmSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defineHarness } from '../../harness/define-harness.ts'
import type { Mutant } from '../../harness/mutant.ts'
import {
  flag,
  helpRow,
  integer,
  listOf,
  oneOf,
  text,
  UsageError,
  type Values,
} from '../../harness/options.ts'
import { clockSeed } from '../../harness/seeds.ts'
import { GROUP_MUTANTS, type GroupMutant } from '../../simulation/cluster/group-protocols/mutants.ts'
import { JOB_MUTANTS, type JobMutant } from '../../simulation/cluster/job-mutants.ts'
import { encryptionSettings } from '../../support/brokers/encryption-settings.ts'
import { fetchConfluentPython } from '../../support/clients/client-generator.ts'
import { findJava, findPgBouncer, findPostgres } from '../../support/clients/external-clients.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { SERVICE_NAMES } from '../chaos/service-workloads.ts'
import { runRestoreDrill } from './backup-restore/restore-runner.ts'
import { clusterServer, kafkaServer, standaloneServer } from './brokers-under-test.ts'
import { buildMutantBroker } from './build-mutant.ts'
import { runCounterRounds } from './counters/crash-runner.ts'
import { type CrashServer, runCrashRounds } from './crash-runner.ts'
import { runDrains } from './drain/drain-runner.ts'
import { COPY_SETTINGS, type CopyPlan, runCopyRounds } from './exactly-once/crash-runner.ts'
import { runGroupRounds } from './group-protocols/crash-runner.ts'
import { checkSocketUse } from './http-request.ts'
import { runJobRounds } from './jobs/crash-runner.ts'
import { LEAKING, runLeaderChanges } from './leader-changes/leader-change-runner.ts'
import { runLimitRounds } from './limits/crash-runner.ts'
import { LINK_SWITCH_MUTANTS } from './links/mutants.ts'
import { runLinkSwitches } from './links/switch-runner.ts'
import { runOutboxRounds } from './outbox/crash-runner.ts'
import { OUTBOX_FAULTS } from './outbox/faults.ts'
import { OUTBOX_MUTANTS, type OutboxMutant } from './outbox/mutants.ts'
import {
  detectUpgradeBug,
  type RollingPlan,
  type RollingReport,
  runRollingRestarts,
  runRollingUpgrade,
} from './rolling/restart-and-upgrade-runner.ts'
import { buildNextRelease, UNGATED_MUTANTS } from './rolling/simulated-next-release.ts'
import { runSchedulingRounds } from './scheduling/crash-runner.ts'
import { runWordCountRounds } from './service/crash-runner.ts'
import { runFailovers } from './standby/failover-runner.ts'
import { STANDBY_MUTANTS } from './standby/mutants.ts'
import { Tiering } from './tiered/tiering.ts'
import type { Violation } from './violations.ts'
import { runWebhookRounds } from './webhooks/crash-runner.ts'

const WORKLOADS: Readonly<Record<string, readonly [run: Workload, help: string]>> = {
  records: [records, 'kill the broker under producers and a committing consumer'],
  'exactly-once': [exactlyOnce, 'kill the broker and consume-transform-produce clients (copiers)'],
  groups: [groups, 'kill leaders under a consumer group and two share groups; has mutants'],
  service: [service, 'kill a broker that hosts the word-count test service'],
  limits: [limits, 'kill the broker while clients check, set and delete rate limits'],
  counters: [counters, 'kill the broker while clients increment counters over HTTP and through a topic'],
  scheduling: [scheduling, 'kill leaders among three brokers that run delayed records and schedules'],
  jobs: [jobs, 'kill brokers, and kill and pause worker processes, under job queues; has mutants'],
  outbox: [outbox, 'kill relays and brokers; kill, fail over, restore and clone PostgreSQL; has mutants'],
  drain: [drain, 'drain four brokers in turn'],
  webhooks: [webhooks, 'kill leaders among three brokers that deliver webhooks'],
  'backup-restore': [backupRestore, 'back up three brokers under load, and restore each backup'],
  standby: [standby, 'fail over to a standby and back, with kills on both sides; has mutants'],
  links: [links, 'switch between two linked clusters and back, under running producers; has mutants'],
  rolling: [rolling, 'do rolling restarts of three brokers'],
  releases: [releases, 'do a rolling upgrade, roll back, upgrade again and finalise; has mutants'],
  'leader-changes': [
    leaderChanges,
    'change leaders under load; heap, descriptors and journal must not grow; has mutants',
  ],
}

const OPTIONS = {
  runs: integer('the number of kills, drains, backups, failovers or rolling restarts', 100),
  seed: clockSeed,
  workload: oneOf(Object.keys(WORKLOADS))('the workload', 'records'),
  server: oneOf(['millrace', 'kafka'])('records, exactly-once, groups: the broker to test', 'millrace'),
  brokers: integer('records, exactly-once, groups, counters, jobs: the cluster size', 1),
  partitions: integer('drain: the number of partitions', 100),
  changes: integer('leader-changes: the number of leader changes', 2_000),
  services: listOf(SERVICE_NAMES)('releases: the services under load (default: all)'),
  faults: listOf(OUTBOX_FAULTS)('outbox: the faults to draw from (default: all)'),
  from: text('releases: the entry script of the release to upgrade from (default: this build)'),
  secure: flag(
    'records, exactly-once on a cluster: use mutual TLS between brokers, and authenticate clients',
  ),
  tiered: flag('records, exactly-once: tier the topics to a bucket that fails, stalls and loses responses'),
  encrypted: flag('records, exactly-once: encrypt the data directories'),
  kills: flag('drain, backup-restore: also kill brokers, cancel drains and kill backups'),
  'spare-broker': flag('exactly-once: kill only the copiers'),
  careless: flag('exactly-once: commit offsets outside the transactions; the run must fail'),
  keep: flag('keep the data directory'),
}

interface Plan extends CopyPlan {
  readonly directory: string
  readonly options: Values<typeof OPTIONS>
  readonly tiering: Tiering | null
  readonly log: (line: string) => void
}
/** `entry` is the entry script of a mutated broker. */
type Workload = (plan: Plan, entry?: string) => Promise<readonly Violation[]>

export const harness = defineHarness({
  details: ['Workloads:', ...Object.entries(WORKLOADS).map(([name, [, help]]) => helpRow(name, help))].join(
    '\n',
  ),
  options: OPTIONS,
  async run(options) {
    const plan = await createPlan(options)
    const violations = [
      ...(await WORKLOADS[options.workload]![0](plan)),
      ...(plan.tiering?.violations ?? []),
      ...checkSocketUse(),
    ]
    for (const { rule, detail } of violations) console.log(`${rule}: ${detail}`)
    if (violations.length === 0) removeDataOnExit(plan)
    return violations.length === 0
  },
  mutants: (options) => ({
    list:
      {
        groups: GROUP_MUTANTS,
        jobs: JOB_MUTANTS,
        outbox: OUTBOX_MUTANTS,
        releases: UNGATED_MUTANTS,
        'leader-changes': [LEAKING],
        links: LINK_SWITCH_MUTANTS,
        standby: STANDBY_MUTANTS,
      }[options.workload] ?? [],
    async detect(mutant: Mutant) {
      const plan = await createPlan({ ...options, faults: (mutant as Partial<OutboxMutant>).faults })
      const finding =
        'symptom' in mutant
          ? await detectSymptom(plan, mutant as GroupMutant | JobMutant)
          : options.workload === 'leader-changes'
            ? await detectLeak(plan, mutant)
            : await detectUpgradeBug(rollingPlan(plan), await buildNextRelease(mutant))
      if (finding !== null) removeDataOnExit(plan)
      return finding
    },
  }),
})

async function createPlan(options: Values<typeof OPTIONS>): Promise<Plan> {
  const { tiered, workload, server, secure } = options
  if (tiered && (secure || server === 'kafka' || !['records', 'exactly-once'].includes(workload)))
    throw new UsageError('--tiered needs the workload records or exactly-once, on Millrace without --secure')
  if (options.encrypted && (server === 'kafka' || !['records', 'exactly-once'].includes(workload)))
    throw new UsageError('--encrypted needs the workload records or exactly-once, on Millrace')
  const tiering = tiered ? await Tiering.start('127.0.0.1', options.seed) : null
  const directory = await mkdtemp(join(tmpdir(), 'millrace-crash-'))
  const python = await fetchConfluentPython()
  console.log(`seed ${options.seed}, data in ${directory}`)
  if (python === null) console.log('without librdkafka, which needs python3-pip')
  return {
    directory,
    options,
    tiering,
    server: await (tiering === null
      ? createServer(directory, options)
      : createTieredServer(directory, options, tiering)),
    rounds: options.runs,
    seed: options.seed,
    python,
    careless: options.careless,
    sparesBroker: options['spare-broker'],
    log: console.log,
  }
}

/**
 * Deletes the run's data directory at process exit, unless `--keep` is set. Brokers may still be writing, but
 * their exit handler was registered earlier and kills them first.
 */
function removeDataOnExit({ directory, options }: Plan): void {
  if (!options.keep) process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
}

async function createServer(
  directory: string,
  options: Values<typeof OPTIONS>,
  extraSettings: Readonly<Record<string, string>> = {},
): Promise<CrashServer> {
  const settings = {
    ...(options.workload === 'exactly-once' && COPY_SETTINGS),
    ...(options.encrypted && encryptionSettings(directory)),
    ...extraSettings,
  }
  const brokers = options.brokers
  if (options.server === 'kafka') return await kafkaServer(directory, settings)
  return brokers > 1
    ? await clusterServer(directory, settings, brokers, options.seed, { isSecure: options.secure })
    : standaloneServer(directory, settings)
}

async function createTieredServer(
  directory: string,
  options: Values<typeof OPTIONS>,
  tiering: Tiering,
): Promise<CrashServer> {
  // The final check needs an HTTP listener, which only the brokers of a cluster have anyway.
  const http = `127.0.0.1:${(await freePorts(1))[0]}`
  const settings = { ...tiering.settings, ...(options.brokers === 1 && { 'http.listener': http }) }
  const server = await createServer(directory, options, settings)
  return tiering.wrap(server, server.http?.[0] ?? http)
}

async function records(plan: Plan): Promise<readonly Violation[]> {
  const report = await runCrashRounds(plan)
  const { rounds, acknowledged, consumed, commits } = report
  console.log(
    `${rounds} kills; ${acknowledged} records acknowledged, ${consumed} consumed, ${commits} commits`,
  )
  const hasPassed = report.violations.length === 0
  console.log(hasPassed ? 'no acknowledged data was lost' : 'violations found')
  return report.violations
}

async function exactlyOnce(plan: Plan): Promise<readonly Violation[]> {
  const report = await runCopyRounds(plan)
  const { brokerKills, copierKills, stalls, acknowledged, transactions } = report
  for (const [reason, count] of report.exitReasons) console.log(`${count} copier exits, ${reason}`)
  const counts = [...transactions].map(([name, count]) => `${count} by ${name}`)
  console.log(
    `${brokerKills} broker kills, ${copierKills} copier kills, ${stalls} copiers paused and replaced; ` +
      `${acknowledged} records acknowledged; transactions: ${counts.join(', ')}`,
  )
  const hasPassed = report.violations.length === 0
  console.log(hasPassed ? 'every record was copied exactly once' : 'violations found')
  return report.violations
}

async function groups(plan: Plan, entry?: string): Promise<readonly Violation[]> {
  const { brokers, server } = plan.options
  const violations = await runGroupRounds({
    ...plan,
    brokers,
    isKafka: server === 'kafka',
    ...(entry && { entry }),
  })
  console.log(
    violations.length === 0
      ? `${plan.rounds} kills; no partition had two owners, and no record was lost`
      : 'violations found',
  )
  return violations
}

async function detectSymptom(plan: Plan, mutant: GroupMutant | JobMutant): Promise<string | null> {
  // Each mutant's cluster adds exit handlers.
  process.setMaxListeners(0)
  const [violation] = await WORKLOADS[plan.options.workload]![0](plan, await buildMutantBroker(mutant))
  if (violation === undefined) return null
  const finding = `${violation.rule}: ${violation.detail}`
  if (mutant.symptom.test(finding)) return finding.split('\n')[0]!
  console.log(`the run failed, but not with the expected violation: ${finding}`)
  return null
}

async function service(plan: Plan): Promise<readonly Violation[]> {
  const report = await runWordCountRounds(plan)
  const { kills, records, completed, changes, transactions, trimmedLogs } = report
  console.log(
    `${kills} kills; ${records} records, ${completed} completed commands, ${changes} changes emitted; ` +
      `${transactions.committed} transactions committed, ${transactions.aborted} aborted; ${trimmedLogs} state machine logs trimmed`,
  )
  const hasPassed = report.violations.length === 0
  console.log(hasPassed ? 'every input was counted and emitted exactly once' : 'violations found')
  return report.violations
}

async function drain({ directory, rounds, seed, python, log, options }: Plan): Promise<readonly Violation[]> {
  const report = await runDrains({
    directory,
    rounds,
    python,
    log,
    partitions: options.partitions,
    killSeed: options.kills ? seed : null,
  })
  const { drainsMs, acknowledged, consumed, waitMsMax, violations } = report
  console.log(
    `${drainsMs.length} brokers drained of ${options.partitions} partitions; ${acknowledged} records acknowledged, the slowest after ${waitMsMax.toFixed(0)} ms; ${consumed} consumed`,
  )
  console.log(violations.length === 0 ? 'no client received an error' : 'violations found')
  return violations
}

async function limits(plan: Plan): Promise<readonly Violation[]> {
  const report = await runLimitRounds(plan)
  console.log(`${report.kills} kills; ${report.completed} requests completed`)
  const hasPassed = report.violations.length === 0
  console.log(hasPassed ? 'no limit or persisted usage was lost' : 'violations found')
  return report.violations
}

async function counters(plan: Plan): Promise<readonly Violation[]> {
  const cluster = plan.server.isCluster === true ? plan.server : null
  const { violations, completed, repeated } = await runCounterRounds(plan, cluster)
  console.log(`${plan.rounds} kills; ${completed} requests completed, ${repeated} replayed`)
  console.log(violations.length === 0 ? 'every increment was counted exactly once' : 'violations found')
  return violations
}

async function scheduling(plan: Plan): Promise<readonly Violation[]> {
  const { violations, kills, delayed, aborted, runs, jobs: jobCount } = await runSchedulingRounds(plan)
  console.log(
    `${kills} kills; ${delayed} delayed records, ${aborted} aborted records, ${runs} schedule runs, ${jobCount} scheduled jobs`,
  )
  console.log(
    violations.length === 0 ? 'everything was delivered exactly once, and never early' : 'violations found',
  )
  return violations
}

async function jobs(plan: Plan, entry?: string): Promise<readonly Violation[]> {
  const { counts, violations } = await runJobRounds({ ...plan, brokers: plan.options.brokers, entry })
  console.log(counts)
  console.log(
    violations.length === 0
      ? 'every job finished once, and no stale report was accepted'
      : 'violations found',
  )
  return violations
}

async function outbox(plan: Plan, entry?: string): Promise<readonly Violation[]> {
  const missing = [findPostgres(), findPgBouncer()].find((program) => program.missing)
  if (missing !== undefined) {
    console.log(`skipped: ${missing.title}`)
    return []
  }
  const { counts, violations } = await runOutboxRounds(plan, plan.options.faults ?? OUTBOX_FAULTS, entry)
  console.log(counts)
  console.log(violations.length === 0 ? 'every committed row was applied once, in order' : 'violations found')
  return violations
}

async function webhooks(plan: Plan): Promise<readonly Violation[]> {
  const report = await runWebhookRounds(plan)
  const { violations, kills, written, accepted, dead, repeated, repeatedMax, uncommittedMs } = report
  console.log(
    `${kills} kills; ${written} records, ${accepted} messages accepted, ${dead} dead letters; ` +
      `${repeated} redelivered after a kill (at most ${repeatedMax} per webhook and failover, up to ${uncommittedMs} ms old)`,
  )
  console.log(violations.length === 0 ? 'every message was delivered in order' : 'violations found')
  return violations
}

async function backupRestore(plan: Plan): Promise<readonly Violation[]> {
  const { violations, backups, partitions, bytes } = await runRestoreDrill(plan, plan.options.kills)
  console.log(`${backups} backups restored; ${partitions} partitions with ${bytes} bytes compared`)
  console.log(violations.length === 0 ? 'every restored cluster matches the original' : 'violations found')
  return violations
}

async function standby(plan: Plan, entry?: string): Promise<readonly Violation[]> {
  const { violations, counts } = await runFailovers(plan, entry)
  console.log(counts)
  console.log(violations.length === 0 ? 'only writes after the last backup were lost' : 'violations found')
  return violations
}

async function links(plan: Plan, entry?: string): Promise<readonly Violation[]> {
  if (plan.python === null && findJava().missing) {
    console.log('skipped: the producers need Java or librdkafka')
    return []
  }
  const { violations, counts } = await runLinkSwitches(plan, entry)
  console.log(counts)
  console.log(violations.length === 0 ? 'only records within the reported lag were lost' : 'violations found')
  return violations
}

async function rolling(plan: Plan): Promise<readonly Violation[]> {
  return printRollingReport(await runRollingRestarts(rollingPlan(plan)))
}

async function releases(plan: Plan): Promise<readonly Violation[]> {
  const { services, from } = plan.options
  const upgrade = { ...rollingPlan(plan), services: services ?? SERVICE_NAMES, release: from }
  return printRollingReport(await runRollingUpgrade(upgrade, await buildNextRelease()))
}

async function leaderChanges({ directory, python, log, options }: Plan): Promise<readonly Violation[]> {
  const violations = await runLeaderChanges({ directory, python, log, changes: options.changes })
  if (violations.length === 0) console.log('resource usage did not grow, and no acknowledged record was lost')
  return violations
}

async function detectLeak({ directory, python, log, options }: Plan, mutant: Mutant): Promise<string | null> {
  const violations = await runLeaderChanges({ directory, python, log, changes: options.changes, mutant })
  return violations.find(({ rule }) => rule === 'heap-grows')?.detail ?? null
}

function rollingPlan({ directory, rounds, python, log }: Plan): RollingPlan {
  return { directory, brokers: 3, rounds, python, log }
}

function printRollingReport(report: RollingReport): readonly Violation[] {
  const { violations, acknowledged, consumed, commits, gapsMs, baselineGapsMs } = report
  console.log(
    `${acknowledged} records acknowledged, ${consumed} consumed, ${commits} commits; longest time without an acknowledged record, ` +
      `per partition and restart: ${formatPercentiles(gapsMs)}; without restarts: ${formatPercentiles(baselineGapsMs)}`,
  )
  console.log(violations.length === 0 ? 'no acknowledged data was lost' : 'violations found')
  return violations
}

function formatPercentiles(samples: readonly number[]): string {
  const sorted = [...samples].sort((one, other) => one - other)
  const at = (share: number): string => (sorted[Math.ceil(sorted.length * share) - 1] ?? 0).toFixed(0)
  return `p50 ${at(0.5)}, p99 ${at(0.99)}, max ${at(1)} ms (${sorted.length} samples)`
}
