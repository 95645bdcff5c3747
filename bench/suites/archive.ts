import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { sumBy } from '../../src/base/collections.ts'
import { systemEnvironment } from '../../src/base/environment.ts'
import { TIERED_SEGMENT_BYTES } from '../../src/broker/options/tiered-configs.ts'
import { listObjects, type ObjectStore } from '../../src/storage/objects/object-store.ts'
import { openObjectStore } from '../../src/storage/objects/open-store.ts'
import { SlowLink } from '../../test/support/brokers/slow-link.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { findMinio, MINIO_LOGIN, Minio } from '../../test/support/runtime/minio.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { PartitionProbe, pollUntil } from '../load/partition-probe.ts'
import { WireConnection } from '../load/wire-connection.ts'
import { runWireLoad, WireLoad } from '../load/wire-load.ts'
import type { Section } from '../report/result.ts'
import { RunningPeer, settleDisk } from '../systems/running-broker.ts'
import { measureArchiveSize } from './archive-size.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const TOPIC = 'orders'
const WRITE = {
  ...({ mode: 'produce', topic: TOPIC, partitions: 1, connections: 1, inFlight: 16 } as const),
  recordBytes: 1000,
  batchRecords: 100,
}
const READ = {
  ...({ mode: 'fetch', topic: TOPIC, partitions: 1, connections: 1, inFlight: 1 } as const),
  partitionBytes: 1024 * 1024,
}
const BATCH_BYTES = WRITE.recordBytes * WRITE.batchRecords
/** The segments that are measured, after one that warms up the broker. */
const SEGMENTS = 6
const SEGMENT_BYTES_MIN = 4 * 1024 * 1024
const ADDED_MS = 30
const REPLAYS = 4
const LIVE_MS = 8_000
const LIVE_INTERVAL_MS = 5
const READ_RUNS_MAX = 3

/** Measures tiered storage against MinIO. It writes 2.9 GB. */
export const archiveSuite: Suite = { name: 'archive', title: 'Tiered storage', run: runArchive }

async function runArchive(plan: Plan): Promise<SuiteOutput> {
  const command = findMinio()
  if (command === null) throw new Error('MinIO was not found: set MILLRACE_MINIO to its path')
  // The brokers inherit the credentials.
  Object.assign(process.env, MINIO_LOGIN)
  const directory = join(plan.directory, 'archive-bucket')
  const minio = await Minio.start(command, directory)
  const link = await SlowLink.open(Number(new URL(minio.endpoint).port), ADDED_MS)
  const urlOf = (endpoint: string) => `s3://backups/archive?endpoint=${endpoint}`
  const bucket = await openObjectStore(urlOf(minio.endpoint), {}, systemEnvironment)
  const peers: RunningPeer[] = []
  const sections: Section[] = []
  try {
    for (const settings of [{}, { 'remote.storage.url': urlOf(minio.endpoint) }])
      peers.push(await RunningPeer.start(plan.ours, plan.directory, settings))
    const [plain, tiered] = peers as [RunningPeer, RunningPeer]
    sections.push(await measureUploads(plan, plain, tiered, bucket))
    const restart = async (endpoint: string) => {
      const { port } = tiered
      await tiered.stop()
      const retention = { 'log.local.retention.bytes': '0', 'log.retention.check.interval.ms': '1000' }
      await tiered.restart(port, { 'remote.storage.url': urlOf(endpoint), ...retention })
      await untilOnlyArchived(tiered)
    }
    await restart(minio.endpoint)
    const live = await measureLiveConsumer(plan, plain, tiered)
    sections.push(
      await measureReads(plan, tiered, bucket, () => restart(`http://127.0.0.1:${link.port}`)),
      live,
    )
  } finally {
    for (const peer of peers) await peer.remove()
    bucket.close?.()
    link.close()
    await minio.stop()
    await rm(directory, { recursive: true, force: true })
  }
  return { sections: [...sections, await measureArchiveSize(plan)] }
}

async function recordObjects(bucket: ObjectStore) {
  const objects = (await listObjects(bucket, '')).filter(({ key }) => /\/\d{20}\./.test(key))
  return { objects, bytes: sumBy(objects, ({ byteLength }) => byteLength) }
}

async function untilOnlyArchived(peer: RunningPeer): Promise<void> {
  const connection = await WireConnection.open(peer.port)
  const probe = new PartitionProbe(connection, TOPIC)
  await pollUntil('local retention', async () => (await probe.localStartOffset()) > 0)
  await pollUntil('an archived read', () => probe.canRead(0))
  connection.close()
}

async function measureUploads(
  plan: Plan,
  plain: RunningPeer,
  tiered: RunningPeer,
  bucket: ObjectStore,
): Promise<Section> {
  const segmentBytes = Math.max(SEGMENT_BYTES_MIN, Math.round(TIERED_SEGMENT_BYTES * Math.min(1, plan.scale)))
  /** Closes `count` more segments. The CPU time includes their upload. */
  async function fill(peer: RunningPeer, count: number) {
    await settleDisk()
    const before = await recordObjects(bucket)
    const cpuBefore = peer.cpuSeconds()
    const batches = Math.ceil((count * segmentBytes) / BATCH_BYTES)
    const { bytes, seconds } = await runWireLoad({ ...WRITE, port: peer.port, batches })
    const producedMs = performance.now()
    const expectedBytes = before.bytes + count * (segmentBytes - 2 * BATCH_BYTES)
    if (peer === tiered)
      await pollUntil('the upload', async () => (await recordObjects(bucket)).bytes >= expectedBytes, 200)
    const archivedSeconds = seconds + (performance.now() - producedMs) / 1000
    const cpu = (peer.cpuSeconds() - cpuBefore) / (bytes / 1e9)
    const puts = ((await recordObjects(bucket)).objects.length - before.objects.length) / (bytes / 1e9)
    return { cpu, puts, rate: bytes / 1e6 / seconds, archivedRate: bytes / 1e6 / archivedSeconds }
  }
  plan.log('archive: producing with and without tiering')
  for (const peer of [plain, tiered]) {
    await peer.createTopic(TOPIC, 1, {
      'segment.bytes': `${segmentBytes}`,
      'remote.storage.enable': `${peer === tiered}`,
    })
    await fill(peer, 1)
  }
  // Taking turns cancels out a drift in the machine's speed.
  const [ours, theirs]: Awaited<ReturnType<typeof fill>>[][] = [[], []]
  for (const peer of [plain, tiered, tiered, plain])
    (peer === tiered ? ours : theirs)!.push(await fill(peer, SEGMENTS / 2))
  const of = (metric: 'cpu' | 'puts' | 'rate' | 'archivedRate') => ({
    ours: ours!.map((result) => result[metric]),
    theirs: theirs!.map((result) => result[metric]),
  })
  return {
    title: 'Producing to a tiered topic',
    reference: 'no archive',
    rows: [
      { what: 'broker CPU', unit: 's/GB', ...of('cpu'), bars: [{ of: 'ratio', atMost: 1.5 }] },
      { what: 'produce throughput', unit: 'MB/s', ...of('rate') },
      { what: 'throughput until archived', unit: 'MB/s', ours: of('archivedRate').ours },
      { what: 'PUT requests', unit: 'per GB', ours: of('puts').ours, bars: [{ of: 'value', atMost: 40 }] },
    ],
    notes: [
      'One broker, one partition, acks=all and batches of 100 kB. MinIO runs on the same machine and disk, without TLS. ' +
        'PUT requests are counted as new objects in the bucket.',
    ],
  }
}

async function measureReads(
  plan: Plan,
  peer: RunningPeer,
  bucket: ObjectStore,
  addLatency: () => Promise<void>,
): Promise<Section> {
  plan.log('archive: reading with one consumer')
  const { objects, bytes } = await recordObjects(bucket)
  const ours: number[] = []
  const theirs: number[] = []
  const cpu: number[] = []
  const consume = async () => {
    const outcome = await runWireLoad({ ...READ, port: peer.port, bytes, from: [0] })
    return outcome.bytes / 1e6 / outcome.seconds
  }
  for (let run = 0; run < Math.min(plan.runs, READ_RUNS_MAX); run++) {
    const startMs = performance.now()
    for (const { key, byteLength } of objects) await bucket.get(key, 0, byteLength)
    theirs.push(bytes / 1e3 / (performance.now() - startMs))
    const cpuBefore = peer.cpuSeconds()
    ours.push(await consume())
    cpu.push((peer.cpuSeconds() - cpuBefore) / (bytes / 1e9))
  }
  await addLatency()
  const distant = {
    what: `throughput, ${ADDED_MS} ms added per request`,
    unit: 'MB/s',
    ours: [await consume()],
  }
  return {
    title: 'One consumer reads the archive',
    reference: 'S3 client',
    rows: [
      { what: 'throughput', unit: 'MB/s', ours, theirs, bars: [{ of: 'ratio', atLeast: 0.5 }] },
      { what: 'broker CPU', unit: 's/GB', ours: cpu },
      { ...distant, bars: [{ of: 'value', atLeast: 50 }] },
    ],
    notes: [
      "The consumer sends one fetch of 1 MiB at a time. The broker's S3 client downloads one whole object at a time.",
    ],
  }
}

/** Resolves to the p99 of the time from sending a record to receiving it in a waiting fetch. */
async function liveP99(peer: RunningPeer, durationMs: number): Promise<number> {
  const connections = [await WireConnection.open(peer.port), await WireConnection.open(peer.port)]
  const [producer, consumer] = connections.map((connection) => new PartitionProbe(connection, 'live'))
  const latencies: number[] = []
  let offset = await producer!.write()
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; ) {
    const received = consumer!.canRead(++offset, 30_000)
    await sleep(LIVE_INTERVAL_MS)
    const sentMs = performance.now()
    const written = producer!.write()
    if (!(await received)) throw new Error('the live consumer received no record')
    latencies.push(performance.now() - sentMs)
    await written
  }
  for (const connection of connections) connection.close()
  return percentile(latencies, 0.99)
}

async function measureLiveConsumer(plan: Plan, plain: RunningPeer, tiered: RunningPeer): Promise<Section> {
  plan.log('archive: latency of a live consumer')
  const durationMs = Math.max(1000, LIVE_MS * plan.scale)
  async function measure(peer: RunningPeer) {
    await peer.createTopic('live', 1)
    await settleDisk()
    await liveP99(peer, durationMs / 4)
    const theirs = [await liveP99(peer, durationMs)]
    const replay = (_: unknown, index: number) =>
      WireLoad.prepare({ ...READ, port: peer.port, bytes: Number.MAX_SAFE_INTEGER, from: [index / REPLAYS] })
    const replays = await Promise.all(Array.from({ length: REPLAYS }, replay))
    try {
      for (const load of replays) load.start()
      const ours = [await liveP99(peer, durationMs)]
      const outcomes = await Promise.all(replays.map((load) => load.stop()))
      const rates = outcomes.map(({ bytes, seconds }) => bytes / 1e6 / seconds)
      return { latency: { unit: 'ms', ours, theirs }, rate: { unit: 'MB/s', ours: rates } }
    } finally {
      for (const load of replays) await load.kill()
    }
  }
  const archive = await measure(tiered)
  const local = await measure(plain)
  return {
    title: `A live consumer during ${REPLAYS} replays`,
    reference: 'no replays',
    rows: [
      { what: 'p99, replays of the archive', ...archive.latency, bars: [{ of: 'ratio', atMost: 2 }] },
      { what: 'each replay of the archive', ...archive.rate },
      { what: 'p99, replays of a local log', ...local.latency },
      { what: 'each replay of a local log', ...local.rate },
    ],
    notes: [
      'The replays read different parts of one partition as fast as they can, on the same machine as the broker.',
    ],
  }
}
