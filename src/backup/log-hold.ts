import { rethrowAssertion } from '../base/assert.ts'
import type { Environment } from '../base/environment.ts'
import { PeriodicTask } from '../base/timing.ts'
import type { ClusterSnapshotApi } from './cluster-source.ts'

/** A quarter of the time after which a broker ends a hold. */
const RENEWAL_INTERVAL_MS = 15_000

/**
 * Delays the trimming of the brokers' state machine logs until the returned function is called. Errors are
 * ignored, because a backup detects a trimmed log when it reads.
 */
export async function holdLogs(
  api: ClusterSnapshotApi,
  environment: Environment,
): Promise<() => Promise<void>> {
  const id = environment.randomBytes(12).toString('hex')
  const setHeld = (isHeld: boolean) => api.setHold(id, isHeld).catch(rethrowAssertion)
  await setHeld(true)
  const renewals = new PeriodicTask(environment, RENEWAL_INTERVAL_MS, () => setHeld(true)).start()
  return async () => {
    if (renewals.isClosed) return
    renewals.close()
    await setHeld(false)
  }
}
