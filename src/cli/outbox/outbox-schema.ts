import { ROW_BODY_BYTES_MAX } from '../../model/formats/outbox-rows.ts'

/**
 * The definition of the outbox in PostgreSQL 14 or later. Applying it again takes no lock that blocks an insert. It is
 * one statement without percent signs or single colons, so that migration tools pass it on unchanged.
 */
export const OUTBOX_SCHEMA = `DO $outbox$
DECLARE
  statement text;
  created regclass[];
  caller_path text = pg_catalog.current_setting('search_path');
BEGIN
  -- Keeps the functions of other roles out of the definition.
  PERFORM pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
  IF to_regclass('millrace.outbox') IS NULL THEN
    IF to_regnamespace('millrace') IS NULL THEN
      CREATE SCHEMA millrace;
      FOR statement IN
        SELECT DISTINCT 'REVOKE ALL ON SCHEMA millrace FROM ' || coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC')
        FROM pg_namespace, aclexplode(nspacl) WHERE nspname = 'millrace' AND grantee <> nspowner
      LOOP EXECUTE statement; END LOOP;
    END IF;

    -- A restore copies ordinary columns, but computes generated ones again. This function thus detects restored rows.
    -- It is declared immutable only because a generated column requires that.
    CREATE OR REPLACE FUNCTION millrace.is_restored(transaction_start timestamptz) RETURNS boolean
      LANGUAGE sql IMMUTABLE RETURN transaction_start <> now();
    GRANT EXECUTE ON FUNCTION millrace.is_restored TO PUBLIC;

    CREATE TABLE millrace.outbox (
      id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
      -- Your application sets these four columns.
      kind text NOT NULL CHECK (kind = ANY ('{job,webhook,record,counter}')),
      target varchar(255) NOT NULL,
      body json NOT NULL,
      ordering_key varchar(255),
      -- The relay sets these if a row is rejected. A row that is invalid or in doubt has an infinite retry_at.
      error text,
      attempts integer NOT NULL DEFAULT 0,
      retry_at timestamptz,
      -- The relay sets this while the row waits behind a rejected row with its ordering key.
      is_held boolean NOT NULL DEFAULT false,
      created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
      body_bytes integer GENERATED ALWAYS AS (octet_length(body::text)) STORED,
      -- Distinguishes two rows that get the same id, as they can after a failover or a restore.
      nonce uuid NOT NULL DEFAULT gen_random_uuid(),
      transaction_start timestamptz NOT NULL DEFAULT now(),
      is_restored boolean GENERATED ALWAYS AS (millrace.is_restored(transaction_start)) STORED,
      CONSTRAINT body_is_at_most_400_kib CHECK (octet_length(convert_to(body::text, 'UTF8')) <= ${ROW_BODY_BYTES_MAX}),
      -- In a database with another encoding, one character without a UTF-8 form would fail every read.
      CONSTRAINT names_are_utf8 CHECK (convert_to(concat(target, ' ', ordering_key), 'UTF8') IS NOT NULL)
    ) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, vacuum_truncate = false);
    CREATE INDEX outbox_ready ON millrace.outbox ((id + 0)) WHERE retry_at IS NULL AND NOT is_held;
    CREATE INDEX outbox_retries ON millrace.outbox (retry_at) WHERE retry_at IS NOT NULL;
    CREATE INDEX outbox_held ON millrace.outbox (ordering_key, id) WHERE retry_at IS NOT NULL OR is_held;
    CREATE INDEX outbox_targets ON millrace.outbox (target, retry_at) WHERE isfinite(retry_at);
    created = created || 'millrace.outbox'::regclass || 'millrace.outbox_id_seq'::regclass;
  END IF;

  IF to_regclass('millrace.outbox_state') IS NULL THEN
    -- One row, which only the millrace outbox commands may change.
    CREATE TABLE millrace.outbox_state (
      singleton boolean PRIMARY KEY DEFAULT true CHECK (singleton),
      id text NOT NULL DEFAULT 'outbox-' || gen_random_uuid(),
      batch bigint NOT NULL DEFAULT 0,
      cluster_id text,
      -- The active relay, and the last row that it has applied.
      relay text,
      last_row_id bigint NOT NULL DEFAULT 0,
      -- Where the outbox was last used. A relay stops if these show that the database may be a copy.
      database_oid oid NOT NULL,
      server_start timestamptz,
      address text,
      transaction_start timestamptz NOT NULL DEFAULT now(),
      is_restored boolean GENERATED ALWAYS AS (millrace.is_restored(transaction_start)) STORED
    );
    created = created || 'millrace.outbox_state'::regclass;
  END IF;

  -- Removes what ALTER DEFAULT PRIVILEGES has granted. A role that can insert a row acts as the relay's user.
  FOR statement IN
    SELECT DISTINCT 'REVOKE ALL ON millrace.' || relname || ' FROM '
      || coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC')
    FROM pg_class, aclexplode(relacl) WHERE oid = ANY (created) AND grantee <> relowner
  LOOP EXECUTE statement; END LOOP;

  IF NOT EXISTS (SELECT FROM millrace.outbox_state) THEN
    -- Existing rows may have been applied under an earlier ID, so they count as restored.
    UPDATE millrace.outbox SET transaction_start = '-infinity';
    INSERT INTO millrace.outbox_state (database_oid) SELECT oid FROM pg_database WHERE datname = current_database();
  END IF;
  PERFORM set_config('search_path', caller_path, true);
END $outbox$;`
