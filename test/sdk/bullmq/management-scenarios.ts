import { expect } from 'vitest'
import { eventually } from '../scenarios/scenario.ts'
import { fail, gate, type Scenario, succeeds } from './systems.ts'

const HOUR_MS = 3_600_000
const ONCE = { retry: { attempts: 1 } }
const FLOW = [{ payload: 'child' }, { payload: 'parent', dependsOn: ['#0'] }]
/** More jobs than one step of a bulk action handles. */
const BULK = Array.from({ length: 600 }, (_, index) => index)

/** Resolves to the current time, once the clock has passed it. */
async function nextMs(): Promise<number> {
  const ms = Date.now() + 1
  await eventually(() => expect(Date.now()).toBeGreaterThan(ms))
  return ms
}

/** The rows about inspecting and cleaning queues, by their first cell. */
export const MANAGEMENT_SCENARIOS: Record<string, Scenario> = {
  '`queue.getJob`': {
    bullmq: async ({ queue, add }) => ({
      data: (await queue.getJob((await add(7)).id!))!.data,
      unknown: await queue.getJob('99'),
    }),
    millrace: async ({ name, jobs, add }) => ({
      data: (await jobs.get(name, (await add(7)).id)).payload,
      unknown: await jobs.get(name, '99').catch((error) => error.name),
    }),
    same: { data: 7 },
    differs: { unknown: [undefined, 'NotFoundError'] },
  },
  '`job.returnvalue`, `failedReason`': {
    async bullmq({ queue, add, work, end }) {
      work(async ({ data }) => data || fail())
      const added = [await add(7), await add(0)]
      await Promise.all(added.map(end))
      const [good, bad] = await Promise.all(added.map(({ id }) => queue.getJob(id!)))
      return { result: good!.returnvalue, error: bad!.failedReason }
    },
    async millrace({ name, jobs, add, work }) {
      work(({ payload }) => payload || fail())
      const [good, bad] = await Promise.all(
        [7, 0].map(async (payload) => jobs.waitFor(name, (await add(payload, ONCE)).id)),
      )
      return { result: good!.result, error: bad!.error }
    },
    same: { result: 7 },
    differs: { error: ['no paper', 'Error: no paper'] },
  },
  '`queue.getJobs`, `getJobCounts`': {
    async bullmq({ name: queueName, queue, flows, add, work }) {
      const { handler, started } = gate()
      await flows.add({ name: 'parent', queueName, children: [{ name: 'child', queueName }] })
      work(handler)
      await started
      for (const data of [1, 2]) await add(data)
      await add(3, { priority: 1, delay: 0 })
      await add(4, { delay: HOUR_MS })
      const counts = Object.fromEntries(
        Object.entries(await queue.getJobCounts()).filter(([, count]) => count),
      )
      return { counts, listed: (await queue.getJobs(['delayed'])).map(({ data }) => data) }
    },
    async millrace({ name, jobs, add, work, counts: countsOf }) {
      const { handler, started } = gate()
      await jobs.enqueueMany(name, FLOW)
      work(handler)
      await started
      for (const payload of [1, 2]) await add(payload)
      await add(3, { priority: 1 })
      await add(4, { delayMs: HOUR_MS })
      const counts = Object.fromEntries(Object.entries(await countsOf()).filter(([, count]) => count))
      const listed: unknown[] = []
      for await (const { payload } of jobs.list(name, { state: 'delayed' })) listed.push(payload)
      return { counts, listed }
    },
    same: { listed: [4] },
    differs: {
      counts: [
        { active: 1, 'waiting-children': 1, waiting: 2, prioritized: 1, delayed: 1 },
        { running: 1, blocked: 1, waiting: 3, delayed: 1 },
      ],
    },
  },
  '`queue.pause`, `resume`': {
    async bullmq({ queue, add, work, end }) {
      await queue.pause()
      const job = await add(1)
      const isTaken = (await work(null).getNextJob('token', { block: false })) !== undefined
      work(async () => 'done')
      await queue.resume()
      return { isTaken, result: await end(job) }
    },
    async millrace({ broker, name, queues, add, work, end }) {
      await queues.pause(name)
      const job = await add(1)
      const isTaken = (await broker.send<{ jobs: [] }>(`POST /v1/queues/${name}/take`, {})).jobs.length > 0
      work(() => 'done')
      await queues.resume(name)
      return { isTaken, result: await end(job) }
    },
    same: { isTaken: false, result: 'done' },
  },
  '`job.promote`, `remove`': {
    async bullmq({ name: queueName, flows, add, work, count }) {
      const { handler, started } = gate()
      const promoted = await add(1, { delay: HOUR_MS })
      const removed = await add(2, { delay: HOUR_MS })
      work(handler)
      await Promise.all([promoted.promote(), removed.remove(), started])
      const flow = () => flows.add({ name: 'parent', queueName, children: [{ name: 'child', queueName }] })
      const first = await flow()
      const second = await flow()
      await Promise.all([first.children![0]!.job.remove(), second.job.remove()])
      return {
        delayed: await count('delayed'),
        parent: await first.job.getState(),
        child: await second.children![0]!.job.getState(),
        removesRunning: await succeeds(promoted.remove()),
      }
    },
    async millrace({ name, jobs, add, work, counts }) {
      const { handler, started } = gate()
      const promoted = await add(1, { delayMs: HOUR_MS })
      const removed = await add(2, { delayMs: HOUR_MS })
      work(handler)
      await Promise.all([jobs.promote(name, promoted.id), jobs.delete(name, removed.id), started])
      const first = await jobs.enqueueMany(name, FLOW)
      const second = await jobs.enqueueMany(name, FLOW)
      await Promise.all([jobs.delete(name, first[0]!.id), jobs.delete(name, second[1]!.id)])
      return {
        delayed: (await counts()).delayed,
        parent: (await jobs.waitFor(name, first[1]!.id)).state,
        child: (await jobs.get(name, second[0]!.id)).state,
        removesRunning: await succeeds(jobs.delete(name, promoted.id)),
      }
    },
    same: { delayed: 0 },
    differs: { parent: ['waiting', 'failed'], child: ['unknown', 'waiting'], removesRunning: [false, true] },
  },
  '`job.retry`': {
    async bullmq({ add, work, end, count }) {
      let starts = 0
      work(async ({ data }) => data || (++starts && fail()))
      const job = await add(0, { attempts: 3 })
      const completed = await add(1)
      await Promise.all([end(job), end(completed)])
      await job.retry()
      await eventually(async () => expect(await count('failed')).toBe(1))
      return { starts, retriesCompleted: await succeeds(completed.retry('completed')) }
    },
    async millrace({ name, jobs, add, work, end }) {
      let starts = 0
      work(({ payload }) => payload || (++starts && fail()))
      const job = await add(0, { retry: { attempts: 3, delayMs: 0 } })
      const completed = await add(1)
      await Promise.all([end(job), end(completed)])
      await end(await jobs.retry(name, job.id))
      return { starts, retriesCompleted: await succeeds(jobs.retry(name, completed.id)) }
    },
    differs: { starts: [4, 6], retriesCompleted: [true, false] },
  },
  '`queue.retryJobs`, `promoteJobs`': {
    async bullmq({ queue, work, count }) {
      await queue.addBulk(BULK.map((data) => ({ name: 'job', data, opts: { delay: HOUR_MS } })))
      await queue.promoteJobs()
      const promoted = await count('waiting')
      const worker = work(fail, { concurrency: 100 })
      await eventually(async () => expect(await count('failed')).toBe(BULK.length))
      await worker.close()
      await queue.retryJobs()
      return { promoted, retried: await count('waiting') }
    },
    async millrace({ name, jobs, work, counts }) {
      await jobs.enqueueMany(
        name,
        BULK.map((payload) => ({ payload, delayMs: HOUR_MS, ...ONCE })),
      )
      await jobs.promoteMany(name, {})
      const promoted = (await counts()).waiting
      const worker = work(fail, { concurrency: 100 })
      await eventually(async () => expect((await counts()).failed).toBe(BULK.length))
      await worker.stop()
      await jobs.retryMany(name, {})
      return { promoted, retried: (await counts()).waiting }
    },
    same: { promoted: BULK.length, retried: BULK.length },
  },
  '`queue.clean`': {
    async bullmq({ queue, add, work, end }) {
      work(fail)
      await end(await add('old'))
      const late = await add('ended late', { delay: HOUR_MS })
      const untilMs = await nextMs()
      // The grace period is relative to the call, so the later jobs must stay younger while that is sent.
      await eventually(() => expect(Date.now()).toBeGreaterThan(untilMs + 2_000))
      await Promise.all([late.promote(), end(late), end(await add('new'))])
      await queue.clean(Date.now() - untilMs - 10, 0, 'failed')
      const left = (await queue.getFailed()).map(({ data }) => data)
      return { old: left.includes('old'), new: left.includes('new'), endedLate: left.includes('ended late') }
    },
    async millrace({ name, jobs, set, add, work, end }) {
      await set(ONCE)
      work(fail)
      await end(await add('old'))
      const late = await add('ended late', { delayMs: HOUR_MS })
      const untilMs = await nextMs()
      await Promise.all([jobs.promote(name, late.id), end(late), end(await add('new'))])
      await jobs.deleteMany(name, { state: 'failed', until: new Date(untilMs) })
      const left: unknown[] = []
      for await (const { payload } of jobs.list(name)) left.push(payload)
      return { old: left.includes('old'), new: left.includes('new'), endedLate: left.includes('ended late') }
    },
    same: { old: false, new: true },
    differs: { endedLate: [true, false] },
  },
  '`queue.drain`': {
    async bullmq({ name: queueName, flows, queue, add, work, count }) {
      const { handler, started } = gate()
      await queue.addBulk(BULK.map((data) => ({ name: 'job', data, opts: { priority: data % 2 } })))
      await add(0, { delay: HOUR_MS })
      work(handler)
      await started
      const { job } = await flows.add({ name: 'parent', queueName, children: [{ name: 'child', queueName }] })
      await queue.drain()
      return {
        parent: await job.getState(),
        waiting: await count('waiting', 'prioritized'),
        running: await count('active'),
        delayed: await count('delayed'),
      }
    },
    async millrace({ name, jobs, add, work, counts }) {
      const { handler, started } = gate()
      await jobs.enqueueMany(
        name,
        BULK.map((payload) => ({ payload, priority: payload % 2 })),
      )
      await add(0, { delayMs: HOUR_MS })
      work(handler)
      await started
      const [, parent] = await jobs.enqueueMany(name, FLOW)
      await jobs.deleteMany(name, { state: 'waiting' })
      const { waiting, running, delayed } = await counts()
      return { parent: (await jobs.waitFor(name, parent!.id)).state, waiting, running, delayed }
    },
    same: { waiting: 0, running: 1, delayed: 1 },
    differs: { parent: ['unknown', 'failed'] },
  },
  '`queue.obliterate`': {
    async bullmq({ queue, add, work }) {
      const { handler, started } = gate()
      await queue.upsertJobScheduler('yearly', { pattern: '0 0 29 2 *' })
      for (const data of [1, 2]) await add(data)
      work(handler)
      await started
      await queue.pause()
      const whileRunning = await succeeds(queue.obliterate())
      await queue.obliterate({ force: true })
      return {
        whileRunning,
        left: (await queue.getJobs()).length,
        isPaused: await queue.isPaused(),
        hasSchedule: (await queue.getJobSchedulersCount()) > 0,
      }
    },
    async millrace({ name, queues, jobs, schedules, add, work, counts }) {
      const { handler, started } = gate()
      await schedules.set(name, { pattern: '0 0 29 2 *', target: { queue: name } })
      for (const payload of [1, 2]) await add(payload)
      work(handler)
      await started
      await queues.pause(name)
      const whileRunning = await succeeds(jobs.deleteMany(name, {}))
      const left = Math.max(...Object.values(await counts()))
      return {
        whileRunning,
        left,
        isPaused: (await queues.get(name)).status.paused,
        hasSchedule: await succeeds(schedules.get(name)),
      }
    },
    same: { left: 0 },
    differs: { whileRunning: [false, true], isPaused: [false, true], hasSchedule: [false, true] },
  },
}
