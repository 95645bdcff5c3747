/* The statements with which a relay reads and changes the outbox. `OutboxTable` describes their results. */
import {
  BATCH_ROWS_MAX,
  REJECTIONS_MAX,
  REPORT_TEXT_LENGTH_MAX,
  ROW_BODY_BYTES_MAX,
} from '../../model/formats/outbox-rows.ts'

const RETRY_SECONDS_MAX = 30
/** A batch of retries has up to `RETRIES_PER_TARGET` rows for each of this many targets, before the oldest others. */
const RETRY_TARGETS_MAX = 100
const RETRIES_PER_TARGET = 50
/** A poll also covers this many IDs below the last applied one, for transactions that commit late. */
const LATE_IDS_MAX = 1_000

/** The ID of a row in the cluster. A failover or a restore can give the `id` column to another row. */
export const ROW_ID = "id || '.' || right(nonce::text, 11)"
/** When a row was created, in whole milliseconds since the Unix epoch. */
export const CREATED_MS = "ceil(least(greatest(date_part('epoch', created_at) * 1000, 0), 8e15))::bigint"
const SERVER = 'extract(epoch FROM pg_postmaster_start_time())::text'
export const DATABASE_OID = '(SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())'

const IN_DOUBT_ERROR =
  "'the row comes from a restore or a copy, and may have been applied: see millrace outbox resume'"
export const IS_IN_DOUBT = `(retry_at = 'infinity' AND error = ${IN_DOUBT_ERROR})`
/** The assignments that keep a row in the table until an operator decides. They also clear `is_restored`. */
export const SET_IN_DOUBT = `error = ${IN_DOUBT_ERROR}, retry_at = 'infinity', is_held = false, transaction_start = DEFAULT`

/** With a BEFORE UPDATE trigger, such as an audit trigger, every update computes `is_restored` again. This keeps its value. */
const KEEP_ORIGIN = 'transaction_start = CASE WHEN is_restored THEN transaction_start ELSE now() END'

/** Updates the rows whose IDs are in an array, except those that another transaction has locked. A later scan repeats it. */
const updateUnlocked = (assignment: string, ids: string) => `
  UPDATE millrace.outbox SET ${assignment}, ${KEEP_ORIGIN}
  WHERE id = ANY(ARRAY(SELECT id FROM millrace.outbox WHERE id = ANY(${ids}) FOR UPDATE SKIP LOCKED))`

export const HOLD_ROWS = updateUnlocked('is_held = true', '$1::bigint[]')

/** Row security is harmless only if it filters nothing. A hidden row would look idle, and a filtered deletion repeat it. */
const SEES_ALL_ROWS = `(NOT row_security_active('millrace.outbox'::regclass) OR (
  SELECT count(DISTINCT command) FILTER (WHERE polpermissive AND allows_all) = 3 AND bool_and(polpermissive OR allows_all)
  FROM pg_catalog.pg_policy, unnest('{r,w,d}'::"char"[]) command,
    LATERAL (SELECT pg_get_expr(polqual, polrelid) = 'true' AS allows_all) policy
  WHERE polrelid = 'millrace.outbox'::regclass AND polcmd IN (command, '*')
    AND EXISTS (SELECT FROM unnest(polroles) role WHERE role = 0 OR pg_has_role(role, 'USAGE'))))`

/**
 * `$1` is the relay's address of the database. A dump sets `is_restored`, and a template has another OID. A copy of the
 * files, which includes a promoted replica, runs in another server process. That is also true after a restart or a
 * failover, but then the address is the same.
 */
export const READ_STATE = `
  SELECT id AS outbox, batch::float, cluster_id AS "clusterId", relay, last_row_id::text AS "lastRowId", address,
    ${SERVER} AS server, is_restored AS "isRestored", server_start IS DISTINCT FROM pg_postmaster_start_time() AS "isNewServer",
    is_restored OR database_oid <> ${DATABASE_OID}
      OR (address <> $1 AND server_start <> pg_postmaster_start_time()) IS TRUE AS "mayBeCopy",
    pg_is_in_recovery() AS "isReplica", ${SEES_ALL_ROWS} AS "seesAllRows"
  FROM millrace.outbox_state`

/**
 * Deleted rows stay in the index while any transaction on the server is older. This poll skips them, and may therefore
 * miss a row. It only decides whether `READ_ROWS` runs earlier.
 */
export const POLL_ROWS = `
  SELECT FROM millrace.outbox WHERE retry_at IS NULL AND NOT is_held AND id + 0 > greatest($1::bigint, 0) - ${LATE_IDS_MAX}
  ORDER BY id + 0 LIMIT 1`

/**
 * Selects the rejected and held rows whose ordering key meets a condition. With `=` instead of `BETWEEN`, the planner
 * could scan the primary key.
 */
const blockingRows = (condition: string) => `
  SELECT id, ordering_key, is_held FROM millrace.outbox
  WHERE (retry_at IS NOT NULL OR is_held) AND ordering_key ${condition} ORDER BY ordering_key, id`

/**
 * Reads the state and up to `$2` rows in one snapshot. `time_ms` is the current time for the state, and the creation
 * time for a row. The query has no cursor, so it also finds a row whose transaction
 * commits late. `id + 0` selects the index that omits rejected and held rows. The result has no
 * guaranteed order, because a final sort would keep PostgreSQL from streaming it.
 */
export const READ_ROWS = `
  SELECT NULL AS id, NULL AS kind, NULL AS target, NULL AS ordering_key,
    to_json(state)::text AS body, 'state' AS mark, floor(date_part('epoch', now()) * 1000)::bigint AS time_ms
  FROM (${READ_STATE}) state
  UNION ALL
  SELECT ${ROW_ID}, kind, target, ordering_key, CASE WHEN is_blocked IS NOT TRUE THEN body::text END,
    CASE WHEN is_restored THEN 'restored' WHEN is_blocked THEN 'blocked' WHEN attempts > 0 THEN 'retry' END, ${CREATED_MS}
  FROM (
    SELECT *, sum(sent_bytes) OVER (ORDER BY id) - sent_bytes AS bytes_before
    FROM (
      SELECT ready.*, head.id < ready.id AS is_blocked, CASE WHEN head.id < ready.id THEN 0 ELSE body_bytes END AS sent_bytes
      FROM (SELECT * FROM millrace.outbox WHERE retry_at IS NULL AND NOT is_held ORDER BY id + 0 LIMIT $2) ready
      LEFT JOIN LATERAL (${blockingRows('BETWEEN ready.ordering_key AND ready.ordering_key')} LIMIT 1) head ON true
    ) oldest
  ) sized
  WHERE bytes_before < ${ROW_BODY_BYTES_MAX}`

/** Each applied row releases two held rows of its key. A line thus speeds up, and another rejection wastes little. */
export const FINISH_BATCH = `
  WITH advanced AS (
    UPDATE millrace.outbox_state
    SET batch = batch + 1, cluster_id = $3, relay = $9, address = $10, server_start = pg_postmaster_start_time(),
      last_row_id = coalesce((SELECT max(id) FROM unnest($4::bigint[]) id), last_row_id), ${KEEP_ORIGIN}
    WHERE id = $1 AND batch = $2 AND ${SERVER} = $12 AND ${SEES_ALL_ROWS} RETURNING last_row_id::text
  ), deleted AS (
    DELETE FROM millrace.outbox
    WHERE id = ANY($4::bigint[]) AND ${ROW_ID} = ANY($5::text[]) AND EXISTS (SELECT FROM advanced)
    RETURNING ordering_key
  ), following AS (
    SELECT id FROM (SELECT ordering_key AS key, count(*) FROM deleted GROUP BY 1) line,
      LATERAL (${blockingRows('BETWEEN line.key AND line.key')} LIMIT 2 * line.count) blocking
    WHERE is_held
  ), released AS (
    ${updateUnlocked('is_held = false', 'ARRAY(SELECT id FROM following)')}
  ), marked AS (
    UPDATE millrace.outbox
    SET ${KEEP_ORIGIN},
      error = failed.error, attempts = least(attempts, 1e9::integer) + 1, retry_at = CASE WHEN is_temporary
      THEN now() + least(2 ^ greatest(0, least(attempts, 10)), ${RETRY_SECONDS_MAX}) * interval '1 s' ELSE 'infinity' END
    FROM unnest($6::bigint[], $11::text[], $7::text[], $8::boolean[]) AS failed (key, row_id, error, is_temporary)
    WHERE id = ANY($6::bigint[]) AND id = key AND ${ROW_ID} = row_id AND EXISTS (SELECT FROM advanced)
  ) SELECT last_row_id FROM advanced`

/** Releases the first row of each line whose rejected row is gone. Returns the key at which to continue, if any. */
export const RELEASE_LINES = `
  WITH RECURSIVE heads AS (
    SELECT *, 1 AS step FROM (${blockingRows('>= $1')} LIMIT 1) head
    UNION ALL
    SELECT head.*, step + 1 FROM heads, LATERAL (${blockingRows('> heads.ordering_key')} LIMIT 1) head
    WHERE step < ${BATCH_ROWS_MAX}
  ), released AS (
    ${updateUnlocked('is_held = false', 'ARRAY(SELECT id FROM heads WHERE is_held)')}
  ) SELECT ordering_key FROM heads WHERE step = ${BATCH_ROWS_MAX}`

/**
 * Targets take turns, so that the backlog of a full queue does not delay other retries. A retry that is further away
 * than the longest delay was set by a wrong clock.
 */
export const RELEASE_RETRIES = `
  WITH RECURSIVE retries AS NOT MATERIALIZED (
    SELECT id, target, retry_at, body_bytes FROM millrace.outbox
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
  ), chosen AS (
    SELECT id FROM sized WHERE bytes_before < ${ROW_BODY_BYTES_MAX} ORDER BY bytes_before LIMIT ${BATCH_ROWS_MAX}
  ) ${updateUnlocked('retry_at = NULL', 'ARRAY(SELECT id FROM chosen)')}`

export const READ_BACKLOG = `
  SELECT count(*) FILTER (WHERE retry_at IS NULL)::float AS waiting,
    count(*) FILTER (WHERE retry_at < 'infinity')::float AS retrying,
    count(*) FILTER (WHERE retry_at = 'infinity' AND ${IS_IN_DOUBT} IS NOT TRUE)::float AS invalid,
    count(*) FILTER (WHERE ${IS_IN_DOUBT})::float AS in_doubt,
    CASE count(*) WHEN 0 THEN 0 ELSE
      least(greatest(1, floor((date_part('epoch', now()) - date_part('epoch', min(created_at))) * 1000)), 8e15)
    END AS oldest_row_age_ms,
    (SELECT coalesce(json_agg(reason), '[]') FROM (
      SELECT left(error, ${REPORT_TEXT_LENGTH_MAX}) AS error, count(*) AS rows FROM millrace.outbox
      WHERE retry_at IS NOT NULL AND error IS NOT NULL GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT ${REJECTIONS_MAX}) reason
    ) AS rejections
  FROM millrace.outbox`

/** The prepared transactions that have written to the outbox. Their locks have no process. */
export const READ_PREPARED = `
  SELECT virtualtransaction FROM pg_catalog.pg_locks
  WHERE pid IS NULL AND database = ${DATABASE_OID} AND relation = 'millrace.outbox'::regclass`
