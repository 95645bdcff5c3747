import { expect, it } from 'vitest'
import { createTestJob, expressRateLimit, FakeMillrace, Millrace } from './node-client.ts'

const work = async () => {}
const EVENT = { tenant: 'a', type: 'a', payload: 1 }
const OPTIONS = {}
const FENCE = { name: 'a', token: 1 }

/** The arguments of each method. Each `OPTIONS` and `EVENT` gets an unknown option in turn. */
const CALLS: Record<string, Record<string, unknown[]>> = {
  client: { close: [OPTIONS], outbox: [work, OPTIONS] },
  limits: {
    list: [OPTIONS],
    'get delete partitionBy listOverrides': ['a', OPTIONS],
    'set replace': ['a', OPTIONS, OPTIONS],
    setOverride: ['a', 'a', OPTIONS, OPTIONS],
    'deleteOverride check refund penalty reset': ['a', 'a', OPTIONS],
    'release block': ['a', 'a', 'a', OPTIONS],
    checkDescriptor: [{}, OPTIONS],
    releaseDescriptor: [{}, 'a', OPTIONS],
  },
  counters: {
    fencedBy: [FENCE, OPTIONS],
    increment: ['a', 'a', 1, OPTIONS],
    'get reset delete': ['a', 'a', OPTIONS],
    list: ['a', OPTIONS],
  },
  locks: {
    'withLock elect': ['a', work, OPTIONS],
    'acquire tryAcquire get': ['a', OPTIONS],
    list: [OPTIONS],
  },
  queues: {
    'set replace': ['a', OPTIONS, OPTIONS],
    'get pause resume delete': ['a', OPTIONS],
    list: [OPTIONS],
  },
  jobs: {
    fencedBy: [FENCE, OPTIONS],
    'enqueue get find cancelByDeduplicationId cancel retry promote delete waitFor': ['a', 'a', OPTIONS],
    enqueueMany: ['a', [], OPTIONS],
    'retryMany cancelMany promoteMany deleteMany': ['a', OPTIONS, OPTIONS],
    list: ['a', OPTIONS],
    worker: ['a', work, OPTIONS],
  },
  schedules: {
    'set replace': ['a', OPTIONS, OPTIONS],
    'get delete pause resume trigger runs': ['a', OPTIONS],
    list: [OPTIONS],
  },
  webhooks: {
    send: [EVENT, OPTIONS],
    'set replace test replay': ['a', OPTIONS, OPTIONS],
    'get delete pause resume attempts tenantAttempts createPortalLink': ['a', OPTIONS],
    list: [OPTIONS],
    revokePortalLinks: ['a', 'a', OPTIONS],
  },
  records: { publish: ['a', 1, OPTIONS] },
}

it('rejects an unknown option in every method', async () => {
  const client = new Millrace({ url: 'http://127.0.0.1:1', retryTimeoutMs: 0 })
  for (const [name, service] of [
    ...Object.entries({ client, ...client }),
    ...Object.entries(client.outbox(work)),
  ]) {
    const methods = Object.getOwnPropertyNames(
      service.constructor === Object ? service : Object.getPrototypeOf(service),
    )
    for (const method of methods.filter((each) => each !== 'constructor')) {
      const [, args = []] =
        Object.entries(CALLS[name]!).find(([names]) => names.split(' ').includes(method)) ?? []
      expect(args, `CALLS must have ${name}.${method}`).toContain(OPTIONS)
      for (const [index, argument] of args.entries()) {
        if (argument !== OPTIONS && argument !== EVENT) continue
        const call = async () =>
          (await service[method](...args.with(index, { ...(argument as object), typo: 1 })))?.next?.()
        await expect(call, `${name}.${method}`).rejects.toThrow("unknown option 'typo'")
      }
    }
  }
})

it.each<[string, string, (client: Millrace, options: never) => unknown]>([
  ['apiKey', 'expected one of url', (_, options) => new Millrace(options)],
  ['token', 'this call takes no options', (_, options) => new Millrace('http://a', options)],
  ['caFile', 'expected one of ca', (_, tls) => new Millrace({ tls })],
  ['run_id', "use 'runId'", (_, options) => createTestJob(1, options)],
  ['timeout_ms', "use 'timeoutMs'", ({ jobs }, options) => jobs.worker('a', work).stop(options)],
  ['delay_ms', "use 'delayMs'", ({ jobs }, retry) => jobs.enqueue('a', 1, { retry })],
  ['delay_max_ms', "use 'delayMaxMs'", ({ queues }, retry) => queues.set('a', { retry })],
  ['not_in', "use 'notIn'", ({ webhooks }, one) => webhooks.set('a', { url: '', topics: [], filter: [one] })],
  [
    'depends_on',
    "use 'dependsOn'",
    ({ jobs }, options: object) => jobs.enqueueMany('a', [{ payload: 1, ...options }]),
  ],
  [
    'fail_closed',
    "use 'failClosed'",
    (client, options: object) => expressRateLimit(client, { limit: 'a', ...options }),
  ],
  ['cost', 'expected one of domain', ({ limits }, options) => limits.reset('a', 'a', options)],
  ['waitMs', 'expected', ({ locks }, options) => locks.tryAcquire('a', options)],
  ['idempotencyKey', 'expected', (client, options) => client.outbox(work).jobs.enqueue('a', 1, options)],
])('rejects the option %s with "%s"', async (option, advice, call) => {
  await expect(async () => call(new FakeMillrace(), { [option]: 1 } as never)).rejects.toThrow(
    `unknown option '${option}': ${advice}`,
  )
})
