import { uniqueName } from '../../test/support/data/unique-names.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { runWireLoad, WireLoad } from '../load/wire-load.ts'
import type { Row, Section, Target } from '../report/result.ts'
import type { RunningPeer } from '../systems/running-broker.ts'
import { settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { inRunOrder, type Plan, type Suite, type SuiteOutput, withPeers } from './suite.ts'
import { warmUp, warmUpRequests, withJitPercent } from './warm-up.ts'

const PARTITIONS = 4
/**
 * Record sizes and data volumes for the consume benchmark. Each case takes a few seconds on the faster
 * broker.
 */
const SIZES = [
  { name: '100 B', recordBytes: 100, bytes: 250e6 },
  { name: '1 KiB', recordBytes: 1024, bytes: 1200e6 },
  { name: '16 KiB', recordBytes: 16_384, bytes: 2000e6 },
]
const WARM_UP_SECONDS_MAX = 15
const BARE_BYTES = 3e9
const LAG_BYTES = 1200e6
const LAG_RECORD_BYTES = 1024
/** The background produce load in the consume benchmark: 40 MB/s. */
const WRITER = { batchRecords: 64, batchesPerSecond: 610 }
const WRITER_LEAD_MS = 500

const TARGETS = {
  throughput: { of: 'ratio', atLeast: 1.3 },
  cpu: { of: 'ratio', atMost: 0.5 },
} as const satisfies Record<string, Target>
/**
 * Performance targets for consuming large records. Their CPU target is in the `limit` benchmark suite,
 * relative to a minimal I/O server.
 */
const LARGE_RECORD_TARGETS = { throughput: TARGETS.throughput }
const LARGE_BYTES_MIN = 1024

/** Measures consume throughput from the page cache, and for a lagging consumer during writes. */
export const consumeSuite: Suite = { name: 'consume', title: 'Consume', run: runConsume }

async function runConsume(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  await withPeers(plan, {}, async (peers) => {
    for (const peer of peers) await warmUpRequests(plan, peer, 'consume')
    for (const size of SIZES) await measureSize(size, peers, plan, samples)
    if (!plan.isPublishedOnly) await measureLag(peers, plan, samples)
  })
  return { sections: sections(plan, samples) }
}

async function measureSize(
  { name, recordBytes, bytes }: (typeof SIZES)[number],
  peers: readonly RunningPeer[],
  plan: Plan,
  samples: Samples,
): Promise<void> {
  const topic = uniqueName('load')
  const recordCount = Math.ceil((bytes * plan.scale) / recordBytes)
  const read = async (peer: RunningPeer): Promise<number> =>
    await plan.load.consume({ bootstrap: peer.bootstrap, topic, recordCount, recordBytes })
  for (const peer of peers) {
    await peer.createTopic(topic, PARTITIONS)
    await plan.load.produce({ bootstrap: peer.bootstrap, topic, recordCount, recordBytes })
  }
  await settleDisk()
  for (const peer of peers) await warmUp(plan, [peer.pid], WARM_UP_SECONDS_MAX, () => read(peer))
  for (let run = 0; run < plan.runs; run++) {
    for (const peer of inRunOrder(plan, run, peers)) {
      const contender = peer.contender.name
      await sample(peer, samples, name, recordCount * recordBytes, async () => await read(peer))
      const bare = { topic, recordBytes, bytes: BARE_BYTES * plan.scale }
      if (!plan.isPublishedOnly)
        await sample(
          peer,
          samples,
          `${name}, bare fetches`,
          bare.bytes,
          async () => await fetchRaw(peer, bare),
        )
      plan.log(
        `  consume ${name}, run ${run + 1}, ${contender}: ` +
          `${samples.of(contender, `${name}: throughput`).at(-1)?.toFixed(0)} MB/s`,
      )
    }
  }
  for (const peer of peers) await peer.deleteTopic(topic)
}

/** Fetches without decoding records, so that the client is not the bottleneck. */
async function fetchRaw(
  peer: RunningPeer,
  { topic, bytes }: { topic: string; bytes: number },
): Promise<number> {
  const { seconds } = await runWireLoad({
    mode: 'fetch',
    port: peer.port,
    topic,
    partitions: PARTITIONS,
    connections: PARTITIONS,
    inFlight: PARTITIONS,
    partitionBytes: 1024 * 1024,
    bytes,
    from: [0],
  })
  return seconds
}

async function sample(
  peer: RunningPeer,
  samples: Samples,
  name: string,
  bytes: number,
  read: () => Promise<number>,
): Promise<void> {
  const cpuBefore = peer.cpuSeconds()
  const { result: seconds, jitPercent } = await withJitPercent([peer.pid], read)
  samples.add(peer.contender.name, `${name}: JIT`, jitPercent)
  const cpu = peer.cpuSeconds() - cpuBefore
  samples.add(peer.contender.name, `${name}: throughput`, bytes / seconds / 1e6)
  samples.add(peer.contender.name, `${name}: CPU`, cpu / (bytes / 1e9))
}

async function measureLag(peers: readonly RunningPeer[], plan: Plan, samples: Samples): Promise<void> {
  const recordCount = Math.ceil((LAG_BYTES * plan.scale) / LAG_RECORD_BYTES)
  for (let run = 0; run < plan.runs; run++) {
    for (const peer of inRunOrder(plan, run, peers)) {
      const topic = uniqueName('lag')
      const load = { bootstrap: peer.bootstrap, topic, recordCount, recordBytes: LAG_RECORD_BYTES }
      await peer.createTopic(topic, PARTITIONS)
      await plan.load.produce(load)
      await settleDisk()
      const writer = await WireLoad.prepare({
        mode: 'produce',
        port: peer.port,
        topic,
        partitions: PARTITIONS,
        connections: 1,
        inFlight: 100,
        recordBytes: LAG_RECORD_BYTES,
        ...WRITER,
      })
      writer.start()
      await sleep(WRITER_LEAD_MS)
      await sample(peer, samples, 'lagging group', recordCount * LAG_RECORD_BYTES, async () => {
        return await plan.load.consume(load)
      })
      await writer.stop()
      await peer.deleteTopic(topic)
    }
    plan.log(`  consume by a lagging group: run ${run + 1} of ${plan.runs}`)
  }
}

function sections(plan: Plan, samples: Samples): Section[] {
  const reference = plan.theirs?.name ?? 'Kafka'
  const rows = (name: string, targets: Partial<typeof TARGETS> = {}): Row[] => [
    {
      what: name,
      unit: 'MB/s',
      ours: samples.of(plan.ours.name, `${name}: throughput`),
      theirs: samples.of(reference, `${name}: throughput`),
      jitPercent: samples.of(reference, `${name}: JIT`),
      ...(targets.throughput !== undefined && { bars: [targets.throughput] }),
    },
    {
      what: `${name}, broker CPU`,
      unit: 's/GB',
      ours: samples.of(plan.ours.name, `${name}: CPU`),
      theirs: samples.of(reference, `${name}: CPU`),
      jitPercent: samples.of(reference, `${name}: JIT`),
      ...(targets.cpu !== undefined && { bars: [targets.cpu] }),
    },
  ]
  return [
    {
      title: 'By a client',
      reference,
      rows: [
        ...SIZES.flatMap(({ name, recordBytes }) =>
          rows(name, recordBytes < LARGE_BYTES_MIN ? TARGETS : LARGE_RECORD_TARGETS),
        ),
        ...rows('lagging group', LARGE_RECORD_TARGETS),
      ],
      notes: [
        `${PARTITIONS} partitions, all in the page cache, read from the start by a new group of one with the client's defaults; ` +
          'timed from the first record to the last. The lagging group reads a backlog of 1 KiB records while 40 MB/s are ' +
          'produced to the same partitions; broker CPU includes both loads.',
      ],
    },
    {
      title: 'Fetches without decoding',
      reference,
      rows: SIZES.flatMap(({ name }) => rows(`${name}, bare fetches`)),
      notes: [
        'The same data, fetched without decoding the records: 4 connections, each with one 1 MiB single-partition ' +
          'fetch in flight. This removes the client as a bottleneck.',
      ],
    },
  ]
}
