import { backoffMs } from '../base/backoff.ts'
import type { Environment } from '../base/environment.ts'
import { sleep } from '../base/timing.ts'
import { ClientError } from './client-error.ts'

/** The timeout and exponential backoff for retries. */
export interface RetryPolicy {
  /** How long to keep retrying, measured from the first attempt. After that, the last error is thrown. */
  readonly timeoutMs: number
  readonly backoffMs: number
  readonly backoffMsMax: number
}

export const DEFAULT_RETRY_POLICY: RetryPolicy = { timeoutMs: 30_000, backoffMs: 50, backoffMsMax: 1_000 }

/**
 * Calls `attempt`, and retries it after a retriable `ClientError` until the policy's timeout. Uses
 * exponential backoff with jitter, so clients that fail together do not retry together.
 */
export async function withRetries<T>(
  environment: Environment,
  policy: RetryPolicy,
  attempt: () => Promise<T>,
  isStopped: () => boolean = () => false,
): Promise<T> {
  const deadlineMs = environment.monotonicMs() + policy.timeoutMs
  for (let retryCount = 0; ; retryCount++) {
    try {
      return await attempt()
    } catch (error) {
      if (!(error instanceof ClientError) || !error.retriable || isStopped()) throw error
      const waitMs = backoff(policy, retryCount, environment.random())
      if (environment.monotonicMs() + waitMs > deadlineMs) throw error
      await sleep(environment, waitMs)
    }
  }
}

/**
 * Returns the delay in milliseconds before the next retry. It doubles with `retryCount`, which starts at 0.
 * `random`, in [0, 1), scales it to between 50% and 100%.
 */
export function backoff(policy: RetryPolicy, retryCount: number, random: number): number {
  return backoffMs(retryCount, policy.backoffMs, policy.backoffMsMax, random)
}
