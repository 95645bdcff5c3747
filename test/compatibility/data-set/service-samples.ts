import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import type { Probe } from './data-set.ts'
import { cli, createTopic, get, type Sample } from './kafka-samples.ts'
import { type Site, WEBHOOK_KEY } from './site.ts'
import { DUE_MS, HOUR_MS, START_MS } from './timeline.ts'

const DUE = new Date(DUE_MS).toISOString()

function send(site: Site, topic: string, key: string, value: string | null, headers = {}): Promise<unknown> {
  const list = Object.entries(headers).map(([key, value]) => ({ key, value }))
  return site.http(`POST topics/${topic}/records`, { key, value, headers: list })
}

const limits: Sample = async (site) => {
  const algorithms = [
    'token_bucket',
    'gcra',
    'fixed_window',
    'sliding_log',
    'sliding_counter',
    'leaky_bucket',
  ]
  const names = [...algorithms, 'sliding_window', 'concurrency']
  for (const name of names) {
    const period = name === 'concurrency' ? { lease: '1h' } : { window: '7d' }
    const burst = ['gcra', 'leaky_bucket'].includes(name) && { burst: 10 }
    await site.http(`PUT limits/${name}`, { algorithm: name, limit: 10, ...period, ...burst })
    await site.http('POST limit-checks', { name, key: 'ann', cost: 3 })
  }
  for (const key of ['vip', 'former'])
    await site.http(`PUT limits/gcra/overrides/${key}`, { limit: 99, expires_in: '7d' })
  await site.http('DELETE limits/gcra/overrides/former')
  await site.http('PUT limits/deleted', { limit: 1, window: '1m' })
  await site.http('DELETE limits/deleted')
  await site.http('PUT limit-domains/wide', { partition_by: 'key' })
  await site.http('PUT limits/login?domain=wide', { limit: 5, window: '7d' })
  await site.http('POST limit-checks?domain=wide', { name: 'login', key: 'ann', cost: 2 })
  return [
    ...get('limits', 'limits/gcra/overrides', 'limit-domains/wide'),
    ...cli('limit list', 'limit describe gcra'),
    ...names.map((name): Probe => ['http', 'POST limit-checks', { name, key: 'ann' }]),
    ['http', 'POST limit-checks', { name: 'gcra', key: 'vip' }],
    ['http', 'POST limit-checks?domain=wide', { name: 'login', key: 'ann' }],
  ]
}

const counters: Sample = async (site) => {
  await site.http('PUT counter-namespaces/web', { windows: true, zone: 'UTC', ttl: '90d' })
  for (const name of ['home', 'reset', 'deleted']) {
    await site.http('POST counters/web', { name, by: 7 })
    await site.http(`POST counters/web/${name}/uniques`, ['ann', 'bob'])
    await site.http(`GET counters/web/${name}/uniques?window=1d`)
    await site.http(`POST counters/web/${name}/uniques`, ['cat'])
    await site.http(`POST counters/web/${name}/top`, ['bread', { item: 'soup', by: 4 }])
    await site.http(`POST counters/web/${name}/quantiles`, [12.5, 8, 310])
  }
  await site.redis('COUNTER.PFMERGE web:home web:reset')
  await site.http('POST counters/web/reset/reset')
  await site.http('DELETE counters/web/deleted')
  const once = ['POST counters/web', { name: 'once', get: true }, { 'idempotency-key': 'counter' }] as const
  await site.http(...once)
  await site.http('POST counters/web', { name: 'once', by: 0 }, { 'idempotency-key': 'millrace-slot:a:1' })
  await createTopic(site, 'votes', { 'counter.enable': 'true' })
  await site.http('POST counters/older', { name: 'home', by: 2 })
  await send(site, 'votes', 'lunch', '+3')
  await site.http('GET counters/votes/lunch?mode=exact')
  await site.http('POST counters/votes', { name: 'lunch', by: 2 })
  await site.http('POST counters/votes/lunch/reset')
  await site.http('POST counters/votes', { name: 'lunch', by: 5 })
  await site.http('POST counters/votes', { name: 'lunch' })
  await site.redis('COUNTER.INCRBY votes:expiring 4', 'COUNTER.EXPIRE votes:expiring 86400')
  const home = ['?window=1d', '/uniques', '/uniques?window=1d', '/top', '/quantiles']
  return [
    ['http', ...once],
    ...get('counters/web', 'counter-namespaces/web', ...home.map((rest) => `counters/web/home${rest}`)),
    ['http', 'POST topics/votes/records', { key: 'lunch', value: '+10', timestamp: START_MS }],
    ...get('counters/votes/lunch?mode=exact', 'counters/older'),
    ...cli('counter list web', 'counter get web home'),
  ]
}

const locks: Sample = async (site) => {
  const acquire = (name: string, fields = {}) =>
    site.http<{ token: number }>(`PUT locks/${name}`, { owner: 'ann', ttl_ms: HOUR_MS, ...fields })
  const former = await acquire('report')
  await site.http(`DELETE locks/report?token=${former.token}`)
  const { token } = await acquire('report', { data: 'host-1', delay_ms: 1_000 })
  await acquire('pool', { limit: 2 })
  const fence = (token: number) => ({ 'fence-lock': 'report', 'fence-token': `${token}` })
  await site.http('POST counters/fenced', { name: 'a' }, fence(token))
  return [
    ...get('locks', 'locks/report'),
    ...cli('lock list', 'lock describe report'),
    ['http', 'POST locks/report/renew', { token }],
    ['http', 'POST counters/fenced', { name: 'a' }, fence(former.token), 409],
  ]
}

const delayedRecords: Sample = async (site) => {
  await createTopic(site, 'reminders')
  const short = { 'retention.ms': '2000', 'segment.ms': '100' }
  for (const [topic, configs] of Object.entries({
    'delay.a': {},
    'delay.short': short,
    'delay.deleted': {},
  })) {
    await createTopic(site, topic, { 'delayed.target': 'reminders', ...configs })
    await send(site, topic, 'k', `${topic} pending`, { 'deliver-at': DUE, 'schedule-id': 'pending' })
    await site.space.pass(200)
    // Retention copies a pending record only if most others are delivered.
    for (let count = 0; count < 5; count++)
      await send(site, topic, 'k', `${topic} delivered`, { 'deliver-after': '0' })
    await site.space.pass(2_000)
  }
  await send(site, 'delay.a', 'k', 'cancelled', { 'deliver-at': DUE, 'schedule-id': 'cancelled' })
  await site.space.pass(1_000)
  await site.http('DELETE delayed/delay.a/cancelled')
  await site.http('POST topics/delay.deleted/delete-records', { before: 'offset', offset: 1 })
  await site.space.pass(2_000)
  await send(site, 'delay.deleted', 'k', 'deleted', { 'deliver-at': DUE })
  await site.space.pass(1_000)
  await site.http('DELETE topics/delay.deleted')
  await site.space.pass(10_000)
  return [...get('delayed/delay.short'), ...cli('delayed list delay.a'), ['records', 'reminders']]
}

interface Taken {
  readonly jobs: readonly { readonly id: string; readonly token: number }[]
}

async function take(site: Site, queue: string): Promise<Taken['jobs'][number]> {
  const request = { owner: 'worker', lease_ms: HOUR_MS, max_jobs: 1, wait_ms: 10_000 }
  const { id, token } = (await site.http<Taken>(`POST queues/${queue}/take`, request)).jobs[0]!
  return { id, token }
}

const jobs: Sample = async (site) => {
  const rate_limit = { limit: 100, window: '1d' }
  await createTopic(site, 'emails.dlq')
  await site.http('PUT queues/emails', {
    rate_limit,
    group_rate_limit: rate_limit,
    group_concurrency: 9,
    retry: { attempts: 2, delay_ms: HOUR_MS },
    dead_letter: 'emails.dlq',
    timeout_ms: HOUR_MS,
  })
  const enqueue = async (payload: unknown, fields = {}) =>
    (await site.http<{ id: string }>('POST queues/emails/jobs', { payload, ...fields })).id
  const ids: string[] = []
  for (const report of [
    { action: 'complete', result: { sent: true } },
    { action: 'fail', error: 'no mailbox', error_type: 'Bounce', retryable: false },
    { action: 'fail', error: 'try later', error_stack: 'at send' },
    { action: 'renew', progress: 50, log: 'half' },
  ]) {
    ids.push(await enqueue({ to: report.action }, { group: 'ann' }))
    await site.http('POST queues/emails/reports', {
      reports: [{ ...(await take(site, 'emails')), ...report }],
    })
  }
  await enqueue('leased')
  const leased = await take(site, 'emails')
  ids.push(await enqueue('dependent', { depends_on: [leased.id] }))
  ids.push(await enqueue('waiting', { priority: 3, deduplication_id: 'once', timeout_ms: HOUR_MS }))
  ids.push(await enqueue('delayed', { delay_ms: HOUR_MS, name: 'remind', retry: { attempts: 7 } }))
  await site.http('PUT queues/deleted', {})
  await site.http('DELETE queues/deleted')
  return [
    ...get('queues/emails', ...ids.map((id) => `queues/emails/jobs/${id}`)),
    ...cli('queue describe emails', 'job list emails', `job describe emails ${ids[0]}`),
    ['records', 'emails.dlq'],
    ['http', 'POST queues/emails/jobs', { payload: 'again', deduplication_id: 'once' }],
    ['http', 'POST queues/emails/reports', { reports: [{ ...leased, action: 'complete' }] }],
    ['http', 'POST queues/emails/take', { max_jobs: 9, lease_ms: HOUR_MS }],
  ]
}

const schedules: Sample = async (site) => {
  await createTopic(site, 'ticks')
  const dueMinute = new Date(DUE_MS).getUTCMinutes()
  const hourly = { pattern: `${dueMinute} * * * *`, zone: 'Europe/Berlin' }
  await site.http('PUT schedules/tick', { ...hourly, target: { topic: 'ticks', key: 'k', value: 'tick' } })
  await site.http('POST schedules/tick/trigger')
  await site.http('PUT queues/orphans', {})
  await site.http('PUT schedules/orphan', { pattern: '@manually', target: { queue: 'orphans' } })
  await site.http('POST schedules/orphan/trigger')
  await take(site, 'orphans')
  await site.http('DELETE queues/orphans')
  await site.http('PUT queues/reports', {})
  const target = { queue: 'reports', payload: 'daily' }
  for (const id of ['report', 'paused', 'deleted'])
    await site.http(`PUT schedules/${id}`, { pattern: '30 2 * * *', target, overlap: 'allow_all' })
  await site.http('POST schedules/paused/pause')
  await site.http('DELETE schedules/deleted')
  await site.http('POST schedules/report/trigger')
  await site.http('POST queues/reports/reports', {
    reports: [{ ...(await take(site, 'reports')), action: 'complete' }],
  })
  await site.http('POST schedules/report/trigger')
  const leased = await take(site, 'reports')
  return [
    ...get('schedules', 'runs?schedule=report'),
    ...cli('schedule describe tick'),
    ['http', 'POST queues/reports/reports', { reports: [{ ...leased, action: 'complete' }] }],
  ]
}

const webhooks: Sample = async (site) => {
  const { space } = site
  for (const topic of ['events', 'former', 'hooks.dlq', 'hooks.status']) await createTopic(site, topic)
  const secret = `whsec_${WEBHOOK_KEY.toString('base64')}`
  const put = (id: string, fields = {}) =>
    site.http(`PUT webhooks/${id}`, {
      url: `https://example.com/${id}`,
      topics: ['events'],
      ...(!('tenant' in fields) && { all_tenants: true }),
      secret,
      ...fields,
    })
  const retryIn = (ms: number) => ({ retry: { schedule_ms: [ms], jitter: 0 } })
  await put('shop', { tenant: 'acme', event_types: ['order.*'], headers: { authorization: 'Bearer hidden' } })
  await put('down', { ordering: 'key', ...retryIn(DUE_MS - space.environment.wallMs()) })
  await put('down-dead', { ...retryIn(100), dead_letter: 'hooks.dlq', status_topic: 'hooks.status' })
  await put('narrowed', { topics: ['events', 'former'] })
  await put('paused')
  await put('exact', { filter: [{ path: '$.account', in: [2 ** 60] }] })
  await put('deleted')
  await site.http('POST webhooks/paused/pause')
  await site.http('POST webhooks/shop/rotate', { grace_ms: HOUR_MS })
  await space.pass(2_000)
  const event = { key: 'k', value: '{"type":"order.paid"}' }
  const headers = { tenant: 'acme', 'event-type': 'order.paid' }
  for (const topic of ['events', 'former']) await send(site, topic, event.key, event.value, headers)
  await space.pass(3_000)
  await site.http('POST webhooks/narrowed/replay', {
    topic: 'events',
    since: new Date(START_MS).toISOString(),
  })
  await space.pass(3_000)
  await put('narrowed')
  await site.http('DELETE webhooks/deleted')
  await site.http('DELETE topics/former')
  const createLink = () =>
    site.http<{ id: string; url: string }>('POST tenants/acme/portal-links', {
      topics: ['events'],
      ttl_ms: HOUR_MS,
    })
  await site.http(`DELETE tenants/acme/portal-links/${(await createLink()).id}`)
  const bearer = { authorization: `Bearer ${(await createLink()).url.split('#token=')[1]}` }
  await space.pass(3_000)
  return [
    ...get('webhooks', 'webhooks/down/attempts', 'tenants/acme/attempts', 'tenants/acme/portal-links'),
    ...cli('webhook describe shop'),
    ['http', 'GET /api/link', null, bearer],
    ['records', 'hooks.dlq'],
  ]
}

const keyspace: Sample = async (site) => {
  await site.redis(
    ...['SET flushed 1', 'FLUSHALL', 'SET text hello', 'INCRBY number 5', 'SET deleted 1', 'DEL deleted'],
    ...['HSET hash a 1 b 2 c 3', 'HDEL hash b', 'RPUSH list a b c', 'LPOP list', 'ZADD scores 1 a 2 b 3 c'],
    ...['ZREM scores b', 'PFADD visitors a b c', `PEXPIREAT hash ${START_MS + HOUR_MS}`],
    ...['SADD tags 1 2 3', 'SREM tags 2'],
    ...['SELECT 1', `SET other ${'x'.repeat(2_000)} PXAT ${START_MS + HOUR_MS}`],
  )
  const reads = [
    'DBSIZE',
    'GET text',
    'INCR number',
    'HGETALL hash',
    'EXPIRE hash 1800 GT',
    'EXPIRE hash 7200 LT',
    'LRANGE list 0 -1',
    'SMEMBERS tags',
  ]
  return [['redis', ...reads, 'ZRANGE scores 0 -1 WITHSCORES', 'PFCOUNT visitors', 'SELECT 1', 'GET other']]
}

/** Leaves a batch open, as a relay does that stops before it has deleted the applied rows. */
const outboxRows: Sample = async (site) => {
  await createTopic(site, 'relayed')
  const batches = 'POST outboxes/outbox-shop/batches'
  const rows = [
    { id: '1.7', kind: 'record', target: 'relayed', body: '{"key":"k","value":"v"}', ordering_key: 'acme' },
  ]
  await site.http('PUT outboxes/outbox-dropped/report', { database: 'db:5432/dropped', error: 'stopped' })
  await site.http('DELETE outboxes/outbox-dropped')
  await site.http(`${batches}/0/close`, {})
  // The gap makes the cluster forget the earlier batches.
  await site.http(`${batches}/2`, { rows: [{ ...rows[0], id: '1.6' }], newest_row_ms: 7 })
  await site.http(`${batches}/3`, { rows })
  await site.space.pass(1_000)
  return [
    ['http', `${batches}/3`, { rows }, {}, 409],
    ['http', 'POST outboxes/outbox-shop/lookup', { ids: ['1.5', '1.6'] }],
    ['http', `${batches}/0/close`, {}, {}, 409],
    ['records', 'relayed'],
  ]
}

/** Mirrors two topics and the counters of another cluster, and promotes one topic. */
const links: Sample = async (site) => {
  const { space } = site
  const services = BUILT_IN_SERVICES.map((service) => service.clone())
  const { environment } = space
  const source = await space.done(
    MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, { environment, services }),
  )
  const post = async (path: string, body: unknown) => {
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }
    await space.eventually(
      path,
      async () => (await space.done(fetch(`${source.httpUrl}/v1/${path}`, init))).ok,
    )
  }
  for (const name of ['mirror', 'promoted']) {
    await post('topics', { name })
    await post(`topics/${name}/records`, [{ value: 'one' }, { value: 'two' }])
  }
  await post('counters/global', { name: 'home', by: 100 })
  await post('counters/global/home/uniques', ['far'])
  await site.http('POST counters/global/home/uniques', ['near'])
  await site.http('GET counters/global/home/uniques?window=1d')
  await site.http('PUT links/east', {
    bootstrap: [`127.0.0.1:${source.port}`],
    topics: ['*'],
    groups: ['*'],
    services: { urls: [source.httpUrl], counters: ['global'] },
  })
  const home = () => site.http<{ value: string }>('GET counters/global/home')
  await space.eventually('the merge', async () => Number((await home()).value) > 100)
  await site.http('POST counters/global', { name: 'home' })
  await site.http('POST counters/global/reset/reset')
  await space.pass(10_000)
  await site.cli('link promote east --topics promoted')
  // A paused link opens no connection to the port, which may belong to any program in a later run.
  await site.http('POST links/east/pause')
  await space.done(source.stop())
  return [
    ...get('links/east', 'counters/global', 'counters/global/home/uniques'),
    ...cli('link list'),
    ['records', 'mirror'],
    ['http', 'POST topics/mirror/records', { value: 'rejected' }, {}, 422],
    ['http', 'POST topics/promoted/records', { value: 'three', timestamp: START_MS }],
    ['records', 'promoted'],
  ]
}

/** Stores nothing. Its probes check that pending work is done once, when it is due. */
const pendingWork: Sample = async () => [
  ['deliveriesUntil', DUE_MS + 10_000],
  ['values', 'reminders'],
  ['values', 'ticks'],
]

/** The samples of the built-in services and of links, in the order in which they run. */
export const SERVICE_SAMPLES = {
  limits,
  counters,
  locks,
  delayedRecords,
  jobs,
  schedules,
  webhooks,
  keyspace,
  outboxRows,
  links,
  pendingWork,
}
