import { Redis } from 'ioredis'
import { expect, it, onTestFinished } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { SERVICES } from '../../../src/extensions/services.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { runCli, runCliOnClock } from '../../support/clients/run-cli.ts'
import { SkewedEnvironment } from '../../support/fakes/skewed-environment.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { copyDirectory, MemoryStandby } from '../../support/fixtures/memory-standby.ts'

const MONTH_MS = 30 * 86_400_000
const SETTINGS = {
  'http.listener': '127.0.0.1:0',
  'resp.listener': '127.0.0.1:0',
  'offsets.topic.num.partitions': '1',
  'log.retention.check.interval.ms': '1000',
  'offsets.retention.check.interval.ms': '1000',
}
const services = await Promise.all(SERVICES.map(({ load }) => load()))

async function http({ httpUrl }: MemoryBroker, method: string, path: string, body?: object) {
  const content = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const response = await fetch(`${httpUrl}/v1/${path}`, { method, ...content })
  return { ...JSON.parse(await response.text()), status: response.status }
}

function redisOf({ broker }: MemoryBroker): Redis {
  const redis = new Redis(broker.resp!.port, '127.0.0.1', { retryStrategy: () => null })
  onTestFinished(() => redis.disconnect())
  return redis
}

/** Starts a broker whose clock is a month behind, so that all that it stores is past its retention today. */
async function startLastMonth() {
  const environment = new SkewedEnvironment(systemEnvironment, -MONTH_MS)
  const dependencies = { environment, services: services.map((service) => service.clone()) }
  const broker = await MemoryBroker.start(SETTINGS, dependencies)
  onTestFinished(() => broker.stop())
  const cli = (line: string, input: string[] = []) => runCli(broker.port, line, { environment, input })
  await cli('produce orders', ['a\nb\nc\n'])
  return { broker, cli, backups: new MemoryBackups() }
}

async function startToday(disk: MemoryFileSystem, settings = {}) {
  const cluster = await MemoryCluster.start({ ...SETTINGS, ...settings }, 0, services)
  onTestFinished(() => cluster.stop())
  const { broker } = await cluster.join({}, disk)
  const cli = (line: string) => runCliOnClock(cluster, broker.port, line)
  return {
    cluster,
    cli,
    get: (path: string) => cluster.done(http(broker, 'GET', path)),
    release: (flag = '--yes ') => cli(`cluster release-retention ${flag}--http ${broker.httpUrl}`),
    recordCount: async (topic = 'orders') =>
      (await cli(`consume ${topic} --from earliest --exit-at-end`)).lines.length,
  }
}

it('a restored cluster keeps old records, offsets, jobs and counters until the release', async () => {
  const { broker, cli, backups } = await startLastMonth()
  await cli('group reset-offsets billing --topic orders --to latest --execute')
  await http(broker, 'PUT', 'queues/mail', {})
  const { id } = await http(broker, 'POST', 'queues/mail/jobs', { payload: 1 })
  const { token } = (await http(broker, 'POST', 'queues/mail/take', { owner: 'ann' })).jobs[0]
  await http(broker, 'POST', 'queues/mail/reports', { reports: [{ id, token, action: 'complete' }] })
  await cli(`counter configure web --ttl 1m --http ${broker.httpUrl}`)
  await cli(`counter add web home --http ${broker.httpUrl}`)
  await backups.takeFrom(broker)

  const restored = await startToday(await backups.restore())
  const inventory = async () => {
    await restored.cluster.pass(15_000)
    return {
      records: await restored.recordCount(),
      hasOffsets: (await restored.cli('group list')).out.includes('billing'),
      job: (await restored.get(`queues/mail/jobs/${id}`)).status,
      counters: (await restored.get('counters/web')).counters.length,
      isReported: /retention is on hold after a restore/.test((await restored.cli('cluster health')).out),
    }
  }
  expect(await restored.release('')).toMatchObject({ exitCode: 2 })
  expect(await inventory()).toEqual({ records: 3, hasOffsets: true, job: 200, counters: 1, isReported: true })
  expect(await restored.release()).toMatchObject({ exitCode: 0, out: 'released retention\n' })
  expect(await inventory()).toEqual({
    records: 0,
    hasOffsets: false,
    job: 404,
    counters: 0,
    isReported: false,
  })
  expect(await restored.release()).toMatchObject({ exitCode: 0, out: 'retention was not on hold\n' })
})

it('a size limit waits for the release too', async () => {
  const { broker, backups } = await startLastMonth()
  await backups.takeFrom(broker)
  const limits = { 'log.retention.ms': '-1', 'log.retention.bytes': '0' }
  const restored = await startToday(await backups.restore(), limits)
  await restored.cluster.pass(3_000)
  expect(await restored.recordCount()).toBe(3)
  await restored.release()
  await restored.cluster.pass(3_000)
  expect(await restored.recordCount()).toBe(0)
})

it('redriven dead letters wait for the release too, and pending ones stay after it', async () => {
  const { broker, cli, backups } = await startLastMonth()
  for (const topic of ['handled.dlq', 'pending.dlq']) await cli(`produce ${topic}`, ['a\n'])
  await cli('group reset-offsets handled.dlq.redrive --topic handled.dlq --to latest --execute')
  await backups.takeFrom(broker)
  const restored = await startToday(await backups.restore(), { 'offsets.retention.minutes': '100000' })
  const counts = async () => {
    await restored.cluster.pass(3_000)
    return [await restored.recordCount('handled.dlq'), await restored.recordCount('pending.dlq')]
  }
  expect(await counts()).toEqual([1, 1])
  await restored.release()
  expect(await counts()).toEqual([0, 1])
})

it('an import of partition directories puts retention on hold once', async () => {
  const { broker } = await startLastMonth()
  await broker.stop()
  const disk = await copyDirectory(
    broker.fileSystem,
    '/data/orders-0',
    '/data/orders-0',
    new MemoryFileSystem(),
  )
  const imported = await startToday(disk)
  await imported.cluster.pass(3_000)
  expect(await imported.recordCount()).toBe(3)
  expect((await imported.cli('cluster health')).out).toContain('retention is on hold after an import')
  await imported.release()
  await imported.cluster.stop()
  const restarted = await startToday(disk)
  await restarted.cluster.pass(3_000)
  expect(await restarted.recordCount()).toBe(0)
})

it('a promoted standby keeps normal retention', async () => {
  const { broker, backups } = await startLastMonth()
  await backups.takeFrom(broker)
  const standby = new MemoryStandby(backups.repository)
  await standby.catchUp()
  await standby.promote()
  const promoted = await startToday(standby.disk)
  await promoted.cluster.pass(3_000)
  expect(await promoted.recordCount()).toBe(0)
})

it('Redis keys have aged between the backup and the restore', async () => {
  const { broker, backups } = await startLastMonth()
  const redis = redisOf(broker)
  await redis.set('token', 'ann', 'PX', 900_000)
  await redis.set('plan', 'pro', 'PX', 2 * MONTH_MS)
  await redis.set('name', 'Ann')
  await backups.takeFrom(broker)
  const dependencies = { fileSystem: await backups.restore(), services: services.map((each) => each.clone()) }
  const restored = await MemoryBroker.start(SETTINGS, dependencies)
  onTestFinished(() => restored.stop())
  const client = redisOf(restored)
  expect(await client.mget('token', 'plan', 'name')).toEqual([null, 'pro', 'Ann'])
  expect((await client.pttl('plan')) / MONTH_MS).toBeCloseTo(1)
})

it('produce rejects a record that retention would delete on arrival', async () => {
  const broker = await MemoryBroker.start()
  onTestFinished(() => broker.stop())
  const input = [`{"value":"a","timestamp":${Date.now() - MONTH_MS}}\n`]
  const produce = (flags = '') => runCli(broker.port, `produce orders --from-json${flags}`, { input })
  const rejected = await produce()
  expect(rejected.exitCode).toBe(1)
  expect(rejected.notes.join()).toContain('retention would delete it')
  expect(await produce(' --allow-expired')).toMatchObject({ exitCode: 0 })
  await runCli(broker.port, 'topic alter orders --set retention.ms=-1')
  expect(await produce()).toMatchObject({ exitCode: 0 })
})
