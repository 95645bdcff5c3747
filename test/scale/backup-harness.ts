import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Repository } from '../../src/backup/repository/repository.ts'
import { keepProcessAlive, systemEnvironment } from '../../src/base/environment.ts'
import { METADATA_TOPIC } from '../../src/broker/metadata/internal-topics.ts'
import { createTopic } from '../../src/kafka-client/admin/topic-admin.ts'
import type { Cluster } from '../../src/kafka-client/cluster.ts'
import { Producer } from '../../src/kafka-client/produce/producer.ts'
import { statFileSystem } from '../../src/storage/files/statfs.ts'
import { openObjectStore } from '../../src/storage/objects/open-store.ts'
import { defineHarness } from '../harness/define-harness.ts'
import { decimal, integer, text, type Values } from '../harness/options.ts'
import { compareLogs } from '../process/crash/backup-restore/restore-checker.ts'
import { startBroker } from '../support/brokers/broker-process.ts'
import { median } from '../support/checkers/statistics.ts'
import { openCluster } from '../support/clients/connect-kafka-client.ts'
import { runUnchecked } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { builtFile } from '../support/runtime/package-root.ts'

const GB = 1e9
const TOPIC = 'large'
const PARTITIONS = 8
const VALUE_BYTES = 1000
const SENT_MAX = 2_000
const value = systemEnvironment.randomBytes(VALUE_BYTES)

const OPTIONS = {
  gigabytes: decimal('the data size', 10),
  directory: text('the parent directory of the data', tmpdir()),
  seconds: decimal('the time between incremental backups', 10),
  pairs: integer('the number of incremental backups', 9),
}

export const harness = defineHarness({
  details: `Fills a broker, backs it up, restores it and compares checksums. Then produces during incremental backups.
Needs disk space for three times --gigabytes, plus twice the data produced later.`,
  options: OPTIONS,
  run,
})

/** Produces until `shouldStop` returns true. Resolves to the number of value bytes. */
async function write(to: Cluster, shouldStop: (written: number) => boolean): Promise<number> {
  const producer = new Producer(to, { idempotent: true })
  let written = 0
  for (let number = 0; !shouldStop(written); ) {
    const sent = Array.from({ length: SENT_MAX }, () =>
      producer.send(TOPIC, { key: null, value, partition: number++ % PARTITIONS }),
    )
    await Promise.all(sent)
    written += SENT_MAX * VALUE_BYTES
  }
  await producer.close()
  return written
}

async function timeBackupCommand(...backupArgs: readonly string[]): Promise<number> {
  const startMs = performance.now()
  const args = [builtFile('bin/millrace.cjs'), 'backup', ...backupArgs]
  const { code, stderr } = await runUnchecked(process.execPath, args, { timeoutMs: 3_600_000 })
  if (code !== 0) throw new Error(`millrace backup ${backupArgs.join(' ')}: ${stderr}`)
  return (performance.now() - startMs) / 1_000
}

async function run(options: Values<typeof OPTIONS>): Promise<void> {
  const bytes = options.gigabytes * GB
  const { bavail, bsize } = await statFileSystem(options.directory)
  if (bavail * bsize < 3.3 * bytes)
    throw new Error(`not enough disk space in ${options.directory}: three times the data size is required`)

  const release = keepProcessAlive()
  const directory = await mkdtemp(join(options.directory, 'millrace-scale-'))
  const location = join(directory, 'backups')
  const [httpPort] = await freePorts(1)
  const http = ['--http', `127.0.0.1:${httpPort}`]
  const settings = { 'http.listener': `127.0.0.1:${httpPort}` }
  const broker = await startBroker({ dataDirectory: join(directory, 'data'), settings })
  const cluster = await openCluster(broker.bootstrap)
  await createTopic(cluster, { name: TOPIC, partitions: PARTITIONS })
  const backUp = () => timeBackupCommand('create', location, '--bootstrap', broker.bootstrap, ...http)
  const printThroughput = (label: string, seconds: number): void =>
    console.log(
      `${label} ${options.gigabytes} GB: ${seconds.toFixed(1)} s, ${(bytes / 1e6 / seconds).toFixed(0)} MB/s`,
    )

  await write(cluster, (written) => written >= bytes)
  printThroughput('backed up', await backUp())
  printThroughput('verified', await timeBackupCommand('verify', location))
  const restoredPath = join(directory, 'restored')
  printThroughput('restored', await timeBackupCommand('restore', location, '--data', restoredPath))

  const copy = await startBroker({ dataDirectory: restoredPath })
  const restored = await openCluster(copy.bootstrap)
  const backup = (await new Repository(await openObjectStore(location, {}, systemEnvironment)).latest())!
  const partitions = backup.partitions.filter(({ topic }) => topic !== METADATA_TOPIC)
  const { violations, byteLength } = await compareLogs(cluster, restored, partitions)
  console.log(
    `${partitions.length} partitions with ${byteLength} bytes compared: ${violations.length} differ`,
  )
  restored.close()
  await copy.kill()
  await rm(restoredPath, { recursive: true })

  await measureProduceCost(cluster, backUp, options)
  cluster.close()
  await broker.kill()
  await rm(directory, { recursive: true, force: true })
  release()
}

async function measureProduceCost(
  cluster: Cluster,
  backUp: () => Promise<number>,
  options: Values<typeof OPTIONS>,
) {
  /** Produces until `shouldStop` returns true. Resolves to the bytes written and the duration. */
  async function timedWrite(
    shouldStop: (elapsedMs: number) => boolean,
  ): Promise<{ bytes: number; ms: number }> {
    const startMs = performance.now()
    const written = await write(cluster, () => shouldStop(performance.now() - startMs))
    return { bytes: written, ms: performance.now() - startMs }
  }

  // The host's speed varies over time, so each backup is compared with the period just before it.
  const costs: number[] = []
  for (let pair = 0; pair < options.pairs; pair++) {
    const baseline = await timedWrite((elapsedMs) => elapsedMs >= options.seconds * 1_000)
    let isDone = false
    const backedUp = backUp().finally(() => {
      isDone = true
    })
    const [withBackup] = await Promise.all([timedWrite(() => isDone), backedUp])
    const cost =
      100 *
      (1 -
        (baseline.bytes + withBackup.bytes) / (baseline.ms + withBackup.ms) / (baseline.bytes / baseline.ms))
    costs.push(cost)
    const [before, during] = [baseline, withBackup].map(({ bytes, ms }) => (bytes / 1e3 / ms).toFixed(0))
    const seconds = (withBackup.ms / 1_000).toFixed(1)
    console.log(
      `  ${before} MB/s baseline, ${during} during a backup of ${seconds} s: ${cost.toFixed(1)} % lower overall`,
    )
  }
  const [middle, least, most] = [median(costs), Math.min(...costs), Math.max(...costs)].map((cost) =>
    cost.toFixed(1),
  )
  console.log(
    `with ${options.seconds} s between backups producers write ${middle} % less (${least} to ${most})`,
  )
}
