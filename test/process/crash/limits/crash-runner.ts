import { seededRandom } from '../../../support/data/seeded-random.ts'
import { CrashingBroker, type MillraceCrashPlan } from '../crashing-broker.ts'
import type { Violation } from '../violations.ts'
import { startLimitWorkload } from './workload.ts'

interface LimitReport {
  readonly kills: number
  readonly completed: number
  readonly violations: readonly Violation[]
}

/**
 * The longest time under load between two kills. Long enough that much of the rate-limit usage is persisted
 * and must survive.
 */
const LOAD_MS_MAX = 5_000

/**
 * Kills a broker `rounds` times while clients check, set and delete limits. Only the last second of usage may
 * be lost, and the broker must log no errors.
 */
export async function runLimitRounds(plan: MillraceCrashPlan): Promise<LimitReport> {
  const random = seededRandom(plan.seed)
  const broker = await CrashingBroker.start(plan.directory)
  const limits = await startLimitWorkload(broker.workloadContext(random))
  try {
    await broker.killRepeatedly(plan, limits, { random, loadMsMax: LOAD_MS_MAX })
    await limits.settle()
    // A graceful stop may lose as much usage as a kill.
    await broker.restart()
    await limits.settle()
  } finally {
    limits.abandon()
    await broker.kill()
  }
  const violations = [...broker.loggedErrors, ...(await limits.check())]
  return { kills: broker.stopTimesMs.length - 2, completed: limits.completed, violations }
}
