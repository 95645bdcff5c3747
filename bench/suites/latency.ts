import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { median, percentile } from '../../test/support/checkers/statistics.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { measureSyncLatencies } from '../load/fsync-latency.ts'
import { WireLoad } from '../load/wire-load.ts'
import type { Row, Section } from '../report/result.ts'
import { type RunningPeer, settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { inRunOrder, type Plan, type Suite, type SuiteOutput, withPeers } from './suite.ts'
import { warmUp, withJitPercent } from './warm-up.ts'

const RECORDS_PER_SECOND = 1_000
const RECORD_BYTES = 200
/** On-disk size of a batch with one record. */
const BATCH_BYTES = 270
const SECONDS = 8
/** A higher rate reaches the thresholds of the JIT compilers sooner. */
const WARM_UP = { perSecond: 5_000, seconds: 6, secondsMax: 60 }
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

async function runLatency(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const pooled = new Map<string, number[]>()
  const notes: string[] = []
  await withPeers(plan, SETTINGS, async (peers) => {
    for (const peer of peers) {
      await peer.createTopic('latency', 1)
      await warmUp(plan, [peer.pid], WARM_UP.secondsMax, () =>
        latencies(peer, plan, WARM_UP.seconds, WARM_UP.perSecond),
      )
    }
    for (let run = 0; run < plan.runs; run++)
      for (const peer of inRunOrder(plan, run, peers)) {
        const { name } = peer.contender
        plan.log(`latency: run ${run + 1} of ${plan.runs}, ${name}`)
        await settleDisk()
        const device = percentile(await measureSyncLatencies(plan.directory, BATCH_BYTES, DEVICE_TRIES), 0.5)
        const { result: idle, jitPercent } = await withJitPercent([peer.pid], () =>
          latencies(peer, plan, SECONDS),
        )
        addPercentiles(samples, name, 'at rest', idle)
        samples.add(name, 'JIT', jitPercent)
        samples.add(name, 'device', device)
        samples.add(name, 'p50 above device', percentile(idle, 0.5) - device)
        pool(pooled, `${name} at rest`, idle)
        if (peer.contender !== plan.ours || plan.isPublishedOnly) continue
        for (const kind of ['plain', 'cleaned'] as const) {
          const { values, isCleaned } = await withBackground(peer, plan, kind, samples)
          addPercentiles(samples, name, kind, values)
          pool(pooled, `${name} ${kind}`, values)
          if (kind === 'cleaned' && !isCleaned)
            notes.push(`In run ${run + 1} ${name} did not compact or delete while it was measured.`)
        }
      }
  })
  return { sections: sections(plan, samples, pooled, notes) }
}

async function latencies(
  peer: RunningPeer,
  plan: Plan,
  seconds: number,
  perSecond = RECORDS_PER_SECOND,
): Promise<number[]> {
  const recordCount = Math.ceil(perSecond * seconds * Math.max(0.2, plan.scale))
  const load = { bootstrap: peer.bootstrap, topic: 'latency', recordBytes: RECORD_BYTES, recordCount }
  return await plan.load.latencies(load, perSecond)
}

function addPercentiles(samples: Samples, contender: string, what: string, values: readonly number[]): void {
  samples.add(contender, `p50 ${what}`, percentile(values, 0.5))
  samples.add(contender, `p99 ${what}`, percentile(values, 0.99))
  samples.add(contender, `p99.9 ${what}`, percentile(values, 0.999))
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
  peer: RunningPeer,
  plan: Plan,
  kind: 'plain' | 'cleaned',
  samples: Samples,
): Promise<{ values: number[]; isCleaned: boolean }> {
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
  const values = await latencies(peer, plan, SECONDS)
  const written = (await Promise.all(writers.map((writer) => writer.stop()))).map(({ bytes }) => bytes)
  const retained = await Promise.all(names.map((topic) => bytesOf(peer, topic)))
  const isCleaned = retained.every((bytes, index) => bytes < written[index]! * 0.75)
  samples.add(
    peer.contender.name,
    `${kind} kept`,
    (retained[0]! + retained[1]!) / (written[0]! + written[1]!),
  )
  for (const topic of names) await peer.deleteTopic(topic)
  return { values, isCleaned }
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
  const both = (measure: string): Pick<Row, 'ours' | 'theirs' | 'jitPercent'> => ({
    jitPercent: samples.of(reference, 'JIT'),
    ours: samples.of(plan.ours.name, measure),
    theirs: samples.of(reference, measure),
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
          ours: samples.of(plan.ours.name, 'p50 above device'),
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
          `response; ${SECONDS} s per measurement. The load generator busy-waits on one core. The two other topics receive ` +
          '4 MB/s each in segments of 1 MiB; one is compacted as soon as it can be, the other keeps 4 MiB. At the end ' +
          `${retained(plan.ours.name)} of their data remained.`,
        ...notes,
      ],
    },
  ]
}
