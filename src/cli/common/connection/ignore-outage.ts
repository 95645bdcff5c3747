import { sleep } from '../../../base/timing.ts'
import { ClientError } from '../../../kafka-client/client-error.ts'
import { NOT_FOUND_ERRORS } from '../cli-error.ts'
import type { Io } from '../io/io.ts'

const RETRY_DELAY_MS = 500

/**
 * Returns a `catch` callback for a poll, which fails when an outage outlasts the client's retries. If the
 * command keeps running, the callback logs that error and returns no records. A deleted topic is not an outage.
 */
export function ignoreOutage(io: Io, keepsRunning = true): (error: unknown) => Promise<never[]> {
  return async (error) => {
    const isOutage = error instanceof ClientError && error.retriable && !NOT_FOUND_ERRORS.has(error.name)
    if (!keepsRunning || !isOutage) throw error
    io.log(`${error.message}; retrying`)
    await sleep(io.environment, RETRY_DELAY_MS)
    return []
  }
}
