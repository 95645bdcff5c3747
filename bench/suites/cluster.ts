import { percentile } from '../../test/support/checkers/statistics.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { threadSeconds } from '../process-stats.ts'
import type { Row, Section } from '../report/result.ts'
import { settleDisk } from '../systems/running-broker.ts'
import { RunningCluster, type StartBrokers } from '../systems/running-cluster.ts'
import { Samples } from './measurement-collector.ts'
import { probeLoad, watchSaturation } from './saturation.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'
import { warmUp, withJitPercent } from './warm-up.ts'

const BROKERS = 3
const PARTITIONS = 6
const RECORD_BYTES = [100, 1024]
/** Produce rate before the measurement. Many small requests warm up each broker's JIT compiler. */
const WARM_UP_PER_SECOND = 5_000
const WARM_UP_SECONDS = 10
const LATENCY_WARM_UP_SECONDS_MAX = 100
const THROUGHPUT_WARM_UP_SECONDS_MAX = 35
const MEASURED_BYTES = 400e6
const PROBE_BYTES = 20e6
const RECORDS_PER_SECOND = 1_000
const LATENCY_RECORD_BYTES = 200
const LATENCY_SECONDS = 8
const FAILOVER_PARTITIONS = 1_000
const FAILOVER_SECONDS_MAX = 3
const IDLE_PARTITIONS = 10_000
const IDLE_SETTLE_MS = 10_000
const IDLE_SECONDS = 10
const IDLE_PERCENT_MAX = 5

const ONE = 'one broker'
const THREE = 'three brokers'
const UNSYNCED = 'three brokers, unsynced'

/** Measures replication overhead, failover time and idle cost of a three-broker cluster. */
export const clusterSuite: Suite = { name: 'cluster', title: 'Three brokers', run: runCluster }

interface Variant {
  readonly name: string
  readonly start: StartBrokers
  readonly count: number
  /** Topic configs. */
  readonly configs?: Readonly<Record<string, string>>
}

/** A running cluster, and the variant that is measured on it. */
interface Side extends Variant {
  readonly cluster: RunningCluster
}

/** Measures one load on a cluster, and records the results under the variant's name. */
type Measurement = (side: Side, samples: Samples) => Promise<void>

async function runCluster(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const { ours, theirs, isPublishedOnly } = plan
  const three = { name: THREE, start: ours.startCluster, count: BROKERS }
  const unsynced = { ...three, name: UNSYNCED, configs: { durability: 'cached' } }
  const variants: Variant[] = [three]
  if (theirs !== null) variants.push({ name: theirs.name, start: theirs.startCluster, count: BROKERS })
  if (!isPublishedOnly) variants.push({ ...three, name: ONE, count: 1 }, unsynced)
  await withClusters(plan, variants, async (clusters) => {
    const sides = clusters.map((cluster, index): Side => ({ ...variants[index]!, cluster }))
    // Only the latency of the unsynced variant is published. A second topic costs less than another cluster.
    const borrowing = isPublishedOnly && plan.hasReferences ? [{ ...unsynced, cluster: clusters[0]! }] : []
    await measureLatency(plan, [...sides, ...borrowing], samples)
    for (const recordBytes of RECORD_BYTES) {
      const measure = throughput(plan, recordBytes)
      for (const side of sides)
        await warmUp(plan, pidsOf(side.cluster), THROUGHPUT_WARM_UP_SECONDS_MAX, () =>
          measure(side, new Samples()),
        )
      await inTurns(plan, sides, measure, samples)
    }
    for (const { name, cluster } of sides) samples.add(name, 'memory', cluster.residentMib())
  })
  for (let run = 0; run < plan.runs && !isPublishedOnly; run++)
    for (const measure of [measureFailover, measureIdle])
      await withClusters(plan, [three], ([cluster]) => measure(cluster!, plan, samples))
  return { sections: sections(plan, samples) }
}

async function withClusters(
  plan: Plan,
  variants: readonly Variant[],
  work: (clusters: readonly RunningCluster[]) => Promise<void>,
): Promise<void> {
  const clusters: RunningCluster[] = []
  try {
    for (const { start, count } of variants)
      clusters.push(await RunningCluster.start(start, count, plan.directory))
    await work(clusters)
  } finally {
    for (const cluster of clusters) await cluster.remove()
    await settleDisk()
  }
}

function pidsOf({ brokers }: RunningCluster): number[] {
  return brokers.map(({ pid }) => pid)
}

async function inTurns(
  plan: Plan,
  sides: readonly Side[],
  measure: Measurement,
  samples: Samples,
): Promise<void> {
  for (let run = 0; run < plan.runs; run++)
    for (const side of run % 2 === 0 ? sides : sides.toReversed()) await measure(side, samples)
}

async function measureLatency(plan: Plan, sides: readonly Side[], samples: Samples): Promise<void> {
  const scale = Math.max(0.2, plan.scale)
  const topicOf = ({ configs }: Side): string => `latency-${configs?.['durability'] ?? 'default'}`
  const produce = async (side: Side, seconds: number, perSecond = RECORDS_PER_SECOND) => {
    const load = {
      bootstrap: side.cluster.bootstrap,
      topic: topicOf(side),
      recordBytes: LATENCY_RECORD_BYTES,
      recordCount: Math.ceil(perSecond * seconds),
    }
    await settleDisk()
    const run = await watchSaturation(perSecond, () => plan.load.latencies(load, perSecond))
    plan.log(`  cluster, ${side.name}: p50 ${percentile(run.latenciesMs, 0.5)} ms at ${perSecond} records/s`)
    return run
  }
  const measure: Measurement = async (side) => {
    const { result, jitPercent } = await withJitPercent(pidsOf(side.cluster), () =>
      produce(side, LATENCY_SECONDS * scale),
    )
    samples.add(side.name, 'p50', percentile(result.latenciesMs, 0.5), result.saturation)
    samples.add(side.name, 'p99', percentile(result.latenciesMs, 0.99), result.saturation)
    samples.add(side.name, 'JIT', jitPercent)
  }
  for (const side of sides) await side.cluster.createTopic(topicOf(side), PARTITIONS, side.configs)
  for (const side of sides)
    await warmUp(plan, pidsOf(side.cluster), LATENCY_WARM_UP_SECONDS_MAX, () =>
      produce(side, WARM_UP_SECONDS * scale, WARM_UP_PER_SECOND),
    )
  const skipReasons = await probeLoad(sides, produce)
  if (skipReasons === null) await inTurns(plan, sides, measure, samples)
  else samples.skip(['p50', 'p99'], skipReasons)
}

function throughput(plan: Plan, recordBytes: number): Measurement {
  return async ({ cluster, name, configs }, samples) => {
    const topic = uniqueName('load')
    await cluster.createTopic(topic, PARTITIONS, configs)
    const loadOf = (bytes: number) => ({
      bootstrap: cluster.bootstrap,
      topic,
      recordBytes,
      recordCount: Math.ceil((bytes * plan.scale) / recordBytes),
    })
    // The first writes to a topic are slower.
    await plan.load.produce(loadOf(PROBE_BYTES))
    const load = loadOf(MEASURED_BYTES)
    const cpuBefore = cluster.cpuSeconds()
    const { result: seconds, jitPercent } = await withJitPercent(pidsOf(cluster), () =>
      plan.load.produce(load),
    )
    const bytes = load.recordCount * recordBytes
    const megabytesPerSecond = bytes / seconds / 1e6
    samples.add(name, `throughput ${recordBytes}`, megabytesPerSecond)
    samples.add(name, `CPU ${recordBytes}`, (cluster.cpuSeconds() - cpuBefore) / (bytes / 1e9))
    samples.add(name, `JIT ${recordBytes}`, jitPercent)
    plan.log(`  cluster, ${name}: ${megabytesPerSecond.toFixed(0)} MB/s with ${recordBytes} B`)
    await cluster.deleteTopic(topic)
  }
}

/** Kills one broker and measures the time until Metadata lists a live leader for every partition. */
async function measureFailover(cluster: RunningCluster, plan: Plan, samples: Samples): Promise<void> {
  const topic = uniqueName('failover')
  const partitions = Math.ceil(FAILOVER_PARTITIONS * plan.scale)
  await cluster.createTopic(topic, partitions)
  await sleep(IDLE_SETTLE_MS * plan.scale)
  const node = await cluster.killLast()
  const startMs = performance.now()
  await cluster.waitForLeaders(topic, partitions, node)
  const seconds = (performance.now() - startMs) / 1000
  samples.add(THREE, 'failover', seconds)
  plan.log(`  failover of ${partitions} partitions took ${seconds.toFixed(2)} s`)
}

/** Measures CPU and memory of an idle cluster with many partitions. */
async function measureIdle(cluster: RunningCluster, plan: Plan, samples: Samples): Promise<void> {
  await cluster.createTopic(uniqueName('idle'), Math.ceil(IDLE_PARTITIONS * plan.scale))
  await sleep(IDLE_SETTLE_MS)
  const used = (): number[] => cluster.brokers.map(({ pid }) => threadSeconds(pid))
  const before = used()
  await sleep(IDLE_SECONDS * 1000)
  const percent = used().map((seconds, index) => ((seconds - before[index]!) / IDLE_SECONDS) * 100)
  samples.add(THREE, 'idle', Math.max(...percent))
  samples.add(THREE, 'idle memory', cluster.residentMib())
  plan.log(`  idle: ${percent.map((share) => share.toFixed(1)).join(', ')} % of a core`)
}

const sizeOf = (recordBytes: number): string => (recordBytes < 1024 ? `${recordBytes} B` : '1 KiB')

function figuresOf(samples: Samples, measure: string, ours: string, reference: string) {
  return {
    ...samples.figures(measure, ours, reference),
    jitPercent: samples.of(reference, measure.replace(/^\S+/, 'JIT')),
  }
}

function sections(plan: Plan, samples: Samples): Section[] {
  const kafkaName = plan.theirs?.name ?? 'Kafka'
  const against = (reference: string, measure: string, ours = THREE) =>
    figuresOf(samples, measure, ours, reference)
  const throughputRows = (
    ours: string,
    reference: string,
    { atLeast, cpuAtMost }: { readonly atLeast?: number; readonly cpuAtMost?: number },
  ): Row[] =>
    RECORD_BYTES.flatMap((recordBytes): Row[] => [
      {
        what: sizeOf(recordBytes),
        unit: 'MB/s',
        ...against(reference, `throughput ${recordBytes}`, ours),
        ...(atLeast !== undefined && { bars: [{ of: 'ratio', atLeast }] }),
      },
      {
        what: `${sizeOf(recordBytes)}, CPU of all brokers`,
        unit: 's/GB',
        ...against(reference, `CPU ${recordBytes}`, ours),
        ...(cpuAtMost !== undefined && { bars: [{ of: 'ratio', atMost: cpuAtMost }] }),
      },
    ])
  const latencyRows = (ours: string, hasTarget: boolean): Row[] => [
    { what: 'p50 at 1,000 records/s', unit: 'ms', ...against(kafkaName, 'p50', ours) },
    {
      what: 'p99 at 1,000 records/s',
      unit: 'ms',
      ...against(kafkaName, 'p99', ours),
      ...(hasTarget && { bars: [{ of: 'ratio', atMost: 0.2 }] }),
    },
  ]
  return [
    {
      title: 'Three brokers vs. one',
      reference: ONE,
      rows: [
        ...throughputRows(THREE, ONE, { atLeast: 0.3, cpuAtMost: 3.5 }),
        { what: 'p50 at 1,000 records/s', unit: 'ms', ...against(ONE, 'p50') },
        { what: 'p99 at 1,000 records/s', unit: 'ms', ...against(ONE, 'p99') },
        { what: 'memory of a broker, after load', unit: 'MiB', ...against(ONE, 'memory') },
      ],
      notes: [
        `All brokers and the client share the machine. ${PARTITIONS} partitions with a replica on each broker, acks=all, every replica syncs ` +
          `before it acknowledges. Each run writes ${MEASURED_BYTES / 1e6} MB. The other clusters are idle meanwhile.`,
      ],
    },
    {
      title: 'Millrace vs. Kafka, both without fsync',
      reference: kafkaName,
      rows: [...throughputRows(UNSYNCED, kafkaName, { atLeast: 2 }), ...latencyRows(UNSYNCED, true)],
      notes: [
        'By default, Kafka acknowledges once records are in the page cache of all in-sync replicas. Millrace does the same with ' +
          'durability=cached, which is used here.',
      ],
    },
    {
      title: 'Beside three brokers of Kafka, Millrace syncing',
      reference: kafkaName,
      rows: [...throughputRows(THREE, kafkaName, {}), ...latencyRows(THREE, false)],
      notes: [
        'Kafka is unchanged. Millrace acknowledges after a majority of replicas have synced, as in the first table.',
      ],
    },
    manyPartitions(samples),
  ]
}

function manyPartitions(samples: Samples): Section {
  return {
    title: 'Many partitions',
    reference: null,
    rows: [
      {
        what: 'failover of 1,000 partitions after killing one of three brokers',
        unit: 's',
        ours: samples.of(THREE, 'failover'),
        bars: [{ of: 'value', atMost: FAILOVER_SECONDS_MAX }],
      },
      {
        what: '10,000 idle partitions, CPU of the busiest broker',
        unit: '%',
        ours: samples.of(THREE, 'idle'),
        bars: [{ of: 'value', atMost: IDLE_PERCENT_MAX }],
      },
      {
        what: '10,000 partitions, memory of a broker',
        unit: 'MiB',
        ours: samples.of(THREE, 'idle memory'),
      },
    ],
    notes: ['Failover ends when Metadata lists the new leaders. Each partition has three replicas.'],
  }
}
