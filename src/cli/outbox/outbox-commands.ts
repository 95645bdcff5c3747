import { Option } from 'commander'
import type { Address } from '../../kafka-client/connection/address.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { parseHttpAddress } from '../common/option-parsers.ts'
import type { RecoveryOptions } from './outbox-recovery.ts'
import { OUTBOX_SCHEMA } from './outbox-schema.ts'
import { addOutboxStatusCommands } from './status-commands.ts'

interface DatabaseOptions {
  readonly database?: string
}

async function databaseOf({ io }: HttpContext, { database }: DatabaseOptions) {
  const { parseDatabaseUrl } = await import('./database-url.ts')
  return parseDatabaseUrl(database ?? io.variables['DATABASE_URL'] ?? '', io.variables)
}

async function runRelay(
  context: HttpContext,
  options: DatabaseOptions & { readonly metricsListener?: Address },
): Promise<void> {
  const database = await databaseOf(context, options)
  const { Relay } = await import('./relay.ts')
  const { serveRelayMetrics } = await import('./relay-metrics.ts')
  const relay = new Relay(context, database, context.interruptSignal())
  const { metricsListener } = options
  const server = metricsListener && (await serveRelayMetrics(context.io, metricsListener, relay, database))
  await relay.run().finally(() => server?.close().closeAllConnections())
}

function recoveryAction(name: 'resumeOutbox' | 'resetOutbox') {
  return async (context: HttpContext, options: DatabaseOptions & RecoveryOptions): Promise<void> => {
    const database = await databaseOf(context, options)
    const { OutboxTable } = await import('./outbox-table.ts')
    const recover = (await import('./outbox-recovery.ts'))[name]
    await OutboxTable.use(database, (table) => recover(context, table, options))
  }
}

async function runMigration(
  context: HttpContext,
  options: DatabaseOptions & { readonly schema: string },
): Promise<void> {
  const database = await databaseOf(context, options)
  const { OutboxTable } = await import('./outbox-table.ts')
  const { migrateTable } = await import('./migrate-table.ts')
  await OutboxTable.use(database, (table) => migrateTable(context, table, options.schema))
}

function withDatabaseOption(command: CliCommand): CliCommand {
  return withHttpOption(command).option(
    '--database <url>',
    'URL of the PostgreSQL primary (default: $DATABASE_URL)',
  )
}

function withRecoveryOptions(command: CliCommand): CliCommand {
  return withDatabaseOption(command)
    .option('--dry-run', 'list the rows, and change nothing')
    .addOption(
      new Option(
        '--in-doubt <action>',
        'what to do with rows that may have been applied (default: keep them)',
      ).choices(['apply', 'delete']),
    )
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
  withDatabaseOption(group.command('relay'))
    .description('apply each committed row of the outbox table exactly once')
    .option('--metrics-listener <host:port>', 'serve Prometheus metrics on this address', parseHttpAddress)
    .httpAction(runRelay)
    .details(
      'The relay runs until you interrupt it, and retries through outages of PostgreSQL and the cluster. Start a second one for failover: only one is active at a time.',
      'It works through a transaction pool, such as PgBouncer. The URL has one host. Its sslmode and sslrootcert, and the PG* variables, mean what they do in psql.',
    )
    .examples(
      'millrace outbox relay --database postgres://app@localhost/shop --metrics-listener 127.0.0.1:9640',
    )
  withRecoveryOptions(group.command('resume'))
    .description('continue after a restore or failover, without repeating a row')
    .httpAction(recoveryAction('resumeOutbox'))
    .details(
      'Lists the rows that the cluster has already applied, deletes them, and lets the relay continue. Run it after a restore or failover of PostgreSQL or of Millrace. The relay can keep running.',
      'A row is in doubt if it is older than what the cluster remembers. Such rows stay in the table, and the command exits with 1.',
    )
    .examples('millrace outbox resume --dry-run', 'millrace outbox resume')
  withRecoveryOptions(group.command('reset'))
    .description('give the outbox a new ID, for example in a copy of the database')
    .httpAction(recoveryAction('resetOutbox'))
    .details(
      'Use it in a copy such as staging, after the outbox was deleted from the cluster, or to move to another cluster. Every row in the table is then in doubt. If such rows stay, the command exits with 1.',
    )
    .examples('millrace outbox reset --in-doubt delete')
  withDatabaseOption(group.command('migrate'))
    .description('move the rows of a millrace_outbox table of format 12 to millrace.outbox')
    .option('--schema <name>', 'schema of the old table', 'public')
    .httpAction(runMigration)
    .details('Stop the old relay first. No row is lost or applied twice, and you can repeat the command.')
    .examples('millrace outbox migrate --database postgres://owner@localhost/shop')
  addOutboxStatusCommands(group)
}
