import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { OutboxBacklog } from '../../../sdk/javascript/src/generated/paths.ts'
import { messageOf } from '../../base/errors.ts'
import { withTimeout } from '../../base/timing.ts'
import { type Address, formatAddress } from '../../kafka-client/connection/address.ts'
import { CliError } from '../common/cli-error.ts'
import type { Io } from '../common/io/io.ts'
import { formatSamples } from '../common/io/metrics-text.ts'
import type { Database } from './database-url.ts'
import { OutboxTable } from './outbox-table.ts'
import type { Relay } from './relay.ts'

/** The metrics of `outbox relay`, with their help texts. */
export const RELAY_METRICS = {
  millrace_relay_active: '1 if this relay is applying rows, and 0 if it stands by or has failed to connect.',
  millrace_relay_oldest_row_age_seconds:
    'Age of the oldest row in the outbox table, or 0 if it is empty. +Inf if the table cannot be read.',
  millrace_relay_waiting_rows: 'Rows that are ready, or wait behind a rejected row with their ordering key.',
  millrace_relay_retrying_rows: 'Rows that were rejected temporarily.',
  millrace_relay_invalid_rows: 'Rows that are invalid or in doubt, and stay in the table until you act.',
  millrace_relay_applied_rows_total: 'Applied rows that this relay has deleted.',
  millrace_relay_failures_total: 'Failures of PostgreSQL or the cluster that made this relay reconnect.',
} as const

/** Below the default scrape timeout of Prometheus. */
const READ_TIMEOUT_MS = 5_000
/** Scrapes within this time share one scan of the table. */
const CACHE_MS = 1_000
const CONNECTIONS_MAX = 100

/** Serves a relay's metrics. It reads the table in its own session, so that the values are right while the relay hangs. */
export async function serveRelayMetrics(
  io: Io,
  address: Address,
  relay: Relay,
  database: Database,
): Promise<Server> {
  let reading: Promise<OutboxBacklog | null> | null = null
  const read = async () => {
    const backlog = await OutboxTable.use(database, (table) => table.backlog()).catch(() => null)
    io.environment.setTimer(CACHE_MS, () => {
      reading = null
    })
    return backlog
  }
  const server = createServer(async (_request, response) => {
    reading ??= read()
    const backlog = await withTimeout(io.environment, READ_TIMEOUT_MS, reading, null)
    response.setHeader('content-type', 'text/plain; version=0.0.4').end(formatMetrics(relay, backlog))
  })
  server.maxConnections = CONNECTIONS_MAX
  await once(server.listen(address.port, address.host || undefined), 'listening').catch((error) => {
    throw new CliError(`cannot serve metrics on ${formatAddress(address)}: ${messageOf(error)}`)
  })
  const { address: host, port } = server.address() as { address: string; port: number }
  io.log(`serving metrics at http://${formatAddress({ host, port })}/metrics`)
  return server
}

function formatMetrics(relay: Relay, backlog: OutboxBacklog | null): string {
  return formatSamples(RELAY_METRICS, {
    millrace_relay_active: Number(relay.isActive),
    millrace_relay_oldest_row_age_seconds: (backlog?.oldest_row_age_ms ?? Number.POSITIVE_INFINITY) / 1_000,
    millrace_relay_waiting_rows: backlog?.waiting,
    millrace_relay_retrying_rows: backlog?.retrying,
    millrace_relay_invalid_rows: backlog ? backlog.invalid + backlog.in_doubt : undefined,
    millrace_relay_applied_rows_total: relay.appliedCount,
    millrace_relay_failures_total: relay.failureCount,
  })
}
