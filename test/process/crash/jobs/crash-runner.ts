import { sumBy } from '../../../../src/base/collections.ts'
import { serviceTopic } from '../../../../src/broker/metadata/internal-topics.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { resolveOffsets } from '../../../../src/kafka-client/consume/offset-lookup.ts'
import { partitionOfKey } from '../../../../src/state-machine/partition-of-key.ts'
import { DEAD_LETTER_TOPIC, type JobWorkload } from '../../../support/checkers/job-workload.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { clusterServer } from '../brokers-under-test.ts'
import { withStepTimeout } from '../cluster-load.ts'
import { CrashingBroker, type MillraceCrashPlan, progress } from '../crashing-broker.ts'
import { toAnyBroker } from '../http-request.ts'
import { randomLeader } from '../random-leader.ts'
import type { Violation } from '../violations.ts'
import { FULL_LOAD, httpJobWorkload, readDeadLetters } from './http-workload.ts'
import { WorkerProcesses } from './worker-processes.ts'

interface JobPlan extends MillraceCrashPlan {
  readonly brokers: number
  /** The brokers' entry script. Default: the local build. */
  readonly entry?: string | undefined
}

interface JobRunReport {
  readonly counts: Readonly<Record<string, number>>
  readonly violations: readonly Violation[]
}

const SERVICE_TOPIC = serviceTopic('jobs')
const PARTITION_COUNT = 4
const SETTINGS = { 'service.partitions': `jobs:${PARTITION_COUNT}` }
const LOAD_MS_MAX = 1_500
const POLL_MS = 500

/**
 * Kills a worker process and a broker in each of `rounds` rounds, under the job workload. In a cluster, the
 * broker is the leader of a partition of the job service or of the dead-letter topic.
 */
export async function runJobRounds(plan: JobPlan): Promise<JobRunReport> {
  const random = seededRandom(plan.seed)
  const kills = { leaderKills: 0, isLeaderSpared: false }
  const broker = await startBrokers(plan, random, kills)
  const abandonment = new AbortController()
  const load = { ...FULL_LOAD, fillerQueues: fillerQueues() }
  const workload = httpJobWorkload(toAnyBroker(broker.http), abandonment.signal, load)
  const workers = new WorkerProcesses(workload, random)
  const cluster = await openCluster(broker.bootstrap)
  try {
    await createTopic(broker.bootstrap, DEAD_LETTER_TOPIC, 1)
    await workload.createQueues()
    await workers.start()
    let isFinished = false
    const faults = injectFaults(plan, { broker, cluster, workers, workload, random, kills }).finally(() => {
      isFinished = true
    })
    const [logTrims] = await Promise.all([faults, workload.run(() => isFinished)])
    const { history } = workload
    if (history.violations().length === 0) await withStepTimeout('the queues drain', workload.drain())
    // If the drain found corrupt payloads, the dead letters may not parse, and that error would hide the finding.
    if (history.violations().length === 0) history.checkDeadLetters(await readDeadLetters(cluster, history))
    return {
      counts: {
        brokerKills: broker.stopTimesMs.length,
        leaderKills: kills.leaderKills,
        ...workers.counts,
        logTrims,
        ...history.counts,
      },
      violations: [...history.violations(), ...workers.violations, ...broker.loggedErrors],
    }
  } finally {
    abandonment.abort()
    cluster.close()
    await workers.stop()
    await broker.stop()
  }
}

/** Returns a queue name for each partition, so that every log is trimmed. The backlog's partition comes first. */
function fillerQueues(): string[] {
  const partitionOf = (queue: string): number => partitionOfKey(queue, PARTITION_COUNT)
  const names = Array.from({ length: 100 }, (_, index) => `filler${index}`)
  return Array.from({ length: PARTITION_COUNT }, (_, turn) => {
    const partition = (partitionOf('backlog') + turn) % PARTITION_COUNT
    return names.find((name) => partitionOf(name) === partition)!
  })
}

/** Counts the kills of the queues' leader. In the other rounds, only the dead-letter topic's leader is killed. */
interface Kills {
  leaderKills: number
  isLeaderSpared: boolean
}

async function startBrokers(plan: JobPlan, random: () => number, kills: Kills): Promise<CrashingBroker> {
  const { directory, brokers, seed, entry } = plan
  if (brokers === 1) return await CrashingBroker.start(directory, null, entry, SETTINGS)
  const server = await clusterServer(directory, SETTINGS, brokers, seed, {
    async choose(bootstrap) {
      const leader = await randomLeader(bootstrap, [SERVICE_TOPIC], random)
      const victim = random() < 2 / 3 ? leader : await randomLeader(bootstrap, [DEAD_LETTER_TOPIC], random)
      kills.isLeaderSpared = victim !== leader
      return victim
    },
    ...(entry !== undefined && { entryOf: () => entry }),
  })
  return await CrashingBroker.start(directory, server)
}

interface RunningTest {
  readonly broker: CrashingBroker
  readonly cluster: Cluster
  readonly workers: WorkerProcesses
  readonly workload: JobWorkload
  readonly random: () => number
  readonly kills: Kills
}

/** Runs the rounds, up to the first violation. Resolves to the number of rounds in which the log was trimmed. */
async function injectFaults(
  { rounds, log }: JobPlan,
  { broker, cluster, workers, workload: { history }, random, kills }: RunningTest,
): Promise<number> {
  const warmUp = async (): Promise<void> => {
    while ((await logStartOffset(cluster)) === 0 || history.counts.staleReports === 0) await sleep(POLL_MS)
  }
  await withStepTimeout('the log is trimmed and a stale report is sent', warmUp())
  const logStarts = new Set<number>()
  for (let round = 1; round <= rounds && history.violations().length === 0; round++) {
    await workers.injectFaults()
    logStarts.add(await logStartOffset(cluster))
    await sleep(random() * LOAD_MS_MAX)
    kills.isLeaderSpared = false
    await broker.killAndRestart(random)
    if (!kills.isLeaderSpared) kills.leaderKills++
    await progress(workers)
    log?.(`round ${round} of ${rounds}: ${history.counts.completions} jobs completed`)
  }
  return logStarts.size
}

/** Returns the sum of the start offsets of the service's partitions. */
async function logStartOffset(cluster: Cluster): Promise<number> {
  const start = { kind: 'earliest' } as const
  const queries = Array.from({ length: PARTITION_COUNT }, (_, partition) => ({
    topic: SERVICE_TOPIC,
    partition,
    start,
  }))
  return sumBy([...(await resolveOffsets(cluster, queries, 0)).values()], (offset) => offset)
}
