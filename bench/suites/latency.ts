import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { median, percentile } from '../../test/support/checkers/statistics.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { measureSyncLatencies } from '../load/fsync-latency.ts'
import type { Latencies } from '../load/load-generator.ts'
import { WireLoad } from '../load/wire-load.ts'
import type { Row, Section } from '../report/result.ts'
import { type RunningPeer, settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { probeLoad, type Watched, watchSaturation } from './saturation.ts'
import { type Plan, type Suite, type SuiteOutput, withPeers } from './suite.ts'
import { warmUp, withJitPercent } from './warm-up.ts'

const RECORDS_PER_SECOND = 1_000
const RECORD_BYTES = 200
/** On-disk size of a batch with one record. */
const BATCH_BYTES = 270
const SECONDS = 8
/** A higher rate reaches the thresholds of the JIT compilers sooner. */
const WARM_UP = { perSecond: 5_000, seconds: 6, secondsMax: 60 }
const PERCENTILES = { p50: 0.5, p99: 0.99, 'p99.9': 0.999 }
const CACHED = 'Millrace, durability=cached'
const DEVICE_TRIES = 1_000
const BACKGROUND_LEAD_MS = 3_000

/**
 * Broker configs for the latency benchmark. Small segments and frequent checks keep compaction and retention
 * constantly active.
 */
const SETTINGS = {
  'log.cleaner.backoff.ms': '200',
  'log.retention.check.interval.ms': '500',
}
const SEGMENTS = { 'segment.bytes': '1048576', 'file.delete.delay.ms': '500' }
const BACKGROUND = {
  compacted: { ...SEGMENTS, 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' },
  expiring: { ...SEGMENTS, 'cleanup.policy': 'delete', 'retention.bytes': '4194304' },
}
/** The produce load on each background topic while latency is measured: 4 MB/s. */
const WRITER = { recordBytes: 1024, batchRecords: 16, batchesPerSecond: 250, connections: 1, inFlight: 50 }

/** Measures produce latency at a low rate, on an idle broker and during compaction and retention. */
export const latencySuite: Suite = { name: 'latency', title: 'Latency', run: runLatency }

/** A topic on a running broker, whose results are recorded under `name`. */
interface Side {
  readonly name: string
  readonly peer: RunningPeer
  readonly topic: string
  readonly configs?: Readonly<Record<string, string>>
}

async function runLatency(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const pooled = new Map<string, number[]>()
  const notes: string[] = []
  const measure = async (side: Side, run: number): Promise<void> => {
    const { name, peer } = side
    plan.log(`latency: run ${run + 1} of ${plan.runs}, ${name}`)
    await settleDisk()
    const device = percentile(await measureSyncLatencies(plan.directory, BATCH_BYTES, DEVICE_TRIES), 0.5)
    const { result: idle, jitPercent } = await withJitPercent([peer.pid], () =>
      latencies(side, plan, scaled(plan, SECONDS)),
    )
    addPercentiles(samples, name, 'at rest', idle)
    samples.add(name, 'JIT', jitPercent)
    samples.add(name, 'device', device)
    samples.add(name, 'p50 above device', percentile(idle.latenciesMs, 0.5) - device, idle.saturation)
    pool(pooled, `${name} at rest`, idle.latenciesMs)
    if (name !== plan.ours.name || plan.isPublishedOnly) return
    for (const kind of ['plain', 'cleaned'] as const) {
      const { result, isCleaned } = await withBackground(side, plan, kind, samples)
      addPercentiles(samples, name, kind, result)
      pool(pooled, `${name} ${kind}`, result.latenciesMs)
      if (kind === 'cleaned' && !isCleaned)
        notes.push(`In run ${run + 1} ${name} did not compact or delete while it was measured.`)
    }
  }
  await withPeers(plan, SETTINGS, async (peers) => {
    const sides = peers.map((peer): Side => ({ name: peer.contender.name, peer, topic: 'latency' }))
    if (plan.hasReferences)
      sides.push({ name: CACHED, peer: peers[0]!, topic: 'cached', configs: { durability: 'cached' } })
    for (const side of sides) {
      await side.peer.createTopic(side.topic, 1, side.configs)
      await warmUp(plan, [side.peer.pid], WARM_UP.secondsMax, () =>
        latencies(side, plan, scaled(plan, WARM_UP.seconds), WARM_UP.perSecond),
      )
    }
    const skipReasons = await probeLoad(sides, (side, seconds) => latencies(side, plan, seconds))
    if (skipReasons !== null) {
      const metrics = Object.keys(PERCENTILES).map((name) => `${name} at rest`)
      samples.skip(metrics, skipReasons)
      return
    }
    for (let run = 0; run < plan.runs; run++, sides.reverse())
      for (const side of sides) await measure(side, run)
  })
  return { sections: sections(plan, samples, pooled, notes) }
}

function scaled(plan: Plan, seconds: number): number {
  return seconds * Math.max(0.2, plan.scale)
}

function latencies(
  { peer, topic }: Side,
  plan: Plan,
  seconds: number,
  perSecond = RECORDS_PER_SECOND,
): Promise<Watched<Latencies>> {
  const recordCount = Math.ceil(perSecond * seconds)
  const load = { bootstrap: peer.bootstrap, topic, recordBytes: RECORD_BYTES, recordCount }
  return watchSaturation(perSecond, () => plan.load.latencies(load, perSecond))
}

function addPercentiles(samples: Samples, contender: string, what: string, run: Watched<Latencies>): void {
  for (const [name, fraction] of Object.entries(PERCENTILES))
    samples.add(contender, `${name} ${what}`, percentile(run.latenciesMs, fraction), run.saturation)
}

function pool(pooled: Map<string, number[]>, name: string, values: readonly number[]): void {
  const all = pooled.get(name) ?? []
  for (const value of values) all.push(value)
  pooled.set(name, all)
}

/**
 * Measures latency during writes to two other topics. With `cleaned`, one is compacted and the other has
 * size-based retention.
 */
async function withBackground(
  side: Side,
  plan: Plan,
  kind: 'plain' | 'cleaned',
  samples: Samples,
): Promise<{ result: Watched<Latencies>; isCleaned: boolean }> {
  const { peer } = side
  const names = [uniqueName('compacted'), uniqueName('expiring')] as const
  const plain = { 'segment.bytes': '1073741824' }
  await peer.createTopic(names[0], 1, kind === 'plain' ? plain : BACKGROUND.compacted)
  await peer.createTopic(names[1], 1, kind === 'plain' ? plain : BACKGROUND.expiring)
  const writers = await Promise.all(
    names.map((topic) =>
      WireLoad.prepare({ mode: 'produce', port: peer.port, topic, partitions: 1, keys: 200, ...WRITER }),
    ),
  )
  for (const writer of writers) writer.start()
  await sleep(BACKGROUND_LEAD_MS)
  const result = await latencies(side, plan, scaled(plan, SECONDS))
  const written = (await Promise.all(writers.map((writer) => writer.stop()))).map(({ bytes }) => bytes)
  const retained = await Promise.all(names.map((topic) => bytesOf(peer, topic)))
  const isCleaned = retained.every((bytes, index) => bytes < written[index]! * 0.75)
  samples.add(
    peer.contender.name,
    `${kind} kept`,
    (retained[0]! + retained[1]!) / (written[0]! + written[1]!),
  )
  for (const topic of names) await peer.deleteTopic(topic)
  return { result, isCleaned }
}

/** Returns the disk usage of a topic's segments. */
async function bytesOf(peer: RunningPeer, topic: string): Promise<number> {
  let bytes = 0
  for (const directory of await peer.partitionDirectories(topic)) {
    for (const name of await readdir(directory)) {
      if (!name.endsWith('.log')) continue
      const { size, blocks } = await stat(join(directory, name)).catch(() => ({ size: 0, blocks: 0 }))
      bytes += Math.min(size, blocks * 512)
    }
  }
  return bytes
}

function sections(
  plan: Plan,
  samples: Samples,
  pooled: ReadonlyMap<string, number[]>,
  notes: readonly string[],
): Section[] {
  const reference = plan.theirs?.name ?? 'Kafka'
  const both = (measure: string, ours = plan.ours.name): Omit<Row, 'what' | 'unit'> => ({
    jitPercent: samples.of(reference, 'JIT'),
    ...samples.figures(measure, ours, reference),
  })
  const pooledRatio = (name: string): number =>
    percentile(pooled.get(`${name} cleaned`) ?? [], 0.999) /
    percentile(pooled.get(`${name} at rest`) ?? [], 0.999)
  const retained = (name: string): string =>
    `${(median(samples.of(name, 'cleaned kept')) * 100).toFixed(0)} %`
  return [
    {
      title: 'Acknowledgements',
      reference,
      rows: [
        { what: 'raw append and fdatasync, p50', unit: 'ms', ...both('device') },
        { what: 'p50', unit: 'ms', ...both('p50 at rest') },
        {
          what: 'p50 minus raw disk latency',
          unit: 'ms',
          ...samples.figures('p50 above device', plan.ours.name),
          bars: [{ of: 'value', atMost: 1.5 }],
        },
        { what: 'p99', unit: 'ms', ...both('p99 at rest'), bars: [{ of: 'ratio', atMost: 0.7 }] },
        { what: 'p99.9', unit: 'ms', ...both('p99.9 at rest') },
        { what: 'p50 with 8 MB/s to other topics', unit: 'ms', ...both('p50 plain') },
        { what: 'p99 with 8 MB/s to other topics', unit: 'ms', ...both('p99 plain') },
        { what: 'p99.9 with 8 MB/s to other topics', unit: 'ms', ...both('p99.9 plain') },
        { what: 'p50 during compaction and retention', unit: 'ms', ...both('p50 cleaned') },
        { what: 'p99 during compaction and retention', unit: 'ms', ...both('p99 cleaned') },
        { what: 'p99.9 during compaction and retention', unit: 'ms', ...both('p99.9 cleaned') },
        {
          what: 'p99.9 during compaction and retention relative to idle, all runs pooled',
          unit: '×',
          ours: [pooledRatio(plan.ours.name)],
          bars: [{ of: 'value', atMost: 2 }],
        },
      ],
      notes: [
        `${RECORDS_PER_SECOND} records/s of ${RECORD_BYTES} B with acks=all to 1 partition, no linger, from the send to the ` +
          `response; ${SECONDS} s per measurement. The two other topics receive ` +
          '4 MB/s each in segments of 1 MiB; one is compacted as soon as it can be, the other keeps 4 MiB. At the end ' +
          `${retained(plan.ours.name)} of their data remained.`,
        ...notes,
      ],
    },
    {
      title: 'Acknowledgements, both without fsync',
      reference,
      rows: Object.keys(PERCENTILES).map((what) => ({
        what,
        unit: 'ms',
        ...both(`${what} at rest`, CACHED),
      })),
      notes: ["Millrace's topic has durability=cached, so both brokers acknowledge from the page cache."],
    },
  ]
}
