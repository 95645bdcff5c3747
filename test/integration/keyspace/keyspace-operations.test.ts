import { Redis } from 'ioredis'
import { expect, it, onTestFinished } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { keyspaceService } from '../../../src/extensions/keyspace/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { DirectorySource } from '../../support/fakes/directory-backup-source.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'

const LISTENERS = { 'http.listener': '127.0.0.1:0', 'resp.listener': '127.0.0.1:0' }
const MONTH_MS = 30 * 86_400_000
const WAIT = { timeout: 10_000 }

async function start(...[settings, dependencies]: Parameters<typeof MemoryBroker.start>) {
  const broker = await MemoryBroker.start(
    { ...LISTENERS, ...settings },
    { services: [keyspaceService.clone()], ...dependencies },
  )
  const redis = new Redis(broker.broker.resp!.port, '127.0.0.1', { retryStrategy: () => null })
  onTestFinished(async () => {
    redis.disconnect()
    await broker.stop()
  })
  return { broker, redis }
}

it('restores every type from a backup a month later, with the remaining TTLs', async () => {
  const binary = Buffer.of(0, 0xff)
  const original = await start()
  await original.redis
    .pipeline()
    .set(binary, binary)
    .set('lock', 'ann', 'EX', 600)
    .set('gone', 1)
    .del('gone')
    .hset('hash', 'f', 'v')
    .zadd('zset', 1.5, 'm')
    .pfadd('seen', 'a', 'b')
    .eval(`redis.call('RPUSH', 'list', 'a', 'b')`, 0)
    .exec()
  await original.broker.stop()
  const backups = new MemoryBackups()
  const source = await DirectorySource.open(original.broker.fileSystem)
  await backups.take(source)
  await source.close()

  const environment = { ...systemEnvironment, wallMs: () => Date.now() + MONTH_MS }
  const { redis } = await start({}, { fileSystem: await backups.restore(), environment })
  const replies = await redis
    .pipeline()
    .getBuffer(binary)
    .ttl('lock')
    .exists('gone')
    .hgetall('hash')
    .zscore('zset', 'm')
    .pfcount('seen')
    .lrange('list', 0, -1)
    .incr('new')
    .exec()
  expect(replies!.map(([error, reply]) => error ?? reply)).toEqual([
    binary,
    expect.closeTo(600, -2),
    0,
    { f: 'v' },
    '1.5',
    2,
    ['a', 'b'],
    1,
  ])
})

it.each([MONTH_MS, -MONTH_MS])('expires keys by their TTL after a clock step of %i ms', async (stepMs) => {
  let skewMs = 0
  const { redis } = await start(
    {},
    { environment: { ...systemEnvironment, wallMs: () => Date.now() + skewMs } },
  )
  await redis.multi().set('long', 1, 'EX', 600).set('short', 1, 'PX', 100).exec()
  skewMs = stepMs
  await expect.poll(() => redis.keys('*'), WAIT).toEqual(['long'])
})

it('rejects writes when the memory is full, evicts nothing, and recovers after a deletion', async () => {
  const { redis } = await start({ 'service.memory.bytes': `${2 ** 20}` })
  const value = 'v'.repeat(50_000)
  const replies = await Promise.all(
    Array.from({ length: 30 }, (_, index) => redis.set(`k${index}`, value, 'EX', 600).catch(String)),
  )
  expect(replies.at(-1)).toMatch(/OOM .*service\.memory\.bytes=1048576/)
  expect(await redis.dbsize()).toBe(replies.filter((reply) => reply === 'OK').length)
  expect(await redis.del('k0')).toBe(1)
  expect(await redis.set('k0', value)).toBe('OK')
})

it('reports keys, commands, subscriptions and rollbacks as metrics', async () => {
  const { broker, redis } = await start({ 'service.memory.bytes': `${2 ** 20}` })
  await redis
    .pipeline()
    .set('kept', 1)
    .set('expiring', 1, 'EX', 600)
    .set('expired', 1, 'PX', 1)
    .set('k'.repeat(5_000), 1)
    .set('large', 'v'.repeat(2 ** 20))
    .eval('while true do end', 0)
    .exec()
  await redis.subscribe('a', 'b', 'c')
  const scrape = async () =>
    (await (await fetch(`${broker.httpUrl}/metrics`)).text()).match(/(?<=^millrace_keyspace_).*/gm)
  await expect
    .poll(scrape, WAIT)
    .toEqual([
      'keys 2',
      'expiring_keys 1',
      'expired_keys_total 1',
      'commands_total 6',
      'blocked_clients 0',
      'subscriptions 3',
      'rollbacks_total{limit="work"} 1',
      'rollbacks_total{limit="size"} 1',
      'rollbacks_total{limit="memory"} 1',
      'rollbacks_total{limit="lua"} 0',
      'rollbacks_total{limit="acl"} 0',
    ])
})

it('runs each command once if the disk is briefly full, and keeps the result after a restart', async () => {
  const { broker, redis } = await start()
  await redis.incr('n')
  const { fileSystem } = broker
  let failureCount = 0
  fileSystem.onOperation = ({ kind, path }) =>
    kind === 'write' && path.includes('keyspace') && failureCount++ < 2 ? 'no-space' : null
  expect(await Promise.all([redis.incr('n'), redis.get('n'), redis.incr('n')])).toEqual([2, '2', 3])
  expect(failureCount).toBeGreaterThan(2)
  await broker.stop()
  const restarted = await start({}, { fileSystem })
  expect(await restarted.redis.get('n')).toBe('3')
})
