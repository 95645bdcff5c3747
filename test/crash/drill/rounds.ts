import { join } from 'node:path'
import type { BackedPartition } from '../../../src/backup/repository/manifest.ts'
import { Repository } from '../../../src/backup/repository/repository.ts'
import { openStore } from '../../../src/backup/store/open-store.ts'
import { holdProcess, systemEnvironment } from '../../../src/base/environment.ts'
import { METADATA_TOPIC } from '../../../src/broker/metadata/internal-topics.ts'
import type { Cluster } from '../../../src/client/cluster.ts'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { startBroker } from '../../support/broker-process.ts'
import { outcomeOf } from '../../support/child.ts'
import { freePorts } from '../../support/free-ports.ts'
import { openCluster } from '../../support/open-cluster.ts'
import { builtFile } from '../../support/package-root.ts'
import { seededRandom } from '../../support/seeded-random.ts'
import { createTopic } from '../../support/topics.ts'
import { sleep } from '../../support/turns.ts'
import { Adders } from '../counters/adders.ts'
import type { OwnCrashPlan } from '../killed-broker.ts'
import type { Violation } from '../violations.ts'
import { checkCopies, checkCounters, compareLogs } from './comparison.ts'
import { type Acknowledged, CopyLoad, NAMES, PARTITIONS } from './load.ts'

/** The outcome of a drill. */
interface DrillReport {
  readonly backups: number
  /** Partitions that were compared, and their bytes. */
  readonly partitions: number
  readonly bytes: number
  readonly violations: readonly Violation[]
}

/** A backup that was taken, and what clients had been told before it was asked for. */
interface Taken {
  readonly takenAt: string
  readonly before: Acknowledged
}

const BROKERS = 3
const LOAD_MS_MAX = 1_500

async function millrace(...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await outcomeOf(process.execPath, [
    builtFile('bin/millrace.cjs'),
    ...words,
  ])
  if (code !== 0) throw new Error(`millrace ${words.join(' ')} ended with ${code}: ${stderr}`)
  return stdout
}

/** The surroundings of a backup that is disturbed. */
interface Disturbance {
  readonly cluster: BrokerCluster
  readonly random: () => number
  /** How long a backup takes that is left alone. */
  readonly backupMs: number
  readonly log: OwnCrashPlan['log']
}

/** Kills a broker, or the backup itself, at some moment of it. One that fails must say why, and is taken again. Resolves to what it has printed. */
async function disturbed(
  words: readonly string[],
  { cluster, random, backupMs, log }: Disturbance,
): Promise<string> {
  const afterMs = random() * backupMs
  const victim = Math.floor(random() * (BROKERS + 1))
  const taking = outcomeOf(
    process.execPath,
    [builtFile('bin/millrace.cjs'), ...words],
    victim === 0 ? { timeoutMs: afterMs } : {},
  )
  if (victim > 0) {
    await sleep(afterMs)
    await cluster.kill(victim)
    await cluster.start(victim)
  }
  const { code, stdout, stderr } = await taking
  log?.(
    `${victim === 0 ? 'the backup' : `broker ${victim}`} was killed after ${afterMs.toFixed(0)} ms: ${code === 0 ? 'it was taken' : stderr.trim() || 'it was not taken'}`,
  )
  if (code === 0) return stdout
  if (victim > 0 && !stderr.startsWith('{"error":'))
    throw new Error(`the backup ended with ${code}: ${stderr}`)
  return await millrace(...words)
}

/**
 * Backs up a cluster `rounds` times under load, with transactions, a group and counters, kills all of its brokers at once, and restores each of the
 * backups. What a restored cluster has must be what the first one had at that moment, and fit together. `hasKills`: each backup but the first is disturbed.
 */
export async function runDrill(
  { directory, rounds, seed, log }: OwnCrashPlan,
  hasKills = false,
): Promise<DrillReport> {
  const random = seededRandom(seed)
  const place = join(directory, 'backups')
  const ports = await freePorts(3 * BROKERS)
  const hosts = Array.from({ length: BROKERS }, (_, index) => {
    const [port, peerPort, httpPort] = ports.slice(3 * index)
    return { host: '127.0.0.1', port: port!, peerPort: peerPort!, httpPort: httpPort! }
  })
  const addresses = hosts.map(({ host, httpPort }) => `${host}:${httpPort}`)
  const cluster = new BrokerCluster({ directory, hosts })
  const { bootstrap } = cluster
  const taken: Taken[] = []
  // Pauses between two tries hold no process, and for a while nobody is there.
  const release = holdProcess()
  await cluster.startAll()
  try {
    await createTopic(bootstrap, 'votes', 2, { 'counter.enable': 'true' })
    for (const topic of [NAMES.source, NAMES.target]) await createTopic(bootstrap, topic, PARTITIONS)
    const adders = new Adders(addresses, random)
    const load = await CopyLoad.start(bootstrap, random)
    adders.start()
    let backupMs = 0
    while (taken.length < rounds) {
      await sleep(random() * LOAD_MS_MAX)
      const before = load.acknowledged
      const http = addresses[taken.length % BROKERS]!
      const words = ['backup', 'create', place, '--bootstrap', bootstrap, '--http', http, '--json']
      const isDisturbed = hasKills && taken.length > 0
      const beganMs = performance.now()
      const said = isDisturbed
        ? await disturbed(words, { cluster, random, backupMs, log })
        : await millrace(...words)
      if (!isDisturbed) backupMs = performance.now() - beganMs
      const { createdAt: takenAt } = JSON.parse(said) as { readonly createdAt: string }
      taken.push({ takenAt, before })
      log?.(`backup ${taken.length} of ${rounds}: ${said.trim()}`)
    }
    load.abandon()
    adders.abandon()
    await cluster.killAll()
    await millrace('backup', 'verify', place)
    // What it had at those moments is compared with what comes back.
    await Promise.all(cluster.ids.map((id) => cluster.start(id)))
    const original = await openCluster(bootstrap)
    const report = { backups: rounds, partitions: 0, bytes: 0, violations: [] as Violation[] }
    for (const [index, one] of taken.entries()) {
      const { violations, partitionCount, byteLength } = await tryBackup({
        directory,
        place,
        original,
        index,
        ...one,
      })
      report.partitions += partitionCount
      report.bytes += byteLength
      report.violations.push(
        ...violations.map(({ rule, detail }) => ({ rule, detail: `backup ${index + 1}: ${detail}` })),
      )
      log?.(`restored ${index + 1} of ${rounds}: ${partitionCount} partitions, ${byteLength} bytes compared`)
    }
    original.close()
    return report
  } finally {
    await cluster.killAll()
    release()
  }
}

interface Trial extends Taken {
  readonly directory: string
  readonly place: string
  readonly original: Cluster
  readonly index: number
}

/** Restores a backup, starts a broker with it, and looks at what that has. */
async function tryBackup({ directory, place, original, index, takenAt, before }: Trial) {
  const dataDirectory = join(directory, `restored-${index}`)
  await millrace('backup', 'restore', place, '--data', dataDirectory, '--until', takenAt)
  const http = `127.0.0.1:${(await freePorts(1))[0]}`
  const broker = await startBroker({ dataDirectory, settings: { 'http.listener': http } })
  const restored = await openCluster(broker.bootstrap)
  try {
    const logs = await compareLogs(original, restored, await partitionsOf(place, takenAt))
    const copies = await checkCopies(restored, before)
    return { ...logs, violations: [...logs.violations, ...copies, ...(await checkCounters(http))] }
  } finally {
    restored.close()
    await broker.kill()
  }
}

async function partitionsOf(place: string, takenAt: string): Promise<readonly BackedPartition[]> {
  const repository = new Repository(await openStore(place, {}, systemEnvironment))
  const heads = (await repository.heads()).filter(({ takenAtMs }) => takenAtMs === Date.parse(takenAt))
  const [backup] = await repository.read(heads)
  return backup!.partitions.filter(({ topic }) => topic !== METADATA_TOPIC)
}
