import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, expect, it, type TestContext, vi } from 'vitest'
import { OUTBOX_SCHEMA } from '../../src/cli/outbox/outbox-schema.ts'
import { numberedRow, ROW_KINDS } from '../support/checkers/outbox-effects.ts'
import { findPgBouncer, findPostgres } from '../support/clients/external-clients.ts'
import { spawnRelay } from '../support/clients/relay-process.ts'
import { MemoryBackups } from '../support/fixtures/memory-backups.ts'
import {
  createOutbox,
  documented,
  eventually,
  logged,
  OutboxBroker,
  openOutbox,
} from '../support/fixtures/outbox-fixture.ts'
import { run } from '../support/runtime/child-process.ts'
import { PgBouncer, Postgres, postgresProgram } from '../support/runtime/postgres.ts'
import { deferred } from '../support/runtime/wait.ts'

type Outbox = Awaited<ReturnType<typeof createOutbox>>

const SETTINGS = { fsync: 'off', max_prepared_transactions: '5' }
const READY = { error: null }
const IN_DOUBT = { error: expect.stringMatching(/may have been applied/) }
const job = (number: number, key?: string) => numberedRow('job', number, key)
const eachKind = (first: number) => ROW_KINDS.map((kind, index) => numberedRow(kind, first + index))
const dump = async ({ url }: Outbox, ...flags: string[]) =>
  (await run(postgresProgram('pg_dump'), [...flags, url])).stdout
const load = ({ url }: Outbox, input: string) =>
  run(postgresProgram('psql'), ['-X', '--set=ON_ERROR_STOP=1', url], { input })
/** Returns each row that a command has listed, as `ID STATUS`. */
const listed = ({ stdout }: { stdout: string }) =>
  Array.from(stdout.matchAll(/^(\d+) +(\w+)/gm), ([, id, status]) => `${id} ${status}`)

// Each test runs a broker in this process, and several other processes. More at once only starve each other.
vi.setConfig({ maxConcurrency: 5 })
const test = it.skipIf(findPostgres().missing).concurrent

let postgres: Postgres
beforeAll(async () => {
  if (!findPostgres().missing) postgres = await Postgres.start(SETTINGS)
})
afterAll(() => postgres?.stop())

/** Returns an outbox whose relay has run once, and a table with the rows 1 to 4, numbered 0 to 3. */
async function setUp(context: TestContext, server = postgres, settings = {}) {
  const broker = await OutboxBroker.create(context, settings)
  const outbox = await createOutbox(context, server, broker.http)
  const relay = outbox.startRelay()
  await logged(relay, /relaying/)
  await relay.kill()
  await outbox.insert(eachKind(0))
  return { broker, outbox }
}

async function ownServer(
  { onTestFinished }: TestContext,
  start = Postgres.start(SETTINGS),
): Promise<Postgres> {
  const server = await start
  onTestFinished(() => server.stop())
  return server
}

test('waits while a dump is restored under it, and continues after resume', async (context) => {
  const { broker, outbox } = await setUp(context)
  const backup = (await dump(outbox, '--clean')).replace(/^\\(un)?restrict .*/gm, '')
  const relay = outbox.startRelay()
  await outbox.expectRows()
  // The restore pauses where the tables exist and are empty.
  const pause = backup.indexOf('COPY millrace.outbox ')
  await load(outbox, backup.slice(0, pause))
  await logged(relay, /outbox_state has no row/)
  await load(outbox, backup.slice(pause))
  await logged(relay, /stopped: this database was restored.*outbox resume/)
  await outbox.insert([job(4)])
  expect((await outbox.command('millrace outbox reset --in-doubt delete')).stderr).toContain('not a copy')
  const [dryRun, resume] = documented('resume --dry-run').trim().split('\n')
  const applied = ['1 applied', '2 applied', '3 applied', '4 applied']
  expect(listed(await outbox.command(dryRun!))).toEqual(applied)
  await outbox.expectRows(READY, READY, READY, READY, READY)
  const result = await outbox.command(resume!)
  expect([result.code, listed(result)]).toEqual([0, applied])
  await outbox.expectRows()
  await broker.expectEffects({ jobs: [0, 4], records: [1, 2], counters: [3] })
})

test('sets aside rows that are restored without the state, even with triggers disabled', async (context) => {
  const { broker, outbox } = await setUp(context)
  const relayless = await createOutbox(context, postgres, '')
  await relayless.sql('ALTER TABLE millrace.outbox ALTER id RESTART 100')
  await relayless.insert([job(5, 'a'), job(6)])
  const flags = ['--data-only', '--disable-triggers', '--table=millrace.outbox']
  const backups = [await dump(outbox, ...flags), await dump(relayless, ...flags)]
  outbox.startRelay()
  await outbox.expectRows()
  for (const backup of backups) await load(outbox, backup)
  await outbox.insert([job(7, 'a'), job(8)])
  await outbox.expectRows(...Array(6).fill(IN_DOUBT), READY)
  const result = await outbox.command('millrace outbox resume')
  expect([result.code, listed(result).slice(3)]).toEqual([1, ['4 applied', '100 in_doubt', '101 in_doubt']])
  await outbox.sql('DELETE FROM millrace.outbox WHERE id = 101')
  expect(await outbox.command(documented('--in-doubt apply'))).toMatchObject({ code: 0 })
  await outbox.expectRows()
  await broker.expectEffects({ jobs: [0, 8, 5, 7], records: [1, 2], counters: [3] })
})

test('recognizes applied rows after a failover that reuses their IDs, also in a prepared transaction', async (context) => {
  const primary = await ownServer(context)
  const { broker, outbox } = await setUp(context, primary)
  const prepared = await outbox.connect()
  await prepared.query('BEGIN')
  await outbox.insert([job(4)], prepared)
  await prepared.query("PREPARE TRANSACTION 'late'")
  const replica = await ownServer(context, primary.replica())
  await replica.catchUp(primary)
  await replica.pause()
  await prepared.query("COMMIT PREPARED 'late'")
  await outbox.sql('ALTER TABLE millrace.outbox ALTER id RESTART 100')
  await outbox.insert([job(5)])
  const relay = outbox.startRelay()
  await outbox.expectRows()
  await relay.kill()
  await primary.kill()
  await replica.promote()
  await replica.moveTo(primary.port)

  const promoted = await openOutbox(context, replica, outbox.database, broker.http)
  await promoted.sql(`INSERT INTO millrace.outbox (id, kind, target, body) OVERRIDING SYSTEM VALUE
    VALUES (100, 'job', 'numbered', '{"payload": 6}')`)
  await logged(promoted.startRelay(), /stopped: the cluster has batches that this database has missed/)
  expect((await promoted.command('millrace outbox resume')).stderr).toContain('prepared transaction')
  await promoted.sql("COMMIT PREPARED 'late'")
  expect(listed(await promoted.command('millrace outbox resume'))).toEqual(
    [1, 2, 3, 4, 5].map((id) => `${id} applied`),
  )
  await promoted.expectRows()
  await broker.expectEffects({ jobs: [0, 4, 5, 6], records: [1, 2], counters: [3] })
})

test('continues on a current replica at the same address, but not on a copy of the files at another', async (context) => {
  const primary = await ownServer(context)
  const { broker, outbox } = await setUp(context, primary)
  const copy = await ownServer(context, primary.copy())
  const replica = await ownServer(context, primary.replica())
  const on = (server: Postgres) => openOutbox(context, server, outbox.database, broker.http)
  await logged((await on(copy)).startRelay(), /stopped: this database may be a copy of 127/)
  await logged((await on(replica)).startRelay(), /read-only replica/)
  await broker.expectEffects({})
  await replica.catchUp(primary)
  await primary.kill()
  await replica.promote()
  await replica.moveTo(primary.port)
  const promoted = await on(replica)
  promoted.startRelay()
  await promoted.expectRows()
  await broker.expectEffects({ jobs: [0], records: [1, 2], counters: [3] })
})

test('tells the tenants of a shared pooler apart, but not their roles', async (context) => {
  const primary = await ownServer(context)
  // This stores an address without a tenant, as earlier releases do for every user name.
  const { broker, outbox } = await setUp(context, primary)
  for (const role of ['app.production', 'other.production', 'app.staging'])
    await outbox.sql(`CREATE ROLE "${role}" LOGIN SUPERUSER`)
  const relay = outbox.startRelay('app.production')
  await outbox.expectRows()
  await relay.kill()
  await outbox.insert([job(4)])
  const copy = await ownServer(context, primary.copy())
  await primary.kill()
  await copy.moveTo(primary.port)
  const moved = await openOutbox(context, copy, outbox.database, broker.http)
  await logged(moved.startRelay('app.staging'), /stopped: .* may be a copy of .*tenant production/)
  await moved.expectRows(READY)
  // For the same tenant, the new server is a failover.
  moved.startRelay('other.production')
  await moved.expectRows()
  await broker.expectEffects({ jobs: [0, 4], records: [1, 2], counters: [3] })
})

test('lists the rows in doubt that are older than the history, and no newer one', async (context) => {
  const { broker, outbox } = await setUp(context, postgres, {
    'service.memory.weights': 'jobs:100,counters:100,relay:1',
    'service.memory.bytes': '4000000',
  })
  const backup = await dump(outbox, '--clean')
  const relay = outbox.startRelay()
  await outbox.sql(`INSERT INTO millrace.outbox (kind, target, body)
    SELECT 'counter', 'filler', '{"name": "c"}' FROM generate_series(1, 3000)`)
  await outbox.expectRows()
  await load(outbox, backup)
  await outbox.insert([job(4)])
  await logged(relay, /stopped/)
  const result = await outbox.command('millrace outbox resume')
  expect([result.code, listed(result)]).toEqual([1, [1, 2, 3, 4].map((id) => `${id} in_doubt`)])
  await outbox.expectRows(...Array(4).fill(IN_DOUBT))
  expect(await outbox.command('millrace outbox resume --in-doubt delete')).toMatchObject({ code: 0 })
  await outbox.expectRows()
  await broker.expectEffects({ jobs: [0, 4], records: [1, 2], counters: [3] })
})

test('applies nothing to a restored cluster until resume', async (context) => {
  const { broker, outbox } = await setUp(context)
  const relay = outbox.startRelay()
  await outbox.expectRows()
  const backups = new MemoryBackups()
  await backups.takeFrom(broker.running)
  await outbox.insert(eachKind(4))
  await outbox.expectRows()
  await broker.running.stop()
  await broker.start({}, await backups.restore())

  await outbox.insert(eachKind(8))
  await logged(relay, /stopped: the outbox belongs to another cluster.*outbox resume/)
  await broker.expectEffects({ jobs: [0], records: [1, 2], counters: [3] })
  expect(await outbox.command('millrace outbox resume')).toMatchObject({ code: 0 })
  await outbox.expectRows()
  await broker.expectEffects({ jobs: [0, 8], records: [1, 2, 9, 10], counters: [3, 11] })
})

test.for(['the outbox was deleted', 'its ID was changed by hand'])(
  'asks for confirmation if %s',
  async (event, context) => {
    const { broker, outbox } = await setUp(context)
    if (event.includes('deleted')) {
      broker.clock.skewMs = 60_000
      await broker.request('DELETE', `outboxes/${(await outbox.sql('TABLE millrace.outbox_state'))[0].id}`)
    }
    const relay = outbox.startRelay()
    if (event.includes('hand')) {
      await outbox.expectRows()
      await outbox.sql('UPDATE millrace.outbox_state SET id = DEFAULT')
    }
    await outbox.insert([job(4)])
    await logged(relay, /stopped: the cluster has deleted or evicted this outbox.*outbox reset/)
    expect((await outbox.command('millrace outbox resume')).stderr).toContain('does not know')
    expect(await outbox.command('millrace outbox reset --in-doubt apply')).toMatchObject({ code: 0 })
    await outbox.expectRows()
    await broker.expectEffects({ jobs: [0, 4], records: [1, 2], counters: [3] })
  },
)

test('continues with the new ID of an outbox that is dropped and created again', async (context) => {
  const { broker, outbox } = await setUp(context)
  outbox.startRelay()
  await outbox.expectRows()
  await eventually(() => outbox.sql(`DROP SCHEMA millrace CASCADE; ${OUTBOX_SCHEMA}`))
  await outbox.insert([job(4)])
  await outbox.expectRows()
  await broker.expectEffects({ jobs: [0, 4], records: [1, 2], counters: [3] })
})

/** Starts a proxy for the broker that holds back the response to the first batch with rows until `release`. */
async function holdFirstBatch({ onTestFinished }: TestContext, broker: OutboxBroker) {
  const applied = deferred<void>()
  const released = deferred<void>()
  const proxy = createServer(async (request, response) => {
    const body = await text(request).catch(() => '')
    const init = { method: request.method!, headers: { 'content-type': 'application/json' }, body }
    const result = await fetch(new URL(request.url!, broker.running.httpUrl), init).catch(() => null)
    if (body.includes('"rows":[{')) {
      applied.resolve()
      await released.promise
    }
    response.writeHead(result?.status ?? 502).end(await result?.text())
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => proxy.close().closeAllConnections())
  const http = `127.0.0.1:${(proxy.address() as AddressInfo).port}`
  return { http, applied: applied.promise, release: released.resolve }
}

test('repeats no row of a prepared transaction if a pool hides a failover during its batch', {
  skip: findPgBouncer().missing,
}, async (context) => {
  const primary = await ownServer(context)
  const broker = await OutboxBroker.create(context)
  const outbox = await createOutbox(context, primary, broker.http)
  await outbox.sql('BEGIN')
  await outbox.insert([job(0)])
  await outbox.sql("PREPARE TRANSACTION 'late'")
  const replica = await ownServer(context, primary.copy())
  const pooler = await PgBouncer.start(primary)
  context.onTestFinished(() => pooler.stop())
  const proxy = await holdFirstBatch(context, broker)
  const relay = spawnRelay(pooler.url(outbox.database), proxy.http)
  context.onTestFinished(async () => void (await relay.kill('SIGKILL')))
  await logged(relay, /relaying/)
  await outbox.sql("COMMIT PREPARED 'late'")
  await proxy.applied

  // The replica has every write of the primary except the last, which is the commit.
  const columns = 'batch, cluster_id, relay, address, server_start'
  const [state] = await outbox.sql(`SELECT ${columns} FROM millrace.outbox_state`)
  await (await openOutbox(context, replica, outbox.database, '')).sql(
    `UPDATE millrace.outbox_state SET (${columns}) = ($1, $2, $3, $4, $5)`,
    ...Object.values(state),
  )
  await primary.kill()
  await replica.moveTo(primary.port)
  const promoted = await openOutbox(context, replica, outbox.database, broker.http)
  proxy.release()
  await eventually(async () => {
    const [{ batch }] = await promoted.sql('SELECT batch FROM millrace.outbox_state')
    expect(batch !== state.batch || relay.stderr.includes('a prepared transaction')).toBe(true)
  })
  await promoted.sql("COMMIT PREPARED 'late'")
  await promoted.expectRows()
  expect((await broker.request('GET', 'queues/numbered/jobs'))['jobs']).toHaveLength(1)
})

test('repeats no row if the definition replaces a lost state row', async (context) => {
  const { broker, outbox } = await setUp(context)
  const proxy = await holdFirstBatch(context, broker)
  const relay = (await openOutbox(context, postgres, outbox.database, proxy.http)).startRelay()
  await proxy.applied
  await outbox.sql('TRUNCATE millrace.outbox_state')
  proxy.release()
  await logged(relay, /has no row.*millrace outbox schema/)
  await outbox.sql(OUTBOX_SCHEMA)
  await outbox.insert([job(4)])
  await eventually(async () =>
    expect(await outbox.sql('SELECT FROM millrace.outbox WHERE id = 5')).toEqual([]),
  )
  expect((await broker.request('GET', 'queues/numbered/jobs'))['jobs']).toMatchObject([
    { payload: 4 },
    { payload: 0 },
  ])
})

test('creates a missing state table when the definition is applied again, as the relay advises', async (context) => {
  const { outbox } = await setUp(context)
  await outbox.sql('DROP TABLE millrace.outbox_state')
  const relay = outbox.startRelay()
  await logged(relay, /does not exist.*millrace outbox schema/)
  await outbox.sql(OUTBOX_SCHEMA)
  await logged(relay, /relaying/)
})

// These depend on a relay that renews its lease in time, so they do not share the process with the other tests.
it.skipIf(findPostgres().missing).for(['dump', 'template'])(
  'stops on a copy from a %s, and leaves the original alone',
  async (method, context) => {
    const { broker, outbox } = await setUp(context)
    let copy: Outbox
    if (method === 'dump') {
      copy = await createOutbox(context, postgres, broker.http, '')
      await load(copy, await dump(outbox))
    } else {
      await eventually(() =>
        outbox.sql(`CREATE DATABASE ${outbox.database}_copy TEMPLATE ${outbox.database}`),
      )
      copy = await openOutbox(context, postgres, `${outbox.database}_copy`, broker.http)
    }
    await logged(copy.startRelay(), /stopped: this database may be a copy/)
    const relay = outbox.startRelay()
    await outbox.expectRows()
    await eventually(async () =>
      expect(await broker.request('GET', 'outboxes')).toMatchObject({
        outboxes: [{ state: 'active', problem: { database: expect.stringContaining(copy.database) } }],
      }),
    )
    // Each command is first run in the wrong database.
    const reset = /`(millrace outbox reset --in-doubt delete)`/.exec(documented())![1]!
    const resetOriginal = async () => {
      const { code, stderr } = await outbox.command(reset)
      expect(code).toBe(1)
      return stderr
    }
    const [resumed, firstRefusal] = await Promise.all([
      copy.command('millrace outbox resume'),
      resetOriginal(),
    ])
    expect([resumed.code, resumed.stderr]).toEqual([
      1,
      expect.stringContaining('a relay is still applying rows'),
    ])
    // While the relay is starved of CPU time, the command fails for another reason.
    let refusal = firstRefusal
    while (refusal.includes('is not a copy')) refusal = await resetOriginal()
    expect(refusal).toContain('needs no reset')
    expect(await copy.command(reset)).toMatchObject({ code: 0 })
    await copy.insert([job(4)])
    await copy.expectRows()
    await outbox.insert([job(5)])
    await outbox.expectRows()
    await broker.expectEffects({ jobs: [0, 4, 5], records: [1, 2], counters: [3] })
    expect(relay.stderr).not.toContain('stopped')
  },
)
