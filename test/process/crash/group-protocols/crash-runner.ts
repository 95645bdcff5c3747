import { systemEnvironment } from '../../../../src/base/environment.ts'
import { nodeNetwork } from '../../../../src/base/node-network.ts'
import { ClusterClient } from '../../../simulation/cluster/cluster-client.ts'
import { ConsumerGroupWorkload } from '../../../simulation/cluster/group-protocols/consumer-group-workload.ts'
import { ShareGroupWorkload } from '../../../simulation/cluster/group-protocols/share-group-workload.ts'
import {
  GROUP_SETTINGS,
  type GroupWorkload,
  type WorkloadContext,
} from '../../../simulation/cluster/group-protocols/workload.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { clusterServer, kafkaServer, standaloneServer } from '../brokers-under-test.ts'
import type { CrashServer } from '../crash-runner.ts'
import { CrashingBroker, type MillraceCrashPlan, progress } from '../crashing-broker.ts'
import { randomLeader } from '../random-leader.ts'
import type { Violation } from '../violations.ts'

interface GroupCrashPlan extends MillraceCrashPlan {
  readonly brokers: number
  /** Whether to run against Kafka 4.3, which has no dead-letter topics, to validate the checkers. */
  readonly isKafka: boolean
  /** The broker's entry script. Default: the local build. */
  readonly entry?: string
}

const PAUSE_MS = 20
const LOAD_MS_MAX = 3_000
const FINISH_MS_MAX = 120_000
/** With one partition, the leader of `__consumer_offsets` is the coordinator of every group. */
const SETTINGS = { ...GROUP_SETTINGS, 'offsets.topic.num.partitions': '1' }
const KILLED_TOPICS = ['jobs', 'tasks', 'dlq.jobs', '__consumer_offsets', '__millrace_share_state']

/**
 * Kills a leader, or sometimes all brokers, `rounds` times under a consumer group and two share groups. Every
 * group must make progress between two kills. Stops at the first violation.
 */
export async function runGroupRounds(plan: GroupCrashPlan): Promise<readonly Violation[]> {
  const random = seededRandom(plan.seed)
  const broker = await CrashingBroker.start(plan.directory, await createServer(plan, random))
  const context = new ProcessContext(broker.bootstrap, Math.min(3, plan.brokers), random)
  const workloads = [
    new ConsumerGroupWorkload(context),
    new ShareGroupWorkload(context, { hasDeadLetters: false }),
    ...(plan.isKafka ? [] : [new ShareGroupWorkload(context, { hasDeadLetters: true })]),
  ]
  const allProgress = () => context.unlessFailed(Promise.all(workloads.map(progress)))
  try {
    await allProgress()
    for (let round = 1; round <= plan.rounds; round++) {
      await sleep(random() * LOAD_MS_MAX)
      await broker.killAndRestart(random)
      await allProgress()
      plan.log?.(
        `round ${round} of ${plan.rounds}: ${workloads.map(({ completed }) => completed).join(' + ')} operations`,
      )
    }
    await context.unlessFailed(Promise.all(workloads.map(finishInTime)))
    for (const [event, count] of context.counts) plan.log?.(`${count} × ${event}`)
    return broker.loggedErrors
  } catch (error) {
    return [{ rule: 'groups', detail: String(error) }]
  } finally {
    context.isStopped = true
    await broker.stop()
  }
}

async function createServer(plan: GroupCrashPlan, random: () => number): Promise<CrashServer> {
  const { directory, brokers, seed, entry } = plan
  if (plan.isKafka) return await kafkaServer(directory, SETTINGS)
  if (brokers === 1)
    return standaloneServer(directory, SETTINGS, entry === undefined ? undefined : [process.execPath, entry])
  return await clusterServer(directory, SETTINGS, brokers, seed, {
    choose: (bootstrap) => randomLeader(bootstrap, KILLED_TOPICS, random),
    ...(entry !== undefined && { entryOf: () => entry }),
  })
}

async function finishInTime(workload: GroupWorkload): Promise<void> {
  const isLate = await Promise.race([workload.finish(), sleep(FINISH_MS_MAX).then(() => true)])
  if (isLate) throw new Error(`${workload.status} takes longer than ${FINISH_MS_MAX / 1000} s`)
}

/** Runs the cluster simulator's model clients on real sockets and clocks. */
class ProcessContext implements WorkloadContext {
  readonly pauseMs = PAUSE_MS
  readonly hasDiskDamage = false
  readonly replicas: number
  readonly counts = new Map<string, number>()
  /** Once set, no client wakes from its next sleep. */
  isStopped = false
  readonly #bootstrap: readonly string[]
  readonly #random: () => number
  readonly #tasks: Promise<void>[] = []

  constructor(bootstrap: string, replicas: number, random: () => number) {
    this.#bootstrap = bootstrap.split(',')
    this.replicas = replicas
    this.#random = random
  }

  newClient(): ClusterClient {
    const process = {
      ...systemEnvironment,
      random: seededRandom(Math.floor(this.#random() * 2 ** 31)),
      sleep: (ms: number) => (this.isStopped ? new Promise<void>(() => {}) : sleep(ms)),
    }
    return new ClusterClient(process, nodeNetwork, this.#bootstrap, () => {})
  }

  spawn(work: Promise<void>): void {
    this.#tasks.push(work)
  }

  countEvent(description: string): void {
    this.counts.set(description, (this.counts.get(description) ?? 0) + 1)
  }

  /** Waits for `work`, but rejects as soon as a client has failed. */
  async unlessFailed(work: Promise<unknown>): Promise<void> {
    await Promise.race([Promise.all(this.#tasks).then(() => work), work])
  }
}
