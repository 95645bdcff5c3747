import { expect } from 'vitest'
import { sized } from '../../support/runtime/test-size.ts'
import { eventually } from '../scenarios/scenario.ts'
import { fail, gate, type Scenario, succeeds } from './systems.ts'

const HOUR_MS = 3_600_000
const ONCE = { retry: { attempts: 1 } }
/** At full size, one more than Millrace keeps by default. */
const MANY = sized(20, 10_001)
const range = (length: number) => Array.from({ length }, (_, index) => index)
const failIf = (value: unknown) => (value === 'bad' ? fail() : value)

/** Returns the delay before each retry of a job, in hours. `next` resolves to the delay, and skips it. */
async function delays(next: (attempt: number) => Promise<number>): Promise<number[]> {
  const hours: number[] = []
  for (const attempt of [1, 2, 3]) hours.push(Math.round((await next(attempt)) / HOUR_MS))
  return hours
}

/** Retention applies to jobs that all end in `state`. */
function retention(state: 'completed' | 'failed'): Scenario {
  const isFailed = state === 'failed'
  const option = isFailed ? 'removeOnFail' : 'removeOnComplete'
  const setting = isFailed ? 'failedRetentionJobs' : 'retentionJobs'
  const other = isFailed ? 'completed' : 'failed'
  const payload = isFailed ? 'bad' : 'good'
  return {
    async bullmq({ queue, add, work, end, count }) {
      const waits = []
      for (const data of ['good', 'bad']) waits.push(end(await add(data, { [option]: true })))
      work(async ({ data }) => failIf(data), { concurrency: 200 })
      await eventually(async () => expect(await count('waiting', 'active')).toBe(0))
      const kept = [await count(state), await count(other)]
      await queue.addBulk(range(MANY).map(() => ({ name: 'job', data: payload })))
      await eventually(async () => expect(await count('waiting', 'active')).toBe(0))
      return {
        outcomes: await Promise.all(waits),
        kept,
        keptByDefault: await count(state),
        perJob: kept[0] === 0,
      }
    },
    async millrace({ name, queues, jobs, add, work, end, counts }) {
      await queues.replace(name, { ...ONCE, [setting]: 0 })
      const added = [await add('good'), await add('bad')]
      work(({ payload }) => failIf(payload), { concurrency: 200 })
      const idle = () =>
        eventually(async () => expect(await counts()).toMatchObject({ waiting: 0, running: 0 }))
      await idle()
      const outcomes = await Promise.all(added.map(end))
      const kept = [(await counts())[state], (await counts())[other]]
      await queues.replace(name, ONCE)
      await Promise.all(range(MANY).map(() => jobs.enqueue(name, payload)))
      await idle()
      return {
        outcomes,
        kept,
        keptByDefault: (await counts())[state],
        perJob: await succeeds(add(1, { [setting]: 0 })),
      }
    },
    same: { outcomes: ['good', 'no paper'], kept: [0, 1] },
    differs: { keptByDefault: [MANY, Math.min(MANY, 10_000)], perJob: [true, false] },
  }
}

/** The rows about queues and new jobs, by their first cell. */
export const QUEUE_SCENARIOS: Record<string, Scenario> = {
  '`new Queue`': {
    async bullmq({ name, flows, add }) {
      const acceptsSpaces = await succeeds(flows.add({ name: 'job', queueName: `${name} mail` }))
      return { acceptsFirstJob: await succeeds(add(1)), acceptsSpaces }
    },
    async millrace({ name, queues, jobs }) {
      const acceptsSpaces = await succeeds(queues.set(`${name} mail`))
      return { acceptsFirstJob: await succeeds(jobs.enqueue(`${name}-new`, 1)), acceptsSpaces }
    },
    differs: { acceptsFirstJob: [true, false], acceptsSpaces: [true, false] },
  },
  '`attempts`': {
    async bullmq({ add, work, end }) {
      const starts = [0, 0]
      work(async ({ data }) => ++starts[data]! && fail())
      await Promise.all([end(await add(0, { attempts: 5 })), end(await add(1))])
      return {
        given: starts[0],
        byDefault: starts[1],
        many: await succeeds(add(1, { attempts: 101, delay: HOUR_MS })),
      }
    },
    async millrace({ set, add, work, end }) {
      const starts = [0, 0]
      await set({ retry: { delayMs: 0 } })
      work(({ payload }) => ++starts[Number(payload)]! && fail())
      await Promise.all([end(await add(0, { retry: { attempts: 5 } })), end(await add(1))])
      return {
        given: starts[0],
        byDefault: starts[1],
        many: await succeeds(add(1, { retry: { attempts: 101 } })),
      }
    },
    same: { given: 5 },
    differs: { byDefault: [1, 3], many: [true, false] },
  },
  '`backoff`': {
    async bullmq({ queue, add, work, end }) {
      work(fail)
      const measure = async (type: string) => {
        const job = await add(1, { attempts: 4, backoff: { type, delay: HOUR_MS } })
        return delays(async (attempt) => {
          await eventually(async () => expect((await queue.getJob(job.id!))!.attemptsMade).toBe(attempt))
          const { delay } = (await queue.getJob(job.id!))!
          return job.promote().then(() => delay)
        })
      }
      const exponential = await measure('exponential')
      const fixed = await measure('fixed')
      const job = await add(1, { attempts: 2 })
      await end(job)
      return { exponential, fixed, waitsByDefault: (await queue.getJob(job.id!))!.delay > 0 }
    },
    async millrace({ name, jobs, add, work }) {
      work(fail)
      const delayOf = (id: string, attempt: number) =>
        eventually(async () => {
          const job = await jobs.get(name, id)
          expect(job).toMatchObject({ state: 'delayed', attempt })
          return Date.parse(job.dueAt!) - Date.parse(job.attempts.at(-1)!.endedAt!)
        })
      const measure = async (delayMaxMs: number) => {
        const { id } = await add(1, { retry: { attempts: 4, delayMs: HOUR_MS, delayMaxMs, jitter: 0 } })
        return delays((attempt) => delayOf(id, attempt).finally(() => jobs.promote(name, id)))
      }
      const exponential = await measure(24 * HOUR_MS)
      const fixed = await measure(HOUR_MS)
      return { exponential, fixed, waitsByDefault: (await delayOf((await add(1)).id, 1)) >= 5_000 }
    },
    same: { exponential: [1, 2, 4], fixed: [1, 1, 1] },
    differs: { waitsByDefault: [false, true] },
  },
  '`removeOnComplete`': retention('completed'),
  '`removeOnFail`': retention('failed'),
  '`limiter`, `setGlobalConcurrency`': {
    async bullmq({ queue, add, work, count }) {
      const { handler, open, started } = gate()
      await queue.setGlobalConcurrency(1)
      for (const data of range(4)) await add(data)
      for (const _ of range(2))
        await work(handler, { concurrency: 4, limiter: { max: 2, duration: HOUR_MS } }).waitUntilReady()
      await started
      const running = await count('active')
      open()
      await eventually(async () => expect(await count('completed')).toBe(2))
      return { running, left: await count('waiting') }
    },
    async millrace({ set, add, work, counts }) {
      const { handler, open, started } = gate()
      let endedCount = 0
      await set({ concurrency: 1, rateLimit: { limit: 2, window: '1h' } })
      for (const payload of range(4)) await add(payload)
      for (const _ of range(2)) work(handler, { concurrency: 4, onOutcome: () => void endedCount++ })
      await started
      const { running } = await counts()
      open()
      await eventually(() => expect(endedCount).toBe(2))
      return { running, left: (await counts()).waiting }
    },
    same: { running: 1, left: 2 },
  },
  '`queue.add`': {
    async bullmq({ queue, work, end }) {
      const worker = work(async ({ name, data }) => `${name} ${data}`)
      const result = await end(await queue.add('greet', 'Ann'))
      await worker.close()
      const adds = range(1_001).map((index) => queue.add(`job-${index}`, 1))
      return { result, takesAnyName: await succeeds(Promise.all(adds)) }
    },
    async millrace({ add, work, end }) {
      const worker = work(({ name, payload }) => `${name} ${payload}`)
      const result = await end(await add('Ann', { name: 'greet' }))
      await worker.stop()
      const adds = await Promise.all(range(1_001).map((index) => succeeds(add(1, { name: `job-${index}` }))))
      return { result, takesAnyName: !adds.includes(false) }
    },
    same: { result: 'greet Ann' },
    differs: { takesAnyName: [true, false] },
  },
  '`queue.addBulk`': {
    async bullmq({ queue }) {
      const add = (count: number) =>
        succeeds(queue.addBulk(range(count).map((data) => ({ name: 'job', data }))))
      return { thousand: await add(1_000), more: await add(1_001) }
    },
    async millrace({ name, jobs }) {
      const add = (count: number) =>
        succeeds(
          jobs.enqueueMany(
            name,
            range(count).map((payload) => ({ payload })),
          ),
        )
      return { thousand: await add(1_000), more: await add(1_001) }
    },
    same: { thousand: true },
    differs: { more: [true, false] },
  },
  '`job.data`': {
    async bullmq({ add, work, end }) {
      work(async ({ data }) => [data])
      const json = await end(await add({ at: new Date(0), no: undefined }))
      const missing = await end(await add(undefined))
      return { json, missing, large: await succeeds(add('x'.repeat(17_000_000))) }
    },
    async millrace({ add, work, end }) {
      work(({ payload }) => [payload])
      const json = await end(await add({ at: new Date(0), no: undefined }))
      const missing = await end(await add(undefined))
      return { json, missing, large: await succeeds(add('x'.repeat(17_000_000))) }
    },
    same: { json: [{ at: '1970-01-01T00:00:00.000Z' }] },
    differs: { missing: [[{}], [null]], large: [true, false] },
  },
  '`delay`': {
    async bullmq({ add, work, end, count }) {
      work(async ({ data }) => data)
      await add(0, { delay: HOUR_MS })
      const ran = [await end(await add(1, { delay: -5 })), await end(await add(2, { delay: 12.5 }))]
      return {
        ran,
        delayed: await count('delayed'),
        years: await succeeds(add(3, { delay: 9_000 * HOUR_MS })),
      }
    },
    async millrace({ add, work, end, counts }) {
      work(({ payload }) => payload)
      await add(0, { delayMs: HOUR_MS })
      const ran = [await end(await add(1, { delayMs: -5 })), await end(await add(2, { delayMs: 12.5 }))]
      const { delayed } = await counts()
      return { ran, delayed, years: await succeeds(add(3, { delayMs: 9_000 * HOUR_MS })) }
    },
    same: { ran: [1, 2], delayed: 1 },
    differs: { years: [true, false] },
  },
  '`priority`': {
    async bullmq({ add, work }) {
      const order: unknown[] = []
      for (const priority of [1, 0, 9]) await add(priority, priority ? { priority } : {})
      work(async ({ data }) => order.push(data))
      await eventually(() => expect(order).toHaveLength(3))
      return { order, large: await succeeds(add(256, { priority: 256, delay: HOUR_MS })) }
    },
    async millrace({ add, work }) {
      const order: unknown[] = []
      for (const priority of [1, 0, 9]) await add(priority, priority ? { priority } : {})
      work(({ payload }) => order.push(payload))
      await eventually(() => expect(order).toHaveLength(3))
      return { order, large: await succeeds(add(256, { priority: 256 })) }
    },
    differs: {
      order: [
        [0, 1, 9],
        [9, 1, 0],
      ],
      large: [true, false],
    },
  },
  '`jobId`': {
    async bullmq({ queue, add, work, end, count }) {
      const options = { jobId: 'order-17' }
      const worker = work(async () => 1)
      const first = await add(1, options)
      await end(first)
      await worker.close()
      const isRepeated = (await add(1, options)).id === first.id && (await count('waiting')) === 0
      const otherPayload = await succeeds(add(2, options))
      await queue.remove(first.id!)
      await add(1, options)
      return { isRepeated, otherPayload, isId: first.id === 'order-17', afterRemoval: await count('waiting') }
    },
    async millrace({ name, jobs, add, work, end, counts }) {
      const options = { idempotencyKey: 'order-17' }
      const worker = work(() => 1)
      const first = await add(1, options)
      await end(first)
      await worker.stop()
      const isRepeated = (await add(1, options)).id === first.id && (await counts()).waiting === 0
      const otherPayload = await succeeds(add(2, options))
      await jobs.deleteMany(name, {})
      await add(1, options)
      return {
        isRepeated,
        otherPayload,
        isId: first.id === 'order-17',
        afterRemoval: (await counts()).waiting,
      }
    },
    same: { isRepeated: true },
    differs: { otherPayload: [true, false], isId: [true, false], afterRemoval: [1, 0] },
  },
  '`jobId` with `removeOnComplete`': {
    async bullmq({ queue, add, work, count }) {
      const ran: unknown[] = []
      const options = { jobId: 'sync-17', removeOnComplete: true }
      for (const data of ['old', 'dropped']) await add(data, options)
      const found = (await queue.getJob('sync-17'))!.data
      work(async ({ data }) => ran.push(data) && failIf(data))
      const idle = () => eventually(async () => expect(await count('waiting', 'active')).toBe(0))
      for (const data of ['new', 'bad', 'after']) await idle().then(() => add(data, options))
      await idle()
      const isSharedByNames = await queue
        .add('other', 1, { ...options, delay: HOUR_MS })
        .then(async () => (await count('delayed')) === 0)
      return { found, ran: ran.slice(0, 3), afterFailure: ran[3], isSharedByNames }
    },
    async millrace({ name, jobs, set, add, work, counts }) {
      const ran: unknown[] = []
      const options = { deduplicationId: 'sync-17' }
      await set(ONCE)
      for (const payload of ['old', 'dropped']) await add(payload, options)
      const found = (await jobs.find(name, 'sync-17'))!.payload
      work(({ payload }) => ran.push(payload) && failIf(payload))
      const idle = () =>
        eventually(async () => expect(await counts()).toMatchObject({ waiting: 0, running: 0 }))
      for (const payload of ['new', 'bad', 'after']) await idle().then(() => add(payload, options))
      await idle()
      await add(1, { ...options, delayMs: HOUR_MS })
      const { duplicate: isSharedByNames } = await add(1, { ...options, name: 'other', delayMs: HOUR_MS })
      return { found, ran: ran.slice(0, 3), afterFailure: ran[3], isSharedByNames }
    },
    same: { found: 'old', ran: ['old', 'new', 'bad'] },
    differs: { afterFailure: [undefined, 'after'], isSharedByNames: [true, false] },
  },
  '`deduplication: { id }`': {
    async bullmq({ queue, add, work, end }) {
      const options = { deduplication: { id: 'customer-17' } }
      const first = await add('old', options)
      const second = await add('dropped', options)
      const isSharedByNames = (await queue.add('other', 1, options)).id === first.id
      work(async ({ data }) => failIf(data))
      const results = [await end(second)]
      for (const data of ['bad', 'new']) results.push(await end(await add(data, options)))
      return {
        results,
        isSharedByNames,
        long: await succeeds(add(1, { deduplication: { id: 'x'.repeat(201) } })),
      }
    },
    async millrace({ set, add, work, end }) {
      const options = { deduplicationId: 'customer-17' }
      await set(ONCE)
      const first = await add('old', options)
      const second = await add('dropped', options)
      const isSharedByNames = (await add(1, { ...options, name: 'other' })).id === first.id
      work(({ payload }) => failIf(payload))
      const results = [await end(second)]
      for (const payload of ['bad', 'new']) results.push(await end(await add(payload, options)))
      return { results, isSharedByNames, long: await succeeds(add(1, { deduplicationId: 'x'.repeat(201) })) }
    },
    same: { results: ['old', 'no paper', 'new'] },
    differs: { isSharedByNames: [true, false], long: [true, false] },
  },
  '`deduplication: { ttl }`': {
    async bullmq({ add, work, end }) {
      const addWith = (id: string, ttl: number, delay = 0) => add(1, { delay, deduplication: { id, ttl } })
      work(async () => 1)
      const first = await addWith('long', HOUR_MS)
      await end(first)
      const outlivesJob = (await addWith('long', HOUR_MS)).id === first.id
      const plain = await add(1, { deduplication: { id: 'plain' } })
      await end(plain)
      const holdsOtherIds = (await add(1, { deduplication: { id: 'plain' } })).id === plain.id
      const unfinished = await addWith('a', 1, HOUR_MS)
      const finished = await addWith('b', 1)
      await eventually(async () => expect((await addWith('b', 1)).id).not.toBe(finished.id))
      return { outlivesJob, holdsOtherIds, outlivesWindow: (await addWith('a', 1)).id === unfinished.id }
    },
    async millrace({ set, add, work, end }) {
      const addWith = (deduplicationId: string, delayMs = 0) => add(1, { delayMs, deduplicationId })
      await set({ deduplicationWindowMs: HOUR_MS })
      work(() => 1)
      await end(await addWith('long'))
      const outlivesJob = (await addWith('long')).duplicate
      await end(await addWith('plain'))
      const holdsOtherIds = (await addWith('plain')).duplicate
      await set({ deduplicationWindowMs: 1 })
      const unfinished = await addWith('a', HOUR_MS)
      const finished = await addWith('b')
      await eventually(async () => expect((await addWith('b')).id).not.toBe(finished.id))
      return { outlivesJob, holdsOtherIds, outlivesWindow: (await addWith('a')).id === unfinished.id }
    },
    same: { outlivesJob: true },
    differs: { holdsOtherIds: [false, true], outlivesWindow: [false, true] },
  },
  '`deduplication: { replace }`': {
    async bullmq({ queue, add, work, count }) {
      const deduplication = { id: 'page-7', ttl: HOUR_MS, extend: true, replace: true }
      for (const data of ['old', 'new']) await add(data, { deduplication, delay: HOUR_MS })
      const delayed = (await queue.getDelayed()).map(({ data }) => data)
      const { handler, started } = gate()
      await queue.promoteJobs()
      work(handler)
      await started
      await add('during', { deduplication, delay: HOUR_MS })
      return { delayed, behindRunning: await count('delayed', 'waiting') }
    },
    async millrace({ name, jobs, add, work, counts }) {
      const options = { deduplicationId: 'page-7', debounce: true, delayMs: HOUR_MS }
      for (const payload of ['old', 'new']) await add(payload, options)
      const delayed: unknown[] = []
      for await (const { payload } of jobs.list(name)) delayed.push(payload)
      const { handler, started } = gate()
      await jobs.promoteMany(name, {})
      work(handler)
      await started
      await add('during', options)
      return { delayed, behindRunning: (await counts()).blocked }
    },
    same: { delayed: ['new'] },
    differs: { behindRunning: [0, 1] },
  },
  Flows: {
    async bullmq({ name: queueName, flows, work, end }) {
      const ran: unknown[] = []
      const job = (data: string, name = queueName) => ({ name: 'job', queueName: name, data })
      work(async ({ data }) => ran.push(data) && failIf(data))
      await end((await flows.add({ ...job('parent'), children: [job('child')] })).job)
      const broken = await flows.add({ ...job('orphan'), children: [job('bad')] })
      await end(broken.children![0]!.job)
      const acrossQueues = await succeeds(
        flows.add({ ...job('far'), children: [job('child', `${queueName}-2`)] }),
      )
      return { ran, afterFailure: await broken.job.getState(), acrossQueues }
    },
    async millrace({ name, queues, jobs, set, add, work, end }) {
      const ran: unknown[] = []
      await set(ONCE)
      work(({ payload }) => ran.push(payload) && failIf(payload))
      const child = await add('child')
      await end(child)
      await end(await add('parent', { dependsOn: [child.id] }))
      const [, orphan] = await jobs.enqueueMany(name, [
        { payload: 'bad' },
        { payload: 'orphan', dependsOn: ['#0'] },
      ])
      await queues.set(`${name}-2`)
      const far = await jobs.enqueue(`${name}-2`, 'child')
      const acrossQueues = await succeeds(add('far', { dependsOn: [far.id] }))
      return { ran, afterFailure: (await jobs.waitFor(name, orphan!.id)).state, acrossQueues }
    },
    same: { ran: ['child', 'parent', 'bad'] },
    differs: { afterFailure: ['waiting-children', 'failed'], acrossQueues: [true, false] },
  },
  '`queue.upsertJobScheduler`': {
    async bullmq({ name, queue, open, work, count }) {
      const yearly = { pattern: '0 0 29 2 *' }
      for (const each of [queue, open(`${name}-2`)]) await each.upsertJobScheduler('cleanup', yearly)
      const isPerQueue = (await queue.getJobSchedulersCount()) === 1
      const acceptsColon = await succeeds(queue.upsertJobScheduler('report:42', yearly))
      const { next } = await queue
        .upsertJobScheduler('daily', { pattern: '0 9 * * *', tz: 'Asia/Tokyo' })
        .then(async () => (await queue.getJobScheduler('daily'))!)
      const hourly = await queue.upsertJobScheduler('hourly', { every: 24 * HOUR_MS })
      const runsAtOnce = hourly.timestamp + hourly.opts.delay! < Date.now() + 1_000
      await queue.removeJobScheduler('hourly')
      await queue.drain()
      await queue.upsertJobScheduler('often', { every: 1_000 }, { name: 'tick', data: 7 })
      const seen = new Set<string>()
      const { handler } = gate()
      work(({ name, data }) => seen.add(`${name} ${data}`) && handler(), { concurrency: 2 })
      await eventually(async () => expect(await count('active')).toBe(2))
      return {
        hour: new Date(next!).getUTCHours(),
        seen,
        isPerQueue,
        acceptsColon,
        runsAtOnce,
        overlapping: await count('active'),
      }
    },
    async millrace({ name, queues, schedules, work, counts }) {
      const yearly = (queue: string) => ({ pattern: '0 0 29 2 *', target: { queue } })
      await queues.set(`${name}-2`)
      for (const queue of [name, `${name}-2`]) await schedules.set(`${name}-cleanup`, yearly(queue))
      const isPerQueue = (await schedules.get(`${name}-cleanup`)).target.queue === name
      const acceptsColon = await succeeds(schedules.set('report:42', yearly(name)))
      const target = { queue: name, name: 'tick', payload: 7 }
      const daily = await schedules.set(`${name}-daily`, { pattern: '0 9 * * *', zone: 'Asia/Tokyo', target })
      const rare = await schedules.set(`${name}-rare`, { pattern: '@every 360d', target })
      const runsAtOnce = Date.parse(rare.state.next!) < Date.now() + 1_000
      await schedules.delete(`${name}-daily`)
      await schedules.set(name, { pattern: '@every 1s', target })
      const seen = new Set<string>()
      const { handler, started } = gate()
      work(({ name, payload }) => seen.add(`${name} ${payload}`) && handler(), { concurrency: 2 })
      await started
      await eventually(async () => expect((await schedules.get(name)).state.missed).toBeGreaterThan(0))
      const { running: overlapping } = await counts()
      await schedules.delete(name)
      return {
        hour: new Date(daily.state.next!).getUTCHours(),
        seen,
        isPerQueue,
        acceptsColon,
        runsAtOnce,
        overlapping,
      }
    },
    same: { hour: 0, seen: new Set(['tick 7']) },
    differs: {
      isPerQueue: [true, false],
      acceptsColon: [true, false],
      runsAtOnce: [true, false],
      overlapping: [2, 1],
    },
  },
  '`queue.getJobSchedulers`, `removeJobScheduler`': {
    async bullmq({ name, queue, open }) {
      for (const each of [queue, open(`${name}-2`)])
        await each.upsertJobScheduler(each.name, { pattern: '0 0 29 2 *' })
      const listed = (await queue.getJobSchedulers()).length
      const remove = () => succeeds(queue.removeJobScheduler(name))
      return { listed, first: await remove(), again: await remove() }
    },
    async millrace({ name, queues, schedules }) {
      await queues.set(`${name}-2`)
      for (const queue of [name, `${name}-2`])
        await schedules.set(`${queue}.leap`, { pattern: '0 0 29 2 *', target: { queue } })
      let listed = 0
      for await (const { id } of schedules.list())
        if ([`${name}.leap`, `${name}-2.leap`].includes(id)) listed++
      const remove = () => succeeds(schedules.delete(`${name}.leap`))
      return { listed, first: await remove(), again: await remove() }
    },
    same: { first: true },
    differs: { listed: [1, 2], again: [true, false] },
  },
}
