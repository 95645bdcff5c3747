import type { OutboxLookupResult, OutboxStatus } from '../../../sdk/javascript/src/generated/paths.ts'
import { sleep } from '../../base/timing.ts'
import { LOOKUP_ROWS_MAX } from '../../model/formats/outbox-rows.ts'
import { CliError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import { hasHttpStatus, nullIfNotFound } from '../common/http/broker-http-error.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import {
  DURABLE,
  LEASE_MS,
  type OutboxState,
  type OutboxTable,
  primaryKeyOf,
  printable,
} from './outbox-table.ts'
import { CREATED_MS, DATABASE_OID, IS_IN_DOUBT, ROW_ID, SET_IN_DOUBT } from './relay-queries.ts'

/** The options of `outbox resume` and `outbox reset`. Without `inDoubt`, rows in doubt stay in the table. */
export interface RecoveryOptions {
  readonly dryRun?: boolean
  readonly inDoubt?: 'apply' | 'delete'
}

interface StoredRow {
  readonly row_id: string
  readonly kind: string
  readonly target: string
  readonly created_ms: number
  readonly is_restored: boolean
  readonly is_in_doubt: boolean
}

/** `new` is a row that has certainly not been applied. */
type Finding = 'applied' | 'in_doubt' | 'new'
type Counts = Record<Finding, number>

const READ_PAGE = `
  SELECT ${ROW_ID} AS row_id, kind, target, ${CREATED_MS}::float AS created_ms, is_restored, ${IS_IN_DOUBT} IS TRUE AS is_in_doubt
  FROM millrace.outbox WHERE id > $1::bigint OR $1::bigint IS NULL ORDER BY id LIMIT ${LOOKUP_ROWS_MAX}`

const rowsIn = (keys: string, ids: string) =>
  `id = ANY(${keys}::bigint[]) AND ${ROW_ID} = ANY(${ids}::text[])`

/** Each of these changes is right on its own, so the command can be interrupted and repeated. */
const SETTLE_PAGE = `
  DELETE FROM millrace.outbox WHERE ${rowsIn('$1', '$2')};
  UPDATE millrace.outbox SET ${SET_IN_DOUBT} WHERE ${rowsIn('$3', '$4')} AND ${IS_IN_DOUBT} IS NOT TRUE;
  UPDATE millrace.outbox SET transaction_start = DEFAULT WHERE ${rowsIn('$5', '$6')} AND is_restored`

const DECIDE = {
  apply: `UPDATE millrace.outbox SET error = NULL, retry_at = NULL, transaction_start = DEFAULT WHERE ${rowsIn('$1', '$2')} AND ${IS_IN_DOUBT}`,
  delete: `DELETE FROM millrace.outbox WHERE ${rowsIn('$1', '$2')} AND ${IS_IN_DOUBT}`,
}

/** Makes this database the home of the outbox, unless the state has changed since it was read. */
const adopt = (assignments: string) => `${DURABLE}
  UPDATE millrace.outbox_state SET ${assignments}, relay = NULL, last_row_id = 0, database_oid = ${DATABASE_OID},
    server_start = pg_postmaster_start_time(), address = $3, transaction_start = DEFAULT
  WHERE id = $1 AND batch = $2 RETURNING id`

/**
 * Implements `outbox resume`: deletes the rows that the cluster has applied, sets aside those in doubt, and lets the
 * relay continue after the cluster's latest batch (ADR 124).
 */
export async function resumeOutbox(context: HttpContext, table: OutboxTable, options: RecoveryOptions) {
  const { http, io } = context
  const path = { outbox: (await table.state()).outbox }
  const known = await describeOutbox(http, path.outbox)
  // If a relay is running, a state that is read later has at least the cluster's batch.
  const state = await table.state()
  if (known === null && (state.batch > 0 || state.mayBeCopy))
    throw new CliError(
      `the cluster at ${http.address} does not know ${state.outbox}: check that address, or start again under a new ID with 'millrace outbox reset'`,
    )
  const next = known && (await positionAfterStop(context, known, state))
  if (next !== null) await table.awaitPrepared(io.environment)
  const counts = await settleRows(context, table, options, async (rows) => {
    const request = { params: { path }, body: { ids: rows.map((row) => row.row_id) } }
    const lookup = known ? (await http.POST('/v1/outboxes/{outbox}/lookup', request)).data : undefined
    return classifier(state, next !== null, lookup)
  })
  if (next !== null && !options.dryRun)
    await changeState(table, state, adopt('batch = $4, cluster_id = $5'), next.batch, next.clusterId)
  await finish(
    context,
    options,
    counts,
    next ? `resumed ${state.outbox}` : `the relay of ${state.outbox} needed no resume`,
  )
}

/** Resolves to null unless the cluster has a batch of the outbox. */
async function describeOutbox(http: HttpContext['http'], outbox: string): Promise<OutboxStatus | null> {
  const response = await http
    .GET('/v1/outboxes/{outbox}', { params: { path: { outbox } } })
    .catch(nullIfNotFound)
  return response === null || response.data.batch === null ? null : response.data
}

/**
 * Closes the cluster's latest batch, which fixes its result and changes no row. Returns the position at which the
 * database can continue, or null if a relay can already continue by itself.
 * @throws CliError if the relay of another database is active
 */
async function positionAfterStop({ http, io }: HttpContext, known: OutboxStatus, state: OutboxState) {
  const path = { outbox: known.id, batch: known.batch! }
  const isBehind = state.mayBeCopy || state.batch < path.batch
  // An active relay starts a later batch in this time, and the close then fails.
  if (isBehind) await sleep(io.environment, Math.max(0, LEASE_MS - known.last_contact_age_ms!))
  try {
    const { data } = await http.POST('/v1/outboxes/{outbox}/batches/{batch}/close', {
      params: { path },
      body: {},
    })
    if (!isBehind && (state.clusterId ?? data.cluster_id) === data.cluster_id) return null
    return { batch: Math.max(state.batch, path.batch + 1), clusterId: data.cluster_id }
  } catch (error) {
    if (!hasHttpStatus(error, 409)) throw error
    if (!isBehind) return null
    throw new CliError(
      `a relay is still applying rows of ${known.id} from ${known.database ?? 'another database'}. If this database is a copy, run 'millrace outbox reset'. If it replaces that one, stop that relay first`,
    )
  }
}

/** Returns the function that decides whether a row was applied. */
function classifier(state: OutboxState, isStopped: boolean, lookup?: OutboxLookupResult) {
  const applied = new Set(lookup?.applied)
  // The database has deleted the rows of all batches before its own.
  const isCovered = !isStopped || state.batch >= lookup!.remembered_from_batch
  return (row: StoredRow): Finding | null => {
    // These belong to a relay that is running, or will close their batch.
    if (!isStopped && !row.is_restored && !row.is_in_doubt) return null
    if (applied.has(row.row_id)) return 'applied'
    // Rows that were restored without the state may be of any age, or of another outbox.
    if (row.is_in_doubt || (row.is_restored && !state.isRestored)) return 'in_doubt'
    return isCovered || row.created_ms > lookup!.forgotten_until_ms ? 'new' : 'in_doubt'
  }
}

/** Implements `outbox reset`: gives the outbox a new ID. The cluster has no history for it, so every row is in doubt. */
export async function resetOutbox(context: HttpContext, table: OutboxTable, options: RecoveryOptions) {
  const {
    io: { environment },
    http,
  } = context
  const state = await table.state()
  if (state.relay !== null && !state.mayBeCopy) {
    await sleep(environment, LEASE_MS)
    if ((await table.state()).batch !== state.batch)
      throw new CliError(
        `relay ${printable(state.relay)} is applying the rows of this database, so it needs no reset. For rows in doubt, use 'millrace outbox resume'`,
      )
  }
  // At its old address, the database is probably the original, whose rows `resume` can classify.
  if (state.address === table.address && (await describeOutbox(http, state.outbox)) !== null)
    throw new CliError(
      `this database has the address at which the cluster knows ${state.outbox}, so it is not a copy: run 'millrace outbox resume'. To reset it anyway, delete the outbox from the cluster first`,
    )
  await table.awaitPrepared(environment)
  const counts = await settleRows(context, table, options, async () => () => 'in_doubt')
  const id = options.dryRun
    ? null
    : await changeState(table, state, adopt('id = DEFAULT, batch = 0, cluster_id = NULL'))
  await finish(
    context,
    options,
    counts,
    `${state.outbox} is now ${id} in this database; update any ACL that names the old ID`,
  )
}

async function changeState(
  table: OutboxTable,
  { outbox, batch }: OutboxState,
  sql: string,
  ...values: (string | number)[]
) {
  const { rows } = await table.query(sql, outbox, batch, table.address, ...values)
  if (rows.length === 0) throw new CliError('millrace.outbox_state changed meanwhile: run the command again')
  return rows[0].id as string
}

/** Lists the rows that were applied or are in doubt, page by page, and deletes them or sets them aside. */
async function settleRows(
  { output }: HttpContext,
  table: OutboxTable,
  { dryRun, inDoubt }: RecoveryOptions,
  classifierOf: (rows: readonly StoredRow[]) => Promise<(row: StoredRow) => Finding | null>,
): Promise<Counts> {
  const counts: Counts = { applied: 0, in_doubt: 0, new: 0 }
  for (let after: string | null = null; ; ) {
    const rows: StoredRow[] = (await table.query(READ_PAGE, after)).rows
    if (rows.length === 0) return counts
    const classify = await classifierOf(rows)
    const found = rows.flatMap((row) => ({ ...row, status: classify(row) }))
    const keysOf = (finding: Finding) => {
      const ids = found.filter(({ status }) => status === finding).map((row) => row.row_id)
      return [ids.map(primaryKeyOf), ids] as const
    }
    for (const { status } of found) if (status !== null) counts[status]++
    await output.list(
      found.filter(({ status }) => status === 'applied' || status === 'in_doubt').map(rowJson),
      {
        columns: (['id', 'status', 'kind', 'target', 'created_at'] as const).map((name) => ({
          title: name.toUpperCase().replace('_', ' '),
          value: (row) => row[name],
        })),
      },
    )
    if (!dryRun)
      await table.query(DURABLE + SETTLE_PAGE, ...keysOf('applied'), ...keysOf('in_doubt'), ...keysOf('new'))
    if (!dryRun && inDoubt) await table.query(DURABLE + DECIDE[inDoubt], ...keysOf('in_doubt'))
    if (rows.length < LOOKUP_ROWS_MAX) return counts
    after = primaryKeyOf(rows.at(-1)!.row_id)
  }
}

function rowJson({
  row_id: id,
  status,
  kind,
  target,
  created_ms: createdMs,
}: StoredRow & { status: Finding | null }) {
  return { id: primaryKeyOf(id), status, kind, target, created_at: new Date(createdMs).toISOString() }
}

/** Prints the result. @throws CliError if rows stay in doubt */
async function finish(
  { io }: HttpContext,
  { dryRun, inDoubt }: RecoveryOptions,
  counts: Counts,
  result: string,
) {
  const applied = formatCount(counts.applied, 'row')
  const doubtful = formatCount(counts.in_doubt, 'row')
  if (dryRun)
    return io.log(
      `dry run: would delete ${applied} that the cluster has applied, and find ${doubtful} in doubt`,
    )
  const decision = inDoubt ? [`${inDoubt === 'apply' ? 'released' : 'deleted'} ${doubtful} in doubt`] : []
  const deletion = counts.applied > 0 ? [`deleted ${applied} that the cluster has applied`] : []
  io.log([result, ...deletion, ...decision].join('; '))
  if (counts.in_doubt > 0 && !inDoubt)
    throw new CliError(
      `kept ${doubtful} in doubt, which may have been applied: delete any that must not be repeated, and run 'millrace outbox resume --in-doubt apply'. To delete them all, run 'millrace outbox resume --in-doubt delete'`,
    )
}
