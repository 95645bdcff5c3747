import { expect } from 'vitest'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { eventually, expectError, HOUR_MS, type Scenarios } from './scenario.ts'

export const SERVICE_SCENARIOS: Scenarios = {
  async 'sets, gets, lists and deletes a rate limit'({ client, name }) {
    await client.call('limits.set', { name, limit: 3, window_ms: HOUR_MS })
    expect(await client.call('limits.get', { name })).toMatchObject({ name, limit: 3 })
    expect(await client.call('limits.list')).toContainEqual(expect.objectContaining({ name }))
    await client.call('limits.delete', { name })
    await expectError(client.call('limits.get', { name }), 'NotFound')
    await expectError(client.call('limits.check', { name, key: 'ann' }), 'NotFound')
  },

  async 'accepts names that start with an underscore or a hyphen'({ client, name: id }) {
    for (const name of [`_${id}`, `-${id}`, `__${id}`, `--${id}`]) {
      await client.call('limits.set', { name, limit: 3, window_ms: HOUR_MS })
      expect(await client.call('limits.check', { name, key: name })).toMatchObject({ remaining: 2 })
      await client.call('queues.set', { name })
      await client.call('jobs.enqueue', { queue: name, payload: 1 })
      await client.finish(await client.start('locks.hold', { name, owner: name }).next('started'))
    }
  },

  async 'returns a rejected limit check as a result'({ client, name }) {
    await client.call('limits.set', { name, limit: 3, window_ms: HOUR_MS })
    const check = (key: string) => client.call('limits.check', { name, key, cost: 2 })
    expect(await check('ann')).toMatchObject({ allowed: true, remaining: 1 })
    const rejected = await check('ann')
    expect(rejected).toMatchObject({ allowed: false, remaining: 1 })
    expect(rejected['retry_after_ms']).toBeGreaterThan(HOUR_MS / 4)
    expect(await check('bob')).toMatchObject({ allowed: true })
  },

  async 'overrides the limit of one key, for checks by name and by descriptor'({ client, name }) {
    const key = 'acme/é ?%41'
    await client.call('limits.set', { name, limit: 2, window_ms: HOUR_MS, match: { [name]: '*' } })
    const startMs = Date.now()
    await client.call('limits.set_override', { name, key, limit: 100, expires_in_ms: HOUR_MS })
    await client.call('limits.set_override', { name, key: 'bob', limit: 1 })
    expect(await client.call('limits.list_overrides', { name })).toMatchObject([
      { key, limit: 100, expires_at_ms: expect.closeTo(startMs + HOUR_MS, -6) },
      { key: 'bob', limit: 1 },
    ])
    const check = { descriptor: { [name]: key }, cost: 3 }
    expect(await client.call('limits.check', { name, key })).toMatchObject({ allowed: true, remaining: 99 })
    expect(await client.call('limits.check_descriptor', check)).toMatchObject({
      allowed: true,
      remaining: 96,
    })
    await client.call('limits.delete_override', { name, key })
    expect(await client.call('limits.check', { name, key })).toMatchObject({ allowed: false })
    await expectError(client.call('limits.delete_override', { name, key }), 'NotFound')
    await expectError(client.call('limits.delete_override', { name, key: '..' }), 'InvalidRequest')
  },

  async 'takes and releases slots by descriptor, and allows one that matches no limit'({ client, name }) {
    const descriptor = { [name]: 'ann' }
    const check = () => client.call('limits.check_descriptor', { descriptor })
    expect(await check()).toMatchObject({ allowed: true })
    await client.call('limits.set', {
      name,
      limit: 1,
      algorithm: 'concurrency',
      lease: '1h',
      match: descriptor,
    })
    const { lease } = await check()
    expect(await check()).toMatchObject({ allowed: false })
    await client.call('limits.release_descriptor', { descriptor, lease })
    expect(await check()).toMatchObject({ allowed: true })
  },

  async 'penalizes, refunds, blocks and resets a key'({ client, name }) {
    await client.call('limits.set', { name, limit: 9, window_ms: HOUR_MS })
    const checkAfter = async (action: string, fields = {}) => {
      await client.call(`limits.${action}`, { name, key: 'ann "Ö"', ...fields })
      return client.call('limits.check', { name, key: 'ann "Ö"' })
    }
    expect(await checkAfter('penalty', { cost: 5 })).toMatchObject({ remaining: 3 })
    expect(await checkAfter('refund', { cost: 3 })).toMatchObject({ remaining: 5 })
    expect((await checkAfter('block', { for_ms: HOUR_MS }))['retry_after_ms']).toBeGreaterThan(HOUR_MS / 2)
    expect(await checkAfter('reset')).toMatchObject({ allowed: true, remaining: 8 })
    expect(await checkAfter('penalty', { cost: 10 })).toMatchObject({ allowed: false })
    await expectError(checkAfter('refund', { cost: -1 }), 'InvalidRequest')
  },

  async 'fails an action on a key if the rate limiter did not apply it'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    await expectError(client.call('limits.reset', { name, key: 'ann' }), 'NotFound')
    proxy.fault = { status: 200, body: '{"results":[{"allowed":true,"error":"the limiter is loading"}]}' }
    await expectError(client.call('limits.reset', { name, key: 'ann' }), 'Unavailable')
  },

  async 'releases the slot of a concurrency limit'({ client, name }) {
    await client.call('limits.set', { name, limit: 1, algorithm: 'concurrency', lease: '1h' })
    const check = () => client.call('limits.check', { name, key: 'ann' })
    const { lease } = await check()
    expect(await check()).toMatchObject({ allowed: false })
    await client.call('limits.release', { name, key: 'ann', lease })
    expect(await check()).toMatchObject({ allowed: true })
  },

  async 'increments, resets and deletes a 64-bit counter'({ client, name: namespace }) {
    const counter = { namespace, name: 'views' }
    await client.call('counters.increment', { ...counter, by: '9007199254740995' })
    expect(await client.call('counters.increment', { ...counter, by: '-2' })).toBe('9007199254740993')
    expect(await client.call('counters.reset', counter)).toBe('9007199254740993')
    expect(await client.call('counters.get', counter)).toBe('0')
    await client.call('counters.delete', counter)
    expect(await client.call('counters.list', { namespace })).toEqual([])
  },

  async 'escapes names in paths'({ client, name: namespace }) {
    const counter = { namespace, name: '/a b+c/../%41?d=é#😀' }
    await client.call('counters.increment', { ...counter, by: '7' })
    expect(await client.call('counters.get', counter)).toBe('7')
  },

  async 'rejects names that would select another route'({ connectViaProxy }) {
    const { client, proxy } = await connectViaProxy()
    for (const name of ['', '.', '..'])
      await expectError(client.call('queues.delete', { name }), 'InvalidRequest')
    expect(proxy.requests).toEqual([])
  },

  async 'lists all pages'({ client, broker, name: namespace }) {
    const counters = Array.from({ length: 1_100 }, (_, index) => ({ name: `a&b+${1_000 + index}` }))
    await broker.send(`POST /v1/counters/${namespace}`, counters.slice(0, 1_000))
    await broker.send(`POST /v1/counters/${namespace}`, counters.slice(1_000))
    expect(await client.call('counters.list', { namespace })).toMatchObject(counters)
  },

  async 'manages a schedule'({ client, broker, name }) {
    const schedule = { name, pattern: '@yearly', queue: name, payload: 'report' }
    expect(await expectError(client.call('schedules.set', schedule), 'Conflict')).toMatchObject({
      message: expect.stringContaining(name),
    })
    await client.call('queues.set', { name })
    await client.call('schedules.set', schedule)
    expect(await client.call('schedules.get', { name })).toMatchObject({ pattern: '@yearly' })
    expect(await client.call('schedules.list')).toContainEqual(expect.objectContaining({ id: name }))
    await client.call('schedules.pause', { name })
    expect(await broker.send(`GET /v1/schedules/${name}`)).toMatchObject({ state: { paused: true } })
    await client.call('schedules.resume', { name })
    expect(await broker.send(`GET /v1/schedules/${name}`)).toMatchObject({ state: { paused: false } })
    await client.call('schedules.delete', { name })
    await expectError(client.call('schedules.get', { name }), 'NotFound')
  },

  async "reports an invalid request with the broker's explanation"({ client, name }) {
    await client.call('queues.set', { name })
    const call = client.call('schedules.set', { name, pattern: '0 0 30 2 *', queue: name, payload: 1 })
    const error = await expectError(call, 'InvalidRequest')
    expect(error).toMatchObject({ status: 400, message: expect.stringContaining('would never run') })
  },

  async 'manages, tests and replays a webhook'({ client, broker, name, defer }) {
    const receiver = await WebhookReceiver.open()
    defer(() => receiver.close())
    const url = `${receiver.url}/hook`
    await broker.send('POST /v1/topics', { name, partition_count: 1 })
    await client.call('webhooks.set', { name, url, topics: [name] })
    const shown = { url: `${receiver.url}/[redacted]` }
    expect(await client.call('webhooks.get', { name })).toMatchObject(shown)
    expect(await client.call('webhooks.list')).toContainEqual(expect.objectContaining(shown))
    await client.call('webhooks.test', { name })
    expect(receiver.received).toHaveLength(1)

    await client.call('webhooks.pause', { name })
    expect(await broker.send(`GET /v1/webhooks/${name}`)).toMatchObject({ state: { status: 'paused' } })
    await client.call('webhooks.resume', { name })
    await broker.send(`POST /v1/topics/${name}/records`, { value: '{"order":17}' })
    await eventually(async () =>
      expect(await client.call('webhooks.attempts', { name })).toMatchObject([{ state: 'delivered' }]),
    )
    await client.call('webhooks.replay', { name })
    expect((await receiver.waitForRequests('/hook', 3))[2]).toMatchObject({ body: '{"order":17}' })
    await client.call('webhooks.delete', { name })
    await expectError(client.call('webhooks.get', { name }), 'NotFound')
  },

  async 'sets, gets, lists and deletes a queue'({ client, name }) {
    await client.call('queues.set', { name })
    await client.call('jobs.enqueue_many', { queue: name, payloads: [1, null] })
    const { job } = await client.enqueue(name, { delay_ms: HOUR_MS })
    expect(await client.call('queues.get', { name })).toMatchObject({
      name,
      counts: { waiting: 2, delayed: 1 },
    })
    expect(await client.call('jobs.list', { queue: name, state: 'delayed' })).toMatchObject([{ id: job }])
    expect(await client.call('queues.list')).toContainEqual(expect.objectContaining({ name }))
    await client.call('queues.delete', { name })
    await expectError(client.call('queues.get', { name }), 'QueueNotFound')
  },

  async 'keeps the settings of a queue that it does not name'({ client, broker, name }) {
    await client.call('queues.set', { name, attempts: 5, concurrency: 2 })
    await client.call('queues.set', { name })
    await client.call('queues.set', { name, stalls: 0 })
    expect(await broker.send(`GET /v1/queues/${name}`)).toMatchObject({
      concurrency: 2,
      retry: { attempts: 5, stalls: 0 },
    })
  },

  async 'enqueues a job for a time'({ client, name }) {
    await client.call('queues.set', { name })
    const inHours = (hours: number) => new Date(Date.now() + hours * HOUR_MS).toISOString()
    const later = await client.enqueue(name, { run_at: inHours(1) })
    const earlier = await client.enqueue(name, { run_at: inHours(-1) })
    expect(await client.call('jobs.get', later)).toMatchObject({ state: 'delayed' })
    expect(await client.call('jobs.get', earlier)).toMatchObject({ state: 'waiting' })
    for (const options of [{ run_at: inHours(367 * 24) }, { run_at: inHours(1), delay_ms: 1 }])
      await expectError(client.enqueue(name, options), 'InvalidRequest')
  },

  async 'accepts negative and fractional delays'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    expect(await client.call('queues.set', { name, retry_delay_ms: -5 })).toMatchObject({ name })
    await client.call('queues.set', { name, retry_delay_ms: 100.25 })
    expect(proxy.count(/"delay_ms":101\b/)).toBe(1)
    const late = await client.enqueue(name, { delay_ms: -1_500.5 })
    expect(await client.call('jobs.get', late)).toMatchObject({ state: 'waiting' })
    await client.enqueue(name, { delay_ms: -1, run_at: new Date().toISOString() })
    for (const [delayMs, sentMs] of [
      [0.25, 1],
      [HOUR_MS + 0.25, HOUR_MS + 1],
      [2_007, 2_007],
    ]) {
      await client.enqueue(name, { delay_ms: delayMs })
      expect(proxy.count(new RegExp(`"delay_ms":${sentMs}\\b`))).toBe(1)
    }
  },

  async "names the caller's option in an error"({ client, name }) {
    await client.call('queues.set', { name })
    const messageOf = async (call: Promise<unknown>) => (await expectError(call, 'InvalidRequest')).message
    const twoYearsMs = 2 * 366 * 24 * HOUR_MS
    expect(await messageOf(client.enqueue(name, { delay_ms: twoYearsMs }))).toMatch(
      /^delayMs .* 31622400000$|^delay .* 31622400000 ms$|^the delay .* 31622400 seconds$/,
    )
    expect(await messageOf(client.call('locks.hold', { name, owner: 'ann', ttl_ms: 1 }))).toMatch(
      /^(ttlMs .*|ttl .* (ms|seconds)|ttl must be from .*)$/,
    )
    expect(await messageOf(client.call('queues.set', { name, attempts: 0 }))).toMatch(
      /^(retry\.)?attempts must/,
    )
    const both = { delay_ms: 1, run_at: new Date().toISOString() }
    expect(await messageOf(client.enqueue(name, both))).toMatch(/runAt and delay(Ms)?\b|run_at and delay$/)
  },

  async 'applies bulk actions to more jobs than one step handles'({ client, name: queue }) {
    await client.call('queues.set', { name: queue })
    await client.call('jobs.enqueue_many', { queue, payloads: Array(700).fill(1) })
    await client.enqueue(queue, { name: 'later', delay_ms: HOUR_MS })
    const change = (action: string, filter: object, options = {}) =>
      client.call(`jobs.${action}_many`, { queue, filter, ...options }).then((result) => {
        const { changed, skipped } = result as { changed: number; skipped: number }
        return { changed, skipped }
      })
    const expectCounts = async (counts: object) =>
      expect(await client.call('queues.get', { name: queue })).toMatchObject({ counts })
    expect(await change('delete', {}, { dry_run: true })).toEqual({ changed: 701, skipped: 0 })
    expect(await change('cancel', { name: '' })).toEqual({ changed: 700, skipped: 0 })
    await expectCounts({ cancelled: 700, delayed: 1 })
    expect(await change('promote', { state: 'cancelled' })).toEqual({ changed: 0, skipped: 700 })
    expect(await change('promote', { name: 'later' })).toEqual({ changed: 1, skipped: 0 })
    expect(await change('retry', { state: 'cancelled' })).toEqual({ changed: 700, skipped: 0 })
    await expectCounts({ waiting: 701 })
    expect(await change('delete', {})).toEqual({ changed: 701, skipped: 0 })
    await expectCounts({ waiting: 0 })
  },

  async 'selects no job for a missing filter or a null condition'({ client, name: queue }) {
    await client.call('queues.set', { name: queue })
    const job = await client.enqueue(queue)
    for (const filter of [
      undefined,
      { name: null },
      { id: null },
      { id: '' },
      { state: 'waiting', name: null },
    ])
      for (const action of ['retry', 'cancel', 'promote', 'delete'])
        await expectError(client.call(`jobs.${action}_many`, { queue, filter }), 'InvalidRequest')
    expect(await client.call('jobs.get', job)).toMatchObject({ state: 'waiting' })
  },

  async 'deduplicates jobs'({ client, name }) {
    await client.call('queues.set', { name })
    const enqueue = () =>
      client.call('jobs.enqueue', { queue: name, payload: 1, deduplication_id: 'order-17' })
    const { id, duplicate } = await enqueue()
    expect(duplicate).toBe(false)
    expect(await enqueue()).toMatchObject({ id, duplicate: true })
  },

  async 'cancels and retries a waiting job'({ client, name }) {
    await client.call('queues.set', { name })
    const job = await client.enqueue(name)
    await expectError(client.call('jobs.retry', job), 'Conflict')
    await client.call('jobs.cancel', job)
    expect(await client.call('jobs.wait_for', job)).toMatchObject({ state: 'cancelled' })
    await client.call('jobs.retry', job)
    expect(await client.call('jobs.get', job)).toMatchObject({ state: 'waiting', payload: 'input' })
    await expectError(client.call('jobs.get', { queue: name, job: 'unknown' }), 'NotFound')
  },

  async 'names an unknown queue in its error'({ client, name }) {
    const error = await expectError(client.enqueue(name), 'QueueNotFound')
    expect(error).toMatchObject({
      status: 404,
      type: 'queue-not-found',
      message: expect.stringContaining(name),
    })
    await expectError(client.call('jobs.work', { queue: name }), 'QueueNotFound')
  },

  async 'accepts a payload of 16 MiB, and rejects larger ones'({ client, name }) {
    await client.call('queues.set', { name })
    const largest = 'é'.repeat(8 * 1_024 ** 2 - 1)
    await client.enqueue(name, { payload: largest })
    for (const payload of [`${largest}x`, 'x'.repeat(20_000_000)]) {
      await expectError(client.enqueue(name, { payload }), 'PayloadTooLarge')
      await expectError(
        client.call('jobs.enqueue_many', { queue: name, payloads: [1, payload] }),
        'PayloadTooLarge',
      )
    }
    const payloads = Array(2).fill(largest)
    await expectError(client.call('jobs.enqueue_many', { queue: name, payloads }), 'PayloadTooLarge')
    expect(await client.call('queues.get', { name })).toMatchObject({ counts: { waiting: 1 } })
  },
}
