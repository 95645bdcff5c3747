import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { webhooks } from '../../../src/extensions/webhooks/service.ts'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { FakeMillrace } from './fake/fake-millrace.ts'
import { InvalidRequestError, Millrace } from './node-client.ts'

let broker: MemoryBroker
let millrace: Millrace
beforeAll(async () => {
  const services = [rateLimiterService, scheduler, jobService, webhooks]
  broker = await MemoryBroker.withServices(...services.map((service) => service.clone()))
  millrace = new Millrace(broker.httpUrl)
})
afterAll(async () => {
  await millrace.close()
  await broker.stop()
})

describe('set', () => {
  it.each(['broker', 'fake'])('keeps, unsets and replaces the settings of a queue in a %s', async (kind) => {
    const { queues } = kind === 'fake' ? new FakeMillrace() : millrace
    const settings = { concurrency: 2, failedRetentionJobs: 1_000_000, retry: { attempts: 5, delayMs: 1 } }
    await queues.set('mail', settings)
    expect(await queues.set('mail')).toMatchObject(settings)
    const changed = await queues.set('mail', {
      retry: { jitter: 0 },
      unset: ['concurrency', 'retry.delayMs'],
    })
    expect([changed.concurrency, changed.failedRetentionJobs]).toEqual([undefined, 1_000_000])
    expect(changed.retry).toEqual({ attempts: 5, jitter: 0 })
    expect(await queues.replace('mail', {})).not.toHaveProperty('retry')
  })

  it.each(['broker', 'fake'])('turns atMostOnce off, and keeps any other policy, in a %s', async (kind) => {
    const { queues } = kind === 'fake' ? new FakeMillrace() : millrace
    const retryAfter = async (stored: object, retry = {}) => {
      await queues.replace('once', stored)
      return (await queues.set('once', { atMostOnce: false, retry })).retry
    }
    expect(await retryAfter({ atMostOnce: true, retry: { delayMs: 1 } })).toEqual({ delayMs: 1 })
    expect(await retryAfter({ atMostOnce: true }, { attempts: 5 })).toEqual({ attempts: 5 })
    for (const retry of [{ attempts: 1 }, { attempts: 5, stalls: 0 }])
      expect(await retryAfter({ retry })).toEqual(retry)
  })

  it('resets no queue whose settings are missing or not awaited', async () => {
    await millrace.queues.set('kept', { concurrency: 2 })
    for (const settings of [undefined, null, Promise.resolve({}), new Map()] as never[])
      await expect(millrace.queues.replace('kept', settings)).rejects.toBeInstanceOf(InvalidRequestError)
    expect(await millrace.queues.get('kept')).toMatchObject({ concurrency: 2 })
  })

  it('leaves a queue paused', async () => {
    await millrace.queues.set('paused')
    await millrace.queues.pause('paused')
    for (const changes of [{}, { concurrency: 1 }])
      expect((await millrace.queues.set('paused', changes)).status.paused).toBe(true)
  })

  it('keeps the changes of all concurrent callers, also while they create the queue', async () => {
    const names = ['concurrency', 'groupConcurrency', 'timeoutMs', 'retentionMs', 'retentionJobs']
    const changes = [...names.map((name) => ({ [name]: 7 })), { retry: { attempts: 7 } }, {}]
    await Promise.all(changes.map((change) => millrace.queues.set('raced', change)))
    expect(await millrace.queues.get('raced')).toMatchObject(Object.assign({}, ...changes))
  })

  it('rejects an unknown setting to unset, and an incomplete definition', async () => {
    await expect(millrace.queues.set('a', { unset: ['retry.tries'] })).rejects.toThrow('no such setting')
    await expect(millrace.schedules.set('a', { pattern: '@daily' })).rejects.toThrow("field 'target'")
    const rateLimit = { limit: 1, window: '1s' }
    await millrace.queues.set('rated', { rateLimit })
    await expect(millrace.queues.set('rated', { unset: ['rateLimit.window'] })).rejects.toThrow("'window'")
  })

  it('keeps the settings of a limit that apply to its algorithm', async () => {
    const { limits } = millrace
    await limits.set('api', { limit: 5, window: '1m', burst: 9, onError: 'deny' })
    expect(await limits.set('api', { limit: 6 })).toMatchObject({ limit: 6, burst: 9, onError: 'deny' })
    const definition = { limit: 6, algorithm: 'concurrency', lease: '1s' } as const
    expect(await limits.set('api', definition)).toEqual({ name: 'api', ...definition, onError: 'deny' })
  })

  it('keeps the burst and the expiry of an override', async () => {
    const { limits } = millrace
    await limits.set('plans', { limit: 5, window: '1m' })
    const first = await limits.setOverride('plans', 'acme', { limit: 7, burst: 8, expiresIn: '1d' })
    expect(await limits.setOverride('plans', 'acme', { limit: 9 })).toEqual({ ...first, limit: 9 })
    const permanent = await limits.setOverride('plans', 'acme', { limit: 9, unset: ['expiresIn'] })
    expect(permanent).toEqual({ key: 'acme', limit: 9, burst: 8 })
  })

  it('keeps the settings of a schedule, but not those of a target of another kind', async () => {
    const { schedules, queues } = millrace
    await queues.set('reports')
    const target = { queue: 'reports', payload: { old: 1 }, priority: 3 }
    await schedules.set('report', { pattern: '@daily', zone: 'Asia/Tokyo', overlap: 'allow_all', target })
    await schedules.pause('report')
    const changed = await schedules.set('report', { target: { payload: { new: 2 } } })
    expect(changed).toMatchObject({ zone: 'Asia/Tokyo', overlap: 'allow_all', state: { paused: true } })
    expect(changed.target).toEqual({ ...target, payload: { new: 2 } })
    await millrace.records.publish('ticks', 'creates the topic')
    const moved = await schedules.set('report', { target: { topic: 'ticks' } })
    expect([moved.target, moved.overlap, moved.zone]).toEqual([{ topic: 'ticks' }, undefined, 'Asia/Tokyo'])
  })
})

describe('a scope without a value', () => {
  const first = (items: AsyncGenerator<unknown>) => items.next()
  const hook = { url: 'https://example.com', topics: ['a'] }

  it('is an error in a list of values, and in an object without fields', async () => {
    const { webhooks } = millrace
    const filter = [{ header: 'tenant', notIn: [undefined as never] }]
    await expect(webhooks.set('a', { ...hook, filter })).rejects.toThrow('contains undefined')
    for (const scope of [Promise.resolve({ tenant: 'a' }), new URLSearchParams('tenant=a')] as never[])
      await expect(first(webhooks.list(scope))).rejects.toThrow('expected a plain object')
  })

  it.each([undefined, null, ''] as never[])('is an error: %j', async (missing) => {
    const { webhooks, jobs, queues, counters, schedules, limits } = millrace
    for (const call of [
      () => webhooks.set('a', { ...hook, tenant: missing }),
      () => webhooks.replace('a', { ...hook, eventTypes: missing }),
      () => webhooks.set('a', { ...hook, filter: [{ header: 'a', exists: true, prefix: missing }] }),
      () => webhooks.replay('a', { status: 'failed', topic: missing }),
      () => webhooks.revokePortalLinks('acme', missing),
      () => first(webhooks.list({ tenant: missing })),
      () => first(queues.list({ prefix: missing })),
      () => first(counters.list('a', { prefix: missing })),
      () => first(schedules.runs(missing)),
      () => first(jobs.list('a', { search: missing })),
      () => jobs.deleteMany('a', { search: missing }),
      () => limits.set('a', { limit: 1, window: '1s', match: missing }),
    ])
      await expect(call(), String(call)).rejects.toBeInstanceOf(InvalidRequestError)
  })
})
