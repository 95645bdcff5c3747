import { seededRandom } from '../../../support/data/seeded-random.ts'
import type { CrashServer } from '../crash-runner.ts'
import { CrashingBroker, type MillraceCrashPlan } from '../crashing-broker.ts'
import type { Violation } from '../violations.ts'
import { startCounterWorkload } from './workload.ts'

interface CounterReport {
  readonly completed: number
  /** The number of completed requests that were replayed. */
  readonly repeated: number
  readonly violations: readonly Violation[]
}

const LOAD_MS_MAX = 1_500

/**
 * Kills a standalone broker, or brokers of `cluster`, `rounds` times under the counter workload. Every
 * increment must be applied exactly once.
 */
export async function runCounterRounds(
  plan: MillraceCrashPlan,
  cluster: CrashServer | null = null,
): Promise<CounterReport> {
  const random = seededRandom(plan.seed)
  const broker = await CrashingBroker.start(plan.directory, cluster)
  const counters = await startCounterWorkload(broker.workloadContext(random))
  try {
    await broker.killRepeatedly(plan, counters, { random, loadMsMax: LOAD_MS_MAX })
    await counters.settle()
    const violations = [...broker.loggedErrors, ...(await counters.check())]
    const { completed, repeated } = counters
    return { completed, repeated, violations }
  } finally {
    counters.abandon()
    await broker.kill()
  }
}
