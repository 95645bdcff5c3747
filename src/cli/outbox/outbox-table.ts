import { hostname } from 'node:os'
import pg from 'pg'
import type {
  FailedOutboxRow,
  OutboxBacklog,
  OutboxRow,
} from '../../../sdk/javascript/src/generated/paths.ts'
import type { Environment } from '../../base/environment.ts'
import { messageOf } from '../../base/errors.ts'
import { sleep } from '../../base/timing.ts'
import { REPORT_TEXT_LENGTH_MAX } from '../../model/formats/outbox-rows.ts'
import { CliError } from '../common/cli-error.ts'
import type { Database } from './database-url.ts'
import {
  FINISH_BATCH,
  HOLD_ROWS,
  POLL_ROWS,
  READ_BACKLOG,
  READ_PREPARED,
  READ_ROWS,
  READ_STATE,
  RELEASE_LINES,
  RELEASE_RETRIES,
  SET_IN_DOUBT,
} from './relay-queries.ts'

/** The batch that a relay may have sent, and whose applied rows are still in the table. */
export interface OutboxPosition {
  readonly outbox: string
  readonly batch: number
  /** Null until the first batch is closed. */
  readonly clusterId: string | null
  /** The relay that has advanced to this batch. Null if it has shut down. */
  readonly relay: string | null
  readonly lastRowId: string
  /** Identifies the server process. A pool can replace it between two statements. */
  readonly server: string
}

/** The row of `millrace.outbox_state`, compared with the server that has it now. */
export interface OutboxState extends OutboxPosition {
  /** The address at which a relay last used the database. */
  readonly address: string | null
  /** Whether the row was loaded from a dump. */
  readonly isRestored: boolean
  /** Whether the server has restarted or failed over since the last batch. */
  readonly isNewServer: boolean
  readonly mayBeCopy: boolean
}

/** The rows that no other row holds back, and the state in the same snapshot. */
export interface ReadyRows {
  readonly state: OutboxState
  readonly rows: OutboxRow[]
  /** When the newest of the rows was created, in ms since the Unix epoch. */
  readonly newestMs: number
  readonly hasRetries: boolean
  /** Whether the read has set rows aside, so that the next one can find others. */
  readonly hasMore: boolean
}

type Value = string | number | null | readonly (string | boolean)[]

/** A relay is replaced if the batch number stands still for this long. An idle relay advances it every 2 s. */
export const LEASE_MS = 6_000
const CONNECT_TIMEOUT_MS = 15_000
const STATEMENT_TIMEOUT_MS = 30_000
/** Below the default `deadlock_timeout`, so that the relay gives way before PostgreSQL aborts a restore or migration. */
const LOCK_TIMEOUT_MS = 500
const ERROR_LENGTH_MAX = 1_000
const PREPARED_POLL_MS = 100
const UNDEFINED_TABLE = '42P01'
const SETUP_HINT =
  'unless a restore is running, create it with: millrace outbox schema | psql "$DATABASE_URL"'

/**
 * Another role's function in the search path could replace a built-in one, and run as the relay. The table's statistics
 * are always out of date, so the planner must not choose a scan by them.
 */
const BEGIN = `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = ${STATEMENT_TIMEOUT_MS};
  SET LOCAL lock_timeout = ${LOCK_TIMEOUT_MS}; SET LOCAL search_path = pg_catalog, pg_temp;
  SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off;`
/** Names the session only if it is not pooled, because PgBouncer passes a name on. A pool reports a made-up process ID. */
const NAME_SESSION = `SELECT set_config('application_name', 'millrace outbox relay', false)
  WHERE pg_backend_pid() = $1 AND current_setting('application_name') = ''`
/** If a crash lost the commit, the relay would find that it has missed a batch, and stop. */
export const DURABLE = `SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off';`

/**
 * One connection to the outbox. It keeps nothing in its session, so it works through a transaction pool. Every method
 * rejects with a CliError, after which you must close the connection.
 */
export class OutboxTable {
  /** Identifies the database among its copies. A local address does so only together with this machine's name. */
  readonly address: string
  readonly #database: Database
  #client: pg.Client | undefined
  /** Why the session ended between two queries. The driver's error for the next query omits that. */
  #connectionError: Error | undefined
  /** The ordering key at which `releaseLines` continues. */
  #nextKey = ''

  constructor(database: Database) {
    this.#database = database
    this.address = database.isLocal ? `${database.address} (relay host ${hostname()})` : database.address
  }

  /** Runs `work` on a new connection, and closes that. */
  static async use<Result>(
    database: Database,
    work: (table: OutboxTable) => Promise<Result>,
  ): Promise<Result> {
    const table = new OutboxTable(database)
    return work(table).finally(() => table.close())
  }

  /** Ends the session without waiting for PostgreSQL, which may be unreachable. The next query opens a new one. */
  close(): void {
    this.#client?.end().catch(() => {})
    this.#client?.connection.stream.destroy()
    this.#client = undefined
  }

  async state(): Promise<OutboxState> {
    return this.#validState((await this.query(READ_STATE, this.address)).rows[0])
  }

  /** Returns whether there are probably ready rows. */
  async poll({ lastRowId }: OutboxPosition): Promise<boolean> {
    return (await this.query(POLL_ROWS, lastRowId)).rowCount !== 0
  }

  /**
   * Reads the oldest rows. It marks those behind a rejected or held row as held, so that no later read visits them.
   * It also sets aside rows that were loaded from a dump, unless they came with the state, which stops the relay.
   */
  async readRows(countMax: number): Promise<ReadyRows> {
    const { rows } = await this.query(READ_ROWS, this.address, countMax)
    const head = rows.find((row) => row.mark === 'state')
    const state = this.#validState(head && JSON.parse(head.body))
    const found = rows
      .filter((row) => row !== head)
      .sort((a, b) => Number.parseInt(a.id, 10) - Number.parseInt(b.id, 10))
    const keysOf = (mark: string) =>
      found.filter((row) => row.mark === mark).map((row) => primaryKeyOf(row.id))
    const restored = keysOf('restored')
    const held = keysOf('blocked')
    // A restored row holds back its ordering key only once it is set aside.
    const ready = restored.length > 0 ? [] : found.filter((row) => row.mark !== 'blocked')
    if (restored.length > 0 && !state.isRestored)
      await this.query(
        `UPDATE millrace.outbox SET ${SET_IN_DOUBT} WHERE id = ANY($1::bigint[]) AND is_restored`,
        restored,
      )
    if (held.length > 0) await this.query(HOLD_ROWS, held)
    return {
      state,
      rows: ready.map(({ id, kind, target, body, ordering_key: key, time_ms: createdMs }) => ({
        id,
        kind,
        target,
        body,
        ordering_key: key ?? undefined,
        ...(kind === 'job' && { age_ms: Math.max(0, head.time_ms - createdMs) }),
      })),
      newestMs: Math.max(0, ...ready.map((row) => Number(row.time_ms))),
      hasRetries: ready.some((row) => row.mark === 'retry'),
      hasMore: ready.length < found.length,
    }
  }

  /**
   * Atomically deletes a batch's applied rows, marks its failed rows, and claims the next batch for `position.relay`.
   * Resolves to null, and changes nothing, if the ID, the batch or the server has changed.
   */
  async finishBatch(
    position: OutboxPosition,
    applied: readonly string[],
    failed: readonly FailedOutboxRow[],
  ): Promise<OutboxPosition | null> {
    const { outbox, batch, clusterId, relay, server } = position
    const failedIds = failed.map(({ id }) => id)
    const { rows } = await this.query(
      DURABLE + FINISH_BATCH,
      outbox,
      batch,
      clusterId,
      applied.map(primaryKeyOf),
      applied,
      failedIds.map(primaryKeyOf),
      failed.map(({ error }) => printable(error, ERROR_LENGTH_MAX)),
      failed.map((row) => row.is_temporary),
      relay,
      this.address,
      failedIds,
      server,
    )
    return rows.length === 0
      ? null
      : { outbox, batch: batch + 1, clusterId, relay, server, lastRowId: rows[0].last_row_id }
  }

  /** Checks the next ordering keys for held rows whose rejected row an operator has deleted, and resumes them. */
  async releaseLines(): Promise<void> {
    this.#nextKey = (await this.query(RELEASE_LINES, this.#nextKey)).rows[0]?.ordering_key ?? ''
  }

  /** Makes up to one batch of rows ready whose retry is due. Returns whether there were any. */
  async releaseRetries(): Promise<boolean> {
    return (await this.query(RELEASE_RETRIES)).rowCount !== 0
  }

  async backlog(): Promise<OutboxBacklog> {
    // A role that may not see all rows must not report an empty table.
    await this.state()
    const backlog: OutboxBacklog = (await this.query(READ_BACKLOG)).rows[0]
    const rejections = backlog.rejections.map(({ error, rows }) => ({ error: printable(error), rows }))
    return { ...backlog, rejections }
  }

  /**
   * Waits until the transactions that are prepared now have ended. Their rows are invisible here, although the server
   * from which this one was copied may have committed them, and its relay applied them.
   */
  async awaitPrepared(environment: Environment): Promise<void> {
    const read = async () => (await this.query(READ_PREPARED)).rows.map((row) => row.virtualtransaction)
    let pending = await read()
    for (let waitedMs = 0; pending.length > 0; waitedMs += PREPARED_POLL_MS) {
      if (waitedMs >= LEASE_MS)
        this.#fail({
          message:
            'a prepared transaction has outbox rows: commit it or roll it back (see pg_prepared_xacts)',
        })
      await sleep(environment, PREPARED_POLL_MS)
      pending = (await read()).filter((id) => pending.includes(id))
    }
  }

  /**
   * Runs statements as one transaction, and returns the result of the last. It sends a single message, so a client that
   * hangs cannot leave the transaction open. Such a message has no parameters, so `$1` and so on become literals.
   */
  async query(sql: string, ...values: readonly Value[]): Promise<pg.QueryResult> {
    const text = sql.replace(/\$(\d+)/g, (_, number) => literal(values[number - 1]!))
    if (this.#client === undefined) await this.#connect()
    const results = await this.#client!.query(`${BEGIN}${text}; COMMIT`).catch(this.#fail)
    return (results as unknown as pg.QueryResult[]).at(-2)!
  }

  async #connect(): Promise<void> {
    this.#connectionError = undefined
    const config = {
      connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
      query_timeout: STATEMENT_TIMEOUT_MS + 5_000,
    }
    const client = await this.#database.connect(config).catch(this.#fail)
    this.#client = client.on('error', (error) => {
      if (client === this.#client) this.#connectionError ??= error
    })
    await this.query(NAME_SESSION, (client as { processID?: number }).processID ?? 0)
  }

  #validState(row: (OutboxState & { isReplica: boolean; seesAllRows: boolean }) | undefined): OutboxState {
    if (row === undefined) this.#fail({ message: `millrace.outbox_state has no row: ${SETUP_HINT}` })
    if (row.isReplica) this.#fail({ message: 'the server is a read-only replica: connect to the primary' })
    if (!row.seesAllRows)
      this.#fail({
        message: 'row security may hide rows of millrace.outbox: give this role a policy with USING (true)',
      })
    return row
  }

  readonly #fail: (error: { message: string; code?: string; detail?: string }) => never = (error) => {
    const hint =
      error.code === UNDEFINED_TABLE ? `: ${SETUP_HINT}` : error.detail ? ` (${printable(error.detail)})` : ''
    const cause = this.#connectionError ? messageOf(this.#connectionError) : error.message || error.code
    throw new CliError(`PostgreSQL at ${this.#database.address}: ${cause}${hint}`)
  }
}

/** The elements of an array must be printable ASCII, for which JSON and PostgreSQL use the same quoting. */
function literal(value: Value): string {
  if (value === null) return 'NULL'
  return pg.escapeLiteral(Array.isArray(value) ? `{${JSON.stringify(value).slice(1, -1)}}` : String(value))
}

/** Returns the `id` column of a row from its ID in a batch. */
export function primaryKeyOf(rowId: string): string {
  return rowId.split('.', 1)[0]!
}

/** An error can quote its row. The result is safe for a log, and for a `text` column in any encoding. */
export function printable(text: string, lengthMax = REPORT_TEXT_LENGTH_MAX): string {
  return text.slice(0, lengthMax).replace(/[^\x20-\x7e]/g, '?')
}
