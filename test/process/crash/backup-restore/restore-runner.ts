import { join } from 'node:path'
import type { ManifestPartition } from '../../../../src/backup/repository/manifest.ts'
import { Repository } from '../../../../src/backup/repository/repository.ts'
import { keepProcessAlive, systemEnvironment } from '../../../../src/base/environment.ts'
import { METADATA_TOPIC } from '../../../../src/broker/metadata/internal-topics.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { openObjectStore } from '../../../../src/storage/objects/open-store.ts'
import { BrokerCluster } from '../../../support/brokers/broker-cluster.ts'
import { startBroker } from '../../../support/brokers/broker-process.ts'
import type { AcknowledgedJob } from '../../../support/checkers/job-history.ts'
import { DEAD_LETTER_TOPIC } from '../../../support/checkers/job-workload.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { run, runUnchecked } from '../../../support/runtime/child-process.ts'
import { freePorts } from '../../../support/runtime/free-ports.ts'
import { builtFile } from '../../../support/runtime/package-root.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { CounterClients } from '../counters/clients.ts'
import type { MillraceCrashPlan } from '../crashing-broker.ts'
import { toAnyBroker } from '../http-request.ts'
import { httpJobWorkload } from '../jobs/http-workload.ts'
import type { Violation } from '../violations.ts'
import { type Acknowledged, CopyLoad, NAMES, PARTITIONS } from './load.ts'
import { checkCopies, checkCounters, checkJobs, compareLogs } from './restore-checker.ts'

interface DrillReport {
  readonly backups: number
  /** The number of partitions compared. */
  readonly partitions: number
  readonly bytes: number
  readonly violations: readonly Violation[]
}

/** A backup, and the offsets and jobs that were acknowledged before it started. */
interface CreatedBackup {
  readonly takenAt: string
  readonly before: Acknowledged & { readonly jobs: readonly AcknowledgedJob[] }
}

const BROKERS = 3
const LOAD_MS_MAX = 1_500
/** A backup runs at a low CPU priority, so a busy machine can delay it for minutes. */
const COMMAND_TIMEOUT_MS = 240_000

async function millrace(...args: readonly string[]): Promise<string> {
  const command = [builtFile('bin/millrace.cjs'), ...args]
  return (await run(process.execPath, command, { timeoutMs: COMMAND_TIMEOUT_MS })).stdout
}

interface KillOptions {
  readonly cluster: BrokerCluster
  readonly random: () => number
  /** The duration of an uninterrupted backup. */
  readonly backupMs: number
  readonly log: MillraceCrashPlan['log']
}

/**
 * Runs a backup and kills it or a broker at a random time. A backup that fails because of a broker must print
 * an error. Failed backups are retried. Resolves to the command's stdout.
 */
async function backUpWithKill(
  args: readonly string[],
  { cluster, random, backupMs, log }: KillOptions,
): Promise<string> {
  const afterMs = random() * backupMs
  const victim = Math.floor(random() * (BROKERS + 1))
  const outcome = runUnchecked(process.execPath, [builtFile('bin/millrace.cjs'), ...args], {
    timeoutMs: victim === 0 ? afterMs : COMMAND_TIMEOUT_MS,
  })
  if (victim > 0) {
    await sleep(afterMs)
    await cluster.kill(victim)
    await cluster.start(victim)
  }
  const { code, stdout, stderr } = await outcome
  log?.(
    `${victim === 0 ? 'the backup' : `broker ${victim}`} was killed after ${afterMs.toFixed(0)} ms: ${code === 0 ? 'backup succeeded' : stderr.trim() || 'backup failed'}`,
  )
  if (code === 0) return stdout
  if (victim > 0 && !stderr.startsWith('{"error":'))
    throw new Error(`the backup exited with code ${code}: ${stderr}`)
  return await millrace(...args)
}

/**
 * Backs up a cluster `rounds` times under load, kills all brokers, and restores each backup.
 * Each restore must be consistent and match the original at the time of the backup. With `hasKills`,
 * a kill interrupts every backup after the first.
 */
export async function runRestoreDrill(
  { directory, rounds, seed, log }: MillraceCrashPlan,
  hasKills = false,
): Promise<DrillReport> {
  const random = seededRandom(seed)
  const location = join(directory, 'backups')
  const ports = await freePorts(3 * BROKERS)
  const hosts = Array.from({ length: BROKERS }, (_, index) => {
    const [port, peerPort, httpPort] = ports.slice(3 * index)
    return { host: '127.0.0.1', port: port!, peerPort: peerPort!, httpPort: httpPort! }
  })
  const addresses = hosts.map(({ host, httpPort }) => `${host}:${httpPort}`)
  const cluster = new BrokerCluster({ directory, hosts })
  const { bootstrap } = cluster
  const backups: CreatedBackup[] = []
  // Retry timers do not keep the process alive while all brokers are down.
  const release = keepProcessAlive()
  const load = new AbortController()
  let original: Cluster | undefined
  try {
    await cluster.startAll()
    const acknowledged = await startLoad(bootstrap, addresses, random, load.signal)
    let backupMs = 0
    while (backups.length < rounds) {
      await sleep(random() * LOAD_MS_MAX)
      const before = acknowledged()
      const http = addresses[backups.length % BROKERS]!
      const args = ['backup', 'create', location, '--bootstrap', bootstrap, '--http', http, '--json']
      const hasKill = hasKills && backups.length > 0
      const startMs = performance.now()
      const output = hasKill
        ? await backUpWithKill(args, { cluster, random, backupMs, log })
        : await millrace(...args)
      if (!hasKill) backupMs = performance.now() - startMs
      const { created_at: takenAt } = JSON.parse(output) as { readonly created_at: string }
      backups.push({ takenAt, before })
      log?.(`backup ${backups.length} of ${rounds}: ${output.trim()}`)
    }
    load.abort()
    await cluster.killAll()
    await millrace('backup', 'verify', location)
    // Restart the original cluster as the reference for the restores.
    await Promise.all(cluster.ids.map((id) => cluster.start(id)))
    original = await openCluster(bootstrap)
    const report = { backups: rounds, partitions: 0, bytes: 0, violations: [] as Violation[] }
    for (const [index, backup] of backups.entries()) {
      const { violations, partitionCount, byteLength } = await restoreAndCheck({
        directory,
        place: location,
        original,
        index,
        ...backup,
      })
      report.partitions += partitionCount
      report.bytes += byteLength
      report.violations.push(
        ...violations.map(({ rule, detail }) => ({ rule, detail: `backup ${index + 1}: ${detail}` })),
      )
      log?.(`restored ${index + 1} of ${rounds}: ${partitionCount} partitions, ${byteLength} bytes compared`)
    }
    return report
  } finally {
    load.abort()
    original?.close()
    await cluster.killAll()
    release()
  }
}

/** Starts the clients of transactions, counters and jobs, which run until `signal` aborts. */
async function startLoad(
  bootstrap: string,
  addresses: readonly string[],
  random: () => number,
  signal: AbortSignal,
) {
  await createTopic(bootstrap, 'votes', 2, { 'counter.enable': 'true' })
  for (const topic of [NAMES.source, NAMES.target, DEAD_LETTER_TOPIC])
    await createTopic(bootstrap, topic, PARTITIONS)
  const jobs = httpJobWorkload(toAnyBroker(addresses), signal)
  await jobs.createQueues()
  void jobs.run(() => signal.aborted)
  const copies = await CopyLoad.start(bootstrap, random)
  const counters = new CounterClients(toAnyBroker(addresses, random), random)
  counters.start()
  signal.addEventListener('abort', () => {
    copies.abandon()
    counters.abandon()
  })
  return () => ({ ...copies.acknowledged, jobs: jobs.history.acknowledgedJobs() })
}

interface RestoreOptions extends CreatedBackup {
  readonly directory: string
  readonly place: string
  readonly original: Cluster
  readonly index: number
}

/** Restores a backup, starts a broker on it, and checks its data. */
async function restoreAndCheck({
  directory,
  place: location,
  original,
  index,
  takenAt,
  before,
}: RestoreOptions) {
  const dataDirectory = join(directory, `restored-${index}`)
  await millrace('backup', 'restore', location, '--data', dataDirectory, '--until', takenAt)
  const http = `127.0.0.1:${(await freePorts(1))[0]}`
  const broker = await startBroker({ dataDirectory, settings: { 'http.listener': http } })
  const restored = await openCluster(broker.bootstrap)
  try {
    const logs = await compareLogs(original, restored, await partitionsOf(location, takenAt))
    const copies = await checkCopies(restored, before)
    const jobs = await checkJobs(toAnyBroker([http]), before.jobs)
    return { ...logs, violations: [...logs.violations, ...copies, ...jobs, ...(await checkCounters(http))] }
  } finally {
    restored.close()
    await broker.kill()
  }
}

async function partitionsOf(location: string, takenAt: string): Promise<readonly ManifestPartition[]> {
  const repository = new Repository(await openObjectStore(location, {}, systemEnvironment))
  const heads = (await repository.listHeaders()).filter(({ takenAtMs }) => takenAtMs === Date.parse(takenAt))
  const [backup] = await repository.read(heads)
  return backup!.partitions.filter(({ topic }) => topic !== METADATA_TOPIC)
}
