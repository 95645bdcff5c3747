import { movesUnderWay, reassign } from '../../src/client/reassignments.ts'
import { uniqueName } from '../../test/support/names.ts'
import { openCluster } from '../../test/support/open-cluster.ts'
import { sleep } from '../../test/support/turns.ts'
import { startMillraceCluster } from '../peers/millrace.ts'
import type { Peer } from '../peers/peer.ts'
import { RunningCluster } from '../peers/running-cluster.ts'
import { settleDisk } from '../peers/running-peer.ts'
import { Samples } from './samples.ts'
import type { Plan, Suite, SuiteFindings } from './suite.ts'

const BROKERS = 3
const MOVED_PARTITIONS = 8
const LOADED_PARTITIONS = 6
const RECORD_BYTES = 1024
const MOVED_BYTES = 5e9
const WARM_UP_BYTES = 300e6
/** Written again and again as long as partitions move, and so many times before and after. */
const PIECE_BYTES = 200e6
const PIECES_ALONE = 5
const LOOK_MS = 100
/** Records that are written meanwhile, which would fill the disk if they stayed. */
const EXPIRING = { 'retention.bytes': '100000000', 'segment.bytes': '50000000', 'file.delete.delay.ms': '0' }
const EXPIRY = { 'log.retention.check.interval.ms': '2000' }

const ALONE = 'without'
const BESIDE = 'beside a move'

/** The suite of moves: what producers lose while partitions go from one broker to another. */
export const movesSuite: Suite = { name: 'moves', title: 'Partitions that are moved', run: runMoves }

async function runMoves(plan: Plan): Promise<SuiteFindings> {
  const samples = new Samples()
  for (let run = 0; run < plan.runs; run++) {
    plan.log(`moves: run ${run + 1} of ${plan.runs}`)
    const cluster = await RunningCluster.start(startExpiring, BROKERS, plan.directory)
    try {
      await measure(cluster, plan, samples)
    } finally {
      await cluster.remove()
      await settleDisk()
    }
  }
  const ours = (name: string) => samples.of(BESIDE, name)
  return {
    sections: [
      {
        title: 'Producers while 5 GB are moved',
        reference: ALONE,
        rows: [
          {
            what: '1 KiB, every broker has a replica',
            unit: 'MB/s',
            ours: ours('throughput'),
            theirs: samples.of(ALONE, 'throughput'),
            bars: [{ of: 'ratio', atLeast: 0.8 }],
          },
          { what: 'the move', unit: 's', ours: ours('move') },
        ],
        notes: [
          `${MOVED_BYTES / 1e9} GB in ${MOVED_PARTITIONS} partitions go from one of three brokers to another at the pace that brokers have by themselves, while producers write to another topic as fast ` +
            'as they can. Beside it what they write before and after. All brokers and the client share the machine.',
        ],
      },
    ],
  }
}

async function startExpiring(directory: string, count: number): Promise<readonly Peer[]> {
  return await startMillraceCluster(directory, count, EXPIRY)
}

async function measure(cluster: RunningCluster, plan: Plan, samples: Samples): Promise<void> {
  const { bootstrap } = cluster
  const moved = uniqueName('moved')
  const loaded = uniqueName('load')
  const produce = async (topic: string, bytes: number): Promise<number> => {
    const recordCount = Math.ceil((bytes * plan.scale) / RECORD_BYTES)
    const seconds = await plan.load.produce({ bootstrap, topic, recordBytes: RECORD_BYTES, recordCount })
    return (recordCount * RECORD_BYTES) / seconds / 1e6
  }
  await cluster.createTopic(moved, MOVED_PARTITIONS)
  await moveTo(bootstrap, moved, 1, async () => await sleep(LOOK_MS))
  await produce(moved, MOVED_BYTES)
  await cluster.createTopic(loaded, LOADED_PARTITIONS, EXPIRING)
  await produce(loaded, WARM_UP_BYTES)
  const alone: number[] = []
  const rest = async (): Promise<void> => {
    for (let piece = 0; piece < PIECES_ALONE; piece++) alone.push(await produce(loaded, PIECE_BYTES))
  }
  await rest()
  const pieces: number[] = []
  const startMs = performance.now()
  await moveTo(bootstrap, moved, 2, async () => {
    pieces.push(await produce(loaded, PIECE_BYTES))
  })
  const moveSeconds = (performance.now() - startMs) / 1000
  await rest()
  const [beside, without] = [meanRate(pieces), meanRate(alone)]
  samples.add(ALONE, 'throughput', without)
  samples.add(BESIDE, 'throughput', beside)
  samples.add(BESIDE, 'move', moveSeconds)
  plan.log(
    `  ${beside.toFixed(0)} MB/s beside a move of ${moveSeconds.toFixed(0)} s, ${without.toFixed(0)} before and after`,
  )
}

/** The mean of rates at which as many bytes were written each time. */
function meanRate(rates: readonly number[]): number {
  return rates.length / rates.reduce((sum, rate) => sum + 1 / rate, 0)
}

/** Has one broker alone have the partitions, and does `work` until it has. */
async function moveTo(
  bootstrap: string,
  topic: string,
  broker: number,
  work: () => Promise<void>,
): Promise<void> {
  const cluster = await openCluster(bootstrap)
  try {
    const wanted = Array.from({ length: MOVED_PARTITIONS }, (_, partition) => {
      return { topic, partition, replicas: [broker] }
    })
    for (const { error } of await reassign(cluster, wanted)) if (error !== null) throw error
    do await work()
    while ((await movesUnderWay(cluster)).length > 0)
  } finally {
    cluster.close()
  }
}
