import assert from 'node:assert/strict'
import { join } from 'node:path'
import { OUTBOX_SCHEMA } from '../../src/cli/outbox/outbox-schema.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { runJson, startChild } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import type { JobsOutcome } from '../load/jobs-main.ts'
import type { OutboxTask } from '../load/outbox-main.ts'
import { GRAPHILE_WORKER, MILLRACE_WORKER, PG_BOSS_WORKER } from '../load/outbox-queues.ts'
import type { Row, Section, Target } from '../report/result.ts'
import { POSTGRES_QUEUES } from '../systems/job-queues.ts'
import { installPackages } from '../systems/npm-packages.ts'
import { findPostgresBinDirectory, startPostgres } from '../systems/postgres.ts'
import { RunningPeer, settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import {
  type BenchDatabase,
  databaseCostSections,
  measureCommits,
  measureIdleCpu,
  withSession,
} from './outbox-database-cost.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

/** Measures the outbox relay, and compares its jobs with pg-boss and graphile-worker on the same PostgreSQL. */
export const outboxSuite: Suite = { name: 'outbox', title: 'Transactional outbox', run: runOutbox }

type Library = keyof typeof POSTGRES_QUEUES
type Sizes = Pick<OutboxTask, 'rowCount' | 'latencyJobCount'>
type Load = Omit<OutboxTask, 'system' | 'location'>

const BACKLOG_ROWS = 20_000
const LATENCY_JOBS = 200
const TIMEOUT_MS = 180_000

async function runOutbox(plan: Plan): Promise<SuiteOutput> {
  const programs = await findPostgresBinDirectory()
  if (programs === null) throw new Error('postgresql is not installed')
  const sizes = {
    rowCount: 8 * Math.ceil((BACKLOG_ROWS * plan.scale) / 8),
    latencyJobCount: Math.ceil(LATENCY_JOBS * plan.scale),
  }
  const samples = new Samples()
  const systems: OutboxTask['system'][] = ['Millrace', 'pg-boss', 'graphile-worker']
  const postgres = await startPostgres(programs, join(plan.directory, uniqueName('postgres')))
  const serverUrl = `postgres://postgres@127.0.0.1:${postgres.port}`
  const administer = (sql: string) => query(`${serverUrl}/postgres`, sql)
  const setting = async (name: string): Promise<string> => (await administer(`SHOW ${name}`)).rows[0][name]
  const load = { ...sizes, databaseUrl: `${serverUrl}/shop` }
  const database = { url: load.databaseUrl, programs, pid: postgres.pid }
  const inNewDatabase = async (measure: () => Promise<JobsOutcome>) => {
    await administer('CREATE DATABASE shop')
    const figures = Object.entries(await measure())
    await administer('DROP DATABASE shop WITH (FORCE)')
    return figures
  }
  try {
    for (const name of ['fsync', 'synchronous_commit'])
      assert.equal(await setting(name), 'on', `${name} is not on`)
    for (let run = 0; run < plan.runs; run++) {
      for (const system of systems) {
        const figures = await inNewDatabase(() =>
          system === 'Millrace' ? measureMillrace(plan, load, database) : measureLibrary(system, load),
        )
        for (const [name, value] of figures) samples.add(system, name, value)
        plan.log(
          `  outbox: ${system}: ${figures.map(([name, value]) => `${name} ${value.toFixed(1)}`).join(', ')}`,
        )
      }
      systems.push(systems.shift()!)
      for (const [table, rate] of await inNewDatabase(() => measureCommits(plan, database))) {
        samples.add(table, 'commits', rate)
        plan.log(`  outbox: ${rate.toFixed(0)} commits/s to the ${table} table`)
      }
    }
    const sections = sectionsOf(samples, sizes, await setting('server_version'))
    return { sections: [...sections, ...databaseCostSections(samples, plan.scale)] }
  } finally {
    await postgres.stop()
  }
}

function query(url: string, sql: string) {
  return withSession(url, (session) => session.query(sql))
}

async function measureMillrace(plan: Plan, load: Load, database: BenchDatabase): Promise<JobsOutcome> {
  await query(load.databaseUrl, OUTBOX_SCHEMA)
  const http = `127.0.0.1:${(await freePorts(1))[0]}`
  const broker = await RunningPeer.start(plan.ours, plan.directory, { 'http.listener': http })
  try {
    for (const topic of ['webhook-events', 'invoices']) await broker.createTopic(topic, 1)
    const args = [
      builtFile('bin/millrace.cjs'),
      'outbox',
      'relay',
      '--http',
      http,
      '--database',
      load.databaseUrl,
    ]
    const ready = { pattern: /relaying/, from: 'stderr', withinMs: TIMEOUT_MS } as const
    const { child: relay } = await startChild(process.execPath, args, ready)
    return await runLoad({ ...load, system: 'Millrace', location: `http://${http}` })
      .then(async (outcome) => ({ ...outcome, ...(await measureIdleCpu(plan, database)) }))
      .catch((error: Error) => Promise.reject(new Error(`${error.message}\nrelay: ${relay.stderr}`)))
      .finally(() => relay.kill('SIGKILL'))
  } finally {
    await broker.remove()
  }
}

async function measureLibrary(system: Library, load: Load): Promise<JobsOutcome> {
  const installed = await installPackages(system, { [system]: POSTGRES_QUEUES[system] })
  if ('missing' in installed) throw new Error(installed.missing)
  return await runLoad({ ...load, system, location: installed.directory })
}

async function runLoad(task: OutboxTask): Promise<JobsOutcome> {
  await settleDisk()
  const args = [builtFile('bench/load/outbox-main.js'), JSON.stringify(task)]
  const [outcome] = await runJson<JobsOutcome>(process.execPath, args, { timeoutMs: TIMEOUT_MS })
  return outcome!
}

function sectionsOf(samples: Samples, { rowCount, latencyJobCount }: Sizes, version: string): Section[] {
  const relayRow = (what: string, metric: string): Row => {
    return {
      what,
      unit: 'rows/s',
      ours: samples.of('Millrace', metric),
      bars: [{ of: 'value', atLeast: 5_000 }],
    }
  }
  const comparison = (library: Library, ...notes: string[]): Section => {
    const row = (what: string, unit: string, metric: string, ...bars: Target[]): Row => {
      return { what, unit, ours: samples.of('Millrace', metric), theirs: samples.of(library, metric), bars }
    }
    const rows = [
      row('completed from a backlog', 'jobs/s', 'completed'),
      row('commit to start, p50', 'ms', 'p50', { of: 'value', atMost: 50 }),
      row('commit to start, p99', 'ms', 'p99'),
    ]
    return { title: `Jobs vs. ${library}`, reference: `${library} ${POSTGRES_QUEUES[library]}`, rows, notes }
  }
  const { loopCount, batchSize, idleMs } = PG_BOSS_WORKER
  return [
    {
      title: 'One relay',
      reference: null,
      rows: [relayRow('jobs', 'jobRows'), relayRow('four kinds, 1,000 ordering keys', 'mixedRows')],
      notes: [
        `All systems take turns on one PostgreSQL ${version.split(' ')[0]} with default settings: \`fsync\` and \`synchronous_commit\` are on. ` +
          `After a warm-up, one transaction inserts a backlog of ${rowCount.toLocaleString('en-US')} rows with payloads of 200 bytes, ` +
          'and runs `ANALYZE`. All times start when `COMMIT` is sent, so they exclude the inserts.',
        'The relay is timed until the table is empty, with one broker. No job runs and no webhook is delivered. In the mix, ' +
          'four consecutive rows have the same ordering key and different kinds.',
      ],
    },
    comparison(
      'pg-boss',
      'Each system has one worker process, whose handler only counts. A backlog is timed until every completion is stored. ' +
        `Latency is that of ${latencyJobCount} single jobs on an idle system. Millrace's times include the relay, and its ` +
        `worker has a concurrency of ${MILLRACE_WORKER.concurrency}. The libraries are the latest versions for Node.js 20.`,
      `pg-boss runs ${loopCount} loops of \`fetch\` and \`complete\` with \`batchSize: ${batchSize}\`, without priorities or maintenance. ` +
        `An idle loop polls every ${idleMs} ms. Its usual \`work\` method polls every 2 s by default, and at best every 500 ms.`,
    ),
    comparison(
      'graphile-worker',
      'graphile-worker deletes completed jobs, while Millrace and pg-boss retain them. It has the settings of its own ' +
        `performance test: \`${JSON.stringify(GRAPHILE_WORKER)}\`.`,
    ),
  ]
}
