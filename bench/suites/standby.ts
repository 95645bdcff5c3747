import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { BACKUP_MS_MAX, PrimarySite, resultOf } from '../../test/support/brokers/primary-site.ts'
import { SlowLink } from '../../test/support/brokers/slow-link.ts'
import { createTopic } from '../../test/support/clients/create-topic.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { findMinio, MINIO_LOGIN, Minio } from '../../test/support/runtime/minio.ts'
import { runWireLoad, WireLoad } from '../load/wire-load.ts'
import type { Row } from '../report/result.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const SIZES_GB = [0.5, 5]
const PARTITIONS = 16
const WRITE = {
  mode: 'produce',
  topic: 'orders',
  partitions: PARTITIONS,
  connections: 1,
  inFlight: 16,
  recordBytes: 1000,
  batchRecords: 100,
} as const
const BATCH_BYTES = WRITE.recordBytes * WRITE.batchRecords
const LOAD_BYTES_PER_SECOND = 10e6
const MEASURED_BACKUPS = 6
const ROUND_TRIP_MS = 100
const RUNS_MAX = 3
const AGE_SECONDS_MAX = 15
const PROMOTION_SECONDS_MAX = 10

/**
 * Measures how far a standby is behind under load, and how long a failover to it takes. If MinIO is installed, the
 * repository is a bucket that is far from both the primary and the standby.
 */
export const standbySuite: Suite = { name: 'standby', title: 'Standby', run: runStandby }

async function runStandby(plan: Plan): Promise<SuiteOutput> {
  const runs = Math.min(plan.runs, RUNS_MAX)
  const minio = findMinio()
  const rows: Row[] = []
  for (const sizeGb of SIZES_GB.map((size) => size * plan.scale)) {
    const results = []
    for (let run = 0; run < runs; run++) {
      plan.log(`standby: ${sizeGb} GB, run ${run + 1} of ${runs}`)
      results.push(await measureFailover(plan, sizeGb * 1e9, minio))
    }
    const row = (what: string, ours: number[], atMost: number): Row => {
      return { what: `${what}, ${sizeGb} GB`, unit: 's', ours, bars: [{ of: 'value', atMost }] }
    }
    rows.push(
      row(
        'highest age',
        results.map(({ ageMs }) => ageMs / 1000),
        AGE_SECONDS_MAX,
      ),
      row(
        'promotion to the first acknowledgement',
        results.map(({ failoverMs }) => failoverMs / 1000),
        PROMOTION_SECONDS_MAX,
      ),
    )
  }
  const repository =
    minio === null ? 'on the local disk' : `in MinIO behind ${ROUND_TRIP_MS} ms of round trip`
  const notes = [
    `${PARTITIONS} partitions, 10 MB/s of new records, a backup every 5 s, and a repository ${repository}. The age is ` +
      'measured just before the standby has applied the next backup. The primary is then killed. The promotion is ' +
      `timed from the start of backup failover until the new broker has acknowledged a write to each partition. ${runs} runs.`,
  ]
  return { sections: [{ title: 'Age and failover time', reference: null, rows, notes }] }
}

async function openDistantBucket(command: string, directory: string) {
  const minio = await Minio.start(command, directory)
  const link = await SlowLink.open(Number(new URL(minio.endpoint).port), ROUND_TRIP_MS)
  const environment = {
    ...MINIO_LOGIN,
    AWS_REGION: 'us-east-1',
    AWS_ENDPOINT_URL: `http://127.0.0.1:${link.port}`,
  }
  const close = () => {
    link.close()
    return minio.stop()
  }
  return { site: { repository: 's3://backups/primary', environment }, close }
}

async function measureFailover({ directory, scale }: Plan, byteLength: number, minio: string | null) {
  const root = join(directory, uniqueName('standby'))
  const standby = join(root, 'standby')
  const bucket = minio === null ? null : await openDistantBucket(minio, join(root, 'bucket'))
  const sites = [await PrimarySite.prepare(join(root, 'primary'), bucket?.site ?? {})]
  const primary = sites[0]!
  let writer: { kill(): Promise<void> } | undefined
  try {
    await primary.startBroker()
    await createTopic(primary.bootstrap, WRITE.topic, PARTITIONS)
    await runWireLoad({ ...WRITE, port: primary.port, batches: Math.ceil(byteLength / BATCH_BYTES) })
    await primary.schedule('5s')
    const follower = await primary.follow(standby)
    const nextBackupMs = async () => Date.parse(JSON.parse(await follower.nextLine(BACKUP_MS_MAX)).created_at)
    const batchesPerSecond = LOAD_BYTES_PER_SECOND / BATCH_BYTES
    const load = await WireLoad.prepare({ ...WRITE, port: primary.port, batchesPerSecond })
    writer = load
    load.start()
    // The backups from before the load only end the first copy.
    const loadMs = Date.now()
    let backupMs = 0
    while (backupMs < loadMs) backupMs = await nextBackupMs()
    let ageMs = 0
    for (let count = 0; count < MEASURED_BACKUPS * scale; count++) {
      const nextMs = await nextBackupMs()
      ageMs = Math.max(ageMs, Date.now() - backupMs)
      backupMs = nextMs
    }
    await load.kill()
    await primary.killBroker()
    const startMs = performance.now()
    await resultOf(primary.failOver(standby))
    sites.push(await PrimarySite.start(standby))
    await runWireLoad({ ...WRITE, port: sites[1]!.port, batches: PARTITIONS })
    return { ageMs, failoverMs: performance.now() - startMs }
  } finally {
    await writer?.kill()
    for (const site of sites) await site.kill()
    await bucket?.close()
    await rm(root, { recursive: true, force: true })
  }
}
