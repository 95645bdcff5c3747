import { expect, it, vi } from 'vitest'
import { FakeMillrace, NonRetryableError, ResultDroppedError, SnoozeError } from '../node-client.ts'

it.each(['direct', 'outbox'])('records %s calls', async (kind) => {
  const fake = new FakeMillrace()
  const { jobs, webhooks, records, counters } = kind === 'direct' ? fake : fake.outbox()
  await jobs.enqueue('mail', { sent_at: new Date(0) }, { delayMs: 5 })
  const { id } = await webhooks.send({ tenant: 7, type: 'paid', payload: 'text' })
  await records.publish('orders', { a_b: 1 }, { key: 7, headers: { c_d: Buffer.of(255) } })
  await Promise.all([counters.increment('usage', 7), counters.increment('usage', 7, 2n)])
  const payload = { sent_at: '1970-01-01T00:00:00.000Z' }
  expect(fake.recorded).toEqual({
    jobs: [{ id: 'job-1', queue: 'mail', payload, delayMs: 5, state: 'waiting', attempt: 0 }],
    events: [{ id, topic: 'webhook-events', tenant: '7', type: 'paid', payload: 'text' }],
    records: [{ topic: 'orders', key: '7', value: { a_b: 1 }, headers: { c_d: Buffer.of(255) } }],
    increments: [1, 2].map((by) => ({ namespace: 'usage', name: '7', by })),
  })
})

it('frees a deduplication ID with its job, and gives a handler what a broker does', async () => {
  const fake = new FakeMillrace()
  const worker = fake.jobs.worker('a', ({ maxAttempts, enqueuedAt }) => [
    maxAttempts,
    Date.parse(enqueuedAt) > 0,
  ])
  for (const attempts of [2, 5]) {
    await fake.jobs.enqueue('a', 1, { deduplicationId: 'id', retry: { attempts } })
    expect(await fake.runJobs()).toMatchObject([{ result: [attempts, true] }])
  }
  await worker.stop()
})

it('runs jobs by name with their dependencies, and leaves new delayed jobs for the next run', async () => {
  const fake = new FakeMillrace()
  const around = vi.fn((_, run) => run())
  const worker = fake.jobs.worker(
    'a',
    {
      first: () => fake.jobs.enqueue('a', 0, { name: 'first', delayMs: 1 }).then(() => 21),
      second: (job) => job.dependencyResults(),
    },
    { around },
  )
  await fake.jobs.enqueueMany('a', [
    { payload: 0, name: 'first' },
    { payload: 0, name: 'unhandled' },
    { payload: 0, name: 'second', dependsOn: ['#0'] },
    { payload: 0, name: 'second', dependsOn: ['#1'] },
  ])
  expect(await fake.runJobs('other')).toEqual([])
  expect(await fake.runJobs()).toMatchObject([{ result: 21 }, { result: [21] }])
  expect(await fake.runJobs()).toMatchObject([{ delayMs: 1 }])
  expect(around).toHaveBeenCalledTimes(3)
  await worker.stop()
  await expect(fake.runJobs()).rejects.toThrow('no worker')
})

it.each([function* () {}, async function* () {}])(
  'fails a job whose handler is a generator',
  async (handler) => {
    const fake = new FakeMillrace()
    fake.jobs.worker('a', handler)
    await fake.jobs.enqueue('a', 1)
    await expect(fake.runJobs()).rejects.toThrow('generator')
    expect(fake.recorded.jobs).toMatchObject([{ state: 'failed' }])
  },
)

it("rejects with a handler's error, and retries in the next run", async () => {
  const fake = new FakeMillrace()
  const errors = [new SnoozeError(1), new Error('temporary'), new NonRetryableError('final')]
  fake.jobs.worker('a', () => Promise.reject(errors.shift()))
  await fake.jobs.enqueue('a', 1)
  await fake.runJobs()
  await expect(fake.runJobs()).rejects.toThrow('temporary')
  await expect(fake.runJobs()).rejects.toThrow('final')
  expect(fake.recorded.jobs).toMatchObject([{ state: 'failed', attempt: 2 }])
})

it('ends the retries of a job with its last attempt', async () => {
  const fake = new FakeMillrace()
  await fake.queues.set('a', { retry: { attempts: 2 } })
  fake.jobs.worker('a', ({ lastAttempt }) => Promise.reject(new Error(`last: ${lastAttempt}`)))
  await fake.jobs.enqueue('a', 1)
  await fake.jobs.enqueue('a', 2, { atMostOnce: true })
  for (const isLast of [false, true, true]) await expect(fake.runJobs()).rejects.toThrow(`last: ${isLast}`)
  expect(await fake.runJobs()).toEqual([])
})

it('marks the last attempt without stalls as at-most-once, as the broker does', async () => {
  const fake = new FakeMillrace()
  fake.jobs.worker('a', ({ atMostOnce }) => Promise.reject(new Error(`once: ${atMostOnce}`)))
  await fake.jobs.enqueue('a', 1, { retry: { attempts: 2, stalls: 0 } })
  for (const isOnce of [false, true]) await expect(fake.runJobs()).rejects.toThrow(`once: ${isOnce}`)
})

it.each(['direct', 'outbox'])(
  'deduplicates %s jobs by name, and treats a negative delay as 0',
  async (kind) => {
    const fake = new FakeMillrace()
    const { jobs } = kind === 'direct' ? fake : fake.outbox()
    for (const name of ['ship', 'bill', 'ship'])
      await jobs.enqueue('a', 1, { name, deduplicationId: 17, delayMs: -5, atMostOnce: true })
    const options = { delayMs: 0, retry: { attempts: 1, stalls: 0 } }
    expect(fake.recorded.jobs).toMatchObject([{ name: 'ship', ...options }, { name: 'bill' }])
    expect(new SnoozeError(-5).delayMs).toBe(0)
  },
)

it('throws if a dropped result is read', async () => {
  const fake = new FakeMillrace()
  fake.jobs.worker('a', { parent: () => new Map(), child: (job) => job.dependencyResults() })
  const { id } = await fake.jobs.enqueue('a', 1, { name: 'parent' })
  await fake.jobs.enqueue('a', 2, { name: 'child', dependsOn: [id] })
  await expect(fake.runJobs()).rejects.toThrow(ResultDroppedError)
  expect(() => fake.recorded.jobs[0]!.result).toThrow(ResultDroppedError)
})

it('denies a rate limit for one key, until that is undone', async () => {
  const fake = new FakeMillrace()
  const { limits } = fake
  const allow = fake.denyLimit('api', 7)
  const checks = [
    limits.check('api', '7'),
    limits.checkDescriptor({ user: 7 }),
    limits.check('api', 8),
    limits.check('b', 7),
  ]
  expect((await Promise.all(checks)).map(({ allowed }) => allowed)).toEqual([false, false, true, true])
  allow()
  expect(await limits.check('api', 7)).toMatchObject({ allowed: true, retryAfterMs: 0 })
})

it('grants locks, and fails an unsupported call at once', async () => {
  const { locks, jobs } = new FakeMillrace()
  expect(await locks.withLock('a', () => 'done')).toBe('done')
  await expect(jobs.waitFor('a', '1')).rejects.toThrow('does not support')
})
