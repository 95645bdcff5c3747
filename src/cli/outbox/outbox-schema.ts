/** The definition of the outbox in PostgreSQL 14 or later. Applying it again changes nothing. */
export const OUTBOX_SCHEMA = `CREATE TABLE IF NOT EXISTS millrace_outbox (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  -- Your application sets these four columns.
  kind text NOT NULL CHECK (kind IN ('job', 'webhook', 'record', 'counter')),
  target varchar(255) NOT NULL,
  body json NOT NULL,
  ordering_key varchar(255),
  -- The relay sets these if a row is rejected. An invalid row has an infinite retry_at.
  error text,
  attempts integer NOT NULL DEFAULT 0,
  retry_at timestamptz,
  -- The relay sets this while the row waits behind a rejected row with its ordering key.
  is_held boolean NOT NULL DEFAULT false,
  created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
  body_bytes integer GENERATED ALWAYS AS (octet_length(body::text)) STORED,
  -- Distinguishes two rows that get the same id, as they can after a restore.
  nonce integer NOT NULL DEFAULT (random() * 1e9)::integer,
  -- In a database with another encoding, one character without a UTF-8 form would fail every read.
  CHECK (convert_to(concat_ws(' ', target, body, ordering_key), 'UTF8') IS NOT NULL)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000);

CREATE INDEX IF NOT EXISTS millrace_outbox_ready ON millrace_outbox ((id + 0)) WHERE retry_at IS NULL AND NOT is_held;
CREATE INDEX IF NOT EXISTS millrace_outbox_retries ON millrace_outbox (retry_at) WHERE retry_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS millrace_outbox_held ON millrace_outbox (ordering_key, id)
  WHERE retry_at IS NOT NULL OR is_held;
CREATE INDEX IF NOT EXISTS millrace_outbox_targets ON millrace_outbox (target, retry_at) WHERE isfinite(retry_at);

-- The position of the relay, which inserts the only row.
CREATE TABLE IF NOT EXISTS millrace_outbox_state (
  singleton boolean PRIMARY KEY DEFAULT true CHECK (singleton),
  id text NOT NULL DEFAULT 'outbox-' || gen_random_uuid(),
  batch bigint NOT NULL DEFAULT 0,
  cluster_id text
);

-- Wakes the relay on commit. Without the trigger, a row waits for up to a second.
CREATE OR REPLACE FUNCTION millrace_outbox_notify() RETURNS trigger LANGUAGE plpgsql
  AS 'BEGIN NOTIFY millrace_outbox; RETURN NULL; END';
CREATE OR REPLACE TRIGGER millrace_outbox_notify AFTER INSERT ON millrace_outbox
  FOR EACH STATEMENT EXECUTE FUNCTION millrace_outbox_notify();`
