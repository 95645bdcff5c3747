import { createRequire } from 'node:module'
import { join } from 'node:path'
import { sleep } from '../../test/support/runtime/wait.ts'
import type { ArrivalTracker } from './delivery-lateness-tracker.ts'

/** The parts of BullMQ that are used here. */
interface Bullmq {
  readonly Queue: new (
    name: string,
    options: object,
  ) => {
    addBulk(jobs: readonly object[]): Promise<unknown>
  }
  readonly Worker: new (
    name: string,
    work: (job: { readonly data: number }) => Promise<void>,
    options: object,
  ) => { waitUntilReady(): Promise<unknown> }
}

/** The parts of pg-boss that are used here. */
export type PgBoss = new (
  options: object,
) => {
  start(): Promise<unknown>
  createQueue(name: string): Promise<void>
  insert(jobs: readonly object[]): Promise<void>
  fetch(
    name: string,
    options: object,
  ): Promise<readonly { readonly id: string; readonly data: { readonly index: number } }[]>
  complete(name: string, ids: readonly string[]): Promise<void>
}

const QUEUE = 'due'
const WRITE_BATCH_SIZE = 1_000
const FETCH_BATCH_SIZE = 50
const FETCHERS = 8
const IDLE_MS = 10

/** Adds a delayed BullMQ job for each due time and starts a worker. BullMQ is loaded from `directory`. */
export async function runBullmq(
  arrivals: ArrivalTracker,
  directory: string,
  port: number,
  concurrency: number,
): Promise<void> {
  const { Queue, Worker } = createRequire(join(directory, 'package.json'))('bullmq') as Bullmq
  const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null }
  const queue = new Queue(QUEUE, { connection })
  await writeInBatches(arrivals.dueMs, (part, from) => {
    const timestamp = Date.now()
    const optionsOf = (ms: number) => ({ timestamp, delay: ms - timestamp, removeOnComplete: true })
    return queue.addBulk(
      Array.from(part, (ms, index) => ({ name: QUEUE, data: from + index, opts: optionsOf(ms) })),
    )
  })
  const work = async ({ data }: { readonly data: number }): Promise<void> => arrivals.arrived(data)
  await new Worker(QUEUE, work, { connection, concurrency }).waitUntilReady()
  arrivals.assertNoneDue()
}

/** Adds a delayed pg-boss job for each due time. A job has arrived once it is fetched and completed. */
export async function runPgBoss(arrivals: ArrivalTracker, directory: string, port: number): Promise<void> {
  const Boss = createRequire(join(directory, 'package.json'))('pg-boss') as PgBoss
  const server = { host: '127.0.0.1', port, user: 'postgres', database: 'postgres' }
  const boss = new Boss({ ...server, max: FETCHERS, schedule: false, supervise: false })
  await boss.start()
  await boss.createQueue(QUEUE)
  await writeInBatches(arrivals.dueMs, (part, from) =>
    boss.insert(
      Array.from(part, (ms, index) => ({
        name: QUEUE,
        data: { index: from + index },
        startAfter: new Date(ms),
      })),
    ),
  )
  arrivals.assertNoneDue()
  const fetchForever = async (): Promise<never> => {
    while (true) {
      const jobs = await boss.fetch(QUEUE, { batchSize: FETCH_BATCH_SIZE })
      if (jobs.length === 0) await sleep(IDLE_MS)
      else
        await boss.complete(
          QUEUE,
          jobs.map(({ id }) => id),
        )
      for (const { data } of jobs) arrivals.arrived(data.index)
    }
  }
  for (let fetcher = 0; fetcher < FETCHERS; fetcher++) void fetchForever()
}

async function writeInBatches(
  dueMs: Float64Array,
  write: (part: Float64Array, from: number) => Promise<unknown>,
): Promise<void> {
  for (let from = 0; from < dueMs.length; from += WRITE_BATCH_SIZE)
    await write(dueMs.subarray(from, from + WRITE_BATCH_SIZE), from)
}
