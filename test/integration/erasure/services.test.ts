import { Redis } from 'ioredis'
import { expect, it, onTestFinished, vi } from 'vitest'
import { CheckpointEraser } from '../../../src/broker/erasure/checkpoint-eraser.ts'
import { historyExpiry } from '../../../src/broker/erasure/history-expiry.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import type { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import { brokerFilesWithMarker, untilAllErased, untilErased } from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'

const MARKER = 'x-personal-data'
const DAY_MS = 86_400_000

/** Returns the services that have `marker` in a file. */
async function servicesWith(fixture: ArchiveFixture, marker = MARKER): Promise<string[]> {
  const files = await brokerFilesWithMarker(fixture, marker)
  return [...new Set(files.flatMap((path) => /__millrace_([a-z_]+)/.exec(path)?.[1] ?? []))].sort()
}

async function eraseServices(fixture: ArchiveFixture) {
  const erasures = await fixture.running[0]!.broker.broker.erasures.load()
  const erasure = await fixture.cluster.done(erasures.prepareServices())
  // An ordinary checkpoint can start before the keyspace's leader knows the request.
  const keyspace = erasure.topics.find(({ name }) => name === '__millrace_keyspace')
  if (keyspace !== undefined) {
    for (const { broker } of fixture.running) {
      const { services } = (await broker.broker.erasures.load()).context
      services.hosts.get('keyspace')!.partitions.checkpoint(0, keyspace.endOffsets[0]!)
    }
    await fixture.cluster.pass(500)
  }
  await fixture.cluster.done(erasures.submit(erasure, 'User:test'))
  await untilErased(fixture, erasure.id)
  return { erasure, metadata: erasures.context.metadata }
}

it('keeps the response to an Idempotency-Key for a day, and no longer', async () => {
  const { fixture, call } = await startServiceCluster(1)
  const once = { 'idempotency-key': 'k' }
  await call('PUT', 'queues/q', {})
  const { id } = await call<{ id: string }>('POST', 'queues/q/jobs', { payload: MARKER }, once)
  await call('POST', `queues/q/jobs/${id}/cancel`, {}, { 'idempotency-key': 'c' })
  await call('DELETE', `queues/q/jobs/${id}`)
  await call('PUT', 'limits/l', { limit: 1, window: '1m' })
  await call('PUT', `limits/l/overrides/${MARKER}`, { limit: 2 }, once)
  await call('DELETE', 'limits/l')
  await eraseServices(fixture)
  expect(await servicesWith(fixture)).toEqual(['rate_limiter'])
  fixture.running[0]!.system.skewMs = DAY_MS
  await eraseServices(fixture)
  expect(await servicesWith(fixture)).toEqual([])
})

it('removes a stored reply after a restore, even if an ordinary checkpoint completes the request', async () => {
  const { fixture } = await startServiceCluster(1)
  const { broker } = fixture.running[0]!
  const redis = new Redis(broker.broker.resp!.port, '127.0.0.1', { retryStrategy: () => null })
  await fixture.eventually(() => redis.set('k', MARKER).catch(String), 'OK')
  await fixture.cluster.done(redis.getset('k', 'new'))
  redis.disconnect()
  const backups = new MemoryBackups()
  const old = await fixture.cluster.done(backups.takeFrom(broker))
  await eraseServices(fixture)
  await fixture.cluster.done(backups.takeFrom(broker))

  const eraser = vi.spyOn(CheckpointEraser.prototype, 'run').mockResolvedValue()
  onTestFinished(() => eraser.mockRestore())
  const { fixture: restored, call } = await startServiceCluster(1, {}, () => backups.restore(old))
  await call('GET', 'keyspace/key?name=k')
  expect(await servicesWith(restored)).toEqual(['keyspace'])
  const erasures = await restored.running[0]!.broker.broker.erasures.load()
  const { endOffsets } = erasures.open()[0]!.topics.find(({ name }) => name === '__millrace_keyspace')!
  erasures.context.services.hosts.get('keyspace')!.partitions.checkpoint(0, endOffsets[0]!)
  await untilAllErased(restored)
  expect(await servicesWith(restored)).toEqual([])
})

it('removes deleted state from the logs of idle services on all brokers, and keeps live state', async () => {
  const { fixture, call, createTopic, produce } = await startServiceCluster(3)
  const { cluster } = fixture
  const redis = new Redis(fixture.running[0]!.broker.broker.resp!.port, '127.0.0.1', {
    retryStrategy: () => null,
  })
  const receiver = await WebhookReceiver.open()
  onTestFinished(() => receiver.close())
  receiver.respond = () => ({ status: 500, body: MARKER })
  await createTopic('t')
  await call('PUT', 'limits/login', { limit: 3, window: '1d' })
  await call('PUT', 'queues/q', {})
  const { id } = await call<{ id: string }>('POST', 'queues/q/jobs', {
    payload: MARKER,
    deduplication_id: MARKER,
  })
  for (const report of [
    { action: 'fail', error: MARKER, log: MARKER, retryable: false },
    { action: 'complete', result: MARKER },
  ]) {
    const { jobs } = await call<{ jobs: { token: unknown }[] }>('POST', 'queues/q/take', {})
    await call('POST', 'queues/q/reports', { reports: [{ id, token: jobs[0]!.token, ...report }] })
    if (report.action === 'fail') await call('POST', `queues/q/jobs/${id}/retry`, {})
  }
  const live = await call<{ id: string }>('POST', 'queues/q/jobs', { payload: 'live-payload' })
  for (const name of [MARKER, 'live']) {
    await call('POST', 'counters/web', { name, by: 7 })
    await call('POST', 'limit-checks', { name: 'login', key: name })
    await call('PUT', `webhooks/${name}`, { url: `${receiver.url}/${name}`, topics: ['t'], tenant: name })
    await fixture.eventually(() => redis.set(name, name).catch(String), 'OK')
  }
  // The reply to a write is stored for a retry.
  await cluster.done(redis.getset(MARKER, 'new'))
  await produce('t', 'k', 'v', { tenant: MARKER })
  await cluster.done(receiver.waitForRequests(`/${MARKER}`, 1))
  await fixture.eventually(
    () => servicesWith(fixture),
    ['counters', 'jobs', 'keyspace', 'rate_limiter', 'webhooks'],
  )
  await call('DELETE', `queues/q/jobs/${id}`)
  await call('DELETE', `counters/web/${MARKER}`)
  await call('POST', 'limit-checks', { name: 'login', key: MARKER, action: 'reset' })
  await call('DELETE', `keyspace/key?name=${MARKER}`)
  for (const name of [MARKER, 'live']) await call('POST', `webhooks/${name}/pause`, {})
  await call('DELETE', `webhooks/${MARKER}`)
  redis.disconnect()

  const { erasure, metadata } = await eraseServices(fixture)
  expect(await servicesWith(fixture)).toEqual([])
  const expiresMs = erasure.createdMs + 14 * DAY_MS
  expect(historyExpiry(metadata, erasure)).toContainEqual({ topic: '__webhook_attempts', expiresMs })

  for (const member of [...fixture.running].reverse()) {
    await fixture.stop(member)
    await fixture.join({}, member.broker.fileSystem)
  }
  expect(await call('GET', `queues/q/jobs/${live.id}`)).toMatchObject({ payload: 'live-payload' })
  expect(await call('GET', 'counters/web/live')).toMatchObject({ value: '7' })
  expect(await call('POST', 'limit-checks', { name: 'login', key: 'live' })).toMatchObject({ remaining: 1 })
  expect(await call('GET', 'webhooks/live')).toMatchObject({ tenant: 'live' })
  await call('GET', 'keyspace/key?name=live')
  expect(await servicesWith(fixture)).toEqual([])
})
