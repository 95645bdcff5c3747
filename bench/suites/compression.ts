import { COMPRESSIONS, type Compression } from '../../src/protocol/record-batch.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { WireLoad } from '../load/wire-load.ts'
import type { ProduceTask } from '../load/wire-load-task-types.ts'
import { threadSeconds } from '../process-stats.ts'
import type { Row } from '../report/result.ts'
import type { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { contendersOf, type Plan, type Suite, type SuiteOutput, withPeers } from './suite.ts'

/** Record sizes for the compression benchmark. Batches are about 100 kB before compression. */
const SIZES = [
  { name: '100 B', recordBytes: 100, batchRecords: 1_000 },
  { name: '1 KiB', recordBytes: 1024, batchRecords: 100 },
] as const
type Size = (typeof SIZES)[number]

const PARTITIONS = 4
const CONNECTIONS = 4
const IN_FLIGHT = 32
const SECONDS = 3
const WARM_UP_SECONDS = 2

/**
 * Measures produce with compression. The broker decompresses batches to validate them, and stores them
 * unchanged.
 */
export const codecsSuite: Suite = { name: 'codecs', title: 'Codecs', run: runCodecs }

async function runCodecs(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  for (let run = 0; run < plan.runs; run++) {
    await withPeers(plan, {}, async (peers) => {
      for (const size of SIZES) {
        for (const codec of COMPRESSIONS) {
          for (const contender of contendersOf(plan, run)) {
            const peer = peers.find((candidate) => candidate.contender === contender)!
            await measure(peer, size, codec, WARM_UP_SECONDS * plan.scale, new Samples())
            await measure(peer, size, codec, SECONDS * plan.scale, samples)
            const rate = samples.of(contender.name, metricName(size, codec, 'rate')).at(-1)!
            plan.log(`  ${size.name}, ${codec}, run ${run + 1}, ${contender.name}: ${rate.toFixed(0)} MB/s`)
          }
        }
      }
    })
  }
  return { sections: [section(plan, samples)] }
}

async function measure(
  peer: RunningPeer,
  size: Size,
  codec: Compression,
  seconds: number,
  samples: Samples,
): Promise<void> {
  const topic = uniqueName('codec')
  await peer.createTopic(topic, PARTITIONS)
  const load = await WireLoad.prepare<ProduceTask>({
    mode: 'produce',
    port: peer.port,
    topic,
    partitions: PARTITIONS,
    connections: CONNECTIONS,
    inFlight: IN_FLIGHT,
    recordBytes: size.recordBytes,
    batchRecords: size.batchRecords,
    compression: codec,
  })
  const before = threadSeconds(peer.pid)
  load.start()
  await sleep(seconds * 1000)
  const { bytes, seconds: elapsed } = await load.stop()
  const cpu = threadSeconds(peer.pid) - before
  const { name } = peer.contender
  samples.add(name, metricName(size, codec, 'rate'), bytes / elapsed / 1e6)
  samples.add(name, metricName(size, codec, 'CPU'), cpu / (bytes / 1e9))
  await peer.deleteTopic(topic)
}

function metricName(size: Size, codec: Compression, what: 'rate' | 'CPU'): string {
  return `${size.name}, ${codec}: ${what}`
}

function section(plan: Plan, samples: Samples): SuiteOutput['sections'][number] {
  const kafka = plan.theirs?.name ?? 'Kafka'
  const figures = (measure: string): Pick<Row, 'ours' | 'theirs'> => ({
    ours: samples.of(plan.ours.name, measure),
    theirs: samples.of(kafka, measure),
  })
  const rows = SIZES.flatMap((size) =>
    COMPRESSIONS.flatMap((codec): Row[] => [
      {
        what: `${size.name}, ${codec}`,
        unit: 'MB/s',
        ...figures(metricName(size, codec, 'rate')),
        bars: [{ of: 'ratio', atLeast: 1 }],
      },
      {
        what: `${size.name}, ${codec}, broker CPU`,
        unit: 's/GB',
        ...figures(metricName(size, codec, 'CPU')),
        bars: [{ of: 'ratio', atMost: 1 }],
      },
    ]),
  )
  return {
    title: 'Produce by codec',
    reference: kafka,
    rows,
    notes: [
      'Batches of about 100 kB of log-like values are compressed in advance and reused, so the results reflect ' +
        `the broker. Sizes are before compression. ${CONNECTIONS} connections, ${PARTITIONS} partitions, ${IN_FLIGHT} batches in flight, acks=all; ` +
        'only Millrace fsyncs.',
    ],
  }
}
