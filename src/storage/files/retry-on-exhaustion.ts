import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { isResourceExhaustion } from './storage-error.ts'

/** The delay before retrying an operation that ran out of disk space or file descriptors. */
export const EXHAUSTION_RETRY_MS = 1000

/**
 * Retries `step` while it fails with ENOSPC or EMFILE. Rethrows any other error, and any error once
 * `isCancelled` returns true. Aborting `signal` ends the current delay early.
 */
export async function retryOnExhaustion(
  environment: Environment,
  step: () => Promise<void>,
  isCancelled: () => boolean,
  signal?: AbortSignal,
): Promise<void> {
  for (;;) {
    try {
      return await step()
    } catch (error) {
      if (!isResourceExhaustion(error) || isCancelled()) throw error
    }
    await sleep(environment, EXHAUSTION_RETRY_MS, signal)
  }
}
