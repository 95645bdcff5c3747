import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import * as otel from '@opentelemetry/api'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { FaultProxy } from '../../../test/sdk/fault-proxy.ts'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { uniqueName } from '../../../test/support/data/unique-names.ts'
import { packageRoot } from '../../../test/support/runtime/package-root.ts'
import { advanceUntilSettled, nextTurn, until } from '../../../test/support/runtime/wait.ts'
import { COST_MAX, KEY_LENGTH_MAX } from './middleware/request-limiter.ts'
import {
  HungHandlerError,
  InvalidRequestError,
  type JobHandler,
  LockLostError,
  Millrace,
  type RunningJob,
  SnoozeError,
  WaitTimeoutError,
} from './node-client.ts'
import { GRACE_MS } from './services/job-attempt.ts'
import { BATCH_ITEMS_MAX } from './transport/batcher.ts'
import { Endpoint } from './transport/endpoint.ts'
import { NODE_RUNTIME } from './transport/node-runtime.ts'
import { LONG_POLL_MS_MAX } from './transport/transport.ts'
import type { WireRequest } from './transport/wire.ts'

// The scenarios in test/sdk cover the behaviour that all SDKs share.

let broker: MemoryBroker
beforeAll(async () => {
  const services = [counterService, lockService, rateLimiterService, scheduler, jobService]
  broker = await MemoryBroker.withServices(...services.map((service) => service.clone()))
})
afterAll(() => broker.stop())

const { send } = Endpoint.prototype

/** Creates a client, and records the requests that it sends. */
function connect(runtime = NODE_RUNTIME) {
  const millrace = new Millrace(broker.httpUrl, runtime)
  const requests: WireRequest[] = []
  const sends = vi.spyOn(Endpoint.prototype, 'send').mockImplementation(function (this: Endpoint, ...args) {
    requests.push(args[0])
    return send.apply(this, args)
  })
  onTestFinished(async () => {
    sends.mockRestore()
    await millrace.close()
  })
  return { ...millrace, close: () => millrace.close(), requests, name: uniqueName('sdk') }
}

const HOUR_MS = 3_600_000

/** Creates a client that has a manual clock and does not retry a call. */
async function connectViaProxy() {
  const proxy = await FaultProxy.open(broker.httpUrl)
  onTestFinished(() => proxy.close())
  const time = new ManualEnvironment()
  const millrace = new Millrace({ url: proxy.url, requestTimeoutMs: HOUR_MS, retryTimeoutMs: 0 }, time)
  return { ...millrace, proxy, time, name: uniqueName('sdk') }
}

const range = (length: number) => Array.from({ length }, (_, index) => index)
const outcomesOf = (calls: Promise<unknown>[]) =>
  Promise.all(calls.map((call) => call.then(() => 'ok').catch((error: Error) => error.name)))

describe('batching', () => {
  it('sends concurrent checks in one request', async () => {
    const { limits, requests, name } = connect()
    await limits.set(name, { limit: 2, window: '1h' })
    const results = await Promise.all(range(3).map(() => limits.check(name, 'ann')))
    expect(results.map(({ allowed }) => allowed)).toEqual([true, true, false])
    expect(requests).toHaveLength(2)
  })

  it('fails only the invalid checks, and counts the others once', async () => {
    const { limits, name } = connect()
    await limits.set(name, { limit: 5, window: '1h' })
    const checks = [limits.check(name), limits.check('a b'), limits.check('unknown'), limits.check(name)]
    expect(await outcomesOf(checks)).toEqual(['ok', 'InvalidRequestError', 'NotFoundError', 'ok'])
    expect(await limits.check(name)).toMatchObject({ remaining: 2 })
  })

  it('keeps domains apart, and omits the RateLimit headers on request', async () => {
    const { limits, name } = connect()
    const domain = 'shop'
    await limits.set(name, { limit: 5, window: '1h' }, { domain })
    const penalties = [limits.penalty(name, 'ann', { domain }), limits.penalty(name, 'ann')]
    expect(await outcomesOf(penalties)).toEqual(['ok', 'NotFoundError'])
    expect(await limits.check(name, 'ann', { domain })).toMatchObject({ remaining: 3, headers: {} })
    expect(await limits.check(name, 'ann', { domain, headers: false })).not.toHaveProperty('headers')
  })

  it('enqueues and runs many jobs in order, in few requests', async () => {
    const { queues, jobs, requests, name } = connect()
    await queues.set(name)
    await Promise.all(range(1_500).map((index) => jobs.enqueue(name, index)))
    expect(requests).toHaveLength(3)
    const payloads: unknown[] = []
    const worker = jobs.worker(name, ({ payload }) => payloads.push(payload), { concurrency: 100 })
    await until(() => payloads.length === 1_500)
    await worker.stop()
    expect(payloads).toEqual(range(1_500))
    expect((await queues.get(name)).counts).toMatchObject({ completed: 1_500 })
    expect(requests.length).toBeLessThan(25)
  })

  it('fails only the invalid jobs, and splits large ones over several requests', async () => {
    const { queues, jobs, name } = connect()
    await queues.set(name)
    const outcomes = await outcomesOf([
      jobs.enqueue(name, new Map()),
      jobs.enqueue(name, 1, { priority: -256 }),
      jobs.enqueue(name, '€'.repeat(5_600_000)),
      ...range(6).map(() => jobs.enqueue(name, '€'.repeat(80_000))),
    ])
    expect(outcomes).toEqual([
      'InvalidRequestError',
      'InvalidRequestError',
      'PayloadTooLargeError',
      ...Array(6).fill('ok'),
    ])
    expect((await queues.get(name)).counts).toMatchObject({ waiting: 6 })
  })
})

describe('the transport', () => {
  it('uses at most 64 idempotency slots for any number of concurrent calls', async () => {
    const { counters, requests, name } = connect()
    // Increments in one namespace would share a request.
    const increments = range(200).map((_, index) => counters.increment(`${name}-${index}`, 'views'))
    expect(await Promise.all(increments)).toEqual(Array(200).fill(1))
    expect(
      new Set(requests.map(({ headers }) => /slot:(.*):/.exec(headers['idempotency-key']!)![1])).size,
    ).toBe(64)
  })

  it('fails waiting calls within the same retry timeout in an outage', async () => {
    const time = new ManualEnvironment()
    const { counters } = new Millrace('http://127.0.0.1:1', time)
    const startMs = time.monotonicMs()
    const outcomes = outcomesOf(range(300).map(() => counters.get('web', 'views')))
    expect(new Set(await advanceUntilSettled(time, outcomes, { stepMs: 1_000 }))).toEqual(
      new Set(['UnavailableError']),
    )
    expect(time.monotonicMs() - startMs).toBeLessThan(30_000)
  })

  it('reveals no credentials', async () => {
    for (const token of [undefined, 'hunter2', 'hunter2\nx']) {
      const millrace = new Millrace({ url: 'http://ann:hunter2@127.0.0.1:1', token, retryTimeoutMs: 0 })
      const error = await millrace.locks.get('report').catch((thrown) => thrown)
      expect(inspect([millrace, error], { depth: null, showHidden: true })).not.toContain('hunter2')
    }
    expect(() => new Millrace('ann:hunter2@broker')).toThrow(/^the option url must be [^@]*$/)
  })
})

describe('locks', () => {
  it('signals the loss after three quarters of the lease if no broker is reachable', async () => {
    const { locks, proxy, time, name } = await connectViaProxy()
    const { signal } = await locks.acquire(name, { ttlMs: 60_000 })
    proxy.fault = 'disconnect'
    const sinceMs = time.monotonicMs()
    await until(() => signal.aborted, { environment: time, stepMs: 1_000 })
    expect(time.monotonicMs() - sinceMs).toBe(45_000)
    expect((await connect().locks.get(name)).holders).toHaveLength(1)
  })

  it('waits through an outage, but fails if no broker was ever reachable', async () => {
    const { locks, proxy, time, name } = await connectViaProxy()
    proxy.failOnce(/^PUT/, 'disconnect')
    await expect(locks.acquire(name)).rejects.toThrow('no broker is available')
    proxy.failOnce(/^PUT/, { status: 503 })
    proxy.failOnce(/^PUT/, 'disconnect')
    expect(await advanceUntilSettled(time, locks.acquire(name, { ttlMs: HOUR_MS }))).toMatchObject({ name })
  })

  it('reports a loss while the event loop was blocked', async () => {
    let nowMs = 0
    const { locks, name } = connect({ ...NODE_RUNTIME, monotonicMs: () => nowMs })
    await expect(locks.withLock(name, () => (nowMs += 30_000))).rejects.toThrow(LockLostError)
  })

  it('withdraws a cancelled wait', async () => {
    const { locks, name } = connect()
    const first = await locks.acquire(name)
    const cancel = new AbortController()
    const second = locks.acquire(name, { signal: cancel.signal })
    while ((await locks.get(name)).waiting === 0);
    cancel.abort(new Error('no longer needed'))
    await expect(second).rejects.toThrow('no longer needed')
    while ((await locks.get(name)).waiting === 1);
    await first.release()
    expect(await locks.tryAcquire(name)).not.toBeNull()
  })

  it('cancels holders, waiters and later calls when the client closes', async () => {
    const { locks, close, name } = connect()
    const { signal } = await locks.acquire(name)
    const waiters = outcomesOf([locks.acquire(name), locks.elect(name, () => {})])
    while ((await locks.get(name)).waiting < 2);
    await close()
    expect(signal.reason).toBeInstanceOf(LockLostError)
    expect(await waiters).toEqual(['MillraceError', 'ok'])
    await expect(locks.get(name)).rejects.toThrow('the client was closed')
  })
})

describe('jobs', () => {
  it('leaves no job leased, whenever a worker stops', async () => {
    const { queues, jobs, name } = connect()
    await queues.set(name)
    const { id } = await jobs.enqueue(name, null)
    for (const turnCount of range(12)) {
      const worker = jobs.worker(name, (_, signal) => once(signal, 'abort'))
      for (const _ of range(turnCount)) await nextTurn()
      await worker.stop({ timeoutMs: 0 })
      expect(await jobs.get(name, id)).toMatchObject({ state: 'waiting', attempt: 0 })
    }
    await expect(jobs.waitFor(name, id, { timeoutMs: 0 })).rejects.toThrow(WaitTimeoutError)
  })

  it.each([
    ['null prototype', () => Promise.reject(Object.create(null))],
    ['cannot be converted', () => Promise.reject(Object.assign(new Error(), { toString: null }))],
    ['a snooze must be', () => Promise.reject(new SnoozeError(Number.NaN))],
  ])('fails an attempt with an unusual outcome: %s', async (error, handler) => {
    const { queues, jobs, name } = connect()
    await queues.set(name, { retry: { attempts: 1 } })
    jobs.worker(name, handler)
    const { id } = await jobs.enqueue(name, null)
    expect(await jobs.waitFor(name, id)).toMatchObject({
      state: 'failed',
      error: expect.stringContaining(error),
    })
  })

  it.each([
    ['result.ids is an instance of Set', { ids: new Set() }],
    ['nested 200 levels', JSON.parse('['.repeat(200) + ']'.repeat(200))],
    ['Invalid array length', { toJSON: () => Array(-1) }],
  ])('completes a job once if its result cannot be stored: %s', async (error, result) => {
    const { queues, jobs, name } = connect()
    await queues.set(name, { retry: { delayMs: 0 } })
    jobs.worker(name, () => result, { onOutcome() {} })
    expect(await jobs.waitFor(name, (await jobs.enqueue(name, null)).id)).toMatchObject({
      state: 'completed',
      attempt: 1,
      error: expect.stringContaining(error),
    })
  })

  it('selects handlers by their own keys, and leaves other jobs waiting', async () => {
    const { queues, jobs, name: queue } = connect()
    await queues.set(queue)
    const names = ['constructor', 'double', 'toString', '__proto__', undefined]
    const enqueued = await Promise.all(names.map((name) => jobs.enqueue(queue, 2, { name })))
    jobs.worker(queue, {
      double: ({ payload }: RunningJob<number>) => 2 * payload,
      ['__proto__']: ({ name }: RunningJob<string>) => name,
      '': (_, signal) => signal.aborted,
    })
    await jobs.waitFor(queue, enqueued.at(-1)!.id)
    const waiting = { state: 'waiting', attempt: 0 }
    const attempts = [{ owner: expect.stringMatching(`:${process.pid}:[0-9a-f]{8}$`) }]
    expect(await Promise.all(enqueued.map(({ id }) => jobs.get(queue, id)))).toMatchObject([
      waiting,
      { result: 4, attempts },
      waiting,
      { result: '__proto__' },
      { result: false },
    ])
    for (const invalid of [{}, { a: 1 }, null])
      expect(() => jobs.worker(queue, invalid as never)).toThrow('one function per job name')
  })

  it('selects no job if the deduplication ID is undefined', async () => {
    const { jobs, name } = connect()
    for (const method of ['find', 'cancelByDeduplicationId'] as const)
      await expect(jobs[method](name, undefined as never)).rejects.toThrow('must be a string')
  })

  it.each([
    undefined,
    null,
    ['id'],
    { name: undefined },
    { name: () => 'welcome' },
    Object.create({ state: 'failed' }),
    new Date(),
    { state: 'failed', until: undefined },
    { until: new Date(Number.NaN) },
  ])('deletes no job if the filter is %o', async (filter) => {
    const { queues, jobs } = connect()
    const { name } = await queues.set(uniqueName('kept'))
    await jobs.enqueue(name, 1)
    await expect(jobs.deleteMany(name, filter as never)).rejects.toThrow(InvalidRequestError)
    expect(await jobs.deleteMany(name, { dryRun: true })).toMatchObject({ changed: 1, skipped: 0 })
  })

  it('deletes only the jobs that a dry run has counted', async () => {
    const { queues, jobs } = connect()
    const { name } = await queues.set(uniqueName('counted'))
    await jobs.enqueue(name, 1)
    const { selection } = await jobs.deleteMany(name, { dryRun: true })
    await jobs.enqueue(name, 2)
    expect(await jobs.deleteMany(name, { selection: selection! })).toEqual({ changed: 1, skipped: 0 })
  })

  it('accepts computed durations', async () => {
    const { queues, jobs, locks } = connect()
    const { name, retry } = await queues.set(uniqueName('computed'), { retry: { delayMs: 0.5 } })
    const { id } = await jobs.enqueue(name, 1, { delayMs: -0.5, timeoutMs: 1e4 / 3, retry: { delayMs: -1 } })
    expect(retry).toEqual({ delayMs: 1 })
    expect(await jobs.get(name, id)).toMatchObject({
      state: 'waiting',
      timeoutMs: 3_334,
      retry: { delayMs: 0 },
    })
    await locks.withLock(name, () => {}, { ttlMs: 1e5 / 3 })
    await expect(jobs.enqueue(name, 1, { delayMs: Number.NaN })).rejects.toThrow(
      'delayMs must be a finite number',
    )
  })

  it('runs a hook around each handler, and lets no callback change the outcome afterwards', async () => {
    const log = vi.spyOn(console, 'error').mockImplementation(() => {})
    onTestFinished(() => log.mockRestore())
    const { queues, jobs, name } = connect()
    await queues.set(name, { retry: { attempts: 1 } })
    const storage = new AsyncLocalStorage()
    jobs.worker(
      name,
      ({ payload }) => (payload === 'swallows' ? Promise.reject('boom') : storage.getStore()),
      {
        async around({ payload }, run) {
          if (payload === 'before') throw new Error('too early')
          if (payload !== 'skips') await storage.run('context', run).catch(() => {})
          if (payload === 'after') throw new Error('too late')
        },
        onOutcome: (_, outcome) => (outcome === 'failed' ? Promise.reject('broken') : Array(-1)),
      },
    )
    const outcomes = ['after', 'before', 'swallows', 'skips'].map(async (payload) =>
      jobs.waitFor(name, (await jobs.enqueue(name, payload)).id),
    )
    expect(await Promise.all(outcomes)).toMatchObject([
      { state: 'completed', result: 'context' },
      { state: 'failed', error: 'Error: too early' },
      { state: 'failed', error: 'boom' },
      { state: 'failed', error: expect.stringContaining('without calling run') },
    ])
  })

  it.each<JobHandler>([
    (...args) => args[1].aborted,
    (_job, signal = AbortSignal.abort()) => signal.aborted,
    ((_job: unknown, signal: AbortSignal) => signal.aborted).bind(null),
  ])('passes a signal to a handler that does not declare two plain parameters: %#', async (handler) => {
    const { queues, jobs, name } = connect()
    await queues.set(name, { retry: { attempts: 1 } })
    jobs.worker(name, handler)
    expect(await jobs.waitFor(name, (await jobs.enqueue(name, null)).id)).toMatchObject({ result: false })
  })

  it('stores the causes, first frames and last log lines of many huge failures', async () => {
    class ChargeError extends AggregateError {}
    function charge() {
      const declined = new Error('card\ndeclined')
      const error = new ChargeError([declined], '\0'.repeat(1e6), { cause: 'timeout' })
      declined.cause = error
      throw error
    }
    const { queues, jobs, name } = connect()
    await queues.set(name, { retry: { attempts: 1 } })
    const enqueued = await Promise.all(range(20).map(() => jobs.enqueue(name, null)))
    jobs.worker(
      name,
      ({ progress, log }) => {
        for (const percent of [200, Number.NaN]) progress(percent)
        expect(() => progress({ done: 1 } as never)).toThrow(/takes a percentage/)
        for (const line of ['x'.repeat(5_000), 'last']) log(line)
        charge()
      },
      { concurrency: 20, onOutcome() {} },
    )
    for (const { id } of enqueued)
      expect((await jobs.waitFor(name, id)).attempts).toMatchObject([
        {
          errorType: 'ChargeError',
          errorCause: 'timeout\nError: card declined',
          errorStack: expect.stringContaining('at charge '),
          progress: 100,
          log: `${'x'.repeat(3_995)}\nlast`,
        },
      ])
  })

  it('frees the slots of 10 hung handlers, and then takes a job only after one returns', async () => {
    const setTimer: typeof NODE_RUNTIME.setTimer = (delayMs, callback) =>
      NODE_RUNTIME.setTimer(delayMs === GRACE_MS ? 0 : delayMs, callback)
    const { queues, jobs, name } = connect({ ...NODE_RUNTIME, setTimer })
    await queues.set(name, { retry: { attempts: 1 } })
    await Promise.all(range(11).map(() => jobs.enqueue(name, 'hangs', { timeoutMs: 1 })))
    const { id } = await jobs.enqueue(name, 'returns')
    const finishers: ((result: unknown) => void)[] = []
    const errors: HungHandlerError[] = []
    jobs.worker(name, ({ payload }) => payload === 'returns' || new Promise((end) => finishers.push(end)), {
      onError: (error) => error instanceof HungHandlerError && errors.push(error),
      onOutcome() {},
    })
    while ((await queues.get(name)).counts.failed < 11 || errors.length < 11);
    expect(errors.map(({ blocksWorker }) => blocksWorker)).toEqual([...Array(10).fill(false), true])
    expect(errors[10]!.message).toContain('must be restarted')
    expect(await jobs.get(name, id)).toMatchObject({ state: 'waiting' })
    finishers[0]!(null)
    expect(await jobs.waitFor(name, id)).toMatchObject({ state: 'completed' })
  })
})

/** Registers OpenTelemetry for one test, with a tracer that records its spans. */
function recordSpans() {
  const storage = new AsyncLocalStorage<otel.Context>()
  const spans: Record<string, unknown>[] = []
  const startSpan: otel.Tracer['startSpan'] = (name, options, context) => {
    const parent = otel.trace.getSpanContext(context!)
    const spanId = String(spans.length + 1).padStart(16, '0')
    const record = { name, kind: options!.kind, ...options!.attributes, parent: parent?.spanId, spanId }
    spans.push(record)
    const span = otel.trace.wrapSpanContext({ traceId: 'f'.repeat(32), traceFlags: 1, ...parent, spanId })
    return Object.assign(span, {
      setAttribute: (key: string, value: unknown) => Object.assign(record, { [key]: value }),
      setStatus: ({ code }: otel.SpanStatus) => Object.assign(record, { code }),
      end: () => Object.assign(record, { isEnded: true }),
    })
  }
  otel.trace.setGlobalTracerProvider({ getTracer: () => ({ startSpan }) as otel.Tracer })
  otel.context.setGlobalContextManager({
    active: () => storage.getStore() ?? otel.ROOT_CONTEXT,
    with: (context: otel.Context, work: () => unknown) => storage.run(context, work),
    disable: () => storage.disable(),
  } as unknown as otel.ContextManager)
  onTestFinished(() => {
    otel.trace.disable()
    otel.context.disable()
  })
  return spans
}

it('stores the trace context of a webhook event, and accepts a repeat from another span', async () => {
  const spans = recordSpans()
  const { webhooks, name: topic } = connect()
  const send = () => webhooks.send({ topic, tenant: 'ann', type: 'paid', payload: 1, idempotencyKey: 'one' })
  expect(await send()).toEqual(await send())
  expect(spans).toMatchObject(Array(2).fill({ name: `send ${topic}`, isEnded: true }))
  const traceparent = { key: 'traceparent', value: `00-${'f'.repeat(32)}-${spans[0]!['spanId']}-01` }
  const page = await (await fetch(`${broker.httpUrl}/v1/topics/${topic}/records`)).json()
  expect(page).toMatchObject({ records: [{ headers: expect.arrayContaining([traceparent]) }] })
})

it('completes a job whose span cannot be ended', async () => {
  recordSpans()
  const log = vi.spyOn(console, 'error').mockImplementation(() => {})
  onTestFinished(() => log.mockRestore())
  const { queues, jobs, name } = connect()
  await queues.set(name)
  jobs.worker(name, () => void Object.assign(otel.trace.getActiveSpan()!, { end: () => Array(-1) }))
  expect(await jobs.waitFor(name, (await jobs.enqueue(name, null)).id)).toMatchObject({ state: 'completed' })
  expect(log).toHaveBeenCalledWith('millrace: failed to end a span:', expect.any(RangeError))
})

it('continues the trace of each coalesced enqueue in its handler', async () => {
  const spans = recordSpans()
  const { queues, jobs, name } = connect()
  await queues.set(name, { retry: { attempts: 1 } })
  const enqueueIn = (digit: string) => {
    const traceState = otel.createTraceState(`shop=${digit}`)
    const parent = { traceId: digit.repeat(32), spanId: digit.repeat(16), traceFlags: 1, traceState }
    const context = otel.trace.setSpanContext(otel.ROOT_CONTEXT, parent)
    return otel.context.with(context, () => jobs.enqueue(name, digit))
  }
  const [first, second] = await Promise.all([enqueueIn('a'), enqueueIn('b')])
  const worker = jobs.worker(
    name,
    async ({ payload }) => {
      if (payload === 'b') throw new RangeError('too much')
      await jobs.enqueueMany(name, [{ payload: 'later', delayMs: HOUR_MS }])
    },
    { onOutcome() {} },
  )
  expect(await jobs.waitFor(name, second.id)).toMatchObject({
    traceparent: `00-${'b'.repeat(32)}-${spans[1]!['spanId']}-01`,
    tracestate: 'shop=b',
  })
  await worker.stop()
  const send = { name: `send ${name}`, kind: otel.SpanKind.PRODUCER, isEnded: true }
  const attempt = { name: `process ${name}`, kind: otel.SpanKind.CONSUMER, isEnded: true }
  expect(spans).toMatchObject([
    { ...send, parent: 'a'.repeat(16), 'messaging.message.id': first.id, 'messaging.system': 'millrace' },
    { ...send, parent: 'b'.repeat(16), 'messaging.destination.name': name },
    { ...attempt, parent: spans[0]!['spanId'], 'messaging.message.id': first.id },
    { ...send, parent: spans[2]!['spanId'], 'messaging.batch.message_count': 1 },
    { ...attempt, parent: spans[1]!['spanId'], 'error.type': 'RangeError', code: otel.SpanStatusCode.ERROR },
  ])
})

const read = (path: string) => readFileSync(join(packageRoot, path), 'utf8')

it('uses the limits of the OpenAPI document', () => {
  expect(JSON.parse(read('docs/reference/openapi.json')).components.schemas).toMatchObject({
    Check: { properties: { key: { maxLength: KEY_LENGTH_MAX }, cost: { maximum: COST_MAX } } },
    JobBatch: { properties: { jobs: { maxItems: BATCH_ITEMS_MAX } } },
    JobReports: { properties: { reports: { maxItems: BATCH_ITEMS_MAX } } },
    TakeJobsRequest: {
      properties: { max_jobs: { maximum: BATCH_ITEMS_MAX }, wait_ms: { maximum: LONG_POLL_MS_MAX } },
    },
  })
})

it('shows the tested example in its quick start', () => {
  expect(read('docs/guides/sdk-javascript.md')).toContain(read('examples/javascript/app.js'))
})

describe('mistakes in the application', () => {
  it.each<[string, (client: ReturnType<typeof connect>) => Promise<unknown>]>([
    ['delayMs must be <=', ({ jobs }) => jobs.enqueue('run_at', 1, { delayMs: 1e12 })],
    ['has both runAt and delayMs', ({ jobs }) => jobs.enqueue('a', 1, { runAt: new Date(), delayMs: 1 })],
    [
      'jobs[0].retry.delayMaxMs must',
      ({ jobs }) => jobs.enqueueMany('a', [{ payload: 1, retry: { delayMaxMs: -1 } }]),
    ],
    ['deduplicationId must', ({ jobs }) => jobs.list('a', { deduplicationId: '' }).next()],
    [
      'in groupRateLimit, window',
      ({ queues }) => queues.set('a', { groupRateLimit: { limit: 1, window: '400d' } }),
    ],
    [
      'fixed_window also accepts',
      ({ queues }) => queues.set('a', { rateLimit: { limit: 1, window: '400d' } }),
    ],
    ['deadLetter of queue rate_limit', ({ queues }) => queues.set('rate_limit', { deadLetter: 'missing' })],
    [
      'has both runAt and delayMs',
      ({ jobs }) => jobs.enqueue('a', 'delay_ms', { runAt: new Date(), delayMs: 1 }),
    ],
    [
      'match.max_jobs must',
      ({ limits }) => limits.set('a', { limit: 1, window: '1s', match: { max_jobs: 1 as never } }),
    ],
    ['ttlMs must', ({ locks }) => locks.acquire('a', { ttlMs: 1 })],
  ])("names the caller's option in the error '%s'", async (text, call) => {
    await expect(call(connect())).rejects.toThrow(text)
  })

  it('logs the error that a job handler throws, as an error only if it is final', async () => {
    const log = vi.spyOn(console, 'error').mockImplementation(() => {})
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
    onTestFinished(() => void vi.restoreAllMocks())
    const { queues, jobs, name } = connect()
    await queues.set(name, { retry: { attempts: 2, delayMs: 0 } })
    const { id } = await jobs.enqueue(name, null)
    const error = new TypeError('no address')
    const worker = jobs.worker(name, () => Promise.reject(error))
    await jobs.waitFor(name, id)
    await worker.stop()
    expect(warn.mock.calls).toEqual([
      [`millrace: attempt 1 of job ${id} failed, and will be retried:`, error],
    ])
    expect(log.mock.calls).toEqual([[`millrace: attempt 2 of job ${id} failed permanently:`, error]])
  })

  it('logs an at-most-once job that a shutdown interrupts, and returns one that has not started', async () => {
    const log = vi.spyOn(console, 'error').mockImplementation(() => {})
    onTestFinished(() => log.mockRestore())
    const { queues, jobs, name } = connect()
    await queues.set(name, { atMostOnce: true })
    const { id } = await jobs.enqueue(name, null)
    await jobs.worker(name, () => {}).stop()
    expect(await jobs.get(name, id)).toMatchObject({ state: 'waiting', attempt: 0 })
    const worker = jobs.worker(name, (_, signal) => {
      void worker.stop({ timeoutMs: 0 })
      return new Promise((resolve) => signal.addEventListener('abort', resolve))
    })
    await worker.done
    expect(await jobs.get(name, id)).toMatchObject({ state: 'failed', errorType: 'WorkerStopped' })
    expect(log).toHaveBeenCalledWith(
      `millrace: attempt 1 of job ${id} failed permanently:`,
      expect.any(Error),
    )
  })
})
