import type { Transport } from '../../../sdk/javascript/src/transport/transport.ts'
import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import type { Database } from './database-url.ts'
import { OutboxTable, printable } from './outbox-table.ts'

/** The state of a relay. One that stands by is not active and has no problem. */
export interface RelayStatus {
  /** Whether this relay holds the lease and has reached the cluster. */
  readonly isActive: boolean
  /** The error that keeps recurring. */
  readonly problem: string | null
  /** The ID of the outbox, once the relay has read it. */
  readonly outbox: string | null
}

const CHECK_MS = 250
const REPORT_MS = 5_000
/** Counting a large backlog takes at most a tenth of the time, as long as the cluster still gets a report in time. */
const PAUSE_FACTOR = 10
const PAUSE_MS_MAX = 20_000

/**
 * Reports the table's backlog and the relay's problem to the cluster, until `stopped` is aborted. It has a connection
 * of its own, so that counting rows does not delay a batch.
 */
export async function sendReports(
  relay: RelayStatus,
  database: Database,
  transport: Transport,
  environment: Environment,
  stopped: AbortSignal,
): Promise<void> {
  const table = new OutboxTable(database)
  stopped.addEventListener('abort', () => table.close())
  let last = { status: '', nextMs: 0 }
  for (; !stopped.aborted; await sleep(environment, CHECK_MS, stopped)) {
    const { isActive, problem, outbox } = relay
    const status = `${outbox} ${problem !== null}`
    const startMs = environment.monotonicMs()
    if (outbox === null || !(isActive || problem) || (status === last.status && startMs < last.nextMs))
      continue
    const backlog = await table.backlog().catch(() => void table.close())
    const pauseMs = Math.min(PAUSE_FACTOR * (environment.monotonicMs() - startMs), PAUSE_MS_MAX)
    last = { status, nextMs: startMs + Math.max(REPORT_MS, pauseMs) }
    const error = problem === null ? undefined : printable(problem)
    const body = { database: printable(database.address), error, backlog }
    // The relay logs its own failures to reach the cluster.
    await transport
      .call('put', '/v1/outboxes/{outbox}/report', { path: { outbox }, body }, { resend: 'as-is' })
      .catch(() => {})
  }
  table.close()
}
