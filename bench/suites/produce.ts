import { uniqueName } from '../../test/support/data/unique-names.ts'
import type { Row, Section, Target } from '../report/result.ts'
import type { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { contendersOf, type Plan, type Suite, type SuiteOutput, withPeers } from './suite.ts'
import { warmUp, warmUpRequests, withJitPercent } from './warm-up.ts'

const RECORD_BYTES = [100, 1024, 16_384]
const PARTITIONS = [1, 4, 100]
const MEASURE_SECONDS = 3
const WARM_UP_SECONDS_MAX = 20
/**
 * Maximum bytes produced per benchmark case. With more new page cache, the VM's memory allocation dominates
 * the result.
 */
const CASE_BYTES_MAX = 2e9
const PROBE_BYTES = 30e6
const SYNCING_PROBE_BYTES = 10e6
/** Makes Kafka fsync every write, as Millrace does. */
const SYNCING = { 'flush.messages': '1' }

interface Case {
  readonly recordBytes: number
  readonly partitions: number
}

/** A broker and the topic configs to measure it with. */
interface Variant {
  readonly name: string
  readonly peer: RunningPeer
  readonly configs: Readonly<Record<string, string>>
}

/** Measures the peak produce throughput of one client, and broker memory afterwards. */
export const produceSuite: Suite = { name: 'produce', title: 'Produce', run: runProduce }

async function runProduce(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  await withPeers(plan, {}, async (peers) => {
    for (const peer of peers) await warmUpRequests(plan, peer, 'produce')
    for (const workload of cases(plan)) {
      const rates = new Map<string, number>()
      for (const variant of variants(plan, 0, peers, workload))
        await warmUp(plan, [variant.peer.pid], WARM_UP_SECONDS_MAX, () =>
          measure(variant, workload, plan, new Samples(), rates),
        )
      for (let run = 0; run < plan.runs; run++)
        for (const variant of variants(plan, run, peers, workload))
          await measure(variant, workload, plan, samples, rates)
    }
    for (const peer of peers) samples.add(peer.contender.name, 'memory', peer.residentMib())
  })
  return { sections: sections(plan, samples) }
}

function cases({ isPublishedOnly }: Plan): Case[] {
  const counts = isPublishedOnly ? [4] : PARTITIONS
  return RECORD_BYTES.flatMap((recordBytes) => counts.map((partitions) => ({ recordBytes, partitions })))
}

function variants(plan: Plan, run: number, peers: readonly RunningPeer[], { recordBytes }: Case): Variant[] {
  return contendersOf(plan, run).flatMap((contender) => {
    const peer = peers.find((candidate) => candidate.contender === contender)!
    const plain = { name: contender.name, peer, configs: {} }
    const isKafka = contender === plan.theirs && plan.hasReferences
    if (!isKafka || (plan.isPublishedOnly && recordBytes !== 1024)) return [plain]
    return [plain, { name: syncingName(contender.name), peer, configs: SYNCING }]
  })
}

function syncingName(name: string): string {
  return `${name}, flush.messages=1`
}

/**
 * Produces for a few seconds. An unrecorded probe runs first, because the first writes to a topic are slower.
 * `rates` has each variant's latest throughput, which determines how much it writes.
 */
async function measure(
  variant: Variant,
  workload: Case,
  plan: Plan,
  samples: Samples,
  rates: Map<string, number>,
): Promise<void> {
  const { name, peer, configs } = variant
  const topic = uniqueName('load')
  await peer.createTopic(topic, workload.partitions, configs)
  const write = async (bytes: number): Promise<{ megabytesPerSecond: number; cpuPerGigabyte: number }> => {
    const load = loadOf(peer, topic, workload.recordBytes, bytes)
    const cpuBefore = peer.cpuSeconds()
    const seconds = await plan.load.produce(load)
    const cpu = peer.cpuSeconds() - cpuBefore
    const written = load.recordCount * load.recordBytes
    return { megabytesPerSecond: written / seconds / 1e6, cpuPerGigabyte: cpu / (written / 1e9) }
  }
  const writeFor = (seconds: number, megabytesPerSecond: number): ReturnType<typeof write> =>
    write(Math.min(CASE_BYTES_MAX, megabytesPerSecond * 1e6 * seconds) * plan.scale)
  const probe = await write((configs === SYNCING ? SYNCING_PROBE_BYTES : PROBE_BYTES) * plan.scale)
  const rate = rates.get(name) ?? probe.megabytesPerSecond
  const { result, jitPercent } = await withJitPercent([peer.pid], () => writeFor(MEASURE_SECONDS, rate))
  const { megabytesPerSecond, cpuPerGigabyte } = result
  rates.set(name, megabytesPerSecond)
  samples.add(name, `${title(workload)}: JIT`, jitPercent)
  samples.add(name, throughputOf(workload), megabytesPerSecond)
  samples.add(name, cpuOf(workload), cpuPerGigabyte)
  plan.log(
    `  ${title(workload)}, ${name}: ${megabytesPerSecond.toFixed(0)} MB/s, ${cpuPerGigabyte.toFixed(2)} CPU-s/GB`,
  )
  await peer.deleteTopic(topic)
}

function loadOf(
  { bootstrap }: RunningPeer,
  topic: string,
  recordBytes: number,
  bytes: number,
): { bootstrap: string; topic: string; recordBytes: number; recordCount: number } {
  return { bootstrap, topic, recordBytes, recordCount: Math.max(100, Math.ceil(bytes / recordBytes)) }
}

function title({ recordBytes, partitions }: Case): string {
  const size = recordBytes < 1024 ? `${recordBytes} B` : `${recordBytes / 1024} KiB`
  return `${size}, ${partitions} partition${partitions === 1 ? '' : 's'}`
}

function throughputOf(workload: Case): string {
  return `${title(workload)}: throughput`
}

function cpuOf(workload: Case): string {
  return `${title(workload)}: CPU`
}

/** From this record size up, the CPU target is in the `limit` suite, relative to the baseline server. */
const LARGE_BYTES_MIN = 1024

function sections(plan: Plan, samples: Samples): Section[] {
  const kafkaName = plan.theirs?.name ?? 'Kafka'
  const figures = (measure: string, reference: string): Pick<Row, 'ours' | 'theirs'> => ({
    ours: samples.of(plan.ours.name, measure),
    theirs: samples.of(reference, measure),
  })
  const rows = (reference: string, throughput: Target, smallCpu: readonly Target[]): Row[] =>
    cases(plan).flatMap((workload) => [
      {
        what: title(workload),
        unit: 'MB/s',
        ...figures(throughputOf(workload), reference),
        jitPercent: samples.of(reference, `${title(workload)}: JIT`),
        bars: [throughput],
      },
      {
        what: `${title(workload)}, broker CPU`,
        unit: 's/GB',
        ...figures(cpuOf(workload), reference),
        jitPercent: samples.of(reference, `${title(workload)}: JIT`),
        ...(workload.recordBytes < LARGE_BYTES_MIN && smallCpu.length > 0 && { bars: smallCpu }),
      },
    ])
  return [
    {
      title: 'Millrace syncing, Kafka not',
      reference: kafkaName,
      rows: rows(kafkaName, { of: 'ratio', atLeast: 1 }, [{ of: 'ratio', atMost: 0.4 }]),
      notes: [
        'One client process with acks=all, linger.ms=5 and no compression. Each result covers up to three ' +
          'seconds and 2 GB on a new topic, from the first send to the last response. Broker CPU is user and system time of all ' +
          'threads. Settings are the defaults, except that deleted files are removed promptly.',
        'Background kernel writeback, which Kafka relies on, is not charged to any process. Writeback forced by fdatasync is ' +
          'charged to Millrace.',
      ],
    },
    {
      title: 'Both syncing',
      reference: syncingName(kafkaName),
      rows: rows(syncingName(kafkaName), { of: 'ratio', atLeast: 1.3 }, []),
      notes: [],
    },
    {
      title: 'Memory after these loads',
      reference: kafkaName,
      rows: [
        {
          what: 'memory, after load',
          unit: 'MiB',
          ...figures('memory', kafkaName),
          bars: [{ of: 'ratio', atMost: 0.3 }],
        },
      ],
      notes: [],
    },
  ]
}
