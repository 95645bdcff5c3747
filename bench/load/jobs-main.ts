import { percentile } from '../../test/support/checkers/statistics.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { deferred, sleep } from '../../test/support/runtime/wait.ts'
import { JOB_QUEUE_CLIENTS } from './job-queue-clients.ts'

/** The JSON argument of this program, which runs producers and a worker on a new queue. */
export interface JobsTask {
  readonly system: keyof typeof JOB_QUEUE_CLIENTS
  readonly port: number
  readonly kind: keyof typeof MEASUREMENTS
  readonly jobCount: number
  /** The number of concurrent enqueue calls, and of concurrent jobs in the worker. */
  readonly concurrency: number
}

/** The measured values, by name. */
export type JobsOutcome = Readonly<Record<string, number>>

const BULK_JOBS = 1_000
/** The pause after which the worker is waiting for a job again. */
const IDLE_MS = 20
const MEASUREMENTS = { throughput, latency, fill }

const { system, port, kind, jobCount, concurrency } = JSON.parse(process.argv[2]!) as JobsTask
const queue = await JOB_QUEUE_CLIENTS[system](port, uniqueName('jobs'))
console.log(JSON.stringify(await MEASUREMENTS[kind]()))
process.exit(0)

async function throughput(): Promise<JobsOutcome> {
  const endToEnd = () => Promise.all([complete(), enqueue()])
  // Warm up the client and the server.
  await endToEnd()
  return {
    enqueue: await jobsPerSecond(enqueue),
    complete: await jobsPerSecond(complete),
    endToEnd: await jobsPerSecond(endToEnd),
  }
}

async function fill(): Promise<JobsOutcome> {
  const enqueueInBulk = async (): Promise<void> => {
    for (let left = jobCount; left > 0; left -= BULK_JOBS) await queue.enqueueMany(Math.min(left, BULK_JOBS))
  }
  return { bulk: await jobsPerSecond(enqueueInBulk) }
}

/** Measures the time from the enqueue call to the start of an idle worker's handler. */
async function latency(): Promise<JobsOutcome> {
  const timesMs: number[] = []
  let started = deferred<number>()
  const stop = queue.work(concurrency, () => started.resolve(performance.now()))
  while (timesMs.length < jobCount) {
    await sleep(IDLE_MS)
    started = deferred()
    const sentMs = performance.now()
    await queue.enqueue()
    timesMs.push((await started.promise) - sentMs)
  }
  await stop()
  return { p50: percentile(timesMs, 0.5), p99: percentile(timesMs, 0.99) }
}

async function enqueue(): Promise<void> {
  let left = jobCount
  const produce = async (): Promise<void> => {
    while (left-- > 0) await queue.enqueue()
  }
  await Promise.all(Array.from({ length: concurrency }, produce))
}

async function complete(): Promise<void> {
  const allStarted = deferred<void>()
  let left = jobCount
  const stop = queue.work(concurrency, () => {
    if (--left === 0) allStarted.resolve()
  })
  await allStarted.promise
  await stop()
}

async function jobsPerSecond(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return (1_000 * jobCount) / (performance.now() - startMs)
}
