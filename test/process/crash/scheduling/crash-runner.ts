import { serviceTopic } from '../../../../src/broker/metadata/internal-topics.ts'
import { RUN_MESSAGES_TOPIC } from '../../../../src/model/formats/service-records.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { clusterServer } from '../brokers-under-test.ts'
import { CrashingBroker, type MillraceCrashPlan } from '../crashing-broker.ts'
import { randomLeader } from '../random-leader.ts'
import type { Violation } from '../violations.ts'
import { startQueueRuns } from './queue-runs.ts'
import { DUE_TOPICS, type SchedulingWorkload, startSchedulingWorkload } from './workload.ts'

interface DueReport extends Pick<SchedulingWorkload, 'delayed' | 'aborted' | 'runs'> {
  readonly kills: number
  /** The jobs that schedules have enqueued. */
  readonly jobs: number
  readonly violations: readonly Violation[]
}

const BROKERS = 3
const LOAD_MS_MAX = 1_500

/**
 * Kills a leader among three brokers, or sometimes all, `rounds` times while delayed records and schedules
 * fire. Each must be delivered exactly once, and each run must appear once in the run history.
 */
export async function runSchedulingRounds(plan: MillraceCrashPlan): Promise<DueReport> {
  const random = seededRandom(plan.seed)
  const server = await clusterServer(plan.directory, {}, BROKERS, plan.seed, {
    choose: (bootstrap) =>
      randomLeader(bootstrap, [...DUE_TOPICS, serviceTopic('jobs'), RUN_MESSAGES_TOPIC], random),
  })
  const broker = await CrashingBroker.start(plan.directory, server)
  try {
    const queueRuns = await startQueueRuns(broker.workloadContext(random))
    const due = await startSchedulingWorkload(broker.workloadContext(random))
    try {
      await broker.killRepeatedly(plan, due, { random, loadMsMax: LOAD_MS_MAX })
      await Promise.all([due.settle(), queueRuns.settle()])
      const violations = [...(await due.check()), ...(await queueRuns.check())]
      const { delayed, aborted, runs } = due
      return {
        kills: broker.stopTimesMs.length,
        delayed,
        aborted,
        runs,
        jobs: queueRuns.completed,
        violations,
      }
    } finally {
      due.abandon()
      queueRuns.abandon()
    }
  } finally {
    await broker.stop()
  }
}
