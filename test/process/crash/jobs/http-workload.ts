import { JobWorkload } from '../../../support/checkers/job-workload.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { httpRequest, randomAddress } from '../http-request.ts'

/**
 * Creates the job workload for real brokers. Its filler jobs cause a checkpoint every few seconds.
 * Once `abandoned` fires, its requests never settle, which ends all retries.
 */
export function httpJobWorkload(http: readonly string[], abandoned?: AbortSignal): JobWorkload {
  const { random } = Math
  return new JobWorkload({
    pauseMs: 100,
    fillerBytes: 250_000,
    random,
    sleep,
    nowMs: Date.now,
    send({ method, path, body, idempotencyKey }) {
      if (abandoned?.aborted) return new Promise(() => {})
      const headers = idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey }
      return httpRequest(randomAddress(http, random), method, path, { headers, ...(body && { body }) })
    },
  })
}
