import pg from 'pg'
import type { FailedOutboxRow, OutboxRow } from '../../../sdk/javascript/src/generated/paths.ts'
import { messageOf } from '../../base/errors.ts'
import { BATCH_ROWS_MAX, ROW_BODY_BYTES_MAX } from '../../model/formats/outbox-rows.ts'
import { CliError } from '../common/cli-error.ts'

/** The batch that a relay may have sent, and whose applied rows are still in the table. */
export interface OutboxPosition {
  readonly outbox: string
  readonly batch: number
  /** Null until the first batch is closed. */
  readonly clusterId: string | null
}

/** The rows in the table. `waiting` includes those behind a rejected row with the same ordering key. */
export interface OutboxBacklog {
  readonly waiting: number
  readonly retrying: number
  readonly invalid: number
  readonly oldestAgeSeconds: number
}

/** A row that no other row holds back. `body` is null if it is too large. */
export type ReadyRow = Omit<OutboxRow, 'body'> & { readonly body: string | null; readonly isRetry: boolean }

/** PostgreSQL ends the session of a frozen or unreachable relay after this time, which frees the lock. */
export const SESSION_TIMEOUT_MS = 15_000
const STATEMENT_TIMEOUT_MS = 30_000
const RETRY_SECONDS_MAX = 30
const ERROR_LENGTH_MAX = 1_000
/** The first half of the advisory locks' keys: "mill" in ASCII, combined with the table's OID. */
const LOCK_CLASS = `(${0x6d696c6c} # 'millrace_outbox'::regclass::integer)`
/** A batch of retries has up to `RETRIES_PER_TARGET` rows for each of this many targets, before the oldest others. */
const RETRY_TARGETS_MAX = 100
const RETRIES_PER_TARGET = 50
const UNDEFINED_TABLE = '42P01'

/*
 * A lost or filtered deletion would repeat a row, so commits are synchronous and row security is an error. The table's
 * statistics are always out of date, so the planner must not choose a scan by them. The idle timeout cannot end a
 * session that is blocked in sending notifications to a frozen relay, but the TCP timeout can.
 */
const SESSION_SETTINGS = `
  SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off';
  SET row_security = off;
  SET default_transaction_isolation = 'read committed';
  SET enable_seqscan = off; SET enable_bitmapscan = off; SET enable_sort = off; SET jit = off;
  SET statement_timeout = ${STATEMENT_TIMEOUT_MS};
  SET tcp_user_timeout = ${SESSION_TIMEOUT_MS};
  SET idle_session_timeout = ${SESSION_TIMEOUT_MS}`

/** Any role can take any advisory lock, so a lock counts only if its holder could run a relay. */
const OTHER_RELAYS = `
  SELECT FROM pg_locks JOIN pg_stat_activity USING (pid)
  WHERE locktype = 'advisory' AND classid = ${LOCK_CLASS}::oid AND objsubid = 2
    AND datname = current_database() AND pid <> pg_backend_pid()
    AND (usename = session_user OR has_table_privilege(usesysid, 'millrace_outbox_state', 'UPDATE'))`

/**
 * Selects the rejected and held rows whose ordering key meets a condition. With `=` instead of `BETWEEN`, the planner
 * could scan the primary key.
 */
const blockingRows = (condition: string) => `
  SELECT id, ordering_key, is_held FROM millrace_outbox
  WHERE (retry_at IS NOT NULL OR is_held) AND ordering_key ${condition} ORDER BY ordering_key, id`

/**
 * The query has no cursor, so it also finds a row whose transaction commits late. `id + 0` selects the index that omits
 * rejected and held rows.
 */
const READ_ROWS = `
  SELECT id || '.' || nonce AS id, kind, target, ordering_key, attempts, is_blocked,
    CASE WHEN sent_bytes > 0 THEN body::text END AS body
  FROM (
    SELECT *, sum(sent_bytes) OVER (ORDER BY id) - sent_bytes AS bytes_before
    FROM (
      SELECT ready.*, head.id < ready.id AS is_blocked,
        CASE WHEN head.id < ready.id OR body_bytes > ${ROW_BODY_BYTES_MAX} THEN 0 ELSE body_bytes END AS sent_bytes
      FROM (SELECT * FROM millrace_outbox WHERE retry_at IS NULL AND NOT is_held ORDER BY id + 0 LIMIT $1) ready
      LEFT JOIN LATERAL (${blockingRows('BETWEEN ready.ordering_key AND ready.ordering_key')} LIMIT 1) head ON true
    ) oldest
  ) sized
  WHERE bytes_before < ${ROW_BODY_BYTES_MAX} ORDER BY sized.id`

/** Each applied row releases two held rows of its key. A line thus speeds up, and another rejection wastes little. */
const FINISH_BATCH = `
  WITH advanced AS (
    UPDATE millrace_outbox_state SET batch = batch + 1, cluster_id = $3 WHERE id = $1 AND batch = $2 RETURNING batch
  ), deleted AS (
    DELETE FROM millrace_outbox
    WHERE id = ANY($4::bigint[]) AND id || '.' || nonce = ANY($5::text[]) AND EXISTS (SELECT FROM advanced)
    RETURNING ordering_key
  ), released AS (
    UPDATE millrace_outbox SET is_held = false WHERE id = ANY(ARRAY(
      SELECT id FROM (SELECT ordering_key AS key, count(*) FROM deleted GROUP BY 1) line,
        LATERAL (${blockingRows('BETWEEN line.key AND line.key')} LIMIT 2 * line.count) following
      WHERE is_held))
  ), marked AS (
    UPDATE millrace_outbox stored
    SET error = failed.error, attempts = least(attempts, 1e9::integer) + 1, retry_at = CASE WHEN is_temporary
      THEN now() + least(2 ^ greatest(0, least(attempts, 10)), ${RETRY_SECONDS_MAX}) * interval '1 s' ELSE 'infinity' END
    FROM unnest($6::bigint[], $7::text[], $8::boolean[]) AS failed (id, error, is_temporary)
    WHERE stored.id = ANY($6::bigint[]) AND stored.id = failed.id AND EXISTS (SELECT FROM advanced)
  ) SELECT FROM advanced`

/** Releases the first row of each line whose rejected row is gone. Returns the key at which to continue, if any. */
const RELEASE_LINES = `
  WITH RECURSIVE heads AS (
    SELECT *, 1 AS step FROM (${blockingRows('>= $1')} LIMIT 1) head
    UNION ALL
    SELECT head.*, step + 1 FROM heads, LATERAL (${blockingRows('> heads.ordering_key')} LIMIT 1) head
    WHERE step < ${BATCH_ROWS_MAX}
  ), released AS (
    UPDATE millrace_outbox SET is_held = false WHERE id = ANY(ARRAY(SELECT id FROM heads WHERE is_held))
  ) SELECT ordering_key FROM heads WHERE step = ${BATCH_ROWS_MAX}`

/**
 * Targets take turns, so that the backlog of a full queue does not delay other retries. A retry that is further away
 * than the longest delay was set by a wrong clock.
 */
const RELEASE_RETRIES = `
  WITH RECURSIVE retries AS NOT MATERIALIZED (
    SELECT id, target, retry_at, body_bytes FROM millrace_outbox
  ), targets (name) AS (
    (SELECT target FROM retries WHERE isfinite(retry_at) ORDER BY target LIMIT 1)
    UNION ALL
    SELECT target FROM targets,
      LATERAL (SELECT target FROM retries WHERE isfinite(retry_at) AND target > name ORDER BY target LIMIT 1) later
  ), due AS (
    SELECT oldest.* FROM (SELECT name FROM targets LIMIT ${RETRY_TARGETS_MAX}) listed, LATERAL (
      SELECT * FROM retries WHERE isfinite(retry_at) AND target BETWEEN name AND name
      ORDER BY target, retry_at LIMIT ${RETRIES_PER_TARGET}) oldest
    WHERE retry_at <= now()
    UNION (SELECT * FROM retries WHERE retry_at <= now() ORDER BY retry_at LIMIT ${BATCH_ROWS_MAX})
    UNION (SELECT * FROM retries WHERE retry_at > now() + interval '${RETRY_SECONDS_MAX} s' AND retry_at < 'infinity'
      ORDER BY retry_at LIMIT ${BATCH_ROWS_MAX})
  ), sized AS (
    SELECT id, sum(body_bytes) OVER (ORDER BY turn, retry_at, id) - body_bytes AS bytes_before
    FROM (SELECT *, row_number() OVER (PARTITION BY target ORDER BY retry_at) AS turn FROM due) ranked
  ) UPDATE millrace_outbox SET retry_at = NULL WHERE id = ANY(ARRAY(
    SELECT id FROM sized WHERE bytes_before < ${ROW_BODY_BYTES_MAX} ORDER BY bytes_before LIMIT ${BATCH_ROWS_MAX}))`

const READ_BACKLOG = `
  SELECT count(*) FILTER (WHERE retry_at IS NULL)::float AS waiting,
    count(*) FILTER (WHERE retry_at < 'infinity')::float AS retrying,
    count(*) FILTER (WHERE retry_at = 'infinity')::float AS invalid,
    greatest(0, date_part('epoch', now()) - date_part('epoch', min(created_at))) AS "oldestAgeSeconds"
  FROM millrace_outbox`

/** One PostgreSQL session on the outbox. Every method rejects with a CliError, after which you must close it. */
export class OutboxTable {
  readonly #client: pg.Client
  /** Why the session ended between two queries. The driver's error for the next query omits that. */
  #connectionError: Error | undefined
  /** The ordering key at which `releaseLines` continues. */
  #nextKey = ''

  constructor(url: string) {
    this.#client = new pg.Client({
      connectionString: url,
      fallback_application_name: 'millrace outbox relay',
      connectionTimeoutMillis: SESSION_TIMEOUT_MS,
      query_timeout: STATEMENT_TIMEOUT_MS + 5_000,
    })
    this.#client.on('error', (error) => {
      this.#connectionError ??= error
    })
  }

  async connect(): Promise<void> {
    await this.#client.connect().catch(this.#fail)
    await this.#query(SESSION_SETTINGS)
  }

  /** Ends the session without waiting for PostgreSQL, which may be unreachable. */
  close(): void {
    this.#client.end().catch(() => {})
    this.#client.connection.stream.destroy()
  }

  /** Tries to become the active relay for the rest of the session. */
  async tryLock(): Promise<boolean> {
    const isAlone = async () => (await this.#query(OTHER_RELAYS)).rowCount === 0
    if (!(await isAlone())) return false
    // Another role could take a predictable key first.
    await this.#query(`SELECT pg_advisory_lock(${LOCK_CLASS}, (random() * 2e9)::integer)`)
    if (await isAlone()) return true
    await this.#query('SELECT pg_advisory_unlock_all()')
    return false
  }

  /** Calls `onChange` when a transaction has inserted rows, and when the session ends. */
  async listen(onChange: () => void): Promise<void> {
    this.#client.on('notification', onChange).on('error', onChange)
    await this.#query('LISTEN millrace_outbox')
  }

  async position(): Promise<OutboxPosition> {
    await this.#query('INSERT INTO millrace_outbox_state DEFAULT VALUES ON CONFLICT DO NOTHING')
    const sql = 'SELECT id AS outbox, batch::float, cluster_id AS "clusterId" FROM millrace_outbox_state'
    return (await this.#query(sql)).rows[0]
  }

  /** Reads the oldest rows. It marks those behind a rejected or held row as held, so that no later read visits them. */
  async readRows(countMax: number): Promise<{ rows: ReadyRow[]; heldCount: number }> {
    const rows: ReadyRow[] = []
    const held: string[] = []
    for (const row of (await this.#query(READ_ROWS, [countMax])).rows) {
      const { id, kind, target, body } = row
      if (row.is_blocked) held.push(primaryKeyOf(id))
      else
        rows.push({
          id,
          kind,
          target,
          body,
          ordering_key: row.ordering_key ?? undefined,
          isRetry: row.attempts > 0,
        })
    }
    if (held.length > 0)
      await this.#query('UPDATE millrace_outbox SET is_held = true WHERE id = ANY($1::bigint[])', [held])
    return { rows, heldCount: held.length }
  }

  /** Atomically deletes a batch's applied rows, marks its failed rows, and claims the next batch number. */
  async finishBatch(
    { outbox, batch, clusterId }: OutboxPosition,
    applied: readonly string[],
    failed: readonly FailedOutboxRow[],
  ): Promise<OutboxPosition> {
    const { rowCount } = await this.#query(FINISH_BATCH, [
      outbox,
      batch,
      clusterId,
      applied.map(primaryKeyOf),
      applied,
      failed.map(({ id }) => primaryKeyOf(id)),
      failed.map(({ error }) => printable(error)),
      failed.map((row) => row.is_temporary),
    ])
    if (rowCount !== 1) throw new CliError('another relay or an operator has changed millrace_outbox_state')
    return { outbox, batch: batch + 1, clusterId }
  }

  /** Checks the next ordering keys for held rows whose rejected row an operator has deleted, and resumes them. */
  async releaseLines(): Promise<void> {
    this.#nextKey = (await this.#query(RELEASE_LINES, [this.#nextKey])).rows[0]?.ordering_key ?? ''
  }

  /** Makes up to one batch of rows ready whose retry is due. Returns whether there were any. */
  async releaseRetries(): Promise<boolean> {
    return (await this.#query(RELEASE_RETRIES)).rowCount !== 0
  }

  async backlog(): Promise<OutboxBacklog> {
    return (await this.#query(READ_BACKLOG)).rows[0]
  }

  #query(sql: string, values?: unknown[]): Promise<pg.QueryResult> {
    return this.#client.query(sql, values).catch(this.#fail)
  }

  readonly #fail = (error: { code?: string }): never => {
    const { host, port, database } = this.#client
    const hint =
      error.code === UNDEFINED_TABLE ? ": create the tables with 'millrace outbox schema | psql'" : ''
    throw new CliError(
      `PostgreSQL at ${host}:${port}/${database}: ${messageOf(this.#connectionError ?? error) || error.code}${hint}`,
    )
  }
}

/** Returns the `id` column of a row from its ID in a batch. */
export function primaryKeyOf(rowId: string): string {
  return rowId.split('.', 1)[0]!
}

/** An error can quote its row. The result is safe for a log, and for a `text` column in any encoding. */
export function printable(error: string): string {
  return error.slice(0, ERROR_LENGTH_MAX).replace(/[^\x20-\x7e]/g, '?')
}
