import { listOngoingReassignments, reassign } from '../../src/kafka-client/reassignment/reassignments.ts'
import { openCluster } from '../../test/support/clients/connect-kafka-client.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import type { Peer } from '../systems/broker-under-test.ts'
import { startMillraceCluster } from '../systems/millrace.ts'
import { settleDisk } from '../systems/running-broker.ts'
import { RunningCluster } from '../systems/running-cluster.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const BROKERS = 3
const MOVED_PARTITIONS = 8
const LOADED_PARTITIONS = 6
const RECORD_BYTES = 1024
const MOVED_BYTES = 5e9
const WARM_UP_BYTES = 300e6
/**
 * Bytes per produce round. Rounds repeat throughout the reassignment, and `BASELINE_ROUNDS` times before and
 * after.
 */
const ROUND_BYTES = 200e6
const BASELINE_ROUNDS = 5
const POLL_INTERVAL_MS = 100
/** Short retention keeps the producer load from filling the disk. */
const EXPIRING = { 'retention.bytes': '100000000', 'segment.bytes': '50000000', 'file.delete.delay.ms': '0' }
const EXPIRY = { 'log.retention.check.interval.ms': '2000' }

const BASELINE = 'without'
const DURING_REASSIGNMENT = 'during reassignment'

/** Measures the impact of a partition reassignment on producer throughput. */
export const movesSuite: Suite = { name: 'moves', title: 'Partition reassignment', run: runMoves }

async function runMoves(plan: Plan): Promise<SuiteOutput> {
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
  const ours = (name: string) => samples.of(DURING_REASSIGNMENT, name)
  return {
    sections: [
      {
        title: 'Producers while 5 GB are moved',
        reference: BASELINE,
        rows: [
          {
            what: '1 KiB, every broker has a replica',
            unit: 'MB/s',
            ours: ours('throughput'),
            theirs: samples.of(BASELINE, 'throughput'),
            bars: [{ of: 'ratio', atLeast: 0.8 }],
          },
          { what: 'reassignment duration', unit: 's', ours: ours('move') },
        ],
        notes: [
          `${MOVED_BYTES / 1e9} GB in ${MOVED_PARTITIONS} partitions move between two of three brokers with the default throttle, while producers write to another topic as fast ` +
            'as they can. The reference is their throughput before and after. All brokers and the client share the machine.',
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
  await moveTo(bootstrap, moved, 1, async () => await sleep(POLL_INTERVAL_MS))
  await produce(moved, MOVED_BYTES)
  await cluster.createTopic(loaded, LOADED_PARTITIONS, EXPIRING)
  await produce(loaded, WARM_UP_BYTES)
  const baselineRates: number[] = []
  const measureBaseline = async (): Promise<void> => {
    for (let round = 0; round < BASELINE_ROUNDS; round++)
      baselineRates.push(await produce(loaded, ROUND_BYTES))
  }
  await measureBaseline()
  const rates: number[] = []
  const startMs = performance.now()
  await moveTo(bootstrap, moved, 2, async () => {
    rates.push(await produce(loaded, ROUND_BYTES))
  })
  const moveSeconds = (performance.now() - startMs) / 1000
  await measureBaseline()
  const during = meanRate(rates)
  const baseline = meanRate(baselineRates)
  samples.add(BASELINE, 'throughput', baseline)
  samples.add(DURING_REASSIGNMENT, 'throughput', during)
  samples.add(DURING_REASSIGNMENT, 'move', moveSeconds)
  plan.log(
    `  ${during.toFixed(0)} MB/s during a ${moveSeconds.toFixed(0)} s reassignment, ${baseline.toFixed(0)} before and after`,
  )
}

/**
 * Averages the throughput of produce rounds. Uses the harmonic mean, because every round writes the same
 * number of bytes.
 */
function meanRate(rates: readonly number[]): number {
  return rates.length / rates.reduce((sum, rate) => sum + 1 / rate, 0)
}

/** Reassigns all partitions to `broker`, and repeats `work` until the reassignment completes. */
async function moveTo(
  bootstrap: string,
  topic: string,
  broker: number,
  work: () => Promise<void>,
): Promise<void> {
  const cluster = await openCluster(bootstrap)
  try {
    const assignments = Array.from({ length: MOVED_PARTITIONS }, (_, partition) => {
      return { topic, partition, replicas: [broker] }
    })
    for (const { error } of await reassign(cluster, assignments)) if (error !== null) throw error
    do await work()
    while ((await listOngoingReassignments(cluster)).length > 0)
  } finally {
    cluster.close()
  }
}
