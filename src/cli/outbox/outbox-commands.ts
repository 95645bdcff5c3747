import type { Address } from '../../kafka-client/connection/address.ts'
import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { parseHttpAddress } from '../common/option-parsers.ts'
import { OUTBOX_SCHEMA } from './outbox-schema.ts'

interface RelayOptions {
  readonly database?: string
  readonly metricsListener?: Address
}

async function runRelay(context: HttpContext, { database, metricsListener }: RelayOptions): Promise<void> {
  const { io } = context
  const url = database ?? io.variables['DATABASE_URL'] ?? ''
  // The message must not repeat the URL, which can contain a password.
  if (!/^postgres(ql)?:\/\//.test(url) || !URL.canParse(url.replace('@/', '@localhost/')))
    throw usageError(
      'set --database or DATABASE_URL to a URL such as postgres://user:password@host:5432/database',
    )
  const { Relay } = await import('./relay.ts')
  const { serveRelayMetrics } = await import('./relay-metrics.ts')
  const relay = new Relay(context, url, context.interruptSignal())
  const server = metricsListener && (await serveRelayMetrics(io, metricsListener, relay, url))
  await relay.run().finally(() => server?.close().closeAllConnections())
}

/** Registers the `outbox` command and its subcommands. */
export function addOutboxCommands(program: CliCommand): void {
  const group = program
    .command('outbox')
    .description('apply jobs, events, records and increments from PostgreSQL transactions')
  group
    .command('schema')
    .description('print the SQL that creates the outbox table in PostgreSQL')
    .localAction(({ output }) => output.data({ sql: OUTBOX_SCHEMA }, OUTBOX_SCHEMA))
    .examples('millrace outbox schema | psql "$DATABASE_URL"')
  withHttpOption(group.command('relay'))
    .description('apply each committed row of the outbox table exactly once')
    .option('--database <url>', 'URL of the PostgreSQL primary (default: $DATABASE_URL)')
    .option('--metrics-listener <host:port>', 'serve Prometheus metrics on this address', parseHttpAddress)
    .httpAction(runRelay)
    .details(
      'The relay runs until you interrupt it, and retries through outages of PostgreSQL and the cluster. Start a second one for failover: only one is active at a time.',
      'Connect directly or through a session pool, not a transaction pool. PGPASSWORD and the other PG* variables supply what the URL omits.',
    )
    .examples(
      'millrace outbox relay --database postgres://app@localhost/shop --metrics-listener 127.0.0.1:9640',
    )
}
