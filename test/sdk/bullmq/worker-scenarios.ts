import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DelayedError, RateLimitError, UnrecoverableError } from 'bullmq'
import { expect } from 'vitest'
import { NonRetryableError, SnoozeError } from '../../../sdk/javascript/src/node-client.ts'
import { run } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { eventually } from '../scenarios/scenario.ts'
import { fail, gate, type Scenario, succeeds } from './systems.ts'

const HOUR_MS = 3_600_000
const LONG_LINE = 'x'.repeat(5_000)
const TWICE = { retry: { attempts: 2, delayMs: 0 } }
const directory = testDirectory()

/** The rows about workers and handlers, by their first cell. */
export const WORKER_SCENARIOS: Record<string, Scenario> = {
  '`new Worker`, `concurrency`': {
    async bullmq({ add, work, count }) {
      const started: unknown[] = []
      const { handler } = gate()
      for (const data of [1, 2, 3]) await add(data)
      work(async ({ data }) => started.push(data) && handler(), { concurrency: 2 })
      await eventually(() => expect(started).toHaveLength(2))
      return { started, waiting: await count('waiting') }
    },
    async millrace({ add, work, counts }) {
      const started: unknown[] = []
      const { handler } = gate()
      for (const payload of [1, 2, 3]) await add(payload)
      work(({ payload }) => started.push(payload) && handler(), { concurrency: 2 })
      await eventually(() => expect(started).toHaveLength(2))
      return { started, waiting: (await counts()).waiting }
    },
    same: { started: [1, 2], waiting: 1 },
  },
  '`job.attemptsMade`, `opts.attempts`, `timestamp`': {
    async bullmq({ add, work, end }) {
      const seen: unknown[] = []
      const job = await add(1, { attempts: 2, delay: 20 })
      work(
        async (each) =>
          seen.push([each.attemptsMade, each.opts.attempts, each.timestamp - job.timestamp]) && fail(),
      )
      await end(job)
      return { seen }
    },
    async millrace({ name, jobs, add, work, end }) {
      const seen: unknown[] = []
      const job = await add(1, { ...TWICE, delayMs: 20 })
      const timestamp = Date.parse((await jobs.get(name, job.id)).enqueuedAt)
      work(
        (each) =>
          seen.push([each.attempt - 1, each.maxAttempts, Date.parse(each.enqueuedAt) - timestamp]) && fail(),
      )
      await end(job)
      return { seen }
    },
    same: {
      seen: [
        [0, 2, 0],
        [1, 2, 0],
      ],
    },
  },
  '`UnrecoverableError`': {
    async bullmq({ add, work, end }) {
      let starts = 0
      work(() => Promise.reject(new UnrecoverableError(`start ${++starts}`)))
      return { error: await end(await add(1, { attempts: 2 })) }
    },
    async millrace({ add, work, end }) {
      let starts = 0
      work(() => Promise.reject(new NonRetryableError(`start ${++starts}`)))
      return { error: await end(await add(1, TWICE)) }
    },
    same: { error: 'start 1' },
  },
  '`job.moveToDelayed`, `DelayedError`': {
    async bullmq({ add, work, end }) {
      let starts = 0
      work(async (job, token) => {
        if (++starts === 3) return [starts, job.attemptsMade]
        await job.moveToDelayed(Date.now() + 10.5, token)
        throw new DelayedError()
      })
      return { result: await end(await add(1)) }
    },
    async millrace({ add, work, end }) {
      let starts = 0
      work((job) => (++starts === 3 ? [starts, job.attempt - 1] : Promise.reject(new SnoozeError(10.5))))
      return { result: await end(await add(1, { retry: { attempts: 1 } })) }
    },
    same: { result: [3, 0] },
  },
  '`queue.rateLimit`, `RateLimitError`': {
    async bullmq({ queue, add, work, count }) {
      let starts = 0
      for (const data of [1, 2]) await add(data)
      const limit = () =>
        queue.rateLimit(HOUR_MS).then(() => ++starts && Promise.reject(new RateLimitError()))
      work(limit, { limiter: { max: 100, duration: 1_000 } })
      await eventually(async () => expect([starts > 0, await count('waiting')]).toEqual([true, 2]))
      return { starts, failed: await count('failed') }
    },
    async millrace({ add, work, counts }) {
      let starts = 0
      for (const payload of [1, 2]) await add(payload, { retry: { attempts: 1 } })
      work(() => Promise.reject(new SnoozeError(HOUR_MS + ++starts)))
      await eventually(async () => expect(await counts()).toMatchObject({ waiting: 0, running: 0 }))
      return { starts, failed: (await counts()).failed }
    },
    same: { failed: 0 },
    differs: { starts: [1, 2] },
  },
  '`job.updateProgress`, `job.log`': {
    async bullmq({ queue, add, work, end }) {
      work(async (job) => {
        await Promise.all([job.updateProgress(job.data), job.log(LONG_LINE)])
      })
      const progressOf = async (data: unknown) => {
        const job = await add(data)
        await end(job)
        return [(await queue.getJob(job.id!))!.progress, (await queue.getJobLogs(job.id!)).logs.join().length]
      }
      return {
        percent: await progressOf(50),
        count: await progressOf(500),
        object: await progressOf({ rows: 5 }),
      }
    },
    async millrace({ name, jobs, add, work }) {
      work((job) => {
        job.log(LONG_LINE)
        job.progress(job.payload as number)
      })
      const progressOf = async (payload: unknown) => {
        const { attempts } = await jobs.waitFor(name, (await add(payload, { retry: { attempts: 1 } })).id)
        return [attempts[0]!.errorType ?? attempts[0]!.progress, attempts[0]!.log.length]
      }
      return {
        percent: await progressOf(50),
        count: await progressOf(500),
        object: await progressOf({ rows: 5 }),
      }
    },
    differs: {
      percent: [
        [50, 5_000],
        [50, 4_000],
      ],
      count: [
        [500, 5_000],
        [100, 4_000],
      ],
      object: [
        [{ rows: 5 }, 5_000],
        ['TypeError', 4_000],
      ],
    },
  },
  '`job.getChildrenValues`': {
    async bullmq({ name: queueName, flows, work, end }) {
      const children = [3, 4].map((data) => ({
        name: 'child',
        queueName,
        data,
        opts: { removeOnComplete: true },
      }))
      work(async (job) => (job.name === 'child' ? job.data ** 2 : job.getChildrenValues()))
      const values = await end((await flows.add({ name: 'parent', queueName, children })).job)
      return { values: new Set(Object.values(values as object)), isArray: Array.isArray(values) }
    },
    async millrace({ name, jobs, work, end }) {
      work((job) => (job.dependsOn ? job.dependencyResults() : Number(job.payload) ** 2))
      const added = await jobs.enqueueMany(name, [
        { payload: 3 },
        { payload: 4 },
        { payload: 0, dependsOn: ['#0', '#1'] },
      ])
      const values = await end(added[2]!)
      return { values: new Set(Object.values(values as object)), isArray: Array.isArray(values) }
    },
    same: { values: new Set([9, 16]) },
    differs: { isArray: [false, true] },
  },
  "`worker.on('completed')`, `on('failed')`": {
    async bullmq({ add, work }) {
      const calls: unknown[][] = []
      work(async ({ attemptsMade }) => (attemptsMade === 0 ? fail() : 'done'))
        .on('failed', (job, error) => calls.push([job!.data, 'failed', error.message]))
        .on('completed', (job, result) => calls.push([job.data, 'completed', result]))
      await add(7, { attempts: 2 })
      await eventually(() => expect(calls).toHaveLength(2))
      return { failed: calls[0], completed: calls[1] }
    },
    async millrace({ add, work }) {
      const calls: unknown[][] = []
      work(({ attempt }) => (attempt === 1 ? fail() : 'done'), {
        onOutcome: (job, outcome, error) =>
          calls.push([job.payload, outcome, (error as Error | undefined)?.message]),
      })
      await add(7, TWICE)
      await eventually(() => expect(calls).toHaveLength(2))
      return { failed: calls[0], completed: calls[1] }
    },
    same: { failed: [7, 'failed', 'no paper'] },
    differs: {
      completed: [
        [7, 'completed', 'done'],
        [7, 'completed', undefined],
      ],
    },
  },
  // Each worker takes jobs and never renews or reports them, as if it had crashed.
  '`lockDuration`, `maxStalledCount`': {
    async bullmq({ add, work }) {
      const starts = [0, 0]
      const added = [await add(0), await add(1, { attempts: 2 })]
      const options = { lockDuration: 500, stalledInterval: 200, maxStalledCount: 1, skipLockRenewal: true }
      let eventCount = 0
      work(({ data }) => new Promise(() => starts[data]!++), { ...options, concurrency: 10 }).on(
        'failed',
        () => eventCount++,
      )
      await eventually(() => expect(eventCount).toBe(added.length))
      return { oneAttempt: starts[0], twoAttempts: starts[1] }
    },
    async millrace({ broker, name, add, counts }) {
      const starts = [0, 0]
      for (const index of [0, 1]) await add(index, { retry: { attempts: index + 1, delayMs: 0, stalls: 1 } })
      let workerCount = 0
      await eventually(async () => {
        const request = { owner: `${name}-${++workerCount}`, lease_ms: 1_000 }
        const { jobs } = await broker.send<{ jobs: { payload: number }[] }>(
          `POST /v1/queues/${name}/take`,
          request,
        )
        for (const { payload } of jobs) starts[payload]!++
        expect((await counts()).failed).toBe(2)
      })
      return { oneAttempt: starts[0], twoAttempts: starts[1] }
    },
    same: { oneAttempt: 2 },
    differs: { twoAttempts: [2, 3] },
  },
  '`worker.close`': {
    async bullmq({ add, work, end, count }) {
      const first = gate()
      const second = gate()
      const job = await add(1)
      const graceful = work(() => first.handler().then(() => 'done'))
      await first.started
      await Promise.all([graceful.close(), first.open()])
      await add(2)
      const forced = work(second.handler)
      await second.started
      await forced.close(true)
      return { result: await end(job), returned: await count('waiting') }
    },
    async millrace({ add, work, end, counts }) {
      const first = gate()
      const second = gate()
      const job = await add(1)
      const graceful = work(() => first.handler().then(() => 'done'))
      await first.started
      await Promise.all([graceful.stop(), first.open()])
      const result = await end(job)
      await add(2)
      const forced = work(second.handler)
      await second.started
      await forced.stop({ timeoutMs: 0 })
      return { result, returned: (await counts()).waiting }
    },
    same: { result: 'done' },
    differs: { returned: [0, 1] },
  },
  'Sandboxed processors': {
    async bullmq({ add, work, end }) {
      writeFileSync(join(directory, 'processor.cjs'), 'module.exports = async () => process.pid')
      const worker = work(join(directory, 'processor.cjs'))
      const pids = new Set([await end(await add(1)), await end(await add(2))])
      await worker.close()
      return { isSeparate: !pids.has(process.pid), processCount: pids.size }
    },
    async millrace({ broker, name, add }) {
      for (const payload of [1, 2]) await add(payload)
      const args = ['job', 'worker', name, '--http', broker.url, '--count', '2', '--run', 'echo $$']
      const pids = new Set(
        (await run(join(packageRoot, 'millrace'), args)).stdout.match(/^\d+$/gm)!.map(Number),
      )
      return { isSeparate: !pids.has(process.pid), processCount: pids.size }
    },
    same: { isSeparate: true },
    differs: { processCount: [1, 2] },
  },
  '`job.waitUntilFinished`': {
    async bullmq({ events, add, work }) {
      work(async ({ data }) => data || fail())
      const wait = async (data: number) => (await add(data)).waitUntilFinished(events)
      return { result: await wait(7), resolvesOnFailure: await succeeds(wait(0)) }
    },
    async millrace({ name, jobs, add, work }) {
      work(({ payload }) => payload || fail())
      const wait = async (payload: number) => jobs.waitFor(name, (await add(payload, TWICE)).id)
      return { result: (await wait(7)).result, resolvesOnFailure: await succeeds(wait(0)) }
    },
    same: { result: 7 },
    differs: { resolvesOnFailure: [false, true] },
  },
}
