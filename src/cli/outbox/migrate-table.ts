import pg from 'pg'
import { BATCH_ROWS_MAX } from '../../model/formats/outbox-rows.ts'
import { CliError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { DURABLE, type OutboxTable, primaryKeyOf, printable } from './outbox-table.ts'

/** The batch number of an old table whose last batch is settled. The cluster rejects it, which stops any old relay. */
const RETIRED = -1
const COLUMNS = 'kind, target, body, ordering_key, error, attempts, retry_at, is_held, created_at'

/**
 * Implements `outbox migrate`: moves the rows of a format 12 table, `millrace_outbox`, to `millrace.outbox`. It first
 * closes the old relay's last batch and deletes its applied rows. Each step is atomic, so the command can be repeated.
 */
export async function migrateTable({ http, output }: HttpContext, table: OutboxTable, schema: string) {
  const rows = `${pg.escapeIdentifier(schema)}.millrace_outbox`
  // Fails unless the new tables exist.
  await table.state()
  const [old] = (await table.query(`SELECT id, batch::float, cluster_id FROM ${rows}_state`)).rows
  if (old !== undefined && old.batch !== RETIRED) {
    const { data } = await http.POST('/v1/outboxes/{outbox}/batches/{batch}/close', {
      params: { path: { outbox: old.id, batch: old.batch } },
      body: old.cluster_id === null ? {} : { cluster_id: old.cluster_id },
    })
    const retire = `${DURABLE}
      WITH retired AS (UPDATE ${rows}_state SET batch = ${RETIRED} WHERE id = $1 AND batch = $2 RETURNING id),
      applied AS (
        DELETE FROM ${rows}
        WHERE id = ANY($3::bigint[]) AND id || '.' || nonce = ANY($4::text[]) AND EXISTS (SELECT FROM retired)
      ) SELECT id FROM retired`
    const retired = await table.query(retire, old.id, old.batch, data.applied.map(primaryKeyOf), data.applied)
    if (retired.rowCount === 0)
      throw new CliError('the old relay is running: stop it, and run the command again')
  }
  const movePage = `${DURABLE}
    WITH page AS (
      DELETE FROM ${rows} WHERE id = ANY(ARRAY(SELECT id FROM ${rows} ORDER BY id LIMIT ${BATCH_ROWS_MAX})) RETURNING *
    ) INSERT INTO millrace.outbox (${COLUMNS}) SELECT ${COLUMNS} FROM page ORDER BY id`
  let moved = 0
  for (let count = -1; count !== 0; moved += count) count = (await table.query(movePage)).rowCount!
  const advice = old ? `; unregister the old outbox with 'millrace outbox delete ${printable(old.id)}'` : ''
  await output.data({ moved, old_id: old?.id ?? null }, `moved ${formatCount(moved, 'row')}${advice}`)
}
