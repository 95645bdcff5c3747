import { Millrace } from '../../sdk/javascript/src/node-client.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { deferred } from '../../test/support/runtime/wait.ts'

/* Fills one group of a queue while a worker runs, and measures what that backlog delays. Arguments: port, job count. */

const SAMPLE_COUNT = 50
const BULK_JOBS = 1_000

const [port, jobCount = 0] = process.argv.slice(2).map(Number)
const url = `http://127.0.0.1:${port}`
const { queues, jobs } = new Millrace({ url })
await queues.set('backlog', { retry: { attempts: 1 } })
// The oldest job has failed, so listing that state scans the whole queue.
const failed = await jobs.enqueue('backlog', 'fail')
const batch = Array.from({ length: BULK_JOBS }, () => ({ payload: 'x'.repeat(200), group: 'large' }))
for (let count = 0; count < jobCount; count += BULK_JOBS) await jobs.enqueueMany('backlog', batch)

let started = deferred<number>()
const worker = jobs.worker(
  'backlog',
  ({ payload }) => {
    if (payload === 'fail') throw new Error('failed on purpose')
    if (payload === 'probe') started.resolve(performance.now())
  },
  { concurrency: 10, onOutcome() {} },
)
await jobs.waitFor('backlog', failed.id)
const startMs = await sample(async () => {
  started = deferred()
  await jobs.enqueue('backlog', 'probe', { group: 'small' })
  return started.promise
})
await worker.stop()
const listMs = (state: string) =>
  sample(async () => {
    const page = (await (await fetch(`${url}/v1/queues/backlog/jobs?state=${state}`)).json()) as {
      jobs: unknown[]
    }
    if (page.jobs.length === 0) throw new Error(`the first page of ${state} jobs is empty`)
    return performance.now()
  })
const timesMs = { start: startMs, waiting: await listMs('waiting'), failed: await listMs('failed') }
const figures = Object.entries(timesMs).flatMap(([name, times]) => [
  [`${name} p50`, percentile(times, 0.5)],
  [`${name} max`, Math.max(...times)],
])
console.log(JSON.stringify(Object.fromEntries(figures)))
process.exit(0)

/** Repeats an operation that resolves to its end time, and returns its durations. */
async function sample(operation: () => Promise<number>): Promise<number[]> {
  const durationsMs: number[] = []
  while (durationsMs.length < SAMPLE_COUNT) {
    const sentMs = performance.now()
    durationsMs.push((await operation()) - sentMs)
  }
  return durationsMs
}
