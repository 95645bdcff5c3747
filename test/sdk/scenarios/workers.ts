import { expect } from 'vitest'
import type { Client, Fields } from '../driver.ts'
import { eventually, expectError, HOUR_MS, LEASE_MS, type Scenarios } from './scenario.ts'

/**
 * On a busy machine, a short lease can end before its handler starts. With the default of one free stall, the
 * stall that a scenario causes would then use an attempt.
 */
const RETRY = { retry_delay_ms: 100, stalls: 10 }

/** Creates a queue with one job, and starts a worker. Resolves when the handler runs. */
async function startJob(client: Client, queue: string, workerOptions: Fields = {}) {
  await client.call('queues.set', { name: queue, attempts: 3, ...RETRY })
  const job = await client.enqueue(queue)
  const worker = client.start('jobs.work', { queue, ...workerOptions })
  return { job, worker, handler: await worker.next('started') }
}

export const WORKER_SCENARIOS: Scenarios = {
  async 'cancels the handler of a paused worker, and keeps the result of its successor'({
    client,
    connectInNewProcess,
    name,
  }) {
    const paused = await connectInNewProcess()
    await client.call('queues.set', { name, ...RETRY })
    await client.call('jobs.enqueue_many', { queue: name, payloads: [1, 2] })
    const stale = paused.start('jobs.work', { queue: name, concurrency: 2, lease_ms: LEASE_MS })
    const finishing = await stale.next('started')
    const blocked = await stale.next('started')
    paused.signal('SIGSTOP')
    const successor = client.start('jobs.work', { queue: name, concurrency: 2 })
    const retries = [await successor.next('started'), await successor.next('started')]

    const staleResult = paused.finish(finishing, { result: 'stale' })
    paused.signal('SIGCONT')
    await staleResult
    await eventually(() => expect(stale.events.cancelled.map(({ work }) => work)).toContain(blocked.work))
    await paused.stop(stale)
    for (const retry of retries) {
      expect(retry.token).toBeGreaterThan((retry.job === blocked.job ? blocked : finishing).token)
      await client.finish(retry, { result: 'fresh' })
      expect(await client.call('jobs.wait_for', { queue: name, job: retry.job })).toMatchObject({
        attempt: 1,
        result: 'fresh',
      })
    }
  },

  async 'has its result rejected if the report arrives after the lease has expired'({
    client: direct,
    connectViaProxy,
    broker,
    name,
  }) {
    const { client, proxy } = await connectViaProxy()
    const { job, worker, handler } = await startJob(client, name, { lease_ms: LEASE_MS })
    proxy.fault = 'hang'
    await client.finish(handler, { result: 'stale' })
    const retry = await direct.start('jobs.work', { queue: name }).next('started')

    const { text } = proxy.requests.find(({ text }) => text.includes('"stale"'))!
    const { reports } = JSON.parse(text.slice(text.indexOf('{')))
    expect(await broker.send(`POST /v1/queues/${name}/reports`, { reports })).toMatchObject({
      results: [{ status: 'lease-lost' }],
    })
    proxy.fault = undefined
    proxy.disconnectAll()
    await client.stop(worker)
    await direct.finish(retry, { result: 'fresh' })
    expect(await direct.call('jobs.wait_for', job)).toMatchObject({ attempt: 1, result: 'fresh' })
  },

  async 'renews the lease of a long job, also during a graceful stop'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    const { job, worker, handler } = await startJob(client, name, {
      lease_ms: LEASE_MS,
      stop_timeout_ms: 60_000,
    })
    const untouched = await client.enqueue(name)
    await eventually(() => expect(proxy.count(/"renew"/)).toBeGreaterThanOrEqual(1))
    const stopped = client.stop(worker)
    await eventually(() => expect(proxy.count(/"renew"/)).toBeGreaterThanOrEqual(4))
    await client.finish(handler)
    await stopped
    expect(await client.call('jobs.get', job)).toMatchObject({ state: 'completed', attempt: 1 })
    expect(await client.call('jobs.get', untouched)).toMatchObject({ state: 'waiting', attempt: 0 })
    expect(worker.events.started).toHaveLength(1)
  },

  async 'keeps a lease if one broker stops responding'({ connect, connectViaProxy, name }) {
    const { proxy: frozen } = await connectViaProxy()
    const { proxy: healthy } = await connectViaProxy()
    const client = await connect({ urls: [frozen.url, healthy.url], request_timeout_ms: 30_000 })
    const { job, worker, handler } = await startJob(client, name, { lease_ms: 1.5 * LEASE_MS })
    frozen.fault = 'hang'
    await eventually(() => expect(healthy.count(/"renew"/)).toBeGreaterThanOrEqual(2))
    expect(worker.events.cancelled).toEqual([])
    await client.finish(handler)
    expect(await client.call('jobs.wait_for', job)).toMatchObject({ state: 'completed', attempt: 1 })
  },

  async 'cancels the handler during an outage, and continues afterwards'({
    client: direct,
    connectViaProxy,
    name,
  }) {
    const { client, proxy } = await connectViaProxy({ retry_timeout_ms: 2_000 })
    const { job, worker } = await startJob(client, name, { lease_ms: LEASE_MS, concurrency: 2 })
    proxy.fault = 'disconnect'
    proxy.disconnectAll()
    await worker.next('cancelled')
    await eventually(async () =>
      expect(await direct.call('jobs.get', job)).not.toMatchObject({ state: 'running', attempt: 1 }),
    )
    proxy.fault = undefined
    await client.finish(await worker.next('started'))
    expect(await direct.call('jobs.wait_for', job)).toMatchObject({ state: 'completed', attempt: 1 })
  },

  async 'runs a job that arrives after a long poll has outlasted the lease'({ client, name }) {
    await client.call('queues.set', { name })
    const worker = client.start('jobs.work', { queue: name, lease_ms: LEASE_MS })
    const job = await client.enqueue(name, { delay_ms: LEASE_MS + 500 })
    await client.finish(await worker.next('started'))
    expect(worker.events.cancelled).toEqual([])
    expect(await client.call('jobs.wait_for', job)).toMatchObject({ state: 'completed', attempt: 1 })
  },

  async 'waits for the outcome of a job that its queue does not keep'({ client, name }) {
    await client.call('queues.set', { name })
    const worker = client.start('jobs.work', { queue: name })
    for (const retention of [
      { retention_ms: 0, failed_retention_ms: 0 },
      { retention_jobs: 0, failed_retention_jobs: 0 },
    ])
      for (const [outcome, expected] of [
        [{ result: 7 }, { state: 'completed', result: 7 }],
        [{ throw: 'non-retryable' }, { state: 'failed', error: expect.stringContaining('boom') }],
      ]) {
        await client.call('queues.set', { name, ...retention })
        const job = await client.enqueue(name)
        await client.finish(await worker.next('started'), outcome)
        await eventually(() => expectError(client.call('jobs.get', job), 'NotFound'))
        expect(await client.call('jobs.wait_for', job)).toMatchObject(expected!)
      }
  },

  async 'keeps failed jobs if it keeps no completed ones, and frees their deduplication IDs'({
    client,
    name,
  }) {
    await client.call('queues.set', { name, retention_jobs: 0 })
    const worker = client.start('jobs.work', { queue: name })
    const run = async (outcome: Fields) => {
      const job = await client.enqueue(name, { deduplication_id: 'order-17' })
      await client.finish(await worker.next('started'), outcome)
      await client.call('jobs.wait_for', job)
      return job
    }
    const failed = await run({ throw: 'non-retryable' })
    const completed = await run({ result: 1 })
    await eventually(() => expectError(client.call('jobs.get', completed), 'NotFound'))
    expect(await client.call('jobs.get', failed)).toMatchObject({ state: 'failed' })
  },

  async 'passes the attempt limit and the enqueue time to a handler'({ client, broker, name }) {
    await client.call('queues.set', { name, attempts: 7 })
    const { job } = await client.enqueue(name)
    const handler = await client.start('jobs.work', { queue: name }).next('started')
    const stored = await broker.send<{ enqueued_at: string }>(`GET /v1/queues/${name}/jobs/${job}`)
    expect(handler).toMatchObject({ attempt: 1, max_attempts: 7 })
    expect(Date.parse(handler.enqueued_at)).toBe(Date.parse(stored.enqueued_at))
    await client.finish(handler)
  },

  async 'passes payloads and results unchanged'({ client, name }) {
    await client.call('queues.set', { name })
    const worker = client.start('jobs.work', { queue: name })
    for (const value of [{ snake_case: [1.5, null, 'é😀\n"'], empty: null }, null, false, 0, '', '{}', []]) {
      const payload = { camelCase: value }
      const job = await client.enqueue(name, { payload })
      const handler = await worker.next('started')
      expect(handler).toMatchObject({ job: job.job, attempt: 1, payload })
      await client.finish(handler, { result: value })
      expect(await client.call('jobs.wait_for', job)).toMatchObject({
        state: 'completed',
        payload,
        result: value,
      })
    }
  },

  async 'takes only the jobs whose name it has a handler for'({ client, name: queue }) {
    await client.call('queues.set', { name: queue })
    const unknown = await client.enqueue(queue, { name: 'new' })
    const worker = client.start('jobs.work', { queue, names: ['mail', 'bill'] })
    for (const name of ['bill', 'mail']) {
      const job = await client.enqueue(queue, { name, retry: { attempts: 1 } })
      const handler = await worker.next('started')
      expect(handler).toMatchObject({ job: job.job, name })
      await client.finish(handler, { throw: 'retryable' })
      expect(await client.call('jobs.wait_for', job)).toMatchObject({ state: 'failed', attempt: 1, name })
    }
    expect(await client.call('jobs.list', { queue, name: 'new' })).toMatchObject([
      { id: unknown.job, state: 'waiting', attempt: 0 },
    ])
  },

  async 'debounces, finds and cancels jobs by their deduplication ID'({ client, name: queue }) {
    await client.call('queues.set', { name: queue })
    const key = { queue, deduplication_id: 'reminder:a&b +é' }
    const other = await client.enqueue(queue, { delay_ms: HOUR_MS })
    expect(await client.call('jobs.find', key)).toBeNull()
    for (const payload of [1, 2]) await client.enqueue(queue, { ...key, payload, debounce: true })
    const handler = await client.start('jobs.work', { queue }).next('started')
    expect(handler.payload).toBe(2)
    await client.enqueue(queue, { ...key, payload: 3, debounce: true, delay_ms: HOUR_MS })
    expect(await client.call('jobs.find', key)).toMatchObject({ payload: 3, state: 'blocked', attempts: [] })
    await client.finish(handler)
    await client.call('jobs.wait_for', { queue, job: handler.job })
    for (const wasCancelled of [true, false])
      expect(await client.call('jobs.cancel_by_deduplication_id', key)).toBe(wasCancelled)
    expect(await client.call('jobs.get', other)).toMatchObject({ state: 'delayed' })
  },

  async 'keeps the deduplication IDs of job names apart'({ client, name: queue }) {
    await client.call('queues.set', { name: queue })
    const [ship, bill] = ['ship', 'bill'].map((name) => ({ queue, name, deduplication_id: '17' }))
    const shipped = await client.enqueue(queue, ship)
    const billed = await client.enqueue(queue, bill)
    expect(await client.call('jobs.find', ship)).toMatchObject({ id: shipped.job })
    expect(await client.call('jobs.cancel_by_deduplication_id', ship)).toBe(true)
    expect(await client.call('jobs.get', billed)).toMatchObject({ state: 'waiting' })
  },

  async 'starts an at-most-once job again after a snooze, but not after a shutdown'({ client, name }) {
    await client.call('queues.set', { name })
    const job = await client.enqueue(name, { at_most_once: true, delay_ms: -HOUR_MS })
    const worker = client.start('jobs.work', { queue: name, stop_timeout_ms: 100 })
    await client.finish(await worker.next('started'), { snooze_ms: 0 })
    expect(await worker.next('started')).toMatchObject({ attempt: 1, last_attempt: true })
    await client.stop(worker)
    expect(await client.call('jobs.wait_for', job)).toMatchObject({
      state: 'failed',
      attempts: [{ error_type: 'WorkerStopped' }],
    })
  },

  async 'runs jobs by priority, then in order'({ client, name }) {
    await client.call('queues.set', { name })
    await client.call('jobs.enqueue_many', { queue: name, payloads: ['first', 'second'] })
    await client.enqueue(name, { payload: 'urgent', priority: 255 })
    const error = await expectError(client.enqueue(name, { priority: 256 }), 'InvalidRequest')
    expect(error.message).toContain('from -255 to 255')
    const worker = client.start('jobs.work', { queue: name })
    for (const payload of ['urgent', 'first', 'second']) {
      const handler = await worker.next('started')
      expect(handler.payload).toBe(payload)
      await client.finish(handler)
    }
  },

  async 'leases only as many jobs as it has free slots'({ client, name }) {
    await client.call('queues.set', { name })
    await client.call('jobs.enqueue_many', { queue: name, payloads: [1, 2, 3, 4, 5] })
    const worker = client.start('jobs.work', { queue: name, concurrency: 3, stop_timeout_ms: 100 })
    const [first] = await Promise.all([1, 2, 3].map(() => worker.next('started')))
    expect(await client.call('queues.get', { name })).toMatchObject({ counts: { running: 3, waiting: 2 } })
    await client.finish(first!)
    await worker.next('started')
    expect(await client.call('queues.get', { name })).toMatchObject({
      counts: { running: 3, waiting: 1, completed: 1 },
    })
  },

  async 'reports more results at once than fit in one request'({ client, name }) {
    await client.call('queues.set', { name })
    const payloads = [1, 2, 3, 4, 5, 6, 7, 8]
    await client.call('jobs.enqueue_many', { queue: name, payloads })
    const worker = client.start('jobs.work', { queue: name, concurrency: 8 })
    const handlers = await Promise.all(payloads.map(() => worker.next('started')))
    await Promise.all(handlers.map((handler) => client.finish(handler, { result: 'é'.repeat(125_000) })))
    await client.stop(worker)
    expect(await client.call('queues.get', { name })).toMatchObject({ counts: { completed: 8 } })
  },

  async 'retries a job whose handler throws, unless the error is non-retryable'({ client, name }) {
    const { job, worker, handler } = await startJob(client, name)
    await client.finish(handler, { throw: 'retryable' })
    await client.finish(await worker.next('started'), { throw: 'non-retryable' })
    expect(await client.call('jobs.wait_for', job)).toMatchObject({
      state: 'failed',
      attempt: 2,
      error: expect.stringContaining('boom'),
    })
  },

  async 'completes a job whose result is too large or not serializable'({ client, name }) {
    await client.call('queues.set', { name, attempts: 1 })
    const worker = client.start('jobs.work', { queue: name })
    for (const outcome of [{ result: 'x'.repeat(20_000_000) }, { unserializable: true }]) {
      const job = await client.enqueue(name)
      await client.finish(await worker.next('started'), outcome)
      expect(await client.call('jobs.wait_for', job)).toMatchObject({
        state: 'completed',
        attempt: 1,
        error: expect.stringMatching(/result was dropped: .*(service.value.bytes.max|JSON|serializ)/),
      })
      await expect(client.call('jobs.result', job)).rejects.toThrow('result was dropped')
      const dependent = await client.enqueue(name, { depends_on: [job.job] })
      expect(await client.call('jobs.wait_for', dependent)).toMatchObject({
        state: 'failed',
        error: expect.stringContaining('result was dropped'),
      })
    }
  },

  async 'cancels the handler of a cancelled job'({ client, name }) {
    const { job, worker } = await startJob(client, name, { lease_ms: LEASE_MS })
    await client.call('jobs.cancel', job)
    await worker.next('cancelled')
    expect(await client.call('jobs.wait_for', job)).toMatchObject({ state: 'cancelled' })
    const next = await client.enqueue(name)
    const handler = await worker.next('started')
    expect(handler.job).toBe(next.job)
    await client.finish(handler)
  },

  async 'releases an unfinished job when a graceful stop times out'({ client, name }) {
    const { job, worker } = await startJob(client, name, { stop_timeout_ms: 100 })
    await client.stop(worker)
    await worker.next('cancelled')
    expect(await client.call('jobs.get', job)).toMatchObject({ state: 'waiting', attempt: 0 })
  },

  async 'leaves no long poll behind that could take a job'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    await client.call('queues.set', { name })
    const stopped = client.start('jobs.work', { queue: name })
    await eventually(() => expect(proxy.count(/\/take /)).toBeGreaterThan(0))
    await client.stop(stopped)
    const { handler } = await startJob(client, name)
    expect(handler.attempt).toBe(1)
    await client.finish(handler)
  },

  async 'uses one attempt if the responses to a take and a report are lost'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    proxy.failOnce(/"max_jobs"/, 'drop-response')
    proxy.failOnce(/"complete"/, 'drop-response')
    const { worker, handler } = await startJob(client, name)
    await client.enqueue(name)
    await client.finish(handler)
    await client.finish(await worker.next('started'))
    await client.stop(worker)
    expect(worker.events.started).toMatchObject([{ attempt: 1 }, { attempt: 1 }])
    expect(await client.call('queues.get', { name })).toMatchObject({ counts: { completed: 2 } })
  },

  async 'receives the runs of a schedule'({ client, name }) {
    const payload = { reportName: ['daily', 1] }
    await client.call('queues.set', { name })
    await client.call('schedules.set', { name, pattern: '@manually', queue: name, payload })
    const worker = client.start('jobs.work', { queue: name })
    await client.call('schedules.trigger', { name })
    const handler = await worker.next('started')
    expect(handler).toMatchObject({ schedule_id: name, payload })
    await client.finish(handler)
    await client.stop(worker)
    await eventually(async () =>
      expect(await client.call('schedules.runs', { name })).toMatchObject([{ state: 'completed' }]),
    )
  },

  async 'stops when its queue is deleted'({ client, name }) {
    const { worker } = await startJob(client, name, { lease_ms: LEASE_MS })
    await client.call('queues.delete', { name })
    await expectError(worker.result, 'QueueNotFound')
    await eventually(() => expect(worker.events.cancelled).toHaveLength(1))
  },

  async 'releases its running jobs at once when the client closes'({ client, connect, name }) {
    const closing = await connect({})
    const { job, worker } = await startJob(closing, name, { stop_timeout_ms: 60_000 })
    const closed = closing.call('close')
    await eventually(() => expect(worker.events.cancelled).toHaveLength(1))
    await closed
    expect(await client.call('jobs.get', job)).toMatchObject({ state: 'waiting', attempt: 0 })
  },

  async 'abandons a job whose lease it cannot renew, which uses no attempt'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    const { worker } = await startJob(client, name, { lease_ms: LEASE_MS })
    proxy.fault = 'disconnect'
    await worker.next('cancelled')
    proxy.fault = undefined
    expect(await worker.next('started')).toMatchObject({ attempt: 1 })
    await eventually(() => expect(proxy.count(/"abandon"/)).toBeGreaterThan(0))
    expect(proxy.count(/"fail"/)).toBe(0)
  },

  async 'takes other jobs if a handler ignores its timeout, a cancellation or a stop'({ client, name }) {
    await client.call('queues.set', { name, attempts: 1 })
    const worker = client.start('jobs.work', { queue: name, hangs: true, stop_timeout_ms: 100 })
    const timedOut = await client.enqueue(name, { timeout_ms: 500 })
    expect(await client.call('jobs.wait_for', timedOut)).toMatchObject({
      state: 'failed',
      attempts: [{ outcome: 'timed-out', error_type: 'JobTimeout' }],
    })
    await eventually(() =>
      expect(worker.events['worker-error'].map(({ message }) => message).join()).toContain(timedOut.job),
    )
    const released = await client.enqueue(name)
    await eventually(() => expect(worker.events.started.at(-1)).toMatchObject({ job: released.job }))
    await client.stop(worker)
    expect(await client.call('jobs.get', released)).toMatchObject({ state: 'waiting', attempt: 0 })

    const successor = client.start('jobs.work', { queue: name, hangs: true, lease_ms: LEASE_MS })
    await successor.next('started')
    await client.call('jobs.cancel', released)
    const next = await client.enqueue(name)
    expect(await successor.next('started')).toMatchObject({ job: next.job })
    expect(await client.call('jobs.wait_for', released)).toMatchObject({ state: 'cancelled' })
    for (const handler of [...worker.events.started, ...successor.events.started])
      await client.finish(handler)
  },

  async 'reports progress, snoozes a job, and stores why it failed'({ client, name }) {
    await client.call('queues.set', { name, attempts: 1 })
    const job = await client.enqueue(name)
    const reported = { progress: 40, log: 'half done' }
    const worker = client.start('jobs.work', { queue: name, ...reported })
    const untilJobHas = (fields: Fields) =>
      eventually(async () => expect(await client.call('jobs.get', job)).toMatchObject(fields))
    await untilJobHas({ attempts: [{ outcome: 'running', ...reported }] })
    await client.finish(await worker.next('started'), { snooze_ms: HOUR_MS })
    await untilJobHas({ state: 'delayed', attempt: 0 })

    await client.call('jobs.promote', job)
    await client.finish(await worker.next('started'), { throw: 'retryable' })
    const error = {
      error_type: expect.stringMatching(/Error|Exception/),
      error_cause: expect.stringContaining('root cause'),
      error_stack: expect.stringMatching(/javascript\.|python\.py|river\.java/),
    }
    expect(await client.call('jobs.wait_for', job)).toMatchObject({
      state: 'failed',
      attempts: [{ outcome: 'failed', ...error, ...reported }],
    })
    const search = (text: string) => client.call('jobs.list', { queue: name, state: 'failed', search: text })
    expect(await search('boom')).toMatchObject([{ id: job.job, payload: 'input' }])
    expect(await search('other')).toEqual([])
    await client.call('jobs.delete', job)
    await expectError(client.call('jobs.get', job), 'NotFound')
  },

  async 'runs jobs after their dependencies, once their queue is resumed'({ client, broker, name }) {
    const rate = { limit: 100, window: '1s' }
    const limits = { concurrency: 9, group_concurrency: 2, rate_limit: rate, group_rate_limit: rate }
    const settings = { ...limits, timeout_ms: HOUR_MS }
    const retry = { jitter: 0.25, stalls: 3 }
    await client.call('queues.set', { name, ...settings, ...retry })
    expect(await broker.send(`GET /v1/queues/${name}`)).toMatchObject({ ...settings, retry })
    await client.call('queues.pause', { name })

    const worker = client.start('jobs.work', { queue: name, concurrency: 3 })
    const batch = { queue: name, payloads: ['first', 'second'], last_depends_on: ['#0'] }
    const ids = (await client.call<{ id: string }[]>('jobs.enqueue_many', batch)).map(({ id }) => id)
    await client.enqueue(name, { payload: 'last', group: 'acme', depends_on: ids.toReversed() })
    await expectError(client.enqueue(name, { depends_on: ['#0'] }), 'InvalidRequest')
    expect(await client.call('queues.get', { name })).toMatchObject({
      status: { paused: true },
      counts: { waiting: 1, blocked: 2 },
    })
    await client.call('queues.resume', { name })
    for (const expected of [
      { payload: 'first' },
      { payload: 'second', dependency_results: ['first'] },
      { payload: 'last', dependency_results: ['second', 'first'], group: 'acme' },
    ]) {
      const handler = await worker.next('started')
      expect(handler).toMatchObject(expected)
      await client.finish(handler, { result: handler.payload })
    }
  },
}
