import { ClientError } from '../../../../src/kafka-client/client-error.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { sleep } from '../../../support/runtime/wait.ts'

/** A client that repeats one operation during a chaos run and checks the results. */
export interface Workload {
  readonly name: string
  /** Creates the workload's topics. */
  prepare(): Promise<void>
  /**
   * Runs one operation. Throws ClientError if the outcome is unknown; the caller then starts the next one.
   */
  step(): Promise<void>
  /** Checks every replica. Called while no step runs and no fault is active. */
  verify(): Promise<void>
}

/** The parts of a chaos run that a workload uses. */
export interface WorkloadContext {
  readonly client: Cluster
  readonly random: () => number
  /** Configs for the topics that can be tiered. Empty unless the run has an archive. */
  readonly tieredConfigs: Readonly<Record<string, string>>
  /** Records a violated guarantee. */
  readonly report: (rule: string, detail: string) => void
}

/**
 * The longest that a workload waits for the cluster: longer than the longest fault and the restart after it.
 */
export const WAIT_MS_MAX = 240_000
const POLL_MS = 200

/**
 * Calls `check` until it returns null. On timeout, returns its last result or the message of its last
 * ClientError.
 */
export async function eventually(
  check: () => Promise<string | null>,
  timeoutMs: number,
): Promise<string | null> {
  const deadlineMs = performance.now() + timeoutMs
  for (;;) {
    const failure = await check().catch((error: unknown) => {
      if (error instanceof ClientError) return error.message
      throw error
    })
    if (failure === null || performance.now() > deadlineMs) return failure
    await sleep(POLL_MS)
  }
}
