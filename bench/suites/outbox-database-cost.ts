/* Measures what the outbox costs the application's PostgreSQL: in its transactions, and while the relay is idle. */
import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import pg from 'pg'
import { OUTBOX_SCHEMA } from '../../src/cli/outbox/outbox-schema.ts'
import { run } from '../../test/support/runtime/child-process.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { isEmpty } from '../load/outbox-queues.ts'
import { cpuSecondsWithChildren } from '../process-stats.ts'
import type { Section } from '../report/result.ts'
import type { Samples } from './measurement-collector.ts'
import type { Plan } from './suite.ts'

/** A running PostgreSQL. `programs` is its bin directory, and `pid` its main process. */
export interface BenchDatabase {
  readonly url: string
  readonly programs: string
  readonly pid: number
}

const CLIENT_COUNT = 32
const TURN_SECONDS = 3
/** This order cancels a steady drift of the machine's speed. */
const TURNS = ['outbox', 'plain', 'plain', 'outbox', 'plain', 'outbox', 'outbox', 'plain'] as const
const TABLES = { outbox: 'millrace.outbox', plain: 'plain' }
/** Generated columns become ordinary ones, and checks are omitted. */
const PLAIN_TABLE =
  'CREATE TABLE plain (LIKE millrace.outbox INCLUDING DEFAULTS INCLUDING IDENTITY INCLUDING INDEXES)'
const IDLE_MS = 15_000
/** Includes one run of autovacuum, which reads the dead rows in vain. */
const DEAD_ROWS_IDLE_MS = 60_000
const DEAD_ROWS = 200_000
const DRAIN_MS_MAX = 600_000
const POLL_MS = 100

/** Returns the commits per second for the outbox and for a plain table. The database must be empty. */
export async function measureCommits({ scale, directory }: Plan, { url, programs }: BenchDatabase) {
  const seconds = Math.ceil(TURN_SECONDS * scale)
  const script = join(directory, 'outbox-commit.sql')
  // pgbench would read a word after a colon as a variable.
  const row = `'job', 'mail', '{"payload": "${'x'.repeat(200)}"}'`
  const flags = ['--no-vacuum', '--protocol=extended', `--client=${CLIENT_COUNT}`, `--time=${seconds}`]
  return await withSession(url, async (session) => {
    const commitsPerSecond = async (table: string): Promise<number> => {
      await session.query(`TRUNCATE ${table}; CHECKPOINT`)
      await writeFile(script, `BEGIN;\nINSERT INTO ${table} (kind, target, body) VALUES (${row});\nCOMMIT;\n`)
      const { stdout } = await run(join(programs, 'pgbench'), [...flags, `--file=${script}`, url])
      return Number(/^tps = ([\d.]+)/m.exec(stdout)![1])
    }
    await session.query(OUTBOX_SCHEMA + PLAIN_TABLE)
    for (const table of Object.values(TABLES)) await commitsPerSecond(table)
    const rates = { outbox: 0, plain: 0 }
    for (const name of TURNS) rates[name] += (await commitsPerSecond(TABLES[name])) / (TURNS.length / 2)
    return rates
  })
}

/** Returns PostgreSQL's CPU use in percent of one core. A relay must be running, and no other client. */
export async function measureIdleCpu({ scale }: Plan, { url, pid }: BenchDatabase) {
  const cpuPercent = async (durationMs: number): Promise<number> => {
    const startSeconds = cpuSecondsWithChildren(pid)
    const startMs = performance.now()
    await sleep(durationMs * scale)
    return (100_000 * (cpuSecondsWithChildren(pid) - startSeconds)) / (performance.now() - startMs)
  }
  return await withSession(url, async (session) => {
    await session.query('VACUUM ANALYZE')
    await session.query('CHECKPOINT')
    const idleCpu = await cpuPercent(IDLE_MS)
    return await withSession(url, async (old) => {
      await old.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_current_xact_id()')
      await session.query(
        `INSERT INTO millrace.outbox (kind, target, body)
          SELECT 'counter', 'dead-rows', '{"name": "rows"}' FROM generate_series(1, $1::integer)`,
        [Math.ceil(DEAD_ROWS * scale)],
      )
      const endMs = performance.now() + DRAIN_MS_MAX
      for (; !(await isEmpty(session, 'millrace.outbox ORDER BY id DESC')); await sleep(POLL_MS))
        assert.ok(performance.now() < endMs, 'the relay did not empty the table')
      await session.query('CHECKPOINT')
      return { idleCpu, deadRowsCpu: await cpuPercent(DEAD_ROWS_IDLE_MS) }
    })
  })
}

/** Runs `work` in a new session, and closes that. */
export async function withSession<Result>(url: string, work: (session: pg.Client) => Promise<Result>) {
  const session = new pg.Client(url)
  await session.connect()
  return await work(session).finally(() => session.end())
}

/** Reports the results of `measureCommits` (as the metric `commits` of each table) and `measureIdleCpu`. */
export function databaseCostSections(samples: Samples, scale: number): Section[] {
  const cpuRow = (what: string, metric: string) => ({
    what,
    unit: '% of one core',
    ours: samples.of('Millrace', metric),
  })
  const deadRows = Math.ceil(DEAD_ROWS * scale).toLocaleString('en-US')
  return [
    {
      title: "The application's transactions",
      reference: 'plain table',
      rows: [
        {
          what: `${CLIENT_COUNT} clients, one row per transaction`,
          unit: 'commits/s',
          ours: samples.of('outbox', 'commits'),
          theirs: samples.of('plain', 'commits'),
          bars: [{ of: 'ratio', atLeast: 0.8 }],
        },
      ],
      notes: [
        "pgbench sends `BEGIN`, one `INSERT` and `COMMIT`, and no relay runs. The plain table has the outbox's columns, " +
          `defaults and indexes, but no checks or generated columns. In each run, the tables take ${TURNS.length / 2} turns each.`,
      ],
    },
    {
      title: "PostgreSQL's CPU use with an idle relay",
      reference: null,
      rows: [
        cpuRow('empty table', 'idleCpu'),
        cpuRow(`old open transaction, ${deadRows} dead rows`, 'deadRowsCpu'),
      ],
      notes: [
        "The figures include all of PostgreSQL's processes. The dead rows are those that the relay has applied and " +
          'deleted since the open transaction began, so vacuum cannot remove them.',
      ],
    },
  ]
}
