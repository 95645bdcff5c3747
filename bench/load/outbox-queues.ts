import { createRequire } from 'node:module'
import { join } from 'node:path'
import type pg from 'pg'
import { Millrace } from '../../sdk/javascript/src/node-client.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import type { PgBoss } from './delayed-jobs.ts'

/** A job queue that accepts jobs in a PostgreSQL transaction. Its worker is running. */
interface TransactionalQueue {
  /** SQL that enqueues one job for each row of `payloads (index, payload)`. */
  readonly enqueueSql: string
  /** Whether the completion of every job that has started is stored. */
  isDrained(): Promise<boolean>
}

interface QueueOptions {
  readonly database: pg.Client
  readonly databaseUrl: string
  /** The URL of the broker, or the directory in which the library is installed. */
  readonly location: string
  readonly onJob: (payload: unknown) => void
}

/** The parts of graphile-worker that are used here. */
interface GraphileWorker {
  run(options: object): Promise<unknown>
  Logger: new (factory: () => (level: string, message: string) => void) => unknown
}

export const MILLRACE_WORKER = { concurrency: 500 }
/** Each fetch sorts the backlog, so pg-boss needs large batches. */
export const PG_BOSS_WORKER = { loopCount: 2, batchSize: 2_000, idleMs: 10 }
/** The settings of https://worker.graphile.org/docs/performance. */
export const GRAPHILE_WORKER = {
  concurrentJobs: 24,
  maxPoolSize: 25,
  localQueue: { size: 500 },
  completeJobBatchDelay: 0,
  failJobBatchDelay: 0,
}

/** Creates the queue `mail` and starts its worker, by system. */
export const TRANSACTIONAL_QUEUES = {
  Millrace: openMillrace,
  'pg-boss': openPgBoss,
  'graphile-worker': openGraphileWorker,
}

/** Whether `source`, which is a table with an optional WHERE clause, has no rows. */
export async function isEmpty(database: pg.Client, source: string): Promise<boolean> {
  return (await database.query(`SELECT FROM ${source} LIMIT 1`)).rowCount === 0
}

async function openMillrace({ database, location, onJob }: QueueOptions): Promise<TransactionalQueue> {
  const { queues, jobs } = new Millrace({ url: location })
  await queues.set('mail', {})
  jobs.worker('mail', async ({ payload }) => onJob(payload), MILLRACE_WORKER)
  return {
    enqueueSql: `INSERT INTO millrace.outbox (kind, target, body)
      SELECT 'job', 'mail', json_build_object('payload', payload) FROM payloads`,
    async isDrained() {
      const { waiting, delayed, running, failed } = (await queues.get('mail')).counts
      return waiting + delayed + running + failed === 0 && (await isEmpty(database, 'millrace.outbox'))
    },
  }
}

async function openPgBoss({
  database,
  databaseUrl,
  location,
  onJob,
}: QueueOptions): Promise<TransactionalQueue> {
  const Boss = createRequire(join(location, 'package.json'))('pg-boss') as PgBoss
  const boss = new Boss({ connectionString: databaseUrl, schedule: false, supervise: false })
  await boss.start()
  await boss.createQueue('mail')
  const { loopCount, batchSize, idleMs } = PG_BOSS_WORKER
  const fetchForever = async (): Promise<never> => {
    while (true) {
      const jobs = await boss.fetch('mail', { batchSize, priority: false })
      for (const { data } of jobs) onJob(data)
      const ids = jobs.map(({ id }) => id)
      await (ids.length === 0 ? sleep(idleMs) : boss.complete('mail', ids))
    }
  }
  for (let loop = 0; loop < loopCount; loop++) void fetchForever()
  return {
    enqueueSql: `INSERT INTO pgboss.job (name, data) SELECT 'mail', payload FROM payloads`,
    isDrained: () => isEmpty(database, `pgboss.job WHERE state <> 'completed'`),
  }
}

async function openGraphileWorker(options: QueueOptions): Promise<TransactionalQueue> {
  const { database, databaseUrl, location, onJob } = options
  const { run, Logger } = createRequire(join(location, 'package.json'))('graphile-worker') as GraphileWorker
  await run({
    preset: { worker: { connectionString: databaseUrl, ...GRAPHILE_WORKER } },
    taskList: { mail: onJob },
    // The default logger prints a line per job.
    logger: new Logger(() => (level, message) => level === 'error' && console.error(message)),
  })
  return {
    enqueueSql: `SELECT count(*) FROM graphile_worker.add_jobs(ARRAY(
      SELECT ('mail', payload, NULL, NULL, NULL, NULL, NULL, NULL)::graphile_worker.job_spec FROM payloads))`,
    isDrained: () => isEmpty(database, 'graphile_worker._private_jobs'),
  }
}
