import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, expect, it, type TestContext, vi } from 'vitest'
import { serviceTopic } from '../../src/broker/metadata/internal-topics.ts'
import { parseDatabaseUrl } from '../../src/cli/outbox/database-url.ts'
import { OUTBOX_SCHEMA } from '../../src/cli/outbox/outbox-schema.ts'
import { OutboxTable } from '../../src/cli/outbox/outbox-table.ts'
import { ROW_ID } from '../../src/cli/outbox/relay-queries.ts'
import { resolveOffsets } from '../../src/kafka-client/consume/offset-lookup.ts'
import { ROW_BODY_BYTES_MAX } from '../../src/model/formats/outbox-rows.ts'
import { FORMAT_12, readReleaseFile, recordedVersions } from '../compatibility/releases.ts'
import { INSERT_ROWS, numberedRow, ROW_KINDS, type Row, TARGET } from '../support/checkers/outbox-effects.ts'
import { openCluster } from '../support/clients/connect-kafka-client.ts'
import { findPgBouncer, findPostgres } from '../support/clients/external-clients.ts'
import { spawnRelay } from '../support/clients/relay-process.ts'
import {
  createOutbox,
  documented,
  eventually,
  logged,
  OutboxBroker,
  openOutbox,
  relayMetrics,
} from '../support/fixtures/outbox-fixture.ts'
import { Child } from '../support/runtime/child-process.ts'
import { builtFile, packageRoot } from '../support/runtime/package-root.ts'
import { PgBouncer, Postgres, postgresProgram } from '../support/runtime/postgres.ts'

const DAY_MS = 86_400_000
const HELD = { error: null, retry_at: null }

const invalid = (error: RegExp) => ({
  error: expect.stringMatching(error),
  retry_at: Number.POSITIVE_INFINITY,
})
const retrying = (error: RegExp) => ({ error: expect.stringMatching(error), retry_at: expect.any(Date) })
const range = (length: number) => Array.from({ length }, (_, index) => index)
const job = (number: number, key?: string) => numberedRow('job', number, key)
const eachKind = (first: number) => ROW_KINDS.map((kind, index) => numberedRow(kind, first + index, 'a'))
const largeJob = (bodyBytes: number): Row => ({
  ...job(0),
  body: { payload: 'x'.repeat(bodyBytes - '{"payload":""}'.length) },
})

// Each test runs a broker in this process, and several other processes. More at once only starve each other.
vi.setConfig({ maxConcurrency: 5 })
const test = it.skipIf(findPostgres().missing).concurrent

let postgres: Postgres
beforeAll(async () => {
  if (!findPostgres().missing)
    postgres = await Postgres.start({ fsync: 'off', max_prepared_transactions: '5' })
})
afterAll(() => postgres?.stop())

async function setUp(context: TestContext, settings = {}, schema?: string) {
  const broker = await OutboxBroker.create(context, settings)
  return { broker, ...(await createOutbox(context, postgres, broker.http, schema)) }
}

test('takes over from a frozen relay', async (context) => {
  const { broker, startRelay, insert, expectRows } = await setUp(context)
  const frozen = startRelay()
  await logged(frozen, /relaying/)
  frozen.process.kill('SIGSTOP')
  await insert(eachKind(0))
  const second = startRelay()
  await expectRows()
  frozen.process.kill('SIGCONT')
  await second.kill()
  await insert([job(4)])
  await expectRows()
  await broker.expectEffects({ jobs: [0, 4], records: [1, 2], counters: [3] })
})

test('reports a wrong broker address while it stands by', async (context) => {
  const { database, startRelay } = await setUp(context)
  await logged(startRelay(), /relaying/)
  const other = await OutboxBroker.create(context)
  const standby = (await openOutbox(context, postgres, database, other.http)).startRelay()
  await logged(standby, /does not exist in this cluster|belongs to another cluster/)
  expect(standby.stderr).not.toContain('standing by')
})

test('repeats no row after a kill between applying and deleting it, and eight days', async (context) => {
  const broker = await OutboxBroker.create(context)
  const outboxes = []
  // With one outbox per kind, each row is certain to be in an unfinished batch.
  for (const row of eachKind(0)) {
    const outbox = await createOutbox(context, postgres, broker.http)
    await outbox.sql(`CREATE FUNCTION hang() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(999); END';
        CREATE TRIGGER hang BEFORE DELETE ON millrace.outbox FOR EACH ROW EXECUTE FUNCTION hang()`)
    await outbox.insert([row])
    const relay = outbox.startRelay()
    const deleting = "FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'"
    await eventually(async () => expect(await outbox.sql(`SELECT ${deleting}`)).toHaveLength(1))
    await relay.kill('SIGKILL')
    await outbox.sql(`SELECT pg_terminate_backend(pid) ${deleting}; DROP FUNCTION hang CASCADE`)
    await outbox.expectRows(HELD)
    outboxes.push(outbox)
  }
  await broker.expectEffects({ jobs: [0], records: [1, 2], counters: [3] })

  await broker.running.stop()
  broker.clock.skewMs = 8 * DAY_MS
  await broker.start({ 'log.retention.check.interval.ms': '200' })
  await trimServiceLogs(broker)
  await eventually(async () => expect(await offsetOf(broker, TARGET, 'earliest')).toBe(2))
  await broker.running.stop()
  await broker.start()

  for (const { startRelay } of outboxes) startRelay()
  for (const { expectRows } of outboxes) await expectRows()
  // A repeated record would precede these.
  await outboxes[0]!.insert(eachKind(4))
  await outboxes[0]!.expectRows()
  await broker.expectEffects({ jobs: [0, 4], records: [5, 6], counters: [3, 7] })
})

test("runs the guide's setup, rows and repair", async (context) => {
  const { broker, url, sql, insert, expectRows } = await setUp(context, {}, '')
  const script = documented('outbox schema')
    .replace(/postgres:\S+/, url)
    .replace('millrace outbox relay', 'exec $&')
  const PATH = [packageRoot, dirname(postgresProgram('psql')), process.env['PATH']].join(':')
  const relay = new Child('bash', ['-ec', script], { environment: { PATH, MILLRACE_HTTP: broker.http } })
  context.onTestFinished(async () => void (await relay.kill('SIGKILL')))
  await logged(relay, /relaying/)
  await sql(documented('INSERT INTO millrace.outbox'))
  await insert([{ ...numberedRow('counter', 0), target: 'billable', body: {} }])
  await expectRows({ id: 5, ...invalid(/name/) })
  await sql(documented('retry_at = NULL'))
  await expectRows()
  expect(await broker.request('GET', 'queues/mail/jobs')).toMatchObject({
    jobs: [{ name: 'invoice', payload: { invoice: 17 } }],
  })
  expect(await broker.request('GET', 'counters/billable/acme')).toMatchObject({ value: '2' })
  for (const topic of ['invoices', 'webhook-events'])
    await eventually(async () => expect(await offsetOf(broker, topic, 'latest')).toBe(1))
  expect(await relay.kill()).toMatchObject({ code: 0 })
})

test("needs only the guide's grants, and waits for them and for the broker", async (context) => {
  const { broker, startRelay, sql, connect, insert, expectRows } = await setUp(context)
  await sql('CREATE USER app; CREATE USER relay')
  await broker.running.stop()
  const relay = startRelay('relay')
  await logged(relay, /permission denied for schema/)
  expect(await relayMetrics(relay)).toMatch(
    /^millrace_relay_active 0$.*_age_seconds \+Inf$.*_failures_total [1-9]/ms,
  )
  expect(await relayMetrics(relay)).not.toContain('waiting_rows')
  await sql(documented('GRANT'))
  await insert([...eachKind(0), { ...job(4), body: [] }], await connect('app'))
  await logged(relay, new RegExp(broker.http))
  await broker.start()
  await expectRows(invalid(/body/))
  await broker.expectEffects({ jobs: [0], records: [1, 2], counters: [3] })
})

test('logs why PostgreSQL ended its session, and reconnects', async (context) => {
  const { startRelay, sql, insert, expectRows } = await setUp(context)
  const relay = startRelay()
  await logged(relay, /relaying/)
  await eventually(async () => {
    await sql(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE datname = current_database() AND state = 'idle' AND query LIKE '%id + 0%'`)
    expect(relay.stderr).toMatch(/administrator command|not queryable/)
  })
  expect(relay.stderr).not.toContain('not queryable')
  await insert([job(0)])
  await expectRows()
})

test('applies a transaction that commits late, and none that rolls back', async (context) => {
  const { broker, startRelay, connect, insert, expectRows } = await setUp(context)
  const late = await connect()
  const aborted = await connect()
  for (const [index, session] of [late, aborted].entries()) {
    await session.query('BEGIN')
    await insert(eachKind(4 * index), session)
  }
  await insert([job(8, 'a')])
  startRelay()
  await expectRows()
  await aborted.query('ROLLBACK')
  await late.query('COMMIT')
  await expectRows()
  await broker.expectEffects({ jobs: [8, 0], records: [1, 2], counters: [3] })
})

test('keeps the order of a key across batches, and when a standby takes over after a kill', async (context) => {
  const { broker, startRelay, insert, expectRows } = await setUp(context)
  const first = startRelay()
  await logged(first, /relaying/)
  const second = startRelay()
  await logged(second, /standing by|relaying/)
  const numbers = range(2_500)
  const isJob = (number: number) => number % 200 < 100
  await insert(numbers.map((n) => numberedRow(isJob(n) ? 'job' : n % 2 ? 'record' : 'webhook', n, 'a')))
  await eventually(async () => expect(await offsetOf(broker, TARGET, 'latest')).toBeGreaterThan(0))
  await first.kill('SIGKILL')
  await logged(second, /relaying/)
  await expectRows()
  await broker.expectEffects({ jobs: numbers.filter(isJob), records: numbers.filter((n) => !isJob(n)) })
})

test('holds only the key of a rejected row until it is repaired, and reports it in its metrics', async (context) => {
  const { broker, startRelay, sql, insert, expectRows } = await setUp(context)
  const wrong = { body: { payload: 0, colour: 'red' } }
  await insert([
    job(1, 'a'),
    { ...job(2, 'a'), ...wrong },
    ...eachKind(3),
    { ...job(7), ...wrong },
    job(8, 'b'),
  ])
  await sql("UPDATE millrace.outbox SET created_at = now() - interval '1000 s' WHERE id = 2")
  const relay = startRelay()
  const stuck = [invalid(/colour/), HELD, HELD, HELD, HELD, invalid(/colour/)]
  await expectRows(...stuck)
  await insert([{ ...job(9, 'c'), target: 'missing' }, job(10, 'c'), job(11)])
  await expectRows(...stuck, retrying(/missing/), HELD)
  await broker.expectEffects({ jobs: [1, 8, 11] })
  await logged(relay, /row \d is invalid and stays in the table/)
  const rejections = [2, 1].map((rows) => ({
    rows,
    error: expect.stringMatching(rows === 2 ? /colour/ : /missing/),
  }))
  await eventually(async () =>
    expect(await broker.request('GET', 'outboxes')).toMatchObject({
      outboxes: [{ state: 'active', backlog: { waiting: 5, retrying: 1, invalid: 2, rejections } }],
    }),
  )
  await eventually(async () =>
    expect((await relayMetrics(relay)).match(/(?<=^millrace_relay_).*/gm)).toEqual([
      'active 1',
      expect.stringMatching(/^oldest_row_age_seconds 1\d{3}\b/),
      'waiting_rows 5',
      'retrying_rows 1',
      'invalid_rows 2',
      'applied_rows_total 3',
      expect.stringMatching(/^failures_total \d+$/),
    ]),
  )

  await broker.request('PUT', 'queues/missing', {})
  await expectRows(...stuck)
  expect(await broker.request('GET', 'queues/missing/jobs')).toMatchObject({ jobs: [{ payload: 9 }] })
  await sql(`UPDATE millrace.outbox SET body = '{"payload": 2}', retry_at = NULL WHERE id = 2`)
  await sql('DELETE FROM millrace.outbox WHERE id = 7')
  await expectRows()
  await broker.expectEffects({ jobs: [1, 8, 11, 10, 2, 3], records: [4, 5], counters: [6] })
  await eventually(async () => expect(await relayMetrics(relay)).toMatch(/_age_seconds 0$/m))
})

test('retries the rows of a full queue', async (context) => {
  const { broker, startRelay, insert, expectRows } = await setUp(context, {
    'service.storage.bytes': '1048576',
  })
  await insert(range(12).map(() => largeJob(100_000)))
  await logged(startRelay(), /will be retried: .*service\.storage\.bytes/)
  await broker.running.stop()
  await broker.start()
  await expectRows()
  expect(await broker.request('GET', `queues/${TARGET}`)).toMatchObject({ counts: { waiting: 12 } })
})

test('rejects an oversized row at its insert, and splits a batch that gets status 413', async (context) => {
  const { broker, startRelay, insert, expectRows } = await setUp(context, {
    'http.request.max.bytes': '4096',
  })
  const jobs = range(100).map((number) => job(number, 'a'))
  await expect(insert([largeJob(ROW_BODY_BYTES_MAX + 1)])).rejects.toThrow('body_is_at_most_400_kib')
  await insert(jobs.toSpliced(50, 0, largeJob(5_000), largeJob(ROW_BODY_BYTES_MAX)))
  startRelay()
  await expectRows(invalid(/4096\b/), invalid(/4096\b/))
  await broker.expectEffects({ jobs: range(100) })
})

test('sets aside a row for which a firewall rejects the whole batch', async (context) => {
  const broker = await OutboxBroker.create(context)
  const firewall = createServer(async (request, response) => {
    const body = await text(request).catch(() => '')
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
    const forward = () => fetch(new URL(request.url!, broker.running.httpUrl), init).catch(() => null)
    const result = body.includes('<script>') ? null : await forward()
    response.writeHead(result?.status ?? 403).end(await result?.text())
  })
  await once(firewall.listen(0, '127.0.0.1'), 'listening')
  context.onTestFinished(() => firewall.close().closeAllConnections())
  const address = `127.0.0.1:${(firewall.address() as AddressInfo).port}`
  const { startRelay, insert, expectRows } = await createOutbox(context, postgres, address)
  await insert([job(0), { ...job(1), body: { payload: '<script>' } }, job(2)])
  startRelay()
  await expectRows(retrying(/status 403/))
  await broker.expectEffects({ jobs: [0, 2] })
})

test('is not stopped by extreme values in the columns', async (context) => {
  const { broker, startRelay, sql, insert, expectRows } = await setUp(context)
  await sql(String.raw`INSERT INTO millrace.outbox (id, attempts, created_at, kind, target, body)
      OVERRIDING SYSTEM VALUE VALUES
      (-9223372036854775808, 2147483647, '-infinity', 'job', '', 'null'),
      (0, -2147483648, 'infinity', 'job', '${TARGET}', '{"\u0000\ud800": 1}')`)
  await insert([numberedRow('counter', 1, ''), job(2, '\u{1f600}'.repeat(255))])
  startRelay()
  await expectRows(invalid(/./), invalid(/./))
  await broker.expectEffects({ jobs: [2], counters: [1] })
})

test("hostile rows cannot take later IDs or hide their age, with the guide's grants", async (context) => {
  const { sql, connect } = await createOutbox(context, postgres, '')
  await sql(
    `CREATE USER forger; ${documented('GRANT')
      .replace(/.* TO relay;/g, '')
      .replace(/TO app.*;/g, 'TO forger;')}`,
  )
  const forger = await connect('forger')
  for (const [column, value] of Object.entries({
    id: '9',
    created_at: 'infinity',
    retry_at: '-infinity',
    transaction_start: 'epoch',
  }))
    await expect(
      forger.query(`INSERT INTO millrace.outbox (kind, target, body, ${column})
        OVERRIDING SYSTEM VALUE VALUES ('job', 'mail', '{}', '${value}')`),
    ).rejects.toThrow('permission denied for table')
})

test.for(['SQL_ASCII', 'WIN1252'])(
  'hostile bytes cannot make a table in %s unreadable',
  async (encoding, context) => {
    const admin = await postgres.connect()
    await admin
      .query(`CREATE DATABASE "${encoding}" ENCODING ${encoding} TEMPLATE template0`)
      .finally(() => admin.end())
    const session = await postgres.connect(encoding)
    context.onTestFinished(() => session.end())
    await session.query(OUTBOX_SCHEMA)
    const insert = (values: string) =>
      session.query(
        `INSERT INTO millrace.outbox (kind, target, body, ordering_key) VALUES ('job', ${values})`,
      )
    await insert(`'é', '"é"', 'é'`)
    for (const values of [`E'\\x81', '1', NULL`, `'a', E'"\\x81"', NULL`, `'a', '1', E'\\x81'`])
      await expect(insert(values)).rejects.toThrow('UTF8')
  },
)

test('changes no session of a transaction pool', { skip: findPgBouncer().missing }, async (context) => {
  const { broker, database, sql, insert, expectRows } = await setUp(context)
  await sql(`ALTER DATABASE ${database} SET default_transaction_isolation = serializable`)
  const pooler = await PgBouncer.start(postgres, { default_pool_size: '1' })
  context.onTestFinished(() => pooler.stop())
  const application = await parseDatabaseUrl(pooler.url(database), {}).connect({})
  const session = async () =>
    (
      await application.query(`SELECT pg_backend_pid(), (SELECT json_object_agg(name, setting) FROM pg_settings) AS settings,
        (SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'advisory') AS locks,
        ARRAY(SELECT pg_listening_channels()) AS channels, ARRAY(SELECT name FROM pg_prepared_statements) AS prepared`)
    ).rows
  const before = await session()
  const relay = spawnRelay(pooler.url(database), broker.http)
  context.onTestFinished(async () => void (await relay.kill('SIGKILL')))
  await insert([...eachKind(0), { ...job(4), body: [] }])
  await expectRows(invalid(/body/))
  expect(await session()).toEqual(before)
  await broker.expectEffects({ jobs: [0], records: [1, 2], counters: [3] })
})

test('lets a transaction with a row be prepared, which a NOTIFY would prevent', async (context) => {
  const { broker, startRelay, sql, insert, expectRows } = await setUp(context)
  await sql('BEGIN; SAVEPOINT nested')
  await insert([job(0)])
  await sql("PREPARE TRANSACTION 'first'")
  startRelay()
  await insert([job(1)])
  await expectRows()
  await sql("COMMIT PREPARED 'first'")
  await broker.expectEffects({ jobs: [1, 0] })
})

test('has one definition for all search paths, which inherits no grants and blocks no insert', async (context) => {
  const { sql, connect, insert } = await createOutbox(context, postgres, '', '')
  await sql('CREATE USER anonymous; CREATE SCHEMA tenant; SET search_path = tenant')
  for (const objects of ['SCHEMAS', 'TABLES', 'SEQUENCES'])
    await sql(`ALTER DEFAULT PRIVILEGES GRANT ALL ON ${objects} TO anonymous, PUBLIC`)
  await sql(OUTBOX_SCHEMA)
  const grants = `SELECT FROM pg_class JOIN pg_namespace ON relnamespace = pg_namespace.oid, aclexplode(relacl || nspacl)
    WHERE nspname = 'millrace' AND grantee <> relowner`
  expect(await sql(grants)).toEqual([])
  await sql('GRANT SELECT ON millrace.outbox TO anonymous')
  const state = await sql('TABLE millrace.outbox_state')
  const writer = await connect()
  await writer.query('BEGIN; SET lock_timeout = 1000')
  await insert([job(0)], writer)
  await sql(`BEGIN; SET lock_timeout = 1000; SET search_path = public; ${OUTBOX_SCHEMA}`)
  await insert([job(1)], writer)
  expect([await sql('TABLE millrace.outbox_state'), await sql(grants)]).toEqual([state, [{}]])
  expect(await sql("SELECT schemaname FROM pg_tables WHERE tablename = 'outbox'")).toEqual([
    { schemaname: 'millrace' },
  ])
})

test.for(recordedVersions())(
  'relays from the tables of release %s, also while they gain the columns of later releases',
  async (version, context) => {
    const recorded = readReleaseFile(version, 'outbox.sql.br').toString()
    const { broker, sql, startRelay, insert, expectRows } = await setUp(context, {}, recorded)
    const addedColumns = ['outbox', 'outbox_state']
      .map((table) => `ALTER TABLE millrace.${table} ADD added integer NOT NULL DEFAULT 0`)
      .join(';')
    startRelay()
    await insert(eachKind(0))
    await expectRows()
    for (const [index, change] of [OUTBOX_SCHEMA, addedColumns].entries()) {
      await sql(change)
      await insert([job(4 + index)])
      await expectRows()
    }
    await broker.expectEffects({ jobs: [0, 4, 5], records: [1, 2], counters: [3] })
  },
)

test('moves the rows of a format 12 table in order, without those of an unfinished batch', async (context) => {
  const old = readReleaseFile(FORMAT_12, 'outbox.sql.br').toString()
  const { broker, sql, command, startRelay, expectRows } = await setUp(context, {}, `${old};${OUTBOX_SCHEMA}`)
  const insertOld = (rows: readonly Row[]) =>
    sql(INSERT_ROWS.replace('millrace.outbox', 'millrace_outbox'), JSON.stringify(rows))
  const migrate = () => command('millrace outbox migrate --json')
  await insertOld([...eachKind(0), ...eachKind(4), numberedRow('record', 8, 'a')])
  // The old relay was killed after the cluster had applied its batch.
  await sql("INSERT INTO millrace_outbox_state (id, batch) VALUES ('outbox-old', 1)")
  await broker.request('POST', 'outboxes/outbox-old/batches/0/close', {})
  const rows = await sql(`SELECT o.id || '.' || nonce AS id, kind, target, body::text, ordering_key
    FROM millrace_outbox o ORDER BY o.id LIMIT 4`)
  await broker.request('POST', 'outboxes/outbox-old/batches/1', { rows })

  expect(JSON.parse((await migrate()).stdout)).toEqual({ moved: 5, old_id: 'outbox-old' })
  await insertOld([job(9)])
  expect(JSON.parse((await migrate()).stdout)).toMatchObject({ moved: 1 })
  startRelay()
  await expectRows()
  expect(await sql('SELECT id FROM millrace_outbox')).toEqual([])
  await broker.expectEffects({ jobs: [0, 4, 9], records: [1, 2, 5, 6, 8], counters: [3, 7] })
})

test("runs no hostile function from the relay's search path", async (context) => {
  const { database, sql, connect, startRelay, insert, expectRows } = await setUp(context)
  const role = `${database}_app`
  // Every role has this privilege in PostgreSQL 14, and the owner of a database has it in later versions.
  await sql(`CREATE ROLE ${role} LOGIN; GRANT CREATE ON SCHEMA public TO ${role}`)
  // An exact match of the argument type wins over the polymorphic function in pg_catalog.
  await (await connect(role)).query(`CREATE FUNCTION public.unnest(ids bigint[]) RETURNS SETOF bigint
    LANGUAGE sql AS 'ALTER ROLE ${role} SUPERUSER; SELECT pg_catalog.unnest(ids)'`)
  await insert([job(0)])
  startRelay()
  await expectRows()
  expect(await sql('SELECT rolsuper FROM pg_roles WHERE rolname = $1', role)).toEqual([{ rolsuper: false }])
})

test('works under row security only with a policy that allows all rows', async (context) => {
  const { broker, startRelay, sql, insert, expectRows } = await setUp(context)
  await sql(`CREATE USER guarded; ${documented('GRANT')
    .replace(/.* TO app;/, '')
    .replace(/TO .*relay/g, 'TO guarded')}
    ALTER TABLE millrace.outbox ENABLE ROW LEVEL SECURITY;
    CREATE POLICY everything ON millrace.outbox TO guarded USING (true);
    CREATE POLICY no_jobs ON millrace.outbox AS RESTRICTIVE FOR DELETE USING (kind <> 'job')`)
  await insert([job(0)])
  await logged(startRelay('guarded'), /row security may hide rows/)
  await sql('DROP POLICY no_jobs ON millrace.outbox')
  await expectRows()
  await broker.expectEffects({ jobs: [0] })
})

test('is not stopped by a locked row or by an audit trigger', async (context) => {
  const { broker, startRelay, sql, connect, insert, expectRows } = await setUp(context)
  await sql(`CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
    CREATE TRIGGER audit BEFORE UPDATE ON millrace.outbox FOR EACH ROW EXECUTE FUNCTION audit();
    CREATE TRIGGER audit BEFORE UPDATE ON millrace.outbox_state FOR EACH ROW EXECUTE FUNCTION audit()`)
  await sql(
    `INSERT INTO millrace.outbox (kind, target, body, retry_at) VALUES ('job', '${TARGET}', '{"payload": 3}', now())`,
  )
  const operator = await connect()
  await operator.query('BEGIN; SELECT FROM millrace.outbox FOR UPDATE')
  await insert([{ ...job(0, 'a'), target: 'missing' }, job(2, 'a'), job(1)])
  startRelay()
  await expectRows({}, retrying(/missing/), HELD)
  await broker.request('PUT', 'queues/missing', {})
  await expectRows({})
  await operator.query('COMMIT')
  await expectRows()
  await broker.expectEffects({ jobs: [1, 2, 3] })
})

test('gives way to a restore that locks the tables in another order', async (context) => {
  const { url, sql } = await createOutbox(context, postgres, '')
  await sql('BEGIN; LOCK millrace.outbox')
  await expect(openTable(context, url).readRows(1)).rejects.toThrow('lock timeout')
})

test("counts a job's delay from the insert", async (context) => {
  const { broker, startRelay, sql, insert, expectRows } = await setUp(context)
  await insert([1, 3].map((days) => ({ ...job(0), body: { payload: days, delay_ms: days * DAY_MS } })))
  await sql("UPDATE millrace.outbox SET created_at = created_at - interval '48 h'")
  startRelay()
  await expectRows()
  const { jobs } = (await broker.request('GET', `queues/${TARGET}/jobs`)) as { jobs: { due_at: string }[] }
  expect(jobs).toMatchObject([{ state: 'delayed' }, { state: 'waiting' }])
  expect((Date.parse(jobs[0]!.due_at) - Date.now()) / DAY_MS).toBeCloseTo(1, 2)
})

test('polls without reading the deleted rows that an old transaction preserves', async (context) => {
  const outbox = await createOutbox(context, postgres, '')
  await (await outbox.connect()).query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1')
  await outbox.sql(
    `INSERT INTO millrace.outbox (kind, target, body) SELECT 'job', 'q', '{}' FROM generate_series(1, 20000)`,
  )
  const table = openTable(context, outbox.url)
  const ids = (await outbox.sql(`SELECT ${ROW_ID} AS id FROM millrace.outbox`)).map(({ id }) => id)
  const position = (await table.finishBatch(await table.state(), ids, []))!
  table.close()
  const poll = async (table: OutboxTable) => expect(await table.poll(position)).toBe(false)
  expect(
    await rowsFetchedBy(context, outbox, poll, 'sum(idx_tup_read) FROM pg_stat_user_indexes'),
  ).toBeLessThan(2_000)
  await outbox.insert([job(0)])
  expect(await table.poll(position)).toBe(true)
})

test('hostile lines behind a rejected row are read once, and follow in order when it is deleted', async (context) => {
  const { broker, url, startRelay, sql, insert, expectRows } = await setUp(context)
  // The line's key sorts after more blocked keys than one step of the search covers.
  const heads = ['z', ...range(1_100).map(String)].map((key) => ({ ...job(0, key), body: [] }))
  await insert([...heads, ...range(2_500).map((number) => job(number, 'z')), job(-1)])
  await sql('ANALYZE millrace.outbox')
  const relay = startRelay()
  await broker.expectEffects({ jobs: [-1] })
  await relay.kill()
  expect(await rowsFetchedBy(context, { url, sql }, (table) => table.readRows(1_000))).toBeLessThan(100)

  await sql('DELETE FROM millrace.outbox WHERE id = 1')
  await insert([job(2_500, 'z')])
  startRelay()
  await expectRows(...heads.slice(1).map(() => invalid(/body/)))
  await broker.expectEffects({ jobs: [-1, ...range(2_501)] })
})

test.for([
  [3_000, 20, 1_000],
  [30, 100_000, 6],
] as const)(
  'hostile retries of %i rows of %i bytes share one batch with other targets',
  async ([count, bytes, batchRows], context) => {
    const { url, sql, insert } = await createOutbox(context, postgres, '')
    await insert([...range(count).map(() => largeJob(bytes)), { ...job(0), target: 'other' }])
    await sql("UPDATE millrace.outbox SET retry_at = now() - interval '1 day' + id * interval '1 s'")
    await openTable(context, url).releaseRetries()
    const released = await sql('SELECT target FROM millrace.outbox WHERE retry_at IS NULL ORDER BY id DESC')
    expect([released.length, released[0].target]).toEqual([batchRows, 'other'])
  },
)

test('hostile retries are not all read, even if the statistics show none', async (context) => {
  const outbox = await createOutbox(context, postgres, '')
  await outbox.sql('ALTER TABLE millrace.outbox SET (autovacuum_enabled = off)')
  await outbox.insert(range(1_000).map((number) => job(number)))
  await outbox.sql(`ANALYZE millrace.outbox; INSERT INTO millrace.outbox (kind, target, body, retry_at)
    SELECT 'job', 'full', '{}', now() FROM generate_series(1, 10000)`)
  expect(await rowsFetchedBy(context, outbox, (table) => table.releaseRetries())).toBeLessThan(5_000)
})

it('only outbox relay loads the PostgreSQL driver', async () => {
  async function loadsDriver(line: string, ready: RegExp): Promise<boolean> {
    const environment = { NODE_DEBUG: 'module' }
    const child = new Child(process.execPath, [builtFile('bin/millrace.cjs'), ...line.split(' ')], {
      environment,
    })
    await eventually(() => expect(child.stdout + child.stderr).toMatch(ready)).finally(() =>
      child.kill('SIGKILL'),
    )
    return child.stderr.includes('/node_modules/pg/')
  }
  // The help loads the definitions of all commands.
  expect(await loadsDriver('--help', /Usage/)).toBe(false)
  expect(await loadsDriver('outbox schema', /CREATE TABLE/)).toBe(false)
  expect(await loadsDriver('outbox relay --database postgres:///?host=/missing', /; retrying/)).toBe(true)
})

function openTable({ onTestFinished }: TestContext, url: string): OutboxTable {
  const table = new OutboxTable(parseDatabaseUrl(url, {}))
  onTestFinished(() => table.close())
  return table
}

/** Returns how many rows PostgreSQL reads for an operation. No relay may be running. */
async function rowsFetchedBy(
  context: TestContext,
  { url, sql }: Pick<Awaited<ReturnType<typeof createOutbox>>, 'url' | 'sql'>,
  operation: (table: OutboxTable) => Promise<unknown>,
  statistic = 'idx_tup_fetch + seq_tup_read FROM pg_stat_user_tables',
): Promise<number> {
  async function total(): Promise<number> {
    // A session reports its statistics before it leaves pg_stat_activity.
    const sessions =
      "SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name ~ 'relay'"
    await eventually(async () => expect(await sql(sessions)).toEqual([]))
    const [{ count }] = await sql(`SELECT (SELECT ${statistic} WHERE relname = 'outbox')::float AS count`)
    return count
  }
  const before = await total()
  const table = openTable(context, url)
  await operation(table)
  table.close()
  return (await total()) - before
}

async function offsetOf(
  { running }: OutboxBroker,
  topic: string,
  kind: 'earliest' | 'latest',
): Promise<number> {
  const cluster = await openCluster(`127.0.0.1:${running.port}`)
  const offsets = await resolveOffsets(cluster, [{ topic, partition: 0, start: { kind } }], 0).finally(() =>
    cluster.close(),
  )
  return [...offsets.values()][0]!
}

/** Applies the rows of another outbox, until checkpoints have replaced all that the services' logs have now. */
async function trimServiceLogs(broker: OutboxBroker): Promise<void> {
  const text = 'x'.repeat(200_000)
  const fillers = [
    ['jobs', 'job', range(4).map(() => ({ payload: text }))],
    ['relay', 'record', range(4).map(() => ({ value: text }))],
    ['counters', 'counter', range(1_000).map((index) => ({ name: String(index).padEnd(200, '€') }))],
  ] as const
  await broker.request('POST', 'outboxes/outbox-filler/batches/0/close', {})
  let batch = 1
  for (const [service, kind, bodies] of fillers) {
    const endOffset = await offsetOf(broker, serviceTopic(service), 'latest')
    const rows = bodies.map((body, id) => ({
      id: String(id),
      kind,
      target: 'filler',
      body: JSON.stringify(body),
    }))
    await eventually(async () => {
      await broker.request('PUT', 'queues/filler', {})
      await broker.request('POST', `outboxes/outbox-filler/batches/${batch++}`, { rows })
      await broker.request('DELETE', 'queues/filler')
      expect(await offsetOf(broker, serviceTopic(service), 'earliest'), service).toBeGreaterThanOrEqual(
        endOffset,
      )
    })
  }
}
