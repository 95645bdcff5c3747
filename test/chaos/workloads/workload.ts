import { ClientError } from '../../../src/client/client-error.ts'
import type { Cluster } from '../../../src/client/cluster.ts'
import { sleep } from '../../support/turns.ts'

/** A client that repeats one operation during a chaos run and checks the results. */
export interface Workload {
  readonly name: string
  /** Creates the workload's topics. */
  prepare(): Promise<void>
  /** Runs one operation. Throws ClientError if the outcome is unknown; the caller then starts the next one. */
  step(): Promise<void>
  /** Checks every replica. Called while no step runs and no fault is active. */
  verify(): Promise<void>
}

/** The parts of a chaos run that a workload uses. */
export interface WorkloadContext {
  readonly client: Cluster
  readonly random: () => number
  /** Records a violated guarantee. */
  readonly report: (rule: string, detail: string) => void
}

/** The longest that a workload waits for the cluster: longer than the longest fault and the restart after it. */
export const PATIENCE_MS = 240_000
const POLL_MS = 200

/**
 * Calls `check` until it returns null. Returns its last complaint, or the message of its last ClientError, if that
 * does not happen within `timeoutMs`.
 */
export async function eventually(
  check: () => Promise<string | null>,
  timeoutMs: number,
): Promise<string | null> {
  const deadlineMs = performance.now() + timeoutMs
  for (;;) {
    const complaint = await check().catch((error: unknown) => {
      if (error instanceof ClientError) return error.message
      throw error
    })
    if (complaint === null || performance.now() > deadlineMs) return complaint
    await sleep(POLL_MS)
  }
}
