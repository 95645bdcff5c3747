import assert from 'node:assert/strict'
import pg from 'pg'
import type { Topic } from '../../sdk/javascript/src/generated/paths.ts'
import { Millrace } from '../../sdk/javascript/src/node-client.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { deferred, sleep } from '../../test/support/runtime/wait.ts'
import type { JobsOutcome } from './jobs-main.ts'
import { isEmpty, TRANSACTIONAL_QUEUES } from './outbox-queues.ts'

/** The JSON argument of this program, which commits rows to a new database and runs a worker. */
export interface OutboxTask {
  readonly system: keyof typeof TRANSACTIONAL_QUEUES
  readonly databaseUrl: string
  /** The URL of the broker, or the directory in which the library is installed. */
  readonly location: string
  /** The size of a backlog. A multiple of 8, so that half of it divides among the four kinds. */
  readonly rowCount: number
  readonly latencyJobCount: number
}

const POLL_MS = 10
/** The mean pause between jobs. It varies, so that commits do not synchronize with a polling worker. */
const IDLE_MS = 20
/** Numbered payloads with about 200 bytes of JSON. */
const PAYLOADS = `WITH payloads AS (
  SELECT index, json_build_object('index', index, 'text', repeat('x', 170)) AS payload
  FROM generate_series($1::integer, $2::integer - 1) index)`
const JOB_ROWS = `INSERT INTO millrace.outbox (kind, target, body)
  SELECT 'job', 'backlog', json_build_object('payload', payload) FROM payloads`
const MIXED_ROWS = `INSERT INTO millrace.outbox (kind, target, body, ordering_key)
  SELECT (ARRAY['job', 'webhook', 'record', 'counter'])[kind],
    (ARRAY['mixed', 'webhook-events', 'invoices', 'billable'])[kind],
    (ARRAY[
      json_build_object('payload', payload),
      json_build_object('tenant', customer, 'type', 'invoice.created', 'payload', payload),
      json_build_object('value', json_build_object('json', payload)),
      json_build_object('name', customer)])[kind],
    customer
  FROM payloads, LATERAL (SELECT index % 4 + 1 AS kind, 'customer-' || index / 4 % 1000 AS customer) derived`

const { system, databaseUrl, location, rowCount, latencyJobCount } = JSON.parse(
  process.argv[2]!,
) as OutboxTask
const database = new pg.Client(databaseUrl)
await database.connect()
let insertedCount = 0
const outcome = { ...(await measureJobs()), ...(system === 'Millrace' && (await measureRelay())) }
console.log(JSON.stringify(outcome))
process.exit(0)

async function measureJobs(): Promise<JobsOutcome> {
  const started = new Set<number>()
  let startCount = 0
  let allStarted = deferred<number>()
  const onJob = (payload: unknown): void => {
    started.add((payload as { index: number }).index)
    if (++startCount === insertedCount) allStarted.resolve(performance.now())
  }
  const lastStartMs = async (): Promise<number> => {
    const atMs = await allStarted.promise
    allStarted = deferred()
    return atMs
  }
  const queue = await TRANSACTIONAL_QUEUES[system]({ database, databaseUrl, location, onJob })
  const completed = await rowsPerSecond(queue.enqueueSql, async () => {
    await lastStartMs()
    await poll(queue.isDrained)
  })
  await database.query('VACUUM ANALYZE')
  const timesMs: number[] = []
  while (timesMs.length < latencyJobCount) {
    await sleep(IDLE_MS * (0.5 + Math.random()))
    const commitMs = await commit(queue.enqueueSql, 1)
    timesMs.push((await lastStartMs()) - commitMs)
  }
  await poll(queue.isDrained)
  assert.deepEqual(
    { startCount, jobCount: started.size },
    { startCount: insertedCount, jobCount: insertedCount },
  )
  return { completed, p50: percentile(timesMs, 0.5), p99: percentile(timesMs, 0.99) }
}

async function measureRelay(): Promise<JobsOutcome> {
  const { queues, counters } = new Millrace({ url: location })
  for (const name of ['backlog', 'mixed']) await queues.set(name, {})
  // The relay deletes the newest row last, so this query scans no deleted rows until the end.
  const relayed = () => poll(() => isEmpty(database, 'millrace.outbox ORDER BY id DESC'))
  const rates = {
    jobRows: await rowsPerSecond(JOB_ROWS, relayed),
    mixedRows: await rowsPerSecond(MIXED_ROWS, relayed),
  }
  const jobsIn = async (queue: string) => (await queues.get(queue)).counts.waiting
  const recordsIn = async (topic: string) =>
    ((await (await fetch(`${location}/v1/topics/${topic}`)).json()) as Topic).record_count
  let billed = 0
  for await (const { value } of counters.list('billable')) billed += Number(value)
  const withWarmUp = rowCount * 1.5
  assert.equal(await jobsIn('backlog'), withWarmUp)
  const byKind = [
    await jobsIn('mixed'),
    await recordsIn('webhook-events'),
    await recordsIn('invoices'),
    billed,
  ]
  assert.deepEqual(byKind, Array(4).fill(withWarmUp / 4))
  return rates
}

/** Warms up with half a backlog. Then measures a whole one, from its commit until `finished` resolves. */
async function rowsPerSecond(sql: string, finished: () => Promise<void>): Promise<number> {
  await commit(sql, rowCount / 2)
  await finished()
  await database.query('VACUUM')
  const commitMs = await commit(sql, rowCount)
  await finished()
  return (1_000 * rowCount) / (performance.now() - commitMs)
}

/** Inserts `count` rows in one transaction. Resolves to the time at which COMMIT was sent. */
async function commit(sql: string, count: number): Promise<number> {
  insertedCount += count
  await database.query('BEGIN')
  await database.query(`${PAYLOADS} ${sql}`, [insertedCount - count, insertedCount])
  // Otherwise PostgreSQL plans the queries on a backlog for an empty table.
  if (count > 1) await database.query('ANALYZE')
  const commitMs = performance.now()
  await database.query('COMMIT')
  return commitMs
}

async function poll(isDone: () => Promise<boolean>): Promise<void> {
  while (!(await isDone())) await sleep(POLL_MS)
}
