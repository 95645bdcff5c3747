import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, expect, it, type TestContext } from 'vitest'
import { serviceTopic } from '../../src/broker/metadata/internal-topics.ts'
import { OUTBOX_SCHEMA } from '../../src/cli/outbox/outbox-schema.ts'
import { OutboxTable } from '../../src/cli/outbox/outbox-table.ts'
import { resolveOffsets } from '../../src/kafka-client/consume/offset-lookup.ts'
import { ROW_BODY_BYTES_MAX } from '../../src/model/formats/outbox-rows.ts'
import { numberedRow, ROW_KINDS, type Row, TARGET } from '../support/checkers/outbox-effects.ts'
import { openCluster } from '../support/clients/connect-kafka-client.ts'
import { findPostgres } from '../support/clients/external-clients.ts'
import { MemoryBackups } from '../support/fixtures/memory-backups.ts'
import {
  createOutbox,
  eventually,
  logged,
  OutboxBroker,
  relayMetrics,
} from '../support/fixtures/outbox-fixture.ts'
import { Child, run } from '../support/runtime/child-process.ts'
import { builtFile, packageRoot } from '../support/runtime/package-root.ts'
import { Postgres, postgresProgram } from '../support/runtime/postgres.ts'

const GUIDE = ['outbox', 'outbox-relay']
  .map((name) => readFileSync(join(packageRoot, `docs/guides/${name}.md`), 'utf8'))
  .join('')
const DAY_MS = 86_400_000
const HELD = { error: null, retry_at: null }

/** Returns the guide's first code block that contains `text`. */
const documented = (text: string) =>
  Array.from(GUIDE.matchAll(/^```\w+\n(.*?)^```/gms), ([, code]) => code!).find((code) =>
    code.includes(text),
  )!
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

const test = it.skipIf(findPostgres().missing).concurrent

let postgres: Postgres
beforeAll(async () => {
  if (!findPostgres().missing) postgres = await Postgres.start({ fsync: 'off' })
})
afterAll(() => postgres?.stop())

async function setUp(context: TestContext, settings = {}, schema?: string) {
  const broker = await OutboxBroker.create(context, settings)
  return { broker, ...(await createOutbox(context, postgres, broker.http, schema)) }
}

test.for([
  ['an idle', 0],
  ['a busy', 2_000],
] as const)('takes over from a frozen relay on %s database', async ([, notifications], context) => {
  const { broker, startRelay, sql, insert, expectRows } = await setUp(context)
  const frozen = startRelay()
  await logged(frozen, /relaying/)
  frozen.process.kill('SIGSTOP')
  // Unread notifications fill the socket, and PostgreSQL then blocks in a write.
  await sql(
    "SELECT pg_notify('millrace.outbox', lpad(n::text, 7000)) FROM generate_series(1, $1) n",
    notifications,
  )
  await insert(eachKind(0))
  const second = startRelay()
  await expectRows()
  frozen.process.kill('SIGCONT')
  await second.kill()
  await insert([job(4)])
  await expectRows()
  await broker.expectEffects({ jobs: [0, 4], records: [1, 2], counters: [3] })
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
    .replace(/(millrace outbox relay .*:)\d+/, (_, command) => `exec ${command}0`)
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
  await logged(relay, /permission denied for table/)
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
        WHERE datname = current_database() AND state = 'idle' AND query LIKE '%bytes_before%'`)
    expect(relay.stderr).toMatch(/administrator command|not queryable/)
  })
  expect(relay.stderr).not.toContain('not queryable')
  await insert([job(0)])
  await expectRows()
})

test('applies a transaction that commits late, and none that rolls back', async (context) => {
  const { broker, startRelay, connect, insert, expectRows } = await setUp(context)
  const [late, aborted] = [await connect(), await connect()]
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

test('rejects an oversized row, and splits a batch that gets status 413', async (context) => {
  const { broker, startRelay, insert, expectRows } = await setUp(context, {
    'http.request.max.bytes': '4096',
  })
  const jobs = range(100).map((number) => job(number, 'a'))
  await insert(
    jobs.toSpliced(50, 0, largeJob(ROW_BODY_BYTES_MAX + 1), largeJob(5_000), largeJob(ROW_BODY_BYTES_MAX)),
  )
  startRelay()
  await expectRows(invalid(/exceeds 409600 bytes/), invalid(/4096\b/), invalid(/4096\b/))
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
  await sql(String.raw`INSERT INTO millrace.outbox (id, nonce, attempts, created_at, kind, target, body)
      OVERRIDING SYSTEM VALUE VALUES
      (-9223372036854775808, -2147483648, 2147483647, '-infinity', 'job', '', 'null'),
      (0, 0, -2147483648, 'infinity', 'job', '${TARGET}', '{"\u0000\ud800": 1}')`)
  await insert([numberedRow('counter', 1, ''), job(2, '\u{1f600}'.repeat(255))])
  startRelay()
  await expectRows(invalid(/./), invalid(/./))
  await broker.expectEffects({ jobs: [2], counters: [1] })
})

test("hostile rows cannot take later IDs or hide their age, with the guide's grants", async (context) => {
  const { sql, connect } = await createOutbox(context, postgres, '')
  await sql(`CREATE USER forger; ${documented('GRANT').split('\n')[0]!.replace('TO app', 'TO forger')}`)
  const forger = await connect('forger')
  for (const [column, value] of Object.entries({ id: '9', created_at: 'infinity', retry_at: '-infinity' }))
    await expect(
      forger.query(`INSERT INTO millrace.outbox (kind, target, body, ${column})
        OVERRIDING SYSTEM VALUE VALUES ('job', 'mail', '{}', '${value}')`),
    ).rejects.toThrow('permission denied')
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

test("hostile roles cannot take the active relay's lock", async (context) => {
  const { url, sql, connect } = await createOutbox(context, postgres, '')
  await sql('CREATE USER squatter')
  const squatter = await connect('squatter')
  const first = await openTable(context, url)
  expect(await first.tryLock()).toBe(true)
  const { rows } = await squatter.query(`SELECT classid::integer, objid::integer FROM pg_locks
    WHERE locktype = 'advisory' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`)
  first.close()
  await squatter.query('SELECT pg_advisory_lock($1, $2)', Object.values(rows[0]))
  const [second, third] = [await openTable(context, url), await openTable(context, url)]
  expect([await second.tryLock(), await third.tryLock()]).toEqual([true, false])
})

test('hostile oversized rows take no batch of their own, and hold their key', async (context) => {
  const { broker, startRelay, sql, insert, expectRows } = await setUp(context)
  const oversized = largeJob(ROW_BODY_BYTES_MAX + 1)
  await insert([job(1, 'a'), { ...oversized, ordering_key: 'a' }, job(2, 'a'), oversized, oversized, job(3)])
  startRelay()
  await expectRows(invalid(/exceeds/), HELD, invalid(/exceeds/), invalid(/exceeds/))
  expect(await sql('SELECT DISTINCT xmin::text FROM millrace.outbox WHERE attempts > 0')).toHaveLength(1)
  await broker.expectEffects({ jobs: [1, 3] })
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
    await (await openTable(context, url)).releaseRetries()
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

test('applies nothing from a restored database until the outbox has a new ID', async (context) => {
  const { broker, url, startRelay, insert, expectRows } = await setUp(context)
  const first = startRelay()
  await logged(first, /relaying/)
  await first.kill()
  await insert(eachKind(0))
  const { stdout: dump } = await run(postgresProgram('pg_dump'), [url])
  const second = startRelay()
  await expectRows()
  await second.kill()

  const restored = await createOutbox(context, postgres, broker.http, '')
  await run(postgresProgram('psql'), ['-X', '--set=ON_ERROR_STOP=1', restored.url], { input: dump })
  await restored.insert([job(4)])
  await logged(restored.startRelay(), /was restored or copied.*SET id = DEFAULT/)
  await restored.expectRows(HELD, HELD, HELD, HELD, HELD)
  await restored.sql(`DELETE FROM millrace.outbox WHERE id <= 4; ${documented('SET id')}`)
  await restored.expectRows()
  await broker.expectEffects({ jobs: [0, 4], records: [1, 2], counters: [3] })
})

test('applies nothing to a restored cluster until the move is confirmed', async (context) => {
  const { broker, startRelay, sql, insert, expectRows } = await setUp(context)
  const relay = startRelay()
  await insert(eachKind(0))
  await expectRows()
  const backups = new MemoryBackups()
  await backups.takeFrom(broker.running)
  await insert(eachKind(4))
  await expectRows()
  await broker.running.stop()
  await broker.start({}, await backups.restore())

  await insert(eachKind(8))
  await logged(relay, /belongs to cluster.*SET cluster_id = NULL/)
  await broker.expectEffects({ jobs: [0], records: [1, 2], counters: [3] })
  await sql(documented('SET cluster_id'))
  await expectRows()
  await broker.expectEffects({ jobs: [0, 8], records: [1, 2, 9, 10], counters: [3, 11] })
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

async function openTable({ onTestFinished }: TestContext, url: string): Promise<OutboxTable> {
  const table = new OutboxTable(url)
  onTestFinished(() => table.close())
  await table.connect()
  return table
}

/** Returns how many rows PostgreSQL reads for an operation. No relay may be running. */
async function rowsFetchedBy(
  context: TestContext,
  { url, sql }: Pick<Awaited<ReturnType<typeof createOutbox>>, 'url' | 'sql'>,
  operation: (table: OutboxTable) => Promise<unknown>,
): Promise<number> {
  async function total(): Promise<number> {
    // A session reports its statistics before it leaves pg_stat_activity.
    const sessions =
      "SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name ~ 'relay'"
    await eventually(async () => expect(await sql(sessions)).toEqual([]))
    const [{ count }] = await sql(`SELECT (idx_tup_fetch + seq_tup_read)::float AS count
      FROM pg_stat_user_tables WHERE relname = 'millrace.outbox'`)
    return count
  }
  const before = await total()
  const table = await openTable(context, url)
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
  let batch = 0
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
